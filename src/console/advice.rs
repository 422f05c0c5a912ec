//! What the overview recommends: a remedy for each warning of `status`, and advice beyond them.

use super::fields::address;
use crate::admin::view::status::{DiskRow, StatusView};
use crate::admin::view::top::{TopKeysView, TopNodesView};
use crate::admin::view::units::{duration, shortened};
use crate::messages::health::WarningCode;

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

pub(super) fn remedies(code: WarningCode) -> Vec<Remedy> {
    use WarningCode as Code;
    let remedy = match code {
        Code::NodesUnreachable | Code::Isolated | Code::NoQuorum | Code::DuplicateNode | Code::SubstituteLeaders => {
            open("Nodes", "nodes")
        }
        Code::TooFewMembers | Code::DiskFull | Code::DiskBusy | Code::Throttling => open("Add a node", "nodes"),
        Code::PartitionsMoving | Code::Converting => open("Tasks", "nodes#tasks"),
        Code::NoMetadataLeader | Code::TooFewVoters => open("Metadata log", "nodes#metadata-log"),
        Code::Certificate | Code::KeyFile => open("Security", "nodes#security"),
        Code::HintsPending => open("Hints", "repair"),
        Code::Refilling | Code::RepairOff => open("Repair", "repair"),
        Code::RepairPaused => Remedy::Run { label: "Resume repair", command: "repair resume" },
        Code::Imbalance => open("Balance", "load"),
        Code::Backups => open("Backups", "backups"),
        Code::StreamStuck => open("Tables", "tables"),
        Code::Restoring => return vec![open("Tasks", "nodes#tasks"), open("Tables", "tables")],
        Code::ReplicasDiffer => {
            return vec![open("Hints", "repair"), Remedy::Run { label: "Repair now", command: "repair run" }];
        }
        Code::Starting
        | Code::Connecting
        | Code::Stopping
        | Code::ClockWrong
        | Code::DiskStalled
        | Code::DiskErrors
        | Code::ConnectionLimit
        | Code::OpenFiles
        | Code::LogFailing
        | Code::Other => return Vec::new(),
    };
    vec![remedy]
}

/// What is known of the cluster's backups.
#[derive(Clone, Copy, Debug)]
pub(super) enum Backups {
    Unknown,
    NoLocation,
    None,
    Latest { age_s: u64 },
}

type Advice = (String, Remedy);

pub(super) fn advice(status: &StatusView, nodes: &TopNodesView, keys: &TopKeysView, backups: Backups) -> Vec<Advice> {
    let about_tables = status.advice.clone().map(|text| (text, open("Tables", "tables")));
    let about_disks = status.disks.iter().filter_map(about_disk);
    about_disks.chain(about_load(nodes.is_balanced(), keys)).chain(about_backups(backups)).chain(about_tables).collect()
}

/// A disk that is full already is a warning instead.
fn about_disk(disk: &DiskRow) -> Option<Advice> {
    let percent = (disk.used_bytes * 100).checked_div(disk.used_bytes + disk.free_bytes)?;
    let text = format!("`{}` uses {percent} % of the space that it can have", disk.node);
    (percent > DISK_PERCENT_MAX && !disk.read_only).then(|| (text, open("Add a node", "nodes")))
}

fn about_load(is_balanced: bool, keys: &TopKeysView) -> Vec<Advice> {
    let mut advice = Vec::new();
    if keys.requests_per_s < BUSY_PER_S {
        return advice;
    }
    if let Some(hot) = keys.keys.first().filter(|key| key.share_percent >= HOT_PERCENT) {
        let (key, share) = (shortened(&hot.key, 40).replace('`', "'"), hot.share_percent);
        let text =
            format!("the key `{key}` of `{}` gets {share:.0} % of all requests: cache it, or split it", hot.table);
        let place = [("table", &*hot.table), ("key", &hot.key), ("sort", hot.sort.as_deref().unwrap_or_default())];
        advice.push((text, open("Locate", &address("ring", &place))));
    }
    if !is_balanced {
        advice.push(("the load of a node is more than 15 % from the mean".to_owned(), open("Balance", "load")));
    }
    advice
}

fn about_backups(backups: Backups) -> Option<Advice> {
    let text = match backups {
        Backups::NoLocation => "this node takes no backups, because `backup.directory` is not set".to_owned(),
        Backups::None => "the cluster has no backup".to_owned(),
        Backups::Latest { age_s } if age_s > BACKUP_AGE_MAX_S => {
            format!("the latest backup is {} old", duration(age_s))
        }
        Backups::Latest { .. } | Backups::Unknown => return None,
    };
    Some((text, open("Backups", "backups")))
}

#[cfg(test)]
mod tests {
    use super::{Backups, DiskRow, TopKeysView, about_backups, about_disk, about_load, open};
    use crate::admin::view::top::HotKeyView;

    fn load(requests_per_s: f64, share_percent: f64) -> TopKeysView {
        let (table, key) = ("carts".to_owned(), "a&b".to_owned());
        let hot =
            HotKeyView { table, key, sort: None, partition: 0, requests_per_s, at_most_per_s: 0.0, share_percent };
        TopKeysView { keys: vec![hot], requests_per_s, others_at_most_per_s: 0.0, silent: Vec::new() }
    }

    #[test]
    fn a_hot_key_and_an_imbalance_matter_only_in_a_busy_cluster() {
        let remedies =
            |is_balanced, keys| about_load(is_balanced, &keys).into_iter().map(|(_, it)| it).collect::<Vec<_>>();
        assert_eq!(remedies(true, load(500.0, 40.0)), [open("Locate", "ring?table=carts&key=a%26b")]);
        assert_eq!(remedies(false, load(500.0, 5.0)), [open("Balance", "load")]);
        assert_eq!(remedies(false, load(5.0, 40.0)), []);
    }

    #[test]
    fn a_filling_disk_asks_for_a_node() {
        let is_advised = |(used_bytes, free_bytes, read_only)| {
            about_disk(&DiskRow { node: "a".to_owned(), used_bytes, free_bytes, read_only }).is_some()
        };
        assert_eq!(
            [(81, 19, false), (80, 20, false), (99, 1, true), (0, 0, false)].map(is_advised),
            [true, false, false, false]
        );
    }

    #[test]
    fn a_backup_is_advised_after_a_week() {
        let is_advised = |days: u64| about_backups(Backups::Latest { age_s: days * 86_400 }).is_some();
        assert_eq!([6, 8].map(is_advised), [false, true]);
    }
}
