//! Holds the items of a reading transaction at their sequencers: see `item::hold`.

use std::rc::Rc;

use slipring_item::hold::Hold;
use slipring_item::{Part, TransactionId};
use slipring_messages::transaction::TransactGet;
use slipring_system::boxed_task::spawn_boxed;
use tokio::sync::oneshot;

use super::record::TransactionContext;

/// Dropping it releases the items.
pub(super) struct HeldItems {
    _releases: Vec<oneshot::Sender<()>>,
}

impl HeldItems {
    /// Waits for no sequencer and ignores their errors, because a read is correct without holds.
    pub(super) fn hold(
        cx: &Rc<TransactionContext>,
        request: &TransactGet,
        reader: TransactionId,
        lease_ms: u32,
    ) -> Self {
        cx.metrics.transactions.held_reads.inc();
        let trace = request.trace;
        let mut releases = Vec::new();
        for (table, key) in &request.keys {
            let item = Part { table: table.clone(), key: key.clone() };
            let cx = Rc::clone(cx);
            let (release, released) = oneshot::channel();
            releases.push(release);
            spawn_boxed(async move {
                let _ = cx.ask(trace, item.clone(), Hold { reader, lease_ms }.to_step(), lease_ms).await;
                let _ = released.await;
                let _ = cx.ask(trace, item, Hold { reader, lease_ms: 0 }.to_step(), lease_ms).await;
            });
        }
        Self { _releases: releases }
    }
}
