//! `index …`: list, create, drop, verify and repair. `neighbours` has the search.

use std::time::Duration;

use slipring_item::{
    Billing, FurtherKeys, IndexSchema, KeyAttribute, MAX_KEY_ATTRIBUTES, Projected, SettingChange, TableBinding,
    TableName, TableSchema, VectorIndex,
};
use slipring_messages::index::{CheckIndex, DescribeIndexes};
use slipring_messages::metadata::ChangeTables;
use slipring_metadata::TableChange;

use super::neighbours;
use super::tables::{until, until_shown};
use crate::answer::{Answer, Format};
use crate::cli::command::{CreateIndexArguments, IndexCommand, IndexName, KeyAttributeArgument};
use crate::cli::usage::UsageError;
use crate::cli::vector_command::CreateVectorArguments;
use crate::connection::session::Session;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::view::index::{CheckView, IndexesView};

/// How often a check's progress is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

const BUILD_NOTE: &str = "the items that are there are entered in the background: `tasks` shows how far that is";

pub(crate) async fn run(session: &Session, command: &IndexCommand, format: Format) -> Result<Answer, Failure> {
    match command {
        IndexCommand::List { table } => list(session, table.as_deref(), format).await,
        IndexCommand::Create(arguments) => create(session, arguments, format).await,
        IndexCommand::CreateVector(arguments) => create_vector(session, arguments, format).await,
        IndexCommand::Search(arguments) => neighbours::search(session, arguments, format).await,
        IndexCommand::Drop(name) => drop_index(session, name, format).await,
        IndexCommand::Verify(name) => check(session, name, false, format).await,
        IndexCommand::Repair(name) => check(session, name, true, format).await,
    }
}

async fn list(session: &Session, table: Option<&str>, format: Format) -> Result<Answer, Failure> {
    let tables = match table {
        Some(table) => vec![session.table(table).await?],
        None => session.tables().await?,
    };
    let rows = session.link.ask(&DescribeIndexes { table: table.map(str::to_owned) }).await?;
    let view = IndexesView::new(&tables, &session.vector_indexes().await?, &rows);
    Ok(Answer::of(&view, format))
}

/// Returns the table of a new index. Refuses a name that the table's DynamoDB clients cannot send.
async fn table_for_new(session: &Session, name: &IndexName) -> Result<TableSchema, Failure> {
    let table = session.served_table(&name.table).await?;
    if table.fits_dynamodb() && !TableName::is_valid_in_dynamodb(&name.index) {
        return Err(UsageError::IndexName { index: name.index.clone() }.into());
    }
    Ok(table)
}

async fn create(session: &Session, arguments: &CreateIndexArguments, format: Format) -> Result<Answer, Failure> {
    let table = table_for_new(session, &arguments.name).await?;
    let attribute = |asked: &KeyAttributeArgument| -> Result<KeyAttribute, UsageError> {
        let own = std::iter::once(&table.partition_key).chain(&table.sort_key);
        let known = table.settings.attributes.iter().chain(own).find(|known| known.name == asked.name);
        match known {
            Some(known) if known.kind != asked.kind => Err(UsageError::OtherType {
                attribute: asked.name.clone(),
                known: known.kind.type_name(),
                asked: asked.kind.type_name(),
            }),
            _ => Ok(KeyAttribute { name: asked.name.clone(), kind: asked.kind }),
        }
    };
    if arguments.key.len().max(arguments.sort.len()) > MAX_KEY_ATTRIBUTES {
        let text = format!("a partition key and a sort key have at most {MAX_KEY_ATTRIBUTES} attributes each");
        return Err(UsageError::Arguments { text }.into());
    }
    let [partition, sort] = [&arguments.key, &arguments.sort]
        .map(|asked| asked.iter().map(attribute).collect::<Result<Vec<KeyAttribute>, UsageError>>());
    let (partition, sort) = (partition?, sort?);
    let others = |part: &[KeyAttribute]| part.iter().skip(1).map(|one| one.name.clone()).collect();
    let further = FurtherKeys { partition: others(&partition), sort: others(&sort) };
    let index = IndexSchema {
        name: arguments.name.index.clone(),
        partition_key: partition.first().map(|first| first.name.clone()).unwrap_or_default(),
        sort_key: sort.first().map(|first| first.name.clone()),
        projection: projection(&arguments.project),
        billing: Billing::default(),
    };
    let mut changes = vec![SettingChange::AddIndex(index, partition.into_iter().chain(sort).collect())];
    if further != FurtherKeys::default() {
        changes.push(SettingChange::FurtherKeys(arguments.name.index.clone(), further));
    }
    configure(session, &table, changes).await?;
    let name = &arguments.name;
    until_shown(session, &name.table, |shown| shown.is_none_or(|table| table.settings.index(&name.index).is_some()))
        .await?;
    let answer = list(session, Some(&name.table), format).await?;
    Ok(answer.note(BUILD_NOTE))
}

