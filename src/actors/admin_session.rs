//! Answers an operator's `status` and `metrics` requests.
//!
//! Bridge sessions and HTTP's `/metrics` send to it. It queries `HintedHandoff`, `AntiEntropy`,
//! `MetadataLog`, `LoadMonitor` and `RingManager`, and changes nothing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, AsyncContext, Context, Handler, Recipient, ResponseFuture};
use tokio::time::Instant;

use super::cluster_time::ClusterTime;
use crate::actors::backup::blocking::Blocking;
use crate::actors::bridge::peer_register::PeerRegister;
use crate::actors::disk_usage::DiskUsage;
use crate::dynamo::failure_detection::lives::Double;
use crate::dynamo::load::Balance;
use crate::dynamo::node_id::NodeId;
use crate::dynamo::replicas::copies::{Quorum, Quorums};
use crate::dynamo::ring::preference_list::replicas_of;
use crate::dynamo::ring::topology::Phase;
use crate::dynamo::versions::wall_clocks::ClockError;
use crate::item::TableSchema;
use crate::messages::admin::{AdminError, DescribeHints, DescribeStatus, HintsRow, ReadMetrics, Status};
use crate::messages::cluster::{ReadView, View};
use crate::messages::hints::{CountHints, HintsPending};
use crate::messages::load::DescribeImbalance;
use crate::messages::metadata::{DescribeMetadata, MetadataStatus};
use crate::messages::repair::{DescribeRepair, RepairStatus};
use crate::metrics::Metrics;
use crate::storage::{Storage, Usage};

/// How often the polled gauges are refreshed.
const GAUGE_INTERVAL: Duration = Duration::from_secs(2);

/// The dependencies and settings of an [`AdminSession`].
#[derive(Clone)]
pub struct AdminParts {
    pub view: Recipient<ReadView>,
    pub hints: Recipient<CountHints>,
    /// Reports the missed writes that no hint will deliver.
    pub lost_hints: Recipient<DescribeHints>,
    /// Reports which ranges differ.
    pub repair: Recipient<DescribeRepair>,
    /// Reports whether the metadata log has a leader.
    pub metadata: Recipient<DescribeMetadata>,
    /// Reports the nodes whose load is out of balance.
    pub imbalance: Recipient<DescribeImbalance>,
    /// Reports the nodes that run twice.
    pub register: Arc<PeerRegister>,
    /// Reports the nodes whose clock is wrong.
    pub time: Arc<ClusterTime>,
    /// Reports disk usage.
    pub storage: Arc<dyn Storage>,
    /// Where the calls run that may wait for the storage.
    pub aside: Blocking,
    pub cluster_name: String,
    pub cluster_uuid: uuid::Uuid,
    /// `storage.durability`.
    pub durability: String,
    pub metrics: Metrics,
}

/// The durability of a node without a disk.
const IN_MEMORY: &str = "none: all data is in memory, and is lost when the node ends";

/// The actor that serves status and metrics.
pub struct AdminSession {
    parts: AdminParts,
    usage: DiskUsage,
    started: Instant,
}

impl AdminSession {
    /// The reported uptime counts from this call.
    pub fn new(parts: AdminParts) -> Self {
        Self { usage: DiskUsage::of(&parts.storage, parts.aside), parts, started: Instant::now() }
    }

    fn measure(&self) -> impl Future<Output = ()> + use<> {
        self.parts.time.look();
        let usage = self.usage.clone().read();
        let metrics = self.parts.metrics.clone();
        async move {
            let usage = usage.await;
            metrics.disk(usage.used_bytes, usage.free_bytes, usage.refuses_puts);
            metrics.engine(usage.journal_bytes, usage.reopenings);
        }
    }
}

impl Actor for AdminSession {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Self::Context) {
        ctx.set_mailbox_capacity(0);
        actix::spawn(self.measure());
        ctx.run_interval(GAUGE_INTERVAL, |session, _| drop(actix::spawn(session.measure())));
    }
}

impl Handler<DescribeStatus> for AdminSession {
    type Result = ResponseFuture<Result<Status, AdminError>>;

