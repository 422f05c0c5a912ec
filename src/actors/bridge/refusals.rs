//! Checks the refusals of native clients' requests against current metadata.

use slipring_messages::client::{GetError, PutError};
use slipring_messages::cluster::View;
use slipring_messages::index::QueryIndexError;
use slipring_messages::modify::ModifyError;
use slipring_messages::statement::{StatementFailure, StatementFailureKind};
use slipring_messages::transaction::{TransactError, TransactGetError};
use slipring_messages::vectors::SearchError;

use crate::current_tables::{CurrentTables, check_refusal};

/// The error of a request for items.
pub(crate) trait Refusal: Sized {
    /// Returns the table whose definition may have caused this error. The request has named the
    /// table `asked`.
    fn blames<'a>(&'a self, asked: &'a str) -> Option<&'a str>;

    /// Returns an error that says that nothing was written, and that a retry may succeed.
    fn retryable(cause: GetError) -> Self;
}

/// Checks the errors of one operation.
pub(super) struct Refusals<E> {
    pub(super) tables: CurrentTables,
    pub(super) blames: for<'a> fn(&'a E, &'a str) -> Option<&'a str>,
    retryable: fn(GetError) -> E,
}

impl<E> Refusals<E> {
    pub(super) fn new(tables: &CurrentTables) -> Self
    where
        E: Refusal,
    {
        Self { tables: tables.clone(), blames: E::blames, retryable: E::retryable }
    }

    /// Returns the error that the client gets for a request that arrived in the `assumed` view.
    pub(super) async fn checked(&self, error: E, asked: &str, assumed: &View) -> E {
        let Some(table) = (self.blames)(&error, asked) else { return error };
        let confirmed = self.tables.confirmed().await;
        match confirmed.and_then(|confirmed| check_refusal(assumed, &confirmed, table)) {
            Ok(()) => error,
            Err(cause) => (self.retryable)(cause),
        }
    }
}

impl Refusal for GetError {
    fn blames<'a>(&'a self, asked: &'a str) -> Option<&'a str> {
        match self {
            Self::NoSuchTable { table } => Some(table),
            Self::InvalidKey { .. } | Self::InvalidQuorum(_) => Some(asked),
            _ => None,
        }
    }

    fn retryable(cause: GetError) -> Self {
        cause
    }
}

impl Refusal for PutError {
    fn blames<'a>(&'a self, asked: &'a str) -> Option<&'a str> {
        match self {
            Self::NoSuchTable { .. }
            | Self::InvalidItem { .. }
            | Self::InvalidKey { .. }
            | Self::InvalidContext(_)
            | Self::InvalidQuorum(_) => Some(asked),
            _ => None,
        }
    }

    fn retryable(_: GetError) -> Self {
        Self::RingMoved
    }
}

impl Refusal for ModifyError {
    fn blames<'a>(&'a self, asked: &'a str) -> Option<&'a str> {
        match self {
            Self::NoSuchTable { .. } | Self::KeepsSiblings { .. } | Self::InvalidKey { .. } => Some(asked),
            Self::Read(error) => error.blames(asked),
            Self::Write(error) => error.blames(asked),
            _ => None,
        }
    }

    fn retryable(cause: GetError) -> Self {
        Self::Read(cause)
    }
}

impl Refusal for QueryIndexError {
    fn blames<'a>(&'a self, asked: &'a str) -> Option<&'a str> {
        match self {
            Self::Read(error) => error.blames(asked),
            Self::NoSuchIndex { .. } => Some(asked),
            Self::Building { .. } => None,
        }
    }

    fn retryable(cause: GetError) -> Self {
        cause.into()
    }
}

impl Refusal for SearchError {
    fn blames<'a>(&'a self, asked: &'a str) -> Option<&'a str> {
        match self {
            Self::Index(error) => error.blames(asked),
            _ => Some(asked),
        }
    }

    fn retryable(cause: GetError) -> Self {
        cause.into()
    }
}

impl Refusal for TransactError {
    fn blames<'a>(&'a self, _: &'a str) -> Option<&'a str> {
        if let Self::NoSuchTable { table } = self { Some(table) } else { None }
    }

    fn retryable(cause: GetError) -> Self {
        Self::Aborted { reason: cause.to_string() }
    }
}

impl Refusal for TransactGetError {
    fn blames<'a>(&'a self, asked: &'a str) -> Option<&'a str> {
        if let Self::Get(error) = self { error.blames(asked) } else { None }
    }

    fn retryable(cause: GetError) -> Self {
        Self::Get(cause)
    }
}

/// The evaluator has checked its refusals itself.
impl Refusal for StatementFailure {
    fn blames<'a>(&'a self, _: &'a str) -> Option<&'a str> {
        None
    }

    fn retryable(cause: GetError) -> Self {
        Self { kind: StatementFailureKind::NotServing, reason: cause.to_string() }
    }
}
