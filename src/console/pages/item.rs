//! One item: its siblings, the editor, and its replicas. Without a key, the editor of a new item.

use maud::{Html, html};
use slipring_access::Action;
use slipring_admin::usage::UsageError;
use slipring_admin::view::units::{duration, shortened, utc};
use slipring_dynamo::versions::siblings::Version;
use slipring_http::relay::Reply;
use slipring_item::expiry::attribute_expiry_ms;
use slipring_item::vector::vector_in;
use slipring_item::{Item, Key, KeyValue, TableSchema, VectorIndex};

use crate::console::code::ApiRequest;
use crate::console::command_line::CommandLine;
use crate::console::fields::address;
use crate::console::html::code::programs;
use crate::console::html::forms::{dangerous_opener, field};
use crate::console::html::layout::Page;
use crate::console::html::panel::Panel;
use crate::console::html::parts::command;
use crate::console::items::dialect::Dialect;
use crate::console::items::editing::{editor, identity, key_line, verdict};
use crate::console::items::item_address;
use crate::console::items::stored::Stored;
use crate::console::reply;
use crate::console::visit::{Problem, Visit};

pub(crate) async fn show(visit: &Visit) -> Result<Page, Problem> {
    let session = visit.session();
    let table = session.served_table(visit.table()).await?;
    let back =
        html! { p.back { a href=(address("items", &[("table", visit.table())])) { "← Items of " (table.name) } } };
    let new_item = |draft: &Item| {
        let content = html! { (back) (Panel::new("Editor").around(&form(visit, &table, None, draft))) };
        Page::still("Items", content).titled(format!("New item in {}", table.name))
    };
    if visit.query.get("key").is_none() {
        return Ok(new_item(&Item::default()));
    }
    let key = key_of(visit, &table)?;
    // The replicas are read first, because a get repairs them.
    let replicas = replicas(visit, &table, &key).await;
    let stored = Stored::read(&session, &table, key.clone()).await?;
    let (draft, key_attributes) = (first_draft(&table, &stored), table.key_attributes(&key));
    if visit.query.get("duplicate").is_some() {
        return Ok(new_item(&draft.into_iter().filter(|(name, _)| key_attributes.get(name).is_none()).collect()));
    }
    let neighbours = neighbours(visit, &table, &key, &draft).await?;
    let content = html! {
        (back)
        @if stored.siblings.len() > 1 { (siblings(visit, &stored)) }
        (Panel::new(if stored.siblings.len() > 1 { "Merge" } else { "Editor" })
            .around(&form(visit, &table, Some(&stored), &draft)))
        (neighbours)
        (replicas)
        @if table.fits_dynamodb() {
            section.panel { details #code {
                summary { "Get this item in code" }
                (programs(&ApiRequest::get_item(visit.table(), &key_attributes), &visit.endpoint()))
            } }
        }
        (delete_dialog(&table, &stored))
    };
    let title = Vec::from_iter(["key", "sort"].into_iter().filter_map(|name| visit.query.get(name))).join(" / ");
    // The rest of the page must keep showing the version that its forms replace.
    Ok(Page::still("Items", content)
        .titled(shortened(&title, 80))
        .refreshed_from(item_address("replicas", &table, &key)))
}

fn key_of(visit: &Visit, table: &TableSchema) -> Result<Key, UsageError> {
    Ok(table.key_from_text(visit.query.text("key"), visit.query.get("sort"))?)
}

pub(crate) async fn show_replicas(visit: &Visit) -> Result<Reply, Problem> {
    let table = visit.session().served_table(visit.table()).await?;
    let replicas = replicas(visit, &table, &key_of(visit, &table)?).await;
    Ok(reply::html(replicas))
}

