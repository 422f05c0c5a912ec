//! Logs feed a shard while both sides fail, and readers page through what is stored.

use std::collections::BTreeMap;

use bytes::Bytes;
use proptest::prelude::*;
use slipring_item::{ChangeKind, Intent, ItemChange, TableId};

use super::block::{Block, Head, Stored};
use super::page::{Absence, Filling, StreamPage};
use super::periods::{Division, Periods};
use super::retention::Retention;
use super::shard::Shard;
use crate::leaders::feed::Feed;
use crate::leaders::log::{Ballot, Captured, Entry, PartitionLog};
use crate::leaders::packed_change::PackedChange;
use crate::record_key::RecordKey;
use crate::ring::PartitionId;
use crate::versions::siblings::Siblings;

const STREAM: TableId = TableId(2);
const PARTITIONS: usize = 3;

/// What a shard has on its replicas.
#[derive(Default)]
struct Disk {
    head: Head,
    blocks: BTreeMap<u64, Block>,
}

impl Disk {
    fn load(&self) -> Shard {
        Shard::load(self.head.clone(), self.blocks.range(self.head.next..).map(|(_, block)| block))
    }

    fn page(&self, from: u64, limit: u32) -> Result<StreamPage, Absence> {
        let mut page = Filling::new(from, limit);
        self.blocks.range(from..).for_each(|(_, block)| page.add(block.clone()));
        page.into_records().or_else(|empty| empty.explain(&self.head))
    }

    fn trim(&mut self, shard: &mut Shard, retention: Retention, now_ms: u64) {
        while shard.needs_trim(retention, now_ms) {
            let oldest: Vec<Block> =
                self.blocks.range(shard.head().swept..).map(|(_, it)| it.clone()).take(2).collect();
            let due = &oldest[..shard.trim(&oldest, retention, now_ms)];
            self.head = shard.checkpoint();
            due.iter().for_each(|block| drop(self.blocks.remove(&block.number())));
            shard.swept(due);
        }
    }
}

/// The leader of one partition, whose changes are numbered by their old images.
#[derive(Default)]
struct Source {
    log: PartitionLog,
    feed: Feed,
    ballot: Ballot,
    changes: u32,
}

impl Source {
    fn write(&mut self, partition: usize, changes: u32, bytes: usize) {
        let change = |number: u32| ItemChange {
            kind: ChangeKind::Modify,
            old: Some(Bytes::copy_from_slice(&number.to_be_bytes())),
            new: Some(vec![0; bytes].into()),
        };
        let captured = Captured::new(
            STREAM,
            (self.changes..self.changes + changes).map(change).map(PackedChange::whole).collect(),
            None,
        );
        let write = Some((RecordKey::new(PartitionId(0), "t#1", &[partition as u8]), Siblings::default()));
        let position = self.log.push(Entry { ballot: self.ballot, write, captured });
        self.log.commit(position.index);
        self.changes += changes;
    }

    fn trim(&mut self) {
        let trimmable = self.feed.trimmable(&self.log);
        self.log.release(trimmable);
        self.log.apply(|_, _| true);
        self.log.trim();
    }
}

#[derive(Clone, Debug)]
enum Event {
    Write {
        changes: u32,
        bytes: usize,
    },
    Trim,
    NewLeader,
    /// The shard's leader fails after storing this many blocks, or else its reply may be lost.
    Feed {
        fails_after: usize,
        is_answered: bool,
    },
    Checkpoint,
}

fn event() -> impl Strategy<Value = (usize, Event)> {
    let bytes = prop_oneof![9 => 0..10_usize, 1 => Just(150_000)];
    let event = prop_oneof![
        4 => (0..3_u32, bytes).prop_map(|(changes, bytes)| Event::Write { changes, bytes }),
        2 => Just(Event::Trim),
        1 => Just(Event::NewLeader),
        3 => (0..4_usize, any::<bool>()).prop_map(|(fails_after, is_answered)| Event::Feed { fails_after, is_answered }),
        1 => Just(Event::Checkpoint),
    ];
    (0..PARTITIONS, event)
}

struct World {
    sources: [Source; PARTITIONS],
    shard: Shard,
    disk: Disk,
    now_ms: u64,
}

impl World {
    fn after(events: Vec<(usize, Event)>) -> Self {
        let disk = Disk::default();
        let mut world = Self { sources: Default::default(), shard: disk.load(), disk, now_ms: 0 };
        events.into_iter().for_each(|(at, event)| world.apply(at, event));
        while let Some(at) = world.sources.iter().position(|source| !source.feed.is_drained(&source.log, STREAM)) {
            world.apply(at, Event::Feed { fails_after: usize::MAX, is_answered: true });
        }
        world
    }

