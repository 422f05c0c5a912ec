//! The list of tables, and one table with its indexes, its expiry, its stream and its triggers.

use maud::{Html, html};
use slipring_access::{Action, Resource};
use slipring_admin::blocks::Cell;
use slipring_item::{Mode, TableSchema};
use slipring_messages::triggers::DescribeTriggers;

use super::{sizes, stream};
use crate::console::command_line::CommandLine;
use crate::console::controls;
use crate::console::fields::address;
use crate::console::html::blocks::Rows;
use crate::console::html::forms::{
    Dialog, dangerous_opener, field, hidden, key_attribute, opener, select, subject, table_button,
};
use crate::console::html::layout::Page;
use crate::console::html::panel::Panel;
use crate::console::html::parts::sentence;
use crate::console::visit::{Problem, Visit};

pub(crate) async fn list(visit: &Visit) -> Result<Page, Problem> {
    let is_admin = visit.is_offered(&Action::CREATE_TABLE.on(Resource::Unnamed));
    let link = |table: &str| address("table", &[("table", table)]);
    let actions = |table: &str, _: &[Cell]| {
        let items = address("items", &[("table", table)]);
        html! { (sizes::placeholder(table)) a.button href=(items) { "Items" } }
    };
    let create = html! { button.primary type="button" "data-opens"="create" { "Create a table" } };
    let (tables, indexes) = tokio::join!(
        Panel::of("All tables", "tables")
            .tools(is_admin, create)
            .run_with(visit, Rows { link: Some(&link), actions: Some(&actions) }),
        Panel::of("Indexes", "index list").run_with(visit, Rows { link: Some(&link), actions: None }),
    );
    Ok(Page::live("Tables", html! { (tables) (indexes) @if is_admin { (create_dialog()) } }))
}

fn create_dialog() -> Html {
    let modes = [
        ("leader", "leader: linearizable, like DynamoDB"),
        ("lww", "lww: no leader, the latest write wins"),
        ("siblings", "siblings: always writable, keeps concurrent writes"),
    ];
    let fields = html! {
        (field("Name", "argument").required())
        (key_attribute(field("Partition key", "--key").required()))
        (key_attribute(field(controls::SORT, "--sort").placeholder("none")))
        (select("Mode", "--mode", &modes, "leader"))
        details { summary { "Replication" } (quorum_fields("the cluster's")) }
    };
    Dialog::new("create", "Create a table", "create").around("Create", &fields)
}

fn quorum_fields(default: &str) -> Html {
    html! {
        div.row {
            @for (label, option) in [("Replicas (N)", "--n"), ("Read quorum (R)", "--r"), ("Write quorum (W)", "--w")] {
                (field(label, option).number().placeholder(default))
            }
        }
    }
}

pub(crate) async fn show(visit: &Visit) -> Result<Page, Problem> {
    let table = visit.session().table(visit.table()).await?;
    let (name, is_admin) = (visit.table(), visit.may(Action::UPDATE_TABLE, visit.table()));
    let tools = html! {
        (sizes::placeholder(name))
        a.button href=(address("items", &[("table", name)])) { "Items" }
        @if visit.sees_cluster() { a.button href=(address("history", &[("table", name)])) { "History" } }
        @if is_admin {
            (opener("Change replication", "alter", name))
            @if table.mode() == Mode::Lww { (opener("Convert to leader", "convert", name)) }
            @if table.settings.deletion_protected {
                (table_button(&table, "Allow dropping", "alter --no-deletion-protection", &[name]))
            } @else if table != TableSchema::kv() {
                (table_button(&table, "Protect", "alter --deletion-protection", &[name]))
                (dangerous_opener("Drop", "drop", name)) }
        }
    };
    let index_actions = |_: &str, row: &[Cell]| {
        let index = &row[1].text;
        html! {
            (table_button(&table, "Verify", "index verify", &[name, index]))
            (table_button(&table, "Repair", "index repair", &[name, index]))
            (dangerous_opener("Drop", "drop-index", index))
        }
    };
    let index_tools = html! {
        (opener("Create an index", "index", name))
        @if table.mode() != Mode::Siblings { (opener("Create a vector index", "vector-index", name)) }
    };
    let index_rows = Rows { link: None, actions: is_admin.then_some(&index_actions) };
    let indexes = Panel::of("Indexes", CommandLine::new("index list", &[name], &[]));
    let (definition, indexes, stream, triggers) = tokio::join!(
        Panel::of("Definition", CommandLine::new("describe", &[name], &[])).tools(true, tools).run(visit),
        indexes.tools(is_admin, index_tools).run_with(visit, index_rows),
        stream::panel(visit, &table, is_admin),
        triggers(visit),
    );
    let account = &visit.state.parts.config.cluster.account_id;
    let content = html! {
        p.back { a href="tables" { "← All tables" } }
        p.note { "ARN: " code { "arn:aws:dynamodb:REGION:" (account) ":table/" (name) } ", with the client's region" }
        (definition) (indexes) (expiry(&table, is_admin)) (stream) (triggers)
        @if is_admin { (table_dialogs(&table)) (index_dialogs(&table)) }
    };
    Ok(Page::live("Tables", content).titled(format!("Table {name}")))
}

