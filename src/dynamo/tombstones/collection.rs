//! When a tombstone may go: when nothing of what it deletes is left anywhere.
//!
//! ```text
//!   candidate   a record without any value, for long enough
//!   asked       every member of the cluster: what do you hold of this key?
//!               twice, a settling time apart
//!   collected   each time every primary holds this very record, no node anything else, and no node
//!               a hint of the key; all members were up in between
//! ```
//!
//! An older version can come back only from a copy, from a hint, or from a message on its way. The
//! answers rule out copies and hints; messages that were on their way at the first asking have
//! ended before the second one, for all that carries them has a time limit, and a node that stops
//! for longer than that is seen to be down. Age alone proves nothing: it is there for data
//! directories that are set back to an earlier copy.
//!
//! Members that hold the record delete it one by one. A replica that could not gives it back to the
//! others, and all begin again: that is harmless, for what comes back is the tombstone.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::dynamo::node_id::NodeId;
use crate::dynamo::ring::PartitionId;
use crate::dynamo::ring::topology::Topology;
use crate::dynamo::versions::siblings::Siblings;

/// For how long bytes may be under way on a connection before it is closed.
pub const UNDER_WAY_MAX: Duration = Duration::from_secs(10);

/// What one member holds of a key, beside the record that it was asked about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CopyState {
    /// This very record, on its disk, and by its own clock no client can read a value there.
    Same,
    /// Nothing.
    Absent,
    /// Something else, or something that is on its way to the disk, or that cannot be read.
    Other,
    /// A hint of the key, for whomever.
    Hinted,
}

/// Why a tombstone is still there.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Kept {
    /// It is younger than `garbage.tombstones_min_age_s`.
    Young,
    /// This member, the partition's first primary, decides about it.
    LeftTo(NodeId),
    /// This member is down, or did not answer: it is unknown what it holds.
    Unknown(NodeId),
    /// This member keeps a hint of the key, which may be older.
    Hinted(NodeId),
    /// This member holds something else: repair comes first.
    Differs(NodeId),
    /// The members have agreed once; they are asked again after a while, or one of them was down
    /// meanwhile.
    Settling,
    /// More were found than are looked at in one walk: its turn comes with the next one.
    Waiting,
    /// Partitions are moving: who has to agree is about to change.
    RingMoves,
}

/// Why the node `local` does not ask the others yet about a record that has held no value for this
/// time; `None`: it does.
pub fn why_kept(
    topology: &Topology,
    local: &NodeId,
    partition: PartitionId,
    age: Duration,
    min_age: Duration,
) -> Option<Kept> {
    if age < min_age {
        return Some(Kept::Young);
    }
    if topology.transition().is_some() {
        return Some(Kept::RingMoves);
    }
    let decides = topology.ring().owner(partition);
    (decides != local).then(|| Kept::LeftTo(decides.clone()))
}

/// Whether a record that holds no value may go, as far as the answers of all members say. `None`:
/// that member has not answered.
pub fn verdict<'a>(
    members: impl Iterator<Item = &'a NodeId>,
    is_primary: impl Fn(&NodeId) -> bool,
    answer: impl Fn(&NodeId) -> Option<CopyState>,
) -> Result<(), Kept> {
    for member in members {
        match answer(member) {
            Some(CopyState::Same) => {}
            Some(CopyState::Absent) if !is_primary(member) => {}
            Some(CopyState::Absent | CopyState::Other) => return Err(Kept::Differs(member.clone())),
            Some(CopyState::Hinted) => return Err(Kept::Hinted(member.clone())),
            None => return Err(Kept::Unknown(member.clone())),
        }
    }
    Ok(())
}

/// How far apart the two questions are: longer than a request and the repair that follows it, with
/// what may be under way on a connection in between.
pub fn settling_time(request_timeout: Duration) -> Duration {
    2 * UNDER_WAY_MAX + 4 * request_timeout
}

/// Since when a record holds nothing that a client can read; `None`: it does hold something, or
/// may.
///
/// In ms since the Unix epoch. The payload of an expired value must have been dropped.
pub fn dead_since_ms(siblings: &Siblings) -> Option<u64> {
    if siblings.is_empty() || siblings.versions().iter().any(|version| version.value.is_some()) {
        return None;
    }
    let written_ms = siblings.latest().map_or(0, |latest| latest.unix_ms());
    siblings.versions().iter().filter_map(|version| version.expires_at_ms).chain([written_ms]).max()
}

/// Counts what a walk has found, by reason.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeptCounts(BTreeMap<(Kept, bool), Count>);

/// Some tombstones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Count {
    /// How many.
    pub records: u64,
    /// Since when the oldest of them holds no value, in ms since the Unix epoch.
    pub oldest_ms: Option<u64>,
}

