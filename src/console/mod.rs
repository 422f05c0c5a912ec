//! The web console. The node renders HTML, and a few scripts keep it up to date.
//!
//! ```text
//!   browser ──▶ http::relay ──▶ routes ── gate ──▶ pages ──┐
//!               (a worker)      (the console's thread)     ├─▶ admin::run ── Link ──▶ the bridge
//!                                      └─▶ actions ── jobs ┘
//! ```
//!
//! The console is a client of its own node, like `slipring-admin`, and runs the same commands. A
//! form is a command line in pieces, and a panel shows the blocks that a command prints.
//!
//! | module | contents |
//! |---|---|
//! | `routes` | every address, with the role that it needs |
//! | `gate`, `ticket`, `permissions` | who may come in; the cookie; the role of each command |
//! | `state`, `visit` | what all requests share; one request |
//! | `fields`, `command_line` | the fields of a form, and the command that they spell |
//! | `controls` | a command's messages in the terms of its form |
//! | `repeats`, `shown` | a form acts once, and only on what its page has shown |
//! | `actions`, `transfers`, `jobs` | run commands, imports and exports in the background |
//! | `job_requests` | follows a job through any node |
//! | `items` | pages of items, and saving without overwriting another client's change |
//! | `code`, `difference` | a request as a program; what differs between two items |
//! | `survey`, `recent` | the consoles and the backup schedules of all members |
//! | `advice` | what the overview recommends |
//! | `playground` | the orders to kill, start and add the playground's nodes; its example shop |
//! | `simulator` | the page that runs experiments, with or without a node |
//! | `pages`, `html`, `assets` | the pages; their parts; the stylesheet and the scripts |

mod actions;
mod advice;
mod assets;
mod audit;
mod code;
mod command_line;
mod controls;
mod difference;
mod fields;
mod gate;
mod html;
mod items;
mod job_requests;
mod jobs;
mod pages;
mod permissions;
pub mod playground;
mod recent;
mod repeats;
mod reply;
mod routes;
mod shown;
pub mod simulator;
mod state;
mod survey;
mod ticket;
mod transfers;
mod visit;

use std::rc::Rc;
use std::sync::{Arc, OnceLock};

use actix::Recipient;
use actix_rt::Arbiter;
use actix_web::http::Method;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

pub use self::routes::addresses;
pub use self::state::ConsoleParts;
use slipring_http::Relay;
use slipring_http::relay::Exchange;
use slipring_messages::console::{AttachConsole, JobQuestion};
use slipring_system::boxed_task::spawn_boxed;

use self::state::{Clock, State};

/// A running console.
pub struct Console {
    relay: Relay,
    job_questions: UnboundedSender<JobQuestion>,
    clock: Arc<OnceLock<Clock>>,
}

impl Console {
    /// Starts the console's thread. It sleeps while no page is open.
    pub fn start(parts: ConsoleParts) -> std::io::Result<Self> {
        parts.metrics.console.publish(parts.config.console_url());
        let ((sender, exchanges), clock) = (unbounded_channel(), Arc::default());
        let (job_questions, questions) = unbounded_channel();
        let console = Self { relay: Relay(sender), job_questions, clock: Arc::clone(&clock) };
        Arbiter::try_new()?.spawn_fn(|| {
            let state = Rc::new(State::new(parts, clock));
            spawn_boxed(job_requests::serve_members(Rc::clone(&state), questions));
            spawn_boxed(serve(state, exchanges));
        });
        Ok(console)
    }

    /// Returns the way by which HTTP's workers reach this console.
    pub fn relay(&self) -> Relay {
        self.relay.clone()
    }

    /// Lets the consoles of other members ask this one about its jobs.
    pub fn attach_to(&self, relay: &Recipient<AttachConsole>) {
        relay.do_send(AttachConsole(self.job_questions.clone()));
    }

    /// Replaces the system's clock by the cluster's, once the node serves.
    pub fn use_clock(&self, clock: Clock) {
        self.clock.get_or_init(|| clock);
    }
}

async fn serve(state: Rc<State>, mut exchanges: UnboundedReceiver<Exchange>) {
    while let Some(Exchange { request, body, mut reply }) = exchanges.recv().await {
        let (state, only_reads) = (Rc::clone(&state), request.method != Method::POST);
        spawn_boxed(async move {
            // A change runs to its end even if the browser has gone.
            let answer = tokio::select! {
                biased;
                answer = routes::answer(&state, request, body) => answer,
                () = reply.closed(), if only_reads => return,
            };
            state.parts.metrics.console.answered(answer.status.as_u16());
            let _ = reply.send(answer);
        });
    }
}
