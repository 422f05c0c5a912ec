//! The wire does not change by accident: fixed values of every message must have the bytes that are
//! recorded in `tests/frames.txt`, and the recorded bytes must mean those values.
//!
//! A failure here means that nodes and clients of different versions no longer understand each
//! other. When the change is wanted, raise `PROTOCOL_VERSION`. `SLIPRING_BLESS=1` records what has
//! no record yet; `SLIPRING_BLESS=overwrite` replaces records.

mod access;
mod backups;
mod batched_reads;
mod console;
mod current_metadata;
mod filtered_reads;
mod handshakes;
mod health;
mod holds;
mod home;
mod indexes;
mod leaders;
mod modify;
mod progress;
mod purge;
mod recorded;
mod samples;
mod settings;
mod statements;
mod streams;
mod timelines;
mod vectors;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::LazyLock;

use bytes::BytesMut;
use serde::de::DeserializeOwned;
use slipring_wire::frame::{Frame, FrameKind, encode};
use slipring_wire::operation::{BridgeRequest, Operation};

/// Every number that was ever given out. A line may be added, never changed or removed.
const NUMBERS: &[(&str, u16)] = &[
    ("Put", 1),
    ("Delete", 2),
    ("Get", 3),
    ("Scan", 4),
    ("Where", 5),
    ("ListTables", 6),
    ("Query", 7),
    ("Modify", 8),
    ("TransactWrite", 9),
    ("TransactGet", 10),
    ("QueryIndex", 11),
    ("CoordinateWrite", 20),
    ("WriteReplica", 21),
    ("ReadReplica", 22),
    ("ScanReplica", 23),
    ("CompareReplica", 24),
    ("Gossip", 25),
    ("StepLog", 26),
    ("EnrolLog", 27),
    ("Propose", 28),
    ("SequenceModify", 29),
    ("ReadRoot", 30),
    ("ReadLeaves", 31),
    ("ListBuckets", 32),
    ("DistrustTree", 33),
    ("ProbeTombstones", 34),
    ("CollectTombstones", 35),
    ("HintedPartitions", 36),
    ("ReadEpoch", 37),
    ("FetchMetadata", 38),
    ("TendMove", 39),
    ("DescribeStatus", 40),
    ("DescribeNodes", 41),
    ("DescribeRing", 42),
    ("ReadMetrics", 43),
    ("DescribeHints", 44),
    ("DescribeLinks", 45),
    ("DescribeRepair", 46),
    ("ControlRepair", 47),
    ("DescribeTombstones", 48),
    ("DescribeLoad", 50),
    ("DescribeKeyGroups", 280),
    ("ReadKeyGroups", 281),
    ("ReadLoad", 51),
    ("DescribeMetadata", 52),
    ("ChangeTables", 53),
    ("StageNode", 54),
    ("ChangeRing", 55),
    ("DescribePlan", 56),
    ("CommitPlan", 57),
    ("DescribeTasks", 58),
    ("Rebalance", 59),
    ("ReadProcesses", 60),
    ("ReadIndex", 61),
    ("ReadIndexStates", 62),
    ("CheckOwnIndex", 63),
    ("DescribeIndexes", 64),
    ("CheckIndex", 65),
    ("RecoverMetadata", 66),
    ("StandStill", 67),
    ("HoldInstant", 68),
    ("GoOn", 69),
    ("ReadHeld", 70),
    ("ReleaseHeld", 71),
    ("StartBackupTask", 72),
    ("DescribeBackupTask", 73),
    ("ListBackups", 74),
    ("ReadBackupWork", 75),
    ("ReadChanges", 76),
    ("ForgetChanges", 77),
    ("ReadBase", 78),
    ("ListArchives", 79),
    ("ShareBackupFolder", 90),
    ("ListForeignBackups", 91),
    ("ListForeignArchives", 92),
    ("FindArchive", 100),
    ("StepPartitionLog", 110),
    ("CopyLogs", 111),
    ("DescribeLeaders", 112),
    ("DescribeTables", 113),
    ("FeedShard", 120),
    ("DrainFeed", 121),
    ("ReadStream", 122),
    ("DescribeStreams", 123),
    ("DescribeStreamSource", 124),
    ("RunStatement", 130),
    ("DescribeHealth", 140),
    ("ConfirmWrite", 141),
    ("ReadHistory", 142),
    ("ReadJob", 143),
    ("SearchVectors", 144),
    ("RankEntries", 145),
    ("DescribeVectorIndexes", 146),
    ("DescribeDisk", 150),
    ("ScanRanges", 151),
    ("ReadTableDigests", 152),
    ("ReadCounts", 153),
    ("CountItems", 154),
    ("DescribeTriggers", 155),
    ("ConfirmMetadata", 160),
    ("ReadCommitted", 161),
    ("RelayProposal", 162),
    ("ProbeMetadata", 163),
    ("ShareVitals", 164),
    ("DescribeSickness", 165),
    ("PollProgress", 170),
    ("ChangeHome", 175),
    ("DescribeHome", 176),
    ("DescribeSurvival", 180),
    ("DescribePlannedSurvival", 181),
    ("ExchangeGossipStates", 185),
    ("DescribeAccessKeys", 190),
    ("ExplainAccess", 191),
    ("AnnounceTruncate", 192),
    ("ListUsedKeys", 193),
    ("PassTransaction", 195),
    ("ReadPage", 196),
    ("RestorePage", 198),
    ("ChangeSetting", 201),
    ("DescribeSettings", 202),
    ("ReadSizes", 203),
    ("ReadProgress", 204),
    ("DescribeProgress", 205),
    ("FilterRanges", 206),
    ("FilterIndex", 207),
    ("SurveyPartitions", 208),
    ("DescribeConfiguration", 209),
    ("ListUnreadableArchives", 210),
    ("ShareReading", 211),
    ("ReadKeptHistories", 212),
    ("ReadSlowRequests", 213),
    ("KeepHistory", 214),
    ("RecallHistory", 215),
    ("ListMembers", 220),
    ("SeekLive", 230),
    ("HoldItem", 231),
    ("ReleaseItem", 232),
    ("ReadJobs", 233),
    ("ControlPurge", 330),
    ("DescribePurge", 331),
    ("ListExports", 332),
    ("ReadPurgeWait", 333),
    ("HasBackupLocation", 334),
];

