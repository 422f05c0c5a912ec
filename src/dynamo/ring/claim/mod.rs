//! Who shall own which partition: the next ring.
//!
//! ```text
//!  members, weights, zones ──► Demands      how many partitions each member shall own;
//!                                           what may stand side by side
//!  the previous owners ──────► Assignment   vacate ► fill ► settle ► repair ► polish ► shorten
//!                                           ──► owners of the next ring
//!                              sequence     where that moves too much, and zones are few:
//!                                           all zones decided at once
//! ```
//!
//! What is demanded, the first before the second and so on where they conflict:
//!
//! 1. **Distinct neighbours.** Any N neighbouring partitions, round the end of the ring too, have N
//!    owners.
//! 2. **Distinct zones.** Any N neighbours lie in N zones; with fewer zones none holds more of the
//!    N than an even spread needs (two of three for two zones). A member without a zone is a zone
//!    of its own.
//! 3. **Balance.** A member owns its weight's share of Q, rounded down or up. A share that the
//!    first two cannot bear is cut to what they can (a node: Q/N; a zone: the same times its places
//!    among N), and the others take the rest by their weights.
//! 4. **Little movement.** Of the rings that the first three leave, one near the previous ring.
//!
//! # What is measured
//!
//! - **Owners moved**: partitions whose owner changes. The least is what the shares demand,
//!   wherever partitions lie: every member (and zone) must come up to its share rounded down, and
//!   down to its share rounded up, and what a member that left owned must go to others. So it is
//!   the newcomer's share for a join, what the leaver owned for a leave, the sum of the growth of
//!   shares for a change of weights.
//! - **Copies moved**: over all partitions, the new primaries that were none before: what goes over
//!   the network. The least is by how much the stored copies of members grow. With distinct
//!   neighbours a member stores N copies for each partition that it owns, and one owner that moves
//!   alone moves N copies; where owners only change places with neighbours fewer move.
//! - **Balance**: the mean load over the greatest, load being partitions over weight, or over the
//!   cut share (Dynamo, section 6.2). Whole partitions bound it: a share of q partitions is rounded
//!   to q + 1 at most, so it is q / (q + 1) or more, and 0.95 from 19 partitions for the least
//!   share on. With the default of 256 partitions these are 13 nodes of equal weight, with 1024
//!   they are 53; 30 nodes on 256 have 8.53 / 9 = 0.948.
//!
//! # What moves
//!
//! Let the *tightness* be the greatest share of a member, or of its zone, over what the spacing
//! bears (Q/N). After every change in random histories of 200 joins, leaves and changes of weight,
//! up to 30 nodes, N from 1 to 4:
//!
//! - No zones, or more zones than replicas: with 2N - 1 zones or members or more and a tightness up
//!   to 0.6 at most 1.2 times the least, of owners and of copies, or one partition more than the
//!   least where that is less than five. The mean is 1.01.
//! - As many zones as replicas: leaves the same, as long as no zone loses its last member; joins
//!   that found a zone, or come to a small one, moved up to 1.8 times the least. Zones have their
//!   places, and within one nothing needs to be kept apart.
//!
//! Beyond, the least that the shares demand cannot always be had, for the spacing demands more (the
//! tests try *all* rings of an example of each):
//!
//! - **N members left, or N zones.** The pattern is rigid: it repeats every N partitions (but for a
//!   few where the ring closes, if N does not divide Q), and weights do not count in it. To get
//!   there from N + 1 moved up to N times the least of owners. With N members every member stores
//!   everything: copies are exactly the least.
//! - **N + 1 to 2N - 2 members** (or zones). A vacant partition can have all others as neighbours,
//!   and then another must move first. Leaves moved up to 1.3 times the least for N = 3 (copies
//!   1.15; on average 1.08 and 1.03), up to 1.7 for N = 4 (copies 1.2), and more for N = 5.
//! - **Tightness above 0.6.** The partitions of such a member or zone stand at nearly every N-th
//!   place, and one more between them pushes others along. Up to 0.85 it was up to 1.8 times the
//!   least; near 1 they must be every N-th exactly, and nearly all partitions may move at once.
//!   Keep zones so even that none has more than 0.6 / N of the weight, or have exactly N. Whether
//!   better rings exist between 0.6 and 1 is not known.
//! - **Coarse shares.** Where `members * (Q / N) < Q`, rounded down, some neighbours are equal.
//!   Where a share is less than five partitions one partition is more than a fifth of it; with Q =
//!   64 it was up to two more.
//!
//! With fewer than N members there is nothing to keep apart, and every member is in every walk. The
//! walk passes over a neighbour that repeats, so even then a preference list holds distinct nodes
//! and zones.
//!
//! The answer depends on nothing but the arguments, and not on the order of the members.

mod assignment;
mod chains;
mod demands;
mod movement;
mod repair;
mod sequence;
mod shares;

use crate::dynamo::node_id::NodeId;
use crate::dynamo::ring::{MAX_MEMBERS, MAX_PARTITIONS, Member, Ring, RingError};
use assignment::Assignment;
use demands::Demands;
pub use movement::Movement;

/// How often to start from nothing where clashes remain near the previous ring.
const FRESH_ATTEMPTS: usize = 4;

