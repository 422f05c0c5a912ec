//! Everything that defines a table, as one value.
//!
//! Stored and sent forms keep newer parts beside the schema, because earlier releases could not
//! read a schema that holds them. Code converts to and from those forms only at the edges, so that
//! no path in between can forget a part.

use super::index_key_rules::IndexKeyRules;
use super::schema::{TableId, TableSchema};
use super::table_name::TableName;
use super::table_settings::TableSettings;
use super::vector::VectorIndex;

/// What a table is created from, and what a backup or an archive keeps of it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct TableDefinition {
    pub schema: TableSchema,
    /// The oldest comes first.
    pub vector_indexes: Vec<VectorIndex>,
}

impl TableDefinition {
    /// Defines a table that has nothing but its schema.
    pub const fn of_schema(schema: TableSchema) -> Self {
        Self { schema, vector_indexes: Vec::new() }
    }

    /// Defines a new table like this one.
    pub fn copied_as(self, name: TableName) -> Self {
        Self { schema: TableSchema { name, id: TableId::default(), ..self.schema }, ..self }
    }

    /// Applies the overrides of a restore: other settings, and vector indexes that are left out.
    pub fn apply_overrides(&mut self, settings: Option<&TableSettings>, left_out: &[String]) {
        if let Some(settings) = settings {
            self.schema.settings = settings.clone();
        }
        self.vector_indexes.retain(|index| !left_out.contains(&index.name));
    }

    /// Returns what all indexes require of an item.
    pub fn index_key_rules(&self) -> IndexKeyRules {
        self.schema.index_key_rules().with_vector_indexes(&self.vector_indexes)
    }

    /// Returns the schema with the attributes of the vector indexes among its definitions.
    pub fn schema_with_search_attributes(&self) -> TableSchema {
        let mut schema = self.schema.clone();
        for attribute in self.vector_indexes.iter().flat_map(VectorIndex::search_attributes) {
            if !schema.settings.attributes.contains(attribute) {
                schema.settings.attributes.push(attribute.clone());
            }
        }
        schema
    }
}
