//! The editor's form, and the requests that it makes.
//!
//! | field | meaning |
//! |---|---|
//! | `binding` | the table that the editor was opened for |
//! | `stored-key` | the bytes of the item's key, which a text field could not carry unchanged |
//! | `key`, `sort` | the key of a new item, unless the JSON has it |
//! | `seen` | the [tag](Stored::tag) of what the visitor has seen |
//! | `context` | only for the command line that is shown |
//! | `json`, `dialect`, `ttl` | the draft |

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use maud::{Html, html};
use slipring_access::Action;
use slipring_admin::blocks::Block;
use slipring_admin::command::{KeyArguments, MAX_TTL_S};
use slipring_admin::connection::session::Session;
use slipring_admin::usage::UsageError;
use slipring_admin::view::units::{bytes, count};
use slipring_admin::with_key;
use slipring_http::relay::Reply;
use slipring_item::{AttributeValue, Item, Key, KeyValue, TableSchema, item_to_json};

use super::dialect::Dialect;
use super::item_address;
use super::stored::{Stored, Written, bound};
use crate::console::command_line::CommandLine;
use crate::console::fields::{Fields, address};
use crate::console::html::changes::changes;
use crate::console::html::forms::hidden;
use crate::console::html::outcome::Outcome;
use crate::console::html::parts::{command, error};
use crate::console::reply;
use crate::console::visit::{Problem, Visit};

/// How many differences a conflict lists.
const CHANGES_MAX: usize = 50;

/// The fields that say which item the editor shows. `stored` is `None` for a new item.
pub(crate) fn identity(table: &TableSchema, stored: Option<&Stored<'_>>) -> Html {
    html! {
        (hidden("binding", &bound(table)))
        (hidden("seen", &stored.map_or_else(|| "absent".to_owned(), Stored::tag)))
        @if let Some(stored) = stored {
            (hidden("stored-key", &URL_SAFE_NO_PAD.encode(stored.key.to_bytes())))
            (hidden("context", &stored.context_option()))
        }
    }
}

/// The text of the draft, and the buttons that convert it.
pub(crate) fn editor(table: &TableSchema, item: &Item, dialect: Dialect, is_writable: bool) -> Html {
    let convert = address("convert", &[("table", table.name.as_str())]);
    html! {
        div.swap #json {
            (hidden("dialect", dialect.name()))
            div.switch role="group" aria-label="Form of the JSON" {
                @for (other, label) in [(Dialect::Plain, "Plain JSON"), (Dialect::DynamoDb, "DynamoDB JSON")] {
                    button id=(other.name()) formaction=(convert) formnovalidate name="to" value=(other.name())
                        aria-pressed=(other == dialect) { (label) }
                }
            }
            textarea name="json" aria-label="The item as JSON" rows="14" readonly[!is_writable] dir="ltr"
                autocomplete="off" autocapitalize="off" spellcheck="false" { (dialect.write(item)) }
        }
    }
}

/// Says that an item can be saved, and how large it is.
pub(crate) fn verdict(table: &TableSchema, key: &Key, item: &Item, options: &[(&str, &str)]) -> Html {
    html! { p.valid { "Valid, " (bytes(item.size() as u64)) } (command(&put_line(table, key, item, options))) }
}

pub(crate) async fn check(visit: &Visit) -> Result<Reply, Problem> {
    let (form, session) = (visit.form().await?, visit.session());
    let checked = table_of(visit, &session, &form).await.and_then(|table| {
        let (key, mut item) = draft(&table, &form)?;
        apply_ttl(&table, &form, &mut item, visit.state.now_ms())?;
        Ok(verdict(&table, &key, &item, &put_options(&table, &form)))
    });
    Ok(reply::html(html! { div.check { (checked.unwrap_or_else(|problem| error(&problem))) } }))
}

pub(crate) async fn convert(visit: &Visit) -> Result<Reply, Problem> {
    let (form, table) = (visit.form().await?, visit.session().table(visit.table()).await?);
    let item = Dialect::named(form.text("dialect")).read(form.text("json"))?;
    let is_writable = visit.may(Action::PUT_ITEM, visit.table());
    Ok(reply::html(editor(&table, &item, Dialect::named(form.text("to")), is_writable)))
}

