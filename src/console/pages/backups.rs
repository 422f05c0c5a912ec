//! Backups, their schedule, and point-in-time recovery.

use std::time::Duration;

use maud::{Html, html};
use slipring_admin::blocks::{Block, Cell};
use slipring_admin::view::units::{count, duration, utc};
use slipring_http::relay::Reply;
use slipring_item::TableSchema;
use slipring_messages::backup::ListBackups;

use crate::console::html::blocks::{Rows, blocks};
use crate::console::html::forms::{
    Dialog, button, dangerous_opener, field, filling_opener, flag, hidden, opener, select, subject,
};
use crate::console::html::layout::Page;
use crate::console::html::panel::Panel;
use crate::console::html::parts::{empty, sentence};
use crate::console::reply;
use crate::console::survey::Survey;
use crate::console::visit::{Problem, Visit};

/// Listing backups and archives may take requests to a bucket.
const REFRESH_S: u32 = 10;

const LEFT_OFF: &str = "In a restored table, the stream, point-in-time recovery and expiry by an attribute are off. A \
                        time to live that was set on a write still applies.";

pub(crate) async fn show(visit: &Visit) -> Result<Page, Problem> {
    let (session, is_admin) = (visit.session(), visit.manages_cluster());
    let (tables, survey) = tokio::join!(session.tables(), visit.survey(Duration::from_secs(REFRESH_S.into())));
    let (tables, schedule) = (tables?, schedule(visit, survey.as_deref()));
    if visit.state.parts.config.backup.directory.is_none() {
        let why = "this node takes no backups. Set `backup.directory` to a shared folder or to `s3://BUCKET/PREFIX` \
                   on all nodes, and restart them one by one.";
        return Ok(Page::still(
            "Backups",
            html! { (Panel::new("All backups").around(&empty(why, &html! {}))) (schedule) },
        ));
    }
    let of_backup = |name: &str, _: &[Cell]| {
        html! {
            (button("Show", "backup show", &[name]))
            @if is_admin {
                (button("Verify", "backup verify", &[name]))
                (opener("Restore", "restore", name))
                (dangerous_opener("Delete", "delete", name))
            }
        }
    };
    let of_archive = |table: &str, row: &[Cell]| {
        // Several archives may have this name, and only the time tells them apart.
        let last_span = row[3].text.rsplit_once(" to ").filter(|_| row[1].text != "on");
        html! {
            (filling_opener("Restore", "recover", table, ("--at", last_span.map_or("", |(_, until)| until))))
            (button("Verify", "archive verify", &[table]))
            @if row[1].text == "on" { (opener("Turn off", "archive-off", table)) }
        }
    };
    let create = html! { button.primary type="button" "data-opens"="create" { "Create a backup" } };
    let archives =
        Panel::of("Point-in-time recovery", "archive list").tools(is_admin, opener("Archive a table", "archive", ""));
    let (backups, archives) = tokio::join!(
        Panel::of("All backups", "backup list")
            .tools(is_admin, create)
            .run_with(visit, Rows { link: None, actions: Some(&of_backup) }),
        archives.run_with(visit, Rows { link: None, actions: is_admin.then_some(&of_archive) }),
    );
    let now_ms = visit.state.now_ms();
    let now = utc(now_ms / 1000 * 1000).replace(".000", "");
    let content = html! {
        (backups) (archives) (schedule)
        @if is_admin { (backup_dialogs(&tables, &now, now_ms)) (archive_dialogs(&tables, &now)) }
    };
    Ok(Page::live("Backups", content).every(REFRESH_S))
}

fn schedule(visit: &Visit, survey: Option<&Survey>) -> Html {
    let settings = &visit.state.parts.config.backup;
    let periods = survey.iter().flat_map(|survey| &survey.schedules);
    let mut rows: Vec<_> = periods
        .map(|(node, period_s)| ("schedule", format!("`{node}` takes a backup every {}", duration(*period_s))))
        .collect();
    if rows.is_empty() {
        let is_known = survey.is_some_and(|survey| survey.silent.is_empty());
        rows.push(("schedule", if is_known { "none" } else { "none on the nodes that answer" }.to_owned()));
    }
    if settings.interval_s > 0 {
        let (days, weeks) = (count(settings.keep_daily as u64, "day"), count(settings.keep_weekly as u64, "week"));
        rows.push((
            "retention",
            format!("at least the last {}, one a day for {days}, one a week for {weeks}", settings.keep_last),
        ));
    }
    rows.extend(settings.directory.as_ref().map(|directory| ("location", directory.display().to_string())));
    let how = "the setting `backup.interval_s = 3600`, on all nodes, takes one backup every hour.";
    Panel::new("Schedule")
        .around(&html! { (blocks(&[Block::fields(0, rows)], Rows::default())) p.note { (sentence(how)) } })
}

