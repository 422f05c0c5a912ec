//! Gives each write its dot, whatever the wall clock has done and whatever time stamps the item
//! holds.
//!
//! ```text
//!   neither the item nor the    ──▶ id of the data directory; the next time of the hybrid clock
//!   hybrid clock is ahead
//!   one of them is              ──▶ id of this record alone;
//!                                   the time, or one more than the item holds
//!   put in order by a sequencer ──▶ as in the first case
//! ```
//!
//! A clock that was wrong leaves time stamps from the future, in items and in the hybrid clock
//! itself, which never goes back. A write has to exceed what its item holds, and nothing else. So
//! only items that hold such time stamps run ahead, and all others keep to the time.
//!
//! Version vectors rest on one promise: a span of a replica covers only dots of which the record
//! has kept the effect. Dots that do not grow with the hybrid clock would break it under the id of
//! the data directory, because a later span would reach over dots that the record may have
//! forgotten. An id that is made of the record's birth has no such dots: a record that forgets is
//! born anew.
//!
//! The writes that a sequencer puts in order need one clock that never goes back, also over
//! restarts. By a lesser time an attempt that failed could win over what is written afterwards.
//! The ceiling here covers only attempts that the node has stored. So a sequencer has a second
//! ceiling, which is on its disk before an attempt leaves the node: see `sequencer_ceiling`.

use xxhash_rust::xxh3::xxh3_64;

use super::hlc::{Hlc, HlcTime};
use super::siblings::Mint;
use super::version::{Dot, ReplicaId};
use crate::dynamo::node_id::NodeId;

/// What a write is applied to, as far as its dot depends on it.
#[derive(Clone, Copy, Debug)]
pub struct Ground<'a> {
    /// When the record began here, as [`Minter::born`] said.
    pub born: HlcTime,
    /// The greatest time stamp that the write has to exceed.
    pub above: Option<HlcTime>,
    /// The node in whose place the copy is kept, if it is a hint.
    pub stands_in_for: Option<&'a NodeId>,
    /// Whether this node puts the writes of the item in order.
    pub is_sequenced: bool,
}

/// Mints the dots of one shard of a node.
#[derive(Clone, Debug)]
pub struct Minter {
    /// The data directory in this life.
    replica: ReplicaId,
    clock: Hlc,
    /// Dots that were minted before this instant may be forgotten, so no span begins earlier.
    remembers_since: HlcTime,
    /// How far apart honest clocks may be, in ms.
    reach_ms: u64,
}

impl Minter {
    /// One for a process that starts. `floor` is the ceiling that earlier lives of the data
    /// directory have left.
    pub fn new(replica: ReplicaId, floor: HlcTime, now_ms: u64, reach_ms: u64) -> Self {
        let mut clock = Hlc::starting_above(floor);
        let remembers_since = clock.tick(now_ms);
        Self { replica, clock, remembers_since, reach_ms }
    }

    /// When a record begins that this shard did not hold, or has forgotten.
    pub fn born(&mut self, now_ms: u64) -> HlcTime {
        self.clock.tick(now_ms)
    }

    /// Dots that were minted until now may be forgotten here and live elsewhere.
    pub fn forget(&mut self, now_ms: u64) {
        self.remembers_since = self.clock.tick(now_ms);
    }

    /// Another replica holds this time stamp. The hybrid clock follows it, unless it lies in the
    /// future.
    pub fn hear(&mut self, time: HlcTime, now_ms: u64) {
        if !self.is_ahead(time, now_ms) {
            self.clock.advance_past(time);
        }
    }

    /// Whether a time stamp lies further ahead than honest clocks are apart.
    pub fn is_ahead(&self, time: HlcTime, now_ms: u64) -> bool {
        time.unix_ms() > now_ms.saturating_add(self.reach_ms)
    }

    /// The dot of a write.
    pub fn mint(&mut self, ground: Ground<'_>, now_ms: u64) -> Mint {
        let Ground { born, above, stands_in_for, is_sequenced } = ground;
        let above = above.unwrap_or_default();
        let replica = stands_in_for.map_or(self.replica, |node| self.replica.standing_in_for(node));
        // A clock that has followed another one as far as it may has to bear a small step back,
        // too.
        let runs_ahead = self.clock.last().unix_ms() > now_ms.saturating_add(2 * self.reach_ms);
        if !is_sequenced && (runs_ahead || self.is_ahead(above, now_ms)) {
            let replica = replica.of_record(born, self.remembers_since);
            return Mint { dot: Dot { replica, time: above.next().at_least(now_ms) }, since: HlcTime::default() };
        }
        self.clock.advance_past(above);
        Mint { dot: Dot { replica, time: self.clock.tick(now_ms) }, since: born.max(self.remembers_since) }
    }

    /// A new ceiling to store, where the hybrid clock has come close to the old one.
    pub fn raise_ceiling(&mut self) -> Option<HlcTime> {
        self.clock.raise_ceiling()
    }

    /// What [`raise_ceiling`](Self::raise_ceiling) gave last.
    pub fn ceiling(&self) -> HlcTime {
        self.clock.ceiling()
    }
}

impl ReplicaId {
    /// The id of one record for as long as it forgets nothing: whenever it may have, one of the two
    /// instants is another one.
    fn of_record(self, born: HlcTime, remembers_since: HlcTime) -> Self {
        let instants = [born, remembers_since].map(|instant| instant.as_u64().to_be_bytes()).concat();
        Self { directory: self.directory ^ xxh3_64(&instants), ..self }
    }
}

#[cfg(test)]
#[path = "minter_tests.rs"]
mod tests;
