//! The rule for answers that come from a node's own view of the tables, on every surface.
//!
//! Replicas check the requests that reach them. A request that is refused beforehand reaches none,
//! and clients do not retry it. So a refusal stands only once the view has been confirmed.

use std::sync::Arc;

use actix::Recipient;
use slipring_messages::client::GetError;
use slipring_messages::cluster::View;
use slipring_messages::metadata::ConfirmMetadata;
use tokio::sync::watch;

/// A worker's view, and the way to confirm it. All errors are worth a retry.
#[derive(Clone)]
pub struct CurrentTables {
    pub views: watch::Receiver<Arc<View>>,
    pub confirm: Recipient<ConfirmMetadata>,
}

impl CurrentTables {
    /// Returns the view as it is, which may be old.
    pub(crate) fn assumed(&self) -> Arc<View> {
        Arc::clone(&self.views.borrow())
    }

    /// Returns a view with every change that was acknowledged before this call.
    pub async fn confirmed(&self) -> Result<Arc<View>, GetError> {
        let stopping = |_| GetError::Unavailable { reason: "the node is stopping".to_owned() };
        self.confirm.send(ConfirmMetadata).await.map_err(stopping)??;
        Ok(self.assumed())
    }
}

/// Fails if a request that was refused in the `assumed` view might succeed in the `confirmed` one.
/// `asked` is the name or the binding of its table.
pub fn check_refusal(assumed: &View, confirmed: &View, asked: &str) -> Result<(), GetError> {
    let Ok(table) = confirmed.served_table(asked) else { return Ok(()) };
    let was_known = assumed.served_table(asked).is_ok_and(|known| known.id == table.id);
    let fence = confirmed.topology.table_fences.epoch_of(table.name.as_str());
    if was_known && fence <= assumed.topology.epoch() {
        return Ok(());
    }
    Err(GetError::Unavailable { reason: format!("the table `{}` has just changed: try again", table.name) })
}
