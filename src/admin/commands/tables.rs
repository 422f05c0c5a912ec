//! `tables`, `describe`, `create`, `alter` and `drop`, and `metadata`, which shows the metadata
//! log.

use std::time::{Duration, Instant};

use crate::admin::answer::{Answer, Format};
use crate::admin::cli::command::{
    AlterArguments, ConflictArgument, CreateArguments, DropArguments, ExpiredItems, KeyAttributeArgument, OwnQuorum,
};
use crate::admin::cli::usage::UsageError;
use crate::admin::connection::session::Session;
use crate::admin::failure::Failure;
use crate::admin::view::metadata::MetadataView;
use crate::admin::view::table::{TableView, TablesView};
use crate::item::{Conflict, KeyAttribute, SettingChange, TableId, TableName, TableSchema, TableSettings};
use crate::messages::admin::{DescribeStatus, Status};
use crate::messages::index::DescribeIndexes;
use crate::messages::metadata::{ChangeTables, DescribeMetadata};
use crate::messages::ring::DescribeTasks;
use crate::metadata::{Alteration, QuorumChoice, TableChange};

/// The longest wait for a committed change to become visible. It may never be, because another
/// client may have changed the table again.
const SHOWN_MAX: Duration = Duration::from_secs(2);

/// How often the table is polled meanwhile.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// How long `alter` waits for the replicas after it has raised W.
const COPY_WAIT: Duration = Duration::from_secs(15);

const COPY_POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) async fn list(session: &Session, format: Format) -> Result<Answer, Failure> {
    let (tables, status) = (session.tables().await?, status(session).await?);
    let views = tables.iter().map(|table| TableView::new(table, status.quorum.into())).collect();
    Ok(Answer::of(&TablesView(views), format))
}

pub(crate) async fn describe(session: &Session, table: &str, format: Format) -> Result<Answer, Failure> {
    let schema = session.table(table).await?;
    let status = status(session).await?;
    let view = TableView::new(&schema, status.quorum.into());
    if view.indexes.is_empty() {
        return Ok(Answer::of(&view, format));
    }
    let indexes = session.link.ask(&DescribeIndexes { table: Some(table.to_owned()) }).await?;
    Ok(Answer::of(&view.with_lag(&indexes), format))
}

async fn status(session: &Session) -> Result<Status, Failure> {
    session.link.ask(&DescribeStatus).await
}

/// Creates a table and shows it.
pub(crate) async fn create(session: &Session, arguments: &CreateArguments, format: Format) -> Result<Answer, Failure> {
    let OwnQuorum { n, r, w } = arguments.quorum;
    let schema = TableSchema {
        name: name(&arguments.table)?,
        id: TableId::default(),
        partition_key: key(&arguments.key),
        sort_key: arguments.sort.as_ref().map(key),
        n,
        r,
        w,
        conflict: match arguments.conflict {
            ConflictArgument::Siblings => Conflict::Siblings,
            ConflictArgument::Lww => Conflict::Lww,
        },
        settings: TableSettings::default(),
    };
    session.link.change(&ChangeTables { change: TableChange::Create(schema) }).await?;
    until_shown(session, &arguments.table, |shown| shown.is_some()).await?;
    describe(session, &arguments.table, format).await
}

/// Alters a table and shows it.
pub(crate) async fn alter(session: &Session, arguments: &AlterArguments, format: Format) -> Result<Answer, Failure> {
    let choice = |asked: Option<u8>, default: bool| match (asked, default) {
        (Some(count), _) => QuorumChoice::Exactly(count),
        (None, true) => QuorumChoice::Default,
        (None, false) => QuorumChoice::Keep,
    };
    let alteration = Alteration {
        table: name(&arguments.table)?,
        n: choice(arguments.n, arguments.default_n),
        r: choice(arguments.r, arguments.default_r),
        w: choice(arguments.w, arguments.default_w),
    };
    if arguments.end_restore {
        end_restore(session, &arguments.table).await?;
    }
    let keeps_quorum = [alteration.n, alteration.r, alteration.w] == [QuorumChoice::Keep; 3];
    let moves = !keeps_quorum && change_quorum(session, alteration).await?;
    let has_hidden = hides_expired(&session.table(&arguments.table).await?).map(str::to_owned);
    if arguments.no_ttl_attribute || arguments.ttl_attribute.is_some() {
        expire_by(session, &arguments.table, arguments.ttl_attribute.as_deref()).await?;
    }
    if let Some(expired) = arguments.expired {
        show_expired(session, &arguments.table, expired).await?;
    }
    let mut answer = describe(session, &arguments.table, format).await?;
    if moves {
        answer = answer.note(
            "replicas copy the table's items: `watch 2 tasks` shows the progress, `task cancel` undoes the change",
        );
    }
    let table = session.table(&arguments.table).await?;
    if let Some(attribute) = has_hidden.filter(|attribute| hides_expired(&table) != Some(attribute)) {
        answer = answer.note(format!(
            "items that were written with `--expired hidden` still expire by `{attribute}`: write them again to keep them"
        ));
    }
    Ok(answer)
}

/// The attribute by which writes to the table get an expiry of their own.
fn hides_expired(table: &TableSchema) -> Option<&str> {
    table.settings.ttl_attribute.as_deref().filter(|_| table.settings.later.hides_expired)
}