async fn replicas(visit: &Visit, table: &TableSchema, key: &Key) -> Html {
    let ring = html! { a.button href=(item_address("ring", table, key)) { "Show on the ring" } };
    let panel = Panel::of("Replicas", key_line("where", table, key, &[], &[])).tools(visit.sees_cluster(), ring);
    html! { div.live #live-replicas { (panel.run(visit).await) } }
}

/// Offers a search for each vector index that holds the item. Only the chosen one runs, because a
/// search reads the whole index.
async fn neighbours(visit: &Visit, table: &TableSchema, key: &Key, item: &Item) -> Result<Html, Problem> {
    let indexes = visit.session().vector_indexes().await?;
    let has_key = |index: &VectorIndex| index.partition_key.iter().all(|key| item.get(&key.name).is_some());
    let holds_it = |index: &&VectorIndex| has_key(index) && vector_in(item, index).is_some();
    let names: Vec<&str> = indexes.of(table.id).iter().filter(holds_it).map(|index| index.name.as_str()).collect();
    if names.is_empty() {
        return Ok(html! {});
    }
    let (partition, sort) = (key.partition.to_text(), key.sort.as_ref().map(KeyValue::to_text).unwrap_or_default());
    let own = [("table", table.name.as_str()), ("key", &partition)].into_iter();
    let own: Vec<_> = own.chain(key.sort.as_ref().map(|_| ("sort", sort.as_str()))).collect();
    let searches = html! { @for name in &names {
        @let page = address("item", &[&own[..], &[("near", name)]].concat());
        a.button href={ (page) "#nearest-neighbours" } { "Search " (name) }
    } };
    let Some(chosen) = visit.query.get("near").filter(|chosen| names.contains(chosen)) else {
        let offer = html! { p.note { "A search finds the ten items whose vectors are nearest to this item's." } };
        return Ok(Panel::new("Nearest neighbours").tools(true, searches).around(&offer));
    };
    let options = [("--like", partition.as_str()), ("--sort", &sort)];
    let line = CommandLine::new("index search", &[table.name.as_str(), chosen], &options);
    Ok(Panel::of("Nearest neighbours", line).tools(true, searches).run(visit).await)
}

fn siblings(visit: &Visit, stored: &Stored<'_>) -> Html {
    let body = html! {
        p { "Clients have written these versions without seeing each other's. Saving the merge replaces all of them." }
        div.siblings { @for (at, (version, item)) in stored.siblings.iter().enumerate() { div.sibling {
            header { h3 { "Sibling " (at + 1) } button.take type="button" { "Copy to the editor" } }
            p.note { (age(visit, version, None)) }
            pre tabindex="0" { (Dialect::Plain.write(item)) }
        } } }
    };
    Panel::new("Siblings").around(&body)
}

fn age(visit: &Visit, version: &Version, by_attribute_ms: Option<u64>) -> String {
    let expires_at_ms = version.expires_at_ms.into_iter().chain(by_attribute_ms).min();
    let left_s = expires_at_ms.map(|at_ms| at_ms.saturating_sub(visit.state.now_ms()).div_ceil(1000));
    let expiry = left_s.map(|left_s| format!(", expires in {}", duration(left_s))).unwrap_or_default();
    format!("Written {}{expiry}", utc(version.dot.time.unix_ms()))
}

/// A merge begins with the attributes of all siblings. Where they differ, the latest write wins.
fn first_draft(table: &TableSchema, stored: &Stored<'_>) -> Item {
    let mut siblings: Vec<_> = stored.siblings.iter().collect();
    siblings.sort_by_key(|(version, _)| version.dot.time);
    let attributes = siblings.into_iter().flat_map(|(_, item)| item.clone());
    table.key_attributes(&stored.key).into_iter().chain(attributes).collect()
}

fn form(visit: &Visit, table: &TableSchema, stored: Option<&Stored<'_>>, draft: &Item) -> Html {
    let (name, may_write) = (table.name.as_str(), visit.may(Action::PUT_ITEM, visit.table()));
    let [save, check] = ["save", "check"].map(|action| address(action, &[("table", name)]));
    let versions = stored.map(|stored| stored.siblings.as_slice());
    let by_attribute_ms = attribute_expiry_ms(draft, &table.settings, visit.state.now_ms());
    let kept = if by_attribute_ms.or(stored.and_then(Stored::expires_at_ms)).is_some() { "unchanged" } else { "none" };
    html! {
        form.own #draft action=(save) method="post" "data-check"=(check) {
            // The Enter key presses a form's first button, which would otherwise convert the JSON.
            button hidden disabled[!may_write] { "Save" }
            (identity(table, stored))
            @match versions {
                None => div.row {
                    @let key = &table.partition_key;
                    (field(&format!("Partition key: {} ({})", key.name, key.kind), "key").value(visit.query.text("key")))
                    @if let Some(sort) = &table.sort_key {
                        (field(&format!("Sort key: {} ({})", sort.name, sort.kind), "sort")
                            .value(visit.query.text("sort")))
                    }
                },
                Some([]) => p.absent { "There is no item with this key." @if may_write { " Saving creates it." } },
                Some([(version, _)]) => p.note { (age(visit, version, by_attribute_ms)) },
                Some(_) => p.note {
                    "The draft has the attributes of all siblings. Where they differ, it has the latest value."
                },
            }
            (editor(table, draft, Dialect::Plain, may_write))
            @if may_write {
                div.row {
                    (field("Time to live in seconds", "ttl").number().placeholder(kept))
                    button.primary { "Save" }
                    @if let Some(stored) = stored.filter(|stored| !stored.siblings.is_empty()) {
                        a.button href={ (item_address("item", table, &stored.key)) "&duplicate=1" } { "Duplicate" }
                        (dangerous_opener("Delete", "delete", ""))
                    }
                }
                div.check { @if let Some(stored) = stored {
                    (verdict(table, &stored.key, draft, &[("--context", &stored.context_option())]))
                } }
            }
            div.result role="alert" {}
        }
    }
}

fn delete_dialog(table: &TableSchema, stored: &Stored<'_>) -> Html {
    let [delete, list] = ["delete", "items"].map(|page| address(page, &[("table", table.name.as_str())]));
    html! {
        dialog.own #delete-dialog aria-label="Delete this item" {
            form action=(delete) method="post" "data-then"=(list) {
                h2 { "Delete this item" }
                p { "This cannot be undone." }
                (identity(table, Some(stored)))
                (command(&key_line("delete", table, &stored.key, &[], &[])))
                div.result role="alert" {}
                div.tools { button.primary.danger { "Delete" } button.cancel type="button" autofocus { "Cancel" } }
            }
        }
    }
}
