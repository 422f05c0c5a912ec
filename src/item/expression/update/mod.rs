//! Applies updates to encoded items.
//!
//! ```text
//!   sets, adds, deletes, removes ── read the old item ──> changes, a tree of them by path
//!   old item, or the key alone   ── apply the tree    ──> new item ── check its limits
//! ```
//!
//! Only the numbers and the sets that an update computes with are decoded. All other bytes are
//! copied, so a small change of a wide item costs little more than a pass over it.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::ast::{Addend, Members, SetOperand, SetValue, Source, Update, UpdateStyle};
use super::changes::{Change, Changes};
use super::document_path::DocumentPath;
use super::locate::locate;
use super::update_error::{UpdateError, UpdateFailure};
use crate::codec::{CodecError, Cursor, EncodedValue, Place, encode_value, join_lists};
use crate::number::Number;
use crate::size::DOCUMENT_BYTES;
use crate::value::{AttributeValue, Item, MAX_ITEM_BYTES, is_valid_name};

impl Update {
    /// An update that changes nothing yet.
    pub const fn nothing(style: UpdateStyle) -> Self {
        Self {
            sets: Vec::new(),
            removes: Vec::new(),
            adds: Vec::new(),
            deletes: Vec::new(),
            style,
            index_keys: BTreeMap::new(),
        }
    }

    /// Checks that no change is to, or within, an attribute of the key.
    ///
    /// # Errors
    ///
    /// [`UpdateError::ChangesKey`] for the first of the names that is changed.
    pub fn check_keys<'a>(&self, key_names: impl IntoIterator<Item = &'a str>) -> Result<(), UpdateError> {
        match key_names.into_iter().find(|name| self.paths().any(|path| path.root() == *name)) {
            Some(name) => Err(UpdateError::ChangesKey { attribute: name.to_owned() }),
            None => Ok(()),
        }
    }

    /// Returns the top-level attributes that the update sets to a literal value, regardless of the
    /// item.
    #[must_use]
    pub fn assigned(&self) -> Item {
        let assigned = self.sets.iter().filter_map(|(path, value)| match value {
            SetValue::Of(SetOperand { first_of, otherwise: Source::Value(value) })
                if path.steps().is_empty() && first_of.is_empty() =>
            {
                Some((path.root(), value.clone()))
            }
            _ => None,
        });
        assigned.collect()
    }

    /// Returns the paths of all changes.
    pub fn paths(&self) -> impl Iterator<Item = &DocumentPath> {
        let sets = self.sets.iter().map(|(path, _)| path);
        let adds = self.adds.iter().map(|(path, _)| path);
        let deletes = self.deletes.iter().map(|(path, _)| path);
        sets.chain(&self.removes).chain(adds).chain(deletes)
    }

    /// Applies the update to `old`, or to the key attributes alone if there is no item. Returns
    /// `None` if there was no item and the update only removes.
    ///
    /// This does not check for changes of the key. [`Update::check_keys`] does.
    ///
    /// # Errors
    ///
    /// [`UpdateError`] if an operand or a path is missing or has the wrong type, or if the new item
    /// breaks a limit.
    pub fn apply(&self, old: Option<&Item>, key: &Item) -> Result<Option<Item>, UpdateError> {
        let old = old.map(Item::to_bytes);
        let new = self.apply_to_encoded(old.as_deref(), key).map_err(|failure| match failure {
            UpdateFailure::Refused(error) => error,
            // Nothing else keeps an item that was just encoded from being read.
            UpdateFailure::Damaged(_) => UpdateError::ItemTooDeep,
        })?;
        Ok(new.map(|new| Item::from_bytes(&new).expect("its limits were checked")))
    }

    /// Like [`apply`](Self::apply), from and to encoded items.
    pub(crate) fn apply_to_encoded(&self, old: Option<&[u8]>, key: &Item) -> Result<Option<Bytes>, UpdateFailure> {
        let base = old.map_or_else(|| Cow::Owned(key.to_bytes().into()), Cow::Borrowed);
        let Planned { changes, may_be_invalid, .. } = self.plan(&base)?;
        if old.is_none() && self.only_takes_away() {
            return Ok(None);
        }
        let new = changes.apply(&base)?;
        self.check_index_keys(&base, &changes)?;
        let size = Item::size_of_encoded(&new).map_err(|error| match error {
            CodecError::TooDeep => UpdateFailure::Refused(UpdateError::ItemTooDeep),
            damage => damage.into(),
        })?;
        if may_be_invalid {
            Item::from_bytes(&new)?.validate().map_err(UpdateError::of_item)?;
        }
        if size > MAX_ITEM_BYTES {
            return Err(UpdateError::ItemTooLarge.into());
        }
        Ok(Some(new))
    }

    /// An item that is older than an index takes no update that leaves it with an invalid key.
    fn check_index_keys<'a>(&'a self, old: &[u8], changes: &Changes<'a>) -> Result<(), UpdateFailure> {
        let mut attributes = Cursor::of_item(old)?;
        for (name, kind) in &self.index_keys {
            let value = match changes.of_attribute(name) {
                Some(Change::Set(value)) => Some(EncodedValue::alone(value)),
                Some(Change::Remove) => None,
                Some(Change::Keep | Change::Within(_)) | None => attributes.seek(Place::Name(name))?,
            };
            let Some(value) = value else { continue };
            let key = value.decode_scalar()?.filter(|key| key.type_name() == kind.type_name());
            if let Some(what) = key.ok_or(UpdateError::IndexKeyType)?.empty_key() {
                return Err(UpdateError::IndexKeyEmpty { what }.into());
            }
        }
        Ok(())
    }

    /// An update that only removes creates no item, but an empty `AttributeUpdates` does.
    fn only_takes_away(&self) -> bool {
        let takes_away = !self.removes.is_empty() || !self.deletes.is_empty();
        takes_away && self.sets.is_empty() && self.adds.is_empty()
    }

    fn plan<'a>(&'a self, base: &'a [u8]) -> Result<Planned<'a>, UpdateFailure> {
        let stored = StoredValues::of(base, self.read_paths())?;
        let mut planned = Planned::default();
        for (path, value) in &self.sets {
            planned.set(path, value.of(&stored).map_err(|failure| self.worded(failure))?)?;
        }
        for path in &self.removes {
            planned.changes.add(path, Change::Remove)?;
        }
        for (path, addend) in &self.adds {
            let sum = addend.added_to(stored.decode(path)?.as_ref()).map_err(|error| self.worded(error.into()))?;
            planned.set(path, NewValue::of(&sum))?;
        }
        for (path, members) in &self.deletes {
            let change = members.taken_from(stored.decode(path)?.as_ref());
            planned.changes.add(path, change.map_err(|error| self.worded(error.into()))?)?;
        }
        Ok(planned)
    }

    /// Returns the paths whose values the update needs.
    fn read_paths(&self) -> Vec<&DocumentPath> {
        let mut paths = Vec::new();
        for (_, value) in &self.sets {
            let (first, second) = match value {
                SetValue::Of(only) => (only, None),
                SetValue::Sum(first, second)
                | SetValue::Difference(first, second)
                | SetValue::Appended(first, second) => (first, Some(second)),
            };
            for SetOperand { first_of, otherwise } in std::iter::once(first).chain(second) {
                paths.extend(first_of);
                if let Source::Path(path) = otherwise {
                    paths.push(path);
                }
            }
        }
        paths.extend(self.adds.iter().map(|(path, _)| path));
        paths.extend(self.deletes.iter().map(|(path, _)| path));
        paths
    }

    fn worded(&self, failure: UpdateFailure) -> UpdateFailure {
        match (failure, self.style) {
            (UpdateFailure::Refused(UpdateError::OperandType), UpdateStyle::AttributeUpdates) => {
                UpdateError::TypeMismatch.into()
            }
            (failure, _) => failure,
        }
    }
}

