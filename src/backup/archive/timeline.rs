//! Decides which times of an archive can be restored, when a base is due, and which segments can be
//! deleted.
//!
//! An acknowledged write is in the logs of W members. So the archive is *complete* up to a time
//! once the logs of all but W - 1 members have been read up to it. That time can be restored a
//! round later, when the archive also has the causes of its changes: see `cut`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use slipring_dynamo::failure_detection::watermark::{PeerWatermarks, ProcessWatermarks};
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::record_key::RecordKey;
use slipring_messages::archive::LoggedChange;

const DAY_MS: u64 = 86_400_000;

/// A clock that goes back further was reset, so earlier and later times are not comparable.
const STEP_BACK_MAX_MS: u64 = 5_000;

/// A cause is stamped at most this much later than its effect, however far clocks may be apart.
pub(super) const CAUSES_WITHIN_MS: u64 = 120_000;

/// The most that one segment ages an archive, so that a clock jump deletes nothing.
const AGE_STEP_MAX_MS: u64 = 3_600_000;

/// A table without changes gets a segment this often.
const QUIET_MS: u64 = 300_000;

/// A base is due once the changes since the last base exceed both its size and this minimum.
const CHANGES_MIN_BYTES: u64 = 64 * 1024 * 1024;

/// A base is also due once the segments since the last one take longer to fetch than that base. A
/// segment counts as this many bytes, however small it is. Both limits bound what a restore reads.
const SEGMENT_COST_BYTES: u64 = 256 * 1024;

/// No base is due for fewer segments than this.
const SEGMENTS_MIN: u64 = 5_000;

/// What an archive holds, up to and including one segment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timeline {
    /// The number of that segment.
    pub segment: u64,
    /// When it was written.
    pub written_ms: u64,
    /// Every write that was acknowledged by then is in the archive.
    pub complete_ms: u64,
    /// Times that are complete, each with the time that must be complete before it can be restored.
    waiting: Vec<[u64; 2]>,
    /// When the last segment with changes was written.
    changed_ms: u64,
    age_ms: u64,
    /// Bytes of all changes so far.
    bytes: u64,
    /// The nodes whose logs may hold changes, including former members.
    members: BTreeSet<NodeId>,
    bases: Vec<Base>,
    copying: Option<Copying>,
    #[serde(default, skip_serializing_if = "Incidents::is_empty")]
    incidents: Incidents,
}

/// What has gone wrong with an archive. It is one field, because fields are stored by position and
/// only the last one may be left out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Incidents {
    /// The members whose logs were not read when the newest base began, with that time.
    missed_base: BTreeMap<NodeId, u64>,
    /// The newest segment that was found damaged.
    damaged_segment: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    source: Option<Source>,
}

/// Identifies the history from which the latest changes came: see `dynamo::timelines`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Source {
    table_timeline: u64,
    watermarks: PeerWatermarks,
    /// The oldest comes first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    takeovers: Vec<Takeover>,
}

/// A later branch of the cluster has begun to write the archive: see `BackupState::branch`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Takeover {
    branch: u64,
    /// The last time that could be restored before.
    after_ms: u64,
}

impl Incidents {
    fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// A position in the archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Position {
    segment: u64,
    bytes: u64,
    age_ms: u64,
}

/// A copy of all records, and the times that can be restored from it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Base {
    begin: Position,
    end: Position,
    from_ms: u64,
    until_ms: u64,
    /// The archive's age when changes were lost. From then on `until_ms` stays fixed.
    closed_at: Option<u64>,
    /// The times from this one to `from_ms` can be restored too: see `rewind`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    rewinds_to_ms: Option<u64>,
}

/// The base that is being copied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Copying {
    begin: Position,
    cursor: BaseCursor,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    rewinds_to_ms: Option<u64>,
}

/// Where the copy of a base resumes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BaseCursor {
    /// The current partition. It counts those of the transactions table first, then the table's.
    pub step: u32,
    /// The last record that was copied from that partition.
    pub after: Option<RecordKey>,
}

/// How far a round has copied a base.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BaseStep {
    /// The next round resumes here.
    Reached(BaseCursor),
    /// The base is complete.
    Done,
}

