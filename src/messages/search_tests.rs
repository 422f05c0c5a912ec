//! A search finds the same items with and without any index.

use std::collections::BTreeSet;

use bytes::Bytes;
use proptest::prelude::*;

use super::{Access, Condition, EntryPlace, Item, PartitionId, RecordKey, Search, TableSchema, Version};
use crate::dynamo::versions::hlc::HlcTime;
use crate::dynamo::versions::version::{Dot, ReplicaId};
use crate::item::expression::{Comparator, DocumentPath, Test};
use crate::item::{AttributeValue, Billing, FurtherKeys, IndexSchema, KeyAttribute, KeyKind, Projected, SettingChange};

/// `key` is the key of the table.
const ATTRIBUTES: [(&str, KeyKind); 4] = [("key", KeyKind::S), ("s", KeyKind::S), ("n", KeyKind::N), ("b", KeyKind::B)];

/// Empty, short, at the limits of keys and beyond them.
fn text() -> impl Strategy<Value = String> {
    let long = prop::sample::select(vec![1_023, 1_024, 1_025, 2_049]).prop_map(|bytes| "a".repeat(bytes));
    (prop_oneof![3 => Just(String::new()), 1 => long], "[aä]?").prop_map(|(start, end)| start + &end)
}

/// Mostly a value of this type.
fn value(kind: KeyKind) -> impl Strategy<Value = AttributeValue> {
    let kind = prop_oneof![6 => Just(kind), 1 => prop::sample::select(vec![KeyKind::S, KeyKind::N, KeyKind::B])];
    (kind, text(), 0..3_i64).prop_map(|(kind, text, number)| match kind {
        KeyKind::S => AttributeValue::S(text),
        KeyKind::N => AttributeValue::N(number.into()),
        KeyKind::B => AttributeValue::B(text.into()),
    })
}

/// The siblings of one key.
fn record() -> impl Strategy<Value = Vec<Version>> {
    let values = [KeyKind::S, KeyKind::N, KeyKind::B].map(|kind| prop::option::weighted(0.8, value(kind)));
    (text(), prop::collection::vec(values, 1..3)).prop_map(|(key, siblings)| {
        let sibling = |values: [Option<AttributeValue>; 3]| {
            let present = ["s", "n", "b"].into_iter().zip(values).filter_map(|(name, value)| Some((name, value?)));
            let item: Item = present.chain([("key", AttributeValue::S(format!("a{key:.1500}")))]).collect();
            let dot = Dot { replica: ReplicaId { directory: 1, epoch: 1 }, time: HlcTime::default() };
            Version { dot, value: Some(item.to_bytes()), expires_at_ms: None, tenure: 0 }
        };
        siblings.into_iter().map(sibling).collect()
    })
}

/// A test of one attribute. Most are equalities, because only those let an index be used.
fn test_of((name, kind): (&'static str, KeyKind)) -> impl Strategy<Value = Condition> {
    use Comparator::{Equal, Greater, GreaterOrEqual, Less, LessOrEqual, NotEqual};
    let others = prop::sample::select(vec![NotEqual, Less, LessOrEqual, Greater, GreaterOrEqual]);
    (value(kind), value(kind), others, 0..10).prop_map(move |(one, other, comparator, choice)| {
        let path = DocumentPath::attribute(name.to_owned());
        Condition::from(match choice {
            0 => Test::Exists(path),
            1 => Test::BeginsWith { operand: path.into(), prefix: one.into() },
            2 => Test::Between { operand: path.into(), lower: one.into(), upper: other.into() },
            3..=5 => Test::Compare { left: path.into(), comparator, right: one.into() },
            _ => Test::Compare { left: path.into(), comparator: Equal, right: one.into() },
        })
    })
}

fn condition() -> impl Strategy<Value = Condition> {
    let test = || prop::sample::select(&ATTRIBUTES[1..]).prop_flat_map(test_of);
    let part = prop_oneof![8 => test(), 1 => prop::collection::vec(test(), 2).prop_map(Condition::Any)];
    prop::collection::vec(part, 1..4).prop_map(Condition::All)
}

/// The built-in table with indexes of one partition attribute and up to two sort attributes.
fn indexed_table() -> impl Strategy<Value = TableSchema> {
    let keys = prop::sample::subsequence(&ATTRIBUTES[..], 1..4).prop_shuffle();
    prop::collection::vec(keys, 1..5).prop_map(|indexes| {
        let changes = indexes.iter().enumerate().flat_map(|(number, keys)| {
            let (name, names) = (format!("i{number}"), || keys.iter().map(|(name, _)| (*name).to_owned()));
            let (partition_key, sort_key) = (keys[0].0.to_owned(), names().nth(1));
            let (projection, billing) = (Projected::All, Billing::PayPerRequest);
            let index = IndexSchema { name: name.clone(), partition_key, sort_key, projection, billing };
            let attributes = keys.iter().map(|&(name, kind)| KeyAttribute { name: name.to_owned(), kind }).collect();
            let further = FurtherKeys { partition: Vec::new(), sort: names().skip(2).collect() };
            [SettingChange::AddIndex(index, attributes), SettingChange::FurtherKeys(name, further)]
        });
        let settings = TableSchema::kv().configured(&changes.collect::<Vec<_>>()).unwrap();
        TableSchema { settings, ..TableSchema::kv() }
    })
}

/// Reads what the nodes would return for the search, and lists the matches by record.
fn found(search: &Search, records: &[Vec<Version>]) -> Vec<(usize, Item)> {
    let mut found = Vec::new();
    for (number, siblings) in records.iter().enumerate() {
        let places = match (search.access(), &search.index_keys) {
            (Access::Index(_, condition), Some(keys)) => {
                let values = siblings.iter().filter_map(|sibling| sibling.value.as_ref());
                let entries: BTreeSet<Bytes> = values.flat_map(|value| keys.of_stored(value)).collect();
                let record = RecordKey::new(PartitionId(0), "kv", b"any");
                let places = entries.iter().map(|entry| EntryPlace::new(entry, &record));
                places.filter(|place| condition.span().holds(place.as_bytes())).map(Some).collect()
            }
            _ => vec![None],
        };
        for place in places {
            let matches = search.matches(place.as_ref(), siblings.clone()).unwrap();
            found.extend(matches.into_iter().map(|(_, item)| (number, item)));
        }
    }
    found
}

proptest! {
    #[test]
    fn no_index_changes_an_answer(
        table in indexed_table(),
        records in prop::collection::vec(record(), 30),
        conditions in prop::collection::vec((condition(), any::<bool>()), 12),
    ) {
        for (condition, descends) in conditions {
            let (indexed, _) = Search::new(&table, &condition, None, descends);
            let (plain, _) = Search::new(&TableSchema::kv(), &condition, None, descends);
            prop_assert_eq!(found(&indexed, &records), found(&plain, &records), "{:?}", indexed.access());
        }
    }
}