pub(crate) async fn save(visit: &Visit) -> Result<Reply, Problem> {
    let (form, session) = (visit.form().await?, visit.session());
    let table = table_of(visit, &session, &form).await?;
    let (key, mut item) = draft(&table, &form)?;
    let ttl_ms = apply_ttl(&table, &form, &mut item, visit.state.now_ms())?;
    let line = put_line(&table, &key, &item, &put_options(&table, &form));
    if ttl_ms.is_some() {
        let _ = visit.authorize(&"POST /console/save", &[Action::EXPIRE_ITEM.on_table(table.name.as_str())])?;
    }
    let page = item_address("item", &table, &key);
    let stored = Stored::read(&session, &table, key.clone()).await?;
    // A new item may have got a free key since its first one was refused.
    let is_seen = stored.tag() == form.text("seen") || (is_new(&form) && stored.siblings.is_empty());
    // Not even the item's version or its time to live changes then.
    if is_seen && stored.is_exactly(&item) && ttl_ms.is_none() {
        return Ok(said("the item is unchanged, so nothing was written").then(page).reply());
    }
    let written =
        if is_seen { stored.replace(item.clone(), ttl_ms, visit.state.now_ms()).await? } else { Written::Refused };
    let outcome = match written {
        Written::Alone => said("the item is saved"),
        Written::BesideAnother => said("the item is saved beside a version that another client has just written"),
        Written::Refused => return Ok(conflict(&Stored::read(&session, &table, key).await?, &form, Some(&item))),
    };
    Ok(outcome.of_command(line).then(page).reply())
}

pub(crate) async fn delete(visit: &Visit) -> Result<Reply, Problem> {
    let (form, session) = (visit.form().await?, visit.session());
    let table = table_of(visit, &session, &form).await?;
    let key = stored_key(&form).ok_or_else(no_item)?;
    let stored = Stored::read(&session, &table, key.clone()).await?;
    let written = if stored.tag() == form.text("seen") { stored.delete().await? } else { Written::Refused };
    let outcome = match written {
        Written::Alone => said("the item is deleted"),
        Written::BesideAnother => said("the item is deleted, but a version that another client has just written stays")
            .then(item_address("item", &table, &key)),
        Written::Refused => return Ok(conflict(&Stored::read(&session, &table, key).await?, &form, None)),
    };
    Ok(outcome.of_command(key_line("delete", &table, &key, &[], &[])).reply())
}

/// Returns the word that selects an item, as the visitor sees it, for [`delete_selected`].
pub(crate) fn selection(key: &Key, tag: &str) -> String {
    format!("{}.{tag}", URL_SAFE_NO_PAD.encode(key.to_bytes()))
}

/// Deletes the `selected` items, except those that another client has changed.
pub(crate) async fn delete_selected(visit: &Visit) -> Result<Reply, Problem> {
    let (form, session) = (visit.form().await?, visit.session());
    let table = table_of(visit, &session, &form).await?;
    let delete = async |word: &str| -> Result<Written, Problem> {
        let (key, seen) = word.split_once('.').unwrap_or_default();
        let stored = Stored::read(&session, &table, decoded_key(key).ok_or_else(no_item)?).await?;
        if stored.siblings.is_empty() {
            return Ok(Written::Alone);
        }
        if stored.tag() == seen { stored.delete().await } else { Ok(Written::Refused) }
    };
    let (mut deleted, mut changed) = (0, 0);
    for word in form.text("selected").split(' ') {
        match delete(word).await {
            Ok(Written::Alone) => deleted += 1,
            Ok(Written::BesideAnother | Written::Refused) => changed += 1,
            Err(problem) => {
                return Err(Problem::Refused(format!("{} deleted, and then: {problem}", count(deleted, "item"))));
            }
        }
    }
    let done = format!("{} deleted", count(deleted, "item"));
    Ok(match changed {
        0 => said(&done).reply(),
        _ => said(&format!("{done}; {changed} kept because of another client's changes")).needing_attention().reply(),
    })
}

fn no_item() -> Problem {
    Problem::Refused("the form names no item".to_owned())
}

fn said(text: &str) -> Outcome {
    Outcome::of_blocks(&[Block::line(text)])
}

/// Shows the other client's version beside the draft, with a button that replaces exactly that.
fn conflict(stored: &Stored<'_>, form: &Fields, draft: Option<&Item>) -> Reply {
    let verb = if draft.is_some() { "saved" } else { "deleted" };
    let cause = match (is_new(form) || form.text("seen") == "absent", stored.siblings.is_empty()) {
        (true, _) => "an item with this key exists",
        (_, true) => "another client has deleted the item, or it has expired",
        (_, false) => "another client has changed the item",
    };
    let dialect = Dialect::named(form.text("dialect"));
    let theirs = html! {
        @for (_, item) in &stored.siblings {
            @if let Some(draft) = draft.filter(|draft| *draft != item) {
                p { "Your draft would make these changes to the stored item:" }
                (changes(Some(&item_to_json(item)), Some(&item_to_json(draft)), CHANGES_MAX))
            }
            p { "Stored now:" } pre tabindex="0" { (dialect.write(item)) }
        }
        @if draft.is_some() { button.danger name="seen" value=(stored.tag()) { "Save my draft anyway" } }
        @else if !stored.siblings.is_empty() {
            button.danger name="seen" value=(stored.tag()) { "Delete this version" }
        }
    };
    Outcome::failed(&format!("nothing was {verb}, because {cause}")).with(&theirs).reply()
}

