//! Decides what `--repair` allows. A supervisor repeats a command after every stop, so the same
//! flag must not consent to a loss that came after it was first given.

use serde::{Deserialize, Serialize};

use super::error::SyncError;

/// The flags of `sync run`.
#[derive(Clone, Copy, Debug, Default)]
pub struct Start {
    pub enable_stream: bool,
    pub repair: bool,
    /// The number of the repair to begin, unless it has been begun.
    pub new_repair: Option<u32>,
    pub no_copy: bool,
    pub once: bool,
}

/// What a job remembers of its earlier commands.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Repairs {
    /// How many repairs operators have asked for.
    asked: u32,
    /// Whether the last `run` had `--repair`. A state of version 0.4.0 does not say.
    last_had_flag: Option<bool>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Consent {
    None,
    /// The command is the last one again, so the job goes on from its place.
    Repeated,
    /// The flag may be that of an earlier command. A repair begins, but it accepts no large loss.
    Cautious,
    /// The flag is new, so the target is to become equal to the source whatever that has lost.
    Full,
}

impl Repairs {
    pub(super) fn next_number(self) -> u32 {
        self.asked + 1
    }

    pub(super) fn consent(self, start: Start) -> Result<Consent, SyncError> {
        let next = self.next_number();
        Ok(match (start.new_repair, self.last_had_flag) {
            (Some(number), _) if number > next => {
                return Err(SyncError::Conflict(format!("the job's next repair has the number {next}, not {number}")));
            }
            (Some(number), _) if number == next => Consent::Full,
            _ if !start.repair => Consent::None,
            (_, Some(true)) => Consent::Repeated,
            _ if self.is_flag_new() => Consent::Full,
            _ => Consent::Cautious,
        })
    }

    /// Completes an error's advice to repair, if the flag alone would not be enough.
    pub(super) fn advise(self, error: SyncError) -> SyncError {
        if self.is_flag_new() { error } else { error.asking_for_repair(self.next_number()) }
    }

    fn is_flag_new(self) -> bool {
        self.asked == 0 && self.last_had_flag == Some(false)
    }

    /// Records a command that has passed its checks.
    pub(super) fn note(&mut self, consent: Consent) {
        self.asked += u32::from(consent > Consent::Repeated);
        self.last_had_flag = Some(consent > Consent::None);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_command_that_has_run_before_never_consents_to_a_loss(
            commands in prop::collection::vec((any::<bool>(), prop::option::of(0..4_u32)), 0..12),
        ) {
            let mut repairs = Repairs::default();
            let mut earlier = Vec::new();
            for (repair, new_repair) in commands {
                let start = Start { repair: repair || new_repair.is_some(), new_repair, ..Start::default() };
                let Ok(consent) = repairs.consent(start) else { continue };
                prop_assert!(consent < Consent::Full || !earlier.contains(&(repair, new_repair)));
                repairs.note(consent);
                earlier.push((repair, new_repair));
            }
        }
    }
}
