//! Tables keep their ids, a dropped table never comes back, and a refused command changes nothing.

use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};

use proptest::prelude::*;
use slipring_dynamo::feature_level::FeatureLevel;
use slipring_dynamo::load::placement::objection;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::replicas::copies::Quorum;
use slipring_dynamo::ring::claim::claim;
use slipring_dynamo::ring::{Member, PartitionId, Ring};
use slipring_item::{
    Conflict, ConversionStage, Leadership, StreamSettings, StreamView, TableId, TableName, TableSchema,
};

use super::{
    Alteration, Command, CommandError, DiskRecovery, Enrolled, MemberAddress, Metadata, QuorumChoice, RingChange,
    StageReport, StagedChange, TABLES_MAX, TableChange,
};

fn node(name: &str) -> NodeId {
    NodeId::new(name).expect("a name")
}

fn enrolled(name: &str, log_id: u64) -> Enrolled {
    let member = Member { id: node(name), zone: None, weight: 1 };
    Enrolled { known: MemberAddress { member, address: format!("{name}:7400") }, log_id }
}

pub(super) fn founded() -> Metadata {
    founded_by(&["a", "b", "c"])
}

pub(super) fn founded_by(names: &[&str]) -> Metadata {
    let enrolled = names.iter().zip(1..).map(|(name, log_id)| enrolled(name, log_id)).collect::<Vec<_>>();
    let members: Vec<Member> = enrolled.iter().map(|member| member.known.member.clone()).collect();
    let ring = claim(None, &members, 16, 3).expect("a ring");
    Metadata::founded(enrolled, ring, Quorum::new(3, 2, 2).expect("a quorum"))
}

pub(super) fn table(name: &str) -> TableSchema {
    TableSchema { name: TableName::new(name).expect("a name"), ..TableSchema::kv() }
}

pub(super) fn create(table: TableSchema) -> Command {
    Command::ChangeTables(TableChange::Create(table))
}

fn alter(table: TableName, r: QuorumChoice, w: QuorumChoice) -> Command {
    Command::ChangeTables(TableChange::Alter(Alteration { table, n: QuorumChoice::Keep, r, w }))
}

pub(super) fn drop_table(table: TableName) -> Command {
    Command::ChangeTables(TableChange::Drop { table })
}

pub(super) fn command() -> impl Strategy<Value = Command> {
    let name = (0..6_u8).prop_map(|at| format!("table-{at}"));
    let choice = || {
        prop_oneof![Just(QuorumChoice::Keep), Just(QuorumChoice::Default), (0..6_u8).prop_map(QuorumChoice::Exactly),]
    };
    prop_oneof![
        4 => (name.clone(), prop::option::of(0..6_u8)).prop_map(|(name, w)| create(TableSchema { w, ..table(&name) })),
        2 => (name.clone(), choice(), choice()).prop_map(|(name, r, w)| alter(table(&name).name, r, w)),
        1 => (name.clone(), choice(), choice()).prop_map(|(name, n, w)| {
            let alteration = Alteration { table: table(&name).name, n, r: QuorumChoice::Exactly(1), w };
            Command::ChangeTables(TableChange::Alter(alteration))
        }),
        3 => name.prop_map(|name| drop_table(table(&name).name)),
        1 => ("[a-d]", any::<u64>()).prop_map(|(name, log_id)| Command::Enrol { node: node(&name), log_id }),
    ]
}

proptest! {
    #[test]
    fn the_same_commands_lead_to_the_same_and_no_number_is_given_twice(commands in prop::collection::vec(command(), 0..60)) {
        let (mut one, mut other) = (founded(), founded());
        let mut given = BTreeSet::new();
        for (number, command) in (0..).zip(&commands) {
            let before = one.clone();
            let outcome = one.apply(number, command);
            prop_assert_eq!(&outcome, &other.apply(number, command));
            let same = one.digest() == before.digest();
            prop_assert!(outcome.is_ok() || same, "what is refused changes nothing");
            prop_assert_eq!(one.revision() > before.revision(), !same, "a change counts, nothing else does");
            let once = one.clone();
            prop_assert_eq!(&outcome, &one.apply(number, command), "asked again, it is answered again");
            prop_assert_eq!(&one, &once, "and not done again");
            for table in one.tables() {
                prop_assert!(!one.live_tables().is_dropped(table.id));
                let quorum = Quorum::new(table.n.unwrap_or(3), table.r.unwrap_or(2), table.w.unwrap_or(2));
                prop_assert!(quorum.is_ok());
            }
            if let (Command::ChangeTables(TableChange::Create(schema)), Ok(_)) = (command, &outcome) {
                let created = one.tables().iter().find(|table| table.name == schema.name).expect("it is there");
                prop_assert!(given.insert(created.id), "{:?} was given before", created.id);
            }
        }
        for id in given {
            prop_assert_eq!(one.live_tables().is_dropped(id), !one.tables().iter().any(|table| table.id == id));
        }
        prop_assert!(one.tables().iter().is_sorted_by(|one, next| one.name < next.name));
        prop_assert_eq!(Metadata::from_bytes(&one.to_bytes()), Some(one));
    }
}