fn backup_dialogs(tables: &[TableSchema], now: &str, listed_ms: u64) -> Html {
    let names = tables.iter().map(|table| (table.name.as_str(), table.name.as_str()));
    let choices: Vec<(&str, &str)> = [("", "All tables")].into_iter().chain(names).collect();
    let name = format!("manual-{}", now.trim_end_matches('Z').replace('T', "-").replace(':', ""));
    html! {
        (Dialog::new("create", "Create a backup", "backup create").around("Create", &html! {
            (field("Name", "argument").required().value(&name).hint("Lowercase letters, digits and `-`."))
            (select("Tables", "--table", &choices, ""))
            (flag("Write everything, and reuse no file of an earlier backup", "--full"))
        }))
        (Dialog::new("restore", "Restore a backup", "backup restore").around("Restore", &html! {
            (subject("Backup"))
            p {
                "A restore never overwrites items. " (LEFT_OFF)
            }
            div "data-about"="restorable" {}
        }))
        (Dialog::new("delete", "Delete a backup", "backup delete").dangerous().around("Delete", &html! {
            (subject("Backup")) (field("Type its name to confirm", "--confirm").required())
            (hidden("listed-at", &listed_ms.to_string()))
        }))
    }
}

/// Lists the tables of a backup for the dialog that restores it.
pub(crate) async fn show_restorable(visit: &Visit) -> Result<Reply, Problem> {
    let session = visit.session();
    let (backups, existing) = tokio::try_join!(session.link.ask(&ListBackups), session.tables())?;
    let backup = backups.iter().find(|backup| backup.name == visit.query.text("subject"));
    let backup = backup.ok_or_else(|| Problem::Refused("this backup does not exist any more".to_owned()))?;
    let exists = |name: &str| existing.iter().any(|table| table.name.as_str() == name);
    let is_taken = |name: &str| exists(name) || backup.tables.iter().any(|(table, _)| table == name);
    Ok(reply::fragment(&html! {
        fieldset {
            legend { "Tables, and the names that they get" }
            @if backup.tables.len() > 1 { label.flag { input.all type="checkbox"; span { "All tables" } } }
            @for (table, items) in &backup.tables { div.row {
                @let name = if exists(table) { free_name(table, is_taken) } else { table.clone() };
                // The name of an unchecked table goes to this empty option.
                (hidden("--table", ""))
                label.flag {
                    input type="checkbox" name="--table" value=(table);
                    span { (table) " " small { (count(*items, "item")) } }
                }
                label { span.unseen { "New name of " (table) } input name="=" value=(name) autocomplete="off"; }
            } }
        }
    }))
}

fn free_name(table: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let mut name = format!("{table}-restored");
    for number in 2.. {
        if !is_taken(&name) {
            break;
        }
        name = format!("{table}-restored-{number}");
    }
    name
}

fn archive_dialogs(tables: &[TableSchema], now: &str) -> Html {
    let names: Vec<(&str, &str)> = tables.iter().map(|table| (table.name.as_str(), table.name.as_str())).collect();
    html! {
        (Dialog::new("archive", "Archive every change of a table", "archive on").around("Turn on", &html! {
            (select("Table", "argument", &names, ""))
            (field("Days that can be restored", "--days").number()
                .placeholder(&format!("as before, or {}", slipring_item::Archiving::DEFAULT_DAYS)))
        }))
        (Dialog::new("recover", "Restore a point in time", "restore").around("Restore", &html! {
            (subject("Table"))
            (field("Time", "--at").placeholder("the latest").hint(&format!("With its zone, such as `{now}`.")))
            (field("Name of the new table", "--as").required())
            p { (LEFT_OFF) }
        }))
        (Dialog::new("archive-off", "Stop archiving", "archive off").dangerous().around("Turn off", &html! {
            (subject("Table")) p { "Later changes cannot be recovered. The archive is kept for its retention period." }
        }))
    }
}
