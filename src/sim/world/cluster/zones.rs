//! Loses, isolates and returns whole zones.

use super::Cluster;

impl Cluster {
    /// Changes `node.zone` from the node's next start on. The machine stays where it is.
    #[cfg(test)]
    pub(crate) fn configure_zone(&mut self, at: usize, zone: Option<&str>) {
        self.nodes[at].member.member.zone = zone.map(str::to_owned);
    }

    /// Cuts all links between a zone and the others. Clients still reach its nodes.
    pub(crate) fn isolate_zone(&self, zone: &str) {
        self.trace.tell(None, format!("zone {zone} is cut off"));
        let addresses = self.addresses();
        for (from, to) in self.plan.zones.border(zone) {
            self.network.cut(&addresses[from], &addresses[to]);
        }
    }

    /// Cuts the power of a zone. Its connections go silent, and its peers' dials time out.
    pub(crate) async fn lose_zone(&mut self, zone: &str) {
        self.isolate_zone(zone);
        let nodes = self.plan.zones.nodes_in(zone);
        self.crash(&nodes, true).await;
    }

    /// Heals the links of a zone, and starts its nodes.
    pub(crate) fn return_zone(&mut self, zone: &str) {
        self.trace.tell(None, format!("zone {zone} returns"));
        let addresses = self.addresses();
        for (from, to) in self.plan.zones.border(zone) {
            self.network.heal(&addresses[from], &addresses[to]);
        }
        for node in self.plan.zones.nodes_in(zone) {
            self.start(node);
        }
    }
}
