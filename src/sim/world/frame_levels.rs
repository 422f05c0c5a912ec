//! The feature level that a node needs to understand a frame from a peer.
//!
//! Each operation states its own level. This file lists the fields and variants that are newer than
//! both their operation and the floor.

use slipring_consensus::Content;
use slipring_dynamo::feature_level::FeatureLevel;
use slipring_dynamo::leaders::packed_change::PackedChange;
use slipring_messages::archive::ReadChanges;
use slipring_messages::filtered::{FilterIndex, FilterRanges, FilterTerms};
use slipring_messages::gossip_states::ExchangeGossipStates;
use slipring_messages::leaders::{LogStep, StepPartitionLog};
use slipring_messages::metadata::{DescribeDisk, Propose, StepLog};
use slipring_messages::modify::SequenceModify;
use slipring_messages::progress::{ReadProgress, Work};
use slipring_messages::streams::FeedShard;
use slipring_messages::transaction::PassTransaction;
use slipring_messages::vectors::RankEntries;
use slipring_metadata::Command;
use slipring_wire::frame::{Frame, FrameKind};
use slipring_wire::operation::{BridgeRequest, Operation};

/// Returns `None` unless the frame is a request or a reply of an operation for peers.
pub(super) fn required_level(operation: Operation, frame: &Frame) -> Option<FeatureLevel> {
    let of_operation = operation.peer_level()?;
    let of_payload = match frame.kind {
        FrameKind::Request => level_of_request(operation, frame),
        FrameKind::Reply => level_of_reply(operation, frame),
        FrameKind::Ping | FrameKind::Pong => return None,
    };
    Some(of_operation.max(of_payload.unwrap_or_default()))
}

fn level_of_request(operation: Operation, frame: &Frame) -> Option<FeatureLevel> {
    match operation {
        Operation::ExchangeGossipStates => Some(request::<ExchangeGossipStates>(frame)?.gossip_state.required_level()),
        Operation::FeedShard => {
            level_of_changes(request::<FeedShard>(frame)?.entries.iter().flat_map(|entry| &entry.changes))
        }
        Operation::FilterIndex => level_of_terms(&request::<FilterIndex>(frame)?.terms),
        Operation::FilterRanges => level_of_terms(&request::<FilterRanges>(frame)?.terms),
        Operation::Propose => level_of_command(&request::<Propose>(frame)?.command),
        Operation::RankEntries => {
            request::<RankEntries>(frame)?.query.compares_doubles().then_some(FeatureLevel::SAFE_DEFAULTS)
        }
        Operation::StepLog => level_of_entries(&request::<StepLog>(frame)?),
        Operation::StepPartitionLog => {
            let LogStep::Append { append, .. } = request::<StepPartitionLog>(frame)?.step else { return None };
            let captured = append.entries.iter().filter_map(|entry| entry.captured.as_ref());
            level_of_changes(captured.flat_map(|captured| &captured.changes))
        }
        _ => None,
    }
}

fn level_of_changes<'a>(mut changes: impl Iterator<Item = &'a PackedChange>) -> Option<FeatureLevel> {
    changes.any(PackedChange::is_difference).then_some(FeatureLevel::SAFE_DEFAULTS)
}

fn level_of_reply(operation: Operation, frame: &Frame) -> Option<FeatureLevel> {
    match operation {
        Operation::DescribeDisk => reply::<DescribeDisk>(frame)?.ok()?.damage.map(|_| FeatureLevel::SAFE_DEFAULTS),
        Operation::ExchangeGossipStates => Some(reply::<ExchangeGossipStates>(frame)?.ok()?.required_level()),
        Operation::PassTransaction => {
            let committed = reply::<PassTransaction>(frame)?.ok()??.ok()?;
            (!committed.write_units.is_empty()).then_some(FeatureLevel::SAFE_DEFAULTS)
        }
        Operation::SequenceModify => {
            reply::<SequenceModify>(frame)?.ok()?.write_units.map(|_| FeatureLevel::SAFE_DEFAULTS)
        }
        Operation::ReadProgress => {
            let tasks = reply::<ReadProgress>(frame)?.ok()?;
            tasks.iter().any(|task| matches!(task.work, Work::Restore { .. })).then_some(FeatureLevel::SAFE_DEFAULTS)
        }
        Operation::ReadChanges => {
            let page = reply::<ReadChanges>(frame)?.ok()?;
            page.changes.iter().any(|change| change.is_copy).then_some(FeatureLevel::SAFE_DEFAULTS)
        }
        _ => None,
    }
}

/// A reply has metered sizes and sums only if these terms have asked for them.
fn level_of_terms(terms: &FilterTerms) -> Option<FeatureLevel> {
    let pushdown = &terms.bounded.pushdown;
    let has_segment = pushdown.index.as_ref().is_some_and(|index| index.segment.is_some());
    (has_segment || pushdown.meter.is_some() || terms.bounded.summable > 0).then_some(FeatureLevel::SAFE_DEFAULTS)
}

fn level_of_entries(step: &StepLog) -> Option<FeatureLevel> {
    let entries = step.messages.iter().flat_map(|message| &message.entries);
    entries.filter_map(|entry| level_of_entry(&entry.content)).max()
}

fn level_of_entry(content: &Content) -> Option<FeatureLevel> {
    let Content::Command(bytes) = content else { return None };
    let (_number, command): (u64, Command) = rmp_serde::from_slice(bytes).expect("the entry holds a proposal");
    level_of_command(&command)
}

fn level_of_command(command: &Command) -> Option<FeatureLevel> {
    match command {
        Command::ChangeTables(change) => change.required_level(),
        Command::RaiseFeatureLevel { level, .. } => Some(*level),
        Command::RecordBackupSchedule { .. } | Command::ChangePurge(_) => Some(FeatureLevel::SAFE_DEFAULTS),
        Command::Enrol { .. }
        | Command::ChangeRing(_)
        | Command::ChangeRingAt { .. }
        | Command::RecoverDisks(_)
        | Command::AnnounceHome
        | Command::SetHome { .. }
        | Command::ChangeSetting { .. } => None,
    }
}

fn request<M: BridgeRequest>(frame: &Frame) -> Option<M> {
    frame.decode().ok()
}

fn reply<M: BridgeRequest>(frame: &Frame) -> Option<Result<M::Reply, M::Error>> {
    frame.decode().ok()
}
