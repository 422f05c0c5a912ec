//! What all steps of a purge share: the node's handle, and the words for what they wait for.

use std::cell::{OnceCell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::Recipient;
use slipring_dynamo::pacing::Job;
use slipring_messages::modify::Modify;
use slipring_storage::{ReadError, Storage};
use tokio::time::{Instant, sleep};

use crate::background::JobError;
use crate::cluster::Cluster;

/// How often a step looks whether its wait has ended.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);

/// The shortest pause between two slices of work.
const SLICE_PAUSE: Duration = Duration::from_millis(2);

/// Clones share one state.
#[derive(Clone)]
pub(super) struct Worker {
    pub(super) cluster: Cluster,
    /// It is set once the first worker thread has started.
    pub(super) sequencer: Rc<OnceCell<Recipient<Modify>>>,
    doing: Rc<RefCell<String>>,
}

impl Worker {
    pub(super) fn new(cluster: &Cluster) -> Self {
        let doing = Rc::new(RefCell::new("is about to begin".to_owned()));
        Self { cluster: cluster.clone(), sequencer: Rc::default(), doing }
    }

    /// Returns words that follow the node's name.
    pub(super) fn doing(&self) -> String {
        self.doing.borrow().clone()
    }

    pub(super) fn say(&self, doing: impl Into<String>) {
        self.doing.replace(doing.into());
    }

    /// Pauses before the next look at what a step waits for.
    pub(super) async fn wait_for(&self, awaited: &str) {
        self.say(format!("waits for {awaited}"));
        sleep(LOOK_INTERVAL).await;
    }

    /// Pauses after a slice of work.
    pub(super) async fn rest(&self, began: Instant) {
        sleep(self.cluster.context().client_load.pause_after(Job::Cleanup, began, 0).max(SLICE_PAUSE)).await;
    }

    pub(super) async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&dyn Storage) -> Result<T, ReadError> + Send + 'static,
    ) -> Result<T, JobError> {
        let context = self.cluster.context();
        let storage = Arc::clone(&context.storage);
        Ok(context.aside.run(move || read(storage.as_ref())).await.ok_or("a read of the storage has panicked")??)
    }
}