#[test]
fn refusals_say_what_is_wrong() {
    let mut metadata = founded();
    let mut number = 0;
    let mut apply = |command: &Command| {
        number += 1;
        metadata.apply(number, command)
    };
    assert_eq!(apply(&create(table("orders"))), Ok(2));
    let name = table("orders").name;
    assert_eq!(apply(&create(table("orders"))), Err(CommandError::TableExists { table: name.clone() }));
    let missing = table("missing").name;
    assert_eq!(apply(&drop_table(missing.clone())), Err(CommandError::NoSuchTable { table: missing }));
    let kv = TableName::kv();
    assert_eq!(apply(&drop_table(kv.clone())), Err(CommandError::BuiltIn { table: kv }));
    let too_many = alter(name, QuorumChoice::Exactly(4), QuorumChoice::Keep);
    assert_matches!(apply(&too_many), Err(CommandError::Quorum(_)));
    let stranger = Command::Enrol { node: node("x"), log_id: 9 };
    assert_eq!(apply(&stranger), Err(CommandError::NotAMember { node: node("x") }));
}

#[test]
fn there_is_a_bound_of_tables_and_one_that_was_dropped_makes_room() {
    let mut metadata = founded();
    let mut number = 0;
    let mut apply = |metadata: &mut Metadata, command: &Command| {
        number += 1;
        metadata.apply(number, command).map(drop)
    };
    for at in 1..TABLES_MAX {
        assert_eq!(apply(&mut metadata, &create(table(&format!("table-{at}")))), Ok(()));
    }
    let one_more = create(table("one-more"));
    assert_eq!(apply(&mut metadata, &one_more), Err(CommandError::TooManyTables));
    assert_eq!(apply(&mut metadata, &drop_table(table("table-7").name)), Ok(()));
    assert_eq!(apply(&mut metadata, &one_more), Ok(()));
    assert!(metadata.live_tables().is_dropped(TableId(7)) && !metadata.live_tables().is_dropped(TableId(u32::MAX)));
}

#[test]
fn a_member_gets_an_address_that_no_other_has() {
    let (mut metadata, mut number) = (founded(), 0);
    let mut readdress = |name: &str, address: &str| {
        number += 1;
        let change = RingChange::Readdress { node: node(name), address: address.to_owned() };
        metadata.apply(number, &Command::ChangeRing(change)).map(|_| metadata.addresses()[0].address.clone())
    };
    assert_eq!(readdress("a", "new:7400").as_deref(), Ok("new:7400"));
    assert_matches!(readdress("b", "new:7400"), Err(CommandError::AddressTaken { .. }));
    assert_matches!(readdress("x", "x:7400"), Err(CommandError::NotAMember { .. }));
}

fn ring_change() -> impl Strategy<Value = RingChange> {
    let name = || "[a-f]";
    let partitions = || prop::collection::vec((0..16_u32).prop_map(PartitionId), 0..16);
    prop_oneof![
        3 => name().prop_map(|name| RingChange::Stage(StagedChange::Join(enrolled(&name, 9)))),
        2 => name().prop_map(|name| RingChange::Stage(StagedChange::Leave { node: node(&name) })),
        2 => (name(), name()).prop_map(|(dead, with)| RingChange::Stage(StagedChange::Replace { dead: node(&dead), with: enrolled(&with, 7) })),
        1 => (name(), 0..4_u32).prop_map(|(name, weight)| RingChange::Stage(StagedChange::Reweigh { node: node(&name), weight })),
        1 => prop::collection::btree_map((0..18_u32).prop_map(PartitionId), name().prop_map(|name| node(&name)), 0..3)
            .prop_map(|owners| RingChange::Stage(StagedChange::Exchange { owners, automatic: false })),
        1 => Just(RingChange::Abort),
        1 => (0..40_u64).prop_map(|began| RingChange::Cancel { began }),
        1 => (any::<u64>(), prop::collection::vec(0..8_u16, 16)).prop_map(|(planned_at, owners)| RingChange::Commit { planned_at, owners }),
        4 => (name(), 0..40_u64, partitions()).prop_map(|(name, ring_epoch, partitions)| RingChange::Arrived { node: node(&name), ring_epoch, partitions }),
        1 => name().prop_map(|name| RingChange::Dismiss { node: node(&name) }),
        1 => (name(), name()).prop_map(|(name, at)| RingChange::Readdress { node: node(&name), address: format!("{at}:7400") }),
        4 => (0..40_u64, partitions()).prop_map(|(ring_epoch, partitions)| RingChange::Release { ring_epoch, partitions }),
    ]
}

/// Reports these partitions as copied by all nodes, and releases them.
fn moved(
    apply: &mut impl FnMut(&RingChange) -> Result<Metadata, TestCaseError>,
    committed: &Metadata,
    partitions: &[PartitionId],
) -> Result<Metadata, TestCaseError> {
    let (ring_epoch, partitions) = (committed.topology().ring().epoch(), partitions.to_vec());
    for node in committed.topology().nodes() {
        apply(&RingChange::Arrived { node: node.clone(), ring_epoch, partitions: partitions.clone() })?;
    }
    apply(&RingChange::Release { ring_epoch, partitions })
}

