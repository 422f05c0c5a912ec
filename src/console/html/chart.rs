//! Line charts of the cluster's requests, with a mark for each event.

use std::fmt::Write as _;

use maud::{Markup, html};

use super::drawing::{SIZE, drawing, round_up};
use super::parts::time_of_day;
use crate::admin::view::history::{EventRow, PointRow};
use crate::admin::view::units::grouped;
use crate::dynamo::history::intervals::Period;

/// A line breaks where more intervals than this are missing.
const MISSING_MAX: u64 = 1;

/// The label of a line, and its value at a point.
pub(crate) type Series = (&'static str, fn(&PointRow) -> Option<f64>);

/// What all charts of a page show.
pub(crate) struct Charts<'a> {
    pub(crate) points: &'a [PointRow],
    pub(crate) events: &'a [EventRow],
    pub(crate) period: Period,
    pub(crate) now_ms: u64,
}

impl Charts<'_> {
    pub(crate) fn chart(&self, title: &str, series: [Series; 2]) -> Markup {
        let values = self.points.iter().flat_map(|point| series.iter().filter_map(|(_, value)| value(point)));
        let top = round_up(values.fold(1.0, f64::max));
        let interval_ms = self.period.interval_ms();
        let latest = self.points.last().filter(|point| self.follows(point.at_ms + interval_ms, self.now_ms));
        let width = format!("{:.1}", SIZE * interval_ms as f64 / self.period.length_ms() as f64);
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
                    @if self.points.is_empty() { span.waiting { "Measuring…" } }
                    (drawing(&format!("{title}, last {}", self.period.in_words()), &html! {
                        path.rule d="M0 0H1000M0 500H1000M0 1000H1000" {}
                        path.second d=(self.line(series[1], top)) {}
                        path.first d=(self.line(series[0], top)) {}
                        @for point in self.points {
                            rect x=(self.x(point.at_ms)) width=(width) height="1000" {
                                title {
                                    (time_of_day(point.at_ms)) " UTC"
                                    @for (label, value) in &series { ", " (label) " " (figure(value(point))) }
                                }
                            }
                        }
                        (self.marks())
                    }))
                }
                p.axis {
                    span { (time_of_day(self.now_ms.saturating_sub(self.period.length_ms()))) " UTC" }
                    span { "last " (self.period.in_words()) }
                    span { "now" }
                }
            }
        }
    }

    /// The events of one interval share a mark.
    fn marks(&self) -> Markup {
        let interval_ms = self.period.interval_ms();
        html! {
            @for events in self.events.chunk_by(|one, next| one.at_ms / interval_ms == next.at_ms / interval_ms) {
                @let x = self.x(events[0].at_ms);
                g.event {
                    title { @for event in events { (time_of_day(event.at_ms)) " " (event.event.replace('`', "")) "\n" } }
                    path d={ "M" (x) " 0V1000" } {}
                    path.head d={ "M" (x) " 0h0" } {}
                }
            }
        }
    }

    fn x(&self, at_ms: u64) -> String {
        let age = self.now_ms.saturating_sub(at_ms) as f64 / self.period.length_ms() as f64;
        format!("{:.1}", SIZE * (1.0 - age.min(1.0)))
    }

    fn follows(&self, earlier_ms: u64, later_ms: u64) -> bool {
        later_ms.saturating_sub(earlier_ms) <= (1 + MISSING_MAX) * self.period.interval_ms()
    }

    /// The line breaks where a value is unknown, so that unknown never looks like zero.
    fn line(&self, (_, value): Series, top: f64) -> String {
        let (mut path, mut last_ms) = (String::new(), None);
        for point in self.points {
            let Some(value) = value(point) else {
                last_ms = None;
                continue;
            };
            let goes_on = last_ms.replace(point.at_ms).is_some_and(|last_ms| self.follows(last_ms, point.at_ms));
            let x = self.x(point.at_ms + self.period.interval_ms() / 2);
            // With round caps, `h0` makes a lone point visible. Writing to a string cannot fail.
            let _ = write!(path, "{}{x} {:.0}h0", if goes_on { 'L' } else { 'M' }, SIZE * (1.0 - value / top));
        }
        path
    }
}

fn figure(value: Option<f64>) -> String {
    match value {
        None => "n/a".to_owned(),
        Some(value) if value >= 100.0 || value.fract() == 0.0 => grouped(value.round() as u64),
        Some(value) if value >= 1.0 => format!("{value:.1}"),
        Some(value) => format!("{value:.2}"),
    }
}
