//! Derives a node's warnings from what its actors report.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use slipring_dynamo::failure_detection::processes::Double;
use slipring_dynamo::gossip_states::Findings;
use slipring_dynamo::load::Balance;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::replicas::copies::Quorums;
use slipring_dynamo::ring::preference_list::replicas_of;
use slipring_dynamo::ring::topology::Phase;
use slipring_dynamo::ring::{Member, zone_numbers};
use slipring_dynamo::survival::{Survival, Votes};
use slipring_dynamo::triggers::reach;
use slipring_dynamo::versions::wall_clocks::ClockError;
use slipring_item::TableSchema;
use slipring_messages::admin::HintsRow;
use slipring_messages::cluster::View;
use slipring_messages::health::{Warning, WarningCode};
use slipring_messages::hints::HintsPending;
use slipring_messages::repair::RepairStatus;
use slipring_metrics::{LOSS_SHOWN, Metrics};
use slipring_storage::Usage;
use slipring_util::calendar::{millis, utc};

use super::alarms::Alarms;
use super::configuration::{self, Configured};
use super::sickness;
use crate::survival::{Outlook, Reach};

/// With this many partitions for each node, the load is even within 7 %.
const PARTITIONS_PER_NODE: u64 = 16;

/// The greatest `ring.partitions`.
const PARTITIONS_MAX: u64 = 16_384;

/// The state of a node at one moment.
pub(crate) struct Observations {
    pub(crate) view: Arc<View>,
    pub(crate) usage: Usage,
    pub(crate) hints: Vec<HintsPending>,
    pub(crate) lost_hints: Vec<HintsRow>,
    pub(crate) repair: RepairStatus,
    /// Whether this node reaches a leader of the metadata log, if only through a peer.
    pub(crate) has_metadata_leader: bool,
    pub(crate) votes: Votes,
    pub(crate) imbalance: Vec<(NodeId, Balance)>,
    pub(crate) doubles: Vec<Double>,
    pub(crate) clocks: Vec<ClockError>,
    pub(crate) last_minute: Refusals,
    /// The members that this node refuses, because their disks are older copies.
    pub(crate) rolled_back: Vec<NodeId>,
    pub(crate) now_ms: u64,
    pub(crate) configured: Option<Configured>,
    pub(crate) findings: Arc<Findings>,
    pub(crate) request_timeout: Duration,
    pub(crate) is_durable: bool,
}

/// How much a node has turned away.
#[derive(Clone, Copy, Default)]
pub(crate) struct Refusals {
    pub(crate) requests: u64,
    pub(crate) connections: u64,
}

