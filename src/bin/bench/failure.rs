//! The errors that end the program, and their exit codes.

use std::io;
use std::process::ExitCode;

use thiserror::Error;

/// Why nothing was measured.
#[derive(Debug, Error)]
pub enum Failure {
    /// The arguments contradict each other.
    #[error("{reason}")]
    Usage { reason: String },
    /// The target cannot be reached.
    #[error("cannot connect: {reason}")]
    NoConnection { reason: String },
    /// The keys could not be read or written before the measurement.
    #[error("the keys could not be prepared: {refused} of {keys} requests failed, the first with {first}")]
    NotPrepared {
        /// The number of failed requests.
        refused: u64,
        /// The number of keys to prepare.
        keys: u64,
        /// The name of one of the errors.
        first: String,
    },
    /// The table of a workload is missing, or cannot be used.
    #[error("the table `{table}` {reason}")]
    Table { table: String, reason: String },
    /// The operating system reports an error.
    #[error("{doing}: {source}")]
    Io {
        /// The action that failed.
        doing: String,
        source: io::Error,
    },
}

impl Failure {
    /// Wraps an error of the operating system.
    pub fn io(doing: &str) -> impl FnOnce(io::Error) -> Self + use<> {
        let doing = doing.to_owned();
        move |source| Self::Io { doing, source }
    }

    /// Returns the exit code of the process.
    pub fn exit_code(&self) -> ExitCode {
        match self {
            Self::Usage { .. } => ExitCode::from(2),
            Self::NoConnection { .. } => ExitCode::from(5),
            Self::NotPrepared { .. } | Self::Table { .. } => ExitCode::from(10),
            Self::Io { .. } => ExitCode::FAILURE,
        }
    }
}
