//! Schedules the comparison of ranges with peers, and decides what to transfer when two copies
//! differ.
//!
//! ```text
//!  range        one partition and one peer that is its other primary
//!  due          at once if dirty; otherwise once per interval, at staggered times
//!  compare      root ── equal ──▶ verified as of the time of the request
//!                 └─ leaves ── list the keys of those that differ ── pull, push ──▶ verified
//! ```
//!
//! Both sides compare each range, because each needs its own verification time and comparing roots
//! is cheap. Only one of them, chosen by the partition's parity, transfers the records.
//! If it fails to, the other one takes over after a while.

use std::collections::BTreeMap;

use super::merkle::{Digest, LeafSet};
use crate::node_id::NodeId;
use crate::record_key::RecordKey;
use crate::ring::PartitionId;
use crate::ring::topology::{Phase, Topology};

/// The first wait after a comparison that failed, in ms; it doubles up to [`RETRY_MAX_MS`].
const RETRY_MIN_MS: u64 = 1_000;

/// The longest wait after a failed comparison.
const RETRY_MAX_MS: u64 = 60_000;

/// The longest wait if this node is fetching the partition, because other nodes wait for that.
const RETRY_AWAITED_MAX_MS: u64 = 2_000;

/// The delay before a range is compared again when one side uses an older ring.
const LOOK_AGAIN_MS: u64 = 300;

/// How often a range is repaired while it waits for the logs of its moving partition.
const REPAIR_AGAIN_MS: u64 = 30_000;

/// The delay before a range is checked again while hints are bringing it up to date.
const HINTS_PAUSE_MS: u64 = 1_000;

/// How long hints take priority over repair at most, because they may be stuck.
const HINTS_FIRST_MAX_MS: u64 = 600_000;

/// A node that does not drive a range transfers the records itself after this many failures.
const TAKEOVER_FAILURES: u32 = 4;

/// The state of one range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Range {
    /// Both sides have everything that either had at this time (ms since the Unix epoch). `None` if
    /// the range was never verified.
    pub verified_ms: Option<u64>,
    /// There is a reason to believe that the copies differ.
    pub dirty: bool,
    /// When this process learned of the range.
    known_since_ms: u64,
    due_ms: u64,
    /// When a comparison was last requested. One that began earlier does not satisfy the request.
    wanted_ms: u64,
    /// Consecutive comparisons that did not end with equal copies.
    failures: u32,
    /// Since when repair has been waiting for hints, if it is.
    waits_since_ms: Option<u64>,
    mover: Mover,
    /// The epoch of the partition's latest step.
    fence: u64,
    is_moving: bool,
}

/// Which side transfers the records when two copies differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mover {
    /// The side that [`drives`] chooses.
    ByParity,
    /// This node fetches the partition.
    Local,
    /// The peer fetches it.
    Peer,
}

/// A summary of all ranges shared with one peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// How many ranges there are.
    pub ranges: u64,
    /// How many of them have been verified within the interval, and are not dirty.
    pub verified: u64,
    /// How many are dirty.
    pub dirty: u64,
    /// The age of the oldest verification. A range that was never verified counts from when it
    /// became known.
    pub oldest_ms: u64,
}

/// The ranges of one node.
#[derive(Debug, Default)]
pub struct Schedule {
    ranges: BTreeMap<(NodeId, PartitionId), Range>,
    interval_ms: u64,
}

impl Schedule {
    /// Returns an empty schedule that compares every range once per interval.
    pub fn new(interval_ms: u64) -> Self {
        Self { ranges: BTreeMap::new(), interval_ms: interval_ms.max(1) }
    }

