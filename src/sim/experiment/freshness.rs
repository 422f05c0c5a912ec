//! How fresh gets are against the time since their put, in a workload of pairs.
//!
//! Each key is written once, so a get or a replica's reply is fresh exactly if it has a value.

use std::collections::BTreeMap;

use serde::Serialize;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::versions::siblings::Siblings;
use slipring_messages::replica::{CompareReplica, ReadReplica, ReadReplicaError};
use slipring_wire::frame::FrameKind;
use slipring_wire::operation::Operation;

use crate::world::wiretap::{Heard, Listener};

/// The gets that were sent at one time after their puts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Freshness {
    pub after_ms: u64,
    pub gets: Share,
    /// The replies that replicas sent to the coordinators of these gets, over the network.
    pub replies: Share,
}

/// How many of a number of reads were fresh.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Share {
    pub fresh: usize,
    pub all: usize,
}

impl Share {
    pub(super) fn count(&mut self, is_fresh: bool) {
        self.fresh += usize::from(is_fresh);
        self.all += 1;
    }

    /// Returns `None` if there were no reads.
    #[must_use]
    pub fn percent(self) -> Option<f64> {
        (self.all > 0).then(|| self.fresh as f64 * 100.0 / self.all as f64)
    }
}

/// Listens to the replies of replicas.
#[derive(Default)]
pub(super) struct Replies {
    /// By connection and id: the key, and for a comparison whether the coordinator has a value.
    asked: BTreeMap<(u64, u64), (RecordKey, Option<bool>)>,
    /// For each key, whether each reply had a value.
    pub(super) heard: BTreeMap<RecordKey, Vec<bool>>,
}

impl Replies {
    fn hear(&mut self, Heard { connection, frame, .. }: &Heard<'_>) -> Option<()> {
        let id = (*connection, frame.id);
        match (frame.kind, Operation::from_number(frame.operation)?) {
            (FrameKind::Request, Operation::ReadReplica) => {
                let read = frame.decode::<ReadReplica>().ok().filter(|read| !read.is_for_repair)?;
                self.asked.insert(id, (read.key, None));
            }
            (FrameKind::Request, Operation::CompareReplica) => {
                let CompareReplica { key, known, .. } = frame.decode().ok()?;
                self.asked.insert(id, (key, Some(known != Siblings::default().fingerprint())));
            }
            (FrameKind::Reply, Operation::ReadReplica | Operation::CompareReplica) => {
                let (key, known) = self.asked.remove(&id)?;
                // A plain copy is encoded like `Some`.
                let copy = frame.decode::<Result<Option<Siblings>, ReadReplicaError>>().ok()?.ok()?;
                let has_value = copy.map(|copy| !copy.versions().is_empty()).or(known)?;
                self.heard.entry(key).or_default().push(has_value);
            }
            _ => {}
        }
        Some(())
    }
}

impl Listener for Replies {
    fn sent(&mut self, heard: &Heard<'_>) -> Option<usize> {
        self.hear(heard);
        None
    }
}