proptest! {
    /// For any commands in any order, all nodes reach the same state, a refused command changes
    /// nothing, every owner is a member, and the ring settles once everything has moved.
    #[test]
    #[ignore = "slow"]
    fn members_and_ring_stay_in_step(changes in prop::collection::vec((ring_change(), any::<bool>(), any::<bool>()), 0..80)) {
        let (mut one, mut other) = (founded(), founded());
        let mut number = 0;
        let mut apply = |change: &RingChange| {
            number += 1;
            let before = one.clone();
            let command = Command::ChangeRing(change.clone());
            let outcome = one.apply(number, &command);
            prop_assert_eq!(&outcome, &other.apply(number, &command));
            prop_assert!(outcome.is_ok() || one.digest() == before.digest(), "what is refused changes nothing");
            prop_assert!(one.topology().epoch() >= before.topology().epoch());
            for node in one.topology().nodes() {
                prop_assert!(one.members().contains_key(node), "{node} owns something and is no member");
            }
            for node in one.members().keys() {
                prop_assert_eq!(one.is_leaving(node), !one.topology().nodes().contains(node));
            }
            prop_assert!(one.topology().ring().members().len() >= 3, "there are always enough members for all replicas");
            prop_assert_eq!(Metadata::from_bytes(&one.to_bytes()), Some(one.clone()));
            Ok(one.clone())
        };
        for (change, commits, cancels) in &changes {
            let now = apply(change)?;
            if *commits && let Ok((_, commit)) = now.plan() {
                let mut committed = apply(&commit)?;
                prop_assert!(committed.staged().is_empty());
                let all: Vec<PartitionId> = committed.topology().ring().partition_ids().collect();
                if *cancels && let Some(began) = committed.topology().transition().map(|moving| moving.began()) {
                    let half = moved(&mut apply, &committed, &all[..8])?;
                    apply(&RingChange::Stage(StagedChange::Leave { node: node("a") }))?;
                    committed = apply(&RingChange::Cancel { began })?;
                    if committed.staged().is_empty() && committed.topology().epoch() > half.topology().epoch() {
                        let (ring, before) = (committed.topology().ring(), now.topology().ring());
                        prop_assert_eq!(ring.members(), before.members(), "weights, too");
                        prop_assert!(ring.partition_ids().all(|at| ring.owner(at) == before.owner(at)));
                        prop_assert!(now.members().keys().all(|node| committed.members().contains_key(node)));
                        let weighs = |member: &Member| committed.members()[&member.id].known.member == *member;
                        prop_assert!(ring.members().iter().all(weighs));
                    }
                }
                let done = moved(&mut apply, &committed, &all)?;
                prop_assert!(done.topology().transition().is_none());
                for node in done.members().keys().filter(|node| done.is_leaving(node)) {
                    let dismissed = apply(&RingChange::Dismiss { node: node.clone() })?;
                    prop_assert!(!dismissed.members().contains_key(node));
                }
            }
        }
    }
}

#[test]
fn what_cannot_be_staged_or_committed_is_refused_with_its_reason() {
    let mut metadata = founded();
    let mut number = 0;
    let mut apply = |metadata: &mut Metadata, change: RingChange| {
        number += 1;
        metadata.apply(number, &Command::ChangeRing(change)).map(drop)
    };
    let leave = |name: &str| RingChange::Stage(StagedChange::Leave { node: node(name) });
    let join = |name: &str| RingChange::Stage(StagedChange::Join(enrolled(name, 9)));
    assert_eq!(metadata.plan().map(drop), Err(CommandError::NothingStaged));
    assert_eq!(apply(&mut metadata, leave("x")), Err(CommandError::NotAMember { node: node("x") }));
    assert_eq!(apply(&mut metadata, leave("a")), Err(CommandError::TooFewMembers { members: 2, n: 3 }));
    assert_eq!(apply(&mut metadata, join("a")), Err(CommandError::IsAMember { node: node("a") }));
    let same_place =
        Enrolled { known: MemberAddress { address: "a:7400".to_owned(), ..enrolled("d", 4).known }, log_id: 4 };
    let taken = CommandError::AddressTaken { address: "a:7400".to_owned() };
    assert_eq!(apply(&mut metadata, RingChange::Stage(StagedChange::Join(same_place))), Err(taken));
    assert_eq!(apply(&mut metadata, join("d")), Ok(()));
    let (_, old_plan) = metadata.plan().expect("something is staged");
    assert_eq!(apply(&mut metadata, leave("d")), Err(CommandError::StagedAlready { node: node("d") }));
    assert_eq!(apply(&mut metadata, leave("b")), Ok(()), "d is there for it");
    assert_eq!(apply(&mut metadata, old_plan), Err(CommandError::PlanIsOld));
    let (plan, commit) = metadata.plan().expect("something is staged");
    assert_eq!(plan.fewest_replicas, 3);
    assert_eq!(apply(&mut metadata, commit), Ok(()));
    assert!(metadata.members().contains_key(&node("b")), "it hands over first");
    assert_eq!(apply(&mut metadata, join("e")), Ok(()), "staged for later");
    assert_eq!(metadata.plan().map(drop), Err(CommandError::RingMoves));
    let five = Command::ChangeTables(TableChange::Create(TableSchema { n: Some(5), ..table("five") }));
    assert_eq!(metadata.apply(999, &five), Err(CommandError::RingMoves));
}

