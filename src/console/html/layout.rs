//! The frame around every page.

use std::time::Duration;

use maud::{DOCTYPE, Markup, html};

use super::parts::{error, sentence};
use crate::config::Role;
use crate::console::visit::{Problem, Visit};

/// The links to other members may be this old.
const PEERS_AGE_MAX: Duration = Duration::from_secs(10);

/// The label and the address of each section, and whether it shows the whole cluster.
const SECTIONS: [(&str, &str, bool); 10] = [
    ("Overview", "./", true),
    ("Items", "items", false),
    ("Tables", "tables", false),
    ("Ring", "ring", true),
    ("Nodes", "nodes", true),
    ("Load", "load", true),
    ("Repair", "repair", true),
    ("Backups", "backups", true),
    ("Command", "command", false),
    ("Simulator", "simulator", true),
];

pub(crate) struct Page {
    section: &'static str,
    title: String,
    content: Markup,
    /// How often the content is refreshed, if at all.
    refresh_s: Option<u32>,
}

impl Page {
    /// A page that keeps itself up to date.
    pub(crate) fn live(section: &'static str, content: Markup) -> Self {
        Self { refresh_s: Some(2), ..Self::still(section, content) }
    }

    /// A page that changes only when the visitor does something.
    pub(crate) fn still(section: &'static str, content: Markup) -> Self {
        Self { section, title: section.to_owned(), content, refresh_s: None }
    }

    pub(crate) fn titled(self, title: impl Into<String>) -> Self {
        Self { title: title.into(), ..self }
    }

    pub(crate) fn every(self, seconds: u32) -> Self {
        Self { refresh_s: Some(seconds), ..self }
    }

    /// The page comes back by itself if the problem passes.
    pub(crate) fn of_problem(problem: &Problem) -> Self {
        let is_transient = matches!(problem, Problem::Command(failure) if failure.is_transient());
        let page = Self::still("", html! { section.panel { (error(problem)) } }).titled("This page cannot be shown");
        Self { refresh_s: is_transient.then_some(2), ..page }
    }
}

pub(crate) fn page(visit: &Visit, page: &Page, peers: &Markup) -> Markup {
    let config = &visit.state.parts.config;
    let body = html! {
        a.skip href="#page" { "Skip to the content" }
        header.top {
            a.brand href="./" { (logo()) "Slipring" }
            p.place { strong { (config.cluster.name) } " through " strong { (config.node.name) } }
            div.tools {
                @if page.refresh_s.is_some() {
                    span #age { "live" }
                    button #pause type="button" { "Pause" }
                }
                @if let Some(key) = &visit.key {
                    span.visitor { bdi { (key.id) } " (" (key.rights.role()) ")" }
                    form action="sign-out" method="post" { button { "Sign out" } }
                }
            }
        }
        nav aria-label="Sections" {
            @for (label, address, _) in SECTIONS.iter().filter(|(.., needs_all)| !needs_all || visit.is(Role::Read)) {
                a href=(address) aria-current=[(*label == page.section).then_some("page")] { (label) }
            }
        }
        main.live #page tabindex="-1" "data-refresh"=[page.refresh_s] {
            h1 { bdi { (page.title) } }
            (page.content)
        }
        aside.notices aria-label="Notices" {
            div #toasts role="status" {}
            div #offline role="alert" hidden {
                p { strong { "Node " (config.node.name) " does not answer." } " This page is " span #stale {} " old." }
                (peers)
            }
            div #signed-out role="alert" hidden {
                p {
                    strong { "You are signed out." }
                    " " a href="./" target="_blank" { "Sign in again" }
                    " in a new tab."
                }
            }
        }
    };
    document(&format!("{} · {}", page.title, config.cluster.name), "console", &body)
}

/// The other members' consoles, which a page offers when its own node has died.
pub(crate) async fn peers(visit: &Visit) -> Markup {
    let survey = visit.survey(PEERS_AGE_MAX).await;
    let consoles = survey.iter().flat_map(|survey| &survey.consoles);
    html! {
        div.live.tools #peers {
            @for (node, url) in consoles.take(6) { a.button href={ (url) "/console/" } { "Open it on " (node) } }
        }
    }
}

/// A page for a visitor who is not let in, or for a node that does not serve.
pub(crate) fn notice(title: &str, text: &str) -> Markup {
    alone(title, &html! { p { (sentence(text)) } a.button href="" { "Try again" } })
}

/// A page of a program that is not a node.
pub(crate) fn without_node(page: &Page) -> Markup {
    let body = html! {
        header.top { a.brand href="./" { (logo()) "Slipring" } }
        main #page { h1 { (page.title) } (page.content) }
    };
    document(&page.title, "console without-node", &body)
}

/// A page without navigation.
pub(crate) fn alone(title: &str, content: &Markup) -> Markup {
    document(title, "alone", &html! { main.panel { p.brand { (logo()) "Slipring" } h1 { (title) } (content) } })
}

fn logo() -> Markup {
    html! { img src="icon.svg" alt="" width="24" height="24"; }
}

fn document(title: &str, class: &str, body: &Markup) -> Markup {
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) " · Slipring" }
                link rel="icon" href="icon.svg";
                link rel="stylesheet" href="console.css";
                link rel="stylesheet" href="simulator.css";
                script type="module" src="main.js" {}
            }
            body class=(class) {
                noscript { p.error { "The console needs JavaScript to refresh its pages and to change anything." } }
                (body)
            }
        }
    }
}