    fn apply(&mut self, at: usize, event: Event) {
        let source = &mut self.sources[at];
        self.now_ms += 1;
        match event {
            Event::Write { changes, bytes } => source.write(at, changes, bytes),
            Event::Trim => source.trim(),
            Event::NewLeader => (source.feed, source.ballot.attempt) = (Feed::default(), source.ballot.attempt + 1),
            Event::Checkpoint => self.disk.head = self.shard.checkpoint(),
            Event::Feed { fails_after, is_answered } => {
                let Some((_, entries)) = source.feed.due(&source.log, source.log.committed()) else { return };
                let fed = entries.iter().map(|entry| (PartitionId(at as u32), entry));
                let blocks = std::iter::from_fn(|| self.shard.next_block(fed.clone(), self.now_ms));
                let blocks: Vec<Block> = blocks.collect();
                let is_stored = blocks.len() <= fails_after;
                self.disk.blocks.extend(blocks.into_iter().take(fails_after).map(|block| (block.number(), block)));
                if !is_stored {
                    self.shard = self.disk.load();
                }
                match entries.last().filter(|_| is_stored && is_answered) {
                    Some(last) => source.feed.acknowledged(&source.log, last.position),
                    None => source.feed.failed(),
                }
                (0..source.feed.failures()).for_each(|_| source.feed.tick());
            }
        }
    }
}

proptest! {
    #[test]
    fn each_change_is_read_once_and_in_order(events in prop::collection::vec(event(), 0..80), limit in 1..9_u32) {
        let mut world = World::after(events);
        let (mut next, mut seen) = (1, [0_u32; PARTITIONS]);
        while let Some(page) = Some(world.disk.page(next, limit).unwrap()).filter(|page| !page.records.is_empty()) {
            prop_assert!(page.records.len() <= limit as usize);
            prop_assert!(page.records.iter().map(|record| record.change.bytes()).sum::<usize>() <= 1_000_000);
            for record in page.records {
                let count = &mut seen[usize::from(record.key[0])];
                prop_assert_eq!((record.number, record.change.old.unwrap().to_vec()), (next, count.to_be_bytes().to_vec()));
                (next, *count) = (next + 1, *count + 1);
            }
            prop_assert_eq!(page.next, next);
        }
        prop_assert_eq!(seen, world.sources.each_ref().map(|source| source.changes));
        for source in &mut world.sources {
            source.trim();
            prop_assert!(source.log.is_empty());
        }
    }

    #[test]
    fn trimming_keeps_the_newest_records_within_both_bounds(
        events in prop::collection::vec(event(), 0..80),
        max_age_ms in 1..100_u64,
        max_bytes in 500..500_000_u64,
    ) {
        let World { mut shard, mut disk, now_ms, .. } = World::after(events);
        let (before, next) = (disk.blocks.clone(), shard.head().next);
        disk.trim(&mut shard, Retention { max_age_ms, max_bytes }, now_ms);
        let bytes = |from: u64| before.range(from..).map(|(_, block)| block.bytes() as u64).sum::<u64>();
        let head = disk.load().head().clone();
        prop_assert_eq!((head.next, head.bytes()), (next, bytes(head.first)));
        prop_assert!(head.bytes() <= max_bytes && disk.blocks.iter().eq(before.range(head.first..)));
        prop_assert!(disk.blocks.values().all(|block| now_ms - block.at_ms < max_age_ms));
        if let Some((_, last)) = before.range(..head.first).next_back() {
            prop_assert!(now_ms - last.at_ms >= max_age_ms || bytes(last.first) > max_bytes - max_bytes / 16);
            prop_assert_eq!(disk.page(last.number(), 1), Err(Absence::Trimmed { first: head.first }));
        }
        prop_assert!(disk.page(head.first, 1).is_ok());
    }

    /// The clock jumps in both directions.
    #[test]
    fn periods_form_a_chain_that_holds_every_kept_record(
        steps in prop::collection::vec((0..3_u64, 0..3_u64, 0..100_u64), 0..40),
    ) {
        let (division, retention) =
            (Division { created_ms: 50, lifetime_ms: Some(10) }, Retention { max_age_ms: 20, max_bytes: 0 });
        let (mut periods, mut first_kept, mut next) = (Periods::default(), 1, 1);
        for (written, trimmed, now_ms) in steps {
            next += written;
            first_kept = next.min(first_kept + trimmed);
            let before = periods.list(50, None);
            let has_closed = periods.close(next, 0, division, now_ms);
            prop_assert_eq!(periods.list(50, None).len(), before.len() + usize::from(has_closed));
            periods.forget(first_kept, retention, now_ms);
            let listed = periods.list(50, None);
            prop_assert!(listed[0].first <= first_kept && listed[listed.len() - 1].end.is_none());
            for [parent, child] in listed.array_windows() {
                prop_assert!(parent.first < child.first && parent.id_ms < child.id_ms);
                prop_assert_eq!((parent.end, Some(parent.id_ms)), (Some(child.first), child.parent_id_ms));
            }
        }
    }
}