/// Returns all pairs of partitions whose owners may be swapped.
fn swaps(ring: &Ring) -> Vec<BTreeMap<PartitionId, NodeId>> {
    let pairs = ring
        .partition_ids()
        .flat_map(|one| ring.partition_ids().skip(one.0 as usize + 1).map(move |other| (one, other)));
    let swap = |(one, other): (PartitionId, PartitionId)| {
        [(one, ring.owner(other).clone()), (other, ring.owner(one).clone())].into_iter().collect()
    };
    let may = |owners: &BTreeMap<PartitionId, NodeId>| {
        let next = ring.with_owners(owners).expect("a ring");
        next != *ring && objection(ring, &next).is_none()
    };
    pairs.map(swap).filter(may).collect()
}

#[test]
fn an_exchange_of_owners_is_planned_and_committed_by_itself() {
    let mut metadata = founded_by(&["a", "b", "c", "d", "e"]);
    let mut number = 0;
    let mut apply = |metadata: &mut Metadata, change: RingChange| {
        number += 1;
        metadata.apply(number, &Command::ChangeRing(change)).map(drop)
    };
    let exchange = |owners: &BTreeMap<PartitionId, NodeId>| {
        RingChange::Stage(StagedChange::Exchange { owners: owners.clone(), automatic: false })
    };
    let join = || RingChange::Stage(StagedChange::Join(enrolled("f", 9)));
    let ring = Ring::clone(metadata.topology().ring());
    let may = swaps(&ring);
    assert!(may.len() > 1);

    assert_eq!(apply(&mut metadata, join()), Ok(()));
    assert_eq!(apply(&mut metadata, exchange(&may[0])), Err(CommandError::ExchangeAlone));
    assert_eq!(apply(&mut metadata, RingChange::Abort), Ok(()));
    assert_eq!(apply(&mut metadata, exchange(&may[0])), Ok(()));
    assert_eq!(apply(&mut metadata, join()), Err(CommandError::ExchangeAlone));
    let (_, old_plan) = metadata.plan().expect("an exchange is staged");
    assert_eq!(apply(&mut metadata, exchange(&may[1])), Ok(()));
    assert_eq!(metadata.staged().len(), 1, "it takes the place of the first");
    assert_eq!(apply(&mut metadata, old_plan), Err(CommandError::PlanIsOld));
    let beside = [(PartitionId(1), ring.owner(PartitionId(0)).clone())].into();
    for bad in [beside, BTreeMap::new(), [(PartitionId(1), node("x"))].into(), [(PartitionId(16), node("a"))].into()] {
        assert_matches!(apply(&mut metadata, exchange(&bad)), Err(CommandError::BadExchange { .. }), "{bad:?}");
    }

    let (plan, commit) = metadata.plan().expect("an exchange is staged");
    assert_eq!((plan.movement.owners, plan.fewest_replicas), (2, 3));
    assert_eq!(apply(&mut metadata, commit), Ok(()));
    let next = metadata.topology().ring();
    assert!(metadata.staged().is_empty() && metadata.topology().transition().is_some());
    for partition in next.partition_ids() {
        assert_eq!(next.owner(partition), may[1].get(&partition).unwrap_or(ring.owner(partition)));
    }
    let later = exchange(&swaps(&Ring::clone(next))[0]);
    assert_eq!(apply(&mut metadata, later), Ok(()), "staged for later");
    assert_eq!(metadata.plan().map(drop), Err(CommandError::RingMoves));
}

/// Partitions that have settled on a replacement cannot go back to the lost node.
#[test]
fn a_replacement_goes_back_only_while_nothing_has_settled() {
    let begun = |settled: usize| {
        let mut metadata = founded_by(&["a", "b", "c", "d"]);
        let mut number = 0;
        let mut apply = |metadata: &mut Metadata, change: RingChange| {
            number += 1;
            metadata.apply(number, &Command::ChangeRing(change)).map(drop)
        };
        let replace = StagedChange::Replace { dead: node("b"), with: enrolled("e", 9) };
        assert_eq!(apply(&mut metadata, RingChange::Stage(replace)), Ok(()));
        let (_, commit) = metadata.plan().expect("it is staged");
        assert_eq!(apply(&mut metadata, commit), Ok(()));
        let topology = metadata.topology().clone();
        let partitions: Vec<PartitionId> = topology.moving().take(settled).collect();
        let (began, ring_epoch) = (topology.epoch(), topology.ring().epoch());
        let _ =
            apply(&mut metadata, RingChange::Arrived { node: node("e"), ring_epoch, partitions: partitions.clone() });
        let _ = apply(&mut metadata, RingChange::Release { ring_epoch, partitions });
        (apply(&mut metadata, RingChange::Cancel { began }), metadata)
    };
    let (outcome, metadata) = begun(0);
    assert_eq!(outcome, Ok(()));
    assert!(metadata.members().contains_key(&node("b")) && metadata.topology().ring().member(&node("b")).is_some());
    assert!(metadata.is_leaving(&node("e")), "it was copying only, and owns nothing now");
    let (outcome, metadata) = begun(1);
    let refused = outcome.expect_err("b is lost").to_string();
    assert!(refused.contains("b is lost") && refused.contains("move-2"), "{refused}");
    assert!(metadata.topology().transition().is_some_and(|moving| !moving.returns()));
}

