//! `index search`: the items that are nearest to a vector, or to another item.

use serde::Serialize;
use serde_json::Value;
use slipring_dynamo::versions::siblings::Version;
use slipring_item::expression::{Comparator, Condition, DocumentPath, Test};
use slipring_item::vector::vector_in;
use slipring_item::{Item, Key, TableSchema, VectorIndex, item_to_json};
use slipring_messages::client::Get;
use slipring_messages::vectors::SearchVectors;

use super::keys::key_from_texts;
use crate::answer::{Answer, Format, View};
use crate::blocks::{Block, Grid};
use crate::cli::slips::checked_condition;
use crate::cli::usage::UsageError;
use crate::cli::vector_command::{SearchArguments, VectorText};
use crate::connection::session::Session;
use crate::exit::Exit;
use crate::failure::Failure;
use crate::view::units::shortened;

/// The items of a result must fit into a reply, and into the console's memory.
const RESULT_MAX_BYTES: u32 = 4 << 20;

/// The most characters of an item in the table. The JSON has whole items.
const SHOWN_CHARS: usize = 120;

#[derive(Serialize)]
struct NeighboursView {
    /// The nearest comes first.
    results: Vec<NeighbourView>,
    /// How many vectors the nodes have compared.
    compared: u64,
}

#[derive(Serialize)]
struct NeighbourView {
    score: f64,
    /// The projected attributes in plain JSON, without the vector.
    item: Value,
    #[serde(skip)]
    key: String,
    #[serde(skip)]
    others: Value,
}

impl View for NeighboursView {
    fn blocks(&self) -> Vec<Block> {
        if self.results.is_empty() {
            return vec![Block::line("no items")];
        }
        let mut grid = Grid::new(&["KEY", "SCORE", "ATTRIBUTES"]).numbers(&[1]);
        for NeighbourView { score, key, others, .. } in &self.results {
            grid.row([key.clone(), format!("{score:.4}"), shortened(&others.to_string(), SHOWN_CHARS)]);
        }
        vec![grid.into()]
    }
}

pub(super) async fn search(session: &Session, arguments: &SearchArguments, format: Format) -> Result<Answer, Failure> {
    let (name, table) = (&arguments.name, session.served_table(&arguments.name.table).await?);
    let indexes = session.vector_indexes().await?;
    let Some(index) = indexes.named(table.id, &name.index) else {
        return Err(match table.settings.index(&name.index) {
            Some(_) => usage(format!("`{}` is not a vector index: `query --index` reads it", name.index)),
            None => Failure::NoSuchIndex { table: name.table.clone(), index: name.index.clone() },
        });
    };
    let mut condition = arguments.condition.as_deref().map(checked_condition).transpose()?;
    let (vector, own_key) = match &arguments.vector {
        Some(VectorText(vector)) => (vector.clone(), None),
        None => {
            let key = key_from_texts(&table, arguments.like.as_deref().unwrap_or_default(), arguments.sort.as_deref());
            let key = key.map_err(UsageError::from)?;
            let Some(item) = read(session, &table, &key).await? else {
                return Ok(Answer::silent(Exit::NotFound).note("no such item"));
            };
            let vector = vector_in(&item, index).ok_or_else(|| {
                usage(format!("the item has no list of {} numbers in `{}`", index.dimensions, index.attribute))
            })?;
            condition = within_group_of(&item, index, condition);
            (vector, Some(key))
        }
    };
    // An item is not its own neighbour, so one more is needed.
    let limit = arguments.limit + u8::from(own_key.is_some());
    let mut search = SearchVectors::new(session.trace(), name.table.clone(), name.index.clone(), vector, limit);
    (search.condition, search.max_bytes, search.timeout_ms) = (condition, Some(RESULT_MAX_BYTES), session.timeout_ms);
    let found = session.link.ask(&search).await?;
    let mut results = Vec::new();
    for (bytes, score) in &found.items {
        session.item_room.take(bytes)?;
        let item = Item::from_bytes(bytes)?;
        let key = table.key_of(&item).map_err(UsageError::from)?;
        if own_key.as_ref() != Some(&key) && results.len() < usize::from(arguments.limit) {
            results.push(NeighbourView::new(&table, &key, &item, *score));
        }
    }
    Ok(Answer::of(&NeighboursView { results, compared: found.compared }, format))
}

impl NeighbourView {
    fn new(table: &TableSchema, key: &Key, item: &Item, score: f64) -> Self {
        let of_key = table.key_attributes(key);
        let others: Item = item.clone().into_iter().filter(|(name, _)| of_key.get(name).is_none()).collect();
        Self { score, item: item_to_json(item), key: key.to_string(), others: item_to_json(&others) }
    }
}

async fn read(session: &Session, table: &TableSchema, key: &Key) -> Result<Option<Item>, Failure> {
    let (table, key) = (table.name.to_string(), key.to_bytes());
    let reply =
        session.link.ask(&Get { trace: session.trace(), table, key, r: None, timeout_ms: session.timeout_ms }).await?;
    let newest = reply.versions.into_iter().max_by_key(Version::rank).and_then(|version| version.value);
    Ok(newest.as_deref().map(Item::from_bytes).transpose()?)
}

/// Restricts a search to the item's value of the index's key, unless the condition names that key.
fn within_group_of(item: &Item, index: &VectorIndex, condition: Option<Condition>) -> Option<Condition> {
    let is_named = |name: &str| condition.iter().flat_map(Condition::paths).any(|path| path.root() == name);
    let Some(key) = index.partition_key.as_ref().filter(|key| !is_named(&key.name)) else { return condition };
    let Some(value) = item.get(&key.name) else { return condition };
    let (left, right) = (DocumentPath::attribute(&key.name).into(), value.clone().into());
    let equality = Condition::from(Test::Compare { left, comparator: Comparator::Equal, right });
    Some(Condition::all([equality].into_iter().chain(condition).collect()))
}

fn usage(text: String) -> Failure {
    UsageError::Arguments { text }.into()
}
