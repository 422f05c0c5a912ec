//! The table of the workloads: the request of each operation, and what its reply must hold.
//!
//! Items are numbered, and form blocks of 20 rows and 100 columns. A row is an item collection, and
//! a column is a group in the global index. So the items of a group lie apart in the table.
//!
//! ```text
//!              slot 0   slot 1   ...   slot 99
//!   id 0            0        1              99   ◀── Query
//!   id 1          100      101             199
//!   ...
//!   id 19        1900     1901            1999
//!                   ▲
//!                   index Query for tag 0
//! ```

use std::fmt::{self, Write};

use rand::distr::Alphanumeric;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::args::{Workload, WorkloadName};
use crate::http::Response;
use crate::item_requests::head;
use crate::keys::name;
use crate::tally::Kind;

/// The number of items with the same partition key.
pub const COLLECTION_ITEMS: u64 = 100;

/// The number of items with the same key in the index.
pub const GROUP_ITEMS: u64 = 20;

/// All collections and groups are complete if the table has a multiple of this many items.
pub const BLOCK_ITEMS: u64 = COLLECTION_ITEMS * GROUP_ITEMS;

/// The number of items in a page of a scan.
const PAGE_ITEMS: u64 = 100;

/// Values are cut from this many random letters, so that neighbouring items compress poorly.
const LETTERS: usize = 1 << 18;

/// What a client does, with the numbers of its items.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    Get(u64),
    Put(u64),
    /// Replaces one attribute of an item that must exist.
    Update(u64),
    /// Gets an item, and updates it when the reply has arrived.
    ReadModifyWrite(u64),
    /// Reads consecutive items of one collection.
    Query {
        first: u64,
        items: u64,
    },
    /// Reads the group of an item.
    IndexQuery(u64),
    /// Reads one page of the table.
    Scan {
        after: u64,
    },
    Batch(Vec<u64>),
    Transaction([u64; 2]),
}

impl Operation {
    /// Returns the line of the report that counts this operation.
    pub fn kind(&self) -> Kind {
        match self {
            Self::Get(_) | Self::Query { .. } | Self::IndexQuery(_) | Self::Scan { .. } => Kind::Get,
            Self::Put(_) | Self::Update(_) | Self::ReadModifyWrite(_) | Self::Batch(_) | Self::Transaction(_) => {
                Kind::Put
            }
        }
    }

    fn target(&self) -> &'static str {
        match self {
            Self::Get(_) | Self::ReadModifyWrite(_) => "GetItem",
            Self::Put(_) => "PutItem",
            Self::Update(_) => "UpdateItem",
            Self::Query { .. } | Self::IndexQuery(_) => "Query",
            Self::Scan { .. } => "Scan",
            Self::Batch(_) => "BatchWriteItem",
            Self::Transaction(_) => "TransactWriteItems",
        }
    }
}

/// Writes requests and checks replies. It builds no JSON values, because this program shares the
/// machine with the server.
pub struct Table<'a> {
    options: &'a Workload,
    letters: String,
    rng: StdRng,
    body: String,
}

impl<'a> Table<'a> {
    /// `seed` determines the values that are written.
    pub fn new(options: &'a Workload, seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let letters = (0..LETTERS).map(|_| char::from(rng.sample(Alphanumeric))).collect();
        Self { options, letters, rng, body: String::new() }
    }

    /// Returns the HTTP request that begins an operation.
    pub fn request(&mut self, operation: &Operation) -> String {
        self.body.clear();
        // Writing into memory does not fail.
        let _ = self.write_body(operation);
        head(&self.options.peer, operation.target(), self.body.len()) + &self.body
    }

