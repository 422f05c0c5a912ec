//! Drives the logs of three replicas without an actor. The test decides when each disk answers.

use std::rc::Rc;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use slipring_backup::archive::log_entry::LOG_PREFIX;
use slipring_dynamo::feature_level::FeatureLevel;
use slipring_dynamo::leaders::log::{Ballot, Entry, LogId, PartitionLog};
use slipring_dynamo::meta_keys::LOG_SEGMENTS;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::replicas::copies::Quorum;
use slipring_dynamo::ring::claim::claim;
use slipring_dynamo::ring::{Member, PartitionId};
use slipring_dynamo::versions::siblings::Change;
use slipring_item::{Archiving, Billing, IndexSchema, Projected, TableId, TableName, TableSchema};
use slipring_messages::batched::Answers;
use slipring_messages::cluster::MemberAddress;
use slipring_messages::leaders::{
    LeadError, LeaderRead, LogError, LogReply, ModifyRecord, Proposal, ProposeWrite, ReadAsLeader,
};
use slipring_messages::replica::Slot;
use slipring_metadata::{ChangedTables, Command, Enrolled, Metadata, RingChange, TableChange};
use slipring_metrics::Metrics;
use slipring_storage::{CommitError, CommitOutcome, EngineOptions, FjallStorage, Persist, ScanRange, Space, Storage};

use super::effect::{Effect, Sent};
use super::moves::REVIEWED_AT_ONCE;
use super::writer::{LogWriter, Replies};
use super::{Logs, QUIET_TICKS};
use crate::load::client_load::ClientLoad;
use crate::node::indexes::BuildStep;
use crate::node::lookups::load;
use crate::node::node_parts::{Found, StorageKey};
use crate::node::record_store::{RecordStore, refusal_of};
use crate::node::tests::{HeldDisk, LIMITS, founded_alone, open_records};

const PARTITION: PartitionId = PartitionId(0);
const LEADER: usize = 0;

/// A reply to a step, for the replica with this number.
type Returned = (usize, Sent, Result<LogReply, LogError>);

struct Replica {
    logs: Logs,
    records: RecordStore,
    disk: Arc<HeldDisk>,
}

struct Replicas {
    /// The leader comes first.
    all: Vec<Replica>,
    metadata: Metadata,
    key: RecordKey,
    replies: (Sender<Returned>, Receiver<Returned>),
    /// The number of steps in each message so far.
    messages: Vec<usize>,
}

fn table() -> TableSchema {
    TableSchema { name: TableName::new("orders").unwrap(), ..TableSchema::kv() }.with_leader()
}

fn archived_table() -> TableSchema {
    let mut table = table();
    table.settings.later.archive = Some(Archiving { id: 1, days: 1 });
    table
}

impl Replica {
    fn open(name: &NodeId, directory: u64, metadata: &Metadata) -> Self {
        let disk = HeldDisk::new();
        let mut records = open_records(directory, Arc::new(disk.storage.clone()), &disk);
        let mut logs = Logs::load(name.clone(), &records, LIMITS, ClientLoad::default(), Metrics::new()).unwrap();
        records.follow(&ChangedTables::between(None, metadata));
        logs.follow(&ChangedTables::between(None, metadata), Some(Arc::clone(metadata.topology())), &records);
        logs.allow_leading();
        Self { logs, records, disk }
    }

    fn stored(&self, key: &RecordKey) -> Found {
        load(&self.disk.storage, &StorageKey::of(key, &Slot::Own)).map(|record| record.map(Rc::new))
    }

    /// Commits or refuses the batches that have been submitted.
    fn report(&mut self, result: &Result<(), CommitError>) {
        for (ticket, batch) in std::mem::take(&mut *self.disk.batches.lock()) {
            if result.is_ok() {
                self.disk.storage.commit(&batch, Persist::Sync).unwrap();
            }
            let outcome = CommitOutcome { first: ticket, last: ticket, result: result.clone() };
            self.records.settle(&outcome);
            self.logs.settle(ticket, refusal_of(&outcome).as_ref(), &self.records);
        }
    }
}

impl Replicas {
    fn new(table: TableSchema) -> Self {
        let members = ["a", "b", "c"].map(|name| Member { id: NodeId::new(name).unwrap(), zone: None, weight: 1 });
        let enrolled = members.iter().zip(1..).map(|(member, log_id)| Enrolled {
            known: MemberAddress { member: member.clone(), address: member.id.to_string() },
            log_id,
        });
        let mut metadata =
            Metadata::founded(enrolled.collect(), claim(None, &members, 8, 3).unwrap(), Quorum::new(3, 2, 2).unwrap());
        let members = members.map(|member| member.id).to_vec();
        metadata.apply(1, &Command::RaiseFeatureLevel { level: FeatureLevel::CURRENT, members }).unwrap();
        metadata.apply(2, &Command::ChangeTables(TableChange::Create(table.clone()))).unwrap();
        let created = metadata.tables().iter().find(|created| created.name == table.name).unwrap();
        let key = RecordKey::new(PARTITION, &created.storage_name(), b"key");
        let names = metadata.topology().ring().primaries(PARTITION, 3);
        let all = names.zip(1..).map(|(name, directory)| Replica::open(name, directory, &metadata)).collect();
        Self { all, metadata, key, replies: channel(), messages: Vec::new() }
    }