    fn handle(&mut self, _: DescribeStatus, _: &mut Self::Context) -> Self::Result {
        let (parts, uptime_s) = (self.parts.clone(), self.started.elapsed().as_secs());
        let usage = self.usage.clone().read();
        Box::pin(async move {
            let view = parts.view.send(ReadView).await.map_err(|_| AdminError::Stopping)?;
            let hints = parts.hints.send(CountHints).await.map_err(|_| AdminError::Stopping)?;
            let lost_hints = parts.lost_hints.send(DescribeHints).await.map_err(|_| AdminError::Stopping)??;
            let repair = parts.repair.send(DescribeRepair).await.map_err(|_| AdminError::Stopping)??;
            let metadata = parts.metadata.send(DescribeMetadata).await.map_err(|_| AdminError::Stopping)??;
            let imbalance = parts.imbalance.send(DescribeImbalance).await.map_err(|_| AdminError::Stopping)?;
            let mut status = status(&parts, &view, hints, usage.await, uptime_s);
            status.warnings.extend(parts.register.doubles().iter().map(warning_of_double));
            status.warnings.extend(warnings_of_clocks(&parts.time.errors()));
            status.warnings.extend(warning_of_metadata(&metadata));
            status.warnings.extend(warnings_of_repair(&repair, &lost_hints));
            status.warnings.extend(warning_of_balance(&imbalance));
            status.warnings.extend(parts.metrics.backups.warnings());
            status.warnings.extend(parts.metrics.streams.warning());
            status.warnings.extend(parts.metrics.reads.warning());
            status.warnings.extend(parts.metrics.process.warnings());
            status.warnings.extend(parts.metrics.security.warnings(&view.local));
            Ok(status)
        })
    }
}

impl Handler<ReadMetrics> for AdminSession {
    type Result = ResponseFuture<Result<String, AdminError>>;

    fn handle(&mut self, _: ReadMetrics, _: &mut Self::Context) -> Self::Result {
        let measured = self.measure();
        let metrics = self.parts.metrics.clone();
        Box::pin(async move {
            measured.await;
            Ok(metrics.render())
        })
    }
}

