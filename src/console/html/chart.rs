//! A line chart of the recent traffic.

use std::fmt::Write as _;

use maud::{Markup, html};
use tokio::time::Instant;

use super::drawing::{SIZE, drawing, round_up};
use crate::admin::view::units::grouped;
use crate::console::traffic::{GAP, Point, WINDOW};

/// The label of a line, and its value at a point.
pub(crate) type Series = (&'static str, fn(&Point) -> Option<f64>);

pub(crate) fn chart(title: &str, series: [Series; 2], points: &[Point], now: Instant) -> Markup {
    let values = points.iter().flat_map(|point| series.iter().filter_map(|(_, value)| value(point)));
    let top = round_up(values.fold(1.0, f64::max));
    let x = |point: &Point| SIZE * (1.0 - (now - point.at).as_secs_f64() / WINDOW.as_secs_f64());
    let latest = points.last().filter(|point| now - point.at <= GAP);
    html! {
        figure.chart.panel {
            figcaption {
                h2 { (title) }
                @for ((label, value), class) in series.iter().zip(["first", "second"]) {
                    p.legend.(class) { strong { (figure(latest.and_then(value))) } span { (label) } }
                }
            }
            div.plot {
                span.scale { (figure(Some(top))) }
                @if points.is_empty() { span.waiting { "Measuring…" } }
                (drawing(&format!("{title}, last two minutes"), &html! {
                    path.rule d="M0 0H1000M0 500H1000M0 1000H1000" {}
                    path.second d=(line(points, series[1], x, top)) {}
                    path.first d=(line(points, series[0], x, top)) {}
                    @for point in points {
                        rect x=(format!("{:.0}", x(point) - 17.0)) width="17" height="1000" {
                            title {
                                ((now - point.at).as_secs()) " s ago"
                                @for (label, value) in &series { ", " (label) " " (figure(value(point))) }
                            }
                        }
                    }
                }))
            }
            p.axis { span { "2 min ago" } span { "now" } }
        }
    }
}

/// The line breaks where a value is unknown, so that unknown never looks like zero.
fn line(points: &[Point], (_, value): Series, x: impl Fn(&Point) -> f64, top: f64) -> String {
    let (mut path, mut last) = (String::new(), None);
    for point in points {
        let Some(value) = value(point) else {
            last = None;
            continue;
        };
        let goes_on = last.replace(point.at).is_some_and(|last| point.at - last <= GAP);
        // With round caps, `h0` makes a lone point visible. Writing to a string cannot fail.
        let _ = write!(
            path,
            "{}{:.0} {:.0}h0",
            if goes_on { 'L' } else { 'M' },
            x(point).max(0.0),
            SIZE * (1.0 - value / top)
        );
    }
    path
}

fn figure(value: Option<f64>) -> String {
    match value {
        None => "n/a".to_owned(),
        Some(value) if value >= 100.0 || value.fract() == 0.0 => grouped(value.round() as u64),
        Some(value) if value >= 1.0 => format!("{value:.1}"),
        Some(value) => format!("{value:.2}"),
    }
}
