//! What a seed decides before a run begins: the cluster, the quorum, the faults and how often they
//! strike, what clients do.
//!
//! Every seed leaves most kinds of fault out. A run with all of them would hardly ever acknowledge
//! anything, and find little.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::defect::Defect;
use super::delay::{Delay, Spread};
use super::disk::DiskHabits;
use super::fault::Fault;
use crate::sim::history::writes::Promises;

/// The ring's partitions: few, so that every one is met.
const PARTITIONS: u32 = 64;

/// The shapes of quorum that are drawn: N, R, W.
const QUORUMS: &[(u8, u8, u8)] =
    &[(3, 2, 2), (3, 2, 2), (3, 2, 2), (3, 1, 1), (3, 1, 2), (3, 1, 3), (3, 3, 1), (3, 2, 3), (2, 1, 2), (1, 1, 1)];

/// As good as for ever, in seconds.
pub(crate) const TOMBSTONES_KEPT_S: u64 = 86_400;

/// How long faults strike in a run, in ms.
const FAULTY_MS: u64 = 240_000;

/// What all clients of a run may do in a second, roughly. More would not find more: what finds is
/// the number of faults.
const OPERATIONS_PER_SECOND: std::ops::RangeInclusive<u64> = 4..=20;

/// The longest time between two faults where a mistake needs two kinds of them to meet, in ms.
const EPOCH_STRIKE_INTERVAL_MAX_MS: u64 = 2_000;

/// The longest time between two changes of the members where a mistake is one of moving partitions,
/// in ms.
const MOVES_EVERY_MAX_MS: u64 = 10_000;

/// How wrong a clock may be where a mistake is one of trusting it, in ms.
const CLOCK_ERROR_MAX_MS: i64 = 150;

/// Everything that is fixed for a run.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// How many nodes there are.
    pub nodes: usize,
    /// How many more wait to be joined to them.
    pub spares: usize,
    /// The longest time between two changes of the members, in ms; `None`: they stay.
    pub moves_every_max_ms: Option<u64>,
    /// Whether a node that has left may come back under its name with an empty disk.
    pub reuses_names: bool,
    /// The ring's partitions.
    pub partitions: u32,
    /// Replicas compare each partition once in this time; `None`: never.
    pub compared_every_s: Option<u64>,
    /// Workers of each node.
    pub workers: usize,
    /// N.
    pub n: u8,
    /// R.
    pub r: u8,
    /// W.
    pub w: u8,
    /// Whether fallbacks count.
    pub sloppy: bool,
    /// How long bytes take.
    pub delay: Delay,
    /// How that is spread.
    pub spread: Spread,
    /// How disks write.
    pub disk: DiskHabits,
    /// Bound of the records that a node keeps in memory, in bytes.
    pub cache_bytes: u64,
    /// Bound of the hints for one node, in bytes.
    pub hints_max_bytes: u64,
    /// How wrong a clock may be, in ms.
    pub clock_error_max_ms: i64,
    /// How wrong a clock is that is wrong by more than that, in ms.
    pub clock_excess_ms: i64,
    /// What goes wrong in this run. What is there several times strikes more often.
    pub faults: Vec<Fault>,
    /// The longest time between two faults, in ms.
    pub strike_interval_max_ms: u64,
    /// The longest time until a fault is over, in ms.
    pub fault_max_ms: u64,
    /// What clients do.
    pub workload: Workload,
    /// How many clients there are.
    pub clients: usize,
    /// How many keys they share.
    pub keys: usize,
    /// How much more often the first of them are used: the exponent of Zipf's law.
    pub skew: f64,
    /// The longest time that a client waits between two operations, in ms.
    pub think_max_ms: u64,
    /// How long faults strike, in ms.
    pub faulty_ms: u64,
    /// The age from which a hint may be given up, in seconds.
    pub hints_max_age_s: u64,
    /// The age from which a tombstone may go, in seconds.
    pub tombstones_min_age_s: u64,
    /// What is built in, to see whether it is found.
    pub defect: Option<Defect>,
}