/// The result of reading the logs of all members once.
#[derive(Clone, Debug, Default)]
pub struct Round {
    /// The time before the first request.
    pub began_ms: u64,
    /// The time after the last reply.
    pub ended_ms: u64,
    /// The time up to which each member's log was read; 0 for a member that did not reply.
    pub shown_ms: BTreeMap<NodeId, u64>,
    /// How many members have each acknowledged write.
    pub w: usize,
    /// Whether changes were lost.
    pub has_gap: bool,
    /// Whether the newest base has a former key, which later times should not need.
    pub has_outdated_base: bool,
    /// Whether the members also log the records that they replace.
    pub logs_replaced: bool,
    /// The changes from the logs, and the records copied for a base.
    pub changes: Vec<LoggedChange>,
    /// The progress of the base; `None` if nothing was copied.
    pub base: Option<BaseStep>,
}

impl Round {
    fn has_seen_all(&self) -> bool {
        self.shown_ms.values().all(|shown| *shown >= self.began_ms)
    }

    /// The members that do not count in this round.
    pub fn absent(&self) -> impl Iterator<Item = &NodeId> {
        self.shown_ms.iter().filter(|(_, shown)| **shown == 0).map(|(member, _)| member)
    }
}

impl Base {
    const fn is_usable(&self) -> bool {
        self.from_ms <= self.until_ms
    }

    fn earliest_ms(&self) -> u64 {
        self.rewinds_to_ms.unwrap_or(self.from_ms)
    }
}

impl Timeline {
    /// The times that can be restored. The newest span is the last.
    #[must_use]
    pub fn spans(&self) -> Vec<[u64; 2]> {
        let mut spans: Vec<[u64; 2]> = Vec::new();
        for base in self.bases.iter().filter(|base| base.is_usable()) {
            match spans.last_mut() {
                Some([from, until]) if *from <= base.from_ms && *until == base.until_ms => {}
                _ => spans.push([base.earliest_ms(), base.until_ms]),
            }
        }
        spans
    }

    /// The newest time that can be restored, unless changes have been lost since.
    #[must_use]
    pub fn latest_ms(&self) -> Option<u64> {
        self.bases.iter().rfind(|base| base.is_usable() && base.closed_at.is_none()).map(|base| base.until_ms)
    }

    /// The segment that a restore of this time begins with, and how many bytes it reads at most.
    pub(super) fn base_for(&self, at_ms: u64) -> Option<(u64, u64)> {
        let base = self.base_at(at_ms)?;
        Some((base.begin.segment, self.bytes.saturating_sub(base.begin.bytes)))
    }

    /// Whether the base for this time was still being copied then.
    pub(super) fn needs_rewind(&self, at_ms: u64) -> bool {
        self.base_at(at_ms).is_some_and(|base| at_ms < base.from_ms)
    }

    fn base_at(&self, at_ms: u64) -> Option<&Base> {
        self.bases.iter().rfind(|base| base.is_usable() && (base.earliest_ms()..=base.until_ms).contains(&at_ms))
    }

    /// Returns the first time that can be restored, or that can be once the first base is complete.
    pub fn protected_since_ms(&self) -> Option<u64> {
        let of_base = |base: &Base| if base.is_usable() { Some(base.earliest_ms()) } else { base.rewinds_to_ms };
        self.bases.iter().find_map(of_base).or_else(|| self.copying.as_ref()?.rewinds_to_ms)
    }

    /// Whether the base of this round also serves the times during which it is copied. Only the
    /// first one does, because the members stop logging replaced records once it is usable.
    pub fn rewinds(&self, round: &Round) -> bool {
        match &self.copying {
            Some(copying) => copying.rewinds_to_ms.is_some(),
            None => round.logs_replaced && self.bases.is_empty(),
        }
    }

    /// Returns the oldest segment that is still needed. Earlier ones can be deleted.
    #[must_use]
    pub fn first_needed(&self) -> u64 {
        let begin = self.bases.first().map(|base| base.begin).or(self.copying.as_ref().map(|copying| copying.begin));
        begin.map_or(self.segment, |begin| begin.segment)
    }