#[test]
fn another_n_moves_partitions_and_a_cancel_gives_the_table_its_old_numbers() {
    let mut metadata = founded_by(&["a", "b", "c", "d", "e"]);
    let mut number = 0;
    let mut apply = |metadata: &mut Metadata, command: &Command| {
        number += 1;
        metadata.apply(number, command).map(drop)
    };
    let name = table("orders").name;
    let resize = |n: u8, r: u8, w: u8| {
        let exactly = QuorumChoice::Exactly;
        let alteration = Alteration { table: name.clone(), n: exactly(n), r: exactly(r), w: exactly(w) };
        Command::ChangeTables(TableChange::Alter(alteration))
    };
    let numbers = |metadata: &Metadata| {
        let table = metadata.tables().iter().find(|table| table.name == name).expect("it is there");
        (table.n, table.r, table.w)
    };
    assert_eq!(apply(&mut metadata, &create(table("orders"))), Ok(()));
    assert_eq!(apply(&mut metadata, &resize(3, 1, 3)), Ok(()), "N stays: nothing moves");
    assert_eq!(metadata.topology().transition(), None);
    let owners = |metadata: &Metadata| {
        let ring = metadata.topology().ring();
        ring.partition_ids().map(|at| ring.owner(at).clone()).collect::<Vec<_>>()
    };
    let before = owners(&metadata);
    assert_eq!(
        apply(&mut metadata, &resize(5, 6, 1)).map_err(|error| matches!(error, CommandError::Quorum(_))),
        Err(true)
    );
    assert_eq!(apply(&mut metadata, &resize(5, 2, 4)), Ok(()));
    let moving = metadata.topology().transition().expect("partitions move");
    assert_eq!((moving.widest(), metadata.widest(), moving.resized().values().next()), (5, 5, Some(&[3, 1, 3])));
    assert_eq!(owners(&metadata), before, "owners stay");
    assert_eq!(apply(&mut metadata, &resize(2, 1, 2)), Err(CommandError::RingMoves), "one after the other");
    assert_eq!(
        apply(&mut metadata, &alter(name.clone(), QuorumChoice::Default, QuorumChoice::Keep)),
        Err(CommandError::RingMoves)
    );
    assert_eq!(Metadata::from_bytes(&metadata.to_bytes()), Some(metadata.clone()));
    let began = metadata.topology().epoch();
    assert_eq!(apply(&mut metadata, &Command::ChangeRing(RingChange::Cancel { began })), Ok(()));
    assert_eq!(numbers(&metadata), (None, Some(1), Some(3)), "3 is what the cluster has");
    assert_eq!(metadata.topology().transition(), None, "nothing had switched");
}

#[test]
fn restarted_metadata_keeps_everything_and_supersedes_lost_changes() {
    let mut before = founded();
    before.apply(1, &create(table("kept"))).expect("created");
    let after = before.anew(&node("b"), 77, 1_000);
    assert_eq!((after.tables(), after.addresses()), (before.tables(), before.addresses()));
    assert_eq!(after.log_ids(), BTreeMap::from([(node("a"), 1), (node("b"), 77), (node("c"), 3)]));
    assert_eq!(after.revision(), before.revision() + 1_000);
    let (topology, epoch) = (after.topology(), before.topology().epoch() + 1_000);
    assert_eq!(topology.ring(), before.topology().ring());
    for partition in topology.ring().partition_ids() {
        // Any step that only the lost voters knew is older than this, and so is any version written
        // in it.
        assert_eq!(
            (topology.epoch(), topology.fence(partition), topology.leader_epoch(partition)),
            (epoch, epoch, epoch)
        );
    }
}

#[test]
fn a_higher_w_has_the_replicas_copy_and_a_lower_one_holds_at_once() {
    let with_w = |w| {
        let (table, keep) = (TableName::kv(), QuorumChoice::Keep);
        Command::ChangeTables(TableChange::RaiseW(Alteration { table, n: keep, r: keep, w: QuorumChoice::Exactly(w) }))
    };
    let mut metadata = founded();
    metadata.apply(1, &with_w(1)).expect("lowered");
    assert_eq!(metadata.topology().transition(), None);
    metadata.apply(2, &with_w(3)).expect("raised");
    let moving = metadata.topology().transition().expect("replicas copy");
    assert_eq!(moving.resized().values().next(), Some(&[3, 2, 1]));
    assert_eq!(metadata.topology().awaited(PartitionId(0)).len(), 3);
    assert_eq!(Metadata::from_bytes(&metadata.to_bytes()), Some(metadata));
}

/// Applies a command under a number that no recent one has.
fn submit(metadata: &mut Metadata, command: &Command) -> Result<(), CommandError> {
    static NUMBERS: AtomicU64 = AtomicU64::new(0);
    metadata.apply(NUMBERS.fetch_add(1, Ordering::Relaxed), command).map(drop)
}

fn lww_orders() -> TableSchema {
    TableSchema { conflict: Conflict::Lww, ..table("orders") }
}

/// Returns the metadata of three members, with this table.
fn founded_with(table: TableSchema) -> Metadata {
    let mut metadata = founded();
    submit(&mut metadata, &create(table)).expect("created");
    metadata
}

fn orders(metadata: &Metadata) -> &TableSchema {
    metadata.tables().iter().find(|table| table.name.as_str() == "orders").expect("it is there")
}

fn convert_orders() -> Command {
    Command::ChangeTables(TableChange::ConvertToLeader { table: table("orders").name })
}

fn resize_orders(n: u8) -> Command {
    let (table, keep) = (table("orders").name, QuorumChoice::Keep);
    Command::ChangeTables(TableChange::Alter(Alteration { table, n: QuorumChoice::Exactly(n), r: keep, w: keep }))
}

