//! What reads and writes of a key have in common: what is asked, and which replica is asked first,
//! as what.

use super::coordination::{Coordination, Terms};
use crate::dynamo::record_key::RecordKey;
use crate::dynamo::ring::preference_list::{PreferenceList, Replica, Role};
use crate::dynamo::versions::siblings::Siblings;
use crate::item::Conflict;
use crate::messages::TraceId;
use crate::messages::replica::Slot;

/// A checked read.
#[derive(Clone)]
pub(crate) struct KeyRead {
    pub(crate) trace: TraceId,
    pub(crate) key: RecordKey,
    pub(crate) terms: Terms,
    pub(crate) conflict: Conflict,
}

/// What replicas know together, as the table has it: of an `lww` table one version.
pub(crate) fn resolved(mut found: Siblings, conflict: Conflict) -> Siblings {
    if conflict == Conflict::Lww {
        found.keep_latest();
    }
    found
}

/// The replicas that hold all there is, in the order in which they are asked: this node first, for
/// its answer costs least.
pub(crate) fn nearest<'a>(cx: &'a Coordination, list: &'a PreferenceList) -> impl Iterator<Item = &'a Replica> {
    let is_here = |replica: &&Replica| replica.node == cx.view.local;
    let here = list.reading().iter().filter(is_here);
    here.chain(list.reading().iter().filter(move |replica| !is_here(replica)))
}

pub(crate) fn nearest_first(cx: &Coordination, list: &PreferenceList) -> Vec<Replica> {
    nearest(cx, list).cloned().collect()
}

/// A replica in the role in which the preference list names it.
pub(crate) fn slot(replica: &Replica) -> Slot {
    slot_of(&replica.role)
}

pub(crate) fn slot_of(role: &Role) -> Slot {
    match role {
        Role::Primary => Slot::Own,
        Role::Fallback { for_node } => Slot::HintFor(for_node.clone()),
    }
}