    /// Updates the set of ranges to those of `local`. New ranges are due at once, and the others
    /// keep their state. While a partition moves, every replica that accepts writes takes part, for
    /// tables of up to `widest` replicas, and the fetching replica transfers the records.
    pub fn follow(&mut self, topology: &Topology, local: &NodeId, widest: usize, now_ms: u64) {
        let mut old = std::mem::take(&mut self.ranges);
        let ring = topology.ring();
        for partition in ring.partition_ids() {
            let n = if topology.phase(partition) == Phase::Settled { ring.n() } else { widest };
            if !topology.holds(local, partition, n) {
                continue;
            }
            let awaited = topology.awaited(partition);
            for peer in topology.holders(partition, n).into_iter().filter(|node| *node != local) {
                let mover = match (awaited.contains(local), awaited.contains(peer)) {
                    (true, false) => Mover::Local,
                    (false, true) => Mover::Peer,
                    _ => Mover::ByParity,
                };
                let place = (peer.clone(), partition);
                let fresh = Range {
                    verified_ms: None,
                    dirty: false,
                    known_since_ms: now_ms,
                    due_ms: now_ms,
                    wanted_ms: 0,
                    failures: 0,
                    waits_since_ms: None,
                    mover: Mover::ByParity,
                    fence: 0,
                    is_moving: false,
                };
                let known = old.remove(&place).unwrap_or(fresh);
                // A verification from before the partition's latest step is out of date.
                let fence = topology.fence(partition);
                let is_moving = topology.phase(partition) != Phase::Settled;
                let stepped = known.fence != fence && is_moving;
                let due_ms = if stepped { now_ms } else { known.due_ms };
                self.ranges.insert(place, Range { mover, due_ms, fence, is_moving, ..known });
            }
        }
    }

    /// Restores a verification time that was stored before a restart.
    pub fn restore(&mut self, peer: &NodeId, partition: PartitionId, verified_ms: u64, now_ms: u64) {
        if let Some(range) = self.ranges.get_mut(&(peer.clone(), partition)) {
            // A clock that was set back must not make a range look fresh forever.
            range.verified_ms = Some(verified_ms.min(now_ms));
            range.due_ms = verified_ms.min(now_ms) + self.interval_ms / 2;
        }
    }

    /// Makes the range due at once. Returns `false` if this node has no such range.
    pub fn mark_dirty(&mut self, peer: &NodeId, partition: PartitionId, now_ms: u64) -> bool {
        let Some(range) = self.ranges.get_mut(&(peer.clone(), partition)) else { return false };
        range.dirty = true;
        range.due_ms = range.due_ms.min(now_ms);
        range.wanted_ms = range.wanted_ms.max(now_ms);
        true
    }

    /// Makes all ranges of this peer due at `from_ms`, because it was away and may have missed or
    /// lost anything.
    pub fn expect_all(&mut self, peer: &NodeId, from_ms: u64) {
        for (_, range) in self.of_mut(peer) {
            range.due_ms = from_ms;
            range.wanted_ms = range.wanted_ms.max(from_ms);
            range.failures = 0;
        }
    }

    /// Up to `limit` partitions to compare with this peer now: the dirty ones, then the least
    /// recently verified.
    pub fn due(&self, peer: &NodeId, now_ms: u64, limit: usize) -> Vec<PartitionId> {
        let due = self.of(peer).filter(|(_, range)| range.due_ms <= now_ms);
        let mut due: Vec<_> = due.map(|(partition, range)| (!range.dirty, range.verified_ms, partition)).collect();
        due.sort_unstable();
        due.into_iter().take(limit).map(|(.., partition)| partition).collect()
    }

    /// Returns the [`due`](Self::due) partitions, and up to `limit` more that this node fetches.
    /// The fetches come last, in the order in which their logs move. So a partition that was copied
    /// ahead of its logs arrives as soon as they have, and not after all other partitions.
    pub fn next_round(&self, peer: &NodeId, now_ms: u64, limit: usize) -> Vec<PartitionId> {
        let fetched = self.of(peer).filter(|(_, range)| range.mover == Mover::Local && range.due_ms <= now_ms);
        let mut fetched: Vec<_> = fetched.map(|(partition, _)| partition).collect();
        fetched.sort_unstable_by_key(|partition| partition.move_rank());
        let due = self.due(peer, now_ms, limit);
        let mut round: Vec<_> = due.iter().copied().filter(|partition| !fetched.contains(partition)).collect();
        for (place, partition) in fetched.into_iter().enumerate() {
            if place < limit || due.contains(&partition) {
                round.push(partition);
            }
        }
        round
    }

    /// Whether the copies were equal so recently that only new writes explain a difference.
    pub fn was_just_verified(&self, peer: &NodeId, partition: PartitionId, now_ms: u64) -> bool {
        let verified_ms = self.range(peer, partition).filter(|range| !range.dirty).and_then(|range| range.verified_ms);
        verified_ms.is_some_and(|verified_ms| now_ms < verified_ms + REPAIR_AGAIN_MS)
    }

