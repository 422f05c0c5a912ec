//! Repeatedly adds and drops a second index on the table of the last-write-wins workload, while
//! that workload writes.
//!
//! ```text
//!   add ──▶ each node indexes its pages, while writes continue ──▶ drop ──▶ entries are deleted
//! ```

use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use slipring_client::CallError;
use slipring_item::{Billing, IndexSchema, KeyAttribute, KeyKind, Projected, SettingChange, TableName};
use slipring_messages::metadata::{ChangeError, ChangeTables};
use slipring_metadata::TableChange;
use tokio::time::sleep;

use super::stage::Stage;

/// An index on the key, so that no write changes a page's entry.
const INDEX: &str = "by-key";

/// The time between two changes, in ms.
const PAUSE_MS: std::ops::Range<u64> = 2_000..20_000;

/// Adds and drops the index until everything is healed.
pub(crate) async fn add_and_drop(stage: Stage, table: TableName, mut rng: StdRng) {
    let mut is_there = false;
    while !stage.at_rest.get() {
        sleep(Duration::from_millis(rng.random_range(PAUSE_MS))).await;
        let change = if is_there { SettingChange::DropIndex(INDEX.to_owned()) } else { addition(INDEX, "key") };
        let change = ChangeTables { change: TableChange::Configure { table: table.clone(), changes: vec![change] } };
        let node = rng.random_range(0..stage.addresses.len());
        // A refusal means that an earlier attempt succeeded and its reply was lost.
        if let Some(Ok(_) | Err(CallError::Refused(ChangeError::Refused(_)))) =
            stage.ask("librarian", node, rng.random(), &change).await
        {
            is_there = !is_there;
        }
    }
}

/// Adds an index on a string attribute.
pub(crate) fn addition(name: &str, attribute: &str) -> SettingChange {
    let index = IndexSchema {
        name: name.to_owned(),
        partition_key: attribute.to_owned(),
        sort_key: None,
        projection: Projected::KeysOnly,
        billing: Billing::PayPerRequest,
    };
    SettingChange::AddIndex(index, vec![KeyAttribute { name: attribute.to_owned(), kind: KeyKind::S }])
}
