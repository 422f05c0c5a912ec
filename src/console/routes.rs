//! Every address of the console, with the role that it needs.
//!
//! A command that fails is answered with status 200, because its message is the content that the
//! page asked for. Only a request that may not be made has another status.

use std::rc::Rc;

use actix_web::http::{Method, StatusCode, header};
use futures_util::future::LocalBoxFuture;

use super::html::layout::{self, Page};
use super::html::outcome::Outcome;
use super::pages::frame;
use super::state::State;
use super::visit::{Problem, Visit};
use super::{actions, assets, gate, items, job_requests, pages, transfers};
use crate::config::{Role, Scope};
use crate::http::relay::{Chunks, Reply, Request};

type Handler<T> = for<'a> fn(&'a Visit) -> LocalBoxFuture<'a, Result<T, Problem>>;

enum Serves {
    /// A whole page, for `GET`.
    Page(Handler<Page>),
    /// Anything else for `GET`.
    Get(Handler<Reply>),
    /// A part of a page, for `POST`.
    Post(Handler<Reply>),
}

enum Needs {
    Nothing,
    /// Any key. The handler shows or does only what that key allows.
    Key,
    /// This role on the table that the query string names.
    Table(Role),
    /// This role on all tables.
    Cluster(Role),
}

static ROUTES: [(&str, Needs, Serves); 35] = [
    ("", Needs::Cluster(Role::Read), Serves::Page(|it| Box::pin(pages::overview::show(it)))),
    ("history", Needs::Cluster(Role::Read), Serves::Page(|it| Box::pin(pages::history::show(it)))),
    ("items", Needs::Table(Role::Read), Serves::Page(|it| Box::pin(pages::items::show(it)))),
    ("item", Needs::Table(Role::Read), Serves::Page(|it| Box::pin(pages::item::show(it)))),
    ("tables", Needs::Key, Serves::Page(|it| Box::pin(pages::tables::list(it)))),
    ("table", Needs::Table(Role::Read), Serves::Page(|it| Box::pin(pages::tables::show(it)))),
    ("stream", Needs::Table(Role::Read), Serves::Page(|it| Box::pin(pages::stream::show(it)))),
    ("ring", Needs::Cluster(Role::Read), Serves::Page(|it| Box::pin(pages::ring::show(it)))),
    ("nodes", Needs::Cluster(Role::Read), Serves::Page(|it| Box::pin(pages::nodes::show(it)))),
    ("load", Needs::Cluster(Role::Read), Serves::Page(|it| Box::pin(pages::load::show(it)))),
    ("repair", Needs::Cluster(Role::Read), Serves::Page(|it| Box::pin(pages::repair::show(it)))),
    ("backups", Needs::Cluster(Role::Read), Serves::Page(|it| Box::pin(pages::backups::show(it)))),
    ("command", Needs::Key, Serves::Page(|_| Box::pin(async { Ok(pages::command::show()) }))),
    (
        "simulator",
        Needs::Cluster(Role::Read),
        Serves::Page(|it| Box::pin(async { Ok(it.state.simulator.page(&it.query)) })),
    ),
    ("simulate", Needs::Cluster(Role::Read), Serves::Post(|it| Box::pin(actions::simulate(it)))),
    (
        "simulation",
        Needs::Cluster(Role::Read),
        Serves::Get(|it| Box::pin(async { Ok(it.state.simulator.download(&it.query)) })),
    ),
    ("pulse", Needs::Key, Serves::Get(|it| Box::pin(async { Ok(Reply::html(frame::peers(it).await)) }))),
    ("size", Needs::Table(Role::Read), Serves::Get(|it| Box::pin(pages::sizes::show(it)))),
    ("replicas", Needs::Table(Role::Read), Serves::Get(|it| Box::pin(pages::item::show_replicas(it)))),
    ("record", Needs::Table(Role::Read), Serves::Get(|it| Box::pin(pages::stream::show_record(it)))),
    ("restorable", Needs::Cluster(Role::Read), Serves::Get(|it| Box::pin(pages::backups::show_restorable(it)))),
    ("job", Needs::Key, Serves::Get(|it| Box::pin(job_requests::show(it)))),
    ("download", Needs::Key, Serves::Get(|it| Box::pin(job_requests::download(it)))),
    ("run", Needs::Key, Serves::Post(|it| Box::pin(actions::run(it)))),
    ("preview", Needs::Key, Serves::Post(|it| Box::pin(actions::preview(it)))),
    ("check", Needs::Table(Role::Read), Serves::Post(|it| Box::pin(items::editing::check(it)))),
    ("convert", Needs::Table(Role::Read), Serves::Post(|it| Box::pin(items::editing::convert(it)))),
    ("export", Needs::Table(Role::Read), Serves::Post(|it| Box::pin(transfers::export(it)))),
    ("save", Needs::Table(Role::Write), Serves::Post(|it| Box::pin(items::editing::save(it)))),
    ("delete", Needs::Table(Role::Write), Serves::Post(|it| Box::pin(items::editing::delete(it)))),
    ("delete-items", Needs::Table(Role::Write), Serves::Post(|it| Box::pin(items::editing::delete_selected(it)))),
    ("import", Needs::Table(Role::Write), Serves::Post(|it| Box::pin(transfers::import(it)))),
    ("playground", Needs::Cluster(Role::Admin), Serves::Post(|it| Box::pin(actions::order(it)))),
    ("sign-in", Needs::Nothing, Serves::Post(|it| Box::pin(pages::sign_in::enter(it)))),
    ("sign-out", Needs::Nothing, Serves::Post(|it| Box::pin(async { Ok(pages::sign_in::leave(it)) }))),
];

