//! Translates the words of `slipring-admin` for a browser: a command becomes a link to its page,
//! and a terse column gets an explanation.

use maud::{Html, html};

use crate::console::fields::address;

/// Returns what stands for a command in a sentence, if the console has a page or a button for it.
///
/// A table may be called `tasks` too. So a single word counts as a command only if the sentence
/// `points_to_it`, as in "see `tasks`".
pub(super) fn in_place_of(command: &str, points_to_it: bool) -> Option<Html> {
    let words: Vec<&str> = command.split(' ').collect();
    let link = |label: &str, address: &str| Some(html! { a href=(address) { "the " (label) } });
    let about = |page: &str, table: &str| address(page, &[("table", table)]);
    let button = |label: &str| Some(html! { strong { (label) } });
    match words[..] {
        [_] if !points_to_it => None,
        ["tasks"] | ["watch", _, "tasks"] => link("list of tasks", "nodes#tasks"),
        ["nodes"] => link("members", "nodes#members"),
        ["cluster", "plan"] => link("plan", "nodes#plan"),
        ["links"] => link("links", "nodes#links"),
        ["metadata"] => link("metadata log", "nodes#metadata-log"),
        ["settings"] => link("page of settings", "settings"),
        ["slow"] => link("slow requests", "slow"),
        ["hints"] => link("hints", "repair#hints"),
        ["repair", "status"] => link("comparisons", "repair#comparisons"),
        ["top", "nodes"] => link("load by node", "load"),
        ["backup", "list"] => link("list of backups", "backups"),
        ["leaders", table] => link("leaders", &(about("ring", table) + "#leaders")),
        ["index", "list", table] => link("table's page", &about("table", table)),
        ["streams", table] => link("stream", &about("stream", table)),
        ["alter", table, "--mode", "leader"] | ["alter", table, "--ttl-attribute", _] => {
            link("table's page", &about("table", table))
        }
        ["alter", "TABLE", "--stream", _] => button("Turn on a stream"),
        ["archive", "on", "TABLE"] => button("Archive a table"),
        ["cluster", "commit"] => button("Commit"),
        ["cluster", "commit", "--plan", number] => Some(html! { strong { "Commit" } " (plan " (number) ")" }),
        ["cluster", "abort"] => button("Discard"),
        ["cluster", "rebalance"] => button("Balance"),
        ["repair", "resume"] => button("Resume repair"),
        ["index", "repair"] => button("Repair"),
        _ => None,
    }
}

pub(super) fn explanation(column: &str) -> Option<&'static str> {
    Some(match column {
        "DOT" => "A dot identifies one write: it names the replica that accepted the write, and its timestamp.",
        "TAKEN OVER" => "A leader takes a partition over when it is first used, so an idle one is not counted there.",
        "OF MEAN" => "These requests are the reads and writes of a node's copies. One client request causes several.",
        "BUSY" => "Busy is the processor time of the last five minutes. 100 % is one core for each worker.",
        "STAGE" => {
            "A request can wait for its client's body, for admission, for a leader or its failover, for that leader's \
             follower, or for a replica. Quorum names the replicas that it lacked. Work is the node's own disk or \
             processor."
        }
        "LONG WAITS" => {
            "These waits took 50 ms or more, in the last five minutes. They show what a slow leader waits for."
        }
        "SCOPE" => {
            "A fixed key keeps its first value, a cluster key must be equal on all members, and a node key may differ."
        }
        "OUTCOME" => "A rejected request was invalid, or its condition did not hold. A failed one could not be served.",
        _ => return None,
    })
}