impl Observations {
    fn outlook(&self) -> Outlook<'_> {
        Outlook::now(&self.view, &self.votes)
    }

    /// Returns what the cluster survives without the `unfit` nodes, and those with useless disks.
    pub(crate) fn survival(&self, unfit: &[NodeId]) -> Survival {
        let useless = self.alarms().with_useless_disks(self.request_timeout);
        self.outlook().without(unfit).without(&useless).survival()
    }

    fn alarms(&self) -> Alarms<'_> {
        Alarms { by_node: &self.findings.alarms, view: &self.view, has_metadata_leader: self.has_metadata_leader }
    }

    /// This warning stands apart, because alerts take its metric for that of this node's own disk.
    pub(crate) fn warning_of_stalled_peers(&self) -> Option<Warning> {
        self.alarms().of_stalled_peers()
    }

    pub(crate) fn warnings(&self, metrics: &Metrics) -> Vec<Warning> {
        let view = &*self.view;
        let restoring = view.tables.iter().filter(|table| table.settings.later.is_restoring);
        let mut all = Vec::new();
        all.extend(coded(WarningCode::NodesUnreachable, warnings_of_members(view)));
        all.extend(isolation(view));
        all.extend(self.alarms().warnings());
        all.extend(sickness::warnings(view));
        all.extend(metrics.recovery.warnings());
        all.extend(coded(WarningCode::RolledBack, self.rolled_back.iter().map(warning_of_rollback)));
        all.extend(coded(WarningCode::WritesLost, warning_of_timeline(view, self.now_ms)));
        all.extend(coded(WarningCode::NoQuorum, warnings_of_quorum(view)));
        all.extend(coded(WarningCode::NoQuorum, warnings_of_majority(view)));
        all.extend(coded(WarningCode::Restoring, restoring.map(warning_of_restore)));
        all.extend(coded(WarningCode::Converting, warning_of_conversions(view)));
        // An in-memory node is always a cluster of its own.
        if self.is_durable {
            all.extend(coded(WarningCode::TooFewMembers, warning_of_copies(view)));
        }
        all.extend(warnings_of_ring(view));
        all.extend(coded(
            WarningCode::FewPartitions,
            warning_of_partitions(view.ring().partitions(), view.ring().members()),
        ));
        all.extend(self.outlook().warnings());
        all.extend(self.configured.iter().flat_map(|configured| configured.warnings(view)));
        all.extend(configuration::warnings_of_members(view, &self.findings));
        if self.usage.refuses_puts {
            all.push(WarningCode::DiskFull.says(
                "the disk is full: writes are refused until there is space, reads go on. Enlarge it, or delete other \
                 programs' files. Unless the last byte is gone, `drop` of a table works too",
            ));
        }
        all.extend(coded(WarningCode::HintsPending, warning_of_hints(&self.hints)));
        all.extend(coded(WarningCode::DuplicateNode, self.doubles.iter().map(warning_of_double)));
        all.extend(coded(WarningCode::ClockWrong, warnings_of_clocks(&self.clocks)));
        all.extend(coded(WarningCode::NoMetadataLeader, warning_of_metadata(self.has_metadata_leader)));
        all.extend(warnings_of_repair(&self.repair, &self.lost_hints));
        all.extend(coded(WarningCode::Imbalance, warning_of_balance(&self.imbalance)));
        all.extend(coded(WarningCode::Backups, metrics.backups.warnings()));
        all.extend(coded(WarningCode::StreamStuck, metrics.streams.warnings_of_stuck_streams()));
        all.extend(coded(WarningCode::StreamBehind, metrics.streams.warnings_of_slow_shards()));
        if metrics.garbage.waits_for_a_member() {
            all.extend(coded(WarningCode::TombstonesKept, warning_of_tombstones(view)));
        }
        all.extend(metrics.triggers.warnings(&view.local, self.now_ms));
        all.extend(coded(WarningCode::TriggerStuck, warnings_of_stand_ins(&view.local, &self.findings)));
        all.extend(coded(WarningCode::FilesDiffer, self.findings.describe_differences()));
        all.extend(metrics.reads.warning());
        all.extend(metrics.process.coded_warnings());
        all.extend(metrics.security.warnings(&view.local));
        all.extend(warnings_of_refusals(&view.local, self.last_minute));
        all
    }
}

fn coded(code: WarningCode, messages: impl IntoIterator<Item = String>) -> impl Iterator<Item = Warning> {
    messages.into_iter().map(move |message| code.says(message))
}

/// Warns if most partitions cannot be served through this node. A node that fails only a few must
/// stay in its load balancer, because all other nodes may fail the same ones.
pub fn isolation(view: &View) -> Option<Warning> {
    let reachable = view.reachable.len();
    let members = view.members.iter().filter(|known| !view.topology.is_lost(&known.member.id)).count();
    if reachable > members / 2 && !misses_most_zones(view) {
        return None;
    }
    let sloppy = view.sloppy && !view.tables.iter().any(TableSchema::has_strict_quorums);
    let [reads, writes] = unserved(view, &view.reachable, view.quorum.into(), sloppy);
    let message = format!("this node reaches only {reachable} of {members} members, so /health answers 503");
    (reads.max(writes) > view.ring().partitions() as usize / 2).then(|| WarningCode::Isolated.says(message))
}

/// A zone that is cut off has one replica of each partition, even if it has most of the members.
fn misses_most_zones(view: &View) -> bool {
    let members = view.ring().members();
    if members.iter().all(|member| member.zone.is_none()) {
        return false;
    }
    let zones = zone_numbers(members);
    let reached = members.iter().zip(&zones).filter(|(member, _)| view.reachable.contains(&member.id));
    let reached: BTreeSet<usize> = reached.map(|(_, zone)| *zone).collect();
    2 * reached.len() < BTreeSet::from_iter(zones).len()
}

