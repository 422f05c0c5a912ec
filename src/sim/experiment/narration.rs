//! Puts the frames and the faults that concern one key into sentences.

use std::collections::BTreeMap;
use std::fmt::Display;

use slipring_dynamo::leaders::log::{Append, LogId};
use slipring_dynamo::record_key::RecordKey;
use slipring_item::Item;
use slipring_messages::client::{Get, Put};
use slipring_messages::leaders::{LogReply, LogStep, StepPartitionLog};
use slipring_messages::modify::SequenceModify;
use slipring_messages::replica::{CompareReplica, ConfirmWrite, CoordinateWrite, ReadReplica, Slot, WriteReplica};
use slipring_wire::frame::{Frame, FrameKind};
use slipring_wire::operation::{BridgeRequest, Operation};

use super::plan::{FaultKind, PlannedFault, SICK_DELAY_MS};
use super::schedule::Struck;
use super::value::{attribute, label, labels};
use crate::world::wiretap::Heard;

pub(super) struct Narrator {
    name: String,
    key: RecordKey,
    /// The unanswered requests that concern the key, by connection and id.
    asked: BTreeMap<(u64, u64), Operation>,
    /// The requests of clients by their trace, which the writes that they cause carry too.
    traces: BTreeMap<u64, Operation>,
}

/// Returns `n1` for the address `n1:7400`.
pub(super) fn name_of(address: &str) -> &str {
    address.split(':').next().unwrap_or(address)
}

impl Narrator {
    pub(super) fn new(name: String, key: RecordKey) -> Self {
        Self { name, key, asked: BTreeMap::new(), traces: BTreeMap::new() }
    }

    /// Returns a label and a sentence, or `None` if the frame does not concern the key.
    pub(super) fn describe(&mut self, heard: &Heard<'_>) -> Option<(&'static str, String)> {
        let (id, frame, names) = ((heard.connection, heard.frame.id), heard.frame, [heard.from, heard.to].map(name_of));
        match frame.kind {
            FrameKind::Request => {
                let operation = Operation::from_number(frame.operation)?;
                let sentence = self.request(operation, frame, names)?;
                self.asked.insert(id, operation);
                Some((arrow_labels(operation).0, sentence))
            }
            FrameKind::Reply => reply(self.asked.remove(&id)?, frame, names),
            FrameKind::Ping | FrameKind::Pong => None,
        }
    }

    fn request(&mut self, operation: Operation, frame: &Frame, [from, to]: [&str; 2]) -> Option<String> {
        Some(match operation {
            Operation::Put => {
                let put: Put = frame.decode().ok()?;
                let item = Item::from_bytes(&put.item).ok().filter(|it| attribute(it, "key") == Some(&self.name))?;
                self.traces.insert(put.trace.0, operation);
                let has_context = put.context.is_some_and(|context| !context.is_empty());
                let context = if has_context { ", with the context of what it has seen" } else { "" };
                format!("{from} asks {to} to put {}{context}.", label(&item))
            }
            Operation::Get => {
                let get = frame.decode::<Get>().ok().filter(|get| get.key == self.key.key())?;
                self.traces.insert(get.trace.0, operation);
                format!("{from} asks {to} to get the item.")
            }
            Operation::CoordinateWrite => {
                frame.decode::<CoordinateWrite>().ok().filter(|write| write.key == self.key)?;
                format!("{from} asks {to} to give the write a version.")
            }
            Operation::ConfirmWrite => {
                frame.decode::<ConfirmWrite>().ok().filter(|write| write.key == self.key)?;
                format!("{from} asks {to} to report when the write is on its disk.")
            }
            Operation::WriteReplica => {
                let write = frame.decode::<WriteReplica>().ok().filter(|write| write.key == self.key)?;
                // Anti-entropy does not run, so only hinted handoff writes without a client.
                let cause = match self.traces.get(&write.trace.0) {
                    Some(Operation::Put) => "",
                    Some(_) => "Read repair: ",
                    None => "Hinted handoff: ",
                };
                format!(
                    "{cause}{from} asks {to} to store {}{}.",
                    labels(write.siblings.versions()),
                    as_hint(&write.slot)
                )
            }
            Operation::ReadReplica => {
                let read = frame.decode::<ReadReplica>().ok().filter(|read| read.key == self.key)?;
                format!("{from} asks {to} for {}.", copy(&read.slot))
            }
            Operation::CompareReplica => {
                let read = frame.decode::<CompareReplica>().ok().filter(|read| read.key == self.key)?;
                format!("{from} asks {to} for {}, unless both hold the same.", copy(&read.slot))
            }
            Operation::SequenceModify => {
                frame.decode::<SequenceModify>().ok().filter(|passed| passed.modify.key == self.key.key())?;
                format!("{from} passes the put on to {to}, on its way to the leader.")
            }
            Operation::StepPartitionLog => {
                let StepPartitionLog { log, step } = frame.decode().ok()?;
                (Some(log) == LogId::of(&self.key)).then(|| self.log_step(&step, [from, to]))?
            }
            _ => return None,
        })
    }