fn status(parts: &AdminParts, view: &View, hints: Vec<HintsPending>, usage: Usage, uptime_s: u64) -> Status {
    let count = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
    let members = view.members.len();
    let effective = view.quorum.in_cluster_of(view.ring().owners());
    let read_only = usage.refuses_puts;
    Status {
        node: view.local.clone(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        cluster: parts.cluster_name.clone(),
        cluster_uuid: parts.cluster_uuid.to_string(),
        uptime_s,
        members: count(members),
        reachable: count(view.reachable.len()),
        quorum: numbers(view.quorum),
        effective_quorum: numbers(effective),
        sloppy: view.sloppy,
        durability: if parts.storage.is_durable() { parts.durability.clone() } else { IN_MEMORY.to_owned() },
        disk_used_bytes: usage.used_bytes,
        disk_free_bytes: usage.free_bytes,
        read_only,
        warnings: warnings(view, effective, read_only, &hints),
        hints,
    }
}

fn numbers(quorum: Quorum) -> [u8; 3] {
    [quorum.n(), quorum.r(), quorum.w()].map(|number| u8::try_from(number).unwrap_or(u8::MAX))
}

fn warnings(view: &View, effective: Quorum, read_only: bool, hints: &[HintsPending]) -> Vec<String> {
    let mut warnings = Vec::new();
    let members = view.members.iter().map(|known| &known.member.id);
    let down: Vec<String> = members.filter(|node| !view.reachable.contains(node)).map(ToString::to_string).collect();
    if !down.is_empty() {
        warnings.push(format!("{} cannot be reached from here: see `nodes`", down.join(", ")));
    }
    warnings.extend(warnings_of_quorum(view));
    warnings.extend(warnings_of_majority(view));
    warnings.extend(view.tables.iter().filter(|table| table.settings.later.is_restoring).map(warning_of_restore));
    warnings.extend(warning_of_conversions(view));
    if effective != view.quorum {
        let (n, members) = (view.quorum.n(), effective.n());
        warnings.push(format!("N = {n}, but the cluster has {members} member(s): each item has {members} copies"));
    }
    if let Some(moving) = view.topology.transition() {
        let left = moving.count(Phase::Copying) + moving.count(Phase::Switched);
        let partitions_are = if left == 1 { "partition is" } else { "partitions are" };
        warnings.push(format!("{left} {partitions_are} moving: see `tasks`"));
    }
    if !view.topology.substitutes().is_empty() {
        warnings.push("some partitions have substitute leaders, because links are down: see `links`".to_owned());
    }
    if read_only {
        warnings.push("the disk is full: writes are refused until there is space, reads go on".to_owned());
    }
    let keys: u64 = hints.iter().map(|pending| pending.keys).sum();
    if keys > 0 {
        let hints_wait = if keys == 1 { "hint waits" } else { "hints wait" };
        warnings.push(format!("{keys} {hints_wait} for nodes that were away: see `hints`"));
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

/// Warns if too few nodes are up for R or W. Checks the default quorum and each leaderless table
/// that has its own.
fn warnings_of_quorum(view: &View) -> Vec<String> {
    let has_own = |table: &&TableSchema| table.n.is_some() || table.r.is_some() || table.w.is_some();
    let own = view.tables.iter().filter(|table| !table.has_leader()).filter(has_own);
    let own =
        own.map(|table| (format!(" of the table `{}`", table.name), view.quorums(&table.storage_name(), None, None)));
    let subjects = std::iter::once((String::new(), view.quorum.into())).chain(own);
    let warning = |(whose, quorums): (String, Quorums)| {
        let [reads, writes] = unserved(view, quorums, view.sloppy);
        let of = |count: usize| format!("{count} of {} partitions", view.ring().partition_ids().count());
        match (reads, writes) {
            (0, 0) => None,
            (0, writes) => {
                Some(format!("writes{whose} are refused for {}: fewer than W nodes are up for them", of(writes)))
            }
            (reads, 0) => {
                Some(format!("reads{whose} are refused for {}: fewer than R nodes are up for them", of(reads)))
            }
            (reads, writes) => {
                Some(format!("reads{whose} are refused for {}, writes for {writes}: too few nodes are up", of(reads)))
            }
        }
    };
    subjects.filter_map(warning).collect()
}

/// Names the leader tables that lack a majority. Tables with the same N share one warning.
fn warnings_of_majority(view: &View) -> Vec<String> {
    let mut by_n: BTreeMap<usize, Vec<&TableSchema>> = BTreeMap::new();
    for table in view.listed_tables().filter(|table| table.has_leader()) {
        by_n.entry(view.quorum_for(Some(table)).n()).or_default().push(table);
    }
    let warning = |tables: Vec<&TableSchema>| {
        let [lacking, _] = unserved(view, view.quorums(&tables[0].storage_name(), None, None), false);
        let (names, all) = (TableSchema::list_briefly(&tables), view.ring().partitions());
        (lacking > 0).then(|| {
            format!("{lacking} of {all} partitions of {names} lack a majority of their replicas: they serve only reads with r = 1")
        })
    };
    by_n.into_values().filter_map(warning).collect()
}

/// Counts the partitions with fewer than R reachable replicas, and those with fewer than W.
fn unserved(view: &View, quorums: Quorums, sloppy: bool) -> [usize; 2] {
    let mut unserved = [0, 0];
    for partition in view.ring().partition_ids() {
        let is_reachable = |node: &NodeId| view.reachable.contains(node);
        let (list, quorum) = replicas_of(&view.topology, partition, quorums, sloppy, is_reachable);
        unserved[0] += usize::from(list.reading().len() < quorum.r());
        unserved[1] += usize::from(list.replicas().len() < quorum.w());
    }
    unserved
}

fn warning_of_double(Double { node, stays, refused, ago_ms }: &Double) -> String {
    format!(
        "{node} runs twice: the process at {stays} is taken for it, and the one at {refused} was refused {} s ago. Both use copies of one data directory: \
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
                "the clocks of the two nodes differ: that of {node} is {seconds:.1} s {side} the other one, set the wrong one right"
            ),
            _ => format!(
                "the clock of {node} is {seconds:.1} s {side} the other nodes' clocks: set it right, the node goes by the others meanwhile"
            ),
        }
    };
    wrong.map(warning).collect()
}

fn warning_of_metadata(metadata: &MetadataStatus) -> Option<String> {
    let nobody = "nobody is known to decide about metadata: tables cannot be changed, see `metadata`";
    metadata.leader.is_none().then(|| nobody.to_owned())
}

fn warning_of_balance(imbalance: &[(NodeId, Balance)]) -> Option<String> {
    let bears = |(node, balance): &(NodeId, Balance)| format!("{node} bears {:.0} %", balance.of_mean * 100.0);
    let all: Vec<String> = imbalance.iter().map(bears).collect();
    let all = (!all.is_empty()).then(|| all.join(", "))?;
    Some(format!(
        "{all} of its share of the load, and has for long: see `top nodes`, and `cluster rebalance` for what helps"
    ))
}

fn warnings_of_repair(repair: &RepairStatus, lost_hints: &[HintsRow]) -> Vec<String> {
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
        warnings.push(format!(
            "{ranges} range(s) differ from what {nodes} should hold, or may: see `repair status` and `hints`"
        ));
    }
    if !repair.enabled {
        warnings.push(
            "repair is off on this node (anti_entropy.enabled = false): what differs stays so until it is read"
                .to_owned(),
        );
    } else if repair.paused {
        warnings.push("repair is paused on this node: `repair resume` lets it go on".to_owned());
    }
    warnings
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::{
        warning_of_balance, warning_of_conversions, warnings_of_majority, warnings_of_quorum, warnings_of_repair,
    };
    use crate::dynamo::load::Balance;
    use crate::dynamo::node_id::NodeId;
    use crate::dynamo::replicas::copies::Quorum;
    use crate::dynamo::ring::Member;
    use crate::dynamo::ring::claim::claim;
    use crate::dynamo::ring::topology::Topology;
    use crate::item::{Conversion, Leadership, TableId, TableName, TableSchema};
    use crate::messages::admin::{HintState, HintsRow};
    use crate::messages::cluster::View;
    use crate::messages::hints::HintsPending;
    use crate::messages::repair::{PeerRepair, RepairStatus};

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

    #[test]
    fn idle_repair_causes_no_warning() {
        assert_eq!(warnings_of_repair(&repair(&[("b", 0), ("c", 0)]), &[lost("b", 0)]), [""; 0]);
    }

    #[test]
    fn dirty_ranges_from_repair_or_hints_cause_a_warning() {
        let said = "3 range(s) differ from what b should hold, or may: see `repair status` and `hints`";
        assert_eq!(warnings_of_repair(&repair(&[("b", 3), ("c", 0)]), &[]), [said]);
        assert_eq!(warnings_of_repair(&repair(&[("b", 0)]), &[lost("b", 3), lost("c", 0)]), [said]);
        // Both report the same ranges, and one of them reports more.
        assert_eq!(warnings_of_repair(&repair(&[("b", 2)]), &[lost("b", 3)]), [said]);
        assert_eq!(
            warnings_of_repair(&repair(&[("b", 3), ("d", 1)]), &[lost("c", 2)]),
            ["6 range(s) differ from what b, c, d should hold, or may: see `repair status` and `hints`"]
        );
    }

    #[test]
    fn paused_or_disabled_repair_causes_a_warning() {
        let paused = RepairStatus { paused: true, ..repair(&[]) };
        assert_eq!(warnings_of_repair(&paused, &[]), ["repair is paused on this node: `repair resume` lets it go on"]);
        let off = RepairStatus { enabled: false, ..paused };
        assert_eq!(
            warnings_of_repair(&off, &[]),
            ["repair is off on this node (anti_entropy.enabled = false): what differs stays so until it is read"]
        );
    }

    #[test]
    fn nodes_that_stay_out_of_balance_are_named() {
        assert_eq!(warning_of_balance(&[]), None);
        let of = |of_mean| Balance { share: 0.3, of_mean };
        let said = warning_of_balance(&[(node("a"), of(1.234)), (node("c"), of(0.71))]);
        assert_eq!(
            said.as_deref(),
            Some(
                "a bears 123 %, c bears 71 % of its share of the load, and has for long: see `top nodes`, and `cluster rebalance` for what helps"
            )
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
            reachable: reachable.iter().map(|name| node(name)).collect(),
            tables: Arc::new(vec![careful]),
        }
    }

    #[test]
    fn too_few_nodes_for_a_quorum_cause_a_warning() {
        assert_eq!(warnings_of_quorum(&view(&["a", "b", "c"])), [""; 0]);
        assert_eq!(
            warnings_of_quorum(&view(&["a", "b"])),
            ["reads of the table `kv` are refused for 64 of 64 partitions: fewer than R nodes are up for them"]
        );
        assert_eq!(
            warnings_of_quorum(&view(&["a"]))[0],
            "reads are refused for 64 of 64 partitions, writes for 64: too few nodes are up"
        );
    }

    #[test]
    fn leader_tables_without_a_majority_are_named_although_the_quorum_is_sloppy() {
        let table = |(id, name, n)| {
            TableSchema { id: TableId(id), name: TableName::new(name).unwrap(), n, ..TableSchema::kv() }.with_leader()
        };
        let tables = Arc::new([(1, "carts", None), (2, "logs", Some(1)), (3, "orders", None)].map(table).to_vec());
        let warnings = |reachable| warnings_of_majority(&View { tables: Arc::clone(&tables), ..view(reachable) });
        assert_eq!(warnings(&["a", "b", "c"]), [""; 0]);
        assert!(matches!(&warnings(&["a", "b"])[..], [only] if only.starts_with("22 of 64 partitions of logs lack")));
        assert!(warnings(&["a"])[1].starts_with("64 of 64 partitions of carts, orders lack a majority"));
    }

    #[test]
    fn a_conversion_causes_a_warning_until_it_ends() {
        let warning = |conversion| {
            let mut table = TableSchema::kv();
            table.settings.later.leadership = Some(Leadership { conversion });
            warning_of_conversions(&View { tables: Arc::new(vec![table]), ..view(&["a"]) })
        };
        assert!(warning(Some(Conversion::default())).unwrap().starts_with("the conversion of kv"));
        assert_eq!(warning(None), None);
    }
}
