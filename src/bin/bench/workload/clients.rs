//! Sends the operations of a script to the table, one at a time on each connection.

use std::io;
use std::net::TcpStream;
use std::ops::Range;
use std::time::Instant;

use super::table::{Operation, Table};
use crate::connections::{Connections, ParsedReply, Traffic};
use crate::http::Response;
use crate::pacer::Pacer;
use crate::tally::{Kind, Tally};

/// A source of operations, which learns how they have ended.
pub trait Script {
    /// Returns the next operation, or `None` if there are no more.
    fn next(&mut self) -> Option<Operation>;

    fn succeeded(&mut self, _: Operation) {}

    fn failed(&mut self, _: Operation) {}
}

/// The connections to a table.
pub struct Clients<'a> {
    pub table: Table<'a>,
    pub streams: Vec<TcpStream>,
}

impl Clients<'_> {
    /// Runs until the time or the script has ended. Counts the operations that are due within
    /// `counted`.
    pub fn run(self, script: &mut impl Script, pacer: Pacer, counted: Range<Instant>) -> io::Result<Tally> {
        let operations = Operations { table: self.table, script };
        Connections::new(operations, &self.streams)?.run(pacer, counted)
    }
}

struct Operations<'a, S> {
    table: Table<'a>,
    script: &'a mut S,
}

impl<S: Script> Traffic for Operations<'_, S> {
    type Request = Operation;

    fn next(&mut self) -> Option<Operation> {
        self.script.next()
    }

    fn encode(&mut self, operation: &Operation, out: &mut Vec<u8>) {
        out.extend_from_slice(self.table.request(operation).as_bytes());
    }

    fn parse(&mut self, operation: &Operation, bytes: &[u8]) -> Option<ParsedReply> {
        let response = Response::front_of(bytes)?;
        let outcome = self.table.check(operation, &response);
        Some(ParsedReply { bytes: response.bytes, outcome, is_last: response.is_last })
    }

    fn counts_as(&self, operation: &Operation) -> (Kind, u64) {
        (operation.kind(), 1)
    }

    fn ended(&mut self, operation: Operation, has_succeeded: bool) -> Option<Operation> {
        match operation {
            Operation::ReadModifyWrite(item) if has_succeeded => return Some(Operation::Update(item)),
            _ if has_succeeded => self.script.succeeded(operation),
            _ => self.script.failed(operation),
        }
        None
    }
}
