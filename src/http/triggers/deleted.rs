//! Reports the records that a trigger had not delivered when its stream was deleted.

use std::rc::Rc;
use std::time::Duration;

use slipring_dynamo::triggers::checkpoint::{Checkpoint, Remainder};
use slipring_item::TableId;
use tokio::time::{Instant, sleep};

use super::context::Context;
use super::progress::Progress;

/// How long the leaders of the shards have to announce where those have ended.
const ENDS_WAIT: Duration = Duration::from_secs(5);

const POLL: Duration = Duration::from_millis(50);

/// `reached` is how far this node has brought the trigger, if it has run it.
pub(super) async fn report_remainder(
    cx: Rc<Context>,
    progress: Rc<Progress>,
    reached: Option<Checkpoint>,
    (stream, shards): (TableId, u16),
) {
    let deadline = Instant::now() + ENDS_WAIT;
    let what = loop {
        let findings = cx.findings();
        let ends: Vec<Option<u64>> =
            (0..shards).map(|shard| findings.shard_ends.get(&(stream, shard)).copied()).collect();
        match Remainder::of(reached.as_ref(), stream, &ends) {
            Remainder::Nothing => return,
            Remainder::Records(records) => {
                break format!("its stream was deleted with up to {records} undelivered record(s)");
            }
            Remainder::Unknown if ends.contains(&None) && Instant::now() < deadline => sleep(POLL).await,
            Remainder::Unknown => break "its stream was deleted, and may have had undelivered records".to_owned(),
        }
    };
    progress.gap(what);
}