    /// How far the base that is being copied has come.
    pub fn base_cursor(&self) -> Option<&BaseCursor> {
        self.copying.as_ref().map(|copying| &copying.cursor)
    }

    /// The segment with which each base begins, the oldest first.
    pub(super) fn base_segments(&self) -> impl Iterator<Item = u64> {
        self.bases.iter().map(|base| base.begin.segment)
    }

    /// Returns the cursor from which this round should copy a base, if one is due. Up to W - 1
    /// members may be absent. The logs of the others must have been read to their ends, because an
    /// old entry could bring back an item that the base lacks.
    #[must_use]
    pub fn base_due(&self, round: &Round, days: u16) -> Option<BaseCursor> {
        let has_backlog = round.shown_ms.values().any(|shown| (1..round.began_ms).contains(shown));
        if self.is_broken_by(round) || has_backlog || self.departed(round) + round.absent().count() >= round.w.max(1) {
            return None;
        }
        if let Some(copying) = &self.copying {
            return Some(copying.cursor.clone());
        }
        (round.has_outdated_base || self.lacks_base(days)).then(BaseCursor::default)
    }

    /// Whether a base has to be copied, or the last segment was more than `interval` behind.
    pub fn is_pressed(&self, interval: Duration, days: u16) -> bool {
        let lag = Duration::from_millis(self.written_ms.saturating_sub(self.complete_ms));
        self.copying.is_some() || self.lacks_base(days) || lag > interval
    }

    fn lacks_base(&self, days: u16) -> bool {
        let serves = |Base { begin, end, closed_at, .. }: &Base| {
            let base_bytes = end.bytes - begin.bytes;
            closed_at.is_none()
                && self.bytes - end.bytes < base_bytes.max(CHANGES_MIN_BYTES)
                && self.segment - end.segment < (base_bytes / SEGMENT_COST_BYTES).max(SEGMENTS_MIN)
                && self.age_ms - end.age_ms < u64::from(days) * DAY_MS
        };
        !self.bases.last().is_some_and(serves)
    }

    /// Whether a member logged this change before a base that was copied without it. The base has
    /// the outcome, and the change could bring back an item that was deleted since.
    pub fn has_superseded(&self, member: &NodeId, change: &LoggedChange) -> bool {
        self.incidents.missed_base.get(member).is_some_and(|began_ms| change.at_ms < *began_ms)
    }

    pub fn table_timeline(&self) -> u64 {
        self.incidents.source.as_ref().map_or(0, |source| source.table_timeline)
    }

    /// Records that the table has another timeline. Returns whether the archive needs a new base.
    pub fn note_table_timeline(&mut self, number: u64) -> bool {
        self.incidents.source.get_or_insert_default().table_timeline = number;
        !self.bases.is_empty() || self.copying.is_some()
    }

    fn takeovers(&self) -> &[Takeover] {
        self.incidents.source.as_ref().map_or(&[], |source| &source.takeovers)
    }

    /// The branch of the cluster that has written the last segment.
    pub fn branch(&self) -> u64 {
        self.takeovers().last().map_or(0, |takeover| takeover.branch)
    }

    /// Records that this branch writes the next segment.
    pub fn note_branch(&mut self, branch: u64) {
        if branch > self.branch() {
            let after_ms = self.spans().pop().map_or(0, |[_, until_ms]| until_ms);
            self.incidents.source.get_or_insert_default().takeovers.push(Takeover { branch, after_ms });
        }
    }

    /// Hides the times that later branches have added, because they show another cluster's table.
    pub fn limit_to_branch(&mut self, branch: u64) {
        let first_later = self.takeovers().iter().copied().find(|takeover| takeover.branch > branch);
        let Some(Takeover { after_ms, .. }) = first_later else { return };
        self.close_bases();
        self.bases.retain(|base| base.from_ms <= after_ms);
        for base in &mut self.bases {
            base.until_ms = base.until_ms.min(after_ms);
        }
    }