impl Plan {
    /// The plan of a seed.
    #[must_use]
    pub fn drawn_from(seed: u64) -> Self {
        let rng = &mut StdRng::seed_from_u64(seed);
        let (n, r, w) = QUORUMS.choose(rng).copied().unwrap_or((3, 2, 2));
        let min_ms = rng.random_range(0..=5);
        let clients = rng.random_range(2..=6);
        let per_second = rng.random_range(OPERATIONS_PER_SECOND);
        let mut plan = Self {
            nodes: rng.random_range(3..=6),
            spares: 0,
            moves_every_max_ms: None,
            reuses_names: false,
            partitions: PARTITIONS,
            // Often, for a run is short.
            compared_every_s: Some(5),
            workers: rng.random_range(1..=2),
            n,
            r,
            w,
            sloppy: rng.random_bool(0.5),
            delay: Delay { min_ms, max_ms: min_ms + rng.random_range(1..=20) },
            spread: Spread::ALL.choose(rng).copied().unwrap_or(Spread::Even),
            disk: DiskHabits { latency_min_ms: 0, latency_max_ms: rng.random_range(1..=30), divides_instants: true },
            cache_bytes: if rng.random_bool(0.5) { 1 << 20 } else { 0 },
            hints_max_bytes: if rng.random_bool(0.3) { 16 << 10 } else { 64 << 20 },
            hints_max_age_s: if rng.random_bool(0.3) { rng.random_range(1..60) } else { 3_600 },
            clock_error_max_ms: rng.random_range(0..=150),
            clock_excess_ms: rng.random_range(600..=20_000),
            faults: faults(rng, w),
            strike_interval_max_ms: rng.random_range(500..=10_000),
            fault_max_ms: rng.random_range(500..=10_000),
            workload: Workload::ALL.choose(rng).copied().unwrap_or(Workload::Mixed),
            clients: clients as usize,
            keys: rng.random_range(1..=8),
            skew: if rng.random_bool(0.3) { rng.random_range(0.8..1.5) } else { 0.0 },
            // Each time a client mostly reads and writes.
            think_max_ms: 4_000 * clients / per_second,
            faulty_ms: FAULTY_MS,
            tombstones_min_age_s: TOMBSTONES_KEPT_S,
            defect: None,
        };
        // Tombstones go only after a while without a failure.
        if rng.random_bool(0.3) {
            plan.strike_interval_max_ms = rng.random_range(20_000..=80_000);
        }
        // A copy of a disk that is older than a tombstone does not know what was deleted.
        let min_age_s = rng.random_range(1..=20);
        if !plan.faults.contains(&Fault::StaleDisk) {
            plan.tombstones_min_age_s = min_age_s;
        }
        plan.draw_moves(rng);
        // Drawn last, and seldom: most seeds mean what they meant before there was such a day, and
        // it keeps a cluster busy for a minute.
        if rng.random_bool(0.2) {
            plan.faults.push(Fault::LateReturn);
        }
        // Like every fault that makes a node forget, it needs a second copy of each write.
        if rng.random_bool(0.15) && w > 1 {
            plan.faults.push(Fault::LostDiskWhileBehind);
        }
        plan
    }

    /// In about half of the runs members come and go. Where a node forgets as well, less can be
    /// held against the cluster; and where a voter may be set back, nothing that it has agreed on.
    fn draw_moves(&mut self, rng: &mut StdRng) {
        let (drawn, spares, every_max_ms) =
            (rng.random_range(0..10), rng.random_range(0..=3), rng.random_range(5_000..=40_000));
        let moves = match self.faults.contains(&Fault::StaleDisk) {
            true => false,
            false if self.one_forgets() => drawn < 3,
            false => drawn < 7,
        };
        if moves {
            (self.spares, self.moves_every_max_ms) = (spares, Some(every_max_ms));
        }
    }

    /// The same run with the members that it begins with.
    #[must_use]
    pub fn without_moves(self) -> Self {
        Self { spares: 0, moves_every_max_ms: None, ..self }
    }

    fn one_forgets(&self) -> bool {
        self.faults.iter().any(|fault| fault.makes_forget())
    }

    /// Whether a node may come back with an empty disk.
    pub(crate) fn loses_disks(&self) -> bool {
        self.faults.iter().any(|fault| fault.empties_a_disk())
    }

    /// Whether clients use the DynamoDB API, and hold each item to linearizability.
    ///
    /// A lost disk is no excuse: it is always the same node's, so another disk holds every
    /// acknowledged write. A disk that is damaged or set back is one, because its node still votes.
    pub(crate) fn checks_linearizability(&self) -> bool {
        let forgets_unawares = self.faults.iter().any(|fault| fault.makes_forget() && !fault.empties_a_disk());
        // The clients would slow down the search for mistakes that do not concern them.
        !forgets_unawares && self.defect.is_none_or(Defect::concerns_linearizability)
    }

    /// What clients may rely on.
    #[must_use]
    pub fn promises(&self) -> Promises {
        let one_forgets = self.one_forgets();
        let in_both = (self.r + self.w).saturating_sub(self.n);
        // A node that takes over asks as many as must have what was acknowledged, if none of them
        // has forgotten it.
        let keeps_acknowledged = !(one_forgets && self.moves_every_max_ms.is_some());
        let clocks_break = self.faults.iter().any(|fault| fault.breaks_clocks());
        // Two clocks, each with its error and what it has drifted in the whole run; and a
        // millisecond for rounding.
        let clock_error_max_ms = 2 * self.clock_error_max_ms.unsigned_abs() + self.faulty_ms / 2_000 + 1;
        Promises {
            reads_see_acknowledged: !self.sloppy && in_both > u8::from(one_forgets) && keeps_acknowledged,
            keeps_acknowledged,
            clock_error_max_ms: (!clocks_break).then_some(clock_error_max_ms),
            nobody_writes_blindly: self.workload.reads_first(),
        }
    }
}

