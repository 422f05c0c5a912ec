//! The purges in the cluster's metadata. A purge and each of its rounds are numbered by the
//! revision in which they began.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::node_id::NodeId;
use crate::tombstones::garbage_list::Cutoff;

/// The running purge, and how far the earlier ones have come.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Purges {
    /// The last request. Those that come while a purge runs share the next one.
    requested: Request,
    /// The last request that has been carried out, which covers all earlier ones.
    finished: Request,
    running: Option<Purge>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Request {
    number: u64,
    /// In ms since the Unix epoch. What has expired by then counts as deleted.
    at_ms: u64,
}

/// A purge that has not ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Purge {
    request: Request,
    /// A purge begins a new round whenever what its members have done may no longer hold.
    pub round: u64,
    pub stage: Stage,
    /// The members that have ended the stage.
    pub done: BTreeSet<NodeId>,
    /// The tombstones that the members had at the end of their comparisons.
    pub cutoff: Cutoff,
    layout: Layout,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Stage {
    Draining,
    Comparing,
    Collecting,
    Erasing,
}

/// Which disks hold the partitions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Layout {
    /// Each member's id in the metadata log, which changes with its disk.
    pub disks: BTreeMap<NodeId, u64>,
    pub ring_epoch: u64,
    pub is_moving: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PurgeChange {
    Request {
        now_ms: u64,
    },
    /// Gives up the running purge, and the requests that wait for it.
    Cancel,
    /// A member has ended a stage.
    StageDone {
        node: NodeId,
        round: u64,
        stage: Stage,
        /// It counts only at the end of [`Stage::Comparing`].
        tombstones: Cutoff,
    },
    /// A member has found a tombstone that had been removed, so others may have it again too.
    Repeat {
        round: u64,
    },
}

impl Stage {
    pub const ALL: [Self; 4] = [Self::Draining, Self::Comparing, Self::Collecting, Self::Erasing];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Draining => "draining",
            Self::Comparing => "comparing",
            Self::Collecting => "collecting",
            Self::Erasing => "erasing",
        }
    }

    /// Returns how many stages come before this one.
    pub const fn place(self) -> usize {
        self as usize
    }
}

impl Purge {
    pub const fn number(&self) -> u64 {
        self.request.number
    }

    pub const fn requested_ms(&self) -> u64 {
        self.request.at_ms
    }

    /// Whether this member has its part of the stage to do. All rest while partitions move.
    pub fn awaits(&self, node: &NodeId) -> bool {
        !self.layout.is_moving && self.layout.disks.contains_key(node) && !self.done.contains(node)
    }
}

impl Purges {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub const fn running(&self) -> Option<&Purge> {
        self.running.as_ref()
    }

    /// Returns the number of the last request.
    pub const fn requested(&self) -> u64 {
        self.requested.number
    }

    /// Returns the number up to which all requests have been carried out.
    pub const fn finished(&self) -> u64 {
        self.finished.number
    }

    /// Returns when the last finished purge was requested.
    pub fn purged_before_ms(&self) -> Option<u64> {
        (self.finished.number > 0).then_some(self.finished.at_ms)
    }

    /// Returns the tombstones that may be removed whatever their age.
    pub fn due_tombstones(&self) -> Cutoff {
        self.running().filter(|purge| purge.stage == Stage::Collecting).map_or_default(|purge| purge.cutoff)
    }

    /// Returns the time up to which expired values may be dropped whatever their age.
    pub fn due_values_ms(&self) -> Option<u64> {
        self.running().filter(|purge| purge.stage == Stage::Comparing).map(Purge::requested_ms)
    }

    /// Makes a change, which gets this revision. Returns whether anything has changed.
    pub fn apply(&mut self, change: &PurgeChange, revision: u64, layout: Layout) -> bool {
        match change {
            PurgeChange::Request { now_ms } => {
                self.requested = Request { number: revision, at_ms: *now_ms };
                if self.running.is_none() {
                    self.begin_round(revision, layout);
                }
                true
            }
            PurgeChange::Cancel => self.running.take().is_some(),
            PurgeChange::StageDone { node, round, stage, tombstones } => {
                let is_awaited =
                    |purge: &&mut Purge| (purge.round, purge.stage) == (*round, *stage) && purge.awaits(node);
                let Some(purge) = self.running.as_mut().filter(is_awaited) else { return false };
                purge.done.insert(node.clone());
                if *stage == Stage::Comparing {
                    purge.cutoff = purge.cutoff.join(*tombstones);
                }
                if purge.done.len() == purge.layout.disks.len() {
                    self.end_stage(revision);
                }
                true
            }
            PurgeChange::Repeat { round } => {
                let is_current = self.running().is_some_and(|purge| purge.round == *round);
                if is_current {
                    self.begin_round(revision, layout);
                }
                is_current
            }
        }
    }

    /// Begins a new round if partitions or disks have changed, because another disk may hold
    /// anything.
    pub fn follow(&mut self, revision: u64, layout: impl FnOnce() -> Layout) {
        let Some(purge) = &self.running else { return };
        let layout = layout();
        if purge.layout != layout {
            self.begin_round(revision, layout);
        }
    }