/// The values that the old item has at the paths that an update reads.
struct StoredValues<'a>(BTreeMap<&'a DocumentPath, EncodedValue<'a>>);

impl<'a> StoredValues<'a> {
    fn of(item: &'a [u8], mut paths: Vec<&'a DocumentPath>) -> Result<Self, CodecError> {
        paths.sort_unstable();
        let mut values = BTreeMap::new();
        locate(item, &paths, |at, value| {
            values.insert(paths[at], value);
            Ok(())
        })?;
        Ok(Self(values))
    }

    fn at(&self, path: &DocumentPath) -> Option<EncodedValue<'a>> {
        self.0.get(path).copied()
    }

    fn decode(&self, path: &DocumentPath) -> Result<Option<AttributeValue>, CodecError> {
        self.at(path).map(EncodedValue::decode).transpose()
    }
}

/// The changes of an update, and what is known of their limits.
#[derive(Default)]
struct Planned<'a> {
    changes: Changes<'a>,
    /// The total size of the values that are set.
    set_bytes: usize,
    /// Whether a name or a set may be invalid. Those of the old item were checked when it was
    /// stored.
    may_be_invalid: bool,
}

impl<'a> Planned<'a> {
    /// Sets a value, and fails early if the values exceed the item size. Otherwise
    /// `SET a1 = l, a2 = l, …` would make a thousand copies of a list before the item is measured.
    fn set(&mut self, path: &'a DocumentPath, value: NewValue<'a>) -> Result<(), UpdateError> {
        self.set_bytes = self.set_bytes.saturating_add(value.size);
        if self.set_bytes > MAX_ITEM_BYTES {
            return Err(UpdateError::ItemTooLarge);
        }
        let has_invalid_name = matches!(path.place(path.steps().len()), Place::Name(name) if !is_valid_name(name));
        self.may_be_invalid |= has_invalid_name || value.may_be_invalid;
        self.changes.add(path, Change::Set(value.bytes))
    }
}

/// An encoded value that an update sets.
struct NewValue<'a> {
    bytes: Cow<'a, [u8]>,
    size: usize,
    may_be_invalid: bool,
}

