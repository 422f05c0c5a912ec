//! The messages about PartiQL statements.

use bytes::Bytes;
use slipring_messages::statement::StatementFailureKind::{
    Conflict, Invalid, NotFound, NotServing, Overloaded, Unfinished,
};
use slipring_messages::statement::{RunStatement, StatementFailure, StatementPage};

use super::Records;

pub fn operations(records: &mut Records) {
    let run = RunStatement::new("SELECT * FROM orders".to_owned(), 25, Some("one".to_owned()));
    let page = StatementPage { items: vec![Bytes::from_static(b"item")], read: 7, next_token: Some("two".to_owned()) };
    let kinds = [Invalid, NotFound, Conflict, Overloaded, NotServing, Unfinished];
    records.operation(&run, &page, &kinds.map(|kind| StatementFailure { kind, reason: "why".to_owned() }));
}