fn warnings_of_members(view: &View) -> Vec<String> {
    let reach = Reach::of(view);
    let missing: Vec<&str> = reach.missing(view).into_iter().map(NodeId::as_str).collect();
    let indirect: Vec<&str> = reach.running.difference(&view.reachable).map(NodeId::as_str).collect();
    let mut warnings = Vec::new();
    if !missing.is_empty() {
        warnings.push(format!("{} cannot be reached from here: see `nodes`", missing.join(", ")));
    }
    if !indirect.is_empty() {
        warnings.push(format!("{} can be reached only through other nodes: see `links`", indirect.join(", ")));
    }
    warnings
}

fn warnings_of_stand_ins(local: &NodeId, findings: &Findings) -> impl Iterator<Item = String> {
    findings.reaches.iter().filter_map(move |(trigger, reaches)| {
        let runner = reach::runner(local, reaches);
        let warning = || format!("the trigger `{trigger}` runs on {runner}, because {local} cannot reach its receiver");
        (runner != local).then(warning)
    })
}

fn warning_of_rollback(node: &NodeId) -> String {
    format!(
        "{node} is refused, because its data directory is an older copy: start it with an empty one, or with \
         `slipring-node --restored` or cluster.restored"
    )
}

fn warning_of_timeline(view: &View, now_ms: u64) -> Option<String> {
    let timelines = &view.topology.timelines;
    if timelines.is_empty() || now_ms.abs_diff(timelines.began_ms) >= millis(LOSS_SHOWN) {
        return None;
    }
    let is_concerned = |table: &&TableSchema| timelines.of(table.id) == timelines.newest;
    let tables: Vec<&TableSchema> = view.listed_tables().filter(is_concerned).collect();
    let names = (!tables.is_empty()).then(|| TableSchema::list_briefly(&tables))?;
    let nodes: Vec<&str> = timelines.nodes.iter().map(NodeId::as_str).collect();
    Some(format!(
        "a new timeline began at {}, because {names} may lack writes that only {} had: `archive list` and \
         `backup list` show what can be restored",
        utc(timelines.began_ms),
        nodes.join(", "),
    ))
}

fn warning_of_copies(view: &View) -> Option<String> {
    let effective = view.quorum.in_cluster_of(view.ring().owners());
    if effective == view.quorum {
        return None;
    }
    let (n, count) = (view.quorum.n(), effective.n());
    let (members, copies) = if count == 1 { ("member", "copy") } else { ("members", "copies") };
    Some(format!("N = {n}, but the cluster has {count} {members}: each item has {count} {copies}"))
}

fn warnings_of_ring(view: &View) -> Vec<Warning> {
    let mut warnings = Vec::new();
    if let Some(moving) = view.topology.transition() {
        let left = moving.count(Phase::Copying) + moving.count(Phase::Switched);
        let partitions_are = if left == 1 { "partition is" } else { "partitions are" };
        warnings.push(WarningCode::PartitionsMoving.says(format!("{left} {partitions_are} moving: see `tasks`")));
    }
    if !view.topology.substitutes().is_empty() {
        let message = "some partitions have substitute leaders, because links are down or nodes are sick: see `links`";
        warnings.push(WarningCode::SubstituteLeaders.says(message));
    }
    warnings
}

/// Warns if the partitions are too few to be shared out within a quarter of the mean.
fn warning_of_partitions(partitions: u32, members: &[Member]) -> Option<String> {
    let partitions = u64::from(partitions);
    let weights = members.iter().map(|member| u64::from(member.weight));
    let total: u64 = weights.clone().sum();
    let misses_its_share = |weight: u64| {
        let least = partitions * weight / total;
        let most = (partitions * weight).div_ceil(total);
        least == 0 || 4 * most * total > 5 * partitions * weight
    };
    let lightest = weights.filter(|weight| misses_its_share(*weight)).min()?;
    let enough = (PARTITIONS_PER_NODE * total / lightest).next_power_of_two().min(PARTITIONS_MAX);
    Some(format!(
        "the cluster has outgrown its {partitions} partitions, so its {} nodes cannot share the load evenly: found a \
         new cluster with ring.partitions = {enough}, and copy the tables with `sync` or a backup",
        members.len()
    ))
}

