//! Compares two tables, and changes neither. Their scan orders differ, so each side is scanned and
//! its keys are looked up on the other.
//!
//! A key that differs may just be on its way, so it is compared again for a while.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::try_join_all;
use serde::Serialize;
use serde_json::Value;
use tokio::time::sleep;

use super::error::SyncError;
use super::items::{Digest, Key};
use super::table::{READ_KEYS_MAX, Segment, Table};

/// The pauses before each further comparison of the keys that differ, in seconds.
const RECHECK_PAUSES_S: [u64; 4] = [0, 1, 2, 4];

/// At most this many keys, with this many bytes, wait for their recheck.
const SUSPECTS_MAX: usize = 10_000;
const SUSPECTS_MAX_BYTES: usize = 1 << 20;

/// With this many differences the verdict is certain, and further keys get no time to arrive.
const CERTAIN: u64 = 1_000;

const EXAMPLES_MAX: usize = 20;

/// The result of a comparison.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Findings {
    pub table: String,
    pub source_items: u64,
    pub target_items: u64,
    pub changed: u64,
    pub missing: u64,
    pub surplus: u64,
    /// Keys that never were equal, but kept changing at the source.
    pub undecided: u64,
    pub examples: Vec<Example>,
    /// What the target's definition lacks.
    pub left_to_do: Vec<String>,
}

/// A key that is not equal.
#[derive(Clone, Debug, Serialize)]
pub struct Example {
    /// `changed`, `missing`, `surplus` or `undecided`.
    pub what: &'static str,
    pub key: Value,
}

/// A key that differed, with its item on each side at the last comparison.
struct Suspect {
    key: Key,
    seen: Option<[Option<Digest>; 2]>,
    keeps_changing: bool,
}

impl Findings {
    pub fn differences(&self) -> u64 {
        self.changed + self.missing + self.surplus
    }

    fn add(&mut self, Suspect { key, seen, keeps_changing }: Suspect) {
        let (what, count) = match seen {
            _ if keeps_changing => ("undecided", &mut self.undecided),
            Some([Some(_), None]) => ("missing", &mut self.missing),
            Some([None, Some(_)]) => ("surplus", &mut self.surplus),
            _ => ("changed", &mut self.changed),
        };
        *count += 1;
        if self.examples.len() < EXAMPLES_MAX {
            self.examples.push(Example { what, key: key.into() });
        }
    }
}

struct Comparison<'a> {
    source: Table<'a>,
    target: Table<'a>,
    suspects: RefCell<BTreeMap<Digest, Key>>,
    findings: RefCell<Findings>,
}

pub(super) async fn verify(source: Table<'_>, target: Table<'_>, total: usize) -> Result<Findings, SyncError> {
    let findings = RefCell::new(Findings { table: source.name.to_owned(), ..Findings::default() });
    let comparison = Comparison { source, target, suspects: RefCell::default(), findings };
    for is_of_source in [true, false] {
        try_join_all((0..total).map(|number| comparison.scan(is_of_source, Segment { number, total }))).await?;
    }
    comparison.recheck().await?;
    Ok(Findings { left_to_do: source.left_to_do(target).await?, ..comparison.findings.into_inner() })
}

impl Comparison<'_> {
    async fn scan(&self, is_of_source: bool, segment: Segment) -> Result<(), SyncError> {
        let (scanned, other) = if is_of_source { (self.source, self.target) } else { (self.target, self.source) };
        let mut after = None;
        loop {
            let page = scanned.scan(segment, after).await?;
            let keys = other.differing(&page.items, is_of_source).await?;
            self.suspects.borrow_mut().extend(keys.into_iter().map(|key| (key.id, key)));
            match is_of_source {
                true => self.findings.borrow_mut().source_items += page.items.len() as u64,
                false => self.findings.borrow_mut().target_items += page.items.len() as u64,
            }
            if self.has_many_suspects() {
                self.recheck().await?;
            }
            if page.last_key.is_none() {
                return Ok(());
            }
            after = page.last_key;
        }
    }

    fn has_many_suspects(&self) -> bool {
        let suspects = self.suspects.borrow();
        let bytes: usize = suspects.values().map(|key| key.json.as_bytes().len()).sum();
        suspects.len() >= SUSPECTS_MAX || bytes >= SUSPECTS_MAX_BYTES
    }

    /// Drops the suspects that become equal, and counts the others.
    async fn recheck(&self) -> Result<(), SyncError> {
        let suspect = |key| Suspect { key, seen: None, keeps_changing: false };
        let mut suspects: Vec<Suspect> = self.suspects.take().into_values().map(suspect).collect();
        let rounds = if self.findings.borrow().differences() < CERTAIN { RECHECK_PAUSES_S.len() } else { 1 };
        for pause_s in &RECHECK_PAUSES_S[..rounds] {
            if suspects.is_empty() {
                break;
            }
            sleep(Duration::from_secs(*pause_s)).await;
            for batch in suspects.chunks_mut(READ_KEYS_MAX) {
                self.compare(batch).await?;
            }
            suspects.retain(|suspect| suspect.seen.is_some_and(|[source, target]| source != target));
        }
        suspects.into_iter().for_each(|suspect| self.findings.borrow_mut().add(suspect));
        Ok(())
    }

    async fn compare(&self, batch: &mut [Suspect]) -> Result<(), SyncError> {
        let keys: Vec<&Key> = batch.iter().map(|suspect| &suspect.key).collect();
        let found = [self.source.digests(keys.clone()).await?, self.target.digests(keys).await?];
        for suspect in batch {
            let now = found.each_ref().map(|items| items.get(&suspect.key.id).copied());
            suspect.keeps_changing |= suspect.seen.is_some_and(|[source, _]| source != now[0]);
            suspect.seen = Some(now);
        }
        Ok(())
    }
}
