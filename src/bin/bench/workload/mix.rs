//! Chooses the operations of a workload, and their items.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use xxhash_rust::xxh3::xxh3_64;

use super::clients::Script;
use super::table::{COLLECTION_ITEMS, GROUP_ITEMS, Operation};
use super::zipfian::Zipfian;
use crate::args::WorkloadName;
use crate::item_requests::{BATCH_MAX, stride};

/// As in YCSB, this many ranks are hashed onto the items, whatever the size of the table.
const POPULARITY_RANKS: u64 = 10_000_000_000;

/// The endless sequence of a workload's operations.
pub struct Mix {
    name: WorkloadName,
    /// The number of items that the table was loaded with.
    loaded: u64,
    /// The items whose inserts have been acknowledged, oldest first.
    inserted: Vec<u64>,
    last_insert: u64,
    last_in_turn: u64,
    popularity: Zipfian,
    age: Zipfian,
    rng: StdRng,
}

impl Mix {
    /// `seed` determines all choices. Inserts begin that far beyond the loaded items.
    pub fn new(name: WorkloadName, loaded: u64, seed: u64) -> Self {
        Self {
            name,
            loaded,
            inserted: Vec::new(),
            last_insert: loaded + seed,
            last_in_turn: seed % loaded,
            popularity: Zipfian::new(POPULARITY_RANKS),
            age: Zipfian::new(loaded),
            rng: StdRng::seed_from_u64(seed),
        }
    }

    fn uniform(&mut self) -> u64 {
        self.rng.random_range(0..self.loaded)
    }

    fn popular(&mut self) -> u64 {
        xxh3_64(&self.popularity.sample(&mut self.rng).to_le_bytes()) % self.loaded
    }

    fn recent(&mut self) -> u64 {
        let age = self.age.sample(&mut self.rng);
        match self.inserted.iter().nth_back(age as usize) {
            Some(item) => *item,
            None => self.loaded + self.inserted.len() as u64 - 1 - age,
        }
    }

    fn absent(&mut self) -> u64 {
        self.last_insert += 1;
        self.last_insert
    }

    /// Visits all items in a scattered order. Random items would not do, because a batch must not
    /// name an item twice, and transactions that share an item cancel each other.
    fn in_turn(&mut self) -> u64 {
        self.last_in_turn = (self.last_in_turn + stride(self.loaded as usize) as u64) % self.loaded;
        self.last_in_turn
    }
}

impl Script for Mix {
    fn next(&mut self) -> Option<Operation> {
        use WorkloadName::{A, B, BatchWrite, C, D, E, F, Get, IndexQuery, Put, Query, Scan, TransactWrite, Update};
        let percentile = self.rng.random_range(0..100);
        Some(match (self.name, percentile) {
            (A | F, ..50) | (B, ..95) | (C, _) => Operation::Get(self.popular()),
            (A | B, _) => Operation::Update(self.popular()),
            (F, _) => Operation::ReadModifyWrite(self.popular()),
            (D, ..95) => Operation::Get(self.recent()),
            (E, ..95) => query_around(self.popular(), self.rng.random_range(1..=COLLECTION_ITEMS)),
            (D | E, _) => Operation::Put(self.absent()),
            (Get, _) => Operation::Get(self.uniform()),
            (Put, _) => Operation::Put(self.uniform()),
            (Update, _) => Operation::Update(self.uniform()),
            (Query, _) => query_around(self.uniform(), GROUP_ITEMS),
            (IndexQuery, _) => Operation::IndexQuery(self.uniform()),
            (Scan, _) => Operation::Scan { after: self.uniform() },
            (BatchWrite, _) => Operation::Batch((0..BATCH_MAX).map(|_| self.in_turn()).collect()),
            (TransactWrite, _) => Operation::Transaction([self.in_turn(), self.in_turn()]),
        })
    }

    fn succeeded(&mut self, operation: Operation) {
        if let (WorkloadName::D, Operation::Put(item)) = (self.name, operation) {
            self.inserted.push(item);
        }
    }
}

/// Returns a query that begins at `item`, or earlier if the item's collection would end too soon.
fn query_around(item: u64, items: u64) -> Operation {
    let end = (item + 1).next_multiple_of(COLLECTION_ITEMS);
    Operation::Query { first: item.min(end - items), items }
}
