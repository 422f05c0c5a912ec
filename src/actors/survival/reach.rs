//! Which members run, also among those to which this node has no link.

use std::collections::BTreeSet;

use slipring_dynamo::health::Symptom;
use slipring_dynamo::node_id::NodeId;
use slipring_dynamo::survival::Cuts;
use slipring_messages::cluster::View;

/// The members that are known to run, and the links that they lack.
pub(crate) struct Reach {
    pub(crate) running: BTreeSet<NodeId>,
    pub(super) cuts: Cuts,
}

impl Reach {
    /// Both ends of a sick link run, because a link is sick only while a third node reaches them.
    /// A link that has flapped is avoided for minutes afterwards, but still carries a quorum.
    pub(crate) fn of(view: &View) -> Self {
        let mut running = view.reachable.clone();
        running.extend(view.diagnosis.vouched_for.iter().cloned());
        let mut cuts = Cuts::default();
        for ((one, other), symptom) in &view.diagnosis.links {
            running.extend([one.clone(), other.clone()]);
            if *symptom == Symptom::Down {
                cuts.add(one, other);
            }
        }
        for node in running.difference(&view.reachable) {
            cuts.add(&view.local, node);
        }
        Self { running, cuts }
    }

    /// Returns the members that no node is known to reach.
    pub(crate) fn missing<'a>(&self, view: &'a View) -> Vec<&'a NodeId> {
        let members = view.members.iter().map(|known| &known.member.id);
        members.filter(|node| !self.running.contains(*node)).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use slipring_dynamo::health::{Diagnosis, Symptom};
    use slipring_dynamo::node_id::NodeId;
    use slipring_messages::cluster::View;

    use super::Reach;

    #[test]
    fn a_link_is_cut_while_it_is_down_and_not_for_having_flapped() {
        let is_cut = |symptom| {
            let mut diagnosis = Diagnosis::default();
            diagnosis.links.insert((NodeId::new("b").unwrap(), NodeId::new("c").unwrap()), symptom);
            let view = View { diagnosis: Arc::new(diagnosis), ..View::of_members(&["a", "b", "c"], 3) };
            !Reach::of(&view).cuts.is_empty()
        };
        assert!(is_cut(Symptom::Down));
        assert!(!is_cut(Symptom::Flapping));
    }
}