    /// Records that both sides have everything that either had at `at_ms`, when the comparison
    /// began. `jitter` (0 to 1) spreads the next comparisons. Returns whether this cleared the
    /// dirty flag.
    pub fn verified(&mut self, peer: &NodeId, partition: PartitionId, at_ms: u64, jitter: f64) -> bool {
        let interval_ms = self.interval_ms;
        let Some(range) = self.ranges.get_mut(&(peer.clone(), partition)) else { return false };
        // Schedule early enough that the verification never gets older than the interval.
        let wait_ms = interval_ms as f64 * (0.5 + 0.4 * jitter.clamp(0.0, 1.0));
        range.verified_ms = range.verified_ms.max(Some(at_ms));
        range.failures = 0;
        range.waits_since_ms = None;
        if at_ms < range.wanted_ms {
            range.due_ms = range.wanted_ms;
            return false;
        }
        range.due_ms = at_ms + wait_ms as u64;
        std::mem::take(&mut range.dirty)
    }

    /// Backs off because the comparison did not finish, or because the copies differ and the other
    /// side has to repair them.
    pub fn failed(&mut self, peer: &NodeId, partition: PartitionId, now_ms: u64, jitter: f64) {
        let Some(range) = self.ranges.get_mut(&(peer.clone(), partition)) else { return };
        let longest_ms = if range.mover == Mover::Local { RETRY_AWAITED_MAX_MS } else { RETRY_MAX_MS };
        let wait_ms = (RETRY_MIN_MS << range.failures.min(16)).min(longest_ms);
        range.failures = range.failures.saturating_add(1);
        range.due_ms = now_ms + (wait_ms as f64 * (0.5 + 0.5 * jitter.clamp(0.0, 1.0))) as u64;
    }

    /// Retries the range shortly, because one side still uses an older ring.
    pub fn look_again(&mut self, peer: &NodeId, partition: PartitionId, now_ms: u64) {
        if let Some(range) = self.ranges.get_mut(&(peer.clone(), partition)) {
            range.due_ms = now_ms + LOOK_AGAIN_MS;
        }
    }

    /// Returns how many ranges that this node fetches are backing off after a failure, and the ms
    /// until the first retry.
    pub fn waiting(&self, now_ms: u64) -> (usize, Option<u64>) {
        let waits = |range: &&Range| range.mover == Mover::Local && range.failures > 0;
        let waiting: Vec<u64> =
            self.ranges.values().filter(waits).map(|range| range.due_ms.saturating_sub(now_ms)).collect();
        (waiting.len(), waiting.into_iter().min())
    }

    /// Makes all ranges due at once that this node fetches or that a peer fetches from it.
    pub fn try_again(&mut self, now_ms: u64) {
        for range in self.ranges.values_mut().filter(|range| range.mover != Mover::ByParity) {
            (range.due_ms, range.failures) = (now_ms, 0);
        }
    }

    /// Called when the copies differ and pending hints explain it. Returns whether to leave the
    /// repair to the hints, in which case the range is checked again shortly.
    pub fn waits_for_hints(&mut self, peer: &NodeId, partition: PartitionId, now_ms: u64) -> bool {
        let Some(range) = self.ranges.get_mut(&(peer.clone(), partition)) else { return false };
        // A move waits for this comparison, and a hint may wait for the move, so waiting could
        // deadlock.
        if range.is_moving {
            return false;
        }
        let since_ms = *range.waits_since_ms.get_or_insert(now_ms);
        if now_ms.saturating_sub(since_ms) >= HINTS_FIRST_MAX_MS {
            return false;
        }
        range.due_ms = now_ms + HINTS_PAUSE_MS;
        true
    }

    /// Whether this node transfers the records when the copies of this range differ.
    pub fn moves(&self, local: &NodeId, peer: &NodeId, partition: PartitionId) -> bool {
        let Some(range) = self.ranges.get(&(peer.clone(), partition)) else { return false };
        match range.mover {
            Mover::Local => true,
            Mover::Peer => false,
            Mover::ByParity => drives(local, peer, partition) || range.failures >= TAKEOVER_FAILURES,
        }
    }

    pub fn range(&self, peer: &NodeId, partition: PartitionId) -> Option<&Range> {
        self.ranges.get(&(peer.clone(), partition))
    }

    /// All ranges, by peer and partition.
    pub fn ranges(&self) -> impl Iterator<Item = (&NodeId, PartitionId, &Range)> {
        self.ranges.iter().map(|((peer, partition), range)| (peer, *partition, range))
    }