fn warning_of_tombstones(view: &View) -> Option<String> {
    let members = view.members.iter().map(|known| &known.member.id);
    let absent: Vec<&str> = members.filter(|node| !view.reachable.contains(*node)).map(NodeId::as_str).collect();
    (!absent.is_empty()).then(|| {
        format!(
            "no tombstone is removed without {}, so deleted items keep some space and slow down scans: bring every \
             member back, or replace it",
            absent.join(", ")
        )
    })
}

fn warning_of_hints(hints: &[HintsPending]) -> Option<String> {
    let keys: u64 = hints.iter().map(|pending| pending.keys).sum();
    let hints_wait = if keys == 1 { "hint waits" } else { "hints wait" };
    (keys > 0).then(|| format!("{keys} {hints_wait} for nodes that were away or slow: see `hints`"))
}

fn warnings_of_refusals(node: &NodeId, Refusals { requests, connections }: Refusals) -> Vec<Warning> {
    let mut warnings = Vec::new();
    if requests > 0 {
        let message =
            format!("{node} has throttled {requests} request(s) in the last minute: their errors name the limit");
        warnings.push(WarningCode::Throttling.says(message));
    }
    if connections > 0 {
        let message = format!(
            "{node} has refused {connections} connection(s) in the last minute: raise limits.connections, or see \
                 in `top access-keys` who holds them"
        );
        warnings.push(WarningCode::ConnectionLimit.says(message));
    }
    warnings
}

fn warning_of_conversions(view: &View) -> Option<String> {
    let converts = |table: &&TableSchema| table.leadership().is_some_and(|leadership| leadership.conversion.is_some());
    let tables: Vec<&TableSchema> = view.tables.iter().filter(converts).collect();
    let names = (!tables.is_empty()).then(|| TableSchema::list_briefly(&tables))?;
    Some(format!("the conversion of {names} to leader mode has not ended: `tasks` shows what it waits for"))
}

fn warning_of_restore(table: &TableSchema) -> String {
    let state = match table.unfinished_restore() {
        None => "its restore was interrupted, so repeat that command".to_owned(),
        Some(restore) => match &restore.last_error {
            None => format!("{} is restoring it, see `tasks`", restore.node),
            Some(error) => format!("{} is trying again to restore it, after this error: {error}", restore.node),
        },
    };
    format!("the table `{}` is neither served nor backed up: {state}", table.name)
}

/// Warns if this node reaches too few nodes for R or W. Checks the default quorum and each
/// leaderless table that has its own.
fn warnings_of_quorum(view: &View) -> Vec<String> {
    let is_stricter = |table: &TableSchema| view.sloppy && table.has_strict_quorums();
    let has_own = |table: &&TableSchema| table.n.or(table.r).or(table.w).is_some() || is_stricter(table);
    let own = view.tables.iter().filter(|table| !table.has_leader()).filter(has_own);
    let own = own.map(|table| {
        let quorums = view.quorums(&table.storage_name(), None, None);
        (format!(" of the table `{}`", table.name), quorums, view.sloppy && !is_stricter(table))
    });
    let subjects = std::iter::once((String::new(), view.quorum.into(), view.sloppy)).chain(own);
    let warning = |(whose, quorums, sloppy): (String, Quorums, bool)| {
        let [reads, writes] = unserved(view, &view.reachable, quorums, sloppy);
        let of = |count: usize| format!("{count} of {} partitions", view.ring().partition_ids().count());
        match (reads, writes) {
            (0, 0) => None,
            (0, writes) => Some(format!(
                "writes{whose} are refused for {}: fewer than W of their nodes can be reached",
                of(writes)
            )),
            (reads, 0) => {
                Some(format!("reads{whose} are refused for {}: fewer than R of their nodes can be reached", of(reads)))
            }
            (reads, writes) => Some(format!(
                "reads{whose} are refused for {}, writes for {writes}: too few nodes can be reached",
                of(reads)
            )),
        }
    };
    subjects.filter_map(warning).collect()
}

