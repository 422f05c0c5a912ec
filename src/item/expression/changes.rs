//! The changes that an update makes, as a tree of paths, and their effect on an encoded item.
//!
//! All paths refer to the item before the update. So `REMOVE l[0] SET l[1] = :v` sets the element
//! that was originally second. Elements that are set beyond the end of a list are appended, lowest
//! index first.

use std::borrow::Cow;
use std::collections::BTreeMap;

use bytes::Bytes;

use super::document_path::DocumentPath;
use super::update_error::{UpdateError, UpdateFailure};
use crate::codec::{Cursor, Edits, Place};

/// What happens to a value.
pub(super) enum Change<'a> {
    /// No change. The parent of the path must still exist.
    Keep,
    /// Sets this encoded value.
    Set(Cow<'a, [u8]>),
    Remove,
    Within(Changes<'a>),
}

/// The changes to the parts of an item, a map or a list.
#[derive(Default)]
pub(super) struct Changes<'a>(BTreeMap<Place<'a>, Change<'a>>);

impl<'a> Changes<'a> {
    /// Adds a change. Fails if its path overlaps that of another one.
    pub(super) fn add(&mut self, path: &'a DocumentPath, change: Change<'a>) -> Result<(), UpdateError> {
        let last = path.steps().len();
        let mut parent = self;
        for depth in 0..last {
            let entry = parent.0.entry(path.place(depth)).or_insert_with(|| Change::Within(Self::default()));
            let Change::Within(inner) = entry else { return Err(UpdateError::InvalidPath) };
            parent = inner;
        }
        match parent.0.insert(path.place(last), change) {
            None => Ok(()),
            Some(_) => Err(UpdateError::InvalidPath),
        }
    }

    pub(super) fn of_attribute(&self, name: &'a str) -> Option<&Change<'a>> {
        self.0.get(&Place::Name(name))
    }

    /// Returns the changed item, whose limits are not checked.
    pub(super) fn apply(&self, item: &[u8]) -> Result<Bytes, UpdateFailure> {
        let mut edits = Edits::of(item);
        self.edit(Cursor::of_item(item)?, &mut edits)?;
        Ok(edits.apply())
    }

    fn edit<'i>(&self, mut parts: Cursor<'i>, edits: &mut Edits<'i>) -> Result<(), UpdateFailure> {
        let mut growth = 0;
        for (place, change) in &self.0 {
            if !parts.can_have(*place) {
                return Err(UpdateError::InvalidPath.into());
            }
            let found = parts.seek(*place)?;
            if let (Change::Set(_) | Change::Remove, Some(found)) = (change, found) {
                edits.remove(&mut parts, found)?;
                growth -= 1;
            }
            match change {
                Change::Keep | Change::Remove => {}
                Change::Set(value) => {
                    edits.insert(&parts, *place, value);
                    growth += 1;
                }
                Change::Within(changes) => {
                    let inner = found.ok_or(UpdateError::InvalidPath)?.parts()?;
                    changes.edit(inner.ok_or(UpdateError::InvalidPath)?, edits)?;
                }
            }
        }
        Ok(edits.recount(&parts, growth)?)
    }
}
