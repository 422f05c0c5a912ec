//! Every address of the console, with what it needs of the visitor's key.
//!
//! A command that fails is answered with status 200, because its message is the content that the
//! page asked for. Only a request that may not be made has another status.

use std::rc::Rc;

use actix_web::http::{Method, StatusCode, header};
use futures_util::future::LocalBoxFuture;
use slipring_access::{Action, Need, Resource};
use slipring_http::relay::{Chunks, Reply, Request};

use super::html::layout::{self, Page};
use super::html::outcome::Outcome;
use super::pages::frame;
use super::pages::pulse::Pulse;
use super::permissions::{DESCRIBE_CLUSTER, MANAGE_CLUSTER, to_read_streams};
use super::reply;
use super::state::State;
use super::visit::{Problem, Visit};
use super::{actions, assets, gate, items, job_requests, pages, transfers};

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
    /// These actions on the table that the query string names, and its description.
    Table(&'static [Action]),
    /// The records of that table's streams.
    Streams,
    Cluster,
    /// The right to change the cluster.
    Operator,
}

/// The editor shows the stored item if another client has changed it.
const TO_SAVE: &[Action] = &[Action::PUT_ITEM, Action::GET_ITEM];
const TO_DELETE: &[Action] = &[Action::DELETE_ITEM, Action::GET_ITEM];

impl Needs {
    fn on<'a>(&self, table: Option<&'a str>) -> Vec<Need<'a>> {
        let resource = || table.map_or(Resource::Unnamed, Resource::table);
        let mut needs = match self {
            Self::Nothing | Self::Key => return Vec::new(),
            Self::Cluster => return vec![DESCRIBE_CLUSTER],
            Self::Operator => return vec![MANAGE_CLUSTER],
            Self::Table(actions) => actions.iter().map(|action| action.on(resource())).collect(),
            Self::Streams => Vec::from_iter(table.map(to_read_streams)),
        };
        needs.extend(table.map(|table| Action::DESCRIBE_TABLE.on_table(table)));
        needs
    }
}