/// Names the leader tables that lack a majority. Tables with the same N share one warning. A
/// replica counts wherever it runs, because requests find their way round a link that is down.
fn warnings_of_majority(view: &View) -> Vec<String> {
    let running = Reach::of(view).running;
    let mut by_n: BTreeMap<usize, Vec<&TableSchema>> = BTreeMap::new();
    for table in view.listed_tables().filter(|table| table.has_leader()) {
        by_n.entry(view.quorum_for(Some(table)).n()).or_default().push(table);
    }
    let warning = |tables: Vec<&TableSchema>| {
        let [lacking, _] = unserved(view, &running, view.quorums(&tables[0].storage_name(), None, None), false);
        let (names, all) = (TableSchema::list_briefly(&tables), view.ring().partitions());
        (lacking > 0).then(|| {
            format!("{lacking} of {all} partitions of {names} lack a majority of their replicas: they serve only reads with r = 1")
        })
    };
    by_n.into_values().filter_map(warning).collect()
}

/// Counts the partitions with fewer than R replicas that are `up`, and those with fewer than W.
fn unserved(view: &View, up: &BTreeSet<NodeId>, quorums: Quorums, sloppy: bool) -> [usize; 2] {
    let mut unserved = [0, 0];
    for partition in view.ring().partition_ids() {
        let is_reachable = |node: &NodeId| up.contains(node);
        let (list, quorum) = replicas_of(&view.topology, partition, quorums, sloppy, is_reachable);
        unserved[0] += usize::from(list.reading().len() < quorum.r());
        unserved[1] += usize::from(list.replicas().len() < quorum.w());
    }
    unserved
}

fn warning_of_double(Double { node, stays, refused, ago_ms }: &Double) -> String {
    format!(
        "{node} runs twice: the process at {stays} was accepted, and the one at {refused} was refused {} s ago. Both use copies of one data directory: \
         stop the copy, or give it an empty node.data_dir and another node.name",
        ago_ms / 1000
    )
}

fn warnings_of_clocks(errors: &[ClockError]) -> Vec<String> {
    let wrong = errors.iter().filter(|error| error.is_wrong);
    let warning = |ClockError { node, ahead_ms, .. }: &ClockError| {
        let seconds = ahead_ms.unsigned_abs() as f64 / 1_000.0;
        let side = if *ahead_ms > 0 { "ahead of" } else { "behind" };
        match errors.len() {
            2 => format!(
                "the clocks of the two nodes differ: that of {node} is {seconds:.1} s {side} the other one; correct the wrong one"
            ),
            _ => format!(
                "the clock of {node} is {seconds:.1} s {side} the other nodes' clocks: correct it; until then, the node uses their time"
            ),
        }
    };
    wrong.map(warning).collect()
}

fn warning_of_metadata(has_leader: bool) -> Option<String> {
    let nobody = "the metadata log has no leader: tables cannot be changed, described or backed up, and expiry pauses; see `metadata`";
    (!has_leader).then(|| nobody.to_owned())
}

fn warning_of_balance(imbalance: &[(NodeId, Balance)]) -> Option<String> {
    let bears = |(node, balance): &(NodeId, Balance)| format!("{node} has {:.0} %", balance.of_mean * 100.0);
    let all: Vec<String> = imbalance.iter().map(bears).collect();
    let all = (!all.is_empty()).then(|| all.join(", "))?;
    Some(format!("{all} of its fair share of the load: see `top nodes` and `cluster rebalance`"))
}