    fn begin_round(&mut self, round: u64, layout: Layout) {
        let (request, done, cutoff) = (self.requested, BTreeSet::new(), Cutoff::default());
        self.running = Some(Purge { request, round, stage: Stage::Draining, done, cutoff, layout });
    }

    fn end_stage(&mut self, revision: u64) {
        let Some(purge) = self.running.take() else { return };
        if let Some(&stage) = Stage::ALL.get(purge.stage.place() + 1) {
            self.running = Some(Purge { stage, done: BTreeSet::new(), ..purge });
            return;
        }
        self.finished = purge.request;
        if self.requested != self.finished {
            self.begin_round(revision, purge.layout);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(name: &str) -> NodeId {
        NodeId::new(name).unwrap()
    }

    fn layout() -> Layout {
        Layout { disks: [(node("a"), 1), (node("b"), 2)].into(), ring_epoch: 1, is_moving: false }
    }

    fn requested_at(revision: u64) -> Purges {
        let mut purges = Purges::default();
        assert!(purges.apply(&PurgeChange::Request { now_ms: 1_000 }, revision, layout()));
        purges
    }

    fn report(purges: &mut Purges, name: &str, round: u64, stage: Stage) -> bool {
        let tombstones = Cutoff { deleted_ms: Some(u64::from(name.as_bytes()[0])), expired_ms: None };
        purges.apply(&PurgeChange::StageDone { node: node(name), round, stage, tombstones }, 50, layout())
    }

    fn take_stages(purges: &mut Purges, round: u64, stages: &[Stage]) {
        for stage in stages {
            assert!(report(purges, "b", round, *stage) && report(purges, "a", round, *stage));
        }
    }

    #[test]
    fn a_stage_ends_only_when_every_member_has_reported_it_in_this_round() {
        let mut purges = requested_at(7);
        assert!(report(&mut purges, "a", 7, Stage::Draining));
        assert!(!report(&mut purges, "a", 7, Stage::Draining), "a member counts once");
        assert!(!report(&mut purges, "stranger", 7, Stage::Draining));
        assert!(!report(&mut purges, "b", 6, Stage::Draining));
        assert!(!report(&mut purges, "b", 7, Stage::Comparing));
        assert_eq!(purges.running().unwrap().stage, Stage::Draining);
        assert!(report(&mut purges, "b", 7, Stage::Draining));
        take_stages(&mut purges, 7, &Stage::ALL[1..]);
        assert_eq!((purges.running(), purges.finished(), purges.purged_before_ms()), (None, 7, Some(1_000)));
    }

    #[test]
    fn the_newest_tombstone_of_any_member_is_due_only_while_they_are_collected() {
        let mut purges = requested_at(7);
        take_stages(&mut purges, 7, &[Stage::Draining]);
        assert_eq!(purges.due_tombstones(), Cutoff::default());
        take_stages(&mut purges, 7, &[Stage::Comparing]);
        assert_eq!(purges.due_tombstones().deleted_ms, Some(u64::from(b'b')));
        take_stages(&mut purges, 7, &[Stage::Collecting]);
        assert_eq!(purges.due_tombstones(), Cutoff::default());
    }

    #[test]
    fn a_second_request_gets_a_purge_of_its_own_and_does_not_delay_the_first() {
        let mut purges = requested_at(7);
        take_stages(&mut purges, 7, &[Stage::Draining]);
        purges.apply(&PurgeChange::Request { now_ms: 2_000 }, 20, layout());
        take_stages(&mut purges, 7, &Stage::ALL[1..]);
        assert_eq!((purges.finished(), purges.running().map(Purge::number)), (7, Some(20)));
        take_stages(&mut purges, 50, &Stage::ALL);
        assert_eq!((purges.finished(), purges.running()), (20, None));
    }

    #[test]
    fn another_disk_a_move_or_a_returned_tombstone_begins_a_new_round() {
        let mut erasing = requested_at(7);
        take_stages(&mut erasing, 7, &Stage::ALL[..3]);
        let place = |purges: &Purges| purges.running().map(|purge| (purge.round, purge.stage));

        let mut purges = erasing.clone();
        purges.follow(30, layout);
        assert!(!purges.apply(&PurgeChange::Repeat { round: 6 }, 30, layout()));
        assert_eq!(purges, erasing);
        purges.apply(&PurgeChange::Repeat { round: 7 }, 30, layout());
        assert_eq!(place(&purges), Some((30, Stage::Draining)));

        let mut purges = erasing.clone();
        purges.follow(30, || Layout { disks: [(node("a"), 1), (node("b"), 3)].into(), ..layout() });
        assert_eq!(place(&purges), Some((30, Stage::Draining)));

        erasing.follow(30, || Layout { is_moving: true, ..layout() });
        assert!(!report(&mut erasing, "a", 30, Stage::Draining), "the purge rests during the move");
    }

    #[test]
    fn a_cancelled_purge_never_counts_as_finished() {
        let mut purges = requested_at(7);
        take_stages(&mut purges, 7, &Stage::ALL[..3]);
        assert!(report(&mut purges, "a", 7, Stage::Erasing));
        assert!(purges.apply(&PurgeChange::Cancel, 30, layout()));
        assert!(!report(&mut purges, "b", 7, Stage::Erasing));
        assert_eq!((purges.requested(), purges.finished(), purges.running()), (7, 0, None));
    }
}
