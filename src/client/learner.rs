//! The background task that keeps a router's map up to date.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::sleep;
use tracing::debug;

use super::learn::learn;
use super::router_state::Shared;

/// The minimum pause between two refreshes, however many are triggered.
const LEARN_PAUSE: Duration = Duration::from_secs(1);

/// Refreshes the map at each interval and when `reasons` is notified, until the router is dropped.
pub(super) async fn keep_learning(router: Weak<Shared>, reasons: Arc<Notify>) {
    loop {
        let Some(interval) = router.upgrade().map(|router| router.until_next_refresh()) else { return };
        tokio::select! {
            biased;
            () = reasons.notified() => {}
            () = sleep(interval) => {}
        }
        let Some((addresses, options)) = router.upgrade().map(|router| router.map_sources()) else { return };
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
