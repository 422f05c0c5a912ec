//! Triggers, which post the records of streams to the operator's URLs.

use actix::{Message, Recipient};
use serde::{Deserialize, Serialize};

use super::admin::AdminError;
use super::bulletins::{Announce, LatestFindings};
use super::leaders::SurveyLogs;
use crate::dynamo::node_id::NodeId;
use crate::dynamo::triggers::checkpoint::Totals;
use crate::item::TableId;

/// Requests the triggers in a node's file.
#[derive(Clone, Debug, PartialEq, Message, Serialize, Deserialize)]
#[rtype(result = "Result<Vec<TriggerReport>, AdminError>")]
pub struct DescribeTriggers;

/// What one node knows of a trigger. Only the node that runs it knows its progress.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TriggerReport {
    pub name: String,
    pub table: String,
    /// The scheme, host and port of its URL. The rest may be a secret.
    pub receiver: String,
    pub state: TriggerState,
    /// The node that should run it.
    pub node: Option<NodeId>,
    /// Why it waits or fails.
    pub problem: Option<String>,
    /// The age of the oldest record that it has read and not delivered.
    pub delay_ms: u64,
    pub(crate) totals: Totals,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum TriggerState {
    #[default]
    Disabled,
    /// It has no stream to deliver.
    Waiting,
    Running,
    /// Its last attempt has failed.
    Failing,
}

/// Waits until a shard has the record with this number or has ended, but no longer than a minute.
/// The answer is `false` as soon as the receiver does not lead that shard.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "bool")]
pub(crate) struct AwaitRecord {
    pub(crate) stream: TableId,
    pub(crate) shard: u16,
    pub(crate) number: u64,
}

/// What triggers need of a worker besides the recipients of its clients.
#[derive(Clone)]
#[non_exhaustive]
pub struct TriggerRecipients {
    pub(crate) records: Recipient<AwaitRecord>,
    pub(crate) logs: Recipient<SurveyLogs>,
    pub(crate) announce: Recipient<Announce>,
    pub(crate) findings: LatestFindings,
}
