//! What a request of the KV API needs of its access key: the action of DynamoDB that does the same.

use actix_web::HttpRequest;
use slipring_access::{Action, Need};
use slipring_actors::access::{AccessCheck, Attempt, Details, Refusal};

use super::address::{self, Address};
use super::failure::KvError;
use super::parameters::PutParameters;
use crate::dynamodb::signature::AccessKey;
use crate::entrance::client_address;

/// Shows that a request has passed the check, and repeats that check.
pub(super) struct Permit<'a> {
    check: &'a AccessCheck,
    key: Option<&'a AccessKey>,
    request: &'a HttpRequest,
    table: &'a str,
}

impl<'a> Permit<'a> {
    /// `has_sort_key` says whether a path with only a partition key reads a range of `table`.
    pub(super) fn obtain(
        check: &'a AccessCheck,
        key: Option<&'a AccessKey>,
        request: &'a HttpRequest,
        table: &'a str,
        has_sort_key: impl FnOnce() -> bool,
    ) -> Result<Self, KvError> {
        let permit = Self { check, key, request, table };
        if key.is_none() {
            return Ok(permit);
        }
        let action = action_of(request, has_sort_key)?;
        let mut needs = vec![action.on_table(table)];
        if action == Action::PUT_ITEM && has_time_to_live(request) {
            needs.push(Action::EXPIRE_ITEM.on_table(table));
        }
        match check.authorize(permit.attempt(&needs, 1, &|| permit.details())) {
            Ok(_) => Ok(permit),
            Err(Refusal::Denied(denial)) => Err(KvError::AccessDenied(denial)),
            Err(Refusal::OverRate(limit)) => Err(KvError::OverRate(limit)),
        }
    }

    /// Checks a read that is about to be made. The keys may have changed since the request began,
    /// and so may the table's definition.
    pub(super) fn confirm(&self, action: Action) -> Result<(), KvError> {
        let needs = [action.on_table(self.table)];
        self.check.confirm(self.attempt(&needs, 0, &|| self.details())).map_err(KvError::AccessDenied)
    }

    fn attempt<'b>(&'b self, needs: &'b [Need<'b>], items: u32, details: &'b dyn Fn() -> Details) -> Attempt<'b> {
        Attempt { key: self.key.map(AccessKey::holder), needs, items, details }
    }

    /// The path is left out, because it has the key of an item.
    fn details(&self) -> Details {
        let action = format!("{} /kv", self.request.method());
        Details { action, address: client_address(self.request), ..Details::default() }
    }
}

/// A put with malformed parameters is refused later.
fn has_time_to_live(request: &HttpRequest) -> bool {
    PutParameters::parse(request.query_string()).is_ok_and(|parameters| parameters.ttl_ms.is_some())
}

/// A search may read the whole table, whichever index it uses.
fn action_of(request: &HttpRequest, has_sort_key: impl FnOnce() -> bool) -> Result<Action, KvError> {
    let (method, path) = (request.method(), request.uri().path());
    let item = if address::of_table(path)?.is_some() { None } else { Some(Address::parse(path)?) };
    Ok(match item {
        _ if method == "DELETE" => Action::DELETE_ITEM,
        _ if !method.is_safe() => Action::PUT_ITEM,
        None => Action::SCAN,
        Some(Address { sort: None, .. }) if has_sort_key() => Action::QUERY,
        Some(_) => Action::GET_ITEM,
    })
}
