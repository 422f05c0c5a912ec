//! Follows a table through its streams, for as long as this node should run its trigger.
//!
//! Each shard waits and pauses by itself, but they take turns to deliver a page. So a trigger has
//! no more calls under way than its `parallel`, and a stop falls between two calls.

use std::future::pending;
use std::time::Duration;

use futures_util::future::try_join_all;
use slipring_dynamo::triggers::checkpoint::Checkpoint;
use slipring_item::TableId;
use slipring_messages::streams::StreamStart;
use slipring_messages::triggers::AwaitRecord;
use slipring_util::backoff::Backoff;
use tokio::sync::{Mutex, oneshot};
use tokio::time::sleep;
use tracing::info;

use super::claim::{Deposed, Job};
use super::page::{Carry, Outcome};
use super::progress::Part;

/// The pause after a page that was not full. It gathers the records of a busy table into batches,
/// because each page costs a call and a write.
const GATHERING: Duration = Duration::from_millis(10);

/// The pauses after a receiver has refused a batch.
const RETRIES: Backoff = Backoff::between(Duration::from_millis(100), Duration::from_secs(30));

/// The pauses between two looks at a shard that another node leads.
const POLLS: Backoff = Backoff::between(Duration::from_millis(20), Duration::from_secs(1));

/// How a shard has come to its end.
#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    Delivered,
    /// Its stream has expired, or was deleted.
    Deleted,
}

impl Job {
    /// Runs until the receiver of `wanted` is dropped.
    pub(super) async fn run(self, mut wanted: oneshot::Sender<()>) {
        loop {
            let checkpoint = tokio::select! {
                biased;
                () = wanted.closed() => return,
                checkpoint = self.claim() => Mutex::new(checkpoint),
            };
            info!(trigger = self.trigger.name, table = %self.trigger.table, "this node runs a trigger");
            let last_turn = async {
                wanted.closed().await;
                self.announce_calls().await;
                checkpoint.lock().await
            };
            tokio::select! {
                biased;
                mut checkpoint = last_turn => return self.release(&mut checkpoint).await,
                Err(Deposed) = self.follow_table(&checkpoint) => {}
            }
        }
    }

    async fn follow_table(&self, turns: &Mutex<Checkpoint>) -> Result<!, Deposed> {
        loop {
            let Checkpoint { stream, next, has_ended, .. } = turns.lock().await.clone();
            let mut ends = Vec::new();
            if !has_ended {
                let shards = (0..).take(next.len()).map(|shard| self.follow_shard(turns, stream, shard));
                ends = try_join_all(shards).await?;
            }
            let mut checkpoint = turns.lock().await;
            if ends.contains(&End::Deleted) {
                self.progress.gap(
                    "an earlier stream of the table has expired or was deleted before it was delivered".to_owned(),
                );
            }
            match self.streams.iter().find(|(later, _)| *later > stream) {
                Some(&(later, shards)) => checkpoint.enter(later, shards),
                None => checkpoint.has_ended = true,
            }
            self.save(&mut checkpoint).await?;
            if checkpoint.has_ended {
                drop(checkpoint);
                self.progress.wait(self.reason_to_rest());
                // A new stream makes a new job.
                return pending().await;
            }
        }
    }

    async fn follow_shard(&self, turns: &Mutex<Checkpoint>, stream: TableId, shard: u16) -> Result<End, Deposed> {
        let (mut carry, mut retries, mut rereads) = (Carry::default(), RETRIES, Backoff::default());
        // A read that finds no stream may only have met a replica that is behind.
        while self.streams.iter().any(|(known, _)| *known == stream) {
            let outcome = self.deliver_page(&mut *turns.lock().await, shard, &mut carry).await?;
            if !matches!(outcome, Outcome::Refused { has_moved: false } | Outcome::Unreadable) {
                (retries, rereads) = (RETRIES, Backoff::default());
            }
            match outcome {
                Outcome::Done { is_full: true } => {}
                Outcome::Done { is_full: false } => sleep(GATHERING).await,
                Outcome::CaughtUp(number) => {
                    let news = self.await_record(AwaitRecord { stream, shard, number });
                    tokio::join!(biased; news, sleep(GATHERING));
                }
                Outcome::Ended => return Ok(End::Delivered),
                Outcome::Refused { .. } => sleep(self.retry_pause(&mut retries, &carry)).await,
                Outcome::HeldBack => self.await_agreement(Part::Shard(shard)).await,
                Outcome::Closed => return pending().await,
                Outcome::Unreadable => sleep(self.cx.pause_after(&mut rereads)).await,
            }
        }
        self.progress.works(Part::Shard(shard));
        Ok(End::Deleted)
    }

    fn retry_pause(&self, retries: &mut Backoff, carry: &Carry) -> Duration {
        let pause = self.cx.pause_after(retries);
        let now_ms = self.cx.now_ms();
        let expiry_ms = carry.backlog.as_ref().and_then(|backlog| backlog.next_expiry_ms(now_ms));
        expiry_ms.map_or(pause, |expiry_ms| pause.min(Duration::from_millis(expiry_ms - now_ms)))
    }

    /// Returns once a read of the shard may find something new.
    async fn await_record(&self, awaited: AwaitRecord) {
        let AwaitRecord { stream, shard, number } = awaited;
        let (_, recipients) = self.cx.worker_of(stream, shard);
        let mut polls = POLLS;
        while !recipients.records.send(awaited).await.unwrap_or(false) {
            sleep(self.cx.pause_after(&mut polls)).await;
            let _permit = self.cx.reserve_read(&self.trigger.name).await;
            match self.cx.read((stream, shard), StreamStart::At(number), 1).await {
                Ok(page) if page.next == number && !page.has_ended => {}
                _ => return,
            }
        }
    }
}
