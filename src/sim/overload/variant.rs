//! The variants of the overload phase, their names, and the machines and items that each gets.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::liveness::steady_plan;
use crate::world::cluster::limits::Bottleneck;
use crate::world::disk::DiskHabits;
use crate::world::swarm::Plan;

const BOTTLENECKS: [(&str, Bottleneck); 3] =
    [("links", Bottleneck::Links), ("disks", Bottleneck::Disks), ("processors", Bottleneck::Processors)];

const WRITES: [(&str, Writes); 4] = [
    ("plain", Writes::Plain),
    ("stream", Writes::Stream),
    ("indexes", Writes::Indexes),
    ("transactions", Writes::Transactions),
];

const TIMES: RangeInclusive<u32> = 2..=10;
const NODES: RangeInclusive<u32> = 3..=5;
const WORKERS: RangeInclusive<u32> = 1..=2;

/// What a write involves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Writes {
    Plain,
    Stream,
    /// The table has a global and a local index.
    Indexes,
    /// Each write puts two items.
    Transactions,
}

/// A variant of the overload phase. Its name is a list of words, such as `disks-leader-stream-x8`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Overload {
    pub(super) bottleneck: Bottleneck,
    pub(super) has_leaders: bool,
    pub(super) writes: Writes,
    /// Whether half of the requests are gets.
    pub(super) has_reads: bool,
    /// Whether the clients retry as the AWS SDKs do.
    pub(super) retries: bool,
    /// Whether a second access key sends a small and steady load.
    pub(super) has_modest_key: bool,
    /// The load of the burst, as a multiple of the capacity.
    pub(super) times: u32,
    nodes: u32,
    workers: u32,
}

/// A name that describes no variant.
#[derive(Debug, thiserror::Error)]
pub enum UnknownOverload {
    #[error(
        "`{word}` is none of links, disks, processors; leader, leaderless; plain, stream, indexes, transactions; \
         reads; retries; modest; x2 to x10; nodes3 to nodes5; workers1, workers2"
    )]
    Word { word: String },
    #[error("only a leader table can have a stream")]
    LeaderlessStream,
}

impl Overload {
    /// What a name leaves out is as in this variant.
    const SIMPLEST: Self = Self {
        bottleneck: Bottleneck::Links,
        has_leaders: true,
        writes: Writes::Plain,
        has_reads: false,
        retries: false,
        has_modest_key: false,
        times: 5,
        nodes: 3,
        workers: 1,
    };

    /// The variant of a seed.
    #[must_use]
    pub fn drawn_from(seed: u64) -> Self {
        let rng = &mut StdRng::seed_from_u64(seed ^ 1 << 50);
        let (_, bottleneck) = BOTTLENECKS[rng.random_range(0..BOTTLENECKS.len())];
        let (_, writes) = WRITES[rng.random_range(0..WRITES.len())];
        Self {
            bottleneck,
            has_leaders: writes == Writes::Stream || rng.random(),
            writes,
            has_reads: rng.random(),
            retries: rng.random(),
            has_modest_key: rng.random_bool(0.3),
            times: rng.random_range(TIMES),
            nodes: if rng.random_bool(0.7) { *NODES.start() } else { rng.random_range(NODES) },
            workers: rng.random_range(WORKERS),
        }
    }

    /// Every bottleneck with every kind of table and of load, at five times the capacity.
    #[must_use]
    pub fn matrix() -> Vec<Self> {
        let mut matrix = Vec::new();
        for (_, bottleneck) in BOTTLENECKS {
            for has_leaders in [true, false] {
                let plain = Self { bottleneck, has_leaders, ..Self::SIMPLEST };
                let retrying = Self { retries: true, ..plain };
                matrix.extend([plain, Self { has_modest_key: true, ..plain }, Self { has_reads: true, ..retrying }]);
                matrix.extend(has_leaders.then_some(Self { writes: Writes::Stream, ..retrying }));
                matrix.extend([Writes::Indexes, Writes::Transactions].map(|writes| Self { writes, ..retrying }));
            }
        }
        matrix
    }

    /// Apart from their bottleneck, the machines are fast and steady.
    pub(crate) fn plan(self) -> Plan {
        let (nodes, workers) = (self.nodes as usize, self.workers as usize);
        let steady = steady_plan();
        // Divided groups would make the disk a second bottleneck.
        let disk = DiskHabits { divides_instants: false, ..steady.disk };
        Plan { nodes, workers, disk, streams: None, compared_every_s: Some(60), ..steady }
    }