    /// Returns the number of ranges, and how many were verified at `at_ms` or later.
    pub fn verified_since(&self, at_ms: u64) -> (u64, u64) {
        let done =
            self.ranges.values().filter(|range| range.verified_ms.is_some_and(|verified_ms| verified_ms >= at_ms));
        (self.ranges.len() as u64, done.count() as u64)
    }

    /// Returns the peers that share a range with this node.
    pub fn peers(&self) -> Vec<NodeId> {
        let mut peers: Vec<NodeId> = self.ranges.keys().map(|(peer, _)| peer.clone()).collect();
        peers.dedup();
        peers
    }

    /// Summarizes the ranges shared with a peer.
    pub fn progress(&self, peer: &NodeId, now_ms: u64) -> Progress {
        let mut progress = Progress::default();
        for (_, range) in self.of(peer) {
            let age_ms = now_ms.saturating_sub(range.verified_ms.unwrap_or(range.known_since_ms));
            let is_fresh = range.verified_ms.is_some() && age_ms <= self.interval_ms;
            progress.ranges += 1;
            progress.dirty += u64::from(range.dirty);
            progress.verified += u64::from(is_fresh && !range.dirty);
            progress.oldest_ms = progress.oldest_ms.max(age_ms);
        }
        progress
    }

    fn of<'a>(&'a self, peer: &'a NodeId) -> impl Iterator<Item = (PartitionId, &'a Range)> {
        let whole = (peer.clone(), PartitionId(0))..=(peer.clone(), PartitionId(u32::MAX));
        self.ranges.range(whole).map(|((_, partition), range)| (*partition, range))
    }

    fn of_mut(&mut self, peer: &NodeId) -> impl Iterator<Item = (PartitionId, &mut Range)> {
        let whole = (peer.clone(), PartitionId(0))..=(peer.clone(), PartitionId(u32::MAX));
        self.ranges.range_mut(whole).map(|((_, partition), range)| (*partition, range))
    }
}

/// Whether `local` is the side that transfers the records. Each side drives half the partitions.
pub(crate) fn drives(local: &NodeId, peer: &NodeId, partition: PartitionId) -> bool {
    (local < peer) == partition.0.is_multiple_of(2)
}

/// One reading of a partition's leaves on both sides.
#[derive(Clone, Debug)]
pub struct Reading {
    pub ours: Vec<Digest>,
    pub theirs: Vec<Digest>,
}

impl Reading {
    /// Whether a large partition differs in few leaves. Writes in flight may be the only cause, so
    /// another reading may spare both sides a walk through all of its records.
    pub fn is_nearly_equal(&self) -> bool {
        let is_large = !self.ours.contains(&Digest::EMPTY);
        let differing = LeafSet::differing(&self.ours, &self.theirs).len() as usize;
        is_large && (1..self.ours.len() / 2).contains(&differing)
    }
}

/// Returns the leaves that differ in two readings taken some time apart. Writes in flight cause
/// differences that need no repair. So a leaf counts as equal if any reading of one side matches
/// any reading of the other.
pub fn still_differing(first: &Reading, second: &Reading) -> LeafSet {
    let pairs = [
        (&first.ours, &first.theirs),
        (&first.ours, &second.theirs),
        (&second.ours, &first.theirs),
        (&second.ours, &second.theirs),
    ];
    let sets = pairs.map(|(ours, theirs)| LeafSet::differing(ours, theirs));
    sets[1..].iter().fold(sets[0], |all, set| all.and(*set))
}

/// The leaves that have not changed between two readings.
pub fn untouched(first: &Reading, second: &Reading) -> LeafSet {
    let changed = [LeafSet::differing(&first.ours, &second.ours), LeafSet::differing(&first.theirs, &second.theirs)];
    (0..=u8::MAX).filter(|leaf| !changed.iter().any(|set| set.contains(*leaf))).collect()
}

/// The sorted keys of one side, with the digests of their records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listed {
    pub records: Vec<(RecordKey, Digest)>,
    /// The list covers the keys up to and including this one; `None`: to the end.
    pub covers_up_to: Option<RecordKey>,
}

/// The result of comparing two key lists.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Differences {
    /// Keys that the other side lacks or holds in a different version.
    pub push: Vec<RecordKey>,
    /// Keys that this side lacks or holds in a different version.
    pub pull: Vec<RecordKey>,
    /// Both lists have been compared up to here; `None`: to the end.
    pub compared_up_to: Option<RecordKey>,
}

