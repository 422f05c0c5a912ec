//! The simulator's page, which runs the experiments of `slipring-sim` from a form.
//!
//! ```text
//!   form or link ── Link ──▶ an experiment file and a seed ── Runs ──▶ a child process (`worker`)
//!   view ◀── Report: the tables, plots and timeline that the command line prints ◀──┘
//! ```
//!
//! | module | contents |
//! |---|---|
//! | `catalog`, `settings` | the lessons and presets; the fields of the form |
//! | `link` | everything that decides a run, as an address and as an experiment file |
//! | `runs`, `worker` | starts, bounds and remembers simulations; the child process |
//! | `curves` | the latencies of earlier runs, which the page carries |
//! | `view`, `csv` | the page; a table for a spreadsheet |
//! | `alone` | serves the page without a node |

mod alone;
mod catalog;
mod csv;
mod curves;
mod link;
mod runs;
mod settings;
mod view;
mod worker;

use actix_web::http::header;

pub use self::alone::serve;
use self::link::Link;
use self::runs::{Runs, Stage};
use self::view::Shown;
pub use self::worker::{WORKER_COMMAND, work};
use slipring_config::ConsoleSection;
use slipring_http::relay::{Reply, ReplyBody};
use slipring_metrics::Metrics;

use super::fields::Fields;
use super::html::layout::{self, Page};
use crate::console::reply;

pub(crate) struct Simulator(Runs);

impl Simulator {
    pub(crate) fn new(settings: &ConsoleSection, metrics: &Metrics) -> Self {
        Self(Runs::new(settings, metrics.console.clone()))
    }

    /// The page's script starts the run, so that no other site can start one with a `GET`.
    pub(crate) fn page(&self, query: &Fields) -> Page {
        let content = match self.0.is_allowed() {
            true => view::page(&Link::of(query), query, &Shown::Nothing),
            false => view::turned_off(),
        };
        Page::still("Simulator", content)
    }

    /// Starts the form's run if necessary. Answers with its progress, or with the finished page.
    pub(crate) async fn simulate(&self, form: &Fields) -> Reply {
        let link = Link::of(form);
        let shown = match link.order() {
            Err(problems) => Shown::Refused(problems),
            Ok(order) => match self.0.ask(order).await {
                Stage::Waiting => return reply::html(view::progress("Waiting for another simulation to end…", None)),
                Stage::Running(percent) => return reply::html(view::progress("Running…", percent)),
                Stage::Failed(reason) => Shown::Failed(reason),
                Stage::Done(report) => Shown::Done(report),
            },
        };
        reply::html(view::page(&link, form, &shown))
    }

    /// Answers with a file of a finished run. `file` is `toml`, `svg` or the number of a table.
    pub(crate) fn download(&self, query: &Fields) -> Reply {
        let (link, file) = (Link::of(query), query.text("file"));
        let found = link.order().ok().and_then(|order| match file {
            "toml" => Some((".toml".to_owned(), order.file.into_bytes())),
            "svg" => Some((".svg".to_owned(), self.0.report(&order)?.svg.clone().into_bytes())),
            _ => {
                let report = self.0.report(&order)?;
                let table = report.tables.get(file.parse::<usize>().ok()?)?;
                Some((format!("-{}.csv", table.title.to_lowercase().replace(' ', "-")), csv::of(table)))
            }
        });
        let Some((ending, content)) = found else {
            let advice = "Go back, and run the simulation again.";
            return reply::html(layout::notice("This result is not kept any more", advice));
        };
        let reply = Reply::new("application/octet-stream", ReplyBody::Whole(content.into()));
        reply.with_header(header::CONTENT_DISPOSITION, format!("attachment; filename=\"{}{ending}\"", link.file_stem()))
    }
}
