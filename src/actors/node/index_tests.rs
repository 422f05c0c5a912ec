//! A disk that refuses some batches and takes later ones leaves no wrong entry in an index.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use proptest::prelude::*;
use slipring_dynamo::feature_level::FeatureLevel;
use slipring_dynamo::indexes::entry::IndexOwner;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::ring::PartitionId;
use slipring_dynamo::versions::minter::Ground;
use slipring_dynamo::versions::siblings::Change;
use slipring_item::{
    AttributeValue, Billing, IndexSchema, Item, KeyAttribute, KeyKind, Projected, TableName, TableSchema,
};
use slipring_messages::replica::{Slot, StoredRecord};
use slipring_metadata::{ChangedTables, Command, TableChange};
use slipring_storage::{CommitError, CommitOutcome, Persist, ScanRange, Space, Storage as _};

use super::lookups::load;
use super::node_parts::StorageKey;
use super::record_store::RecordStore;
use super::tests::{HeldDisk, founded_alone, open_records};

#[derive(Clone, Debug)]
enum Step {
    /// Writes an item with this team and note, or deletes it.
    Write(Option<(u8, u8)>),
    /// The disk reports its oldest batch.
    Report { is_refused: bool },
}

fn step() -> impl Strategy<Value = Step> {
    let write = prop::option::weighted(0.8, (0..3_u8, 0..2_u8)).prop_map(Step::Write);
    prop_oneof![write, any::<bool>().prop_map(|is_refused| Step::Report { is_refused })]
}

struct Indexed {
    records: RecordStore,
    disk: Arc<HeldDisk>,
    key: RecordKey,
    owner: IndexOwner,
}

impl Indexed {
    fn new() -> Self {
        let mut table = TableSchema { name: TableName::new("players").unwrap(), ..TableSchema::kv() }.with_leader();
        table.settings.attributes.push(KeyAttribute { name: "team".to_owned(), kind: KeyKind::N });
        table.settings.global_indexes.push(IndexSchema {
            name: "by-team".to_owned(),
            partition_key: "team".to_owned(),
            sort_key: None,
            projection: Projected::All,
            billing: Billing::PayPerRequest,
        });
        let disk = HeldDisk::new();
        let mut records = open_records(1, Arc::new(disk.storage.clone()), &disk);
        let mut metadata = founded_alone();
        let members = vec![NodeId::new("a").unwrap()];
        metadata.apply(1, &Command::RaiseFeatureLevel { level: FeatureLevel::CURRENT, members }).unwrap();
        records.follow(&ChangedTables::between(None, &metadata));
        let before = metadata.clone();
        metadata.apply(2, &Command::ChangeTables(TableChange::Create(table.clone()))).unwrap();
        records.follow(&ChangedTables::between(Some(&before), &metadata));
        records.submit();
        let table = metadata.tables().iter().find(|created| created.name == table.name).unwrap();
        let key = RecordKey::new(PartitionId(0), &table.storage_name(), b"key");
        let owner = IndexOwner { table: table.id.0, index: table.keys_of_indexes()[0].id().0 };
        let mut indexed = Self { records, disk, key, owner };
        indexed.report(false);
        indexed
    }

    fn stored(&self) -> Option<StoredRecord> {
        load(&self.disk.storage, &StorageKey::of(&self.key, &Slot::Own)).unwrap()
    }

    fn write(&mut self, item: Option<(u8, u8)>) {
        let at = StorageKey::of(&self.key, &Slot::Own);
        let latest = self.records.pending().latest(&at).unwrap_or_else(|| self.stored().map(Rc::new));
        let base = self.records.write_base(Ok(latest)).unwrap().record;
        let number = |number: u8| AttributeValue::N(i64::from(number).into());
        let value =
            item.map(|(team, note)| Item::from_iter([("team", number(team)), ("note", number(note))]).to_bytes());
        let ground = Ground { born: base.born, above: base.siblings.latest(), stands_in_for: None, is_sequenced: true };
        let mut siblings = base.siblings.clone();
        let change = Change { value, expires_at_ms: None, leader_epoch: 0 };
        siblings.write(base.siblings.context(), self.records.mint(ground), change);
        self.records.store(at, &base.siblings, StoredRecord { born: base.born, siblings });
        self.records.submit();
    }

    fn report(&mut self, is_refused: bool) {
        let Some((ticket, batch)) = self.disk.batches.lock().extract_if(.., |_| true).next() else { return };
        let full = CommitError::DiskFull { free_bytes: 0, reserve_bytes: 1 };
        let result = if is_refused { Err(full) } else { self.disk.storage.commit(&batch, Persist::Sync) };
        self.records.settle(&CommitOutcome { first: ticket, last: ticket, result });
    }

    /// Returns the entries on the disk, and those that its record should have.
    fn entries(&self) -> [BTreeMap<Bytes, Bytes>; 2] {
        let on_disk = self.disk.storage.scan(Space::Indexes, ScanRange::all(), usize::MAX).unwrap().entries;
        let index = self.records.indexes().index(self.owner).unwrap();
        let expected = self.stored().map(|record| index.entries(&self.key, &record.siblings));
        [on_disk.into_iter().collect(), expected.unwrap_or_default()]
    }
}

#[test]
fn a_record_that_always_has_a_pending_write_repeats_only_the_pending_deletions() {
    let mut indexed = Indexed::new();
    indexed.write(Some((0, 0)));
    for team in 1..20 {
        indexed.write(Some((team, 0)));
        indexed.report(false);
    }
    let batches = indexed.disk.batches.lock();
    let of_index = batches[0].1.writes().iter().filter(|write| write.space() == Space::Indexes);
    assert_eq!(of_index.count(), 3, "one new entry, and the deletions of two writes");
}

proptest! {
    #[test]
    fn the_entries_on_a_disk_are_those_of_its_record_whichever_batches_it_refuses(
        steps in prop::collection::vec(step(), 0..24),
    ) {
        let mut indexed = Indexed::new();
        for step in steps {
            match step {
                Step::Write(item) => indexed.write(item),
                Step::Report { is_refused } => indexed.report(is_refused),
            }
            let [on_disk, expected] = indexed.entries();
            prop_assert!(on_disk.values().all(|value| !value.is_empty()));
            prop_assert_eq!(on_disk, expected);
        }
    }
}