const FRAME_MAX_BYTES: usize = 1 << 20;

/// The number of every recorded frame.
const FRAME_ID: u64 = 0x0102_0304_0506_0708;

/// The records as they were before any test has added one.
static RECORDED: LazyLock<BTreeMap<String, Vec<u8>>> = LazyLock::new(recorded::all);

/// What is recorded under one name.
struct Record {
    name: String,
    bytes: Vec<u8>,
}

/// All records, encoded by this version.
#[derive(Default)]
pub struct Records(Vec<Record>);

/// Returns the frame that is recorded under this name, after checking its header.
fn recorded_frame(name: &str, kind: FrameKind, operation: Operation) -> Option<Frame> {
    let mut recorded = BytesMut::from(&read_record(name)?[..]);
    let frame = Frame::take(&mut recorded, FRAME_MAX_BYTES).expect("a frame").expect("a whole frame");
    assert_eq!((frame.kind, frame.operation, frame.id), (kind, operation.number(), FRAME_ID), "{name}: header");
    assert!(recorded.is_empty(), "{name}: bytes after the frame");
    Some(frame)
}

impl Records {
    /// One operation: its request, an answer, and at least one error.
    fn operation<M>(&mut self, request: &M, answer: &M::Reply, errors: &[M::Error])
    where
        M: BridgeRequest + PartialEq + Debug,
        M::Reply: PartialEq + Clone,
        M::Error: PartialEq + Clone,
    {
        let name = format!("{:02}_{:?}", M::OPERATION.number(), M::OPERATION);
        assert!(!errors.is_empty(), "{name}: record an error too");
        self.frame(format!("{name}.request"), FrameKind::Request, M::OPERATION, request);
        let answer: Result<M::Reply, M::Error> = Ok(answer.clone());
        self.frame(format!("{name}.ok"), FrameKind::Reply, M::OPERATION, &answer);
        for (place, error) in errors.iter().enumerate() {
            let error: Result<M::Reply, M::Error> = Err(error.clone());
            self.frame(format!("{name}.error{place}"), FrameKind::Reply, M::OPERATION, &error);
        }
    }

    /// One more request of an operation that has a record.
    fn another<M: BridgeRequest + PartialEq + Debug>(&mut self, what: &str, request: &M) {
        let name = format!("{:02}_{:?}.{what}", M::OPERATION.number(), M::OPERATION);
        self.frame(name, FrameKind::Request, M::OPERATION, request);
    }

    /// One more answer to an operation that has a record.
    fn another_answer<M>(&mut self, _: &M, what: &str, answer: &M::Reply)
    where
        M: BridgeRequest,
        M::Reply: PartialEq + Clone,
        M::Error: PartialEq,
    {
        let name = format!("{:02}_{:?}.{what}", M::OPERATION.number(), M::OPERATION);
        let answer: Result<M::Reply, M::Error> = Ok(answer.clone());
        self.frame(name, FrameKind::Reply, M::OPERATION, &answer);
    }

    /// One more error of an operation that has a record.
    fn another_error<M>(&mut self, _: &M, what: &str, error: M::Error)
    where
        M: BridgeRequest,
        M::Reply: PartialEq,
        M::Error: PartialEq,
    {
        let name = format!("{:02}_{:?}.{what}", M::OPERATION.number(), M::OPERATION);
        let error: Result<M::Reply, M::Error> = Err(error);
        self.frame(name, FrameKind::Reply, M::OPERATION, &error);
    }

