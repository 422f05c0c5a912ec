//! Serves the simulator without a node, for `slipring-sim serve`.

use std::io;
use std::net::TcpListener;
use std::rc::Rc;

use actix_web::http::{Method, StatusCode, header};
use slipring_config::Config;
use slipring_http::Relay;
use slipring_http::relay::{Chunks, Exchange, Reply, Request};
use slipring_metrics::Metrics;
use slipring_system::boxed_task::spawn_boxed;
use tokio::sync::mpsc::unbounded_channel;

use super::Simulator;
use crate::console::fields::Fields;
use crate::console::html::layout;
use crate::console::reply;
use crate::console::{assets, gate};

/// The curves of earlier runs fit several times.
const FORM_BYTES_MAX: usize = 4 << 20;

/// Serves until the process is told to stop. On an address other than loopback, everybody who
/// reaches it may run simulations.
pub fn serve(listener: TcpListener, mut config: Config) -> io::Result<()> {
    config.cluster.insecure = !listener.local_addr()?.ip().is_loopback();
    actix_rt::System::new().block_on(async {
        let (sender, mut exchanges) = unbounded_channel::<Exchange>();
        let shared = Rc::new((Simulator::new(&config.console, &Metrics::new()), config));
        spawn_boxed(async move {
            while let Some(Exchange { request, body, reply }) = exchanges.recv().await {
                let shared = Rc::clone(&shared);
                spawn_boxed(async move { reply.send(answer(&shared.0, &shared.1, &request, body).await) });
            }
        });
        Relay(sender).serve_alone(listener).await
    })
}

async fn answer(simulator: &Simulator, config: &Config, request: &Request, body: Chunks) -> Reply {
    let notice = |status, title, text: &str| reply::html(layout::notice(title, text)).with_status(status);
    if let Some(file) = assets::find(request) {
        return file;
    }
    if let Err(refusal) = gate::check(request, config) {
        return notice(StatusCode::FORBIDDEN, "Not allowed", &refusal.to_string());
    }
    let query = Fields::parse(request.query.as_bytes());
    match (request.method == Method::POST, request.path.as_str()) {
        (false, "") => Reply::empty(StatusCode::SEE_OTHER).with_header(header::LOCATION, "simulator"),
        (false, "simulator") => reply::html(layout::without_node(&simulator.page(&query))),
        (false, "simulation") => simulator.download(&query),
        (true, "simulate") => match Fields::receive(body, FORM_BYTES_MAX).await {
            Ok(form) => simulator.simulate(&form).await,
            Err(error) => notice(StatusCode::BAD_REQUEST, "The form was not received", &error.to_string()),
        },
        _ => notice(StatusCode::NOT_FOUND, "Not found", "The simulator has no such page."),
    }
}
