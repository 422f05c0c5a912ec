//! What the leader knows of the members when it chooses voters.

/// What is known of a member of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// The member is reachable, or was recently.
    pub is_there: bool,
    /// The member is reachable now, and has not fallen silent.
    pub answers: bool,
    /// The member has all committed entries.
    pub has_caught_up: bool,
    /// The member is not about to leave.
    pub stays: bool,
    /// Members with the same number may fail together.
    pub zone: usize,
}

impl Candidate {
    pub(crate) fn healthy(zone: usize) -> Self {
        Self { is_there: true, answers: true, has_caught_up: true, stays: true, zone }
    }

    /// Whether its vote would count at once.
    pub(super) fn is_ready(&self) -> bool {
        self.answers && self.has_caught_up
    }
}
