//! Checks that a trigger never has two calls for one item under way.

use std::collections::BTreeSet;

use tokio::time::Instant;

/// One process of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Caller {
    pub(crate) node: usize,
    /// Counts the node's starts.
    pub(crate) start: u64,
}

struct Call {
    caller: Caller,
    items: BTreeSet<String>,
    ends: Instant,
}

/// The calls on which the handler is at work.
#[derive(Default)]
pub(crate) struct Overlaps {
    under_way: Vec<Call>,
    /// Whether the calls of different processes are compared too. A run that sets this must
    /// [`excuse`](Self::excuse) each node that crashes, freezes or is cut off.
    pub(crate) compares_processes: bool,
}

impl Overlaps {
    pub(crate) fn begin(
        &mut self,
        caller: Caller,
        items: BTreeSet<String>,
        now: Instant,
        ends: Instant,
    ) -> Result<(), String> {
        self.under_way.retain(|call| call.ends > now);
        let mut compared = self.under_way.iter().filter(|call| self.compares_processes || call.caller == caller);
        let overlap = compared.find_map(|call| Some((call.caller, call.items.intersection(&items).next()?.clone())));
        self.under_way.push(Call { caller, items, ends });
        match overlap {
            Some((earlier, item)) => Err(format!("a call of {caller:?} for {item} overlaps with one of {earlier:?}")),
            None => Ok(()),
        }
    }

    /// Forgets the calls that a node has under way.
    pub(crate) fn excuse(&mut self, node: usize) {
        self.under_way.retain(|call| call.caller.node != node);
    }
}
