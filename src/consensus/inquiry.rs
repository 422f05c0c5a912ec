//! What a voter asks the others before it votes, because its disk may have been set back to an
//! older copy.
//!
//! ```text
//!   start ──▶ "would you vote for me?" to every other voter
//!         ──▶ each says its term, and how far it knows the log to be agreed on ──▶ it votes
//! ```
//!
//! A disk that was set back has forgotten the votes that it gave, and entries that are agreed on
//! because it held them. So after each start a voter
//!
//! - counts as having voted in every term that had begun by then, and
//! - helps no candidate, itself included, whose log ends before what another voter knows to be
//!   agreed on.
//!
//! A voter whose disk is whole loses nothing by it: no member asks again for votes in an old term,
//! and a candidate that lacks what is agreed on must not win. The question is one that the protocol
//! has anyway, and it changes nothing where it is answered: so members of every build answer it.

use std::collections::BTreeSet;

use super::forms::{Kind, Message};

/// So many ticks it waits for answers: less than the shortest time after which a member asks for
/// votes. A voter that is silent for longer has no say.
const PATIENCE_TICKS: usize = 15;

/// A member that knew more than this one, and has not brought it for so many ticks, may be gone for
/// good: the others are asked anew.
const ANEW_TICKS: usize = 300;

/// The end of a log: the term of an entry, and its place. The greater one is further.
pub(super) type End = (u64, u64);

/// What has been asked, and answered.
pub(super) struct Inquiry {
    ticks: usize,
    answered: BTreeSet<u64>,
    /// The furthest entry that another voter knows to be agreed on.
    agreed: End,
}

impl Inquiry {
    /// No member has answered.
    pub(super) fn new() -> Self {
        Self { ticks: 0, answered: BTreeSet::new(), agreed: (0, 0) }
    }

    /// The voters whose answer is waited for, of these.
    pub(super) fn awaited(&self, others: impl Iterator<Item = u64>) -> Vec<u64> {
        if self.ticks >= PATIENCE_TICKS {
            return Vec::new();
        }
        others.filter(|other| !self.answered.contains(other)).collect()
    }

    /// Another voter has answered, who knows of no later `term`.
    pub(super) fn hear(&mut self, message: &Message, term: u64) {
        if message.kind == Kind::PreVoteReply && message.term <= term {
            self.answered.insert(message.from);
            self.agreed = self.agreed.max((message.commit_term, message.commit));
        }
    }

    /// Whether a candidate with this log has what is known to be agreed on.
    pub(super) fn allows(&self, log: End) -> bool {
        log >= self.agreed
    }

    /// Time passes. `lacks` says that this member lacks what is agreed on, and knows of no leader
    /// who would bring it.
    pub(super) fn tick(&mut self, lacks: bool) {
        if self.ticks < PATIENCE_TICKS || lacks {
            self.ticks += 1;
        }
        if self.ticks > ANEW_TICKS {
            *self = Self::new();
        }
    }
}