    fn led(table: TableSchema) -> Self {
        let mut replicas = Self::new(table);
        replicas.write("first");
        replicas.sync_until_idle();
        replicas
    }

    fn write(&mut self, value: &'static str) -> Receiver<Result<(), LeadError>> {
        let (outcomes, outcome) = channel();
        let key = self.key.clone();
        let log = LogId::of(&key).unwrap();
        let timeout = Duration::from_secs(600);
        let read = ReadAsLeader { log, key: key.clone(), timeout };
        let decide = Box::new(move |read: Result<LeaderRead, LeadError>| {
            let LeaderRead { ballot, latest, .. } = read.unwrap();
            let seen = latest.unwrap().context().clone();
            let change = Some(Change { value: Some(value.into()), expires_at_ms: None, leader_epoch: 0 });
            let write =
                ProposeWrite { log, key, ballot, seen, change, changes: None, may_be_asynchronous: false, timeout };
            Some(Proposal { write, reply: Box::new(move |outcome| drop(outcomes.send(outcome))) })
        });
        if let Some(rmw) = self.all[LEADER].logs.admit(ModifyRecord { read, decide }) {
            self.carry_out(LEADER, Effect::Lead(rmw));
        }
        self.run();
        outcome
    }

    /// Does all that needs no answer of a disk.
    fn run(&mut self) {
        loop {
            for (at, sent, reply) in self.replies.1.try_iter() {
                self.all[at].logs.replied(sent, reply);
            }
            let Some(at) = self.all.iter().position(|replica| replica.logs.needs_advance()) else { return };
            self.carry_out_all(at);
            let Replica { logs, records, .. } = &mut self.all[at];
            logs.advance(records);
            records.submit();
            self.carry_out_all(at);
        }
    }

    fn carry_out_all(&mut self, at: usize) {
        while let Some(effect) = self.all[at].logs.next_effect() {
            self.carry_out(at, effect);
        }
    }

    fn carry_out(&mut self, at: usize, effect: Effect) {
        let stored = self.all[at].stored(&self.key);
        let Replica { logs, records, .. } = &mut self.all[at];
        match effect {
            Effect::LookUp { id, key, .. } => logs.found(id, key, stored, records),
            Effect::Lead(ModifyRecord { read, decide }) => {
                let proposal = decide(logs.read_as_leader(read.log, &read.key, stored.clone()));
                logs.propose(proposal.unwrap(), Some(stored), records);
            }
            Effect::Send { peer, receipts, steps } => {
                self.messages.push(steps.len());
                let replies = self.replies.0.clone();
                let answers = Answers::new(move |step: usize, reply| drop(replies.send((at, receipts[step], reply))));
                let peer = self.all.iter_mut().find(|replica| replica.logs.local == peer).unwrap();
                for (number, step) in steps.into_iter().enumerate() {
                    peer.logs.step(step, answers.to(number), false);
                }
            }
            _ => panic!("these tests cause no other effect"),
        }
    }

    /// One round of syncs on these replicas.
    fn sync(&mut self, replicas: &[usize]) {
        for &at in replicas {
            self.all[at].report(&Ok(()));
        }
        self.run();
    }

    fn tick(&mut self) {
        for replica in &mut self.all {
            replica.logs.tick(&replica.records);
        }
        self.run();
    }

    /// Commits a write, and lets time pass until the leader's log is in this state.
    fn after_a_write_until(is_reached: impl Fn(&Logs) -> bool) -> Self {
        let mut replicas = Self::led(table());
        replicas.write("second");
        replicas.messages.clear();
        for _ in 0..QUIET_TICKS {
            replicas.sync(&[0, 1, 2]);
            replicas.tick();
            if is_reached(&replicas.all[LEADER].logs) {
                return replicas;
            }
        }
        panic!("the log never gets into that state");
    }

    fn sync_until_idle(&mut self) {
        for _ in 0..100 {
            self.tick();
            self.sync(&[0, 1, 2]);
        }
        assert!(self.all.iter().all(|replica| !replica.logs.needs_tick()));
    }

