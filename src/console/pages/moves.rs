//! The two panels that every change of the ring goes through: its plan, and then its progress.

use maud::{Markup, html};
use slipring_admin::blocks::Cell;
use slipring_admin::failure::Failure;
use slipring_client::CallError;
use slipring_messages::metadata::ChangeError;
use slipring_metadata::CommandError;

use crate::console::html::blocks::{Rows, blocks};
use crate::console::html::forms::{Dialog, button, opener, subject};
use crate::console::html::panel::Panel;
use crate::console::html::parts::{error, sentence};
use crate::console::visit::{Problem, Visit};

pub(super) async fn panels(visit: &Visit) -> Markup {
    let (plan, tasks) = tokio::join!(plan(visit), tasks(visit));
    let cancel = html! {
        (subject("Task")) p { "All partitions of this move return to their old owners, and new members leave again." }
    };
    html! {
        (plan) (tasks) (Dialog::new("cancel", "Revert the move", "task cancel").dangerous().around("Revert", &cancel))
    }
}

async fn plan(visit: &Visit) -> Markup {
    let (panel, is_admin) = (Panel::of("Plan", "cluster plan"), visit.manages_cluster());
    let (commit, discard) = (button("Commit", "cluster commit", &[]), button("Discard", "cluster abort", &[]));
    match visit.run(&"cluster plan".into()).await {
        Ok(answer) => panel.tools(is_admin, html! { div.urgent { (commit) } (discard) }).around(&html! {
            (blocks(&answer.blocks, Rows::default()))
            @for note in &answer.notes { p.note { (sentence(note)) } }
        }),
        Err(Problem::Command(Failure::Change(CallError::Refused(ChangeError::Refused(refused))))) => match refused {
            CommandError::NothingStaged => panel.around(&html! {
                p {
                    "Nothing is staged. A join, a leave, a replacement or a balancing shows here what it would move, \
                     before you commit it."
                }
            }),
            CommandError::RingMoves => panel.around(&html! {
                p { "Partitions are moving. The next plan can be made when they have arrived." }
            }),
            other => panel.tools(is_admin, discard).around(&error(&other)),
        },
        Err(problem) => panel.around(&error(&problem)),
    }
}

async fn tasks(visit: &Visit) -> Markup {
    let actions = |task: &str, _: &[Cell]| {
        html! {
            @if task.starts_with("move-") {
                (button("Retry", "task retry", &[task])) (opener("Revert", "cancel", task))
            }
        }
    };
    Panel::of("Tasks", "tasks")
        .run_with(visit, Rows { link: None, actions: visit.manages_cluster().then_some(&actions) })
        .await
}