/// Has all three members report a stage of the conversion of `orders`.
fn report_stage(metadata: &mut Metadata, stage: ConversionStage, ring_epoch: u64) {
    for name in ["a", "b", "c"] {
        let report = StageReport { tables: vec![orders(metadata).id], stage, node: node(name), ring_epoch };
        submit(metadata, &Command::ChangeTables(TableChange::ConversionStageDone(report))).expect("reported");
    }
}

#[test]
fn a_conversion_raises_every_fence_and_ends_after_three_stages() {
    let mut metadata = founded_with(TableSchema { r: Some(1), w: Some(3), ..lww_orders() });
    let before = metadata.topology().epoch();
    assert_eq!(submit(&mut metadata, &convert_orders()), Ok(()));
    let (topology, table) = (metadata.topology(), orders(&metadata));
    assert_eq!((table.r, table.w, table.leadership()), (None, None, Some(&Leadership::converting(Some(3)))));
    assert!(
        topology.ring().partition_ids().all(|at| topology.fence(at) > before && topology.leader_epoch(at) > before)
    );
    assert_eq!(Metadata::from_bytes(&metadata.to_bytes()), Some(metadata.clone()));

    let ring_epoch = topology.ring().epoch();
    for stage in [ConversionStage::Fencing, ConversionStage::Draining, ConversionStage::Levelling] {
        report_stage(&mut metadata, stage, ring_epoch);
    }
    assert_eq!(orders(&metadata).leadership(), Some(&Leadership::default()));
    let converted = metadata.revision();
    assert_eq!(submit(&mut metadata, &convert_orders()), Ok(()));
    assert_eq!(metadata.revision(), converted, "a leader table is not converted again");
}

#[test]
fn a_conversion_is_refused_for_siblings_for_a_low_w_and_during_a_move() {
    for schema in [table("orders"), TableSchema { w: Some(1), ..lww_orders() }] {
        let refused = submit(&mut founded_with(schema), &convert_orders());
        assert_matches!(refused, Err(CommandError::NotConvertible { .. }));
    }
    let mut metadata = founded_with(lww_orders());
    submit(&mut metadata, &resize_orders(2)).expect("resized");
    assert_eq!(submit(&mut metadata, &convert_orders()), Err(CommandError::RingMoves));
}

#[test]
fn a_stage_does_not_count_in_another_ring_or_during_a_move() {
    let mut metadata = founded_with(lww_orders());
    submit(&mut metadata, &convert_orders()).expect("begun");
    let other_ring = metadata.topology().ring().epoch() + 1;
    report_stage(&mut metadata, ConversionStage::Fencing, other_ring);
    submit(&mut metadata, &resize_orders(2)).expect("resized");
    let moving_ring = metadata.topology().ring().epoch();
    report_stage(&mut metadata, ConversionStage::Fencing, moving_ring);
    assert_eq!(orders(&metadata).leadership(), Some(&Leadership::converting(None)));
}

#[test]
fn a_leader_table_takes_only_a_majority_as_r_and_w_or_else_a_w_of_1() {
    let created = |r, w| {
        let mut metadata = founded();
        submit(&mut metadata, &create(TableSchema { r, w, ..lww_orders().with_leader() }))?;
        Ok::<_, CommandError>((orders(&metadata).r, orders(&metadata).w))
    };
    assert_eq!(created(Some(2), Some(2)), Ok((None, None)), "a majority has to follow N");
    assert_eq!(created(None, Some(1)), Ok((None, Some(1))));
    let refusal = CommandError::LeaderQuorum { n: 3, majority: 2 };
    for (r, w) in [(Some(1), None), (Some(3), None), (None, Some(3))] {
        assert_eq!(created(r, w), Err(refusal.clone()));
    }
    let read_one = alter(table("orders").name, QuorumChoice::Exactly(1), QuorumChoice::Keep);
    assert_eq!(submit(&mut founded_with(lww_orders().with_leader()), &read_one), Err(refusal));
}

#[test]
fn the_majority_of_a_leader_table_follows_its_n_and_a_cancel_keeps_its_w() {
    for w in [None, Some(1)] {
        let mut metadata = founded_by(&["a", "b", "c", "d", "e"]);
        let schema = TableSchema { n: Some(5), w, ..lww_orders().with_leader() };
        submit(&mut metadata, &create(schema)).expect("created");
        let before = orders(&metadata).clone();
        submit(&mut metadata, &resize_orders(3)).expect("resized");
        let quorums = metadata.quorums(orders(&metadata)).expect("quorums");
        assert_eq!((quorums.before.numbers(), quorums.now.numbers()), ([5, 3, 3], [3, 2, 2]));
        let began = metadata.topology().epoch();
        submit(&mut metadata, &Command::ChangeRing(RingChange::Cancel { began })).expect("cancelled");
        assert_eq!(*orders(&metadata), before);
    }
}

/// Applies the change that `make` returns for the present epoch. Returns the sidelined nodes.
fn sidelined_after(metadata: &mut Metadata, make: impl FnOnce(u64) -> RingChange) -> String {
    let change = make(metadata.topology().epoch());
    submit(metadata, &Command::ChangeRing(change)).expect("applied or void");
    metadata.topology().sidelined().iter().map(NodeId::as_str).collect()
}