    /// Makes the leader the only replica, under a new fence. Its first batch then awaits the disk.
    fn shrink_to_the_leader(&mut self) {
        let mut metadata = Self::new(TableSchema { n: Some(1), ..table() }).metadata;
        let Replica { logs, records, .. } = &mut self.all[LEADER];
        for (index, sidelined) in [(3, true), (4, false)] {
            let change = RingChange::Sideline { node: logs.local.clone(), sidelined };
            metadata.apply(index, &Command::ChangeRing(change)).unwrap();
        }
        logs.follow(&ChangedTables::between(None, &metadata), Some(Arc::clone(metadata.topology())), records);
        self.run();
        self.sync(&[LEADER]);
    }

    fn assert_all_hold(&self, value: &'static str) {
        for replica in &self.all {
            let record = replica.stored(&self.key).unwrap().unwrap();
            assert_eq!(record.siblings.versions()[0].value, Some(value.into()));
        }
    }
}

#[test]
fn the_first_write_waits_for_a_takeover_by_a_majority() {
    let mut replicas = Replicas::new(table());
    let outcome = replicas.write("first");
    replicas.sync(&[LEADER]);
    assert!(replicas.all[LEADER].logs.survey(true).is_empty(), "one promise is no majority");
    replicas.sync(&[1]);
    assert_eq!(replicas.all[LEADER].logs.survey(true).len(), 1);
    assert!(outcome.try_recv().is_err());
    replicas.sync_until_idle();
    assert_eq!(outcome.try_recv(), Ok(Ok(())));
    replicas.assert_all_hold("first");
}

#[test]
fn the_news_of_a_quiet_log_shares_the_next_message() {
    let mut replicas = Replicas::after_a_write_until(|logs| !logs.outgoing.is_empty());
    assert!(replicas.messages.is_empty());
    replicas.write("third");
    assert_eq!(replicas.messages, [2, 2]);
}

#[test]
fn the_news_of_a_quiet_log_goes_by_itself_at_the_next_tick() {
    let mut replicas = Replicas::after_a_write_until(|logs| !logs.outgoing.is_empty());
    replicas.tick();
    assert_eq!(replicas.messages, [1, 1]);
    replicas.sync(&[0, 1, 2]);
    replicas.assert_all_hold("second");
}

#[test]
fn the_leader_of_a_quiet_log_waits_one_tick_for_a_sync_to_share() {
    let mut replicas = Replicas::after_a_write_until(Logs::has_deferred_work);
    let batches = |replicas: &Replicas| replicas.all[LEADER].disk.batches.lock().len();
    assert_eq!(batches(&replicas), 0);
    replicas.tick();
    assert_eq!(batches(&replicas), 1);
}

#[test]
fn a_leader_whose_batch_is_refused_takes_the_write_back_from_its_followers() {
    let mut replicas = Replicas::led(table());
    let outcome = replicas.write("second");
    replicas.all[LEADER].report(&Err(CommitError::DiskFull { free_bytes: 0, reserve_bytes: 1 }));
    replicas.sync(&[1]);
    assert!(outcome.try_recv().is_err(), "only one disk has the write");
    assert!(!replicas.all[LEADER].logs.mentions(&replicas.key), "the log is what the disk holds");
    replicas.sync_until_idle();
    assert_eq!(outcome.try_recv(), Ok(Ok(())));
    replicas.assert_all_hold("second");
}

#[test]
fn a_write_in_flight_is_acknowledged_by_a_leader_that_becomes_the_only_replica() {
    let mut replicas = Replicas::led(table());
    let outcome = replicas.write("second");
    replicas.sync(&[LEADER]);
    replicas.shrink_to_the_leader();
    assert!(outcome.try_recv().is_err(), "the record is not on disk yet");
    replicas.sync(&[LEADER]);
    assert_eq!(outcome.try_recv(), Ok(Ok(())));
}

#[test]
fn a_full_disk_of_the_only_replica_does_not_refuse_a_write_that_it_holds() {
    let mut replicas = Replicas::led(table());
    let outcome = replicas.write("second");
    replicas.sync(&[LEADER]);
    replicas.shrink_to_the_leader();
    replicas.all[LEADER].report(&Err(CommitError::DiskFull { free_bytes: 0, reserve_bytes: 1 }));
    assert!(replicas.all[LEADER].logs.mentions(&replicas.key), "the next takeover will commit the write");
    assert_eq!(outcome.try_recv(), Ok(Err(LeadError::Unknown)));
}

fn indexed_table() -> TableSchema {
    let mut indexed = table();
    indexed.settings.global_indexes.push(IndexSchema {
        name: "by-key".to_owned(),
        partition_key: indexed.partition_key.name.clone(),
        sort_key: None,
        projection: Projected::All,
        billing: Billing::PayPerRequest,
    });
    indexed
}

