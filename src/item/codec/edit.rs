//! Builds encoded items from the bytes of others.
//!
//! Lists and maps store how many parts they have, but not their length in bytes. So a change of a
//! part touches only that part and the count of its parent.

use std::ops::Range;

use bytes::Bytes;

use super::cursor::{Cursor, EncodedValue, Place};
use super::{CodecError, TAG_L, put_bytes, put_value, put_varint};
use crate::value::AttributeValue;

/// The changes to make to an encoded item.
pub(crate) struct Edits<'a> {
    item: &'a [u8],
    /// Each range of `item`, and the range of `added` that takes its place.
    replacements: Vec<(Range<usize>, Range<usize>)>,
    added: Vec<u8>,
}

impl<'a> Edits<'a> {
    pub(crate) fn of(item: &'a [u8]) -> Self {
        Self { item, replacements: Vec::new(), added: Vec::new() }
    }

    /// Inserts a part where the cursor stands.
    pub(crate) fn insert(&mut self, cursor: &Cursor<'a>, place: Place<'_>, value: &[u8]) {
        let at = self.offset(cursor.next.rest());
        self.replace(at..at, |added| {
            put_place(place, added);
            added.extend_from_slice(value);
        });
    }

    /// Removes the part that the cursor has just found.
    pub(crate) fn remove(&mut self, cursor: &mut Cursor<'a>, found: EncodedValue<'a>) -> Result<(), CodecError> {
        let from = self.offset(cursor.next.rest());
        cursor.pass(found)?;
        self.replace(from..self.offset(cursor.next.rest()), |_| {});
        Ok(())
    }

    /// Corrects the count of the cursor's parts.
    pub(crate) fn recount(&mut self, cursor: &Cursor<'a>, growth: isize) -> Result<(), CodecError> {
        if growth != 0 {
            let mut behind = cursor.start;
            behind.count()?;
            let old = self.offset(cursor.start.rest())..self.offset(behind.rest());
            self.replace(old, |added| put_varint(cursor.count.saturating_add_signed(growth), added));
        }
        Ok(())
    }

    /// Returns the changed item.
    pub(crate) fn apply(mut self) -> Bytes {
        // The sort is stable, so parts that are inserted at one offset keep their order.
        self.replacements.sort_by_key(|(old, _)| old.start);
        let removed: usize = self.replacements.iter().map(|(old, _)| old.len()).sum();
        let mut out = Vec::with_capacity(self.item.len() - removed + self.added.len());
        let mut kept_from = 0;
        for (old, new) in self.replacements {
            out.extend_from_slice(&self.item[kept_from..old.start]);
            out.extend_from_slice(&self.added[new]);
            kept_from = old.end;
        }
        out.extend_from_slice(&self.item[kept_from..]);
        out.into()
    }

    fn offset(&self, rest: &[u8]) -> usize {
        self.item.len() - rest.len()
    }

    fn replace(&mut self, old: Range<usize>, write: impl FnOnce(&mut Vec<u8>)) {
        let from = self.added.len();
        write(&mut self.added);
        self.replacements.push((old, from..self.added.len()));
    }
}

/// Writes an item, a map or a list, one part after the other.
pub(crate) struct PartsWriter<'a> {
    out: &'a mut Vec<u8>,
    count_at: usize,
    count: usize,
}

impl<'a> PartsWriter<'a> {
    /// Begins a document of the kind that the cursor reads.
    pub(crate) fn like(cursor: &Cursor<'_>, out: &'a mut Vec<u8>) -> Self {
        out.extend([cursor.head, 0]);
        Self { count_at: out.len() - 1, out, count: 0 }
    }

    /// Adds the value that `write` appends, unless that returns `false`.
    pub(crate) fn add(
        &mut self,
        place: Place<'_>,
        write: impl FnOnce(&mut Vec<u8>) -> Result<bool, CodecError>,
    ) -> Result<(), CodecError> {
        let before = self.out.len();
        put_place(place, self.out);
        if write(self.out)? {
            self.count += 1;
        } else {
            self.out.truncate(before);
        }
        Ok(())
    }

    /// Returns the number of parts.
    pub(crate) fn finish(self) -> usize {
        if let Ok(byte @ ..0x80) = u8::try_from(self.count) {
            self.out[self.count_at] = byte;
        } else {
            let mut count = Vec::new();
            put_varint(self.count, &mut count);
            self.out.splice(self.count_at..=self.count_at, count);
        }
        self.count
    }
}

fn put_place(place: Place<'_>, out: &mut Vec<u8>) {
    if let Place::Name(name) = place {
        put_bytes(name.as_bytes(), out);
    }
}

/// Encodes a value as it stands inside an item.
pub(crate) fn encode_value(value: &AttributeValue) -> Vec<u8> {
    let mut out = Vec::new();
    put_value(value, &mut out);
    out
}

/// Joins two encoded lists. Returns `None` if one of the values is no list.
pub(crate) fn join_lists(first: &[u8], second: &[u8]) -> Result<Option<Vec<u8>>, CodecError> {
    let list = |bytes| Ok(EncodedValue::alone(bytes).parts()?.filter(|parts| parts.head == TAG_L));
    let (Some(first), Some(second)) = (list(first)?, list(second)?) else { return Ok(None) };
    let mut joined = vec![TAG_L];
    put_varint(first.count + second.count, &mut joined);
    joined.extend_from_slice(first.next.rest());
    joined.extend_from_slice(second.next.rest());
    Ok(Some(joined))
}
