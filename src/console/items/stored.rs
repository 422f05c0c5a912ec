//! An item as it is stored now, and writes that replace only that.
//!
//! | table | a change that another client makes between the read and the write |
//! |---|---|
//! | `leader`, `lww` | fails the write's condition on the item's fingerprint |
//! | `siblings` | is not covered by the read's context, and stays as a sibling |

use slipring_admin::connection::session::Session;
use slipring_admin::failure::Failure;
use slipring_client::CallError;
use slipring_dynamo::versions::context::Context;
use slipring_dynamo::versions::siblings::Version;
use slipring_item::expression::{DocumentPath, Test};
use slipring_item::{Action, Fingerprint, Item, Key, Mode, Modification, Step, TableBinding, TableSchema};
use slipring_messages::client::{Delete, Get, Put};
use slipring_messages::modify::{Modify, ModifyError};

use crate::console::visit::Problem;

pub(crate) struct Stored<'a> {
    session: &'a Session,
    table: &'a TableSchema,
    pub(crate) key: Key,
    /// Empty if there is no such item.
    pub(crate) siblings: Vec<(Version, Item)>,
    context: Context,
}

/// What became of a write.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Written {
    Alone,
    /// Another client has written meanwhile, and its version is kept too.
    BesideAnother,
    /// Another client has written meanwhile, so nothing was written.
    Refused,
}

impl<'a> Stored<'a> {
    pub(crate) async fn read(session: &'a Session, table: &'a TableSchema, key: Key) -> Result<Self, Failure> {
        let get = Get { trace: session.trace(), table: bound(table), key: key.to_bytes(), r: None, timeout_ms: None };
        let (reply, mut siblings) = (session.link.ask(&get).await?, Vec::new());
        for version in reply.versions {
            let item = version.value.as_deref().map(Item::from_bytes).transpose()?;
            siblings.extend(item.map(|item| (version, item)));
        }
        Ok(Self { session, table, key, siblings, context: reply.context })
    }

    /// Returns a text that changes whenever the content of the siblings does.
    pub(crate) fn tag(&self) -> String {
        tag_of(self.siblings.iter().map(|(_, item)| item.fingerprint()))
    }

    /// Returns the `--context` with which a `put` replaces the siblings. Empty if it needs none.
    pub(crate) fn context_option(&self) -> String {
        let is_needed = self.table.mode() == Mode::Siblings && !self.siblings.is_empty();
        if is_needed { self.context.to_string() } else { String::new() }
    }

    pub(crate) fn is_exactly(&self, item: &Item) -> bool {
        matches!(self.siblings.as_slice(), [(_, only)] if only == item)
    }

    /// Returns when the last sibling expires, or `None` if one never does.
    pub(crate) fn expires_at_ms(&self) -> Option<u64> {
        let times: Option<Vec<u64>> = self.siblings.iter().map(|(version, _)| version.expires_at_ms).collect();
        times?.into_iter().max()
    }

    /// Replaces the siblings. Without a new `ttl_ms`, the item keeps its time to live.
    pub(crate) async fn replace(&self, item: Item, ttl_ms: Option<u64>, now_ms: u64) -> Result<Written, Problem> {
        if self.table.mode() != Mode::Siblings {
            let modification = self.if_unchanged(Action::Put(item));
            let step = match ttl_ms {
                Some(ttl_ms) => Step::ChangeWithTtl { modification, ttl_ms },
                None => Step::Change(modification),
            };
            return self.modify(step).await;
        }
        let put = Put {
            trace: self.session.trace(),
            table: bound(self.table),
            item: item.to_bytes(),
            context: Some(self.context.clone()),
            ttl_ms: ttl_ms.or(self.expires_at_ms().map(|at_ms| at_ms.saturating_sub(now_ms).max(1))),
            w: None,
            timeout_ms: None,
        };
        Ok(if self.session.link.send(&put).await?.siblings > 1 { Written::BesideAnother } else { Written::Alone })
    }

    pub(crate) async fn delete(&self) -> Result<Written, Problem> {
        if self.table.mode() != Mode::Siblings {
            return self.modify(Step::Change(self.if_unchanged(Action::Delete))).await;
        }
        let (trace, context) = (self.session.trace(), Some(self.context.clone()));
        let delete =
            Delete { trace, table: bound(self.table), key: self.key.to_bytes(), context, w: None, timeout_ms: None };
        Ok(if self.session.link.send(&delete).await?.siblings > 0 { Written::BesideAnother } else { Written::Alone })
    }

    fn if_unchanged(&self, action: Action) -> Modification {
        let test = match self.siblings.first() {
            Some((_, item)) => Test::Is(item.fingerprint()),
            None => Test::NotExists(DocumentPath::attribute(&self.table.partition_key.name)),
        };
        Modification { condition: Some(test.into()), action }
    }

    async fn modify(&self, step: Step) -> Result<Written, Problem> {
        let (trace, table) = (self.session.trace(), bound(self.table));
        let modify = Modify { trace, table, key: self.key.to_bytes(), step, timeout_ms: None };
        match self.session.link.client().await?.request(&modify).await {
            Ok(_) => Ok(Written::Alone),
            Err(CallError::Refused(ModifyError::ConditionFailed { .. })) => Ok(Written::Refused),
            Err(error) => Err(Problem::Refused(error.to_string())),
        }
    }
}

pub(crate) fn tag_of(siblings: impl Iterator<Item = Fingerprint>) -> String {
    let mut fingerprints: Vec<String> = siblings.map(|fingerprint| fingerprint.to_string()).collect();
    fingerprints.sort_unstable();
    fingerprints.dedup();
    if fingerprints.is_empty() { "absent".to_owned() } else { fingerprints.join(".") }
}

/// No request with this name reaches a later table of the same name.
pub(crate) fn bound(table: &TableSchema) -> String {
    TableBinding::of(table).to_string()
}
