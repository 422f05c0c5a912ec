//! Says how far a query has come, and leads on: to the next page, or to an index.

use maud::{Html, html};
use slipring_admin::command::QueryArguments;
use slipring_admin::view::units::{count, grouped};
use slipring_item::expression::Access;

use crate::console::fields::address;
use crate::console::html::parts::empty;
use crate::console::items::browsing::ItemPage;
use crate::console::items::query::{ItemQuery, PAGING};

/// The planner leaves these indexes to the visitor, because they change the result.
pub(super) fn index_offers(query: &ItemQuery<'_>, page: &ItemPage, arguments: &QueryArguments) -> Html {
    let condition = arguments.condition.as_deref().unwrap_or_default();
    let by =
        |index: &str| address("items", &[("table", query.table.name.as_str()), ("index", index), ("where", condition)]);
    html! {
        @for (index, omits) in page.sparse_indexes.iter().filter_map(|it| it.index.as_ref().zip(it.omits.as_ref())) {
            div.offer {
                p {
                    "The index " code { (index) } " answers this without a scan. It omits items that have no "
                    code { bdi { (omits) } } "."
                }
                a.button.primary href=(by(index)) { "Use the index" }
            }
        }
    }
}

pub(super) fn without_items(query: &ItemQuery<'_>, page: &ItemPage) -> Html {
    let has_found = query.before("found") > 0;
    if page.next.is_some() {
        let read = count(query.before("read") + page.read as u64, "item");
        let why = format!("no {}match among the first {read}", if has_found { "further " } else { "" });
        return empty(
            &why,
            &html! {
                @if let Some(percent) = page.scanned_percent { progress max="100" value=(percent) aria-label="Scanned" {} }
                button.own #keep-reading type="button" { "Keep searching" }
            },
        );
    }
    let has_keys = query.key_fields().iter().any(|key| query.fields.get(&key.name).is_some());
    let why = match query.fields.get("where") {
        _ if has_found => "no more items",
        _ if page.access.is_none() => "no item was found",
        Some(_) => "no item matches the condition",
        None if has_keys => "no item has such a key",
        None => "there are no items here",
    };
    empty(why, &html! {})
}

/// A scan has no reverse order, so the script remembers the address of each previous page.
pub(super) fn pager(query: &ItemQuery<'_>, page: &ItemPage) -> Html {
    let first = query.address_with(&PAGING.map(|name| (name, "")));
    let read = query.before("read") + page.read as u64;
    let found = query.before("found") + page.items.len() as u64;
    let next = |after: &str| {
        query.address_with(&[("after", after), ("read", &read.to_string()), ("found", &found.to_string())])
    };
    let is_first = query.fields.get("after").is_none();
    html! {
        div.pager {
            p.note {
                @match &page.access {
                    Some(Access::Key(_)) => "By the table's key",
                    Some(Access::Index(index, _)) => { "By the index " code { (index) } },
                    Some(Access::Scan) => "By a scan",
                    None => "By a statement",
                }
                ": read " (grouped(read)) ", returned " (grouped(found))
                @if !is_first { " up to this page" }
                @if let Some(percent) = page.scanned_percent { " (" (percent) " % of the table's partitions)" }
            }
            div.tools {
                @if is_first {
                    button disabled { "First" } button disabled { "Previous" }
                } @else {
                    a.button href=(first) { "First" }
                    a.button #previous rel="prev" href=(first) { "Previous" }
                }
                @match &page.next {
                    Some(after) => a.button #next rel="next" href=(next(after)) { "Next" },
                    None => button disabled { "Next" },
                }
            }
        }
    }
}