    fn write_body(&mut self, operation: &Operation) -> fmt::Result {
        let table = &self.options.table;
        match operation {
            Operation::Get(item) | Operation::ReadModifyWrite(item) => {
                self.write_read(format_args!(r#""Key":{{{}}}"#, key(*item)))
            }
            Operation::Query { first, items } => {
                let condition = r#""KeyConditionExpression":"id = :id AND slot >= :slot""#;
                let values = format!(r#"":id":{{"S":"{}"}},":slot":{{"N":"{}"}}"#, id(*first), slot(*first));
                self.write_read(format_args!(r#"{condition},"ExpressionAttributeValues":{{{values}}},"Limit":{items}"#))
            }
            Operation::IndexQuery(item) => {
                let condition = r#""IndexName":"by-tag","KeyConditionExpression":"tag = :tag""#;
                let values = format!(r#""ExpressionAttributeValues":{{":tag":{{"S":"{}"}}}}"#, tag(*item));
                write!(self.body, r#"{{"TableName":"{table}",{condition},{values}}}"#)
            }
            Operation::Scan { after } => {
                self.write_read(format_args!(r#""ExclusiveStartKey":{{{}}},"Limit":{PAGE_ITEMS}"#, key(*after)))
            }
            Operation::Update(item) => self.write_update(*item),
            Operation::Put(item) => self.write_items(&format!(r#"{{"TableName":"{table}","#), &[*item], "}"),
            Operation::Batch(items) => {
                write!(self.body, r#"{{"RequestItems":{{"{table}":["#)?;
                self.write_items(r#"{"PutRequest":{"#, items, "}}")?;
                self.body.write_str("]}}")
            }
            Operation::Transaction(items) => {
                let token: u128 = self.rng.random();
                write!(self.body, r#"{{"ClientRequestToken":"{token:x}","TransactItems":["#)?;
                self.write_items(&format!(r#"{{"Put":{{"TableName":"{table}","#), items, "}}")?;
                self.body.write_str("]}")
            }
        }
    }

    fn write_read(&mut self, parameters: fmt::Arguments<'_>) -> fmt::Result {
        // Workload D reads items that have just been inserted, which a follower may still lack.
        let is_consistent = self.options.consistent || self.options.name == Some(WorkloadName::D);
        let consistency = if is_consistent { r#","ConsistentRead":true"# } else { "" };
        write!(self.body, r#"{{"TableName":"{}",{parameters}{consistency}}}"#, self.options.table)
    }

    fn write_update(&mut self, item: u64) -> fmt::Result {
        let attribute = self.rng.random_range(0..self.options.attributes);
        write!(self.body, r#"{{"TableName":"{}","Key":{{{}}},"#, self.options.table, key(item))?;
        write!(self.body, r#""UpdateExpression":"SET value{attribute} = :new","#)?;
        self.body.write_str(r#""ConditionExpression":"attribute_exists(id)","ExpressionAttributeValues":{":new":"#)?;
        self.write_value(attribute)?;
        self.body.write_str("}}")
    }

    /// Writes a list in which each item stands between `before` and `after`.
    fn write_items(&mut self, before: &str, items: &[u64], after: &str) -> fmt::Result {
        for (at, item) in items.iter().enumerate() {
            let comma = if at == 0 { "" } else { "," };
            write!(self.body, r#"{comma}{before}"Item":{{{},"tag":{{"S":"{}"}}"#, key(*item), tag(*item))?;
            for attribute in 0..self.options.attributes {
                write!(self.body, r#","value{attribute}":"#)?;
                self.write_value(attribute)?;
            }
            write!(self.body, "}}{after}")?;
        }
        Ok(())
    }

    fn write_value(&mut self, attribute: usize) -> fmt::Result {
        let bytes = (self.options.peer.value_bytes + attribute) / self.options.attributes;
        let start = self.rng.random_range(0..LETTERS - bytes);
        write!(self.body, r#"{{"S":"{}"}}"#, &self.letters[start..start + bytes])
    }

    /// Checks the reply to an operation's request. The error is a name for the report.
    pub fn check(&self, operation: &Operation, response: &Response<'_>) -> Result<(), String> {
        if response.status != 200 {
            return Err(response.error_name());
        }
        let body = str::from_utf8(response.body).map_err(|_| "BadAnswer")?;
        let items = body.matches(r#""value0""#).count() as u64;
        let is_expected = match *operation {
            Operation::Get(item) | Operation::ReadModifyWrite(item) => items == 1 && body.contains(&id(item)),
            Operation::Query { first, items: wanted } => items == wanted && body.contains(&id(first)),
            Operation::IndexQuery(item) => items == GROUP_ITEMS && body.contains(&tag(item)),
            Operation::Scan { after } => {
                // The table can end within the page, but only where a collection ends.
                let is_last_page = || slot(after) + 1 + items >= COLLECTION_ITEMS && !body.contains("LastEvaluatedKey");
                items == PAGE_ITEMS || is_last_page()
            }
            Operation::Batch(_) if items > 0 => return Err("Unprocessed".to_owned()),
            Operation::Put(_) | Operation::Update(_) | Operation::Batch(_) | Operation::Transaction(_) => true,
        };
        let has_values = body.len() >= items as usize * self.options.peer.value_bytes;
        if is_expected && has_values { Ok(()) } else { Err("MissingItems".to_owned()) }
    }
}

/// Returns the two attributes of an item's key, without braces around them.
fn key(item: u64) -> String {
    format!(r#""id":{{"S":"{}"}},"slot":{{"N":"{}"}}"#, id(item), slot(item))
}

fn id(item: u64) -> String {
    name((item / COLLECTION_ITEMS) as usize)
}

fn slot(item: u64) -> u64 {
    item % COLLECTION_ITEMS
}

fn tag(item: u64) -> String {
    format!("group-{:012}", item / BLOCK_ITEMS * COLLECTION_ITEMS + slot(item))
}
