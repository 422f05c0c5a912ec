//! The definitions of vector indexes. They are kept beside the schemas of their tables, because
//! earlier clients could not read a schema that holds them.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::distance::Distance;
use super::layout::VectorLayout;
use super::values::{elements, floats_of, rounded};
use crate::codec::CodecError;
use crate::expression::Projection;
use crate::key_attribute::KeyAttribute;
use crate::schema::{Conflict, MAX_KEY_NAME_BYTES, TableId, TableSchema};
use crate::table_settings::{Billing, Projected};
use crate::value::Item;

/// DynamoDB's limits on the dimensions of a vector, the indexes of a table, and their filters.
pub const DIMENSIONS_MAX: u16 = 4_096;
pub const INDEXES_MAX: usize = 5;
const FILTERS_MAX: usize = 18;

/// An index that finds the items whose vectors are nearest to a given one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct VectorIndex {
    /// The name, which no other index of the table has.
    pub name: String,
    /// The attribute that holds an item's vector, as a list of numbers.
    pub attribute: String,
    /// The length of that list.
    pub dimensions: u16,
    /// How two vectors are compared.
    pub distance: Distance,
    /// The attributes that a search can return.
    pub projection: Projected,
    /// The `HASH` attribute. A search names one of its values, and reads only those items.
    pub partition_key: Option<KeyAttribute>,
    /// The other attributes that the condition of a search can use.
    pub filters: Vec<KeyAttribute>,
}

impl VectorIndex {
    /// Returns an index over all items, which projects all attributes.
    #[must_use]
    pub fn new(name: String, attribute: String, dimensions: u16, distance: Distance) -> Self {
        let (projection, partition_key, filters) = (Projected::All, None, Vec::new());
        Self { name, attribute, dimensions, distance, projection, partition_key, filters }
    }

    /// Returns the attributes of DynamoDB's `SearchSchema`.
    pub fn search_attributes(&self) -> impl Iterator<Item = &KeyAttribute> {
        self.partition_key.iter().chain(&self.filters)
    }

    pub fn layout(&self) -> VectorLayout {
        VectorLayout {
            attribute: self.attribute.clone(),
            dimensions: self.dimensions,
            partition_key: self.partition_key.clone(),
            filters: self.filters.clone(),
        }
    }

    /// Whether an entry has this attribute beside its vector.
    #[doc(hidden)]
    pub fn projects(&self, table: &TableSchema, name: &str) -> bool {
        let mut keys = [&table.partition_key].into_iter().chain(&table.sort_key).chain(self.search_attributes());
        match &self.projection {
            _ if name == self.attribute => false,
            Projected::All => true,
            Projected::Include(names) if names.iter().any(|included| included == name) => true,
            Projected::Include(_) | Projected::KeysOnly => keys.any(|key| key.name == name),
        }
    }

    /// Returns what a search shows of an encoded item. The vector is left out unless `wanted` names
    /// it, and is then rounded as in the index.
    pub fn shown(&self, table: &TableSchema, item: &[u8], wanted: Option<&Projection>) -> Result<Bytes, CodecError> {
        let others = Item::select_encoded(item, |name| self.projects(table, name))?;
        let Some(wanted) = wanted else { return Ok(others) };
        if wanted.paths().iter().all(|path| path.root() != self.attribute) {
            return wanted.apply_to_encoded(&others);
        }
        let mut whole = Item::from_bytes(&others)?;
        if let Some(vector) = Item::attribute_of_encoded(item, &self.attribute)? {
            whole.insert(self.attribute.clone(), rounded(vector));
        }
        wanted.apply_to_encoded(&whole.to_bytes())
    }
}

/// Returns the vector that an item has for an index, if it is valid.
pub fn vector_in(item: &Item, index: &VectorIndex) -> Option<Vec<f32>> {
    elements(item.get(&index.attribute)?, index.dimensions).and_then(floats_of).ok()
}

/// The vector indexes of all tables.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct VectorIndexes(BTreeMap<TableId, Vec<VectorIndex>>);

impl VectorIndexes {
    /// Returns those of one table, the oldest first.
    #[must_use]
    pub fn of(&self, table: TableId) -> &[VectorIndex] {
        self.0.get(&table).map_or(&[], Vec::as_slice)
    }

