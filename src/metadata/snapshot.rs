//! The metadata as bytes. Earlier versions refuse additional fields, so the later ones are written
//! only as far as they are in use.

use std::collections::VecDeque;

use bytes::Bytes;
use serde::ser::SerializeStruct as _;
use serde::{Serialize, Serializer};
use slipring_item::TableId;
use xxhash_rust::xxh3::xxh3_64;

use super::state::Metadata;

/// How many fields every version writes.
const FIRST_FIELDS: usize = 9;

impl Metadata {
    /// Returns a hash of the metadata, without the record of recent proposals.
    #[must_use]
    pub fn digest(&self) -> u64 {
        xxh3_64(&Self { recent: VecDeque::new(), ..self.clone() }.to_bytes())
    }

    /// Serializes the metadata for a snapshot.
    #[must_use]
    pub fn to_bytes(&self) -> Bytes {
        Bytes::from(rmp_serde::to_vec(self).expect("metadata is plain data"))
    }

    /// The inverse of [`to_bytes`](Self::to_bytes); `None` where the bytes are not metadata.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        rmp_serde::from_slice(bytes).ok()
    }
}

impl Serialize for Metadata {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self {
            revision,
            defaults,
            members,
            topology,
            staged,
            staged_at,
            tables,
            next_table,
            recent,
            feature_level,
            vector_indexes,
            settings,
            shard_places,
            former,
            dropped_tables,
            backups,
            first_table_of_level_7,
            purges,
        } = self;
        let in_use = [
            !feature_level.is_base(),
            !vector_indexes.is_empty(),
            !settings.is_empty(),
            !shard_places.is_empty(),
            !former.is_empty(),
            !dropped_tables.is_empty(),
            !backups.is_empty(),
            *first_table_of_level_7 != TableId::default(),
            !purges.is_empty(),
        ];
        let later_fields = in_use.iter().rposition(|is_used| *is_used).map_or(0, |last| last + 1);
        let mut fields = serializer.serialize_struct("Metadata", FIRST_FIELDS + later_fields)?;
        fields.serialize_field("epoch", revision)?;
        fields.serialize_field("defaults", defaults)?;
        fields.serialize_field("members", members)?;
        fields.serialize_field("topology", topology.as_ref())?;
        fields.serialize_field("staged", staged)?;
        fields.serialize_field("staged_at", staged_at)?;
        fields.serialize_field("tables", tables)?;
        fields.serialize_field("next_table", next_table)?;
        fields.serialize_field("recent", recent)?;
        if later_fields > 0 {
            fields.serialize_field("feature_level", feature_level)?;
        }
        if later_fields > 1 {
            fields.serialize_field("vector_indexes", vector_indexes)?;
        }
        if later_fields > 2 {
            fields.serialize_field("settings", settings)?;
        }
        if later_fields > 3 {
            fields.serialize_field("shard_places", shard_places)?;
        }
        if later_fields > 4 {
            fields.serialize_field("former", former)?;
        }
        if later_fields > 5 {
            fields.serialize_field("dropped_tables", dropped_tables)?;
        }
        if later_fields > 6 {
            fields.serialize_field("backups", backups)?;
        }
        if later_fields > 7 {
            fields.serialize_field("first_table_of_level_7", first_table_of_level_7)?;
        }
        if later_fields > 8 {
            fields.serialize_field("purges", purges)?;
        }
        fields.end()
    }
}

#[cfg(test)]
mod tests {
    use serde::de::IgnoredAny;
    use slipring_dynamo::feature_level::FeatureLevel;
    use slipring_item::VectorIndex;
    use slipring_item::vector::Distance;

    use super::*;
    use crate::tests::founded;
    use crate::{Command, CommandError};

    fn change(value: Option<u64>) -> Command {
        Command::ChangeSetting { name: "of.a_later_version".to_owned(), value }
    }

    /// Checks that the metadata is read back, and returns how many fields it has written.
    fn written_fields(metadata: &Metadata) -> usize {
        let bytes = metadata.to_bytes();
        assert_eq!(Metadata::from_bytes(&bytes).as_ref(), Some(metadata));
        rmp_serde::from_slice::<Vec<IgnoredAny>>(&bytes).unwrap().len()
    }

    #[test]
    fn a_snapshot_has_the_fields_of_the_last_release_while_nothing_is_set() {
        assert_eq!(written_fields(&founded()), 9);
        let plain = founded().with_feature_level(FeatureLevel::CLUSTER_SETTINGS);
        let mut with_index = plain.clone();
        let index = VectorIndex::new("near".to_owned(), "v".to_owned(), 2, Distance::Cosine);
        with_index.vector_indexes.set(TableId::BUILT_IN, vec![index]);
        for (mut metadata, released_fields) in [(plain, 10), (with_index, 11)] {
            assert_eq!(written_fields(&metadata), released_fields);
            assert_eq!(metadata.apply(1, &change(Some(7))), Ok(2));
            assert_eq!(written_fields(&metadata), 12);
            assert_eq!(metadata.apply(2, &change(Some(7))), Ok(2), "the same value is no change");
            assert_eq!(metadata.apply(3, &change(None)), Ok(3));
            assert_eq!(written_fields(&metadata), released_fields);
        }
    }

    #[test]
    fn a_snapshot_of_the_current_level_has_more_fields_than_a_short_array_holds() {
        assert_eq!(written_fields(&founded().with_feature_level(FeatureLevel::CURRENT)), 17);
    }

    #[test]
    fn nothing_is_set_while_a_member_may_be_unable_to_read_it() {
        let mut metadata = founded().with_feature_level(FeatureLevel::TABLE_FENCES);
        assert_eq!(metadata.apply(1, &change(Some(7))), Err(CommandError::UpgradeNeeded { needed: 6, present: 5 }));
        assert_eq!(written_fields(&metadata), 10);
    }
}