/// Why no ring could be claimed. The previous ring stays in force.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ClaimError {
    /// There is no member to own anything.
    #[error("a ring needs at least one member")]
    NoMembers,
    /// More members than a ring can name.
    #[error("a ring has at most {max} members, not {members}")]
    TooManyMembers {
        /// How many were given.
        members: usize,
        /// The greatest number allowed.
        max: usize,
    },
    /// Two members have the same name.
    #[error("the name {id} is given to more than one member")]
    DuplicateMember {
        /// The name.
        id: NodeId,
    },
    /// A member that could own nothing; leave it out instead.
    #[error("the weight of {id} is 0; give at least 1, or leave the member out")]
    ZeroWeight {
        /// The member.
        id: NodeId,
    },
    /// The number of partitions is no power of two, or too great.
    #[error("a ring has a power of two of partitions, at most {max}, not {partitions}")]
    Partitions {
        /// The number given.
        partitions: u32,
        /// The greatest number allowed.
        max: u32,
    },
    /// The number of partitions is fixed when the cluster is created.
    #[error("the ring has {previous} partitions and keeps them, {requested} were asked for")]
    PartitionsChanged {
        /// That of the previous ring.
        previous: u32,
        /// That asked for.
        requested: u32,
    },
    /// No replicas are asked for.
    #[error("a ring is claimed for at least 1 replica")]
    NoReplicas,
    /// The owners found do not make a ring.
    #[error("the claim made no valid ring")]
    Ring {
        /// What is wrong with them.
        #[from]
        source: RingError,
    },
}

/// Assigns owners. `previous` is the ring to move away from as little as possible.
///
/// `n` is the number of replicas for which neighbours are kept apart. The epoch of the ring is one
/// more than that of `previous`, or 1. See the [module](self) for what is demanded of a ring.
pub fn claim(previous: Option<&Ring>, members: &[Member], partitions: u32, n: usize) -> Result<Ring, ClaimError> {
    let mut members = members.to_vec();
    members.sort_by(|a, b| a.id.cmp(&b.id));
    refuse(previous, &members, partitions, n)?;
    let before = previous_owners(previous, &members, partitions);
    let demands = Demands::new(&members, &before, n);
    let owners = nearest(&demands, &before).into_owners();
    let epoch = previous.map_or(1, |ring| ring.epoch().saturating_add(1));
    Ok(Ring::new(epoch, n, members, owners)?)
}

/// The assignment near the owners before, or one from nothing where that has fewer clashes.
fn nearest<'a>(demands: &'a Demands, before: &'a [Option<usize>]) -> Assignment<'a> {
    let mut best = search(Assignment::new(demands, before));
    if demands.is_rigid() {
        return best;
    }
    if best.clashes() > 0 || best.moved() > best.moved_least() + best.moved_least() / 10 {
        best = sequence::nearest(demands, before).map(improve).filter(|other| is_better(other, &best)).unwrap_or(best);
    }
    for attempt in 1..=FRESH_ATTEMPTS {
        if best.clashes() == 0 {
            break;
        }
        let fresh = search(Assignment::vacant(demands, before, attempt));
        if fresh.clashes() < best.clashes() {
            best = fresh;
        }
    }
    best
}

fn is_better(one: &Assignment<'_>, other: &Assignment<'_>) -> bool {
    (one.clashes(), one.moved()) < (other.clashes(), other.moved())
}

fn search(mut assignment: Assignment<'_>) -> Assignment<'_> {
    assignment.fill();
    improve(assignment)
}

fn improve(mut assignment: Assignment<'_>) -> Assignment<'_> {
    assignment.settle();
    repair::repair(&mut assignment);
    repair::polish(&mut assignment);
    chains::shorten(&mut assignment);
    assignment
}

fn refuse(previous: Option<&Ring>, sorted: &[Member], partitions: u32, n: usize) -> Result<(), ClaimError> {
    if sorted.is_empty() {
        return Err(ClaimError::NoMembers);
    }
    if sorted.len() > MAX_MEMBERS {
        return Err(ClaimError::TooManyMembers { members: sorted.len(), max: MAX_MEMBERS });
    }
    if let Some(pair) = sorted.windows(2).find(|pair| pair[0].id == pair[1].id) {
        return Err(ClaimError::DuplicateMember { id: pair[0].id.clone() });
    }
    if let Some(member) = sorted.iter().find(|member| member.weight == 0) {
        return Err(ClaimError::ZeroWeight { id: member.id.clone() });
    }
    if !partitions.is_power_of_two() || partitions > MAX_PARTITIONS {
        return Err(ClaimError::Partitions { partitions, max: MAX_PARTITIONS });
    }
    if n == 0 {
        return Err(ClaimError::NoReplicas);
    }
    match previous.map(Ring::partitions) {
        Some(previous) if previous != partitions => {
            Err(ClaimError::PartitionsChanged { previous, requested: partitions })
        }
        _ => Ok(()),
    }
}

/// Who owned each partition, as an index into the members of now; `None` for who is gone.
fn previous_owners(previous: Option<&Ring>, members: &[Member], partitions: u32) -> Vec<Option<usize>> {
    match previous {
        None => vec![None; partitions as usize],
        Some(ring) => ring
            .partition_ids()
            .map(|partition| {
                let owner = ring.owner(partition);
                members.binary_search_by(|m| m.id.cmp(owner)).ok()
            })
            .collect(),
    }
}

#[cfg(test)]
mod tests;