fn warnings_of_repair(repair: &RepairStatus, lost_hints: &[HintsRow]) -> Vec<Warning> {
    let mut warnings = Vec::new();
    // Hinted handoff passes dirty ranges on to anti-entropy, and both report them for a moment. So
    // take the maximum, not the sum.
    let mut dirty: BTreeMap<&NodeId, u64> = BTreeMap::new();
    let known = repair.peers.iter().map(|peer| (&peer.peer, peer.dirty));
    let kept = lost_hints.iter().map(|row| (&row.pending.target, u64::from(row.dirty_ranges)));
    for (node, ranges) in known.chain(kept).filter(|(_, ranges)| *ranges > 0) {
        let most = dirty.entry(node).or_default();
        *most = ranges.max(*most);
    }
    if !dirty.is_empty() {
        let ranges: u64 = dirty.values().sum();
        let nodes: Vec<&str> = dirty.keys().map(|node| node.as_str()).collect();
        let nodes = nodes.join(", ");
        let message = format!("{ranges} range(s) may lack writes on {nodes}: see `repair status` and `hints`");
        warnings.push(WarningCode::ReplicasDiffer.says(message));
    }
    if !repair.enabled {
        let message = "repair is off on this node (anti_entropy.enabled = false): only reads repair replicas";
        warnings.push(WarningCode::RepairOff.says(message));
    } else if repair.paused {
        warnings.push(WarningCode::RepairPaused.says("repair is paused on this node until `repair resume`"));
    }
    warnings
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::sync::Arc;

    use slipring_dynamo::load::Balance;
    use slipring_dynamo::node_id::NodeId;
    use slipring_dynamo::replicas::copies::Quorum;
    use slipring_dynamo::ring::Member;
    use slipring_dynamo::ring::claim::claim;
    use slipring_dynamo::ring::topology::Topology;
    use slipring_item::{Conversion, Leadership, TableId, TableName, TableSchema};
    use slipring_messages::admin::{HintState, HintsRow};
    use slipring_messages::cluster::View;
    use slipring_messages::hints::HintsPending;
    use slipring_messages::repair::{PeerRepair, RepairStatus};

    use super::{
        warning_of_balance, warning_of_conversions, warning_of_partitions, warnings_of_majority, warnings_of_quorum,
    };

    fn node(name: &str) -> NodeId {
        NodeId::new(name).unwrap()
    }

    fn repair(dirty: &[(&str, u64)]) -> RepairStatus {
        let peer = |(peer, dirty): &(&str, u64)| PeerRepair {
            peer: node(peer),
            reachable: true,
            ranges: 256,
            verified: 256 - dirty,
            dirty: *dirty,
            oldest_unverified_s: 1,
            repairing: None,
        };
        RepairStatus {
            enabled: true,
            paused: false,
            interval_s: 600,
            peers: dirty.iter().map(peer).collect(),
            run: None,
            keys_repaired: 0,
            bytes_repaired: 0,
            records_audited: 0,
            speed_percent: 100.0,
            refill: None,
        }
    }

    fn lost(target: &str, dirty_ranges: u32) -> HintsRow {
        HintsRow {
            pending: HintsPending { target: node(target), keys: 4, bytes: 400 },
            oldest_s: 1,
            state: HintState::TargetDown,
            per_s: 0,
            eta_s: None,
            dirty_ranges,
        }
    }

    fn warnings_of_repair(repair: &RepairStatus, lost_hints: &[HintsRow]) -> Vec<String> {
        super::warnings_of_repair(repair, lost_hints).into_iter().map(|warning| warning.message).collect()
    }

    #[test]
    fn idle_repair_causes_no_warning() {
        assert_eq!(warnings_of_repair(&repair(&[("b", 0), ("c", 0)]), &[lost("b", 0)]), [""; 0]);
    }

    #[test]
    fn dirty_ranges_from_repair_or_hints_cause_a_warning() {
        let said = "3 range(s) may lack writes on b: see `repair status` and `hints`";
        assert_eq!(warnings_of_repair(&repair(&[("b", 3), ("c", 0)]), &[]), [said]);
        assert_eq!(warnings_of_repair(&repair(&[("b", 0)]), &[lost("b", 3), lost("c", 0)]), [said]);
        // Both report the same ranges, and one of them reports more.
        assert_eq!(warnings_of_repair(&repair(&[("b", 2)]), &[lost("b", 3)]), [said]);
        assert_eq!(
            warnings_of_repair(&repair(&[("b", 3), ("d", 1)]), &[lost("c", 2)]),
            ["6 range(s) may lack writes on b, c, d: see `repair status` and `hints`"]
        );
    }

    #[test]
    fn paused_or_disabled_repair_causes_a_warning() {
        let paused = RepairStatus { paused: true, ..repair(&[]) };
        assert_eq!(warnings_of_repair(&paused, &[]), ["repair is paused on this node until `repair resume`"]);
        let off = RepairStatus { enabled: false, ..paused };
        assert_eq!(
            warnings_of_repair(&off, &[]),
            ["repair is off on this node (anti_entropy.enabled = false): only reads repair replicas"]
        );
    }

    #[test]
    fn nodes_that_stay_out_of_balance_are_named() {
        assert_eq!(warning_of_balance(&[]), None);
        let of = |of_mean| Balance { share: 0.3, of_mean };
        let said = warning_of_balance(&[(node("a"), of(1.234)), (node("c"), of(0.71))]);
        assert_eq!(
            said.as_deref(),
            Some("a has 123 %, c has 71 % of its fair share of the load: see `top nodes` and `cluster rebalance`")
        );
    }

    /// Returns `a`'s view of a cluster of three in which only these nodes are reachable.
    fn view(reachable: &[&str]) -> View {
        let members = ["a", "b", "c"].map(|name| Member { id: node(name), zone: None, weight: 1 });
        let careful = TableSchema { r: Some(3), ..TableSchema::kv() };
        View {
            local: node("a"),
            topology: Arc::new(Topology::settled(claim(None, &members, 64, 3).unwrap())),
            members: Arc::new(Vec::new()),
            quorum: Quorum::new(3, 2, 2).unwrap(),
            sloppy: true,
            feature_level: Default::default(),
            vector_indexes: Default::default(),
            shard_places: Default::default(),
            dropped_tables: Default::default(),
            settings: Default::default(),
            backups: Default::default(),
            purges: Default::default(),
            first_table_of_level_7: Default::default(),
            diagnosis: Arc::default(),
            reachable: reachable.iter().map(|name| node(name)).collect(),
            tables: vec![careful].into(),
        }
    }

    #[test]
    fn too_few_nodes_for_a_quorum_cause_a_warning() {
        assert_eq!(warnings_of_quorum(&view(&["a", "b", "c"])), [""; 0]);
        assert_eq!(
            warnings_of_quorum(&view(&["a", "b"])),
            ["reads of the table `kv` are refused for 64 of 64 partitions: fewer than R of their nodes can be reached"]
        );
        assert_eq!(
            warnings_of_quorum(&view(&["a"]))[0],
            "reads are refused for 64 of 64 partitions, writes for 64: too few nodes can be reached"
        );
    }

    #[test]
    fn leader_tables_without_a_majority_are_named_although_the_quorum_is_sloppy() {
        let table = |(id, name, n)| {
            TableSchema { id: TableId(id), name: TableName::new(name).unwrap(), n, ..TableSchema::kv() }.with_leader()
        };
        let tables = [(1, "carts", None), (2, "logs", Some(1)), (3, "orders", None)].map(table).to_vec();
        let warnings = |reachable| warnings_of_majority(&View { tables: tables.clone().into(), ..view(reachable) });
        assert_eq!(warnings(&["a", "b", "c"]), [""; 0]);
        assert_matches!(&warnings(&["a", "b"])[..], [only] if only.starts_with("22 of 64 partitions of logs lack"));
        assert!(warnings(&["a"])[1].starts_with("64 of 64 partitions of carts, orders lack a majority"));
    }

    #[test]
    fn a_conversion_causes_a_warning_until_it_ends() {
        let warning = |conversion| {
            let mut table = TableSchema::kv();
            table.settings.later.leadership = Some(Leadership { conversion });
            warning_of_conversions(&View { tables: vec![table].into(), ..view(&["a"]) })
        };
        assert!(warning(Some(Conversion::default())).unwrap().starts_with("the conversion of kv"));
        assert_eq!(warning(None), None);
    }

    #[test]
    fn a_cluster_has_outgrown_its_partitions_once_they_cannot_be_shared_evenly() {
        let members = |weights: &[u32]| -> Vec<Member> {
            let member = |(number, weight): (usize, &u32)| Member {
                id: node(&format!("n{number}")),
                zone: None,
                weight: *weight,
            };
            weights.iter().enumerate().map(member).collect()
        };
        let warns = |nodes| warning_of_partitions(256, &members(&vec![1; nodes])).is_some();
        assert!(!(1..=64).any(warns));
        assert!([120, 200, 257].into_iter().all(warns));
        assert!(warning_of_partitions(32, &members(&[1; 24])).unwrap().contains("ring.partitions = 512"));
        assert_eq!(warning_of_partitions(8, &members(&[2, 2, 1, 1, 1, 1])), None);
    }
}
