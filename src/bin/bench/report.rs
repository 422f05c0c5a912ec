//! Formats the results of a measurement.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::time::Duration;

use comfy_table::presets::UTF8_FULL_CONDENSED;
use comfy_table::{CellAlignment, Table};
use hdrhistogram::Histogram;
use serde::Serialize;

use super::failure::Failure;
use super::route::Spread;
use super::tally::{Row, Tally};

/// The results for one kind of request.
#[derive(Clone, Debug, Serialize)]
pub struct Line {
    pub operation: String,
    /// Requests that succeeded.
    pub requests: u64,
    /// Successful requests per second.
    pub throughput_per_s: f64,
    /// The median latency.
    pub p50_us: f64,
    pub p99_us: f64,
    pub p999_us: f64,
    pub max_us: f64,
    /// Gets that found no item. They count as successes.
    pub not_found: u64,
    /// The number of retries.
    pub repeated: u64,
    /// Failed requests, by error name.
    pub errors: BTreeMap<String, u64>,
}

/// A measurement.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    /// How the load was spread over the nodes, if that applies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spread: Option<Spread>,
    /// The duration of the measurement.
    pub elapsed_s: f64,
    /// The server's CPU time per request, if it was measured.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server_cpu_us: Option<f64>,
    /// This program's CPU time per request, if it was measured.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub own_cpu_us: Option<f64>,
    /// One line for each kind of request.
    pub operations: Vec<Line>,
}

impl Line {
    /// Summarizes a row that was measured over `elapsed`.
    fn of(operation: &str, row: &Row, elapsed: Duration) -> Self {
        let latency = &row.latency_ns;
        let us = |quantile| micros(latency, quantile);
        Self {
            operation: operation.to_owned(),
            requests: latency.len(),
            throughput_per_s: (latency.len() as f64 / elapsed.as_secs_f64().max(1e-9)).round(),
            p50_us: us(0.5),
            p99_us: us(0.99),
            p999_us: us(0.999),
            max_us: us(1.0),
            not_found: row.not_found,
            repeated: row.repeated,
            errors: row.errors.clone(),
        }
    }

    fn errors_as_text(&self) -> String {
        let mut parts: Vec<String> = self.errors.iter().map(|(name, count)| format!("{name}: {count}")).collect();
        if self.not_found > 0 {
            parts.push(format!("(not found: {})", self.not_found));
        }
        if self.repeated > 0 {
            parts.push(format!("(repeated: {})", self.repeated));
        }
        if parts.is_empty() { "-".to_owned() } else { parts.join(", ") }
    }
}

impl Report {
    /// Summarizes a tally that was measured over `elapsed`.
    pub fn of(tally: &Tally, elapsed: Duration, spread: Option<Spread>) -> Self {
        let operations = tally.rows().map(|(kind, row)| Line::of(kind.name(), row, elapsed)).collect();
        Self { spread, elapsed_s: elapsed.as_secs_f64(), server_cpu_us: None, own_cpu_us: None, operations }
    }

    /// Divides a CPU time by the number of successful requests, in microseconds.
    pub fn cpu_us_per_request(&self, taken: Duration) -> f64 {
        let requests: u64 = self.operations.iter().map(|line| line.requests).sum();
        (taken.as_micros() as f64 / requests.max(1) as f64 * 100.0).round() / 100.0
    }

    fn cpu_as_text(&self) -> String {
        let named = [("server", self.server_cpu_us), ("this program", self.own_cpu_us)];
        let lines = named.iter().filter_map(|(who, us)| Some(format!("\nCPU of {who}: {:.1} µs per request", (*us)?)));
        lines.collect()
    }

    /// Prints the report to the standard output.
    pub fn print(&self, as_json: bool) -> Result<(), Failure> {
        let spread = self.spread.as_ref().map(|spread| format!("{spread}\n")).unwrap_or_default();
        let text =
            if as_json { json(self)? } else { format!("{spread}{}{}", table(&self.operations), self.cpu_as_text()) };
        writeln!(io::stdout(), "{text}").map_err(Failure::io("printing"))
    }
}

/// Formats a value as pretty-printed JSON.
fn json(value: &impl Serialize) -> Result<String, Failure> {
    let bad = |error: serde_json::Error| Failure::Io { doing: "writing JSON".to_owned(), source: error.into() };
    serde_json::to_string_pretty(value).map_err(bad)
}

/// Formats lines as a table.
fn table(lines: &[Line]) -> Table {
    let mut table = Table::new();
    table.load_style(UTF8_FULL_CONDENSED);
    table.set_header(["operation", "requests", "per second", "p50 µs", "p99 µs", "p99.9 µs", "max µs", "errors"]);
    for line in lines {
        table.add_row([
            line.operation.clone(),
            line.requests.to_string(),
            format!("{:.0}", line.throughput_per_s),
            format!("{:.1}", line.p50_us),
            format!("{:.1}", line.p99_us),
            format!("{:.1}", line.p999_us),
            format!("{:.1}", line.max_us),
            line.errors_as_text(),
        ]);
    }
    for column in table.column_iter_mut().skip(1).take(6) {
        column.set_cell_alignment(CellAlignment::Right);
    }
    table
}

fn micros(latency_ns: &Histogram<u64>, quantile: f64) -> f64 {
    let ns = if latency_ns.is_empty() { 0 } else { latency_ns.value_at_quantile(quantile) };
    (ns as f64 / 100.0).round() / 10.0
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::route::{Route, Spread};
    use super::super::tally::{Kind, Tally};
    use super::{Report, json, table};

    fn report() -> Report {
        let mut tally = Tally::default();
        for micros in 1..=100 {
            tally.record(Kind::Get, Duration::from_micros(micros), 1);
        }
        tally.record_error(Kind::Put, "Overloaded".to_owned(), 2);
        let spread = Spread { route: Some(Route::Ring), nodes: 3, connections: 3 };
        Report::of(&tally, Duration::from_secs(2), Some(spread))
    }

    #[test]
    fn units_are_per_second_and_microseconds() {
        let report = report();
        let get = &report.operations[0];
        assert_eq!((get.requests, get.throughput_per_s), (100, 50.0));
        assert!((49.0..52.0).contains(&get.p50_us) && (99.0..101.0).contains(&get.max_us), "{get:?}");
    }

    #[test]
    fn cpu_time_is_reported_per_request() {
        let report = report();
        let server_cpu_us = Some(report.cpu_us_per_request(Duration::from_millis(1)));
        let text = Report { server_cpu_us, ..report }.cpu_as_text();
        assert_eq!(text, "\nCPU of server: 10.0 µs per request");
    }

    #[test]
    fn errors_are_shown_by_kind() {
        let report = report();
        assert!(table(&report.operations).to_string().contains("Overloaded: 2"));
        let read: serde_json::Value = serde_json::from_str(&json(&report).unwrap()).unwrap();
        assert_eq!(read["operations"][1]["errors"]["Overloaded"], 2);
        assert_eq!((&read["spread"]["route"], &read["spread"]["nodes"]), (&"ring".into(), &3.into()));
        assert_eq!(read["operations"][1]["max_us"].as_f64(), Some(0.0));
    }
}
