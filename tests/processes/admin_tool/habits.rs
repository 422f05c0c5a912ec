//! Lines as users of psql, redis-cli and the AWS CLI type them. `habits.txt` lists them.

use std::collections::BTreeSet;

use serde_json::Value;

use super::sql::script;
use crate::console::{run as in_console, visit};
use crate::support::cluster::{Cluster, Node, ask, refusal};

const SEED: &str = r#"truncate todo --confirm todo
put todo x {"city": "Oslo", "zip": "150"}
put todo y {"city": "Rome"}
"#;

struct Case {
    line: &'static str,
    exit: i32,
    changes: &'static str,
    says: &'static str,
}

fn cases() -> Vec<Case> {
    let is_row = |row: &&str| !row.is_empty() && !row.starts_with('#');
    let case = |row: &'static str| {
        let cells: Vec<&str> = row.split('│').map(str::trim).collect();
        Case { line: cells[0], exit: cells[1].parse().expect("an exit code"), changes: cells[2], says: cells[3] }
    };
    include_str!("habits.txt").lines().filter(is_row).map(case).collect()
}

fn seeded() -> Cluster {
    let cluster = Cluster::start(1);
    let (_, err, exit) = script(
        &cluster.nodes[0],
        &format!("create todo --key id --mode leader\n{SEED}put kv a {{}}\ncreate nums --key id:N"),
    );
    assert_eq!(exit, Some(0), "{err}");
    cluster
}

/// Lists the items that have gone or come since the table was seeded, and seeds it again.
fn take_changes(node: &Node) -> String {
    let before = [r#"{"city":"Oslo","id":"x","zip":"150"}"#, r#"{"city":"Rome","id":"y"}"#];
    let before = BTreeSet::from(before.map(str::to_owned));
    let scanned = ask(node, &["scan", "todo"]);
    let after: BTreeSet<String> = scanned["items"].as_array().expect("items").iter().map(Value::to_string).collect();
    if after != before {
        script(node, SEED);
    }
    let change = |item: &String| {
        let sign = if before.contains(item) { '-' } else { '+' };
        let item: Value = serde_json::from_str(item).expect("JSON");
        format!("{sign}{}", item["id"].to_string().trim_matches('"'))
    };
    before.symmetric_difference(&after).map(change).collect()
}

#[test]
fn each_line_of_a_script_does_what_it_seems_to_or_says_so() {
    let cluster = seeded();
    let node = &cluster.nodes[0];
    let mut wrong = Vec::new();
    for Case { line, exit, changes, says } in cases() {
        let (out, err, code) = script(node, line);
        let changed = take_changes(node);
        let is_said = err.contains(says) || (err.is_empty() && out.contains(says));
        if code != Some(exit) || changed != changes || !is_said || out.contains("note:") {
            wrong.push(format!("{line}: {code:?} [{changed}] {out}{err}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Reduces a message or its HTML to what both have in common.
fn plain(text: &str) -> String {
    let unmarked = text.replace("<code><bdi>", "").replace("</bdi></code>", "").replace('`', "");
    unmarked.replace("&quot;", "\"").replace("&lt;", "<").replace("&gt;", ">").to_lowercase()
}

#[test]
fn the_console_reads_each_line_as_a_script_does() {
    let cluster = seeded();
    let node = &cluster.nodes[0];
    let mut wrong = Vec::new();
    for Case { line, changes, says, .. } in cases() {
        let says = match line.split(' ').next() {
            Some("slipring-admin") => "Oslo",
            Some(r"\timing" | r"\set") => "needs a session",
            _ => says,
        };
        let page = finished(node, in_console(node, "", line).body);
        let changed = take_changes(node);
        if changed != changes || !plain(&page).contains(&plain(says)) {
            wrong.push(format!("{line}: [{changed}] {page}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    let items = visit(node, ("GET", "items?table=todo&where=city%3DOslo"), "", &[]).body;
    assert!(items.contains("has no quotes"), "{items}");
}

/// Follows a command that the console runs in the background.
fn finished(node: &Node, mut page: String) -> String {
    while let Some((_, rest)) = page.split_once("data-poll=\"") {
        let address = rest.split('"').next().expect("an address").replace("&amp;", "&");
        page = visit(node, ("GET", address.as_str()), "", &[]).body;
    }
    page
}

#[test]
fn the_advised_lines_work() {
    let cluster = seeded();
    let node = &cluster.nodes[0];
    let advised = |case: Case| case.says.strip_prefix("type `")?.strip_suffix('`');
    let lines: BTreeSet<&str> = cases().into_iter().filter_map(advised).collect();
    assert!(lines.len() > 20);
    for line in lines {
        let line = line.replace("TABLE", "todo").replace("SECONDS", "60").replace("CONDITION", "age > 1");
        let (_, err, exit) = script(node, &line);
        assert_eq!(exit, Some(0), "{line}: {err}");
        // The line may have dropped the table.
        script(node, "create todo --key id --mode leader");
        script(node, SEED);
    }
    assert!(refusal(node, &["list-tables"]).1.contains("type `tables`"));
}

#[test]
fn a_script_stops_at_any_failure_and_always_at_a_transaction() {
    let cluster = seeded();
    let node = &cluster.nodes[0];
    let scripts = [
        ("BEGIN;\nDELETE FROM todo WHERE id = 'x';\nROLLBACK;", 2, "", "the script stops"),
        ("/* a trial */ start transaction;\ndelete todo x", 2, "", "the script stops"),
        ("sql \"BEGIN\"\ndelete todo x", 2, "", "the script stops"),
        ("MULTI\ndel todo x\nDISCARD", 2, "", "the script stops"),
        ("\\set ON_ERROR_STOP off\nBEGIN;\ndelete todo x", 2, "", "the script stops"),
        ("export todo no/folder\ntruncate todo --confirm todo", 1, "", "ON_ERROR_STOP off"),
        ("export todo no/folder; truncate todo --confirm todo", 2, "", "one command or statement at a time"),
        ("put todo x {} --ttl 600\nexport todo all.jsonl\ndelete todo y", 10, "-x+x", "the script stops"),
        ("\\set ON_ERROR_STOP off\nexport todo no/folder\ntruncate todo --confirm todo", 1, "-x-y", "exit code 1"),
        ("\\set ON_ERROR_STOP off\nput todo n {\"unfinished\": 1\ndelete todo x", 2, "-x", "malformed JSON"),
        ("put todo {\n  \"id\": \"n\",\n  \"list\": [\n    -1,\n    null\n  ]\n}\ndelete todo x", 0, "-x+n", ""),
    ];
    for (lines, exit, changes, says) in scripts {
        let (_, err, code) = script(node, lines);
        assert_eq!((code, take_changes(node).as_str()), (Some(exit), changes), "{lines}: {err}");
        assert!(err.contains(says), "{lines}: {err}");
    }
}
