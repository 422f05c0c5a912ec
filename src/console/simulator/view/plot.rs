//! One panel of an experiment's chart. The lines are SVG that stretches, and the labels are HTML,
//! so that they stay readable on a phone.

use maud::{Markup, html};

use crate::chart::{Panel, number};

/// The width and the height of the drawing.
const SIZE: f64 = 1000.0;

/// The stylesheet has this many colours. Further lines are dashed.
const COLOURS: usize = 8;

/// An axis from `first` to `last` steps, with a tick at each step.
#[derive(Debug)]
struct Axis {
    first: i64,
    last: i64,
    step: f64,
}

impl Axis {
    /// A linear axis includes zero. A logarithmic one has its ticks at the powers of ten.
    fn around(values: impl Iterator<Item = f64>, is_logarithm: bool) -> Self {
        let empty = if is_logarithm { (f64::MAX, f64::MIN) } else { (0.0, 0.0) };
        let bounds = values.fold(empty, |(least, most), value| (value.min(least), value.max(most)));
        let (least, most) = if bounds.0 < bounds.1 { bounds } else { (0.0, bounds.1.max(1.0)) };
        let rough = (most - least) / 5.0;
        let power = 10_f64.powf(rough.log10().floor());
        let step = [1.0, 2.0, 5.0].map(|times| times * power).into_iter().find(|step| *step >= rough);
        let step = step.unwrap_or(10.0 * power).max(if is_logarithm { 1.0 } else { 0.01 });
        Self { first: (least / step).floor() as i64, last: (most / step).ceil() as i64, step }
    }

    fn position(&self, value: f64) -> f64 {
        SIZE * (value / self.step - self.first as f64) / self.last.saturating_sub(self.first).max(1) as f64
    }

    fn ticks(&self) -> impl DoubleEndedIterator<Item = f64> {
        // The points of earlier runs come from the browser, and may be absurd.
        (self.first..=self.last.min(self.first.saturating_add(10))).map(|at| at as f64 * self.step)
    }
}

pub(super) fn plot(panel: &Panel) -> Markup {
    let points = || panel.lines.iter().flat_map(|line| &line.points);
    let x_axis = Axis::around(points().map(|point| point.0), panel.x_is_logarithm);
    let y_axis = Axis::around(points().map(|point| point.1), false);
    let place = |(x, y): &(f64, f64)| format!("{:.1} {:.1}", x_axis.position(*x), SIZE - y_axis.position(*y));
    let x_text = |x: f64| number(if panel.x_is_logarithm { 10_f64.powf(x) } else { x });
    let class = |at: usize| format!("node-{}{}", at % COLOURS, if at / COLOURS % 2 == 1 { " dashed" } else { "" });
    let lines = || panel.lines.iter().enumerate().filter(|(_, line)| !line.points.is_empty());
    html! {
        figure.figure {
            figcaption { h3 { (panel.title) } span.note { (panel.y_label) } }
            div.y-ticks aria-hidden="true" { @for y in y_axis.ticks().rev() { span { (number(y)) } } }
            svg viewBox="0 0 1000 1000" preserveAspectRatio="none" role="img"
                aria-label={ (panel.title) ": " (panel.y_label) " against " (panel.x_label) } {
                @for y in y_axis.ticks() { path.rule d={ "M0 " (SIZE - y_axis.position(y)) "H1000" } {} }
                @for x in x_axis.ticks() { path.rule d={ "M" (x_axis.position(x)) " 0V1000" } {} }
                @for (at, line) in lines() { g class=(class(at)) {
                    path.line d={ "M" (line.points.iter().map(place).collect::<Vec<_>>().join("L")) } {
                        title { (line.name) }
                    }
                    @for point in line.points.iter().filter(|_| panel.marks) {
                        path.point d={ "M" (place(point)) "h0" } {
                            title { (line.name) ": " (number(point.1)) " at " (x_text(point.0)) }
                        }
                    }
                } }
            }
            div.x-ticks aria-hidden="true" { @for x in x_axis.ticks() { span { (x_text(x)) } } }
            p.note { (panel.x_label) }
            ul.lines { @for (at, line) in lines() { li class=(class(at)) { bdi { (line.name) } } } }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{Axis, SIZE};

    proptest! {
        #[test]
        fn an_axis_holds_its_values_with_few_ticks(
            values in prop::collection::vec(0.0_f64..1e7, 0..9),
            is_logarithm: bool,
        ) {
            let axis = Axis::around(values.iter().copied(), is_logarithm);
            prop_assert!((2..=8).contains(&axis.ticks().count()), "{axis:?}");
            prop_assert!(values.iter().all(|value| (-0.001..SIZE + 0.001).contains(&axis.position(*value))), "{axis:?}");
        }
    }
}
