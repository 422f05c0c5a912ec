//! The rules of hinted handoff: which hints are pending for a node, when there are too many or they
//! are too old, and where each must be sent.
//!
//! ```text
//!   a new hint     within max_bytes of its target?   no ──▶ not kept: the range is dirty
//!   handing over   target still owns the partition?  no ──▶ to its current owners
//!                  target up?                        yes ─▶ to the target
//!                  older than max_age?               yes ─▶ to the other primaries; once W hold
//!                                                           it, dropped: the range is dirty
//! ```
//!
//! A hint may be one of the W copies that a client was promised. So a stored hint is never dropped
//! before W primaries hold its write. A *dirty range* is a partition in which a node misses writes
//! that no hint will deliver. Anti-entropy repairs it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use crate::node_id::NodeId;
use crate::record_key::RecordKey;
use crate::ring::PartitionId;
use crate::ring::topology::Topology;

/// Limits on the hints that a node keeps for one other node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HintBounds {
    /// Bytes of all hints for one node.
    pub max_bytes: u64,
    /// The age at which a hint is dropped, provided that no promised copy is lost.
    pub max_age_ms: u64,
}

impl HintBounds {
    /// Returns the bounds for each of `shares` holders that together must stay within these.
    #[must_use]
    pub fn shared_by(self, shares: u64) -> Self {
        Self { max_bytes: self.max_bytes / shares.max(1), ..self }
    }

    /// Whether a target's `held` bytes may grow by `growth`. A write that adds no bytes is always
    /// accepted.
    pub fn take(&self, held: u64, growth: u64) -> bool {
        growth == 0 || held.saturating_add(growth) <= self.max_bytes
    }

    /// Hints that were first kept before this instant are too old.
    pub fn too_old_before_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.max_age_ms)
    }
}

/// Where a hint has to go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Destination {
    /// To the node that it was kept for.
    Target,
    /// To all replicas of the partition, because the target is not one of them or because the
    /// partition is moving.
    Owners(Vec<NodeId>),
}

/// Returns where a hint for `target` has to go under this topology.
pub fn destination(topology: &Topology, partition: PartitionId, n: usize, target: &NodeId) -> Destination {
    // While the partition moves, a write delivered to only one side may miss the copying. So the
    // hint is deleted only once both sides have it.
    let is_moving = topology.rings(partition).writing_too.is_some();
    if !is_moving && topology.holds(target, partition, n) {
        return Destination::Target;
    }
    Destination::Owners(topology.holders(partition, n).into_iter().cloned().collect())
}

/// Returns the other primaries, which can hold a hint's write instead of `target`.
pub fn others(topology: &Topology, partition: PartitionId, n: usize, target: &NodeId) -> Vec<NodeId> {
    topology.rings(partition).reading.primaries(partition, n).filter(|owner| *owner != target).cloned().collect()
}

/// Whether a hint may be dropped once `holders` primaries have its write on disk.
pub fn is_dispensable(holders: usize, w: usize) -> bool {
    holders >= w
}

/// One pending hint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Kept {
    bytes: u64,
    since_ms: u64,
}

/// The keys, sizes and ages of the hints pending for one node. Their contents are on disk.
#[derive(Clone, Debug, Default)]
pub struct Waiting {
    keys: BTreeMap<RecordKey, Kept>,
    by_age: BTreeSet<(u64, RecordKey)>,
    per_partition: BTreeMap<PartitionId, usize>,
    /// For each table's storage name, the number of hints by the time they were first kept.
    per_table: BTreeMap<Box<str>, BTreeMap<u64, usize>>,
    bytes: u64,
}

impl Waiting {
    /// Adds or resizes a hint that was first kept at `since_ms`. Returns its previous size in
    /// bytes, or `None` if it is new.
    pub fn insert(&mut self, key: RecordKey, bytes: u64, since_ms: u64) -> Option<u64> {
        let before = self.remove(&key);
        *self.per_partition.entry(key.partition()).or_default() += 1;
        if !self.per_table.contains_key(key.table()) {
            self.per_table.insert(key.table().into(), BTreeMap::new());
        }
        if let Some(ages) = self.per_table.get_mut(key.table()) {
            *ages.entry(since_ms).or_default() += 1;
        }
        self.by_age.insert((since_ms, key.clone()));
        self.keys.insert(key, Kept { bytes, since_ms });
        self.bytes += bytes;
        before
    }

