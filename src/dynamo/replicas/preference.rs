//! The classes into which every read sorts its replicas.

/// A read asks a replica only if those of the earlier classes are too few, or late.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Preference {
    Sound,
    /// Its link to the partition's leader is sick, so it learns late which entries are committed.
    FarFromLeader,
    /// It has answered far more slowly than its peers.
    Slow,
    Sidelined,
    /// The node is sick, or the link to it is.
    Sick,
    /// The same request is already waiting for it.
    Late,
}

impl Preference {
    /// Adds what the coordinator has measured to what the view says.
    pub fn or_slow(self, is_slow: bool) -> Self {
        if is_slow { self.max(Self::Slow) } else { self }
    }
}