/// Returns the method and the path of every address, so that a test can try each with each role.
pub fn addresses() -> impl Iterator<Item = (&'static str, &'static str)> {
    ROUTES.iter().map(|(path, _, serves)| (if matches!(serves, Serves::Post(_)) { "POST" } else { "GET" }, *path))
}

pub(super) async fn answer(state: &Rc<State>, request: Request, body: Chunks) -> Reply {
    let is_post = request.method == Method::POST;
    if let Some(file) = assets::find(&request).filter(|_| !is_post) {
        return file;
    }
    if let Err(refusal) = gate::check(&request, &state.parts.config) {
        state.parts.metrics.process.http_refused_pages.inc();
        return notice(is_post, StatusCode::FORBIDDEN, "Not allowed", &refusal.to_string());
    }
    let is_meant = |serves: &Serves| match serves {
        Serves::Post(_) => is_post,
        Serves::Page(_) | Serves::Get(_) => matches!(request.method, Method::GET | Method::HEAD),
    };
    let Some((_, needs, serves)) = ROUTES.iter().find(|(path, _, serves)| *path == request.path && is_meant(serves))
    else {
        return notice(is_post, StatusCode::NOT_FOUND, "Not found", "The console has no such page.");
    };
    if let Some(why) = state.parts.health.held_up() {
        return notice(is_post, StatusCode::SERVICE_UNAVAILABLE, "This node does not serve now", &why);
    }
    serve(&Visit::new(state, request, body), needs, serves).await
}

async fn serve(visit: &Visit, needs: &Needs, serves: &Serves) -> Reply {
    if visit.must_sign_in() && !matches!(serves, Serves::Post(_)) {
        return Reply::html(pages::sign_in::show(visit));
    }
    // A key that is limited to some tables has no overview.
    if visit.request.path.is_empty() && !visit.is(Role::Read) {
        return Reply::empty(StatusCode::SEE_OTHER).with_header(header::LOCATION, "items");
    }
    match serves {
        Serves::Page(handler) => {
            let (page, peers) = tokio::join!(admitted(visit, needs, *handler), frame::peers(visit));
            let status = page.as_ref().map_or_else(|problem| status_of(visit, problem), |_| StatusCode::OK);
            let page = page.unwrap_or_else(|problem| frame::of_problem(&problem));
            Reply::html(frame::page(visit, &page, &peers)).with_status(status)
        }
        Serves::Get(handler) | Serves::Post(handler) => admitted(visit, needs, *handler)
            .await
            .unwrap_or_else(|problem| Outcome::failed(&problem).reply().with_status(status_of(visit, &problem))),
    }
}

async fn admitted<T>(visit: &Visit, needs: &Needs, handler: Handler<T>) -> Result<T, Problem> {
    match needs {
        // These take no permit, or a slow stranger could keep all visitors waiting.
        Needs::Nothing => return handler(visit).await,
        Needs::Key => visit.check(Role::Read, &Scope::Tables(Vec::new()))?,
        Needs::Table(role) => visit.check(*role, &Scope::Tables(Vec::from_iter(visit.query.get("table"))))?,
        Needs::Cluster(role) => visit.check(*role, &Scope::AllTables)?,
    }
    let reads_items = matches!(needs, Needs::Table(_)) || visit.request.path == "run";
    let _permit = visit.reserve_memory(reads_items).await?;
    handler(visit).await
}

/// Also counts the denials.
fn status_of(visit: &Visit, problem: &Problem) -> StatusCode {
    let is_denied = matches!(problem, Problem::Denied { .. } | Problem::SignedOut);
    visit.state.parts.metrics.security.denied_requests.inc_by(is_denied.into());
    if is_denied { StatusCode::FORBIDDEN } else { StatusCode::OK }
}

fn notice(is_post: bool, status: StatusCode, title: &str, text: &str) -> Reply {
    let reply = match is_post {
        true => Outcome::failed(&format!("{title}: {text}")).reply(),
        false => Reply::html(layout::notice(title, text)),
    };
    reply.with_status(status)
}