fn three_blocks() -> World {
    let once = [Event::Write { changes: 2, bytes: 1 }, Event::Feed { fails_after: 1, is_answered: true }];
    World::after(once.iter().cycle().take(6).map(|event| (0, event.clone())).collect())
}

#[test]
fn a_page_never_jumps_over_a_missing_block() {
    let mut disk = three_blocks().disk;
    disk.blocks.remove(&4);
    assert_eq!(disk.page(1, 10).map(|page| page.next), Ok(3));
    assert_eq!(disk.page(3, 10), Err(Absence::Missing { before: 5 }));
}

#[test]
fn trimming_steps_over_a_lost_block() {
    let World { mut shard, mut disk, .. } = three_blocks();
    disk.blocks.remove(&2);
    let max_bytes = shard.head().bytes() - 1;
    disk.trim(&mut shard, Retention { max_age_ms: u64::MAX, max_bytes }, 0);
    assert_eq!((disk.head.first, disk.blocks.len()), (3, 2));
}

#[test]
fn only_an_empty_page_ends_a_shard() {
    let World { mut shard, mut disk, .. } = three_blocks();
    shard.end(7);
    disk.head = shard.checkpoint();
    assert_eq!([6, 7].map(|from| disk.page(from, 10).unwrap().has_ended), [false, true]);
}

#[test]
fn what_is_stored_is_read_back_and_is_no_intent() {
    let World { mut shard, disk, .. } = three_blocks();
    for stored in [Stored::Head(shard.checkpoint()), Stored::Block(disk.blocks[&2].clone())] {
        assert!(!Intent::is_one(&stored.to_bytes()));
        assert_eq!(Stored::from_bytes(&stored.to_bytes()), Some(stored));
    }
}

#[test]
fn a_lost_block_counts_as_trimmed_and_earlier_ones_stay_readable() {
    let World { mut shard, mut disk, .. } = three_blocks();
    disk.blocks.remove(&4);
    assert!(shard.note_loss(5));
    disk.head = shard.checkpoint();
    assert_eq!(disk.page(1, 10).map(|page| page.next), Ok(3));
    assert_eq!(disk.page(3, 10), Err(Absence::Trimmed { first: 5 }));
}

#[test]
fn only_the_place_after_the_last_surviving_record_leads_into_a_new_timeline() {
    let World { mut shard, .. } = three_blocks();
    let division = Division { created_ms: 0, lifetime_ms: None };
    assert_eq!([1_000, 1_000, 5_000].map(|timeline| shard.enter_timeline(timeline, division, 9)), [true, false, true]);
    let stored = Stored::from_bytes(&Stored::Head(shard.checkpoint()).to_bytes());
    let Some(Stored::Head(head)) = stored else { panic!("{stored:?}") };
    assert_eq!([7, 8, 1_000, 1_001].map(|place| head.gaps.is_undone(place)), [false, true, false, true]);
    assert_eq!([2, 7].map(|place| head.gaps.run_from(place)), [2..7, 5_000..u64::MAX]);
    assert_eq!((head.end(), head.gaps.count(head.first..head.next)), (7, 6));
}

#[test]
fn where_periods_close_a_new_timeline_begins_with_a_new_one() {
    let World { mut shard, .. } = three_blocks();
    shard.enter_timeline(5_000_000, Division { created_ms: 0, lifetime_ms: Some(1_000) }, 9);
    let periods = shard.head().periods.list(0, None);
    assert_eq!(Vec::from_iter(periods.iter().map(|period| (period.number, period.end))), [(0, Some(7)), (5, None)]);
}

/// A disk that was rolled back unnoticed can bring back a block whose numbers were used again.
#[test]
fn trimming_a_block_that_overlaps_a_kept_one_sweeps_no_further_than_that() {
    let block = |numbers: std::ops::Range<u64>, at_ms| {
        let change = PackedChange::whole(ItemChange { kind: ChangeKind::Remove, old: None, new: None });
        let records = numbers.clone().map(|_| (Bytes::new(), change.clone())).collect();
        Block { first: numbers.start, offset: 0, at_ms, taken: BTreeMap::new(), records }
    };
    let (first, stale, kept) = (block(1..5, 0), block(1..10, 0), block(5..15, 100));
    let mut shard = Shard::load(Head::default(), [&first, &kept]);
    let oldest = [first, stale, kept];
    let due = shard.trim(&oldest, Retention { max_age_ms: 50, max_bytes: u64::MAX }, 100);
    shard.swept(&oldest[..due]);
    assert_eq!((due, shard.head().swept, shard.head().first), (2, 5, 5));
}