async fn table_of(visit: &Visit, session: &Session, form: &Fields) -> Result<TableSchema, Problem> {
    let table = session.served_table(visit.table()).await?;
    if bound(&table) == form.text("binding") { Ok(table) } else { Err(Problem::TableReplaced) }
}

fn is_new(form: &Fields) -> bool {
    form.get("stored-key").is_none()
}

fn stored_key(form: &Fields) -> Option<Key> {
    decoded_key(form.get("stored-key")?)
}

fn decoded_key(text: &str) -> Option<Key> {
    Key::from_bytes(&URL_SAFE_NO_PAD.decode(text).ok()?).ok()
}

fn draft(table: &TableSchema, form: &Fields) -> Result<(Key, Item), Problem> {
    let mut item = Dialect::named(form.text("dialect")).read(form.text("json"))?;
    let typed = form.get("key").map(|key| (key.to_owned(), form.get("sort").map(str::to_owned)));
    let stored = stored_key(form).map(|key| (key.partition.to_text(), key.sort.as_ref().map(KeyValue::to_text)));
    if let Some((key, sort)) = stored.or(typed) {
        let arguments = KeyArguments { table: table.name.to_string(), key, sort, object: false, or_text: None };
        item = with_key(item, table, &arguments).map_err(|error| {
            let UsageError::OtherKey { attribute, given } = error else { return error.into() };
            Problem::Refused(format!("the key attribute {attribute:?} must be {given}: another key needs a new item"))
        })?;
    }
    item.validate().map_err(UsageError::from)?;
    Ok((table.key_of(&item).map_err(UsageError::from)?, item))
}

fn ttl_ms(form: &Fields) -> Result<Option<u64>, Problem> {
    let parse = |text: &str| text.parse::<u64>().ok().filter(|seconds| (1..=MAX_TTL_S).contains(seconds));
    let invalid = || Problem::Refused(format!("the time to live is a whole number of seconds, from 1 to {MAX_TTL_S}"));
    form.get("ttl").map(|text| parse(text).map(|seconds| seconds * 1000).ok_or_else(invalid)).transpose()
}

/// Stores the form's time to live in the table's TTL attribute. If the table has none, returns it
/// for the write to carry.
fn apply_ttl(table: &TableSchema, form: &Fields, item: &mut Item, now_ms: u64) -> Result<Option<u64>, Problem> {
    let Some(ttl_ms) = ttl_ms(form)? else { return Ok(None) };
    let Some(attribute) = &table.settings.ttl_attribute else { return Ok(Some(ttl_ms)) };
    if table.partition_key.name == *attribute || table.sort_key.as_ref().is_some_and(|key| key.name == *attribute) {
        return Err(Problem::Refused(format!(
            "items of this table expire by `{attribute}`, which is part of their key"
        )));
    }
    item.insert(attribute.clone(), AttributeValue::N(((now_ms + ttl_ms) / 1000).into()));
    Ok(None)
}

fn put_options<'a>(table: &TableSchema, form: &'a Fields) -> [(&'a str, &'a str); 2] {
    let ttl = if table.settings.ttl_attribute.is_some() { "" } else { form.text("ttl") };
    [("--ttl", ttl), ("--context", form.text("context"))]
}

fn put_line(table: &TableSchema, key: &Key, item: &Item, options: &[(&str, &str)]) -> CommandLine {
    key_line("put", table, key, &[&item_to_json(item).to_string()], options)
}

pub(crate) fn key_line(
    verb: &str,
    table: &TableSchema,
    key: &Key,
    rest: &[&str],
    options: &[(&str, &str)],
) -> CommandLine {
    let (partition, sort) = (key.partition.to_text(), key.sort.as_ref().map(KeyValue::to_text).unwrap_or_default());
    let options = [&[("--sort", sort.as_str())], options].concat();
    CommandLine::new(verb, &[&[table.name.as_str(), &partition], rest].concat(), &options)
}
