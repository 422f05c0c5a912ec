//! Compares the warnings and the survival line with what a loss really leaves.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use slipring_consensus::{Candidate, Electorate, next_change};
use slipring_dynamo::feature_level::FeatureLevel;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::replicas::copies::Quorum;
use slipring_dynamo::ring::claim::claim;
use slipring_dynamo::ring::topology::Topology;
use slipring_dynamo::ring::{Member, Ring, zone_numbers};
use slipring_dynamo::survival::{Cuts, Survival, Votes};
use slipring_item::{TableName, TableSchema};
use slipring_messages::health::WarningCode;
use slipring_metadata::{Command, Enrolled, MemberAddress, Metadata, RingChange, StagedChange, TableChange};

use super::{Outlook, after_plan};

const USUAL: [u8; 3] = [3, 2, 2];

fn node(number: u64) -> NodeId {
    NodeId::new(&format!("n{number}")).unwrap()
}

fn log_id(node: &NodeId) -> u64 {
    node.as_str()[1..].parse().unwrap()
}

/// A dash stands for no zone.
fn member(number: u64, zone: char) -> Member {
    Member { id: node(number), zone: (zone != '-').then(|| zone.to_string()), weight: 1 }
}

fn enrolled(member: Member) -> Enrolled {
    Enrolled { log_id: log_id(&member.id), known: MemberAddress { address: member.id.to_string(), member } }
}

/// A cluster of values, with the real plans and the real choice of voters.
struct Cluster {
    ring: Ring,
    electorate: Electorate,
    down: BTreeSet<NodeId>,
    cuts: Cuts,
}

impl Cluster {
    /// Each letter is a founder's zone. The first five vote.
    fn founded(zones: &str) -> Self {
        let members: Vec<Member> = (0..).zip(zones.chars()).map(|(number, zone)| member(number, zone)).collect();
        let (voters, learners) = (0..members.len() as u64).partition(|id| *id < 5);
        let ring = claim(None, &members, 16, 3).unwrap();
        Self { ring, electorate: Electorate { voters, learners }, down: BTreeSet::new(), cuts: Cuts::default() }
    }

    fn settled(zones: &str) -> Self {
        let mut cluster = Self::founded(zones);
        cluster.settle(0);
        cluster
    }

    fn plan(&self, change: StagedChange) -> (Metadata, Ring) {
        let members = self.ring.members().iter().cloned().map(enrolled).collect();
        let mut metadata = Metadata::founded(members, self.ring.clone(), Quorum::new(3, 2, 2).unwrap());
        metadata.apply(1, &Command::ChangeRing(RingChange::Stage(change))).unwrap();
        let (plan, _) = metadata.plan().unwrap();
        (metadata, plan.ring)
    }

    fn commit(&mut self, change: StagedChange) {
        self.ring = self.plan(change).1;
    }

    /// Lets one of the running voters lead until it has nothing left to change.
    fn settle(&mut self, pick: usize) {
        let mut members = BTreeMap::new();
        for (member, zone) in self.ring.members().iter().zip(zone_numbers(self.ring.members())) {
            let is_up = !self.down.contains(&member.id);
            let candidate = Candidate { is_there: is_up, answers: is_up, has_caught_up: is_up, stays: true, zone };
            members.insert(log_id(&member.id), candidate);
        }
        let up = self.up();
        let running: Vec<u64> = self.electorate.voters.iter().copied().filter(|id| up.contains(&node(*id))).collect();
        let leader = running[pick % running.len()];
        for _ in 0..20 {
            let Some(change) = next_change(&self.electorate, &members, leader) else { return };
            self.electorate = self.electorate.after(change);
        }
        panic!("the voters do not settle");
    }

    fn up(&self) -> BTreeSet<NodeId> {
        self.ring.members().iter().map(|member| member.id.clone()).filter(|id| !self.down.contains(id)).collect()
    }

    /// Counts what a loss leaves, without the code under test.
    fn serves_without(&self, [n, r, w]: [u8; 3], is_lost: impl Fn(&Member) -> bool) -> bool {
        let is_left = |id: &NodeId| !self.down.contains(id) && !is_lost(self.ring.member(id).unwrap());
        let votes = self.electorate.voters.iter().filter(|id| is_left(&node(**id))).count();
        let has_quorum = |partition| {
            let replicas: Vec<&NodeId> = self.ring.walk(partition).take(n.into()).collect();
            let left = replicas.iter().filter(|id| is_left(id)).count();
            left == replicas.len() || (left >= usize::from(r) && left >= usize::from(w))
        };
        2 * votes > self.electorate.voters.len() && self.ring.partition_ids().all(has_quorum)
    }

