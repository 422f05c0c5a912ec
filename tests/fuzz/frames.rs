//! Frames of the bridge, and the MessagePack in them. The samples are the recorded frames.

use bytes::BytesMut;
use slipring_messages::{
    access, admin, archive, backup, balancing, client, counts, detection, garbage, health, hints, home, index, leaders,
    load, metadata, modify, processes, progress, repair, replica, ring, settings, transaction, vectors,
};
use slipring_wire::frame::{Frame, FrameKind, count_frames, decode};
use slipring_wire::operation::BridgeRequest;

use crate::harness::{Parsed, Target, bytes_of};

const FRAME_MAX_BYTES: usize = 16 << 20;

/// Decodes a request or a reply of one operation.
type Decode = fn(FrameKind, &[u8]) -> Parsed;

macro_rules! decoders {
    ($($message:ty,)*) => {
        &[$((<$message>::OPERATION.number(), decode_message::<$message>),)*]
    };
}

/// The operations whose payloads are fuzzed, by their numbers.
const DECODERS: &[(u16, Decode)] = decoders![
    client::Put,
    client::Delete,
    client::Get,
    client::Scan,
    client::Where,
    client::ListTables,
    client::Query,
    modify::Modify,
    transaction::TransactWrite,
    transaction::TransactGet,
    transaction::PassTransaction,
    index::QueryIndex,
    replica::CoordinateWrite,
    replica::ConfirmWrite,
    replica::WriteReplica,
    replica::ReadReplica,
    replica::ScanReplica,
    replica::CompareReplica,
    detection::Gossip,
    metadata::StepLog,
    metadata::EnrolLog,
    metadata::Propose,
    modify::SequenceModify,
    repair::ReadRoot,
    repair::ReadLeaves,
    repair::ListBuckets,
    repair::DistrustTree,
    garbage::ProbeTombstones,
    garbage::CollectTombstones,
    hints::HintedPartitions,
    metadata::ReadEpoch,
    metadata::FetchMetadata,
    metadata::ConfirmMetadata,
    metadata::ReadCommitted,
    metadata::RelayProposal,
    metadata::ProbeMetadata,
    detection::ShareVitals,
    slipring_messages::gossip_states::ExchangeGossipStates,
    access::DescribeAccessKeys,
    access::ExplainAccess,
    access::AnnounceTruncate,
    backup::ListUsedKeys,
    ring::TendMove,
    admin::DescribeStatus,
    admin::DescribeNodes,
    admin::DescribeRing,
    admin::ReadMetrics,
    admin::DescribeHints,
    detection::DescribeLinks,
    repair::DescribeRepair,
    repair::ControlRepair,
    garbage::DescribeTombstones,
    load::DescribeLoad,
    load::ReadLoad,
    load::DescribeKeyGroups,
    load::ReadKeyGroups,
    metadata::DescribeMetadata,
    metadata::ChangeTables,
    ring::StageNode,
    processes::ReadProcesses,
    ring::ChangeRing,
    ring::DescribePlan,
    health::DescribeSurvival,
    health::DescribePlannedSurvival,
    ring::CommitPlan,
    ring::DescribeTasks,
    balancing::Rebalance,
    index::ReadIndex,
    index::ReadIndexStates,
    index::CheckOwnIndex,
    index::DescribeIndexes,
    index::CheckIndex,
    metadata::RecoverMetadata,
    backup::ReadHeld,
    backup::StartBackupTask,
    backup::DescribeBackupTask,
    backup::ListBackups,
    backup::ReadBackupWork,
    archive::ReadChanges,
    archive::ForgetChanges,
    backup::ReadBase,
    slipring_messages::restore::RestorePage,
    archive::ListArchives,
    vectors::SearchVectors,
    vectors::RankEntries,
    metadata::DescribeDisk,
    replica::ScanRanges,
    replica::SeekLive,
    slipring_messages::holds::HoldItem,
    slipring_messages::holds::ReleaseItem,
    leaders::PollProgress,
    repair::ReadTableDigests,
    repair::ReadPage,
    counts::ReadCounts,
    counts::CountItems,
    home::ChangeHome,
    home::DescribeHome,
    slipring_messages::purge::ControlPurge,
    slipring_messages::purge::DescribePurge,
    slipring_messages::purge::ListExports,
    slipring_messages::purge::ReadPurgeWait,
    slipring_messages::purge::HasBackupLocation,
    settings::ChangeSetting,
    settings::DescribeSettings,
    progress::ReadSizes,
    progress::ReadProgress,
    progress::DescribeProgress,
    slipring_messages::filtered::FilterRanges,
    slipring_messages::filtered::FilterIndex,
    slipring_messages::filtered::SurveyPartitions,
    settings::DescribeConfiguration,
    slipring_messages::archive::ListUnreadableArchives,
    slipring_messages::history::ShareReading,
    slipring_messages::history::ReadKeptHistories,
    slipring_messages::history::ReadSlowRequests,
    slipring_messages::history::KeepHistory,
    slipring_messages::history::RecallHistory,
];