    /// Records how far the members have written. Returns whether one of them has gone back without
    /// anybody noticing, so that the archive needs a new base.
    pub fn note_watermarks(&mut self, processes: &BTreeMap<NodeId, ProcessWatermarks>) -> bool {
        let known = &mut self.incidents.source.get_or_insert_default().watermarks;
        let is_rolled_back =
            processes.iter().any(|(node, process)| known.is_rolled_back(node, process.generation, process.at_start));
        if is_rolled_back {
            *known = PeerWatermarks::default();
        }
        for (node, process) in processes {
            known.hear(node, process.generation, process.latest);
        }
        is_rolled_back
    }

    /// Records that a segment cannot be read. Returns whether later times would depend on it, so
    /// that the archive needs a new base.
    pub fn note_damage(&mut self, segment: u64) -> bool {
        if segment < self.first_needed() || self.incidents.damaged_segment >= Some(segment) {
            return false;
        }
        self.incidents.damaged_segment = Some(segment);
        let open = self.bases.last().filter(|base| base.closed_at.is_none()).map(|base| base.begin);
        open.or(self.copying.as_ref().map(|copying| copying.begin)).is_some_and(|begin| begin.segment <= segment)
    }

    /// The newest segment that was found damaged, unless retention has passed it.
    pub fn damaged_segment(&self) -> Option<u64> {
        self.incidents.damaged_segment.filter(|segment| *segment >= self.first_needed())
    }

    /// Whether the round is worth a segment.
    #[must_use]
    pub fn is_news(&self, round: &Round) -> bool {
        !round.changes.is_empty()
            || round.base.is_some()
            || self.is_broken_by(round)
            || round.shown_ms.keys().any(|member| !self.members.contains(member))
            || (self.complete_after(round) > self.complete_ms
                && (self.complete_ms < self.changed_ms || round.began_ms >= self.complete_ms + QUIET_MS))
    }

    /// Whether the round leaves a gap, so that later times need a new base.
    #[must_use]
    pub fn is_broken_by(&self, round: &Round) -> bool {
        round.has_gap || self.departed(round) >= round.w.max(1) || self.is_set_back(round)
    }

    /// Records a round as the next segment, and returns the changes of that segment.
    pub fn advance(&mut self, round: Round, days: u16) -> Vec<LoggedChange> {
        let changes = self.record(round);
        self.trim(days);
        changes
    }

    /// Like [`advance`](Self::advance), but keeps the bases outside the retention period.
    pub fn record(&mut self, round: Round) -> Vec<LoggedChange> {
        if self.is_broken_by(&round) {
            self.close(&round);
        }
        // A wrong clock must not move a change into a completed time or into the future.
        let earliest = self.complete_ms + 1;
        // Even if the clock went back, a round ends after it began. Otherwise its time could be
        // restored before the next round has fetched the causes.
        let ended_ms = round.ended_ms.max(round.began_ms + 1).max(earliest);
        let complete_ms = self.complete_after(&round);
        let rewinds_to_ms = match &self.copying {
            Some(copying) => copying.rewinds_to_ms,
            None => self.rewinds(&round).then_some(ended_ms),
        };
        if round.base.is_some() && self.copying.is_none() {
            self.incidents.missed_base = round.absent().map(|member| (member.clone(), round.began_ms)).collect();
        }
        if round.has_seen_all() {
            self.members.clear();
        }
        self.members.extend(round.shown_ms.into_keys());
        let changes = distinct(round.changes, earliest, ended_ms);
        self.segment += 1;
        self.age_ms += ended_ms.saturating_sub(self.written_ms).min(AGE_STEP_MAX_MS);
        self.written_ms = ended_ms;
        let begin = self.copying.as_ref().map_or(self.position(), |copying| copying.begin);
        self.bytes += changes.iter().map(|change| change.bytes() as u64).sum::<u64>();
        if !changes.is_empty() || round.base.is_some() {
            self.changed_ms = self.changed_ms.max(ended_ms);
        }
        match round.base {
            Some(BaseStep::Reached(cursor)) => self.copying = Some(Copying { begin, cursor, rewinds_to_ms }),
            Some(BaseStep::Done) => {
                let (end, from_ms) = (self.position(), self.changed_ms);
                self.copying = None;
                self.bases.push(Base { begin, end, from_ms, until_ms: 0, closed_at: None, rewinds_to_ms });
            }
            None => {}
        }
        self.complete(complete_ms);
        debug_assert!(self.bases.is_sorted_by_key(|base| base.closed_at.is_none()), "a gap closes all earlier bases");
        debug_assert!(self.bases.is_sorted_by_key(|base| base.begin.segment), "no needed segment is deleted");
        debug_assert!(self.latest_ms() <= Some(self.complete_ms), "only a complete time can be restored");
        changes
    }

