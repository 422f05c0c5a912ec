//! The plots and the tables of a finished run, and its files.

use maud::{Markup, html};

use super::plot::plot;
use crate::admin::blocks::{Block, Grid};
use crate::console::html::blocks::{Rows, blocks};
use crate::console::html::panel::Panel;
use crate::console::simulator::curves::{Curve, overlay};
use crate::console::simulator::link::{Link, Source};
use crate::console::simulator::worker::Report;
use crate::sim::experiment::tables::{CONSISTENCY, Table};

pub(super) fn all(link: &Link, report: &Report, curves: &[Curve]) -> Markup {
    // The timeline has the figures of that table beside it.
    let is_shown = |table: &&Table| report.timeline.is_none() || table.title != CONSISTENCY;
    let plots = |panels: &[_]| html! { div.figures { @for panel in panels { (plot(panel)) } } };
    html! {
        @match link.source {
            Source::Own(_) => {
                (Panel::new("Latency of all runs")
                    .tools(curves.len() > 1, html! { button name="clear" value="1" { "Clear earlier runs" } })
                    .around(&plots(&overlay(curves))))
            },
            Source::Preset(_) => (Panel::new("Plots").around(&plots(&report.panels))),
            Source::Lesson(_) | Source::Unknown => {},
        }
        @for table in report.tables.iter().filter(is_shown) {
            (Panel::new(&table.title).around(&html! { div.figures-table { (grid(table)) } }))
        }
        (files(link, report))
    }
}

fn grid(table: &Table) -> Markup {
    let header: Vec<&str> = table.header.iter().map(String::as_str).collect();
    let mut grid = Grid::new(&header).numbers(&Vec::from_iter(table.texts..header.len()));
    table.rows.iter().for_each(|row| grid.row(row.iter().cloned()));
    blocks(&[Block::Grid(grid)], Rows::default())
}

fn files(link: &Link, report: &Report) -> Markup {
    let file =
        |label: &str, file: &str| html! { a.button href=(link.address("simulation", &[("file", file)])) { (label) } };
    let unchanged = link.entry().filter(|_| link.faults.is_empty());
    let path = unchanged.map_or_else(|| format!("{}.toml", link.file_stem()), |entry| entry.path.to_owned());
    Panel::new("Share and save").around(&html! {
        div.tools {
            a.button href=(link.address("simulator", &[])) { "Link to this run" }
            @for (at, table) in report.tables.iter().enumerate() {
                (file(&format!("{} (CSV)", table.title), &at.to_string()))
            }
            (file("Plots of this run (SVG)", "svg"))
            (file("Experiment file (TOML)", "toml"))
        }
        code.command { "slipring-sim experiment " (path) " --seed " (link.seed) }
    })
}
