//! Line charts of the cluster's requests, with a mark for each event.

use std::fmt::Write as _;

use maud::{Markup, html};
use slipring_admin::view::history::{EventRow, PointRow};
use slipring_admin::view::units::{duration, grouped};
use slipring_dynamo::history::intervals::Period;

use super::drawing::{SIZE, drawing, round_up};
use super::parts::time_of_day;

/// A line breaks where more intervals than this are missing.
const MISSING_MAX: u64 = 1;

/// The time axis is at least this many intervals long.
const INTERVALS_MIN: u64 = 5;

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
    /// The legend shows the latest values.
    pub(crate) fn chart(&self, title: &str, series: [Series; 2]) -> Markup {
        let interval_ms = self.period.interval_ms();
        let latest = self.points.last().filter(|point| self.follows(point.at_ms + interval_ms, self.now_ms));
        self.draw(title, series, series.map(|(_, value)| latest.and_then(value)), "now")
    }

    /// The legend shows totals, because the latest rate of a rare event is zero.
    pub(crate) fn chart_with_totals(&self, title: &str, series: [Series; 2], totals: [u64; 2]) -> Markup {
        self.draw(title, series, totals.map(|total| Some(total as f64)), "in total")
    }

    /// How far back the time axis reaches: to the first point or event, within the period.
    fn span_ms(&self) -> u64 {
        let firsts = [self.points.first().map(|point| point.at_ms), self.events.first().map(|event| event.at_ms)];
        let passed_ms = firsts.into_iter().flatten().min().map_or(0, |first_ms| self.now_ms.saturating_sub(first_ms));
        let interval_ms = self.period.interval_ms();
        passed_ms.next_multiple_of(interval_ms).clamp(INTERVALS_MIN * interval_ms, self.period.length_ms())
    }

    fn draw(&self, title: &str, series: [Series; 2], legend: [Option<f64>; 2], when: &str) -> Markup {
        let values = self.points.iter().flat_map(|point| series.iter().filter_map(|(_, value)| value(point)));
        let top = round_up(values.fold(1.0, f64::max));
        let span_ms = self.span_ms();
        let is_whole = span_ms == self.period.length_ms();
        let span = if is_whole { self.period.in_words().to_owned() } else { duration(span_ms / 1000) };
        let width = format!("{:.1}", SIZE * self.period.interval_ms() as f64 / span_ms as f64);
        html! {
            figure.chart.panel {
                figcaption {
                    h2 { (title) }
                    @for (((label, _), value), class) in series.iter().zip(legend).zip(["first", "second"]) {
                        p.legend.(class) { strong { (figure(value)) } span { (label) " " (when) } }
                    }
                }
                div.plot {
                    span.scale { (figure(Some(top))) }
                    @if self.points.is_empty() { span.waiting { "Measuring…" } }
                    (drawing(&format!("{title}, last {span}"), &html! {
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
                    span { (time_of_day(self.now_ms.saturating_sub(span_ms))) " UTC" }
                    span { "last " (span) }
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
        let age = self.now_ms.saturating_sub(at_ms) as f64 / self.span_ms() as f64;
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

#[cfg(test)]
mod tests {
    use slipring_dynamo::history::intervals::Point;

    use super::{Charts, Period, PointRow, Series};

    const SERIES: [Series; 2] = [("rejected", |it| Some(it.rejected_per_s)), ("failed", |it| Some(it.failed_per_s))];

    fn drawn(first_ms: u64, now_ms: u64) -> String {
        let points = [PointRow::new(first_ms, &Point::default())];
        let charts = Charts { points: &points, events: &[], period: Period::Hour, now_ms };
        charts.chart_with_totals("Errors", SERIES, [0, 2]).into_string()
    }

    #[test]
    fn the_axis_spans_the_time_that_has_passed() {
        let young = drawn(0, 200_000);
        assert!(young.contains("last 3 min 20 s") && young.contains(r#"<rect x="0.0" width="100.0""#), "{young}");
        assert!(drawn(0, 3_600_000).contains("last hour"));
    }

    #[test]
    fn the_legend_counts_errors_that_are_over() {
        assert!(drawn(0, 200_000).contains("<strong>2</strong><span>failed in total</span>"));
    }
}