    fn log_step(&self, step: &LogStep, [from, to]: [&str; 2]) -> String {
        let Append { entries, previous, committed, .. } = match step {
            LogStep::Promise { ballot, .. } => return format!("{from} asks {to} to follow it, with ballot {ballot}."),
            LogStep::Poll { .. } => return format!("{from} asks {to} how far its log has come."),
            LogStep::Prod { .. } | LogStep::Inquire { .. } => {
                return format!("{from} asks {to} what became of the entries that it holds.");
            }
            LogStep::Append { append, .. } => append,
        };
        let last = previous.index + entries.len() as u64;
        match entries.iter().rev().filter_map(|entry| entry.write.as_ref()).find(|(key, _)| *key == self.key) {
            Some((_, write)) => {
                format!("{from} sends {to} its log up to entry {last}, with {}.", labels(write.versions()))
            }
            None if entries.is_empty() => {
                format!("{from} tells {to} that its log is committed up to entry {committed}.")
            }
            None => format!("{from} sends {to} its log up to entry {last}."),
        }
    }
}

fn as_hint(slot: &Slot) -> String {
    match slot {
        Slot::Own => String::new(),
        Slot::HintFor(target) => format!(" as a hint for {target}"),
    }
}

fn copy(slot: &Slot) -> String {
    match slot {
        Slot::Own => "its copy".to_owned(),
        Slot::HintFor(target) => format!("the copy that it keeps for {target}"),
    }
}

/// Returns the labels of a request and of its successful reply.
fn arrow_labels(operation: Operation) -> (&'static str, &'static str) {
    match operation {
        Operation::Put | Operation::SequenceModify => ("put", "ok"),
        Operation::Get => ("get", "value"),
        Operation::CoordinateWrite => ("version?", "version"),
        Operation::ConfirmWrite => ("stored?", "stored"),
        Operation::WriteReplica => ("store", "stored"),
        Operation::StepPartitionLog => ("log", "ok"),
        _ => ("read", "copy"),
    }
}