    /// The work that each machine's bottleneck does in a second. With [`item_bytes`], this gives a
    /// capacity of about a hundred requests a second, which takes little real time.
    ///
    /// [`item_bytes`]: Self::item_bytes
    pub(super) const fn units_per_s(self) -> u32 {
        match self.bottleneck {
            Bottleneck::Links => 1_000_000,
            Bottleneck::Disks => 2_000_000,
            Bottleneck::Processors => 600_000 * self.weight(),
        }
    }

    pub(super) const fn item_bytes(self) -> usize {
        let bytes = match self.bottleneck {
            Bottleneck::Links => 12_000 / self.weight(),
            Bottleneck::Disks => 20_000 / self.weight(),
            Bottleneck::Processors => 300,
        };
        bytes as usize
    }

    pub(super) const fn share_of_writes(self) -> f64 {
        if self.has_reads { 0.5 } else { 1.0 }
    }

    /// Roughly how many plain puts a write costs.
    const fn weight(self) -> u32 {
        match self.writes {
            Writes::Plain | Writes::Indexes => 1,
            Writes::Stream => 2,
            Writes::Transactions => 4,
        }
    }

    fn with_word(self, word: &str) -> Option<Self> {
        let number = |prefix: &str, range: RangeInclusive<u32>| {
            word.strip_prefix(prefix)?.parse().ok().filter(|number| range.contains(number))
        };
        match word {
            "leader" | "leaderless" => Some(Self { has_leaders: word == "leader", ..self }),
            "reads" => Some(Self { has_reads: true, ..self }),
            "retries" => Some(Self { retries: true, ..self }),
            "modest" => Some(Self { has_modest_key: true, ..self }),
            _ => named(&BOTTLENECKS, word)
                .map(|bottleneck| Self { bottleneck, ..self })
                .or_else(|| Some(Self { writes: named(&WRITES, word)?, ..self }))
                .or_else(|| Some(Self { times: number("x", TIMES)?, ..self }))
                .or_else(|| Some(Self { nodes: number("nodes", NODES)?, ..self }))
                .or_else(|| Some(Self { workers: number("workers", WORKERS)?, ..self })),
        }
    }
}

fn named<T: Copy>(names: &[(&str, T)], word: &str) -> Option<T> {
    names.iter().find(|(name, _)| *name == word).map(|(_, value)| *value)
}

fn name_of<T: PartialEq>(names: &[(&str, T)], wanted: &T) -> String {
    names.iter().filter(|(_, value)| value == wanted).map(|(name, _)| *name).collect()
}

impl FromStr for Overload {
    type Err = UnknownOverload;

    fn from_str(name: &str) -> Result<Self, UnknownOverload> {
        let mut overload = Self::SIMPLEST;
        for word in name.split('-') {
            overload = overload.with_word(word).ok_or_else(|| UnknownOverload::Word { word: word.to_owned() })?;
        }
        if overload.writes == Writes::Stream && !overload.has_leaders {
            return Err(UnknownOverload::LeaderlessStream);
        }
        Ok(overload)
    }
}

impl fmt::Display for Overload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = [
            (true, name_of(&BOTTLENECKS, &self.bottleneck)),
            (true, if self.has_leaders { "leader" } else { "leaderless" }.to_owned()),
            (self.writes != Self::SIMPLEST.writes, name_of(&WRITES, &self.writes)),
            (self.has_reads, "reads".to_owned()),
            (self.retries, "retries".to_owned()),
            (self.has_modest_key, "modest".to_owned()),
            (self.times != Self::SIMPLEST.times, format!("x{}", self.times)),
            (self.nodes != Self::SIMPLEST.nodes, format!("nodes{}", self.nodes)),
            (self.workers != Self::SIMPLEST.workers, format!("workers{}", self.workers)),
        ];
        let words: Vec<String> = words.into_iter().filter_map(|(applies, word)| applies.then_some(word)).collect();
        f.pad(&words.join("-"))
    }
}

#[cfg(test)]
mod tests {
    use super::Overload;

    #[test]
    fn a_variant_is_found_by_its_name() {
        for overload in (0..500).map(Overload::drawn_from).chain(Overload::matrix()) {
            assert_eq!(overload.to_string().parse::<Overload>().unwrap(), overload);
        }
    }

    #[test]
    fn other_names_are_refused() {
        for name in ["", "link", "links-x1", "links-x11", "disks-nodes2", "leaderless-stream"] {
            assert!(name.parse::<Overload>().is_err(), "{name}");
        }
    }
}