    /// Returns the survival with tables of these quorums, and the warnings of one code.
    fn report(&self, quorums: &[[u8; 3]], code: WarningCode) -> (Survival, Vec<String>) {
        let topology = Topology::settled(self.ring.clone());
        let table = TableSchema::kv();
        let tables = quorums.iter().map(|&[n, r, w]| (Quorum::new(n, r, w).unwrap().into(), &table));
        let members = self.electorate.voters.iter().copied().map(node).filter(|id| self.ring.member(id).is_some());
        let votes = Votes { members: members.collect(), seats: self.electorate.voters.len() };
        let (up, cuts) = (self.up(), self.cuts.clone());
        let outlook = Outlook { topology: &topology, tables: super::grouped(tables), votes, up, cuts };
        let warnings = outlook.warnings().into_iter().filter(|warning| warning.code == code);
        (outlook.survival(), warnings.map(|warning| warning.message).collect())
    }

    fn line(&self, quorum: [u8; 3]) -> String {
        self.report(&[quorum], WarningCode::ZoneRisk).0.to_string()
    }

    fn risks(&self, quorum: [u8; 3]) -> Vec<String> {
        self.report(&[quorum], WarningCode::ZoneRisk).1
    }

    fn assert_is_safe_or_warned(&self, other: [u8; 3]) {
        let quorums = [USUAL, other];
        let (survival, warnings) = self.report(&quorums, WarningCode::ZoneRisk);
        let zones: BTreeSet<&Option<String>> = self.ring.members().iter().map(|member| &member.zone).collect();
        for zone in zones.iter().filter_map(|zone| zone.as_deref()).filter(|_| zones.len() > 1) {
            let is_inside = |member: &Member| member.zone.as_deref() == Some(zone);
            let serves = quorums.iter().all(|quorum| self.serves_without(*quorum, is_inside));
            let is_named = warnings.iter().any(|warning| warning.split([' ', ',']).any(|word| word == zone));
            assert_eq!(is_named, !serves, "zone {zone}: {warnings:?}");
            assert!(serves || !survival.any_zone);
            if zones.len() >= 3 && self.down.is_empty() {
                assert!(self.serves_without(USUAL, is_inside), "three zones must be safe: {warnings:?}");
            }
        }
        let can_lose = |id: &NodeId| quorums.iter().all(|quorum| self.serves_without(*quorum, |lost| lost.id == *id));
        assert_eq!(survival.nodes > 0, self.up().iter().all(can_lose));
    }
}

#[derive(Clone, Copy, Debug)]
enum Event {
    Join,
    Leave,
    Replace,
    Reboot,
}

fn events() -> impl Strategy<Value = Vec<(Event, char, usize)>> {
    let event = prop::sample::select(vec![Event::Join, Event::Leave, Event::Replace, Event::Reboot]);
    let zone = prop::sample::select(vec!['w', 'x', 'y', 'z']);
    prop::collection::vec((event, zone, 0_usize..1000), 0..8)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_settled_cluster_survives_the_loss_of_a_zone_or_has_warned_of_it(
        zones in "[xy]{3,12}|[xyz]{3,12}|[-wxyz]{3,12}",
        events in events(),
        other in prop::sample::select(vec![USUAL, [1, 1, 1], [2, 1, 1], [3, 1, 3], [4, 3, 3], [5, 3, 3]]),
    ) {
        let mut cluster = Cluster::settled(&zones);
        cluster.assert_is_safe_or_warned(other);
        for (number, (event, zone, pick)) in (12..).zip(events) {
            let size = cluster.ring.members().len();
            let picked = cluster.ring.members()[pick % size].id.clone();
            let newcomer = enrolled(member(number, zone));
            if matches!(event, Event::Replace | Event::Reboot) {
                cluster.down.insert(picked.clone());
                cluster.settle(pick);
                cluster.assert_is_safe_or_warned(other);
                cluster.down.clear();
            }
            match event {
                Event::Join if size < 12 => cluster.commit(StagedChange::Join(newcomer)),
                Event::Leave if size > 3 => cluster.commit(StagedChange::Leave { node: picked }),
                Event::Replace => cluster.commit(StagedChange::Replace { dead: picked, with: newcomer }),
                _ => {}
            }
            cluster.settle(pick);
            cluster.assert_is_safe_or_warned(other);
        }
    }
}

#[test]
fn the_line_says_what_a_layout_survives() {
    let line = |zones: &str, quorum| Cluster::settled(zones).line(quorum);
    assert_eq!(line("-", USUAL), "only while n0 stays up");
    assert_eq!(line("---", USUAL), "the loss of any one node");
    assert_eq!(line("xxx", USUAL), "the loss of any one node");
    assert_eq!(line("-----", [5, 3, 3]), "the loss of any 2 nodes");
    assert_eq!(line("xxy", USUAL), "the loss of any one node, but not of zone x");
    assert_eq!(line("xyyyz", USUAL), "the loss of any one zone");
    assert_eq!(line("xxyyz", [5, 3, 3]), "the loss of any one zone, or of any 2 nodes");
}

