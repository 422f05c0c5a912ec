//! Makes one attempt to store a record, without overwriting what the application has written.
//!
//! | table | how |
//! |---|---|
//! | leader, `lww` | a put on the condition that the key has no item |
//! | `siblings` | a get, and a put with its context, beside which a concurrent write survives |

use bytes::Bytes;
use slipring_client::CallError;
use slipring_dynamo::versions::siblings::Version;
use slipring_item::expression::{Condition, DocumentPath, Test};
use slipring_item::{Action, Item, Mode, Modification, Step, TableSchema};
use slipring_messages::client::{Get, GetReply, Put, PutReply};
use slipring_messages::modify::{Modify, ModifyError};

use super::summary::Prepared;
use crate::connection::retry::send;
use crate::connection::session::Session;
use crate::failure::Failure;

/// How often a record is written again because a concurrent write left a sibling.
const MERGES_MAX: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Written,
    /// The table has this item already.
    Unchanged,
    /// The table has another item with this key, and keeps it.
    Differing,
}

pub(super) struct Writer<'a> {
    session: &'a Session,
    /// The table's binding.
    table: String,
    pub(super) keeps_siblings: bool,
    is_absent: Condition,
    replaces: bool,
}

impl<'a> Writer<'a> {
    pub(super) fn new(session: &'a Session, table: &TableSchema, binding: String, replaces: bool) -> Self {
        let is_absent = Test::NotExists(DocumentPath::attribute(&table.partition_key.name)).into();
        Self { session, table: binding, keeps_siblings: table.mode() == Mode::Siblings, is_absent, replaces }
    }

    /// With `may_be_own`, even an equal item is written, because it may be an earlier attempt that
    /// too few replicas hold.
    pub(super) async fn attempt(&self, record: &Prepared, may_be_own: bool) -> Result<Outcome, Failure> {
        match self.keeps_siblings {
            true => self.put_with_context(record, may_be_own, None).await,
            false => self.put_on_condition(record, may_be_own).await,
        }
    }

    async fn put_on_condition(&self, record: &Prepared, may_be_own: bool) -> Result<Outcome, Failure> {
        let item = Item::from_bytes(&record.item)?;
        let condition = match may_be_own {
            true => Condition::Any(vec![self.is_absent.clone(), Test::Is(item.fingerprint()).into()]),
            false => self.is_absent.clone(),
        };
        match self.modify(&record.key, Some(condition), item).await {
            Err(Failure::Modify(CallError::Refused(ModifyError::ConditionFailed { present }))) => {
                if present.as_ref() == Some(&record.item) {
                    return Ok(Outcome::Unchanged);
                }
                if !self.replaces {
                    return Ok(Outcome::Differing);
                }
                self.modify(&record.key, None, Item::from_bytes(&record.item)?).await
            }
            settled => settled,
        }
    }

    /// `r` overrides the table's read quorum.
    pub(super) async fn put_with_context(
        &self,
        record: &Prepared,
        mut may_be_own: bool,
        r: Option<u8>,
    ) -> Result<Outcome, Failure> {
        let is_equal = |version: &Version| version.value.as_ref() == Some(&record.item);
        for _ in 0..MERGES_MAX {
            let found = self.get(record, r).await?;
            let differs = !found.versions.iter().all(is_equal);
            if differs && !self.replaces {
                return Ok(Outcome::Differing);
            }
            if !differs && found.versions.len() == 1 && !may_be_own {
                return Ok(Outcome::Unchanged);
            }
            if self.put(record, found).await?.siblings <= 1 {
                break;
            }
            may_be_own = true;
        }
        Ok(Outcome::Written)
    }

    async fn modify(&self, key: &Bytes, condition: Option<Condition>, item: Item) -> Result<Outcome, Failure> {
        let message = Modify {
            trace: self.session.trace(),
            table: self.table.clone(),
            key: key.clone(),
            step: Step::Change(Modification { condition, action: Action::Put(item) }),
            timeout_ms: self.session.timeout_ms,
        };
        send(&self.session.link, &message).await.map(|_| Outcome::Written)
    }

    async fn get(&self, record: &Prepared, r: Option<u8>) -> Result<GetReply, Failure> {
        let message = Get {
            trace: self.session.trace(),
            table: self.table.clone(),
            key: record.key.clone(),
            r,
            timeout_ms: self.session.timeout_ms,
        };
        send(&self.session.link, &message).await
    }

    async fn put(&self, record: &Prepared, found: GetReply) -> Result<PutReply, Failure> {
        let message = Put {
            trace: self.session.trace(),
            table: self.table.clone(),
            item: record.item.clone(),
            context: Some(found.context),
            ttl_ms: None,
            w: None,
            timeout_ms: self.session.timeout_ms,
        };
        send(&self.session.link, &message).await
    }
}
