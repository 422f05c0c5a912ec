//! Takes this node through the stages of a purge, and reports them. `dynamo::purge` has the rules.
//!
//! The metadata says which stage is due. A stage keeps nothing on disk, and begins anew after a
//! restart or a failure.

mod backlogs;
mod expired;
mod intents;
mod job;
mod leftovers;
mod purger;
mod remains;
mod stages;
mod worker;

pub(crate) use purger::AttachSequencer;

use crate::cluster::Cluster;

pub(crate) fn start(cluster: &Cluster) {
    let worker = worker::Worker::new(cluster);
    purger::start(&worker);
    job::start(&worker);
}
