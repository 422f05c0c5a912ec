//! The faults that a workload orders from the nemesis, so that a node misses a change.

/// A way in which a node falls behind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Setback {
    Crash,
    Pause,
    Isolation,
    /// The node loses only its link to this peer.
    LostLink(usize),
}

impl Setback {
    /// Whether clients reach the node while the setback lasts.
    pub(crate) fn leaves_it_running(self) -> bool {
        matches!(self, Self::Isolation | Self::LostLink(_))
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Crash => "crash",
            Self::Pause => "pause",
            Self::Isolation => "isolation",
            Self::LostLink(_) => "lost-link",
        }
    }
}

/// Begins or ends the setback of a node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SetbackOrder {
    pub(crate) node: usize,
    pub(crate) setback: Setback,
    pub(crate) begins: bool,
}
