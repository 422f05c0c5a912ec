//! Runs the command that a form spells.

use std::rc::Rc;

use maud::html;
use slipring_admin::answer::Format;
use slipring_admin::blocks::Block;
use slipring_admin::command::Command;
use slipring_admin::parse::Request;
use slipring_admin::view::cluster::NodesView;
use slipring_admin::{commands, doubts};
use slipring_config::Role;
use slipring_http::relay::Reply;
use slipring_messages::admin::DescribeNodes;

use super::command_line::{CommandLine, typed_line};
use super::html::outcome::{Detail, Outcome};
use super::html::parts::command;
use super::jobs::Job;
use super::permissions::needs;
use super::playground::zones::Zone;
use super::playground::{Order, Playground, ShopOrder};
use super::visit::{Problem, Visit};
use super::{controls, reply, shown};

pub(super) async fn run(visit: &Visit) -> Result<Reply, Problem> {
    let form = visit.form().await?;
    let line = CommandLine::of_form(&form)?;
    let is_typed = form.get("line").is_some();
    let request = line.request().map_err(|error| if is_typed { error } else { controls::unparsed(error) })?;
    let (command, json) = match request {
        Request::Run { command, json } => (command, json),
        Request::Help(text) => return Ok(Outcome::of_blocks(&[Block::Preformatted(text)]).reply()),
        _ => return Err(Problem::Refused("this is not a command: `help` lists them".to_owned())),
    };
    let needs = needs(&command)?;
    // The lines of other commands have the keys and the values of items.
    let is_administrative = needs.iter().any(|need| need.action.role == Role::Admin);
    let action = if is_administrative { line.to_string() } else { line.without_arguments().to_string() };
    let _ = visit.authorize(&action, &needs)?;
    if !is_typed {
        controls::check_name(&command)?;
    }
    let session = shown::session_for(visit, &form).await?;
    shown::check(&session, &form, &command).await?;
    let revocation = visit.revocation(&action, needs);
    let (job, state) = (add_job(visit, line)?, Rc::clone(&visit.state));
    for note in typed_line(&form).into_iter().flat_map(doubts::about_line) {
        job.report.say(&note);
    }
    let running = job.run(session, revocation, async move |session| {
        let mut answer = commands::run::run(session, &command, Format { json, ..Format::default() }).await?;
        if json {
            answer.blocks = vec![Block::Preformatted(answer.output.clone())];
        }
        if matches!(*command, Command::Backup(_)) {
            state.backups.outdate();
        }
        Ok(answer)
    });
    running.await;
    Ok(reply_about(visit, &job, if is_typed { Detail::All } else { Detail::Sentences }))
}

/// Shows the command line of a form that is being filled in.
pub(super) async fn preview(visit: &Visit) -> Result<Reply, Problem> {
    let line = CommandLine::of_form(&visit.form().await?)?;
    Ok(reply::html(html! { div.check { (command(&line)) } }))
}

pub(super) fn add_job(visit: &Visit, line: CommandLine) -> Result<Rc<Job>, Problem> {
    let node = visit.state.parts.config.node.name.as_str();
    let is_shared = visit.key_count() > 1;
    visit.state.jobs.add(node, visit.key_id(), is_shared, line).map_err(|busy| Problem::Refused(busy.to_string()))
}

pub(super) fn reply_about(visit: &Visit, job: &Job, detail: Detail) -> Reply {
    visit.state.jobs.forget_if_ended(job);
    Outcome::of_job(job, detail).reply()
}

pub(super) async fn simulate(visit: &Visit) -> Result<Reply, Problem> {
    Ok(visit.state.simulator.simulate(&visit.form().await?).await)
}

/// Passes an order to the playground.
pub(super) async fn order(visit: &Visit) -> Result<Reply, Problem> {
    let refused = |text: &str| Problem::Refused(text.to_owned());
    let playground =
        visit.state.parts.playground.as_ref().ok_or_else(|| refused("this node is not in a playground"))?;
    let form = visit.form().await?;
    let node = form.text("node");
    let (orders, done) = match form.text("order") {
        "add" => (vec![Order::Add], "a new node is starting: join it to give it a share of the data".to_owned()),
        "kill" => (vec![Order::Kill(node.to_owned())], format!("`{node}` was killed with `kill -9`")),
        "start" => return start(visit, playground, &[node]).await,
        "kill-zone" => {
            let zone = zone_named(visit, playground, node).await?;
            let own = visit.state.parts.config.node.name.as_str();
            (zone.orders_to_kill(own), format!("the nodes of `{}` were killed with `kill -9`", zone.name))
        }
        "start-zone" => {
            let zone = zone_named(visit, playground, node).await?;
            return start(visit, playground, &zone.stopped_nodes()).await;
        }
        "load-shop" => return order_shop(playground, ShopOrder::Load, "the example shop is loaded").await,
        "send-traffic" => return order_shop(playground, ShopOrder::SendTraffic, "the traffic has begun").await,
        "stop-traffic" => return order_shop(playground, ShopOrder::StopTraffic, "the traffic has stopped").await,
        _ => return Err(refused("the playground can add, kill and start a node")),
    };
    for order in orders {
        playground.ask(order).await.map_err(Problem::Refused)?;
    }
    Ok(Outcome::of_blocks(&[Block::Line(done)]).reply())
}

async fn start(visit: &Visit, playground: &Playground, nodes: &[&str]) -> Result<Reply, Problem> {
    let state = playground.start(&visit.session(), nodes).await.map_err(Problem::Refused)?;
    Ok(Outcome::of_blocks(&[Block::Line(state)]).reply())
}

async fn zone_named(visit: &Visit, playground: &Playground, name: &str) -> Result<Zone, Problem> {
    let nodes = playground.ask(Order::List).await.map_err(Problem::Refused)?;
    let members = NodesView::from(visit.session().link.ask(&DescribeNodes).await?);
    let zone = Zone::all(&nodes, &members).into_iter().find(|zone| zone.name == name);
    zone.ok_or_else(|| Problem::Refused(format!("{name} is not a zone of this playground")))
}

async fn order_shop(playground: &Playground, order: ShopOrder, done: &str) -> Result<Reply, Problem> {
    playground.ask_shop(order).await.map_err(Problem::Refused)?;
    Ok(Outcome::of_blocks(&[Block::line(done)]).reply())
}
