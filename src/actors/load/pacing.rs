//! The pause between two slices of the work that a node does on its own disk: sweeps, recounts,
//! index builds and walks through the garbage list.
//!
//! The pause follows the time that the slice took. A busy disk or worker thus slows the work down.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::load::client_load::ClientLoad;

/// While the node serves clients, a pause lasts this many times as long as its slice.
const YIELDING_FACTOR: u32 = 4;

/// Pauses after a slice that began at `began`, for at least `shortest`.
pub(crate) async fn pause_after_slice(began: Instant, shortest: Duration, client_load: &ClientLoad) {
    let factor = if client_load.serves_clients() { YIELDING_FACTOR } else { 1 };
    sleep(shortest.max(began.elapsed() * factor)).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn work_takes_half_of_the_time_without_clients_and_a_fifth_with_them() {
        let client_load = ClientLoad::default();
        for (serves_clients, slice_ms, total_ms) in [(false, 10, 20), (true, 10, 50), (true, 1, 6)] {
            client_load.set_serves_clients(serves_clients);
            let began = Instant::now();
            sleep(Duration::from_millis(slice_ms)).await;
            pause_after_slice(began, Duration::from_millis(5), &client_load).await;
            assert_eq!(began.elapsed(), Duration::from_millis(total_ms));
        }
    }
}