/// A few kinds, some more often than others.
fn faults(rng: &mut StdRng, w: u8) -> Vec<Fault> {
    let chance = rng.random_range(0.05..0.4);
    let possible =
        Fault::ALL.into_iter().filter(|fault| !matches!(fault, Fault::LateReturn | Fault::LostDiskWhileBehind));
    let possible = possible.filter(|fault| w > 1 || !fault.makes_forget());
    let drawn: Vec<Fault> = possible.filter(|_| rng.random_bool(chance)).collect();
    drawn.into_iter().flat_map(|fault| vec![fault; rng.random_range(1..=4)]).collect()
}

/// What the clients of a run do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Workload {
    /// They read, put over what they have read, put blindly, go on from their last put, and delete.
    Mixed,
    /// A register: they write with the context of what they last read or wrote, and never blindly.
    Register,
    /// A set: they read, unite the siblings, add an element, and write with the context.
    Set,
    /// A shopping cart: the same, and they also take elements out.
    Cart,
    /// They delete a key and write it anew, over and over.
    Recreate,
    /// Values that expire, among others.
    Expiring,
}

impl Workload {
    /// All of them.
    pub const ALL: [Self; 6] = [Self::Mixed, Self::Register, Self::Set, Self::Cart, Self::Recreate, Self::Expiring];

    /// Whether clients write only after having read.
    #[must_use]
    pub const fn reads_first(self) -> bool {
        matches!(self, Self::Register | Self::Set | Self::Cart)
    }
}

impl Defect {
    /// Makes room for the mistake in a plan: what a cache would hide is read from the disk, and the
    /// faults that bring the mistake to light are among those that strike.
    pub(crate) fn prepare(self, plan: &mut Plan) {
        match self {
            Self::HintGoneBeforeItsAcknowledgement | Self::TombstoneDroppedByAge => plan.cache_bytes = 0,
            // A disk and all clocks that go backwards together, which is rare unless both do so
            // often. One clock alone is corrected.
            Self::EpochNotDurable if plan.w > 1 => {
                plan.faults.extend([Fault::StaleDisk, Fault::ClocksTogether].repeat(4));
                plan.strike_interval_max_ms = plan.strike_interval_max_ms.min(EPOCH_STRIKE_INTERVAL_MAX_MS);
            }
            // The order in which a clock mints says nothing where its disk is set back.
            Self::ClockNotPersisted => {
                plan.faults.retain(|fault| !fault.makes_forget());
                plan.faults.extend([Fault::PowerFailure, Fault::ClocksTogether].repeat(2));
            }
            // What a read misses must be promised to it, and many must be late to hear of the ring.
            Self::ReadsFromIncompleteOwner | Self::OldOwnerAcknowledges => {
                (plan.n, plan.r, plan.w, plan.sloppy) = (2, 1, 2, false);
                (plan.spares, plan.moves_every_max_ms) = (3, Some(MOVES_EVERY_MAX_MS));
                plan.faults.retain(|fault| !fault.makes_forget());
                plan.faults.extend([Fault::Pause, Fault::Garbled].repeat(2));
                plan.strike_interval_max_ms = plan.strike_interval_max_ms.min(MOVES_EVERY_MAX_MS);
            }
            // Clocks that are further apart than one write is from the next, and reads that are
            // promised to see what was acknowledged.
            Self::OutrankedIsAcknowledged => {
                (plan.n, plan.r, plan.w, plan.sloppy) = (3, 2, 2, false);
                plan.clock_error_max_ms = CLOCK_ERROR_MAX_MS;
                plan.delay = Delay { min_ms: 0, max_ms: 1 };
                plan.disk.latency_max_ms = 1;
                plan.faults.retain(|fault| !fault.makes_forget());
            }
            // What one node shows too late must not be made up for by another replica, and the
            // money has to be counted.
            Self::InstantOfEachNode => {
                (plan.n, plan.r, plan.w, plan.sloppy) = (1, 1, 1, false);
                plan.faults.retain(|fault| !fault.makes_forget());
            }
            Self::PartitionsNotArchived => plan.faults.retain(|fault| !fault.makes_forget() && !fault.breaks_clocks()),
            Self::FutureIsRefused => plan.faults.extend([Fault::ClocksTogether].repeat(4)),
            // Others stand in for one such disk, and a restart heals it.
            Self::FullForGood => plan.faults = vec![Fault::FullDisk],
            Self::PlainPutBypassesSequencer => plan.faults.retain(|fault| !fault.makes_forget()),
            // Of three nodes, the empty one and the one that is behind are a quorum for every item.
            Self::EmptyReplicaVotes => {
                (plan.nodes, plan.n, plan.r, plan.w) = (3, 3, 2, 2);
                plan.faults = vec![Fault::LostDiskWhileBehind];
            }
            _ => {}
        }
        if self.is_made_up_for_by_comparing() {
            plan.compared_every_s = None;
        }
        if !self.concerns_moves() {
            (plan.spares, plan.moves_every_max_ms) = (0, None);
        }
        // A disk that is set back does not know the deletes that came after its copy was made.
        if plan.faults.contains(&Fault::StaleDisk) {
            plan.tombstones_min_age_s = TOMBSTONES_KEPT_S;
        }
        plan.defect = Some(self);
    }
}