#[test]
fn sidelining_is_void_once_its_epoch_has_passed() {
    let mut metadata = founded();
    let sideline = |sidelined, epoch| RingChange::SidelineAt { node: node("a"), sidelined, epoch };
    assert_eq!(sidelined_after(&mut metadata, |epoch| sideline(true, epoch)), "a");
    assert_eq!(sidelined_after(&mut metadata, |epoch| sideline(false, epoch - 1)), "a");
    assert_eq!(sidelined_after(&mut metadata, |epoch| sideline(false, epoch)), "");
}

#[test]
fn a_resignation_is_void_in_a_later_epoch_and_for_the_last_sequencer() {
    let mut metadata = founded();
    let resign = |name: &str, epoch| RingChange::Resign { node: node(name), epoch };
    assert_eq!(sidelined_after(&mut metadata, |epoch| resign("a", epoch)), "a");
    assert_eq!(sidelined_after(&mut metadata, |epoch| resign("b", epoch - 1)), "a");
    assert_eq!(sidelined_after(&mut metadata, |epoch| resign("b", epoch)), "ab");
    assert_eq!(sidelined_after(&mut metadata, |epoch| resign("c", epoch)), "ab");
}

const STREAM: StreamSettings = StreamSettings { view: StreamView::KeysOnly, shards: 1, created_ms: 7 };

fn with_a_stream() -> (Metadata, TableName) {
    let (mut metadata, orders) = (founded(), table("orders").with_leader());
    metadata.apply(1, &Command::ChangeTables(TableChange::CreateWithStream(orders.clone(), STREAM))).unwrap();
    (metadata, orders.name)
}

#[test]
fn opening_and_closing_a_stream_ends_all_ballots_and_gives_it_another_time() {
    let (mut metadata, table) = with_a_stream();
    let close = Command::ChangeTables(TableChange::CloseStream { table: table.clone() });
    let open = Command::ChangeTables(TableChange::OpenStream { table, settings: STREAM });
    for (number, (command, is_taken)) in (2..).zip([(&open, false), (&close, true), (&close, false), (&open, true)]) {
        let before = metadata.topology().epoch();
        assert_eq!(metadata.apply(number, command).is_ok(), is_taken);
        assert_eq!(metadata.topology().fence(PartitionId(3)) > before, is_taken);
    }
    let streams = metadata.streams_of(TableId(1)).map(|(_, stream)| (stream.is_open, stream.settings.created_ms));
    assert_eq!(streams.collect::<Vec<_>>(), [(false, 7), (true, 8)]);
}

#[test]
fn a_stream_follows_its_table_and_cannot_be_named() {
    let (mut metadata, table) = with_a_stream();
    let hidden = TableName::of_stream(2);
    assert_eq!(metadata.apply(2, &drop_table(hidden.clone())), Err(CommandError::NoSuchTable { table: hidden }));
    metadata.apply(3, &Command::ChangeTables(TableChange::DropClosedStream { stream: TableId(2) })).unwrap();
    let (n, r, w) = (QuorumChoice::Exactly(1), QuorumChoice::Keep, QuorumChoice::Keep);
    metadata
        .apply(4, &Command::ChangeTables(TableChange::Alter(Alteration { table: table.clone(), n, r, w })))
        .unwrap();
    let quorums: Vec<_> = metadata.tables().iter().skip(1).filter_map(|table| metadata.quorums(table)).collect();
    assert_eq!(quorums.iter().map(|it| (it.before.n(), it.now.n())).collect::<Vec<_>>(), [(3, 1), (3, 1)]);
    metadata.apply(5, &drop_table(table)).unwrap();
    assert_eq!(metadata.tables(), founded().tables());
}

#[test]
fn shards_get_places_only_once_all_members_know_them_and_lose_them_with_their_table() {
    use slipring_dynamo::feature_level::FeatureLevel;

    for (level, has_places) in [(FeatureLevel::TABLE_FENCES, false), (FeatureLevel::PLACED_SHARDS, true)] {
        let mut metadata = founded().with_feature_level(level);
        let orders = table("orders").with_leader();
        let create = TableChange::CreateWithStream(orders.clone(), StreamSettings { shards: 12, ..STREAM });
        metadata.apply(1, &Command::ChangeTables(create)).unwrap();
        assert_eq!(!metadata.shard_places().is_empty(), has_places);
        assert_eq!(Metadata::from_bytes(&metadata.to_bytes()).as_ref(), Some(&metadata));
        metadata.apply(2, &drop_table(orders.name)).unwrap();
        assert!(metadata.shard_places().is_empty());
    }
}

#[test]
fn a_table_is_not_created_without_the_stream_that_it_asks_for() {
    let mut metadata = founded();
    let create = TableChange::CreateWithStream(table("orders").with_leader(), StreamSettings { shards: 17, ..STREAM });
    assert_matches!(metadata.apply(1, &Command::ChangeTables(create)), Err(CommandError::Stream { .. }));
    assert_eq!(metadata.tables(), founded().tables());
}

