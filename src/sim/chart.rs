//! Draws line charts of measurements and experiments as SVG.
//!
//! ```text
//!   Chart { panels { lines { points } } } ─▶ SVG
//! ```

use std::ops::Range;

use plotters::chart::ChartBuilder;
pub use plotters::chart::SeriesLabelPosition;
use plotters::coord::Shift;
use plotters::drawing::{DrawingArea, IntoDrawingArea as _};
use plotters::element::{Circle, PathElement};
use plotters::prelude::SVGBackend;
use plotters::series::LineSeries;
use plotters::style::{BLACK, Color as _, RGBColor, WHITE};
use serde::{Deserialize, Serialize};

/// Size of one panel, in pixels.
const PANEL: (u32, u32) = (480, 400);

/// The line colours, in order of use. Colour-blind readers can tell them apart.
const COLOURS: [RGBColor; 7] = [
    RGBColor(0, 114, 178),
    RGBColor(213, 94, 0),
    RGBColor(0, 158, 115),
    RGBColor(204, 121, 167),
    RGBColor(86, 180, 233),
    RGBColor(230, 159, 0),
    RGBColor(90, 90, 90),
];

/// The figure could not be drawn. Its numbers are still in the table and in the JSON.
#[derive(Debug, thiserror::Error)]
#[error("the figure could not be drawn: {0}")]
pub struct DrawingError(String);

type Area<'a> = DrawingArea<SVGBackend<'a>, Shift>;

fn failed(error: impl ToString) -> DrawingError {
    DrawingError(error.to_string())
}

/// Panels under a title.
pub struct Chart {
    pub title: String,
    /// Drawn side by side.
    pub panels: Vec<Panel>,
}

/// One coordinate system.
#[derive(Clone, Serialize, Deserialize)]
pub struct Panel {
    pub title: String,
    pub x_label: String,
    pub y_label: String,
    /// The x values of the points are base-10 logarithms.
    pub x_is_logarithm: bool,
    /// Whether to mark the points, to show that nothing was measured between them.
    pub marks: bool,
    /// The position of the legend.
    #[serde(skip, default = "upper_right")]
    pub names_at: SeriesLabelPosition,
    pub lines: Vec<Line>,
}

fn upper_right() -> SeriesLabelPosition {
    SeriesLabelPosition::UpperRight
}

/// A line with its name.
#[derive(Clone, Serialize, Deserialize)]
pub struct Line {
    pub name: String,
    /// The points, from left to right.
    pub points: Vec<(f64, f64)>,
}

impl Chart {
    /// Renders the chart. Labels stay text instead of becoming paths.
    pub fn to_svg(&self) -> Result<String, DrawingError> {
        let mut svg = String::new();
        {
            let count = self.panels.len().max(1);
            let width = PANEL.0 * u32::try_from(count).unwrap_or(1);
            let area = SVGBackend::with_string(&mut svg, (width, PANEL.1)).into_drawing_area();
            area.fill(&WHITE).map_err(failed)?;
            let area = area.titled(&self.title, ("sans-serif", 18)).map_err(failed)?;
            for (panel, place) in self.panels.iter().zip(area.split_evenly((1, count))) {
                panel.draw(&place)?;
            }
            area.present().map_err(failed)?;
        }
        Ok(svg)
    }
}