fn reply(operation: Operation, frame: &Frame, [from, to]: [&str; 2]) -> Option<(&'static str, String)> {
    let said = match operation {
        Operation::Put => said::<Put>(frame, |_| "the put is acknowledged".to_owned()),
        Operation::Get => said::<Get>(frame, |got| format!("the get has found {}", labels(&got.versions))),
        Operation::CoordinateWrite => said::<CoordinateWrite>(frame, |_| "the write has a version".to_owned()),
        Operation::WriteReplica => said::<WriteReplica>(frame, |()| "the write is on its disk".to_owned()),
        Operation::ConfirmWrite => said::<ConfirmWrite>(frame, |_| "its copy is on its disk".to_owned()),
        Operation::ReadReplica => said::<ReadReplica>(frame, |copy| format!("it holds {}", labels(copy.versions()))),
        Operation::CompareReplica => said::<CompareReplica>(frame, |copy| {
            format!("it holds {}", copy.map_or_else(|| format!("the same as {to}"), |copy| labels(copy.versions())))
        }),
        Operation::SequenceModify => said::<SequenceModify>(frame, |_| "the put may be acknowledged".to_owned()),
        Operation::StepPartitionLog => said::<StepPartitionLog>(frame, |reply| match reply {
            LogReply::Promised(_) => "it follows no earlier leader from now on".to_owned(),
            LogReply::Stored { matched, .. } => format!("it has the log up to entry {matched} on its disk"),
            LogReply::Progress(progress) => format!("its log ends at entry {}", progress.last.index),
            LogReply::Stalled(first) => format!("it cannot commit entry {}", first.index),
            LogReply::News { append, .. } => format!("the log is committed up to entry {}", append.committed),
            LogReply::Noted => "it will see to it".to_owned(),
        }),
        _ => None,
    };
    Some(match said? {
        Ok(clause) => (arrow_labels(operation).1, format!("{from} tells {to} that {clause}.")),
        Err(error) => ("error", format!("{from} answers {to} with an error: {error}.")),
    })
}

fn said<M>(frame: &Frame, clause: impl FnOnce(M::Reply) -> String) -> Option<Result<String, String>>
where
    M: BridgeRequest<Error: Display>,
{
    Some(frame.decode::<Result<M::Reply, M::Error>>().ok()?.map(clause).map_err(|error| error.to_string()))
}

/// Describes what a fault does to one of its nodes, which has the `active` faults now.
pub(super) fn fault_sentence(Struck { fault, begins }: &Struck, node: usize, active: &[&PlannedFault]) -> String {
    let mut others = active.to_vec();
    if let Some(own) = others.iter().position(|other| *begins && *other == fault) {
        others.remove(own);
    }
    let hides_it = |other: &&PlannedFault| match (fault.kind, other.kind) {
        (FaultKind::Pause, FaultKind::Crash) => true,
        (FaultKind::Crash, FaultKind::Pause) | (FaultKind::Clock, FaultKind::Clock) => !begins,
        (own, other) => own == other,
    };
    if let Some(other) = others.into_iter().find(hides_it) {
        let verb = if *begins { "begins" } else { "ends" };
        return format!("A fault of n{node} {verb}, but another one goes on ({}).", state(other));
    }
    let companions: Vec<String> = fault.nodes().filter(|at| *at != node).map(|at| format!("n{at}")).collect();
    match (fault.kind, begins) {
        (FaultKind::Crash, true) => format!("n{node} is killed."),
        (FaultKind::Crash, false) => format!("n{node} starts again, with what is on its disk."),
        (FaultKind::Pause, true) => format!("n{node} is paused. Its connections stay open."),
        (FaultKind::Pause, false) => format!("n{node} resumes."),
        (FaultKind::Cut, true) if companions.is_empty() => format!("n{node} is cut off from all other nodes."),
        (FaultKind::Cut, true) => format!("n{node} is cut off from all nodes but {}.", companions.join(", ")),
        (FaultKind::Cut, false) => format!("n{node} reaches the other nodes again."),
        (FaultKind::Slow, true) => format!("Messages from n{node} to other nodes take a hundred times as long."),
        (FaultKind::Slow, false) => format!("Messages from n{node} are fast again."),
        (FaultKind::Sick, true) => format!("n{node} falls sick: its links take {SICK_DELAY_MS} ms longer each way."),
        (FaultKind::Sick, false) => format!("The links of n{node} are fast again."),
        (FaultKind::Clock, true) => format!("The clock of n{node} jumps by {:+} ms.", fault.by_ms),
        (FaultKind::Clock, false) => format!("The clock of n{node} is set right."),
    }
}

/// Describes a node that has this fault.
pub(super) fn state(fault: &PlannedFault) -> &'static str {
    match fault.kind {
        FaultKind::Crash => "dead",
        FaultKind::Pause => "paused",
        FaultKind::Cut => "cut off",
        FaultKind::Slow => "slow",
        FaultKind::Sick => "sick",
        FaultKind::Clock => "wrong clock",
    }
}
