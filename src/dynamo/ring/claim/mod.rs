//! Assigns partitions to members, which yields the next ring.
//!
//! ```text
//!  members, weights, zones ──► Demands      how many partitions each member shall own;
//!                                           which owners may be neighbours
//!  the previous owners ──────► Assignment   vacate ► fill ► settle ► repair ► polish ► shorten
//!                                           ──► owners of the next ring
//!                              sequence     where that moves too much, and zones are few:
//!                                           all zones decided at once
//! ```
//!
//! The goals, in order of priority:
//!
//! 1. **Distinct neighbours.** Any N neighbouring partitions have N different owners, also where
//!    the ring wraps around.
//! 2. **Distinct zones.** Any N neighbours lie in N zones. With fewer zones, none holds more of the
//!    N than an even spread needs (two of three for two zones). A member without a zone is a zone
//!    of its own.
//! 3. **Balance.** A member owns its weight's share of Q, rounded down or up. A share is capped at
//!    what the first two goals allow (Q/N for a node, and for a zone Q/N times its places among N).
//!    The others split the rest by weight.
//! 4. **Little movement.** Among the rings that meet the first three goals, the claim picks one
//!    near the previous ring.
//!
//! # What is measured
//!
//! - **Owners moved**: partitions whose owner changes. The minimum is what the shares demand,
//!   ignoring spacing. Every member and zone must reach its share, rounded down or up, and the
//!   partitions of a member that left must go to others. So it is the newcomer's share for a join,
//!   the leaver's partitions for a leave, and the total growth of shares for a change of weights.
//! - **Copies moved**: the new primaries of all partitions, which is what crosses the network. The
//!   minimum is the growth of the members' stored copies. With distinct neighbours a member stores
//!   N copies per partition that it owns, so one isolated change of owner moves N copies. Swaps
//!   between neighbours move fewer.
//! - **Balance**: the mean load divided by the greatest, where load is partitions per weight, or
//!   per capped share (Dynamo, section 6.2). A share of q partitions is rounded to at most q + 1,
//!   so the balance is at least q / (q + 1). That is 0.95 once the smallest share has 19
//!   partitions, which allows 13 nodes of equal weight with the default of 256 partitions, and 53
//!   with 1024. 30 nodes on 256 have 8.53 / 9 = 0.948.
//!
//! # What moves
//!
//! The *tightness* is the greatest share of a member or zone, divided by what the spacing allows
//! (Q/N). These figures hold after every change in random histories of 200 joins, leaves and
//! changes of weight, with up to 30 nodes and N from 1 to 4:
//!
//! - No zones, or more zones than replicas: with at least 2N - 1 zones or members and a tightness
//!   up to 0.6, owners and copies move at most 1.2 times the minimum, or one partition more if the
//!   minimum is below five. The mean is 1.01.
//! - As many zones as replicas: the same bound holds for leaves, as long as no zone loses its last
//!   member. Joins that create a zone, or go to a small one, move up to 1.8 times the minimum. Each
//!   zone has fixed slots, and needs no spacing within them.
//!
//! In other cases the spacing can demand more movement than the shares do. The tests try *all*
//! rings for one example of each:
//!
//! - **N members left, or N zones.** The pattern repeats every N partitions (except for a few where
//!   the ring wraps, if N does not divide Q), and weights have no effect on it. Getting there from
//!   N + 1 moves up to N times the minimum of owners. With N members every member stores
//!   everything, so the copies moved are exactly the minimum.
//! - **N + 1 to 2N - 2 members** (or zones). A vacant partition can have all other members as
//!   neighbours, and then another partition must move first. Leaves move up to 1.3 times the
//!   minimum for N = 3 (copies 1.15; on average 1.08 and 1.03), up to 1.7 for N = 4 (copies 1.2),
//!   and more for N = 5.
//! - **Tightness above 0.6.** Such a member or zone owns nearly every N-th partition, and inserting
//!   one more shifts the others. Up to 0.85 this moves up to 1.8 times the minimum. Near 1 it must
//!   own exactly every N-th, and nearly all partitions may move at once. So keep every zone at or
//!   below 0.6 / N of the weight, or have exactly N zones. It is not known whether better rings
//!   exist between 0.6 and 1.
//! - **Coarse shares.** If `members * (Q / N) < Q` in integer division, some neighbours have the
//!   same owner. If a share is below five partitions, one partition is more than a fifth of it.
//!   With Q = 64 up to two more than the minimum move.
//!
//! With fewer than N members no spacing applies, and every member is in every walk. The walk skips
//! repeated owners, so even then a preference list holds distinct nodes and zones.
//!
//! The result depends only on the arguments, and not on the order of the members.

mod assignment;
mod chains;
mod demands;
mod movement;
mod repair;
mod sequence;
mod shares;

use crate::node_id::NodeId;
use crate::ring::{MAX_MEMBERS, MAX_PARTITIONS, Member, Ring, RingError};
use assignment::Assignment;
use demands::Demands;
pub use movement::Movement;

/// How many times to start from an empty ring if clashes remain near the previous one.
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
    DuplicateMember { id: NodeId },
    /// A member has weight 0 and could own nothing. Leave it out instead.
    #[error("the weight of {id} is 0; give at least 1, or leave the member out")]
    ZeroWeight { id: NodeId },
    /// The number of partitions is not a power of two, or is too large.
    #[error("the partition count must be a power of two, at most {max}, not {partitions}")]
    Partitions {
        /// The number given.
        partitions: u32,
        /// The greatest number allowed.
        max: u32,
    },
    /// The number of partitions is fixed when the cluster is created.
    #[error("cannot change the partition count from {previous} to {requested}")]
    PartitionsChanged {
        /// The number of partitions of the previous ring.
        previous: u32,
        /// The number requested.
        requested: u32,
    },
    /// `n` is 0.
    #[error("the replica count must be at least 1")]
    NoReplicas,
    /// The owners found do not make a ring.
    #[error("the partition assignment produced an invalid ring")]
    Ring {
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

/// Returns an assignment near the previous owners, or a fresh one if that has fewer clashes.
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

/// Returns each partition's previous owner as an index into `members`, or `None` if it has left.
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