    /// Encodes, and checks that what is recorded is read back as the same value.
    fn frame<T>(&mut self, name: String, kind: FrameKind, operation: Operation, value: &T)
    where
        T: serde::Serialize + DeserializeOwned + PartialEq + Debug,
    {
        let mut bytes = BytesMut::new();
        encode(&mut bytes, kind, operation.number(), FRAME_ID, value, FRAME_MAX_BYTES).expect("it fits");
        if let Some(frame) = recorded_frame(&name, kind, operation) {
            let read =
                frame.decode::<T>().unwrap_or_else(|error| panic!("{name}: recorded and not understood: {error}"));
            assert_eq!(read, *value, "{name}: the recorded bytes have another meaning now");
        }
        self.0.push(Record { name, bytes: bytes.to_vec() });
    }

    fn compare(&self) {
        let changed: Vec<&str> = self.0.iter().filter_map(Record::complaint).collect();
        assert!(
            changed.is_empty(),
            "these bytes differ from what is recorded in tests/frames.txt: {changed:?}. Older nodes and clients would not understand \
             this version. If that is wanted: raise PROTOCOL_VERSION, then SLIPRING_BLESS=overwrite cargo test --test formats wire_frames"
        );
    }
}

impl Record {
    /// Its name, if it is not what is recorded.
    fn complaint(&self) -> Option<&str> {
        let bless = std::env::var("SLIPRING_BLESS").unwrap_or_default();
        let recorded = RECORDED.get(&self.name);
        if recorded == Some(&self.bytes) {
            return None;
        }
        match (recorded.is_some(), bless.as_str()) {
            (false, "1") | (_, "overwrite") => {
                recorded::store(&self.name, &self.bytes);
                None
            }
            (false, _) => {
                panic!("{} has no record: SLIPRING_BLESS=1 cargo test --test formats wire_frames makes it", self.name)
            }
            (true, _) => Some(&self.name),
        }
    }
}

fn read_record(name: &str) -> Option<Vec<u8>> {
    match std::env::var("SLIPRING_BLESS").as_deref() {
        Ok("overwrite") => None,
        _ => RECORDED.get(name).cloned(),
    }
}

fn record_operations() -> Records {
    let mut records = Records::default();
    samples::client_operations(&mut records);
    modify::modify_operations(&mut records);
    modify::transaction_operations(&mut records);
    samples::replica_operations(&mut records);
    samples::detection_operations(&mut records);
    samples::admin_operations(&mut records);
    samples::repair_operations(&mut records);
    samples::garbage_operations(&mut records);
    samples::metadata_operations(&mut records);
    samples::recovery_operations(&mut records);
    samples::load_operations(&mut records);
    indexes::index_operations(&mut records);
    backups::backup_operations(&mut records);
    backups::archive_operations(&mut records);
    backups::folder_operations(&mut records);
    backups::restore_operations(&mut records);
    samples::ring_operations(&mut records);
    samples::balancing_operations(&mut records);
    leaders::log_operations(&mut records);
    leaders::admin_operations(&mut records);
    leaders::metadata_changes(&mut records);
    statements::operations(&mut records);
    health::operations(&mut records);
    access::operations(&mut records);
    console::operations(&mut records);
    streams::feeds(&mut records);
    streams::reads(&mut records);
    streams::metadata_changes(&mut records);
    vectors::operations(&mut records);
    timelines::operations(&mut records);
    current_metadata::operations(&mut records);
    home::operations(&mut records);
    purge::operations(&mut records);
    settings::operations(&mut records);
    progress::operations(&mut records);
    batched_reads::operations(&mut records);
    holds::operations(&mut records);
    filtered_reads::operations(&mut records);
    records
}

#[test]
fn every_operation_is_what_is_recorded() {
    record_operations().compare();
}

#[test]
fn operations_keep_their_numbers() {
    let now: Vec<(String, u16)> =
        Operation::ALL.iter().map(|operation| (format!("{operation:?}"), operation.number())).collect();
    for (name, number) in NUMBERS {
        let kept = now.iter().any(|(known, same)| known == name && same == number);
        assert!(kept, "{name} = {number} was removed or renumbered: a number never changes its meaning");
    }
    for (name, number) in &now {
        assert!(NUMBERS.contains(&(name, *number)), "{name} = {number} is new: add it to NUMBERS and record it");
        assert_eq!(Operation::from_number(*number).map(Operation::number), Some(*number));
    }
}

#[test]
fn every_operation_has_a_record_and_every_record_an_operation() {
    let known: BTreeSet<String> = record_operations().0.into_iter().map(|record| record.name).collect();
    for operation in Operation::ALL {
        let name = format!("{:02}_{operation:?}.request", operation.number());
        assert!(known.contains(&name), "{operation:?} has no record: add it to tests/formats/wire_frames/samples.rs");
    }
    for name in RECORDED.keys().filter(|name| !name.starts_with("handshake")) {
        assert!(known.contains(name), "{name}: recorded, and no longer spoken");
    }
}
