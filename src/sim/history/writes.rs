//! What clients wrote to one key, and what they were shown.

use std::collections::{BTreeMap, BTreeSet};

use super::bits::Bits;
use crate::dynamo::versions::version::Dot;

/// What became of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It must never be lost.
    Acknowledged,
    /// It is unknown.
    Unknown,
    /// The answer was that nothing was written.
    NotApplied,
}

/// A write as its author describes it.
#[derive(Clone, Debug, Default)]
pub struct Intent {
    /// Its name.
    pub name: String,
    /// Who writes.
    pub author: String,
    /// Whether it is a delete.
    pub deletes: bool,
    /// The names that its context covers.
    pub covers: BTreeSet<String>,
    /// Hidden after so many milliseconds.
    pub ttl_ms: Option<u64>,
    /// What the value contains, where it is a set.
    pub elements: BTreeSet<String>,
    /// What its author took out of the set.
    pub removes: Option<String>,
}

/// A version that a read has shown.
#[derive(Clone, Debug)]
pub struct Shown {
    /// The name of the write.
    pub name: String,
    /// Its dot.
    pub dot: Dot,
    /// What the value contains, where it is a set.
    pub elements: BTreeSet<String>,
}

/// What a run promises its clients.
#[derive(Clone, Copy, Debug)]
pub struct Promises {
    /// R + W > N among primaries, and no disk forgets: a read sees every write that was
    /// acknowledged before it began.
    pub reads_see_acknowledged: bool,
    /// What was acknowledged is there in the end.
    pub keeps_acknowledged: bool,
    /// How far the clocks of two nodes may be apart, in ms; none: too far to say when a value
    /// expires.
    pub clock_error_max_ms: Option<u64>,
    /// No client writes without having read.
    pub nobody_writes_blindly: bool,
}

pub(crate) struct Write {
    pub(crate) intent: Intent,
    pub(crate) past: Bits,
    pub(crate) outcome: Outcome,
    pub(crate) began_ms: u64,
    pub(crate) acknowledged_ms: Option<u64>,
    /// It was sent a second time, and may be there twice.
    pub(crate) is_resent: bool,
}

/// The writes of one key, in the order in which they began.
#[derive(Default)]
pub(crate) struct KeyHistory {
    pub(crate) writes: Vec<Write>,
    pub(crate) places: BTreeMap<String, usize>,
    /// Whose dot each one is.
    pub(crate) dots: BTreeMap<Dot, usize>,
    pub(crate) acknowledged: Bits,
}

impl KeyHistory {
    /// What these writes have superseded, directly or not.
    pub(crate) fn past_of(&self, writes: impl IntoIterator<Item = usize>) -> Bits {
        let mut past = Bits::default();
        writes.into_iter().for_each(|at| past.extend(&self.writes[at].past));
        past
    }
}

/// What was known when a read began.
#[derive(Clone, Debug, Default)]
pub struct Reading {
    pub(crate) began_ms: u64,
    pub(crate) acknowledged: Bits,
    /// What acknowledged deletes have superseded.
    pub(crate) deleted: Bits,
}
