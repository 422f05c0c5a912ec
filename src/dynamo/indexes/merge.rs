//! Merges the slices that several nodes return for one index query, and says whom to ask next.
//!
//! At first, each node is asked for a little more than its share of the page. Its slice is kept
//! until the merge has passed it. If the page runs short, only the node whose slice ended first is
//! asked again. So the merge holds at most one slice for each source.
//!
//! A partition may have several sources. Their copies of an entry are then taken together.

use std::collections::VecDeque;

use bytes::Bytes;

use super::entry::EntryPlace;
use super::partition_set::PartitionSet;
use crate::key_range::KeyRange;
use crate::node_id::NodeId;
use crate::ring::PartitionId;

/// The nodes that a query asks, each with its partitions.
pub type Cover = Vec<(NodeId, PartitionSet)>;

/// A merge of entries, each with its record `R`.
pub struct Merge<R> {
    sources: Vec<Source<R>>,
    /// All entries up to this position have been taken.
    taken: Option<Bytes>,
}

struct Source<R> {
    node: NodeId,
    partitions: PartitionSet,
    found: VecDeque<(EntryPlace, R)>,
    reach: Reach,
}

/// How far a source has been read.
enum Reach {
    Nowhere,
    UpTo(Bytes),
    End,
}

/// A slice that the merge needs. It begins after the last position that was taken.
pub struct Wanted {
    pub node: NodeId,
    pub partitions: PartitionSet,
    pub limit: u32,
}

impl<R> Default for Merge<R> {
    fn default() -> Self {
        Self { sources: Vec::new(), taken: None }
    }
}

impl<R> Merge<R> {
    pub fn has_sources(&self) -> bool {
        !self.sources.is_empty()
    }

    pub fn cover(&self) -> Cover {
        self.sources.iter().map(|source| (source.node.clone(), source.partitions.clone())).collect()
    }

    /// Returns how many sources a partition has.
    pub fn copies(&self, partition: PartitionId) -> usize {
        self.sources.iter().filter(|source| source.partitions.contains(partition)).count()
    }

    pub fn add_sources(&mut self, cover: Cover) {
        for (node, partitions) in cover {
            self.sources.push(Source { node, partitions, found: VecDeque::new(), reach: Reach::Nowhere });
        }
    }

    /// Removes the sources that hold the merge up, when `missing` entries are still needed. Each
    /// comes back with [`answered`](Self::answered), or else it must be replaced. The query has
    /// `all` partitions.
    pub fn wanted(&mut self, missing: u32, all: u32) -> Vec<Wanted> {
        let holds_up = |source: &mut Source<R>| match &source.reach {
            Reach::Nowhere => true,
            Reach::UpTo(last) => self.taken.as_ref() == Some(last),
            Reach::End => false,
        };
        let wanted = self.sources.extract_if(.., holds_up).map(|Source { node, partitions, reach, .. }| {
            let limit = if matches!(reach, Reach::Nowhere) { share(missing, partitions.len(), all) } else { missing };
            Wanted { node, partitions, limit }
        });
        wanted.collect()
    }

    pub fn answered(
        &mut self,
        Wanted { node, partitions, .. }: Wanted,
        found: Vec<(EntryPlace, R)>,
        covers_up_to: Option<Bytes>,
    ) {
        let reach = covers_up_to.map_or(Reach::End, Reach::UpTo);
        self.sources.push(Source { node, partitions, found: found.into(), reach });
    }

    /// Returns the next entries that all sources cover, and the position up to which they are
    /// complete. That is `None` at the end of the range.
    pub fn take(&mut self, range: &KeyRange, limit: u32) -> (Vec<(EntryPlace, R)>, Option<Bytes>) {
        let reaches = self.sources.iter().filter_map(|source| match &source.reach {
            Reach::Nowhere => unreachable!("every wanted slice is answered first"),
            Reach::UpTo(last) => Some(last),
            Reach::End => None,
        });
        let mut end = reaches.reduce(|one, other| range.nearer(one, other)).cloned();
        let mut taken: Vec<(EntryPlace, R)> = Vec::new();
        let mut places = 0;
        while let Some((next, source)) = self.next_entry(range) {
            if end.as_ref().is_some_and(|end| !range.reaches(next, end)) {
                break;
            }
            let last = taken.last().map(|(last, _)| last.as_bytes());
            if last != Some(next) {
                if places >= limit.max(1) {
                    end = last.cloned();
                    break;
                }
                places += 1;
            }
            taken.extend(self.sources[source].found.pop_front());
        }
        self.taken.clone_from(&end);
        (taken, end)
    }

    /// Returns the first position that any source holds, and the number of that source.
    fn next_entry(&self, range: &KeyRange) -> Option<(&Bytes, usize)> {
        let firsts =
            self.sources.iter().enumerate().filter_map(|(at, source)| Some((source.found.front()?.0.as_bytes(), at)));
        firsts.reduce(|one, other| range.nearer(one, other))
    }
}