#[test]
fn the_line_counts_the_nodes_that_are_down() {
    let mut cluster = Cluster::settled("xyz");
    cluster.down.insert(node(2));
    assert_eq!(cluster.line(USUAL), "only while n0 and n1 stay up");
    let warning = "the loss of zone x or y would leave the metadata and the table kv without a quorum: start or \
                   replace the nodes that are down";
    assert_eq!(cluster.risks(USUAL), [warning]);
    cluster.down.insert(node(1));
    assert_eq!(cluster.line(USUAL), "no further loss: a quorum is missing already");
}

#[test]
fn the_line_counts_the_vote_of_a_former_member() {
    let mut cluster = Cluster::settled("---");
    cluster.electorate.voters.push(9);
    assert_eq!(cluster.line(USUAL), "only while n0, n1 and n2 stay up");
}

#[test]
fn a_link_that_is_down_makes_the_way_round_it_critical() {
    let mut cluster = Cluster::settled("xyz");
    cluster.cuts.add(&node(0), &node(2));
    assert_eq!(cluster.line(USUAL), "only while n1 stays up");
    let warning = "the loss of zone y would leave the metadata and the table kv without a quorum: mend the links \
                   that are down, see `links`";
    assert_eq!(cluster.risks(USUAL), [warning]);

    let mut cluster = Cluster::settled("-----");
    cluster.cuts.add(&node(0), &node(2));
    assert_eq!(cluster.line([5, 3, 3]), "the loss of any 2 nodes");
    cluster.cuts.add(&node(0), &node(1));
    assert_eq!(cluster.line([5, 3, 3]), "the loss of any one node");
}

#[test]
fn each_risk_has_its_own_remedy() {
    assert!(Cluster::settled("xxy").risks(USUAL)[0].ends_with("join a node in a third zone"));
    assert!(Cluster::founded("xxxyyzz").risks(USUAL)[0].contains("the votes spread by themselves"));
    assert!(Cluster::settled("xyyyz").risks([5, 3, 3])[0].contains("give the table kv N = 3"));
}

#[test]
fn no_other_n_is_advised_while_a_node_is_down() {
    let mut cluster = Cluster::settled("xxyyzz");
    cluster.down.insert(node(5));
    assert!(cluster.risks([4, 3, 3])[0].ends_with("start or replace the nodes that are down"));
}

#[test]
fn the_risk_of_a_wide_table_includes_all_transactions() {
    let (mut metadata, ring) = Cluster::settled("xxyyz").plan(StagedChange::Join(enrolled(member(5, 'z'))));
    let name = TableName::new("wide").unwrap();
    let wide = TableSchema { name, n: Some(4), r: Some(3), w: Some(3), ..TableSchema::kv().with_leader() };
    metadata = metadata.with_feature_level(FeatureLevel::CURRENT);
    metadata.apply(2, &Command::ChangeTables(TableChange::Create(wide))).unwrap();
    let warnings = after_plan(&metadata, ring).warnings;
    assert!(warnings[0].message.contains("the table wide and the transactions of all tables"), "{warnings:?}");
}

#[test]
fn a_missing_zone_is_a_warning_only_if_other_members_have_one() {
    let missing = |zones: &str| Cluster::settled(zones).report(&[USUAL], WarningCode::ZoneMissing).1;
    assert!(missing("x-y")[0].starts_with("no zone is recorded for n1,"));
    assert!(missing("---").is_empty() && missing("xyz").is_empty());
}

#[test]
fn only_a_plan_that_gives_up_the_third_zone_lowers_what_is_survived() {
    for (leaver, is_lower) in [(0, false), (4, true)] {
        let (metadata, ring) = Cluster::settled("xxyyz").plan(StagedChange::Leave { node: node(leaver) });
        let planned = after_plan(&metadata, ring);
        assert_eq!(planned.after.is_less_than(&planned.before), is_lower);
        assert_eq!(planned.warnings.is_empty(), !is_lower);
    }
}

#[test]
fn a_third_zone_counts_only_once_its_partitions_have_arrived() {
    let cluster = Cluster::settled("xxy");
    let (mut metadata, _) = cluster.plan(StagedChange::Join(enrolled(member(3, 'z'))));
    let (_, commit) = metadata.plan().unwrap();
    metadata.apply(2, &Command::ChangeRing(commit)).unwrap();
    let outlook = Outlook::settled(&metadata, metadata.topology());
    assert!(!outlook.survival().any_zone);
    assert!(outlook.warnings()[0].message.contains("let the partitions finish moving"));
}
