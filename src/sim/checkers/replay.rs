//! Replays the records of a table's streams, as `GetRecords` returns them.
//!
//! ```text
//!   numbers   none is skipped, and a number that is read again names the same record
//!   images    the old image is the new image of the item's previous record, and differs from the
//!             new one
//!   in the end, the replayed items are those of the table
//! ```

use std::collections::BTreeMap;

use serde_json::Value as Json;
use slipring_item::TableId;

/// The digits at the end of a sequence number that count the records of its shard.
const NUMBER_DIGITS: usize = 20;

/// The table as the records so far describe it.
#[derive(Default)]
pub(crate) struct Replay {
    /// Each item by the text of its key. `Null` means that it does not exist.
    items: BTreeMap<String, Json>,
    /// Whether records have expired unread, so that an item without a record may exist.
    has_gap: bool,
    /// The last record of each shard, and its number.
    last: BTreeMap<(TableId, u16), (u64, Json)>,
    records: u64,
}

impl Replay {
    /// Checks and applies a record. With `may_skip`, earlier ones may have expired.
    pub(crate) fn take(&mut self, shard: (TableId, u16), record: &Json, may_skip: bool) -> Result<(), String> {
        let change = &record["dynamodb"];
        let digits = change["SequenceNumber"].as_str().and_then(|all| all.get(all.len().checked_sub(NUMBER_DIGITS)?..));
        let number: u64 = digits.and_then(|digits| digits.parse().ok()).ok_or(format!("no number in {record}"))?;
        let (last, known) = self.last.insert(shard, (number, record.clone())).unwrap_or_default();
        match number {
            _ if number == last && *record == known => return Ok(()),
            _ if number <= last => return Err(format!("number {number} is used twice: {record} follows {known}")),
            _ if number > last + 1 && may_skip => self.forget(),
            _ if number > last + 1 => return Err(format!("numbers are skipped: {record} follows {known}")),
            _ => {}
        }
        self.apply(record)
    }

    /// Like [`take`](Self::take), for records that are in order only for each item.
    pub(crate) fn apply(&mut self, record: &Json) -> Result<(), String> {
        self.records += 1;
        let change = &record["dynamodb"];
        let (old, new) = (&change["OldImage"], &change["NewImage"]);
        let before = self.items.insert(change["Keys"].to_string(), new.clone());
        if let Some(before) = before.or((!self.has_gap).then_some(Json::Null)).filter(|before| before != old) {
            return Err(format!("a change is repeated or missing: {record} follows {before}"));
        }
        let event = match (old.is_null(), new.is_null()) {
            _ if old == new => "no event",
            (true, _) => "INSERT",
            (_, true) => "REMOVE",
            _ => "MODIFY",
        };
        if record["eventName"] == event { Ok(()) } else { Err(format!("{record} should be {event}")) }
    }

    /// Accepts that some records will never be read.
    pub(crate) fn forget(&mut self) {
        (self.items, self.has_gap) = (BTreeMap::new(), true);
    }

    /// Describes an item of the table that the replay does not give.
    pub(crate) fn difference(&self, table: &[(Json, Json)]) -> Option<String> {
        table.iter().find_map(|(key, item)| {
            let replayed = self.items.get(&key.to_string()).or((!self.has_gap).then_some(&Json::Null))?;
            (replayed != item).then(|| format!("the replay gives {replayed}, but the table has {item}"))
        })
    }

    pub(crate) fn records(&self) -> u64 {
        self.records
    }
}