impl KeptCounts {
    /// One more. `is_expired`: a value whose time has passed, and not a delete.
    pub fn add(&mut self, why: Kept, is_expired: bool, since_ms: u64) {
        let count = self.0.entry((why, is_expired)).or_default();
        count.records += 1;
        count.oldest_ms = Some(count.oldest_ms.map_or(since_ms, |oldest_ms| oldest_ms.min(since_ms)));
    }

    /// Adds those of another shard.
    pub fn merge(&mut self, other: &Self) {
        for (reason, count) in &other.0 {
            let ours = self.0.entry(reason.clone()).or_default();
            ours.records += count.records;
            ours.oldest_ms = [ours.oldest_ms, count.oldest_ms].into_iter().flatten().min();
        }
    }

    /// All of them: the reason, whether they are expired values, and how many.
    pub fn iter(&self) -> impl Iterator<Item = (&Kept, bool, Count)> {
        self.0.iter().map(|((why, is_expired), count)| (why, *is_expired, *count))
    }

    /// How many there are.
    pub fn total(&self) -> u64 {
        self.0.values().map(|count| count.records).sum()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{CopyState, Kept, KeptCounts, dead_since_ms, verdict};
    use crate::dynamo::node_id::NodeId;
    use crate::dynamo::versions::hlc::HlcTime;
    use crate::dynamo::versions::siblings::{Change, Mint, Siblings};
    use crate::dynamo::versions::version::{Dot, ReplicaId, VersionVector};

    fn node(at: usize) -> NodeId {
        NodeId::new(&format!("n{at}")).unwrap()
    }

    fn written(siblings: &mut Siblings, at_ms: u64, value: Option<&'static str>, expires_at_ms: Option<u64>) {
        let time = HlcTime::from_unix_ms(at_ms);
        let dot = Dot { replica: ReplicaId { directory: at_ms, epoch: 1 }, time };
        let change = Change { value: value.map(|text| text.as_bytes().into()), expires_at_ms, tenure: 0 };
        siblings.write(&VersionVector::new(), Mint { dot, since: time }, change);
    }

    fn answers() -> impl Strategy<Value = Vec<Option<CopyState>>> {
        let states = [CopyState::Same, CopyState::Absent, CopyState::Other, CopyState::Hinted];
        let state = prop::option::weighted(0.95, prop::sample::select(states.to_vec()));
        prop::collection::vec(state, 1..8)
    }

    proptest! {
        /// It may go if and only if all members answered, all primaries hold it, and no node holds
        /// anything else.
        #[test]
        fn whatever_could_bring_it_back_keeps_it(answers in answers(), primaries in 1..4_usize) {
            let members: Vec<NodeId> = (0..answers.len()).map(node).collect();
            let place = |member: &NodeId| members.iter().position(|other| other == member).unwrap();
            let found = verdict(members.iter(), |member| place(member) < primaries, |member| answers[place(member)]);
            let may_go = answers.iter().enumerate().all(|(at, answer)| match answer {
                Some(CopyState::Same) => true,
                Some(CopyState::Absent) => at >= primaries,
                _ => false,
            });
            prop_assert_eq!(found.is_ok(), may_go);
            if let Err(Kept::Hinted(who)) = &found {
                prop_assert_eq!(answers[place(who)], Some(CopyState::Hinted));
            }
            if let Err(Kept::Unknown(who)) = &found {
                prop_assert_eq!(answers[place(who)], None);
            }
        }
    }

    #[test]
    fn a_record_is_dead_when_none_of_its_versions_can_be_read() {
        let mut siblings = Siblings::default();
        assert_eq!(dead_since_ms(&siblings), None, "nothing was ever there");
        written(&mut siblings, 5_000, None, None);
        assert_eq!(dead_since_ms(&siblings), Some(5_000));
        written(&mut siblings, 6_000, None, None);
        assert_eq!(dead_since_ms(&siblings), Some(6_000), "the younger one counts");
        written(&mut siblings, 5_500, Some("v"), Some(9_000));
        assert_eq!(dead_since_ms(&siblings), None, "a value, if only until its time");
        assert!(siblings.reap(10_000));
        assert_eq!(dead_since_ms(&siblings), Some(9_000), "until then somebody could read it");
    }

    #[test]
    fn counts_add_up_by_reason() {
        let (mut ours, mut theirs) = (KeptCounts::default(), KeptCounts::default());
        ours.add(Kept::Young, false, 70);
        ours.add(Kept::Young, false, 60);
        theirs.add(Kept::Young, false, 50);
        theirs.add(Kept::Young, true, 40);
        ours.merge(&theirs);
        let rows: Vec<_> =
            ours.iter().map(|(why, expired, count)| (why, expired, count.records, count.oldest_ms)).collect();
        assert_eq!(rows, [(&Kept::Young, false, 3, Some(50)), (&Kept::Young, true, 1, Some(40))]);
        assert_eq!(ours.total(), 4);
    }
}