    /// Records, as the next segment, that the table goes on without the archive.
    pub fn end(&mut self) {
        self.close_bases();
        self.segment += 1;
    }

    const fn position(&self) -> Position {
        Position { segment: self.segment, bytes: self.bytes, age_ms: self.age_ms }
    }

    /// How many members have left, and taken their logs with them.
    fn departed(&self, round: &Round) -> usize {
        self.members.iter().filter(|member| !round.shown_ms.contains_key(member)).count()
    }

    fn is_set_back(&self, round: &Round) -> bool {
        round.began_ms + STEP_BACK_MAX_MS < self.complete_ms.max(self.changed_ms)
    }

    fn complete_after(&self, round: &Round) -> u64 {
        let mut shown = vec![0; self.departed(round)];
        shown.extend(round.shown_ms.values());
        shown.sort_unstable();
        let by_enough = shown.get(round.w.saturating_sub(1)).or(shown.last()).copied().unwrap_or(0);
        by_enough.min(round.began_ms).max(self.complete_ms)
    }

    fn close(&mut self, round: &Round) {
        if self.is_set_back(round) {
            (self.complete_ms, self.changed_ms) = (0, 0);
            self.incidents.missed_base.clear();
        }
        self.close_bases();
    }

    fn close_bases(&mut self) {
        self.bases.retain(Base::is_usable);
        for base in &mut self.bases {
            base.closed_at.get_or_insert(self.age_ms);
        }
        self.copying = None;
        self.waiting.clear();
        self.members.clear();
    }

    fn complete(&mut self, complete_ms: u64) {
        if complete_ms > self.complete_ms {
            self.complete_ms = complete_ms;
            self.waiting.push([complete_ms, self.changed_ms.min(complete_ms + CAUSES_WITHIN_MS)]);
        }
        let ripe = self.waiting.iter().take_while(|[_, needed]| *needed <= complete_ms).count();
        if let Some([until_ms, _]) = self.waiting.drain(..ripe).next_back() {
            self.bases.iter_mut().filter(|base| base.closed_at.is_none()).for_each(|base| base.until_ms = until_ms);
        }
    }

    /// Whether the oldest base is outside the retention period, and is not the last usable one.
    pub fn is_trim_due(&self, days: u16) -> bool {
        let [oldest, next, ..] = &self.bases[..] else { return false };
        let superseded_at = oldest.closed_at.unwrap_or(u64::MAX).min(next.end.age_ms);
        next.is_usable() && self.age_ms - superseded_at > u64::from(days) * DAY_MS
    }

    /// Forgets the bases outside the retention period.
    pub fn trim(&mut self, days: u16) {
        while self.is_trim_due(days) {
            self.bases.remove(0);
        }
    }
}

/// Keeps each state of a record once, with the time of the replica that stored it first. A copy
/// gives way to a change, because only that shows when the state began. A reaped value is another
/// state, because a time before its expiry needs the value.
fn distinct(mut changes: Vec<LoggedChange>, earliest: u64, latest: u64) -> Vec<LoggedChange> {
    changes.sort_by(|one, other| (&one.key, one.is_copy, one.at_ms).cmp(&(&other.key, other.is_copy, other.at_ms)));
    let mut seen = BTreeSet::new();
    changes.retain(|LoggedChange { key, siblings, .. }| {
        seen.insert((key.clone(), siblings.converging_bytes(), siblings.payload_bytes()))
    });
    changes.iter_mut().for_each(|change| change.at_ms = change.at_ms.clamp(earliest, latest));
    changes
}