#[test]
fn an_index_is_built_if_the_metadata_after_a_crash_is_older_than_its_records() {
    let replicas = Replicas::led(indexed_table());
    let disk = &replicas.all[LEADER].disk;
    let mut records = open_records(1, Arc::new(disk.storage.clone()), disk);
    let older = founded_alone();
    records.follow(&ChangedTables::between(None, &older));
    records.follow(&ChangedTables::between(Some(&older), &replicas.metadata));
    assert!(!matches!(records.indexes().next_step(records.pending()), BuildStep::Done));
}

#[test]
fn a_table_with_an_index_or_an_archive_acknowledges_after_one_round_of_syncs() {
    for table in [indexed_table(), archived_table()] {
        let mut replicas = Replicas::led(table);
        let outcome = replicas.write("second");
        replicas.sync(&[LEADER, 1]);
        assert_eq!(outcome.try_recv(), Ok(Ok(())));
    }
}

#[test]
fn every_replica_archives_the_last_write_of_a_dropped_table() {
    let mut replicas = Replicas::led(archived_table());
    replicas.write("second");
    replicas.sync(&[0, 1, 2]);
    replicas.metadata.apply(3, &Command::ChangeTables(TableChange::Drop { table: table().name })).unwrap();
    for replica in &mut replicas.all {
        assert!(replica.records.changes().ends_with(&replicas.metadata));
        replica.logs.archive_unapplied(&replicas.metadata, &mut replica.records);
        replica.records.submit();
        replica.report(&Ok(()));
        let logged = replica.disk.storage.scan(Space::Meta, ScanRange::prefix(LOG_PREFIX), 9).unwrap();
        assert_eq!(logged.entries.len(), 2);
    }
}

#[test]
fn segments_are_deleted_just_before_the_engine_would_flush_them() {
    let folder = tempfile::tempdir().unwrap();
    let options = EngineOptions { write_buffer_bytes: 64 << 10, ..EngineOptions::default() };
    let engine = Arc::new(FjallStorage::open(folder.path(), options).unwrap());
    let disk = HeldDisk::new();
    let mut records = open_records(1, Arc::clone(&engine) as _, &disk);
    let (mut writer, _) = LogWriter::load(&records).unwrap();
    let mut logs = [PartitionLog::default(), PartitionLog::default()];
    let mut write_and_count_segments = || {
        let mut batch = writer.open(logs.len(), &mut records).unwrap();
        for (table, log) in (1..).zip(&mut logs) {
            log.push(Entry::empty(Ballot::default()));
            batch.add(LogId { partition: PARTITION, table: TableId(table) }, log, Replies::new());
        }
        writer.submit(batch, &mut records);
        records.submit();
        let (ticket, batch) = disk.batches.lock().pop().unwrap();
        engine.commit(&batch, Persist::Buffer).unwrap();
        writer.settle(ticket, None).unwrap();
        engine.scan(Space::Meta, ScanRange::prefix(LOG_SEGMENTS), 1).unwrap().entries.len()
    };
    while engine.announced_flushes() == 0 {
        assert_eq!(write_and_count_segments(), 1);
    }
    assert_eq!(write_and_count_segments(), 0);
    assert_eq!(write_and_count_segments(), 1);
}

#[test]
fn idle_logs_follow_a_new_ring_over_several_ticks() {
    let Replicas { mut metadata, all, .. } = Replicas::new(table());
    let tables = (0..REVIEWED_AT_ONCE / 4).map(|number| {
        let name = TableName::new(format!("table{number}")).unwrap();
        Command::ChangeTables(TableChange::Create(TableSchema { name, ..table() }))
    });
    for (index, command) in (3..).zip(tables) {
        metadata.apply(index, &command).unwrap();
    }
    let Replica { mut logs, records, .. } = Replica::open(&NodeId::new("former").unwrap(), 9, &metadata);
    for partition in metadata.topology().ring().partition_ids() {
        for &table in logs.catalog.tables.keys() {
            logs.all.get_or_create(LogId { partition, table });
        }
    }
    let count = logs.all.ids().count();
    let failovers = all.iter().flat_map(|replica| {
        [true, false].map(|sidelined| RingChange::Sideline { node: replica.logs.local.clone(), sidelined })
    });
    for (index, change) in (1_000..).zip(failovers) {
        metadata.apply(index, &Command::ChangeRing(change)).unwrap();
    }
    logs.follow(&ChangedTables::between(None, &metadata), Some(Arc::clone(metadata.topology())), &records);
    assert_eq!(logs.all.ids().count(), count / 2);
    logs.tick(&records);
    assert_eq!(logs.all.ids().count(), 0);
}