    /// Removes a hint. Returns its size in bytes, or `None` if there was none.
    pub fn remove(&mut self, key: &RecordKey) -> Option<u64> {
        let Kept { bytes, since_ms } = self.keys.remove(key)?;
        self.by_age.remove(&(since_ms, key.clone()));
        self.bytes -= bytes;
        take_one(&mut self.per_partition, &key.partition());
        if let Some(ages) = self.per_table.get_mut(key.table()) {
            take_one(ages, &since_ms);
            if ages.is_empty() {
                self.per_table.remove(key.table());
            }
        }
        Some(bytes)
    }

    pub fn len(&self) -> usize {
        self.keys.len()
    }

    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Returns the total size of the hints.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn contains(&self, key: &RecordKey) -> bool {
        self.keys.contains_key(key)
    }

    /// Returns the size of one hint, or 0 if there is none.
    pub fn bytes_of(&self, key: &RecordKey) -> u64 {
        self.keys.get(key).map_or(0, |kept| kept.bytes)
    }

    /// Returns when the oldest hint was first kept.
    pub fn oldest_ms(&self) -> Option<u64> {
        self.by_age.first().map(|(since_ms, _)| *since_ms)
    }

    /// Returns when each table's oldest hint was first kept, by the table's storage name.
    pub fn oldest_by_table(&self) -> impl Iterator<Item = (&str, u64)> + use<'_> {
        self.per_table.iter().filter_map(|(table, ages)| Some((&**table, *ages.first_key_value()?.0)))
    }

    /// Returns the partitions that have hints.
    pub fn partitions(&self) -> impl Iterator<Item = PartitionId> + use<'_> {
        self.per_partition.keys().copied()
    }

    /// Returns the keys after `key`, in order.
    pub fn after(&self, key: Option<&RecordKey>) -> impl Iterator<Item = &RecordKey> + use<'_> {
        let start = key.cloned().map_or(Bound::Unbounded, Bound::Excluded);
        self.keys.range((start, Bound::Unbounded)).map(|(key, _)| key)
    }

    /// Returns the hints first kept before `before_ms`, oldest first, resuming behind `after`.
    pub fn older_than<'a>(
        &'a self,
        before_ms: u64,
        after: Option<&(u64, RecordKey)>,
    ) -> impl Iterator<Item = &'a (u64, RecordKey)> + use<'a> {
        let start = after.cloned().map_or(Bound::Unbounded, Bound::Excluded);
        self.by_age.range((start, Bound::Unbounded)).take_while(move |(since_ms, _)| *since_ms < before_ms)
    }
}

/// Decrements a count, and removes it at zero.
fn take_one<K: Ord>(counts: &mut BTreeMap<K, usize>, of: &K) {
    if let Some(count) = counts.get_mut(of) {
        *count -= 1;
        if *count == 0 {
            counts.remove(of);
        }
    }
}

