//! Checks that the table has every acknowledged write, no throttled one, and no half of a
//! transaction.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::Value as Json;
use slipring_http::dynamodb::Operation;
use tokio::time::{Instant, sleep};

use super::clients::Journal;
use super::requests::{keys_of, scan_keys};
use super::variant::{Overload, Writes};
use crate::liveness::Ward;
use crate::liveness::requests::GLOBAL_INDEX;

/// A sloppy quorum or a global index may miss a write for a while, but not for this long.
const REPAIR_MAX: Duration = Duration::from_secs(90);

const RETRY_PAUSE: Duration = Duration::from_secs(5);

pub(super) async fn check(ward: &Ward, overload: Overload, journal: &Journal) {
    check_source(ward, overload, journal, None).await;
    if overload.writes == Writes::Indexes {
        check_source(ward, overload, journal, Some(GLOBAL_INDEX)).await;
    }
}

async fn check_source(ward: &Ward, overload: Overload, journal: &Journal, index: Option<&str>) {
    let began = Instant::now();
    while let Err(what) = stored_keys(ward, index).await.and_then(|stored| compare(overload, journal, &stored)) {
        if began.elapsed() > REPAIR_MAX {
            let source = if index.is_some() { "index" } else { "table" };
            return ward.stage.report(format!("in the {source} after the overload, {what}"));
        }
        sleep(RETRY_PAUSE).await;
    }
}

async fn stored_keys(ward: &Ward, index: Option<&str>) -> Result<BTreeSet<String>, String> {
    let port = ward.cluster.api_ports().connect(0, 0).ok_or("n0 does not run")?;
    let mut keys = BTreeSet::new();
    let mut after = Json::Null;
    loop {
        let answer = port.call(Operation::Scan, scan_keys(index, &after)).await.ok_or("n0 has ended")?;
        let reply = answer.map_err(|error| format!("a scan fails: {error}"))?;
        let mut page: Json = serde_json::from_slice(reply.as_bytes()).map_err(|error| error.to_string())?;
        let items = page["Items"].as_array().into_iter().flatten();
        keys.extend(items.filter_map(|item| item["shelf"]["S"].as_str()).map(str::to_owned));
        after = page["LastEvaluatedKey"].take();
        if after.is_null() {
            return Ok(keys);
        }
    }
}

fn compare(overload: Overload, journal: &Journal, stored: &BTreeSet<String>) -> Result<(), String> {
    let has_all = |write: &usize| keys_of(overload, *write).iter().all(|key| stored.contains(key));
    let has_any = |write: &usize| keys_of(overload, *write).iter().any(|key| stored.contains(key));
    if let Some(write) = journal.acknowledged.iter().find(|write| !has_all(write)) {
        return Err(format!("w{write} was acknowledged, and is lost"));
    }
    if let Some(write) = journal.throttled.iter().find(|write| has_any(write)) {
        return Err(format!("w{write} was throttled, and has had an effect"));
    }
    match (0..journal.writes).find(|write| has_any(write) && !has_all(write)) {
        Some(write) => Err(format!("the transaction w{write} has written only one of its items")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::{Journal, compare};

    #[test]
    fn a_lost_write_a_throttled_one_with_an_effect_and_half_a_transaction_are_found() {
        let journal = Journal { writes: 3, acknowledged: vec![0], throttled: vec![1], ..Journal::default() };
        let finding = |keys: &[&str]| {
            let stored = keys.iter().map(ToString::to_string).collect();
            compare("transactions".parse().unwrap(), &journal, &stored).err().unwrap_or_default()
        };
        assert_eq!(finding(&["w0.0", "w0.1"]), "");
        assert_eq!(finding(&["w0.0", "w0.1", "w2.0", "w2.1"]), "");
        assert!(finding(&["w0.0"]).contains("w0 was acknowledged"));
        assert!(finding(&["w0.0", "w0.1", "w1.0", "w1.1"]).contains("w1 was throttled"));
        assert!(finding(&["w0.0", "w0.1", "w2.1"]).contains("w2 has written only one"));
    }
}
