//! How many copies a key has, and how many of them a read or a write waits for.

use serde::{Deserialize, Serialize};
use thiserror::Error;

/// How many copies a key has, and how many of them a read or a write waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quorum {
    n: u8,
    r: u8,
    w: u8,
}

impl Quorum {
    /// Checks that 1 <= R <= N and 1 <= W <= N.
    pub fn new(n: u8, r: u8, w: u8) -> Result<Self, QuorumError> {
        if n == 0 {
            return Err(QuorumError::NoCopies);
        }
        if r == 0 || r > n {
            return Err(QuorumError::ReadOutOfRange { r, n });
        }
        if w == 0 || w > n {
            return Err(QuorumError::WriteOutOfRange { w, n });
        }
        Ok(Self { n, r, w })
    }

    /// Returns the quorum for a cluster of this size. With fewer than N members, every member holds
    /// a copy, and R and W are capped at their number.
    ///
    /// `members` includes members that are down, so a failure never weakens a quorum.
    pub fn in_cluster_of(self, members: usize) -> Self {
        let n = self.n.min(u8::try_from(members).unwrap_or(u8::MAX)).max(1);
        Self { n, r: self.r.min(n), w: self.w.min(n) }
    }

    /// Overrides R and W for one request, clamped to 1..=N.
    pub fn wanting(self, r: Option<u8>, w: Option<u8>) -> Self {
        let within = |own: Option<u8>, default: u8| own.map_or(default, |own| own.clamp(1, self.n));
        Self { n: self.n, r: within(r, self.r), w: within(w, self.w) }
    }

    /// Returns the smallest R that overlaps every write quorum.
    pub const fn meeting(self) -> u8 {
        self.n - self.w + 1
    }

    /// Returns N, R and W.
    pub const fn numbers(self) -> [u8; 3] {
        [self.n, self.r, self.w]
    }

    /// Copies of each key.
    pub const fn n(self) -> usize {
        self.n as usize
    }

    /// Answers that a read waits for.
    pub const fn r(self) -> usize {
        self.r as usize
    }

    /// Durable acknowledgements that a write waits for.
    pub const fn w(self) -> usize {
        self.w as usize
    }
}

/// N, R and W contradict each other. Nothing was read or written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum QuorumError {
    /// A key needs at least one copy.
    #[error("n = 0: a key needs at least one copy")]
    NoCopies,
    /// R is zero or exceeds N.
    #[error("r = {r} is out of range: must be 1..={n} (n = {n})")]
    ReadOutOfRange {
        /// The refused R.
        r: u8,
        /// The N it must not exceed.
        n: u8,
    },
    /// W is zero, or more than the write can wait for.
    #[error(
        "w = {w} is out of range: must be 1..={n}, or be left out. It is at most n, and at most the table's w in a \
         leader table or with a context in an lww table"
    )]
    WriteOutOfRange {
        /// The refused W.
        w: u8,
        /// The most replicas that the write can wait for.
        n: u8,
    },
}

/// N, R and W under the old and the new ring. They differ only while a table's N changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quorums {
    /// Under the old ring.
    pub before: Quorum,
    /// Under the new ring, or the only ring.
    pub now: Quorum,
}

impl From<Quorum> for Quorums {
    fn from(quorum: Quorum) -> Self {
        Self { before: quorum, now: quorum }
    }
}
