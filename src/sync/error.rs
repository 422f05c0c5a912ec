//! Why a sync job stops. No message holds a secret.

use thiserror::Error;

use super::endpoint::Fault;

/// Why a sync job cannot begin or go on.
#[derive(Debug, Error)]
pub enum SyncError {
    /// The job file or the options are wrong. Nothing was sent.
    #[error("{0}")]
    Settings(String),
    /// The state file cannot be read or written.
    #[error("the state file {path}: {reason}")]
    State { path: String, reason: String },
    /// A request has failed for good, or for too long.
    #[error("{operation} failed at the {side}: {fault}")]
    Request { side: &'static str, operation: &'static str, fault: Fault },
    /// A reply is not what the DynamoDB API prescribes.
    #[error("the {side} has sent a reply to {operation} that is not valid")]
    BadReply { side: &'static str, operation: &'static str },
    #[error("the {side} has no table `{table}`")]
    NoTable { side: &'static str, table: String },
    #[error("there is no state file {path}: `sync run` has not begun with these options in this folder")]
    NotStarted { path: String },
    /// The tables or the job are in a state that does not allow the command.
    #[error("{0}")]
    Conflict(String),
    /// The source's stream no longer has changes that the job needs.
    #[error("{0}")]
    Gap(String),
    /// The source's stream no longer has the records that the job has read.
    #[error(
        "`{table}` at the source has gone back to an earlier state, so the target may have the only copies of some \
         items: `sync finish --source-lost` keeps them, and `sync run --repair` moves them into a file"
    )]
    SourceWentBack { table: String },
    /// The source's table has another stream now, or none.
    #[error(
        "the stream of `{table}` at the source was turned off or replaced, so changes may be missing: \
         `sync run --repair --enable-stream` follows a new one and repairs the target"
    )]
    StreamChanged { table: String },
    /// A repair has stopped before it deleted a large share of the target.
    #[error(
        "`{table}` at the source lacks {missing} of the target's {items} items, and may have lost them: \
         `sync finish --source-lost` keeps them, and `sync run --repair` moves them into a file"
    )]
    LargeSurplus { table: String, missing: u64, items: u64 },
    /// `finish` has not ended.
    #[error("the job of `{table}` is being finished: run `sync finish` again, or return to copying with --repair")]
    BeingFinished { table: String },
    /// Items of the target cannot be saved.
    #[error(
        "the job has stopped before it replaced items of the target, because it cannot save them to {path}: {reason}"
    )]
    NotSaved { path: String, reason: String },
}

impl SyncError {
    /// Adds the number of the next repair to advice for which `--repair` alone is not enough.
    pub(super) fn asking_for_repair(self, number: u32) -> Self {
        match self {
            Self::SourceWentBack { .. }
            | Self::StreamChanged { .. }
            | Self::LargeSurplus { .. }
            | Self::BeingFinished { .. } => {
                Self::Conflict(format!("{self}; confirm that repair with --new-repair {number}"))
            }
            other => other,
        }
    }

    /// Returns the name of the API's error, such as `ValidationException`, or an empty text.
    pub(super) fn code(&self) -> &str {
        match self {
            Self::Request { fault: Fault::Refused { code, .. }, .. } => code,
            _ => "",
        }
    }

    /// Whether a request was not authenticated or not allowed.
    pub fn is_about_access(&self) -> bool {
        matches!(self, Self::Request { fault, .. } if fault.is_about_access())
    }

    /// Whether a side was away or busy for too long.
    pub fn is_outage(&self) -> bool {
        matches!(self, Self::Request { fault, .. } if fault.is_transient())
    }
}
