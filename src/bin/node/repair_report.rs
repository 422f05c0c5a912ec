//! The file `LAST-REPAIR`, which tells an operator what the last repair of damaged files has lost.
//!
//! Its first line is the warning of `status`, so that this outlasts a restart. The log must not
//! hold keys, so only the other lines name the items.

use std::io;
use std::path::Path;

use bytes::Bytes;
use slipring_actors::recovery::holes::loses_state;
use slipring_dynamo::record_key::RecordKey;
use slipring_item::Key;
use slipring_metrics::LOSS_SHOWN;
use slipring_storage::{Hole, Space, atomic_write, repair_report_in};

pub fn save(data_dir: &Path, warning: &str, holes: &[Hole]) -> io::Result<()> {
    let mut lines = vec![warning.to_owned()];
    lines.extend(describe_losses(holes));
    atomic_write(&repair_report_in(data_dir), format!("{}\n", lines.join("\n")).as_bytes())
}

/// Returns the warning of a repair that is recent enough to be shown.
pub fn recent_warning(data_dir: &Path) -> Option<String> {
    let path = repair_report_in(data_dir);
    let age = path.metadata().ok()?.modified().ok()?.elapsed().unwrap_or_default();
    if age >= LOSS_SHOWN {
        return None;
    }
    let report = std::fs::read_to_string(path).ok()?;
    report.lines().next().map(str::to_owned)
}

/// Returns a line for each run of items that may be missing or outdated.
pub fn describe_losses(holes: &[Hole]) -> Vec<String> {
    let mut lines = Vec::new();
    if holes.contains(&Hole::whole(Space::Records)) {
        lines.push("- any item, because the lost writes cannot be told".to_owned());
    } else {
        lines.extend(holes.iter().filter(|hole| hole.space == Space::Records).map(describe_records));
    }
    if loses_state(holes) {
        lines.push("- the last writes before the node stopped, and the last changes of tables".to_owned());
    }
    lines
}

fn describe_records(hole: &Hole) -> String {
    let first = describe_key(&hole.first);
    if hole.is_one_key() {
        return format!("- {}", first.unwrap_or_default());
    }
    let first = first.unwrap_or_else(|| "the first item".to_owned());
    let last = hole.last.as_ref().and_then(describe_key).unwrap_or_else(|| "the last item".to_owned());
    format!("- the items that are stored from {first} to {last}, whatever their keys")
}

/// Records are stored in the order of their partitions, tables and keys.
fn describe_key(stored: &Bytes) -> Option<String> {
    let record = RecordKey::try_from(stored.clone()).ok()?;
    let table = record.table().split('#').next()?;
    let key = Key::from_bytes(record.key()).map_or_else(|_| "a record".to_owned(), |key| key.to_string());
    Some(format!("{key} of `{table}` in partition {}", record.partition()))
}
