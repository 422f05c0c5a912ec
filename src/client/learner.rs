//! Learns who stores what, again and again, for as long as there is a router.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::sleep;
use tracing::debug;

use super::learn::learn;
use super::router_state::Shared;

/// However many reasons there are, nodes are not asked more often than once in this time.
const LEARN_PAUSE: Duration = Duration::from_secs(1);

/// Learns again at each interval, and when `reasons` says so, for as long as there is a router.
pub(super) async fn keep_learning(router: Weak<Shared>, reasons: Arc<Notify>) {
    loop {
        let Some(interval) = router.upgrade().map(|router| router.until_next_lesson()) else { return };
        tokio::select! {
            biased;
            () = reasons.notified() => {}
            () = sleep(interval) => {}
        }
        let Some((addresses, options)) = router.upgrade().map(|router| router.whom_to_ask()) else { return };
        for address in addresses {
            match learn(&address, &options).await {
                Ok(lesson) => {
                    let Some(router) = router.upgrade() else { return };
                    if router.adopt(lesson.map) {
                        break;
                    }
                }
                Err(error) => debug!(%error, "a node did not tell who stores what"),
            }
        }
        sleep(LEARN_PAUSE).await;
    }
}
