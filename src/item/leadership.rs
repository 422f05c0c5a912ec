//! Marks a leader table, and tracks the conversion of an `lww` table into one.
//!
//! ```text
//!   Fencing ──▶ Draining ──▶ Levelling ──▶ converted
//! ```
//!
//! All writes go through the logs from the start. But a write from before may still be in flight,
//! in a hint, or on only some replicas, and would change an item behind its log. Each stage ends
//! one of these, and is over when every member has reported it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// The state of a leader table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leadership {
    /// Set until the table has all the guarantees of a leader table.
    pub conversion: Option<Conversion>,
}

/// A conversion in progress.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conversion {
    /// The stage that the members are working on.
    pub stage: ConversionStage,
    /// The epoch of the ring in which the members have reported.
    pub ring_epoch: u64,
    /// The names of the members that have finished this stage.
    pub finished: BTreeSet<String>,
    /// The table's W before the conversion, if that was above a majority. Commits need it until the
    /// fencing ends, because a member that has not heard of the conversion reads too few replicas
    /// to meet a mere majority.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub former_w: Option<u8>,
}

/// What each member has to do next.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ConversionStage {
    /// Wait until the leaderless writes that it coordinates have ended.
    #[default]
    Fencing,
    /// Deliver its hints.
    Draining,
    /// Fetch the table's records from all other replicas.
    Levelling,
}

impl Leadership {
    /// The state in which a conversion begins.
    #[doc(hidden)]
    pub fn converting(former_w: Option<u8>) -> Self {
        Self { conversion: Some(Conversion { former_w, ..Conversion::default() }) }
    }

    /// Returns the W that commits still need, if that is above a majority.
    #[doc(hidden)]
    pub fn former_w(&self) -> Option<u8> {
        self.conversion.as_ref()?.former_w
    }

    /// Records that `node` has finished a stage. A report from another ring voids the earlier ones,
    /// because records have moved in between.
    #[doc(hidden)]
    pub fn report<'a>(
        &mut self,
        node: &str,
        (stage, ring_epoch): (ConversionStage, u64),
        mut members: impl Iterator<Item = &'a str>,
    ) {
        let Some(conversion) = self.conversion.as_mut().filter(|conversion| conversion.stage == stage) else { return };
        if std::mem::replace(&mut conversion.ring_epoch, ring_epoch) != ring_epoch {
            conversion.finished.clear();
        }
        conversion.finished.insert(node.to_owned());
        if members.all(|member| conversion.finished.contains(member)) {
            let next = match stage {
                ConversionStage::Fencing => Some(ConversionStage::Draining),
                ConversionStage::Draining => Some(ConversionStage::Levelling),
                ConversionStage::Levelling => None,
            };
            self.conversion = next.map(|stage| Conversion { stage, ring_epoch, ..Conversion::default() });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::ConversionStage::{Draining, Fencing, Levelling};
    use super::{ConversionStage, Leadership};

    /// Reports for one of the members `a` and `b`, and returns the stage afterwards.
    fn report(state: &mut Leadership, node: &str, stage: ConversionStage, ring_epoch: u64) -> Option<ConversionStage> {
        state.report(node, (stage, ring_epoch), ["a", "b"].into_iter());
        state.conversion.as_ref().map(|conversion| conversion.stage)
    }

    #[test]
    fn a_stage_ends_when_every_member_has_reported_it() {
        let mut state = Leadership::converting(None);
        for (stage, next) in [(Fencing, Some(Draining)), (Draining, Some(Levelling)), (Levelling, None)] {
            assert_eq!(report(&mut state, "a", stage, 1), Some(stage));
            assert_eq!(report(&mut state, "a", stage, 1), Some(stage), "a member counts once");
            assert_eq!(report(&mut state, "stranger", stage, 1), Some(stage));
            assert_eq!(report(&mut state, "b", stage, 1), next);
        }
        assert_eq!(report(&mut state, "a", Fencing, 1), None, "a late report begins nothing");
    }

    #[test]
    fn a_report_of_another_stage_is_ignored() {
        let mut state = Leadership::converting(None);
        report(&mut state, "a", Draining, 1);
        assert_eq!(state, Leadership::converting(None));
    }

    #[test]
    fn a_report_from_another_ring_voids_the_earlier_ones() {
        let mut state = Leadership::converting(None);
        report(&mut state, "a", Fencing, 1);
        assert_eq!(report(&mut state, "b", Fencing, 2), Some(Fencing));
        assert_eq!(report(&mut state, "a", Fencing, 2), Some(Draining));
    }
}