/// Asks the other members only if this node's file has a trigger for the table.
async fn triggers(visit: &Visit) -> Html {
    let known = visit.session().link.ask(&DescribeTriggers).await.unwrap_or_default();
    if known.iter().all(|trigger| trigger.table != visit.table()) {
        return Html::default();
    }
    Panel::of("Triggers", CommandLine::new("triggers", &[visit.table()], &[])).run(visit).await
}

fn expiry(table: &TableSchema, is_admin: bool) -> Html {
    let (name, attribute) = (table.name.as_str(), table.settings.ttl_attribute.as_ref());
    let text = match (attribute, table.mode()) {
        (Some(attribute), _) => format!("items expire at the time in `{attribute}`, in seconds since 1970"),
        (None, Mode::Siblings) => {
            "items of this table expire only by the time to live that a write gives them".to_owned()
        }
        (None, _) => "no attribute makes items expire. A write can still give an item a time to live.".to_owned(),
    };
    let tools = html! {
        (opener("Set the attribute", "expiry", name))
        @if attribute.is_some() { (table_button(table, "Turn off", "alter --no-ttl-attribute", &[name])) }
    };
    Panel::new("Expiry")
        .tools(is_admin && table.mode() != Mode::Siblings, tools)
        .around(&html! { p { (sentence(&text)) } })
}

fn table_dialogs(table: &TableSchema) -> Html {
    let (attribute, hides) = (table.settings.ttl_attribute.as_deref(), table.settings.later.hides_expired);
    let expired = [("shown", "Return them, as DynamoDB does"), ("hidden", "Hide them")];
    html! {
        (Dialog::new("alter", "Change the replication", "alter").on(table).around("Change", &html! {
            (subject("Table")) (quorum_fields("unchanged"))
            p.note { "Another N copies or releases replicas in the background." }
        }))
        (Dialog::new("convert", "Convert to a leader table", "alter").on(table).around("Convert", &html! {
            (subject("Table")) (hidden("--mode", "leader"))
            p {
                "The table keeps serving, and becomes linearizable. Its writes then need a majority. There is no way \
                 back."
            }
        }))
        (Dialog::new("expiry", "Expire items by an attribute", "alter").on(table).around("Set", &html! {
            (subject("Table"))
            (field("Attribute", "--ttl-attribute").required().value(attribute.unwrap_or_default())
                .hint("A number of seconds since 1970. Existing items whose time has passed are deleted too."))
            (select("Reads of expired items that are not deleted yet", "--expired", &expired,
                if hides { "hidden" } else { "shown" }))
        }))
        (Dialog::new("drop", "Drop the table", "drop").on(table).dangerous().then("tables").around("Drop", &html! {
            (subject("Table"))
            p { "This deletes all of its items, and cannot be undone." }
            (field("Type its name to confirm", "--confirm").required())
        }))
    }
}

fn index_dialogs(table: &TableSchema) -> Html {
    let distances = [("cosine", "Cosine"), ("euclidean", "Euclidean"), ("dot-product", "Dot product")];
    html! {
        (Dialog::new("index", "Create an index", "index create").on(table).around("Create", &html! {
            (subject("Table"))
            (field("Name", "argument").required())
            (key_attribute(field("Partition key", "--key").required()))
            (key_attribute(field(controls::SORT, "--sort").placeholder("none")))
            (field("Projection", "--project").placeholder("all")
                .hint("`all`, `keys`, or attributes separated by commas."))
        }))
        (Dialog::new("vector-index", "Create a vector index", "index create-vector").on(table).around("Create", &html! {
            (subject("Table"))
            (field("Name", "argument").required())
            div.row {
                (field("Vector attribute", "--attribute").required())
                (field("Dimensions", "--dimensions").number().required())
            }
            (select("Distance", "--distance", &distances, "cosine"))
            (key_attribute(field("Partition key", "--key").placeholder("none")))
            (field("Filters", "--filter").placeholder("none")
                .hint("Attributes that a search's condition can use, such as `genre,year:N`."))
        }))
        (Dialog::new("drop-index", "Drop the index", "index drop").on(table).dangerous().around("Drop", &html! {
            (hidden("argument", table.name.as_str())) (subject("Index"))
            p { "Queries that name this index will fail. The items stay." }
        }))
    }
}