#[test]
fn raising_the_feature_level_is_void_if_another_node_is_staged_meanwhile() {
    let mut metadata = founded_by(&["a"]);
    let raise = Command::RaiseFeatureLevel { level: FeatureLevel::CURRENT, members: vec![node("a")] };
    metadata.apply(1, &Command::ChangeRing(RingChange::Stage(StagedChange::Join(enrolled("b", 2))))).unwrap();
    metadata.apply(2, &raise).unwrap();
    assert_eq!(metadata.feature_level(), FeatureLevel::BASE);
    metadata.apply(3, &Command::ChangeRing(RingChange::Abort)).unwrap();
    metadata.apply(4, &raise).unwrap();
    assert_eq!(metadata.feature_level(), FeatureLevel::CURRENT);
}

#[test]
fn the_tables_from_before_level_7_are_told_from_the_later_ones() {
    let mut metadata = founded_by(&["a"]).with_feature_level(FeatureLevel::FLOOR);
    let create = |name: &str| Command::ChangeTables(TableChange::Create(table(name)));
    metadata.apply(1, &create("earlier")).unwrap();
    let raise = Command::RaiseFeatureLevel { level: FeatureLevel::SAFE_DEFAULTS, members: vec![node("a")] };
    metadata.apply(2, &raise).unwrap();
    metadata.apply(3, &create("later")).unwrap();

    let restarted = metadata.with_feature_level(FeatureLevel::CURRENT);
    let later = restarted.tables().iter().filter(|table| table.id >= restarted.first_table_of_level_7);
    assert_eq!(Vec::from_iter(later.map(|table| table.name.as_str())), ["later"]);
}

/// A log that an older version has written must give the same metadata when it is replayed.
#[test]
fn the_remaining_replicas_of_a_shrinking_table_copy_it_from_feature_level_two_on() {
    for (level, copying) in [(FeatureLevel::BASE, false), (FeatureLevel::SAFE_SHRINKING, true)] {
        let mut metadata = founded_by(&["a", "b", "c", "d"]).with_feature_level(level);
        metadata.apply(1, &create(TableSchema { n: Some(4), ..table("wide") })).unwrap();
        metadata.apply(2, &Command::ChangeRing(RingChange::Stage(StagedChange::Leave { node: node("d") }))).unwrap();
        let (_, commit) = metadata.plan().unwrap();
        metadata.apply(3, &Command::ChangeRing(commit)).unwrap();
        assert_eq!(metadata.topology().awaited(PartitionId(0)).len() == 3, copying, "at level {level}");
    }
}

fn transaction_command() -> impl Strategy<Value = Command> {
    let named = || (0..3_u8).prop_map(|at| table(&format!("table-{at}")).with_leader());
    prop_oneof![
        (named(), 1..8_u8).prop_map(|(table, n)| create(TableSchema { n: Some(n), ..table })),
        named().prop_map(|table| drop_table(table.name)),
        command(),
        Just(Command::ChangeTables(TableChange::NarrowTransactionTable)),
        (0..12_u32).prop_map(|id| Command::ChangeTables(TableChange::DropTransactionTable { table: TableId(id) })),
    ]
}

proptest! {
    #[test]
    fn the_transaction_table_is_as_wide_as_every_table_and_its_generation_never_falls(
        commands in prop::collection::vec(transaction_command(), 0..40),
    ) {
        let mut metadata = founded_by(&["a", "b", "c", "d", "e", "f", "g"]).with_feature_level(FeatureLevel::CURRENT);
        let mut generation = 0;
        for (number, command) in (0..).zip(&commands) {
            let _ = metadata.apply(number, command);
            let transactions = metadata.tables().of_transactions();
            for table in metadata.tables().iter().filter(|table| table.has_leader() && !table.is_hidden()) {
                prop_assert!(transactions.current.n >= table.n.or(Some(3)));
            }
            prop_assert!(transactions.current_generation() >= generation);
            generation = transactions.current_generation();
        }
    }
}

#[test]
fn a_table_wider_than_the_cluster_does_not_raise_the_quorum_of_all_transactions() {
    let mut metadata = founded().with_feature_level(FeatureLevel::CURRENT);
    metadata.apply(1, &create(TableSchema { n: Some(5), ..table("wide").with_leader() })).expect("it is created");
    assert_eq!(metadata.tables().of_transactions().current.n, Some(3));
}

fn lose_disks(losses: &[(&str, u64)]) -> Command {
    let losses = losses.iter().map(|(name, id)| (node(name), *id)).collect();
    Command::RecoverDisks(DiskRecovery { losses, now_ms: 1_800_000_000_000, ..DiskRecovery::default() })
}

#[test]
fn each_loss_of_w_disks_begins_one_timeline_of_a_table() {
    let mut metadata = founded().with_feature_level(FeatureLevel::CURRENT);
    metadata.apply(1, &create(TableSchema { w: Some(1), ..table("cache") })).expect("it is created");
    let cache = metadata.tables()[0].id;
    let mut timelines_after = |number, losses: &[(&str, u64)]| {
        metadata.apply(number, &lose_disks(losses)).expect("it is applied");
        [cache, TableId::BUILT_IN].map(|table| metadata.topology().timelines.of(table))
    };

    let [first, unconcerned] = timelines_after(2, &[("a", 10)]);
    assert!(first > 0 && unconcerned == 0);
    let both = timelines_after(3, &[("a", 10), ("b", 20)]);
    assert!(both[0] > first && both[0] == both[1]);
    assert_eq!(timelines_after(4, &[("a", 10), ("b", 20)]), both);
    assert_eq!(Metadata::from_bytes(&metadata.to_bytes()), Some(metadata));
}
