//! The trees of a node's shard, and how they get to the disk in the same batch as the records that
//! they stand for.
//!
//! ```text
//!  tree/log/GENERATION/SHARD/SLOT   the leaves that one batch has changed, as they are after it;
//!                                   one such write per batch, not per record
//!  tree/page/PARTITION              all leaves of a partition, as they are after the batch with
//!                                   this number
//!  tree/whole  (GENERATION)         since this life a partition without a page has no records
//!  tree/off    (GENERATION)         up to this life records were written without their trees,
//!                                   so nothing older counts
//! ```
//!
//! A write of its own for each leaf would cost every put one more insertion into the engine. So a
//! batch writes the leaves that it changes as one value, into one of a ring of slots in turn.
//! Before a slot is written again, the partitions that it still speaks for get a page.
//! [`recover`](super::tree_recovery::recover) puts pages and slots together.
//!
//! The values are absolute, and batches follow each other without waiting. If a batch is refused
//! and a later one is taken, that one's leaves count records that are not there. The shard learns
//! of it a moment later and writes those leaves anew; `settled` tells a recovery in between that it
//! must not believe what it sees: the batches after `settled` count only if none of them is
//! missing.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;

use super::merkle::{Digest, LEAVES, Tree, leaf_of};
use super::tree_recovery::{LOG_PREFIX, OFF_KEY, PAGE_PREFIX, Recovered, WHOLE_KEY};
use crate::dynamo::ring::PartitionId;

/// What all of it begins with in the metadata.
pub const TREE_PREFIX: &[u8] = b"tree/";

/// Batches whose leaves are kept before their slots are used again: what a start reads, at most,
/// beside the pages.
///
/// More than there are ever batches on their way: of one that is overwritten before it is settled
/// it would be unknown whether it was taken.
pub const SLOTS: u64 = 16_384;

/// Pages that one batch carries, as long as that suffices: with it all 16,384 partitions a ring may
/// have get theirs in time.
const PAGES_PER_BATCH: usize = 8;

/// Put this value there, or (`None`) delete it.
pub type TreeWrite = (Bytes, Option<Bytes>);

/// A batch on its way to the disk.
struct Flight {
    ticket: u64,
    seq: u64,
    leaves: Vec<(PartitionId, u8)>,
    /// With the first batch that each page stood for.
    pages: Vec<(PartitionId, u64)>,
    /// Those among them that say whether their partition is believed.
    trust_said: Vec<PartitionId>,
    deleted: Vec<Bytes>,
    /// Whether it carried the marker that the trees are whole.
    whole: bool,
}

/// The trees of one shard in one life.
pub struct TreeLog {
    generation: u64,
    shard: u16,
    slots: u64,
    trees: BTreeMap<PartitionId, Tree>,
    /// Partitions whose tree may say other than their records.
    distrusted: BTreeSet<PartitionId>,
    /// Partitions of which the disk may not say whether they are believed. What is written of one
    /// that is not takes its page along, or the next life would believe it; one that is believed
    /// again is said to be with the next batch, or the next life would check it once more.
    trust_unwritten: BTreeSet<PartitionId>,
    /// Partitions that have been checked, where a missing page does not mean an empty partition.
    checked: BTreeSet<PartitionId>,
    /// A partition without a page is one without records.
    whole: bool,
    write_whole_marker: bool,
    seq: u64,
    settled: u64,
    /// The leaves for the next batch, in any order and with repetitions.
    changed: Vec<(PartitionId, u8)>,
    /// The first batch that has changed a partition since its last page.
    unpaged: BTreeMap<PartitionId, u64>,
    /// The same, by age. May name a partition that has got its page since.
    by_age: VecDeque<(u64, PartitionId)>,
    /// Wanted with the next batches, however young.
    wanted_pages: BTreeSet<PartitionId>,
    obsolete: Vec<Bytes>,
    flights: VecDeque<Flight>,
}