impl NewValue<'_> {
    fn of(value: &AttributeValue) -> Self {
        Self { bytes: encode_value(value).into(), size: value.size(), may_be_invalid: value.validate_alone().is_err() }
    }
}

impl SetValue {
    fn of<'a>(&'a self, stored: &StoredValues<'a>) -> Result<NewValue<'a>, UpdateFailure> {
        let number = match self {
            Self::Of(operand) => return operand.value(stored),
            Self::Sum(left, right) => left.number(stored)?.checked_add(&right.number(stored)?),
            Self::Difference(left, right) => left.number(stored)?.checked_sub(&right.number(stored)?),
            Self::Appended(first, second) => {
                let (first, second) = (first.value(stored)?, second.value(stored)?);
                let joined = join_lists(&first.bytes, &second.bytes)?.ok_or(UpdateError::OperandType)?;
                return Ok(NewValue {
                    bytes: joined.into(),
                    size: first.size + second.size - DOCUMENT_BYTES,
                    may_be_invalid: first.may_be_invalid || second.may_be_invalid,
                });
            }
        };
        Ok(NewValue::of(&AttributeValue::N(number.map_err(UpdateError::of_number)?)))
    }
}

/// Where the value of an operand is.
enum Origin<'a> {
    Item(EncodedValue<'a>),
    Request(&'a AttributeValue),
}

impl SetOperand {
    fn origin<'a>(&'a self, stored: &StoredValues<'a>) -> Result<Origin<'a>, UpdateError> {
        match (self.first_of.iter().find_map(|path| stored.at(path)), &self.otherwise) {
            (Some(value), _) => Ok(Origin::Item(value)),
            (None, Source::Path(path)) => stored.at(path).map(Origin::Item).ok_or(UpdateError::AttributeMissing),
            (None, Source::Value(value)) => Ok(Origin::Request(value)),
        }
    }

    fn value<'a>(&'a self, stored: &StoredValues<'a>) -> Result<NewValue<'a>, UpdateFailure> {
        match self.origin(stored)? {
            Origin::Request(value) => Ok(NewValue::of(value)),
            Origin::Item(value) => {
                let (bytes, size) = value.measure()?;
                Ok(NewValue { bytes: bytes.into(), size, may_be_invalid: false })
            }
        }
    }

    fn number(&self, stored: &StoredValues<'_>) -> Result<Number, UpdateFailure> {
        let value = match self.origin(stored)? {
            Origin::Request(value) => Some(Cow::Borrowed(value)),
            Origin::Item(value) => value.decode_scalar()?.map(Cow::Owned),
        };
        match value.as_deref() {
            Some(AttributeValue::N(number)) => Ok(*number),
            _ => Err(UpdateError::OperandType.into()),
        }
    }
}

impl Addend {
    /// Adds this to the existing value. A missing value counts as zero or as an empty set.
    fn added_to(&self, found: Option<&AttributeValue>) -> Result<AttributeValue, UpdateError> {
        let Some(found) = found else {
            return Ok(self.clone().into());
        };
        match (self, found) {
            (Self::Number(addend), AttributeValue::N(found)) => {
                found.checked_add(addend).map(AttributeValue::N).map_err(UpdateError::of_number)
            }
            (Self::Members(Members::Texts(more)), AttributeValue::Ss(found)) => {
                Ok(AttributeValue::Ss(union(found, more)))
            }
            (Self::Members(Members::Numbers(more)), AttributeValue::Ns(found)) => {
                Ok(AttributeValue::Ns(union(found, more)))
            }
            (Self::Members(Members::Bytes(more)), AttributeValue::Bs(found)) => {
                Ok(AttributeValue::Bs(union(found, more)))
            }
            _ => Err(UpdateError::OperandType),
        }
    }
}

impl Members {
    /// Returns the change that takes these members out of the existing set. A set that becomes
    /// empty is removed.
    fn taken_from(&self, found: Option<&AttributeValue>) -> Result<Change<'static>, UpdateError> {
        let rest = match (self, found) {
            (_, None) => return Ok(Change::Keep),
            (Self::Texts(less), Some(AttributeValue::Ss(found))) => AttributeValue::Ss(difference(found, less)),
            (Self::Numbers(less), Some(AttributeValue::Ns(found))) => AttributeValue::Ns(difference(found, less)),
            (Self::Bytes(less), Some(AttributeValue::Bs(found))) => AttributeValue::Bs(difference(found, less)),
            _ => return Err(UpdateError::OperandType),
        };
        Ok(if rest.is_empty_set() { Change::Remove } else { Change::Set(encode_value(&rest).into()) })
    }
}

fn union<T: Ord + Clone>(found: &BTreeSet<T>, more: &BTreeSet<T>) -> BTreeSet<T> {
    found.union(more).cloned().collect()
}

fn difference<T: Ord + Clone>(found: &BTreeSet<T>, less: &BTreeSet<T>) -> BTreeSet<T> {
    found.difference(less).cloned().collect()
}

#[cfg(test)]
mod tests;