static ROUTES: [(&str, Needs, Serves); 38] = [
    ("", Needs::Cluster, Serves::Page(|it| Box::pin(pages::overview::show(it)))),
    ("history", Needs::Cluster, Serves::Page(|it| Box::pin(pages::history::show(it)))),
    ("slow", Needs::Cluster, Serves::Page(|it| Box::pin(pages::slow::show(it)))),
    ("items", Needs::Table(&[]), Serves::Page(|it| Box::pin(pages::items::show(it)))),
    ("item", Needs::Table(&[Action::GET_ITEM]), Serves::Page(|it| Box::pin(pages::item::show(it)))),
    ("tables", Needs::Key, Serves::Page(|it| Box::pin(pages::tables::list(it)))),
    ("table", Needs::Table(&[]), Serves::Page(|it| Box::pin(pages::tables::show(it)))),
    ("stream", Needs::Streams, Serves::Page(|it| Box::pin(pages::stream::show(it)))),
    ("ring", Needs::Cluster, Serves::Page(|it| Box::pin(pages::ring::show(it)))),
    ("nodes", Needs::Cluster, Serves::Page(|it| Box::pin(pages::nodes::show(it)))),
    ("node", Needs::Cluster, Serves::Page(|it| Box::pin(pages::node::show(it)))),
    ("load", Needs::Cluster, Serves::Page(|it| Box::pin(pages::load::show(it)))),
    ("repair", Needs::Cluster, Serves::Page(|it| Box::pin(pages::repair::show(it)))),
    ("backups", Needs::Cluster, Serves::Page(|it| Box::pin(pages::backups::show(it)))),
    ("settings", Needs::Cluster, Serves::Page(|it| Box::pin(pages::settings::show(it)))),
    ("command", Needs::Key, Serves::Page(|_| Box::pin(async { Ok(pages::command::show()) }))),
    ("simulator", Needs::Cluster, Serves::Page(|it| Box::pin(async { Ok(it.state.simulator.page(&it.query)) }))),
    ("simulate", Needs::Cluster, Serves::Post(|it| Box::pin(actions::simulate(it)))),
    ("simulation", Needs::Cluster, Serves::Get(|it| Box::pin(async { Ok(it.state.simulator.download(&it.query)) }))),
    ("pulse", Needs::Key, Serves::Get(|it| Box::pin(async { Ok(reply::html(Pulse::take(it).await.alone())) }))),
    ("size", Needs::Table(&[]), Serves::Get(|it| Box::pin(pages::sizes::show(it)))),
    ("replicas", Needs::Table(&[Action::GET_ITEM]), Serves::Get(|it| Box::pin(pages::item::show_replicas(it)))),
    ("record", Needs::Streams, Serves::Get(|it| Box::pin(pages::stream::show_record(it)))),
    ("restorable", Needs::Cluster, Serves::Get(|it| Box::pin(pages::backups::show_restorable(it)))),
    ("job", Needs::Key, Serves::Get(|it| Box::pin(job_requests::show(it)))),
    ("download", Needs::Key, Serves::Get(|it| Box::pin(job_requests::download(it)))),
    ("run", Needs::Key, Serves::Post(|it| Box::pin(actions::run(it)))),
    ("preview", Needs::Key, Serves::Post(|it| Box::pin(actions::preview(it)))),
    ("check", Needs::Table(&[]), Serves::Post(|it| Box::pin(items::editing::check(it)))),
    ("convert", Needs::Table(&[]), Serves::Post(|it| Box::pin(items::editing::convert(it)))),
    ("export", Needs::Table(&[Action::SCAN]), Serves::Post(|it| Box::pin(transfers::export(it)))),
    ("save", Needs::Table(TO_SAVE), Serves::Post(|it| Box::pin(items::editing::save(it)))),
    ("delete", Needs::Table(TO_DELETE), Serves::Post(|it| Box::pin(items::editing::delete(it)))),
    ("delete-items", Needs::Table(TO_DELETE), Serves::Post(|it| Box::pin(items::editing::delete_selected(it)))),
    ("import", Needs::Table(&[Action::PUT_ITEM]), Serves::Post(|it| Box::pin(transfers::import(it)))),
    ("playground", Needs::Operator, Serves::Post(|it| Box::pin(actions::order(it)))),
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
        return reply::html(pages::sign_in::show(visit));
    }
    if let Some(key) = &visit.key {
        visit.state.parts.access.account(&key.id).count_request(0);
    }
    // A key that is limited to some tables has no overview.
    if visit.request.path.is_empty() && !visit.sees_cluster() {
        return Reply::empty(StatusCode::SEE_OTHER).with_header(header::LOCATION, "items");
    }
    match serves {
        Serves::Page(handler) => {
            let (page, pulse) = tokio::join!(admitted(visit, needs, *handler), Pulse::take(visit));
            let status = page.as_ref().map_or_else(|problem| status_of(visit, problem), |_| StatusCode::OK);
            let page = page.unwrap_or_else(|problem| frame::of_problem(&problem));
            reply::html(frame::page(visit, &page, &pulse)).with_status(status)
        }
        Serves::Get(handler) | Serves::Post(handler) => admitted(visit, needs, *handler)
            .await
            .unwrap_or_else(|problem| Outcome::failed(&problem).reply().with_status(status_of(visit, &problem))),
    }
}

async fn admitted<T>(visit: &Visit, needs: &Needs, handler: Handler<T>) -> Result<T, Problem> {
    // These take no permit, or a slow stranger could keep all visitors waiting.
    if matches!(needs, Needs::Nothing) {
        return handler(visit).await;
    }
    let action = format!("{} /console/{}", visit.request.method, visit.request.path);
    let _ = visit.authorize(&action, &needs.on(visit.query.get("table")))?;
    if visit.request.method == Method::POST {
        visit.state.submissions.admit(&visit.request)?;
    }
    let reads_items = matches!(needs, Needs::Table(_) | Needs::Streams) || visit.request.path == "run";
    let _permit = visit.reserve_memory(reads_items).await?;
    handler(visit).await
}

fn status_of(visit: &Visit, problem: &Problem) -> StatusCode {
    // The check counts the denials of keys.
    if matches!(problem, Problem::SignedOut) {
        visit.state.parts.metrics.security.denied_requests.inc();
    }
    if matches!(problem, Problem::Denied(_) | Problem::SignedOut) { StatusCode::FORBIDDEN } else { StatusCode::OK }
}

fn notice(is_post: bool, status: StatusCode, title: &str, text: &str) -> Reply {
    let reply = match is_post {
        true => Outcome::failed(&format!("{title}: {text}")).reply(),
        false => reply::html(layout::notice(title, text)),
    };
    reply.with_status(status)
}