/// Changes N, R and W. Returns whether replicas may still be copying for that.
async fn change_quorum(session: &Session, alteration: Alteration) -> Result<bool, Failure> {
    let (table, choices) = (alteration.table.to_string(), [alteration.n, alteration.r, alteration.w]);
    let (present, [.., default_w]) = (session.table(&table).await?, status(session).await?.quorum);
    let raises_w = alteration.w.of(present.w).unwrap_or(default_w) > present.w.unwrap_or(default_w);
    let resizes = alteration.n.of(present.n) != present.n;
    let change = if raises_w { TableChange::RaiseW(alteration) } else { TableChange::Alter(alteration) };
    session.link.change(&ChangeTables { change }).await?;
    let is_altered = |shown: &TableSchema| {
        choices.into_iter().zip([shown.n, shown.r, shown.w]).all(|(choice, number)| choice.of(number) == number)
    };
    until_shown(session, &table, |shown| shown.is_none_or(is_altered)).await?;
    Ok(resizes || (raises_w && !ring_comes_to_rest(session).await?))
}

/// Replicas that are in step confirm that within seconds. A script's next change of the ring would
/// be refused until then.
async fn ring_comes_to_rest(session: &Session) -> Result<bool, Failure> {
    let deadline = Instant::now() + COPY_WAIT;
    while !session.link.ask(&DescribeTasks::default()).await?.is_empty() {
        if Instant::now() >= deadline {
            return Ok(false);
        }
        tokio::time::sleep(COPY_POLL_INTERVAL).await;
    }
    Ok(true)
}

/// Serves a table with the items that it has so far. A table that is served already stays as it is.
async fn end_restore(session: &Session, table: &str) -> Result<(), Failure> {
    let schema = session.table(table).await?;
    if !schema.settings.later.is_restoring {
        return Ok(());
    }
    let change = TableChange::configure_bound(&schema, vec![SettingChange::Restoring(None)]);
    session.link.change(&ChangeTables { change }).await?;
    until_shown(session, table, |shown| shown.is_none_or(|shown| !shown.settings.later.is_restoring)).await
}

/// Sets or removes a table's TTL attribute.
async fn expire_by(session: &Session, table: &str, attribute: Option<&str>) -> Result<(), Failure> {
    let schema = session.served_table(table).await?;
    if schema.conflict == Conflict::Siblings && attribute.is_some() {
        return Err(UsageError::NoTtlAttribute { table: table.to_owned() }.into());
    }
    let changes = vec![SettingChange::TtlAttribute(attribute.map(str::to_owned))];
    session.link.change(&ChangeTables { change: TableChange::Configure { table: schema.name, changes } }).await?;
    let is_changed = |shown: &TableSchema| shown.settings.ttl_attribute.as_deref() == attribute;
    until_shown(session, table, |shown| shown.is_none_or(is_changed)).await
}

/// Shows or hides items that have expired but are not deleted yet.
async fn show_expired(session: &Session, table: &str, expired: ExpiredItems) -> Result<(), Failure> {
    let schema = session.served_table(table).await?;
    let hides = expired == ExpiredItems::Hidden;
    if schema.settings.ttl_attribute.is_none() && hides {
        return Err(UsageError::NothingExpires { table: table.to_owned() }.into());
    }
    let changes = vec![SettingChange::HideExpired(hides)];
    session.link.change(&ChangeTables { change: TableChange::Configure { table: schema.name, changes } }).await?;
    let is_changed = |shown: &TableSchema| shown.settings.later.hides_expired == hides;
    until_shown(session, table, |shown| shown.is_none_or(is_changed)).await
}

pub(crate) async fn drop_table(
    session: &Session,
    arguments: &DropArguments,
    format: Format,
) -> Result<Answer, Failure> {
    if arguments.confirm != arguments.table {
        let (table, confirmed) = (arguments.table.clone(), arguments.confirm.clone());
        return Err(UsageError::NotConfirmed { table, confirmed }.into());
    }
    session.link.change(&ChangeTables { change: TableChange::Drop { table: name(&arguments.table)? } }).await?;
    until_shown(session, &arguments.table, |shown| shown.is_none()).await?;
    let answer = list(session, format).await?;
    Ok(answer.note(format!("`{}` is dropped; each node frees its room in the background", arguments.table)))
}

/// Shows the state of the metadata log on the connected node.
pub(crate) async fn metadata(session: &Session, format: Format) -> Result<Answer, Failure> {
    Ok(Answer::of(&MetadataView::from(session.link.ask(&DescribeMetadata).await?), format))
}

/// Waits until the node's view of a table reflects a change. The actor that replies learns of the
/// change shortly after its commit.
pub(crate) async fn until_shown(
    session: &Session,
    table: &str,
    is_so: impl Fn(Option<&TableSchema>) -> bool,
) -> Result<(), Failure> {
    let deadline = Instant::now() + SHOWN_MAX;
    while !is_so(session.tables().await?.iter().find(|shown| shown.name.as_str() == table)) && Instant::now() < deadline
    {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

fn name(text: &str) -> Result<TableName, UsageError> {
    Ok(TableName::new(text)?)
}

fn key(argument: &KeyAttributeArgument) -> KeyAttribute {
    KeyAttribute { name: argument.name.clone(), kind: argument.kind }
}
