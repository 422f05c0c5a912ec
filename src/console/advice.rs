//! What the overview recommends: a remedy for each warning of `status`, and advice beyond them.

use super::fields::address;
use crate::admin::view::status::StatusView;
use crate::admin::view::top::{TopKeysView, TopNodesView};
use crate::admin::view::units::{duration, shortened};
use crate::messages::admin::{BACKUP_WARNING, TLS_WARNING};

/// A disk that is fuller than this asks for another node.
const DISK_PERCENT_MAX: u64 = 80;

/// Below this rate of client requests, neither a hot key nor an imbalance matters.
const BUSY_PER_S: f64 = 100.0;

/// A key with this share of all requests is hot.
const HOT_PERCENT: f64 = 20.0;

const BACKUP_AGE_MAX_S: u64 = 7 * 86_400;

/// What a visitor can do about a warning or a piece of advice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Remedy {
    Open { label: &'static str, address: String },
    Run { label: &'static str, command: &'static str },
}

fn open(label: &'static str, address: &str) -> Remedy {
    Remedy::Open { label, address: address.to_owned() }
}

/// A warning names the commands that help, in backquotes. Only these fixed ones become buttons,
/// because a warning may quote an error from elsewhere.
pub(super) fn remedies(warning: &str) -> Vec<Remedy> {
    let known = [
        ("`nodes`", open("Nodes", "nodes")),
        ("too few nodes", open("Nodes", "nodes")),
        ("nodes are up", open("Nodes", "nodes")),
        ("lack a majority", open("Nodes", "nodes")),
        ("runs twice", open("Nodes", "nodes")),
        ("but the cluster has", open("Add a node", "nodes")),
        ("the disk is full", open("Add a node", "nodes")),
        ("`tasks`", open("Tasks", "nodes#tasks")),
        ("`metadata`", open("Metadata log", "nodes#metadata-log")),
        (TLS_WARNING, open("Security", "nodes#security")),
        ("`hints`", open("Hints", "repair")),
        ("has lost its disk", open("Repair", "repair")),
        ("`repair status`", Remedy::Run { label: "Repair now", command: "repair run" }),
        ("`repair resume`", Remedy::Run { label: "Resume repair", command: "repair resume" }),
        ("`cluster rebalance`", open("Balance", "load")),
        (BACKUP_WARNING, open("Backups", "backups")),
        ("neither served nor backed up", open("Tables", "tables")),
    ];
    let mut found: Vec<Remedy> = known.into_iter().filter(|(sign, _)| warning.contains(sign)).map(|it| it.1).collect();
    found.dedup();
    found
}

/// What is known of the cluster's backups.
#[derive(Clone, Copy, Debug)]
pub(super) enum Backups {
    Unknown,
    NoLocation,
    None,
    Latest { age_s: u64 },
}

pub(super) fn advice(
    status: &StatusView,
    nodes: &TopNodesView,
    keys: &TopKeysView,
    backups: Backups,
) -> Vec<(String, Remedy)> {
    let mut advice = Vec::new();
    for disk in status.disks.iter().filter(|disk| !disk.read_only) {
        let percent = (disk.used_bytes * 100).checked_div(disk.used_bytes + disk.free_bytes).unwrap_or(0);
        if percent > DISK_PERCENT_MAX {
            advice.push((
                format!("`{}` uses {percent} % of the space that it can have", disk.node),
                open("Add a node", "nodes"),
            ));
        }
    }
    if keys.requests_per_s >= BUSY_PER_S {
        if let Some(hot) = keys.keys.first().filter(|key| key.share_percent >= HOT_PERCENT) {
            let (key, share) = (shortened(&hot.key, 40).replace('`', "'"), hot.share_percent);
            let text =
                format!("the key `{key}` of `{}` gets {share:.0} % of all requests: cache it, or split it", hot.table);
            let place = [("table", &*hot.table), ("key", &hot.key), ("sort", hot.sort.as_deref().unwrap_or_default())];
            advice.push((text, open("Locate", &address("ring", &place))));
        }
        if !nodes.is_balanced() {
            advice.push(("the load of a node is more than 15 % from the mean".to_owned(), open("Balance", "load")));
        }
    }
    let about_backups = match backups {
        Backups::NoLocation => Some("this node takes no backups, because `backup.directory` is not set".to_owned()),
        Backups::None => Some("the cluster has no backup".to_owned()),
        Backups::Latest { age_s } if age_s > BACKUP_AGE_MAX_S => {
            Some(format!("the latest backup is {} old", duration(age_s)))
        }
        Backups::Latest { .. } | Backups::Unknown => None,
    };
    advice.extend(about_backups.map(|text| (text, open("Backups", "backups"))));
    advice.extend(status.advice.clone().map(|text| (text, open("Tables", "tables"))));
    advice
}