impl Panel {
    fn draw(&self, area: &Area<'_>) -> Result<(), DrawingError> {
        let mut chart = ChartBuilder::on(area)
            .caption(&self.title, ("sans-serif", 15))
            .margin(10)
            .x_label_area_size(40)
            .y_label_area_size(60)
            .build_cartesian_2d(self.range(|point| point.0, self.x_is_logarithm), self.range(|point| point.1, false))
            .map_err(failed)?;
        let x_text = |x: &f64| number(if self.x_is_logarithm { 10_f64.powf(*x) } else { *x });
        chart
            .configure_mesh()
            .light_line_style(WHITE)
            .x_desc(&self.x_label)
            .y_desc(&self.y_label)
            .x_label_formatter(&x_text)
            .y_label_formatter(&|y| number(*y))
            .draw()
            .map_err(failed)?;
        for (line, colour) in self.lines.iter().zip(COLOURS.iter().cycle()) {
            let sample = |(x, y)| PathElement::new(vec![(x, y), (x + 16, y)], colour.stroke_width(2));
            let drawn = LineSeries::new(line.points.iter().copied(), colour.stroke_width(2));
            chart.draw_series(drawn).map_err(failed)?.label(&line.name).legend(sample);
            let marks = line.points.iter().filter(|_| self.marks).map(|point| Circle::new(*point, 3, colour.filled()));
            chart.draw_series(marks).map_err(failed)?;
        }
        let labels = &mut chart.configure_series_labels();
        labels
            .position(self.names_at.clone())
            .background_style(WHITE.mix(0.8))
            .border_style(BLACK.mix(0.3))
            .draw()
            .map_err(failed)
    }

    /// Returns an axis range from 0, or from the minimum, to slightly above the maximum.
    fn range(&self, part: impl Fn(&(f64, f64)) -> f64, from_least: bool) -> Range<f64> {
        let all = || self.lines.iter().flat_map(|line| &line.points).map(&part);
        let least = all().fold(f64::INFINITY, f64::min);
        let least = if from_least && least.is_finite() { least } else { least.min(0.0) };
        let most = all().fold(least, f64::max);
        let room = if most > least { (most - least) * 0.05 } else { 1.0 };
        least..most + room
    }
}

/// Formats a number with at most two decimals and no trailing zeros.
pub fn number(value: f64) -> String {
    let rounded = (value * 100.0).round() / 100.0;
    format!("{rounded}")
}

/// Groups points with the same name into lines, ordered by their first points.
pub fn lines(points: impl Iterator<Item = (String, (f64, f64))>) -> Vec<Line> {
    let mut lines: Vec<Line> = Vec::new();
    for (name, point) in points {
        match lines.iter_mut().find(|line| line.name == name) {
            Some(line) => line.points.push(point),
            None => lines.push(Line { name, points: vec![point] }),
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::{Chart, Line, Panel, SeriesLabelPosition, lines, number};

    #[test]
    fn points_with_the_same_name_form_one_line() {
        let points = [("a", (1.0, 2.0)), ("b", (1.0, 3.0)), ("a", (2.0, 4.0))];
        let lines = lines(points.into_iter().map(|(name, point)| (name.to_owned(), point)));
        let found: Vec<_> = lines.into_iter().map(|Line { name, points }| (name, points)).collect();
        assert_eq!(found, [("a".to_owned(), vec![(1.0, 2.0), (2.0, 4.0)]), ("b".to_owned(), vec![(1.0, 3.0)])]);
        assert_eq!([number(20.0), number(0.125), number(1e6)], ["20", "0.13", "1000000"]);
    }

    /// Includes charts with no points and with a single point.
    #[test]
    fn every_figure_is_svg_with_its_texts() {
        let panel = |points: Vec<(f64, f64)>| Panel {
            title: "get latency".to_owned(),
            x_label: "ms".to_owned(),
            y_label: "%".to_owned(),
            x_is_logarithm: false,
            marks: true,
            names_at: SeriesLabelPosition::UpperLeft,
            lines: vec![Line { name: "R < 2".to_owned(), points }],
        };
        for panels in [vec![], vec![panel(vec![])], vec![panel(vec![(0.0, 0.0)]), panel(vec![(1.0, 5.0), (2.0, 7.0)])]]
        {
            let count = panels.len();
            let svg = Chart { title: "an experiment".to_owned(), panels }.to_svg().expect("a figure");
            assert!(svg.starts_with("<svg") && svg.trim_end().ends_with("</svg>") && svg.contains("an experiment"));
            assert_eq!(svg.matches("get latency").count(), count);
            assert_eq!(svg.contains("R &lt; 2"), count > 0, "{svg}");
        }
    }
}
