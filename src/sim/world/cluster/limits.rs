//! Gives the machines of a cluster a finite capacity.

use super::Cluster;
use crate::world::processor::Processor;
use crate::world::resource::Resource;

/// The part of each machine that limits the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bottleneck {
    /// The network card, whose work is the bytes that it sends.
    Links,
    /// The disk, whose work is the bytes that it writes.
    Disks,
    /// The processor, whose work is requests and frames.
    Processors,
}

impl Cluster {
    /// Limits that part of every machine, and returns those parts. No node may run yet.
    pub(crate) fn limit(&mut self, bottleneck: Bottleneck, units_per_s: u32) -> Vec<Resource> {
        let mut resources = Vec::new();
        for node in &mut self.nodes {
            let resource = Resource::new(units_per_s);
            match bottleneck {
                Bottleneck::Links => self.network.fit_card(&node.member.address, resource.clone()),
                Bottleneck::Disks => node.disk.bandwidth = Some(resource.clone()),
                Bottleneck::Processors => {
                    let processor = Processor(resource.clone());
                    self.network.fit_processor(&node.member.address, processor.clone());
                    node.processor = Some(processor);
                }
            }
            resources.push(resource);
        }
        resources
    }
}
