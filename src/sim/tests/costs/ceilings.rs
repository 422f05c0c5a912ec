//! Ceilings for the frames, syncs and engine writes of the commonest requests on three nodes.
//! `tests/allocations.rs` has those for their allocations.
//!
//! Each ceiling is a little above what the request costs. Lower it when a change gains.

use std::time::Duration;

use futures_util::future::join_all;
use serde_json::{Value as Json, json};
use slipring_http::dynamodb::Operation;
use tokio::time::{Instant, sleep, sleep_until};

use super::{Cost, TABLE, key, measure, plan, rest, spread, with};
use crate::{Delay, Plan, Scene};

const REQUESTS: u32 = 600;

/// Long enough for all requests, and for the logs to come to rest.
const WINDOW: Duration = Duration::from_secs(4);

/// Costs for each request, beyond those of an idle cluster.
#[derive(Debug)]
struct Each {
    frames: f64,
    syncs: f64,
    writes: f64,
}

/// When the requests are sent.
#[derive(Clone, Copy)]
enum Pace {
    /// 60 at a time, as on a saturated node.
    Bursts,
    /// 300 a second, so that most logs are quiet between their writes.
    Steady,
}

impl Pace {
    fn delay(self, number: u32) -> Duration {
        match self {
            Self::Bursts => Duration::from_millis(20) * (number / 60),
            Self::Steady => Duration::from_secs(1) * number / 300,
        }
    }
}

fn get(number: u32) -> (Operation, Json) {
    (Operation::GetItem, json!({"TableName": TABLE, "Key": key(number, 0), "ConsistentRead": true}))
}

fn put(number: u32) -> (Operation, Json) {
    (Operation::PutItem, json!({"TableName": TABLE, "Item": key(number, 0)}))
}

fn transaction(number: u32) -> (Operation, Json) {
    let puts = [number, number + REQUESTS].map(|number| json!({"Put": {"TableName": TABLE, "Item": key(number, 0)}}));
    (Operation::TransactWriteItems, json!({"TransactItems": puts}))
}

/// All three nodes coordinate these, so fewer of their steps share a frame.
fn with_token(number: u32) -> (Operation, Json) {
    let (operation, body) = transaction(number);
    (operation, with(body, &json!({"ClientRequestToken": number.to_string()})))
}

async fn cost_of_each(scene: &Scene, request: fn(u32) -> (Operation, Json), pace: Pace) -> Each {
    let idle = scene.cost_of(sleep(WINDOW)).await;
    let began = Instant::now();
    let send = async |number| {
        sleep_until(began + pace.delay(number)).await;
        let (operation, body) = request(number);
        scene.call(operation, body).await;
    };
    let busy = scene.cost_of(async { tokio::join!(join_all((0..REQUESTS).map(send)), sleep(WINDOW)) }).await;
    let each = |count: fn(&Cost) -> u64| count(&busy).saturating_sub(count(&idle)) as f64 / f64::from(REQUESTS);
    Each { frames: each(|cost| cost.frames), syncs: each(|cost| cost.syncs), writes: each(|cost| cost.writes) }
}

#[test]
fn gets_puts_and_transactions_stay_below_their_ceilings() {
    measure(&Plan { delay: Delay { min_ms: 1, max_ms: 1 }, ..plan(64) }, async |scene| {
        // This takes all logs over.
        scene.fill(TABLE, spread(0..2 * REQUESTS)).await;
        cost_of_each(scene, |number| with_token(number + 2 * REQUESTS), Pace::Bursts).await;
        rest().await;
        let ceilings: [(_, fn(_) -> _, _, _); _] = [
            ("gets in bursts", get, Pace::Bursts, Each { frames: 0.1, syncs: 0.0, writes: 0.0 }),
            ("steady gets", get, Pace::Steady, Each { frames: 2.1, syncs: 0.0, writes: 0.0 }),
            ("puts in bursts", put, Pace::Bursts, Each { frames: 0.45, syncs: 0.2, writes: 4.2 }),
            ("steady puts", put, Pace::Steady, Each { frames: 5.7, syncs: 3.2, writes: 15.5 }),
            ("transactions in bursts", transaction, Pace::Bursts, Each { frames: 2.6, syncs: 1.1, writes: 37.0 }),
            ("transactions with tokens", with_token, Pace::Bursts, Each { frames: 5.1, syncs: 1.2, writes: 37.0 }),
        ];
        let mut excesses = Vec::new();
        for (name, request, pace, ceiling) in ceilings {
            let cost = cost_of_each(scene, request, pace).await;
            if cost.frames > ceiling.frames || cost.syncs > ceiling.syncs || cost.writes > ceiling.writes {
                excesses.push((name, cost));
            }
        }
        assert!(excesses.is_empty(), "{excesses:#?}");
    });
}