    pub fn named(&self, table: TableId, name: &str) -> Option<&VectorIndex> {
        self.of(table).iter().find(|index| index.name == name)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn set(&mut self, table: TableId, indexes: Vec<VectorIndex>) {
        if indexes.is_empty() {
            self.0.remove(&table);
        } else {
            self.0.insert(table, indexes);
        }
    }
}

/// Why a table cannot have some vector indexes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DefinitionError {
    #[error("A table that keeps siblings cannot have a vector index")]
    Siblings,
    #[error("A table with a vector index must have the BillingMode PAY_PER_REQUEST")]
    Provisioned,
    #[error("A table can have at most {INDEXES_MAX} vector indexes")]
    TooMany,
    #[error("Duplicate index name: {0}")]
    DuplicateName(String),
    #[error("The name of a vector index or of its attributes must have 1 to {MAX_KEY_NAME_BYTES} bytes")]
    NameLength,
    #[error("A vector must have 1 to {DIMENSIONS_MAX} dimensions, not {0}")]
    Dimensions(u16),
    #[error("Vector indexes on the attribute {0} must have the same dimensions")]
    OtherDimensions(String),
    #[error("A vector index can have at most {FILTERS_MAX} inline filters")]
    TooManyFilters,
    #[error("The search schema names the attribute {0} twice")]
    DuplicateAttribute(String),
    #[error("The attribute {0} cannot have two types in the keys and indexes of one table")]
    TwoTypes(String),
    #[error("The attribute {0} cannot both hold a vector and be a key or a filter")]
    VectorIsKey(String),
}

/// Checks that a table can have all of these indexes together.
pub fn check_definitions(table: &TableSchema, indexes: &[VectorIndex]) -> Result<(), DefinitionError> {
    match indexes.len() {
        0 => return Ok(()),
        _ if table.conflict == Conflict::Siblings => return Err(DefinitionError::Siblings),
        _ if table.settings.billing != Billing::PayPerRequest => return Err(DefinitionError::Provisioned),
        count if count > INDEXES_MAX => return Err(DefinitionError::TooMany),
        _ => {}
    }
    let of_table = table.settings.attributes.iter().chain([&table.partition_key]).chain(&table.sort_key);
    let mut types = BTreeMap::new();
    for KeyAttribute { name, kind } in of_table.chain(indexes.iter().flat_map(VectorIndex::search_attributes)) {
        if types.insert(name, kind).is_some_and(|other| other != kind) {
            return Err(DefinitionError::TwoTypes(name.clone()));
        }
    }
    for (at, index) in indexes.iter().enumerate() {
        check_alone(index)?;
        let earlier = &indexes[..at];
        if table.settings.index(&index.name).is_some() || earlier.iter().any(|other| other.name == index.name) {
            return Err(DefinitionError::DuplicateName(index.name.clone()));
        }
        if earlier.iter().any(|other| other.attribute == index.attribute && other.dimensions != index.dimensions) {
            return Err(DefinitionError::OtherDimensions(index.attribute.clone()));
        }
        if types.contains_key(&index.attribute) {
            return Err(DefinitionError::VectorIsKey(index.attribute.clone()));
        }
    }
    Ok(())
}

fn check_alone(index: &VectorIndex) -> Result<(), DefinitionError> {
    let mut names = [&index.name, &index.attribute].into_iter().chain(index.search_attributes().map(|it| &it.name));
    if names.any(|name| !(1..=MAX_KEY_NAME_BYTES).contains(&name.len())) {
        return Err(DefinitionError::NameLength);
    }
    if !(1..=DIMENSIONS_MAX).contains(&index.dimensions) {
        return Err(DefinitionError::Dimensions(index.dimensions));
    }
    if index.filters.len() > FILTERS_MAX {
        return Err(DefinitionError::TooManyFilters);
    }
    let mut seen = BTreeSet::new();
    match index.search_attributes().find(|attribute| !seen.insert(&attribute.name)) {
        Some(attribute) => Err(DefinitionError::DuplicateAttribute(attribute.name.clone())),
        None => Ok(()),
    }
}