impl TreeLog {
    /// Goes on from what an earlier life left. `generation` is greater than any before.
    pub fn new(generation: u64, shard: usize, recovered: Recovered) -> Self {
        let Recovered { slots, trees, distrusted, checked, whole, write_whole_marker, leftover, obsolete } = recovered;
        Self {
            generation,
            shard: u16::try_from(shard).unwrap_or(u16::MAX),
            slots,
            trees,
            distrusted,
            trust_unwritten: BTreeSet::new(),
            checked,
            whole,
            write_whole_marker,
            seq: 0,
            settled: 0,
            changed: Vec::new(),
            unpaged: BTreeMap::new(),
            by_age: VecDeque::new(),
            wanted_pages: leftover,
            obsolete,
            flights: VecDeque::new(),
        }
    }

    /// A record is about to be replaced in the batch that is being gathered.
    ///
    /// The leaf is written also where the digest stays: the record that it replaces may be on its
    /// way, and be refused.
    pub fn replace(&mut self, key: &[u8], partition: PartitionId, before: Digest, after: Digest) {
        let leaf = leaf_of(key);
        self.trees.entry(partition).or_default().replace(leaf, before, after);
        self.changed.push((partition, leaf));
    }

    /// The partition's digest.
    pub fn root(&self, partition: PartitionId) -> Digest {
        self.trees.get(&partition).map_or(Digest::EMPTY, Tree::root)
    }

    /// The digests of its buckets.
    pub fn leaves(&self, partition: PartitionId) -> [Digest; LEAVES] {
        self.trees.get(&partition).map_or([Digest::EMPTY; LEAVES], |tree| *tree.leaves())
    }

    /// Whether the tree is known to say what the records say.
    pub fn trusts(&self, partition: PartitionId) -> bool {
        !self.distrusted.contains(&partition) && (self.whole || self.checked.contains(&partition))
    }

    /// Something does not fit: the tree counts again once it has been checked.
    pub fn distrust(&mut self, partition: PartitionId) {
        if self.distrusted.insert(partition) {
            self.trust_unwritten.insert(partition);
        }
    }

    /// The records say this. Returns how many leaves said otherwise.
    pub fn checked(&mut self, partition: PartitionId, leaves: &[Digest; LEAVES]) -> usize {
        let tree = self.trees.entry(partition).or_default();
        let wrong: Vec<u8> = (0..=u8::MAX).filter(|leaf| tree.leaf(*leaf) != leaves[usize::from(*leaf)]).collect();
        for leaf in &wrong {
            tree.set_leaf(*leaf, leaves[usize::from(*leaf)]);
            self.changed.push((partition, *leaf));
        }
        let was_trusted = self.trusts(partition);
        self.distrusted.remove(&partition);
        self.checked.insert(partition);
        if !was_trusted {
            self.trust_unwritten.insert(partition);
        }
        if !was_trusted || !wrong.is_empty() {
            self.wanted_pages.insert(partition);
        }
        wrong.len()
    }

    /// Whether something waits for the next batch.
    pub fn has_writes(&self) -> bool {
        !self.changed.is_empty() || !self.wanted_pages.is_empty()
    }

    /// What has to go into the batch with this ticket. Nothing where the batch changes no tree.
    pub fn take_writes(&mut self, ticket: u64) -> Vec<TreeWrite> {
        if !self.has_writes() {
            return Vec::new();
        }
        self.seq += 1;
        let mut leaves = std::mem::take(&mut self.changed);
        leaves.sort_unstable();
        leaves.dedup();
        let mut changed: Vec<PartitionId> = leaves.iter().map(|(partition, _)| *partition).collect();
        changed.dedup();
        for partition in &changed {
            let (seq, by_age) = (self.seq, &mut self.by_age);
            self.unpaged.entry(*partition).or_insert_with(|| {
                by_age.push_back((seq, *partition));
                seq
            });
        }
        let mut writes = vec![(self.log_key(), Some(self.encode_log(&leaves)))];
        let mut pages = self.take_pages_of_trust(&changed);
        let trust_said = pages.iter().map(|(partition, _)| *partition).collect();
        pages.extend(self.take_pages());
        writes.extend(pages.iter().map(|(partition, _)| (page_key(*partition), Some(self.encode_page(*partition)))));
        let deleted = std::mem::take(&mut self.obsolete);
        writes.extend(deleted.iter().map(|key| (key.clone(), None)));
        let whole = std::mem::take(&mut self.write_whole_marker);
        if whole {
            writes.push((Bytes::from_static(WHOLE_KEY), Some(generation_value(self.generation))));
        }
        self.flights.push_back(Flight { ticket, seq: self.seq, leaves, pages, trust_said, deleted, whole });
        writes
    }