fn projection(asked: &[String]) -> Projected {
    match asked {
        [] => Projected::All,
        [only] if only == "keys" => Projected::KeysOnly,
        [only] if only == "all" => Projected::All,
        names => Projected::Include(names.to_vec()),
    }
}

async fn create_vector(
    session: &Session,
    arguments: &CreateVectorArguments,
    format: Format,
) -> Result<Answer, Failure> {
    let CreateVectorArguments { name, attribute, dimensions, distance, key, filter, project } = arguments;
    let table = table_for_new(session, name).await?;
    let typed = |asked: &KeyAttributeArgument| KeyAttribute { name: asked.name.clone(), kind: asked.kind };
    let mut index = VectorIndex::new(name.index.clone(), attribute.clone(), *dimensions, (*distance).into());
    index.partition_key = key.as_ref().map(typed);
    index.filters = filter.iter().map(typed).collect();
    index.projection = projection(project);
    change_bound(session, &table, TableChange::AddVectorIndex { table: table.name.clone(), index }).await?;
    until_vector_index_is(session, &table, &name.index, true).await?;
    Ok(list(session, Some(&name.table), format).await?.note(BUILD_NOTE))
}

/// Changes exactly this table, never a later one with the same name.
async fn change_bound(session: &Session, table: &TableSchema, change: TableChange) -> Result<(), Failure> {
    let change = TableChange::bound(table, vec![change]);
    session.link.change(&ChangeTables { change }).await?;
    Ok(())
}

/// Waits briefly until the node shows that a table has a vector index, or lacks it.
async fn until_vector_index_is(
    session: &Session,
    table: &TableSchema,
    name: &str,
    is_there: bool,
) -> Result<(), Failure> {
    until(async || Ok(session.vector_indexes().await?.named(table.id, name).is_some() == is_there)).await
}

async fn drop_index(session: &Session, name: &IndexName, format: Format) -> Result<Answer, Failure> {
    let table = session.table(&name.table).await?;
    if session.vector_indexes().await?.named(table.id, &name.index).is_some() {
        let change = TableChange::DropVectorIndex { table: table.name.clone(), index: name.index.clone() };
        change_bound(session, &table, change).await?;
        until_vector_index_is(session, &table, &name.index, false).await?;
        return list(session, Some(&name.table), format).await;
    }
    if table.settings.index(&name.index).is_none() {
        return Err(Failure::NoSuchIndex { table: name.table.clone(), index: name.index.clone() });
    }
    configure(session, &table, vec![SettingChange::DropIndex(name.index.clone())]).await?;
    until_shown(session, &name.table, |shown| shown.is_none_or(|table| table.settings.index(&name.index).is_none()))
        .await?;
    list(session, Some(&name.table), format).await
}

async fn configure(session: &Session, table: &TableSchema, changes: Vec<SettingChange>) -> Result<(), Failure> {
    change_bound(session, table, TableChange::Configure { table: table.name.clone(), changes }).await
}

/// Verifies an index, or with `mends` repairs it. Waits until every node that replies is done.
async fn check(session: &Session, name: &IndexName, mends: bool, format: Format) -> Result<Answer, Failure> {
    let IndexName { table, index } = name.clone();
    let table = TableBinding::of(&session.served_table(&table).await?).to_string();
    let check = CheckIndex { number: session.trace().0, table, index, mends };
    loop {
        let nodes = session.link.ask(&check).await?;
        if nodes.iter().flat_map(|(_, check)| check).any(|check| !check.is_done) {
            tokio::time::sleep(POLL_INTERVAL).await;
            continue;
        }
        let view = CheckView::new(name, nodes);
        let exit = match (view.silent.is_empty() && view.errors.is_empty(), view.wrong > view.repaired) {
            (_, true) => Exit::VerificationFailed,
            (false, _) => Exit::Partial,
            (true, false) => Exit::Ok,
        };
        let answer = Answer::of(&view, format).exit(exit);
        return Ok(match exit {
            Exit::VerificationFailed => answer.note("`index repair` puts them right"),
            _ => answer,
        });
    }
}