/// Checks the index of pending hints against a plain map, and destinations against the ring.
#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use proptest::prelude::*;

    use super::{Destination, HintBounds, Waiting, destination, is_dispensable, others};
    use crate::node_id::NodeId;
    use crate::record_key::RecordKey;
    use crate::ring::claim::claim;
    use crate::ring::topology::Topology;
    use crate::ring::{Member, PartitionId, Ring};

    #[derive(Clone, Debug)]
    enum Step {
        Insert(u32, u8, u64, u64),
        Remove(u32, u8),
    }

    fn steps() -> impl Strategy<Value = Vec<Step>> {
        let step = prop_oneof![
            2 => (0_u32..4, 0_u8..6, 0_u64..100, 0_u64..50).prop_map(|(p, k, bytes, since)| Step::Insert(p, k, bytes, since)),
            1 => (0_u32..4, 0_u8..6).prop_map(|(p, k)| Step::Remove(p, k)),
        ];
        prop::collection::vec(step, 0..60)
    }

    fn key(partition: u32, number: u8) -> RecordKey {
        let table = if number.is_multiple_of(2) { "kv" } else { "orders#3" };
        RecordKey::new(PartitionId(partition), table, &[number])
    }

    fn ring(count: usize, n: usize) -> Ring {
        let member = |at| Member { id: node(at), zone: None, weight: 1 };
        let members: Vec<Member> = (0..count).map(member).collect();
        claim(None, &members, 16, n).expect("a ring")
    }

    fn node(at: usize) -> NodeId {
        NodeId::new(&format!("n{at}")).expect("a name")
    }

    proptest! {
        #[test]
        fn the_index_agrees_with_a_plain_map(steps in steps(), before_ms in 0_u64..60) {
            let (mut waiting, mut model) = (Waiting::default(), BTreeMap::new());
            for step in steps {
                match step {
                    Step::Insert(partition, number, bytes, since) => {
                        let before = model.insert(key(partition, number), (bytes, since)).map(|(bytes, _)| bytes);
                        prop_assert_eq!(waiting.insert(key(partition, number), bytes, since), before);
                    }
                    Step::Remove(partition, number) => {
                        let before = model.remove(&key(partition, number)).map(|(bytes, _)| bytes);
                        prop_assert_eq!(waiting.remove(&key(partition, number)), before);
                    }
                }
            }
            prop_assert_eq!(waiting.len(), model.len());
            prop_assert_eq!(waiting.is_empty(), model.is_empty());
            prop_assert_eq!(waiting.bytes(), model.values().map(|(bytes, _)| bytes).sum::<u64>());
            prop_assert_eq!(waiting.oldest_ms(), model.values().map(|(_, since)| *since).min());
            let mut by_table = BTreeMap::new();
            for (key, (_, since)) in &model {
                let oldest = by_table.entry(key.table()).or_insert(*since);
                *oldest = (*oldest).min(*since);
            }
            prop_assert!(waiting.oldest_by_table().eq(by_table));
            let partitions: BTreeSet<PartitionId> = model.keys().map(RecordKey::partition).collect();
            prop_assert!(waiting.partitions().eq(partitions));
            prop_assert!(waiting.after(None).eq(model.keys()));
            // Page by page, in the order of age, each once.
            let mut older: Vec<(u64, RecordKey)> = Vec::new();
            while let Some(next) = waiting.older_than(before_ms, older.last()).next() {
                older.push(next.clone());
            }
            let mut expected: Vec<_> =
                model.iter().filter(|(_, (_, since))| *since < before_ms).map(|(key, (_, since))| (*since, key.clone())).collect();
            expected.sort();
            prop_assert_eq!(older, expected);
        }

        #[test]
        fn a_hint_goes_to_its_target_or_to_all_owners_and_to_nobody_else(count in 1_usize..7, n in 1_usize..4, at in 0_usize..8, partition in 0_u32..16) {
            let (ring, target, partition) = (ring(count, n), node(at), PartitionId(partition));
            let owners: Vec<NodeId> = ring.primaries(partition, n).cloned().collect();
            let topology = Topology::settled(ring);
            match destination(&topology, partition, n, &target) {
                Destination::Target => prop_assert!(owners.contains(&target)),
                Destination::Owners(found) => prop_assert!(found == owners && !owners.contains(&target)),
            }
            let others = others(&topology, partition, n, &target);
            prop_assert!(!others.contains(&target) && others.iter().all(|other| owners.contains(other)));
            prop_assert!(others.len() + 1 >= owners.len());
        }

        #[test]
        fn nothing_exceeds_the_bound(max_bytes in 0_u64..1000, growths in prop::collection::vec(0_u64..200, 0..50)) {
            let bounds = HintBounds { max_bytes, max_age_ms: 1 };
            let held = growths.into_iter().fold(0, |held, growth| if bounds.take(held, growth) { held + growth } else { held });
            prop_assert!(held <= max_bytes);
        }
    }

    /// A hint delivered only to the old owner, after the new one has finished copying, would be
    /// lost with the old owner's copy.
    #[test]
    fn while_a_partition_moves_a_hint_goes_to_both_sides() {
        let (before, after) = (ring(4, 1), ring(5, 1));
        let mut topology = Topology::settled(before);
        topology.begin(after, vec![1], BTreeSet::new()).expect("nothing moves yet");
        let moving = topology.moving().next().expect("something moves");
        let holders: Vec<NodeId> = topology.holders(moving, 1).into_iter().cloned().collect();
        assert_eq!(holders.len(), 2);
        for target in &holders {
            assert_eq!(destination(&topology, moving, 1, target), Destination::Owners(holders.clone()));
        }
    }

    #[test]
    fn a_hint_is_given_up_only_when_w_primaries_hold_it() {
        assert!(is_dispensable(2, 2));
        assert!(!is_dispensable(1, 2));
        assert!(!is_dispensable(2, 3), "with W = N it never is");
    }

    #[test]
    fn a_hint_is_too_old_after_its_age_and_not_before() {
        let bounds = HintBounds { max_bytes: 1, max_age_ms: 100 };
        assert_eq!(bounds.too_old_before_ms(1_000), 900);
        assert_eq!(bounds.too_old_before_ms(50), 0, "a clock that begins at 0 makes nothing old");
    }
}