    /// The pages that say whether their partition is believed: where it is again, or where it is
    /// not and this batch changes it. `changed` is sorted.
    fn take_pages_of_trust(&mut self, changed: &[PartitionId]) -> Vec<(PartitionId, u64)> {
        let is_due = |partition: &&PartitionId| changed.binary_search(partition).is_ok() || self.trusts(**partition);
        let news: Vec<PartitionId> = self.trust_unwritten.iter().filter(is_due).copied().collect();
        let mut pages = Vec::with_capacity(news.len());
        for partition in news {
            self.trust_unwritten.remove(&partition);
            self.wanted_pages.remove(&partition);
            pages.push((partition, self.unpaged.remove(&partition).unwrap_or(self.seq)));
        }
        pages
    }

    /// The pages that are due, each with the first batch that it stands for.
    fn take_pages(&mut self) -> Vec<(PartitionId, u64)> {
        let mut pages = Vec::new();
        if let Some(partition) = self.wanted_pages.pop_first() {
            let first = self.unpaged.remove(&partition).unwrap_or(self.seq);
            pages.push((partition, first));
        }
        while let Some((first, partition)) = self.by_age.front().copied() {
            let (age, is_current) = (self.seq - first, self.unpaged.get(&partition) == Some(&first));
            // At half the way round, and at the latest with the batch that writes the slot again.
            if is_current && (age < self.slots / 2 || (pages.len() >= PAGES_PER_BATCH && age < self.slots)) {
                break;
            }
            self.by_age.pop_front();
            if is_current {
                self.unpaged.remove(&partition);
                pages.push((partition, first));
            }
        }
        pages
    }

    /// Batches up to this ticket are on the disk, or (`refused`) are not and never will be: then
    /// what they said has to be said again.
    pub fn settle(&mut self, ticket: u64, refused: bool) {
        while let Some(flight) = self.flights.pop_front_if(|flight| flight.ticket <= ticket) {
            self.settled = flight.seq;
            if !refused {
                continue;
            }
            self.changed.extend(flight.leaves);
            for (partition, first) in flight.pages {
                let first = self.unpaged.get(&partition).map_or(first, |later| first.min(*later));
                self.unpaged.insert(partition, first);
                self.by_age.push_front((first, partition));
                self.wanted_pages.insert(partition);
            }
            self.by_age.make_contiguous().sort_unstable();
            self.trust_unwritten.extend(flight.trust_said);
            self.obsolete.extend(flight.deleted);
            self.write_whole_marker |= flight.whole;
        }
    }

    fn log_key(&self) -> Bytes {
        let slot = (self.seq % self.slots) as u32;
        Bytes::from(
            [LOG_PREFIX, &self.generation.to_be_bytes(), &self.shard.to_be_bytes(), &slot.to_be_bytes()].concat(),
        )
    }

    /// This batch, the settled one, the leaves.
    fn encode_log(&self, leaves: &[(PartitionId, u8)]) -> Bytes {
        let mut bytes = Vec::with_capacity(16 + 21 * leaves.len());
        bytes.extend_from_slice(&self.seq.to_be_bytes());
        bytes.extend_from_slice(&self.settled.to_be_bytes());
        for (partition, leaf) in leaves {
            let digest = self.trees.get(partition).map_or(Digest::EMPTY, |tree| tree.leaf(*leaf));
            bytes.extend_from_slice(&partition.0.to_be_bytes());
            bytes.push(*leaf);
            bytes.extend_from_slice(&digest.to_bytes());
        }
        bytes.into()
    }

    fn encode_page(&self, partition: PartitionId) -> Bytes {
        let mut bytes = Vec::with_capacity(17 + 16 * LEAVES);
        bytes.extend_from_slice(&self.generation.to_be_bytes());
        bytes.extend_from_slice(&self.seq.to_be_bytes());
        bytes.push(u8::from(self.trusts(partition)));
        self.leaves(partition).iter().for_each(|leaf| bytes.extend_from_slice(&leaf.to_bytes()));
        bytes.into()
    }
}

/// What a life without trees writes with its first batch, so that a later one does not believe the
/// old ones.
pub fn trees_are_off(generation: u64) -> (Bytes, Bytes) {
    (Bytes::from_static(OFF_KEY), generation_value(generation))
}