fn decode_message<M: BridgeRequest>(kind: FrameKind, payload: &[u8]) -> Parsed {
    let operation = M::OPERATION.number();
    match kind {
        FrameKind::Request => drop(rmp_serde::to_vec(&decode::<M>(operation, payload)?).expect("it can be encoded")),
        _ => drop(decode::<M::Result>(operation, payload)?),
    }
    Ok(())
}

/// Every small byte, the markers of MessagePack, and its largest numbers and lengths.
pub fn binary_words() -> Vec<Vec<u8>> {
    let bytes = (0..16).chain([0x7f, 0x80, 0x81, 0x90, 0x91, 0x92, 0xa0, 0xff]).chain(0xc0..0xe0);
    let largest = [(0xcf, 8), (0xce, 4), (0xc6, 4), (0xdb, 4), (0xdd, 4), (0xdf, 4), (0xdc, 2), (0xff, 9)];
    let largest = largest.map(|(marker, width)| [vec![marker], vec![0xff; width]].concat());
    bytes.map(|byte| vec![byte]).chain(largest.into_iter().cycle().take(32)).collect()
}

/// The recorded frames, in the order of their names.
fn recorded_frames() -> Vec<Vec<u8>> {
    let digits = include_str!("../frames.txt").lines().map(|line| line.split_once(' ').expect("a name and bytes").1);
    let records = digits.map(|digits| hex::decode(digits).expect("hex digits"));
    records.filter(|bytes| count_frames(bytes) == Some(1)).collect()
}

fn decoder_of(operation: u16) -> Option<Decode> {
    DECODERS.iter().find(|(number, _)| *number == operation).map(|(_, decode)| *decode)
}

#[test]
fn streams() {
    let samples = bytes_of(recorded_frames().chunks(3).map(<[_]>::concat));
    let parse = |input: &[u8]| -> Parsed {
        let (mut buffer, mut frames) = (BytesMut::new(), 0);
        for piece in input.chunks(61) {
            buffer.extend_from_slice(piece);
            while Frame::take(&mut buffer, FRAME_MAX_BYTES)?.is_some() {
                frames += 1;
            }
        }
        assert_eq!(count_frames(input), buffer.is_empty().then_some(frames));
        Ok(())
    };
    Target { samples, words: binary_words(), parse: &parse }.fuzz();
}

/// An input is a frame without its length and id, so that a mutation may change its size.
#[test]
fn payloads() {
    let frames = recorded_frames().into_iter().map(|bytes| {
        Frame::take(&mut BytesMut::from(&bytes[..]), FRAME_MAX_BYTES).expect("a frame").expect("a whole frame")
    });
    let samples = frames
        .filter(|frame| decoder_of(frame.operation).is_some())
        .map(|frame| [&[frame.kind as u8][..], &frame.operation.to_le_bytes(), &frame.payload].concat())
        .collect();
    let parse = |input: &[u8]| -> Parsed {
        let ([kind, operation @ ..], payload) = input.split_first_chunk::<3>().ok_or("no header")?;
        let kind = if *kind == FrameKind::Request as u8 { FrameKind::Request } else { FrameKind::Reply };
        decoder_of(u16::from_le_bytes(*operation)).ok_or("no operation")?(kind, payload)
    };
    Target { samples, words: binary_words(), parse: &parse }.fuzz();
}
