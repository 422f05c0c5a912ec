//! `delete --where`, `update` and `truncate`: change many items, one by one, as a client would. So
//! indexes, streams and archives follow.
//!
//! ```text
//!               subjects  refuses a condition about an attribute that no item has
//!   matches ──▶ edit      what becomes of an item
//!               writer    writes that, unless a client has changed the item meanwhile
//!               pacer     sizes the batches, and rests between them
//!               walk      goes through all matches, and counts the outcomes
//! ```
//!
//! Nothing records how far a run has come. It can be repeated from its beginning instead, because
//! no edit changes an item twice.

mod edit;
mod pacer;
mod subjects;
mod walk;
mod writer;

use std::time::Duration;

use slipring_dynamo::leaders::freshness::STALENESS_MAX;
use slipring_item::TableSchema;
use slipring_item::expression::{Access, Condition};
use tokio::time::{Instant, sleep_until};

use self::edit::Edit;
use self::walk::Walk;
use super::matches::Matches;
use crate::answer::{Answer, Format};
use crate::cli::command::{Selection, UpdateArguments};
use crate::cli::slips::{checked_selection, checked_update};
use crate::cli::usage::UsageError;
use crate::connection::session::Session;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::view::bulk::BulkView;

const SPARED: &str = "clients have changed the spared items meanwhile: run the command again to include those that \
                      still match";

const UNKNOWN: &str = "some of the failed items may have been changed nevertheless";

const STOPPED: &str = "what was done stays: once the cause is gone, run the command again to do the rest";

pub(super) async fn delete(
    session: &Session,
    table: &str,
    selection: &Selection,
    format: Format,
) -> Result<Answer, Failure> {
    let condition = checked_selection(&selection.condition)?;
    let table = session.current_table(table).await?;
    run(session, &table, &Edit::Delete, &condition, selection, format).await
}

pub(super) async fn update(session: &Session, arguments: &UpdateArguments, format: Format) -> Result<Answer, Failure> {
    let update = checked_update(&arguments.changes)?;
    let condition = checked_selection(&arguments.selection.condition)?;
    let table = session.current_table(&arguments.table).await?;
    let edit = Edit::update(&table, update, condition.clone())?;
    run(session, &table, &edit, &condition, &arguments.selection, format).await
}

/// Deletes all items, also those that clients change meanwhile. Returns how many there were.
pub(super) async fn delete_all(session: &Session, table: &TableSchema) -> Result<u64, Failure> {
    let matches = Matches::of(session, table, None, None)?;
    let walk = Walk { session, table, edit: &Edit::Truncate, matches, rate: None };
    let (done, failure) = walk.write(None).await;
    failure.map_or(Ok(done.changed), Err)
}

async fn run(
    session: &Session,
    table: &TableSchema,
    edit: &Edit,
    condition: &Condition,
    selection: &Selection,
    format: Format,
) -> Result<Answer, Failure> {
    let (name, verb) = (table.name.as_str(), edit.verb());
    if selection.confirm.as_ref().is_some_and(|confirmed| confirmed != name) {
        let text = format!("nothing was {verb}, because the confirmation is not the table's name, `{name}`");
        return Err(UsageError::Arguments { text }.into());
    }
    let (matches, is_current_at) = matches(session, table, selection)?;
    subjects::check(session, table, edit, condition, &matches).await?;
    let walk = Walk { session, table, edit, matches, rate: selection.rate };
    let (view, failure) = if selection.dry_run || selection.confirm.is_none() {
        (walk.preview().await?, None)
    } else {
        // The preview refuses an update that cannot be repeated, before that has changed any item.
        let expected = match edit {
            Edit::Update(_) => Some(walk.preview().await?.matched()),
            Edit::Delete | Edit::Truncate => None,
        };
        sleep_until(is_current_at).await;
        walk.write(expected).await
    };
    let has_found_nothing = view.matched() == 0 && failure.is_none();
    let mut answer = conclude(&view, failure, format);
    if has_found_nothing && let Some(hint) = subjects::hint(session, table, condition).await {
        answer = answer.note(hint);
    }
    if !selection.dry_run && selection.confirm.is_none() {
        answer = answer.note(format!("nothing was {verb}: to go ahead, add `--confirm {name}`")).exit(Exit::Usage);
    }
    Ok(answer)
}

/// Returns the matches, and the time from which they include every item that is stored now.
fn matches<'a>(
    session: &'a Session,
    table: &TableSchema,
    selection: &Selection,
) -> Result<(Matches<'a>, Instant), Failure> {
    let mut matches = Matches::of(session, table, Some(selection.condition.clone()), selection.index.clone())?;
    matches.retry_for = Duration::from_secs(selection.retry_for);
    let is_global = |name: &str| table.settings.global_indexes.iter().any(|index| index.name == name);
    let may_lag = matches!(matches.access(), Access::Index(name, _) if is_global(name));
    // Only in a leader table is there a bound on what a global index has missed.
    if may_lag && !table.has_leader() {
        matches.prefer_scan();
    }
    let lag = if may_lag && table.has_leader() { STALENESS_MAX } else { Duration::ZERO };
    Ok((matches, Instant::now() + lag))
}

fn conclude(done: &BulkView, failure: Option<Failure>, format: Format) -> Answer {
    let mut answer = Answer::of(done, format);
    if done.spared > 0 {
        answer = answer.note(SPARED);
    }
    let Some(failure) = failure else {
        return answer.exit(if done.spared + done.failed == 0 { Exit::Ok } else { Exit::Partial });
    };
    // Most codes of a failure promise that nothing was written.
    let exit = if done.changed == 0 { failure.exit() } else { Exit::Partial };
    answer = answer.note(format!("the command stopped, because {failure}"));
    if failure.may_be_applied() {
        answer = answer.note(UNKNOWN);
    }
    // A second run would change another table of the same name.
    if failure.exit() != Exit::NotFound {
        answer = answer.note(STOPPED);
    }
    answer.exit(exit)
}