fn generation_value(generation: u64) -> Bytes {
    Bytes::copy_from_slice(&generation.to_be_bytes())
}

fn page_key(partition: PartitionId) -> Bytes {
    Bytes::from([PAGE_PREFIX, &partition.0.to_be_bytes()].concat())
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, VecDeque};

    use bytes::Bytes;
    use proptest::prelude::*;

    use super::{TreeLog, TreeWrite, trees_are_off};
    use crate::dynamo::anti_entropy::merkle::{Digest, LEAVES, leaf_of};
    use crate::dynamo::anti_entropy::tree_recovery::{Standing, recover};
    use crate::dynamo::ring::PartitionId;

    const PARTITIONS: u32 = 4;

    /// Few, so that they are used again and again.
    const SLOTS: u64 = 6;

    /// A disk with records (by key: a number that stands for the content) and with what the trees
    /// wrote.
    #[derive(Clone, Default)]
    struct Disk {
        records: BTreeMap<u8, u64>,
        meta: BTreeMap<Bytes, Bytes>,
    }

    struct Batch {
        ticket: u64,
        records: Vec<(u8, u64)>,
        meta: Vec<TreeWrite>,
    }

    /// A node with one or two shards that share a disk.
    struct Life {
        logs: Vec<TreeLog>,
        /// What each key will hold once all that is on its way is there.
        latest: BTreeMap<u8, (u64, u64)>,
        flying: VecDeque<(usize, Batch)>,
        ticket: u64,
    }

    fn partition(key: u8) -> PartitionId {
        PartitionId(u32::from(key) % PARTITIONS)
    }

    fn digest(key: u8, content: u64) -> Digest {
        let mut bytes = [0; 16];
        bytes[..8].copy_from_slice(&content.wrapping_mul(0x9E37_79B9_7F4A_7C15).to_le_bytes());
        bytes[8] = key;
        if content == 0 { Digest::EMPTY } else { Digest::from_bytes(bytes) }
    }

    fn expected(disk: &Disk, of: PartitionId) -> [Digest; LEAVES] {
        let mut leaves = [Digest::EMPTY; LEAVES];
        for (key, content) in disk.records.iter().filter(|(key, _)| partition(**key) == of) {
            let leaf = &mut leaves[usize::from(leaf_of(&[*key]))];
            *leaf = leaf.replaced(Digest::EMPTY, digest(*key, *content));
        }
        leaves
    }

    impl Life {
        fn begin(generation: u64, shards: usize, disk: &Disk) -> Self {
            let entries = || disk.meta.iter().map(|(key, value)| (key.clone(), Some(value.clone())));
            let log = |shard: usize| {
                let standing =
                    Standing { slots: SLOTS, has_records: !disk.records.is_empty(), clears_away: shard == 0 };
                let recovered = recover(entries(), |partition| partition.shard_of(shards) == shard, standing);
                TreeLog::new(generation, shard, recovered)
            };
            Self { logs: (0..shards).map(log).collect(), latest: BTreeMap::new(), flying: VecDeque::new(), ticket: 0 }
        }

        fn shard(&self, key: u8) -> usize {
            partition(key).shard_of(self.logs.len())
        }

        fn put(&mut self, disk: &Disk, key: u8, content: u64) {
            self.ticket += 1;
            let (shard, ticket) = (self.shard(key), self.ticket);
            let before = self.latest.get(&key).map_or_else(|| disk.records.get(&key).copied(), |(_, held)| Some(*held));
            let log = &mut self.logs[shard];
            log.replace(&[key], partition(key), digest(key, before.unwrap_or(0)), digest(key, content));
            self.latest.insert(key, (ticket, content));
            let meta = log.take_writes(ticket);
            self.flying.push_back((shard, Batch { ticket, records: vec![(key, content)], meta }));
        }

        /// The oldest batch reaches the disk, or is refused; its shard is told at once (the other
        /// batches fly meanwhile).
        fn land(&mut self, disk: &mut Disk, refused: bool) {
            let Some((shard, batch)) = self.flying.pop_front() else { return };
            if !refused {
                disk.records.extend(batch.records.iter().copied());
                for (key, value) in batch.meta {
                    match value {
                        Some(value) => drop(disk.meta.insert(key, value)),
                        None => drop(disk.meta.remove(&key)),
                    }
                }
            }
            self.logs[shard].settle(batch.ticket, refused);
            for (key, content) in batch.records {
                if self.latest.get(&key).is_some_and(|(ticket, _)| *ticket == batch.ticket) {
                    self.latest.remove(&key);
                    let held = disk.records.get(&key).copied().unwrap_or(0);
                    if refused {
                        self.logs[shard].replace(&[key], partition(key), digest(key, content), digest(key, held));
                    }
                }
            }
        }

        fn check(&self, disk: &Disk) -> Result<(), TestCaseError> {
            for of in (0..PARTITIONS).map(PartitionId) {
                let log = &self.logs[of.shard_of(self.logs.len())];
                if log.trusts(of) {
                    prop_assert!(log.leaves(of) == expected(disk, of), "partition {}", of);
                }
            }
            Ok(())
        }

        fn trusts_all(&self) -> bool {
            (0..PARTITIONS).map(PartitionId).all(|of| self.logs[of.shard_of(self.logs.len())].trusts(of))
        }

        fn audit(&mut self, disk: &Disk) {
            for of in (0..PARTITIONS).map(PartitionId) {
                let shards = self.logs.len();
                let log = &mut self.logs[of.shard_of(shards)];
                log.checked(of, &expected(disk, of));
            }
        }
    }

    #[derive(Clone, Debug)]
    enum Step {
        Put(u8, u64),
        Land,
        Refuse,
        Crash { shards: usize },
    }

    fn steps(refusals: u32) -> impl Strategy<Value = Vec<Step>> {
        let step = prop_oneof![
            12 => (0..24_u8, 1..9_u64).prop_map(|(key, content)| Step::Put(key, content)),
            10 => Just(Step::Land),
            refusals => Just(Step::Refuse),
            1 => (1..3_usize).prop_map(|shards| Step::Crash { shards }),
        ];
        prop::collection::vec(step, 0..200)
    }

    fn play(
        steps: Vec<Step>,
        mut after_start: impl FnMut(&mut Life, &Disk) -> Result<(), TestCaseError>,
    ) -> Result<(), TestCaseError> {
        let mut disk = Disk::default();
        let mut generation = 1;
        let mut life = Life::begin(generation, 1, &disk);
        for step in steps.into_iter().chain([Step::Crash { shards: 1 }]) {
            if life.flying.len() as u64 >= SLOTS {
                life.land(&mut disk, false);
            }
            match step {
                Step::Put(key, content) => life.put(&disk, key, content),
                Step::Land => life.land(&mut disk, false),
                Step::Refuse => life.land(&mut disk, true),
                Step::Crash { shards } => {
                    generation += 1;
                    life = Life::begin(generation, shards, &disk);
                    after_start(&mut life, &disk)?;
                }
            }
            if life.flying.is_empty() {
                life.check(&disk)?;
            }
        }
        Ok(())
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 400, ..ProptestConfig::default() })]

        /// `kill -9` at any instant: the trees are there and right, with nothing to rebuild.
        #[test]
        fn after_a_crash_the_trees_say_what_the_records_say(steps in steps(0)) {
            play(steps, |life, disk| {
                prop_assert!(life.trusts_all());
                life.check(disk)
            })?;
        }

        /// With refused batches between those that are taken, what is not certain is not trusted.
        #[test]
        fn after_refusals_and_a_crash_no_tree_that_is_trusted_is_wrong(steps in steps(4)) {
            play(steps, |life, disk| {
                life.check(disk)?;
                if !life.trusts_all() {
                    life.audit(disk);
                }
                Ok(())
            })?;
        }

        /// A value that has rotted is no reason to believe what is left.
        #[test]
        fn what_rots_is_not_trusted(steps in steps(0), at: prop::sample::Index, put_after: bool) {
            let mut disk = Disk::default();
            let mut life = Life::begin(1, 1, &disk);
            for step in steps {
                match step {
                    Step::Put(key, content) => life.put(&disk, key, content),
                    _ => life.land(&mut disk, false),
                }
            }
            if put_after {
                life.put(&disk, 1, 77);
            }
            while !life.flying.is_empty() {
                life.land(&mut disk, false);
            }
            prop_assume!(!disk.meta.is_empty());
            let damaged = at.get(&disk.meta.keys().cloned().collect::<Vec<_>>()).clone();
            let entries = disk.meta.iter().map(|(key, value)| (key.clone(), (*key != damaged).then(|| value.clone())));
            let standing = Standing { slots: SLOTS, has_records: true, clears_away: true };
            let logs = vec![TreeLog::new(2, 0, recover(entries, |_| true, standing))];
            Life { logs, latest: BTreeMap::new(), flying: VecDeque::new(), ticket: 0 }.check(&disk)?;
        }
    }

    #[test]
    fn a_directory_of_an_earlier_format_is_checked_once() {
        let mut disk = Disk { records: [(1, 1), (2, 2)].into(), meta: BTreeMap::new() };
        let mut life = Life::begin(1, 1, &disk);
        assert!(!life.trusts_all());
        life.audit(&disk);
        assert!(life.trusts_all());
        for _ in 0..PARTITIONS {
            life.put(&disk, 5, 5);
            life.land(&mut disk, false);
        }
        let life = Life::begin(2, 1, &disk);
        assert!(life.trusts_all());
        life.check(&disk).unwrap();
    }

    #[test]
    fn a_life_without_trees_makes_them_worthless() {
        let mut disk = Disk::default();
        let mut life = Life::begin(1, 1, &disk);
        life.put(&disk, 1, 1);
        life.land(&mut disk, false);
        assert!(Life::begin(2, 1, &disk).trusts_all());
        let (key, value) = trees_are_off(2);
        disk.meta.insert(key, value);
        disk.records.insert(1, 2);
        let mut life = Life::begin(3, 1, &disk);
        assert!((0..PARTITIONS).all(|of| !life.logs[0].trusts(PartitionId(of))));
        life.audit(&disk);
        for _ in 0..=PARTITIONS {
            life.put(&disk, 1, 3);
            life.land(&mut disk, false);
        }
        let life = Life::begin(4, 1, &disk);
        assert!(life.trusts_all());
        life.check(&disk).unwrap();
    }

    /// What a start has to read stays bounded, however many lives there were.
    #[test]
    fn slots_of_earlier_lives_are_cleared_away() {
        let mut disk = Disk::default();
        for generation in 1..50 {
            let mut life = Life::begin(generation, 1, &disk);
            for key in 0..12 {
                life.put(&disk, key, generation);
                life.land(&mut disk, false);
            }
        }
        assert!(disk.meta.len() as u64 <= u64::from(PARTITIONS) + 3 * SLOTS + 2, "{} values", disk.meta.len());
    }

    /// What cannot be read when a write is taken back leaves a leaf that may be wrong: the next
    /// life must know that, too.
    #[test]
    fn what_is_not_believed_is_not_believed_by_the_next_life() {
        let mut disk = Disk::default();
        let mut life = Life::begin(1, 1, &disk);
        life.put(&disk, 1, 10);
        life.land(&mut disk, false);
        assert!(life.trusts_all());
        // The record that a refused write was to replace cannot be read: as if there were none.
        life.put(&disk, 1, 11);
        let (_, refused) = life.flying.pop_front().expect("a batch");
        life.logs[0].settle(refused.ticket, true);
        life.latest.clear();
        life.logs[0].distrust(partition(1));
        life.logs[0].replace(&[1], partition(1), digest(1, 11), Digest::EMPTY);
        // The first batch that says so is refused as well.
        life.put(&disk, 2, 20);
        life.land(&mut disk, true);
        life.put(&disk, 2, 21);
        life.land(&mut disk, false);
        let next = Life::begin(2, 1, &disk);
        assert!(!next.logs[0].trusts(partition(1)), "it says other than the record");
        next.check(&disk).expect("what is believed is right");

        // Once it has been checked, the next life believes it, whatever else waits for a page.
        let mut life = next;
        let of = partition(1);
        let held = expected(&disk, of);
        life.logs[0].checked(of, &held);
        life.put(&disk, 2, 22);
        life.land(&mut disk, false);
        let next = Life::begin(3, 1, &disk);
        assert!(next.logs[0].trusts(of));
        next.check(&disk).expect("what is believed is right");
    }
}
