//! Walks through all items that match a condition, for commands that may run for a long time.

use std::time::Duration;

use slipring_client::CallError;
use slipring_dynamo::versions::siblings::Version;
use slipring_item::expression::{Access, Condition};
use slipring_item::{TableBinding, TableSchema};
use slipring_messages::index::QueryIndexError;
use slipring_messages::search::{Found, Search, Slice};

use super::query::plan;
use crate::cli::command::QueryArguments;
use crate::connection::retry::{persist, send};
use crate::connection::session::Session;
use crate::failure::Failure;

/// How many items one request asks for.
const SLICE_ITEMS: u32 = 500;

/// How long a request is repeated while nodes are down or busy, unless the user says otherwise.
pub(super) const RETRY_FOR: Duration = Duration::from_secs(60);

/// A key of which at least one sibling matches.
pub(super) struct Match {
    pub(super) versions: Vec<Version>,
    /// Whether the key also has a sibling that does not match.
    pub(super) has_others: bool,
}

/// A clone continues from the same place.
#[derive(Clone)]
pub(super) struct Matches<'a> {
    session: &'a Session,
    search: Search,
    /// Without a condition and an index, no item has to be decoded.
    takes_all: bool,
    /// Whether a scan may take the place of an index that is still being built.
    may_scan: bool,
    is_over: bool,
    pub(super) retry_for: Duration,
}

impl<'a> Matches<'a> {
    pub(super) fn of(
        session: &'a Session,
        table: &TableSchema,
        condition: Option<String>,
        index: Option<String>,
    ) -> Result<Self, Failure> {
        Self::in_order(session, table, condition, index, false)
    }

    /// Fails if the order is `descending`, and only a scan finds the items.
    pub(super) fn in_order(
        session: &'a Session,
        table: &TableSchema,
        condition: Option<String>,
        index: Option<String>,
        descending: bool,
    ) -> Result<Self, Failure> {
        let query = QueryArguments { table: table.name.to_string(), condition, index, descending, limit: None };
        let (search, _) = plan(table, &query)?;
        Ok(Self {
            session,
            search: search.bound_to(TableBinding::of(table).to_string()),
            takes_all: query.condition.is_none() && query.index.is_none(),
            may_scan: query.index.is_none() && !descending,
            is_over: false,
            retry_for: RETRY_FOR,
        })
    }

    /// Scans the table, because an index may miss items.
    pub(super) fn of_condition(session: &'a Session, table: &TableSchema, condition: &Condition) -> Self {
        let (mut search, _) = Search::new(table, condition, None, false);
        search.read_all();
        let search = search.bound_to(TableBinding::of(table).to_string());
        Self { session, search, takes_all: false, may_scan: false, is_over: false, retry_for: RETRY_FOR }
    }

    /// Reads until the first match.
    pub(super) async fn finds_none(mut self) -> Result<bool, Failure> {
        while let Some(found) = self.next_keys().await? {
            if !found.is_empty() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) fn access(&self) -> &Access {
        self.search.access()
    }

    /// Scans the table, unless the user has named an index.
    pub(super) fn prefer_scan(&mut self) {
        if self.may_scan {
            self.search.read_all();
        }
    }

    /// Returns the matching siblings of some more keys, or `None` after the last ones.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<Vec<Version>>>, Failure> {
        let keys = self.next_keys().await?;
        Ok(keys.map(|keys| keys.into_iter().map(|key| key.versions).collect()))
    }

    /// Like [`next`](Self::next), for a command that must know of the other siblings.
    pub(super) async fn next_keys(&mut self) -> Result<Option<Vec<Match>>, Failure> {
        if self.is_over {
            return Ok(None);
        }
        let Some(Found { items, next }) = persist(self.retry_for, || self.read()).await? else {
            self.search.read_all();
            return Ok(Some(Vec::new()));
        };
        self.may_scan = false;
        match next {
            Some(place) => self.search.continue_at(place),
            None => self.is_over = true,
        }
        let mut matches = Vec::new();
        for (place, mut versions) in items {
            let siblings = versions.len();
            if !self.takes_all {
                versions =
                    self.search.matches(place.as_ref(), versions)?.into_iter().map(|(version, _)| version).collect();
            }
            if !versions.is_empty() {
                matches.push(Match { has_others: versions.len() < siblings, versions });
            }
        }
        Ok(Some(matches))
    }

    /// Returns `None` if the search has to start again as a scan.
    async fn read(&self) -> Result<Option<Found>, Failure> {
        let link = &self.session.link;
        Ok(Some(match self.search.slice(self.session.trace(), SLICE_ITEMS, self.session.timeout_ms) {
            Slice::Key(query) => send(link, &query).await?.into(),
            Slice::Scan(scan) => send(link, &scan).await?.into(),
            Slice::Index(query) => match send(link, &query).await {
                Err(Failure::Index(CallError::Refused(QueryIndexError::Building { .. }))) if self.may_scan => {
                    return Ok(None);
                }
                reply => reply?.into(),
            },
        }))
    }
}
