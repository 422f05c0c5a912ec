//! How commands add and drop the vector indexes of a table.

use slipring_dynamo::feature_level::FeatureLevel;
use slipring_item::{SettingError, TableName, VectorIndex};

use super::command_error::CommandError;
use super::state::{Metadata, check_vector_indexes};

impl Metadata {
    pub(super) fn add_vector_index(&mut self, table: &TableName, index: &VectorIndex) -> Result<bool, CommandError> {
        self.check_level(FeatureLevel::FAILURE_RECOVERY)?;
        let schema = &self.tables[self.existing(table)?];
        let mut indexes = self.vector_indexes.of(schema.id).to_vec();
        if schema.settings.index(&index.name).is_some() || indexes.iter().any(|known| known.name == index.name) {
            let reason = SettingError::IndexExists { index: index.name.clone() };
            return Err(CommandError::Setting { table: table.clone(), reason });
        }
        indexes.push(index.clone());
        check_vector_indexes(schema, &indexes)?;
        self.vector_indexes.set(schema.id, indexes);
        Ok(true)
    }

    pub(super) fn drop_vector_index(&mut self, table: &TableName, name: &str) -> Result<bool, CommandError> {
        let id = self.tables[self.existing(table)?].id;
        if self.vector_indexes.named(id, name).is_none() {
            let reason = SettingError::NoSuchIndex { index: name.to_owned() };
            return Err(CommandError::Setting { table: table.clone(), reason });
        }
        let others = self.vector_indexes.of(id).iter().filter(|index| index.name != name).cloned().collect();
        self.vector_indexes.set(id, others);
        Ok(true)
    }
}
