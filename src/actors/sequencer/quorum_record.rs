//! The read and the write of a turn on a table without a leader. Both go to a quorum of replicas.
//! A leader reads this way too, while its own records are incomplete.

use super::modify_in_turn::{Subject, TurnContext};
use crate::dynamo::versions::context::Context;
use crate::dynamo::versions::siblings::Version;
use crate::item::Turn;
use crate::messages::LinkError;
use crate::messages::client::GetReply;
use crate::messages::modify::{ModifyError, ReadSurely, WriteSequenced};

/// One record, for the length of a turn.
pub(super) struct QuorumRecord<'a> {
    pub(super) cx: &'a TurnContext,
    pub(super) subject: &'a Subject,
}

impl QuorumRecord<'_> {
    /// Reads from enough replicas to see every acknowledged write.
    pub(super) async fn read(&self) -> Result<GetReply, ModifyError> {
        self.ask(false).await
    }

    /// Reads, and makes sure that W replicas hold the result.
    pub(super) async fn confirm(&self) -> Result<GetReply, ModifyError> {
        self.ask(true).await
    }

    async fn ask(&self, puts_back: bool) -> Result<GetReply, ModifyError> {
        let read = ReadSurely {
            trace: self.subject.trace,
            table: self.subject.table.clone(),
            key: self.subject.key.clone(),
            least_epoch: self.cx.view.topology.epoch(),
            as_stored: true,
            puts_back,
            timeout_ms: self.subject.timeout_ms(),
        };
        let reply = self.cx.links.read.send(read).await.map_err(|_| LinkError::Stopped)?;
        reply.map_err(ModifyError::Read)
    }

    /// Writes the result of a turn. Without a change, it confirms the turn's read.
    pub(super) async fn write(&self, version: Option<Version>, seen: Context, turn: &Turn) -> Result<(), ModifyError> {
        let Some(item) = turn.to_write() else { return self.confirm().await.map(drop) };
        let write = WriteSequenced {
            trace: self.subject.trace,
            epoch: self.cx.view.topology.epoch(),
            table: self.subject.table.clone(),
            key: self.subject.key.clone(),
            seen,
            item,
            expires_at_ms: turn.expires_at_ms(),
            expired: version.filter(|_| turn.only_expires()),
            timeout_ms: self.subject.timeout_ms(),
        };
        let reply = self.cx.links.write.send(write).await.map_err(|_| LinkError::Stopped)?;
        reply.map(drop).map_err(ModifyError::Write)
    }
}