/// Returns the entries that these partitions are expected to have among the first `limit`, plus two
/// standard deviations.
pub fn share(limit: u32, partitions: u32, all: u32) -> u32 {
    let expected = f64::from(limit) * f64::from(partitions) / f64::from(all);
    limit.min((expected + 2.0 * expected.sqrt()).ceil() as u32)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use xxhash_rust::xxh3::xxh3_64;

    use super::*;
    use crate::record_key::RecordKey;

    const PARTITIONS: u32 = 256;

    fn place(index_key: u8, partition: u32) -> EntryPlace {
        EntryPlace::new(&[index_key], &RecordKey::new(PartitionId(partition), "table", b"key"))
    }

    fn uncovered(merge: &Merge<()>) -> PartitionSet {
        (0..PARTITIONS).map(PartitionId).filter(|partition| merge.copies(*partition) == 0).collect()
    }

    #[test]
    fn the_copies_of_an_entry_count_once_and_are_taken_together() {
        let mut merge = Merge::default();
        merge.add_sources(
            ["a", "b"].map(|node| (NodeId::new(node).unwrap(), PartitionSet::from_iter([PartitionId(0)]))).to_vec(),
        );
        for (wanted, keys) in merge.wanted(3, 1).into_iter().zip([[1, 2, 3], [1, 3, 4]]) {
            merge.answered(wanted, keys.map(|key| (place(key, 0), ())).to_vec(), None);
        }
        let (taken, end) = merge.take(&KeyRange::default(), 3);
        assert_eq!(taken, [1, 1, 2, 3, 3].map(|key| (place(key, 0), ())));
        assert_eq!(end.as_ref(), Some(place(3, 0).as_bytes()));
    }

    /// Reads one page of `sorted` from this many nodes. Returns it, and how many entries were
    /// loaded. Each request fails, or ends early, if the next of the `faults` says so.
    fn page(
        sorted: &[EntryPlace],
        descends: bool,
        nodes: u32,
        limit: u32,
        mut faults: Vec<Option<usize>>,
    ) -> (Vec<EntryPlace>, usize) {
        let mut range = KeyRange { descends, ..KeyRange::default() };
        let mut merge = Merge::default();
        let mut page = Vec::new();
        let mut loaded = 0;
        while page.len() < limit as usize {
            let open = uncovered(&merge);
            let shares = (0..nodes)
                .map(|node| open.iter().filter(|partition| partition.0 % nodes == node).collect::<PartitionSet>());
            merge.add_sources(
                shares.filter(|share| !share.is_empty()).map(|share| (NodeId::new("n").unwrap(), share)).collect(),
            );
            let missing = limit - page.len() as u32;
            for wanted in merge.wanted(missing, PARTITIONS) {
                let Some(scanned_max) = faults.pop().unwrap_or(Some(usize::MAX)) else { continue };
                let mut found = Vec::new();
                let mut covers_up_to = None;
                for (scanned, place) in sorted.iter().filter(|place| range.contains(place.as_bytes())).enumerate() {
                    found.extend(wanted.partitions.contains(place.partition()).then(|| (place.clone(), ())));
                    if found.len() == wanted.limit as usize || scanned == scanned_max {
                        covers_up_to = Some(place.as_bytes().clone());
                        break;
                    }
                }
                loaded += found.len();
                merge.answered(wanted, found, covers_up_to);
            }
            if uncovered(&merge).is_empty() {
                let (taken, end) = merge.take(&range, missing);
                page.extend(taken.into_iter().map(|(place, ())| place));
                let Some(end) = end else { break };
                range = range.after(end);
            }
        }
        (page, loaded)
    }

    proptest! {
        #[test]
        fn a_page_equals_a_sorted_scan_despite_failures_and_short_slices(
            entries in prop::collection::btree_set((0..6_u8, prop_oneof![0..3_u32, 0..PARTITIONS]), 0..120),
            descends: bool,
            nodes in 1..20_u32,
            limit in 1..150_u32,
            faults in prop::collection::vec(prop::option::of(0..9_usize), 0..40),
        ) {
            let mut sorted: Vec<_> = entries.into_iter().map(|(key, partition)| place(key, partition)).collect();
            if descends {
                sorted.reverse();
            }
            let (page, _) = page(&sorted, descends, nodes, limit, faults);
            sorted.truncate(limit as usize);
            prop_assert_eq!(page, sorted);
        }
    }

    #[test]
    fn a_page_of_20_loads_fewer_than_100_items_from_19_nodes() {
        let loaded = (0..50_u8).map(|query| {
            let sorted: Vec<_> = (0..=255).map(|key| place(key, xxh3_64(&[query, key]) as u32 % PARTITIONS)).collect();
            page(&sorted, false, 19, 20, Vec::new()).1
        });
        assert!(loaded.sum::<usize>() < 50 * 100);
    }
}