/// Compares two lists over the keys that both cover.
pub fn differences(ours: &Listed, theirs: &Listed) -> Differences {
    let ends = [&ours.covers_up_to, &theirs.covers_up_to];
    let end = ends.into_iter().flatten().min();
    let within = |listed: &Listed| -> BTreeMap<RecordKey, Digest> {
        listed.records.iter().filter(|(key, _)| end.is_none_or(|end| key <= end)).cloned().collect()
    };
    let (ours, theirs) = (within(ours), within(theirs));
    let lacking = |some: &BTreeMap<RecordKey, Digest>, others: &BTreeMap<RecordKey, Digest>| {
        some.iter().filter(|(key, digest)| others.get(*key) != Some(*digest)).map(|(key, _)| key.clone()).collect()
    };
    Differences { push: lacking(&ours, &theirs), pull: lacking(&theirs, &ours), compared_up_to: end.cloned() }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::{
        Differences, LOOK_AGAIN_MS, Listed, REPAIR_AGAIN_MS, RETRY_MAX_MS, Reading, Schedule, differences, drives,
        still_differing,
    };
    use crate::anti_entropy::merkle::{Digest, LEAVES};
    use crate::node_id::NodeId;
    use crate::record_key::RecordKey;
    use crate::ring::claim::claim;
    use crate::ring::topology::Topology;
    use crate::ring::{Member, PartitionId, Ring};

    fn node(at: usize) -> NodeId {
        NodeId::new(&format!("n{at}")).unwrap()
    }

    fn ring(nodes: usize) -> Ring {
        let members: Vec<Member> = (0..nodes).map(|at| Member { id: node(at), zone: None, weight: 1 }).collect();
        claim(None, &members, 16, 3).unwrap()
    }

    fn digest(content: u8) -> Digest {
        Digest::from_bytes([content; 16])
    }

    fn key(name: u8) -> RecordKey {
        RecordKey::new(PartitionId(1), "t", &[name])
    }

    fn listed(records: &BTreeMap<u8, u8>, after: Option<&RecordKey>, limit: usize) -> Listed {
        let all = records.iter().map(|(name, content)| (key(*name), digest(*content)));
        let mut rest: Vec<_> = all.filter(|(key, _)| after.is_none_or(|after| key > after)).collect();
        let more = rest.len() > limit;
        rest.truncate(limit);
        let covers_up_to = more.then(|| rest.last().map(|(key, _)| key.clone())).flatten();
        Listed { records: rest, covers_up_to }
    }

    fn contents() -> impl Strategy<Value = BTreeMap<u8, u8>> {
        prop::collection::btree_map(any::<u8>(), 1..4_u8, 0..60)
    }

    proptest! {
        /// Slice by slice, with slices of any size on either side, every key that differs is found
        /// exactly once, and no other.
        #[test]
        fn slices_find_the_set_difference(ours in contents(), theirs in contents(), a in 1..20_usize, b in 1..20_usize) {
            let (mut push, mut pull, mut after, mut rounds) = (Vec::new(), Vec::new(), None, 0);
            loop {
                let Differences { push: more_push, pull: more_pull, compared_up_to } =
                    differences(&listed(&ours, after.as_ref(), a), &listed(&theirs, after.as_ref(), b));
                push.extend(more_push);
                pull.extend(more_pull);
                rounds += 1;
                prop_assert!(rounds <= 130, "no end");
                match compared_up_to {
                    Some(end) => after = Some(end),
                    None => break,
                }
            }
            let lacking = |some: &BTreeMap<u8, u8>, others: &BTreeMap<u8, u8>| -> Vec<RecordKey> {
                some.iter().filter(|(name, content)| others.get(*name) != Some(*content)).map(|(name, _)| key(*name)).collect()
            };
            prop_assert_eq!(push, lacking(&ours, &theirs));
            prop_assert_eq!(pull, lacking(&theirs, &ours));
        }

        /// A leaf that was equal in any pair of readings is ignored. An unchanged leaf that differs
        /// is found.
        #[test]
        fn leaves_that_differ_for_good_are_found(
            rotten in prop::collection::btree_set(any::<u8>(), 0..5), first in any::<u8>(), second in any::<u8>(),
        ) {
            let mut base = vec![digest(1); LEAVES];
            let (ours, mut theirs) = (base.clone(), base.clone());
            rotten.iter().for_each(|leaf| theirs[usize::from(*leaf)] = digest(9));
            // One write is in flight to the peer during the first reading, and another from the
            // peer during the second.
            let mut late = ours.clone();
            late[usize::from(first)] = digest(2);
            base[usize::from(first)] = digest(2);
            let mut caught_up = theirs.clone();
            if !rotten.contains(&first) {
                caught_up[usize::from(first)] = digest(2);
            }
            if !rotten.contains(&second) && second != first {
                caught_up[usize::from(second)] = digest(3);
            }
            let before = Reading { ours: late.clone(), theirs: theirs.clone() };
            let after = Reading { ours: late, theirs: caught_up };
            let found = still_differing(&before, &after);
            prop_assert!((0..=255).all(|leaf| found.contains(leaf) == rotten.contains(&leaf)), "{:?}", found);
        }

        /// Both primaries of every pair compare each partition, and exactly one transfers records.
        #[test]
        fn every_range_is_driven_by_one_side(nodes in 2..6_usize) {
            let ring = ring(nodes);
            let schedule = |at| {
                let mut schedule = Schedule::new(1_000);
                schedule.follow(&Topology::settled(ring.clone()), &node(at), 3, 0);
                schedule
            };
            let schedules: Vec<Schedule> = (0..nodes).map(schedule).collect();
            for partition in ring.partition_ids() {
                for (a, b) in (0..nodes).flat_map(|a| (0..nodes).map(move |b| (a, b))).filter(|(a, b)| a != b) {
                    let are_primaries = [a, b].iter().all(|at| ring.primaries(partition, 3).any(|id| *id == node(*at)));
                    prop_assert_eq!(schedules[a].range(&node(b), partition).is_some(), are_primaries);
                    prop_assert!(drives(&node(a), &node(b), partition) != drives(&node(b), &node(a), partition));
                }
            }
        }

        /// Whichever comparisons fail, no range is forgotten. Once the peer responds, no
        /// verification gets older than the interval.
        #[test]
        fn no_range_starves(failures in prop::collection::vec(any::<bool>(), 0..60), jitter in 0.0..1.0_f64) {
            let ring = ring(3);
            let mut schedule = Schedule::new(100_000);
            schedule.follow(&Topology::settled(ring.clone()), &node(0), 3, 0);
            let peer = node(1);
            let mut outcomes = failures.into_iter();
            // Every failed comparison has been retried by this time.
            let mut answers_since_ms = RETRY_MAX_MS;
            let mut now_ms = 0;
            while now_ms < answers_since_ms + 200_000 {
                for partition in schedule.due(&peer, now_ms, 4) {
                    if outcomes.next().unwrap_or(false) {
                        schedule.failed(&peer, partition, now_ms, jitter);
                        answers_since_ms = now_ms + RETRY_MAX_MS;
                    } else {
                        schedule.verified(&peer, partition, now_ms, jitter);
                    }
                }
                if now_ms > answers_since_ms {
                    let progress = schedule.progress(&peer, now_ms);
                    prop_assert_eq!(progress.verified, progress.ranges);
                    prop_assert!(progress.oldest_ms <= 100_000, "{:?}", progress);
                }
                now_ms += 100;
            }
        }
    }

    #[test]
    fn dirty_ranges_come_first_and_at_once() {
        let ring = ring(3);
        let mut schedule = Schedule::new(100_000);
        schedule.follow(&Topology::settled(ring.clone()), &node(0), 3, 0);
        let peer = node(1);
        for partition in schedule.due(&peer, 0, 99) {
            schedule.verified(&peer, partition, 1_000, 0.5);
        }
        assert_eq!(schedule.due(&peer, 2_000, 99), []);
        assert!(schedule.mark_dirty(&peer, PartitionId(7), 2_000));
        assert!(!schedule.mark_dirty(&node(9), PartitionId(7), 2_000));
        assert_eq!(schedule.due(&peer, 2_000, 99), [PartitionId(7)]);
        assert_eq!(schedule.progress(&peer, 2_000).dirty, 1);
        schedule.expect_all(&peer, 3_000);
        assert_eq!(schedule.due(&peer, 3_000, 1), [PartitionId(7)]);
        assert!(schedule.verified(&peer, PartitionId(7), 3_000, 0.5));
        assert_eq!(schedule.progress(&peer, 3_000).dirty, 0);
        assert_eq!(schedule.due(&peer, 3_000, 99).len(), 15);
    }

    /// A range that is marked dirty or requested during a comparison is compared again.
    #[test]
    fn a_comparison_that_began_before_the_request_does_not_satisfy_it() {
        let mut schedule = Schedule::new(100_000);
        schedule.follow(&Topology::settled(ring(3)), &node(0), 3, 0);
        let (peer, partition) = (node(1), PartitionId(7));
        schedule.expect_all(&peer, 5_000);
        assert!(!schedule.verified(&peer, partition, 4_990, 0.5));
        assert!(schedule.due(&peer, 5_000, 99).contains(&partition));
        assert_eq!(
            schedule.range(&peer, partition).and_then(|range| range.verified_ms),
            Some(4_990),
            "it is proof all the same"
        );
        schedule.verified(&peer, partition, 5_000, 0.5);
        assert!(!schedule.due(&peer, 6_000, 99).contains(&partition));

        assert!(schedule.mark_dirty(&peer, partition, 7_000));
        assert!(!schedule.verified(&peer, partition, 6_990, 0.5), "the mark stays");
        assert_eq!((schedule.progress(&peer, 7_000).dirty, schedule.due(&peer, 7_000, 1)), (1, vec![partition]));
        assert!(schedule.verified(&peer, partition, 7_000, 0.5));
        assert_eq!(schedule.progress(&peer, 7_000).dirty, 0);
    }

    #[test]
    fn a_side_that_does_not_drive_takes_over_after_a_while() {
        let ring = ring(3);
        let (local, peer) = (node(0), node(1));
        let mut schedule = Schedule::new(100_000);
        schedule.follow(&Topology::settled(ring.clone()), &local, 3, 0);
        let partition = PartitionId(1);
        assert!(!schedule.moves(&local, &peer, partition));
        (0..4).for_each(|_| schedule.failed(&peer, partition, 0, 0.5));
        assert!(schedule.moves(&local, &peer, partition));
    }

    #[test]
    fn a_range_is_left_to_hints_but_not_for_ever() {
        let mut schedule = Schedule::new(100_000);
        schedule.follow(&Topology::settled(ring(3)), &node(0), 3, 0);
        let (peer, partition) = (node(1), PartitionId(3));
        assert!(schedule.waits_for_hints(&peer, partition, 5_000));
        assert!(!schedule.due(&peer, 5_500, 16).contains(&partition), "it is looked at a little later");
        assert!(schedule.due(&peer, 6_000, 16).contains(&partition));
        assert!(schedule.waits_for_hints(&peer, partition, 604_999));
        assert!(!schedule.waits_for_hints(&peer, partition, 605_000), "the hints may be stuck");
        schedule.verified(&peer, partition, 606_000, 0.5);
        assert!(schedule.waits_for_hints(&peer, partition, 700_000), "another time, other hints");
        assert!(!schedule.waits_for_hints(&node(7), partition, 0), "no range of this node");
    }

    #[test]
    fn a_partition_that_moves_is_not_left_to_hints() {
        let mut topology = Topology::settled(ring(3));
        let grown = claim(Some(&ring(3)), ring(4).members(), 16, 3).unwrap();
        topology.begin(grown, vec![3], [].into()).unwrap();
        let mut schedule = Schedule::new(100_000);
        schedule.follow(&topology, &node(0), 3, 0);
        let partition = topology.moving().next().unwrap();
        assert!(schedule.range(&node(1), partition).is_some());
        assert!(!schedule.waits_for_hints(&node(1), partition, 0));
    }

    #[test]
    fn a_partition_that_was_copied_ahead_of_its_logs_stays_first_and_holds_up_no_other() {
        let mut topology = Topology::settled(ring(3));
        let grown = claim(Some(&ring(3)), ring(4).members(), 16, 3).unwrap();
        topology.begin(grown, vec![3], [].into()).unwrap();
        let mut schedule = Schedule::new(100_000);
        schedule.follow(&topology, &node(3), 3, 0);
        let peer = node(0);
        let first = schedule.next_round(&peer, 0, 1)[0];
        schedule.verified(&peer, first, 0, 0.5);
        schedule.look_again(&peer, first, 0);
        let round = schedule.next_round(&peer, LOOK_AGAIN_MS, 1);
        assert_eq!((round[0], round.len()), (first, 2));
        assert!(schedule.was_just_verified(&peer, first, LOOK_AGAIN_MS));
        assert!(!schedule.was_just_verified(&peer, first, REPAIR_AGAIN_MS));
    }
}
