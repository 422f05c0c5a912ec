//! The messages with which one replica filters and projects.

use std::sync::Arc;

use bytes::Bytes;
use slipring_dynamo::indexes::entry::EntryPlace;
use slipring_dynamo::key_range::KeyRange;
use slipring_dynamo::leaders::log::{Ballot, Position};
use slipring_dynamo::record_key::RecordKey;
use slipring_dynamo::ring::PartitionId;
use slipring_dynamo::versions::siblings::Siblings;
use slipring_item::expression::{Condition, DocumentPath, Projection};
use slipring_item::{IndexKeys, KeyAttribute, KeyKind};
use slipring_messages::TraceId;
use slipring_messages::filtered::{BoundedPushdown, FilterIndex, FilterRanges, FilterTerms, SurveyPartitions};
use slipring_messages::index::{IndexSlice, ReadIndex, ReadIndexError};
use slipring_messages::pushdown::{Filtered, IndexLens, IndexSegment, Meter, Metered, Pushdown, Shows, Sum, Verdict};
use slipring_messages::replica::{ReadReplicaError, ScanRanges, ScanSlice};

use super::Records;

const TABLE: &str = "orders#4";
const PARTITION: PartitionId = PartitionId(17);
const END: Position = Position { ballot: Ballot { fence: 3, attempt: 1 }, index: 12 };

fn keys() -> IndexKeys {
    IndexKeys { partition: vec![KeyAttribute { name: "city".to_owned(), kind: KeyKind::S }], sort: Vec::new() }
}

fn terms(shows: Shows) -> FilterTerms {
    terms_with(shows, None, None)
}

fn terms_with(shows: Shows, segment: Option<IndexSegment>, meter: Option<Meter>) -> FilterTerms {
    let index = IndexLens { keys: keys(), projected: Some(["city".to_owned()].into()), is_local: true, segment };
    let pushdown = Pushdown {
        filter: Some(Condition::from_plain_text("n = 7").expect("it is valid")),
        shows,
        index: Some(index),
        meter,
    };
    let bounded = BoundedPushdown { pushdown: Arc::new(pushdown), max_size: 1 << 20, summable: 0 };
    FilterTerms { bounded, now_ms: 1_000, log_ends: vec![(PARTITION, END)] }
}

pub fn operations(records: &mut Records) {
    let (trace, epoch, table) = (TraceId(7), 3, TABLE.to_owned());
    let key = RecordKey::new(PARTITION, TABLE, b"k");
    let evaluated =
        Verdict::Evaluated { size: 9, shown: Some("item".into()), index_key: Some(Bytes::from("Oslo")), metered: None };
    let judged = [Verdict::Hidden, evaluated, Verdict::Versions(Vec::new())].map(Filtered::Judged);
    let all: Vec<Filtered> = judged.into_iter().chain([Filtered::Gone, Siblings::default().into()]).collect();

    let ranges = vec![(PARTITION, KeyRange::default())];
    let scan =
        ScanRanges { trace, epoch, table: table.clone(), ranges, limit: 300, max_bytes: 4096, is_consistent: true };
    let parts = Shows::Parts(Projection::new(vec![DocumentPath::attribute("city")]));
    let found = all.iter().map(|record| (key.clone(), record.clone())).collect();
    let slice = ScanSlice { records: found, covers_up_to: Some(key.clone()), has_gaps: false };
    records.operation(
        &FilterRanges { scan: scan.clone(), terms: terms(parts) },
        &vec![slice],
        &[ReadReplicaError::Unfilled],
    );
    for (name, shows) in [("whole", Shows::Whole), ("count", Shows::Nothing), ("versions", Shows::Versions)] {
        records.another(name, &FilterRanges { scan: scan.clone(), terms: terms(shows) });
    }

    let mut summing = FilterRanges { scan: scan.clone(), terms: terms(Shows::Nothing) };
    summing.terms.bounded.summable = 250;
    records.another("sums", &summing);
    let sum = Filtered::Judged(Verdict::Summed(Sum { items: 40, passed: 3, size: 900 }));
    records.another_answer(
        &summing,
        "summed",
        &vec![ScanSlice { records: vec![(key.clone(), sum)], ..ScanSlice::default() }],
    );

    let (partitions, range) = ([PARTITION].into_iter().collect(), KeyRange::default());
    let read = ReadIndex {
        trace,
        epoch,
        table: table.clone(),
        index: keys().id(),
        partitions,
        range,
        limit: 20,
        may_lag: false,
    };
    let slice = IndexSlice { found: vec![(EntryPlace::new(b"Oslo", &key), Filtered::Gone)], ..IndexSlice::default() };
    let filter = FilterIndex { read: read.clone(), terms: terms(Shows::Projected) };
    records.operation(&filter, &slice, &[ReadIndexError::Building]);
    let segment = Some(IndexSegment { number: 2, of: 5 });
    let meter = Some(Meter { entry: Some(["city".to_owned()].into()), vectors: [("v".to_owned(), 3)].into() });
    for (name, segment, meter) in [("segment", segment, None), ("meter", None, meter.clone()), ("both", segment, meter)]
    {
        records.another(name, &FilterIndex { read: read.clone(), terms: terms_with(Shows::Whole, segment, meter) });
    }
    let metered = Some(Metered { read: 4, fetched: 9 });
    let verdict = Filtered::Judged(Verdict::Evaluated { size: 9, shown: None, index_key: None, metered });
    let slice = IndexSlice { found: vec![(EntryPlace::new(b"Oslo", &key), verdict)], ..IndexSlice::default() };
    records.another_answer(&filter, "metered", &slice);

    let survey = SurveyPartitions { trace, epoch, table, partitions: [PARTITION].into_iter().collect() };
    records.operation(&survey, &vec![(PARTITION, END)], &[ReadReplicaError::Unfilled]);
}
