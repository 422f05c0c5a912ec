//! What a job saves. It records only work that the target has acknowledged, and holds no secret.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::consent::Repairs;
use super::items::Key;
use super::lineage::Lineage;

/// The format of the state file.
pub(super) const FORMAT: u32 = 1;

/// The state of a job.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct State {
    pub(super) format: u32,
    /// Whether writes may be under way that the state does not name. It is still set after a crash.
    pub(super) may_be_writing: bool,
    /// The requests that kept failing when it was saved, or why the job stopped.
    pub(super) problems: Vec<String>,
    #[serde(default)]
    pub(super) repairs: Repairs,
    /// By their names at the source.
    pub(super) tables: BTreeMap<String, TableState>,
}

impl Default for State {
    fn default() -> Self {
        Self {
            format: FORMAT,
            may_be_writing: false,
            problems: Vec::new(),
            repairs: Repairs::default(),
            tables: BTreeMap::new(),
        }
    }
}

impl State {
    /// Whether this is a checkpoint of a job that goes on.
    pub fn is_running(&self) -> bool {
        self.may_be_writing
    }

    /// Whether a table was finished before its copy or repair had ended, or with refused items.
    pub fn is_incomplete(&self) -> bool {
        let mut finished = self.tables.values().filter(|table| table.cut_over == CutOver::Done);
        finished.any(|table| table.scan.is_some() || !table.refused.is_empty())
    }
}

/// The state of one table.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct TableState {
    pub(super) target: String,
    pub(super) source_identity: String,
    pub(super) target_identity: String,
    pub(super) keys: Vec<String>,
    /// The ARN of the stream. A single copy has none.
    pub(super) stream: Option<String>,
    pub(super) shards: Lineage,
    /// The scan that has not ended yet.
    pub(super) scan: Option<Scan>,
    pub(super) cut_over: CutOver,
    /// Whether the source has lost changes that the target has. Only a repair clears it.
    pub(super) source_went_back: bool,
    /// The keys whose earlier write may still take effect.
    pub(super) doubts: Vec<Key>,
    pub(super) refused: Vec<Refusal>,
    pub(super) counts: Counts,
    /// When the stream was last read, in ms since the Unix epoch.
    pub(super) polled_ms: Option<u64>,
    /// When the source last answered, by its own clock.
    #[serde(default)]
    pub(super) source_ms: Option<u64>,
    /// The target's indexes that wait for the end of the copy, each with the request that adds it.
    #[serde(default)]
    pub(super) postponed: BTreeMap<String, Value>,
    /// What the target's definition lacks.
    #[serde(default)]
    pub(super) left_to_do: Vec<String>,
    /// The latest file with items that the job has saved from the target.
    #[serde(default)]
    pub(super) saved_to: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum CutOver {
    #[default]
    NotBegun,
    /// `finish` may have turned the stream off.
    Begun,
    /// The target may have writers of its own, so the job never writes it again.
    Done,
}

/// A parallel scan.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Scan {
    pub(super) pass: Pass,
    pub(super) segments: Vec<Progress>,
    /// Set for a repair that no operator has just asked for.
    #[serde(default)]
    pub(super) surplus: Option<Surplus>,
}

/// The items of the target, and those of them that this pass has found missing at the source.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Surplus {
    pub(super) items: u64,
    pub(super) missing: u64,
}

impl Surplus {
    /// Whether so much is missing that the source may have lost it.
    pub(super) fn is_large(self) -> bool {
        self.missing >= 10 && self.missing > self.items / 5
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Pass {
    /// Writes every item of the source to an empty target.
    Copy,
    /// Counts what a repair would delete, and writes nothing.
    Count,
    /// The first half of a repair: refreshes the source's keys whose items differ.
    CheckSource,
    /// The second half: refreshes the target's keys that the source lacks.
    CheckTarget,
}

/// How far one segment has been scanned.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Progress {
    NotBegun,
    After(Value),
    Done,
}

impl Scan {
    pub(super) fn new(pass: Pass, segments: usize) -> Self {
        Self { pass, segments: vec![Progress::NotBegun; segments], surplus: None }
    }

    /// Returns a repair that stops before it deletes a large share of the target.
    pub(super) fn guarded_repair(segments: usize) -> Self {
        Self { surplus: Some(Surplus::default()), ..Self::new(Pass::Count, segments) }
    }

    /// Returns the scan that follows once this one has ended.
    pub(super) fn next(&self) -> Option<Self> {
        let (pass, surplus) = match (self.pass, self.surplus) {
            (Pass::Count, surplus) => (Pass::CheckSource, surplus),
            // The stream brings the deletes that came after the count.
            (Pass::CheckSource, Some(Surplus { missing: 0, .. })) | (Pass::Copy | Pass::CheckTarget, _) => return None,
            (Pass::CheckSource, surplus) => {
                (Pass::CheckTarget, surplus.map(|counted| Surplus { missing: 0, ..counted }))
            }
        };
        Some(Self { surplus, ..Self::new(pass, self.segments.len()) })
    }

    pub(super) fn has_ended(&self) -> bool {
        self.segments.iter().all(|segment| *segment == Progress::Done)
    }
}

/// An item that the target has refused.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Refusal {
    pub key: Value,
    pub reason: String,
}

/// What a job has done. Work that is repeated after a crash may be counted twice or not at all.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// The source's own estimate of its items when the job began.
    pub estimated: u64,
    pub copied: u64,
    /// The stream's records.
    pub changes: u64,
    /// The items that repairs have compared, and those that differed.
    pub compared: u64,
    pub repaired: u64,
    pub(crate) gaps: u64,
    /// The items of the target that were saved before the job replaced them.
    #[serde(default)]
    pub saved: u64,
}
