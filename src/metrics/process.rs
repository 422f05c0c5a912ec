//! Metrics of the process itself: its log, its open files, and the HTTP connections and requests
//! that it refuses.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use slipring_messages::health::{Warning, WarningCode};

use super::registry::Registry;

/// The percentage of the open file limit from which the operator is warned.
const OPEN_FILES_WARNING_PERCENT: i64 = 90;

/// Metrics that show when the process is short of system resources.
#[derive(Clone, Debug)]
pub struct ProcessMetrics {
    /// Log lines that were never written, because the log was full, closed or not read.
    pub log_lines_dropped: Counter,
    /// 1 while log lines are dropped.
    pub log_failing: Gauge,
    /// Files that are open now, connections included.
    pub open_files: Gauge,
    /// The limit on open files.
    pub open_files_max: Gauge,
    /// How many more open files `limits.connections` needs on both listeners.
    pub open_files_missing: Gauge,
    /// The HTTP connections that are open now.
    pub http_connections: Gauge,
    /// The limit on HTTP connections. Further ones are refused.
    pub http_connections_max: Gauge,
    /// HTTP connections that were refused because of that limit.
    pub http_refused_connections: Counter,
    /// Requests that were refused because of their origin or host name.
    pub http_refused_pages: Counter,
    /// 1 from the signal that stops the node until it has ended.
    pub stopping: Gauge,
    /// The databases of an in-memory node besides its main one.
    pub separate_databases: Gauge,
}

impl ProcessMetrics {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let counter = |registry: &mut Registry, name: &str, help: &str| {
            let counter = Counter::default();
            registry.register(name, help, counter.clone());
            counter
        };
        let gauge = |registry: &mut Registry, name: &str, help: &str| {
            let gauge = Gauge::default();
            registry.register(name, help, gauge.clone());
            gauge
        };
        Self {
            log_lines_dropped: counter(registry, "log_lines_dropped", "Log lines that could not be written"),
            log_failing: gauge(registry, "log_failing", "1 while log lines are dropped"),
            open_files: gauge(registry, "open_files", "Open file descriptors, including connections"),
            open_files_max: gauge(registry, "open_files_max", "The limit on open file descriptors"),
            open_files_missing: gauge(
                registry,
                "open_files_missing",
                "How far the limit on open files is below what limits.connections needs",
            ),
            http_connections: gauge(registry, "http_connections", "HTTP connections now open"),
            http_connections_max: gauge(registry, "http_connections_max", "The limit on HTTP connections"),
            http_refused_connections: counter(
                registry,
                "http_refused_connections",
                "HTTP connections refused because too many were open",
            ),
            http_refused_pages: counter(
                registry,
                "http_refused_pages",
                "Requests refused for their Origin or Host header",
            ),
            stopping: gauge(registry, "stopping", "1 while the node is shutting down"),
            separate_databases: gauge(
                registry,
                "separate_databases",
                "Databases of an in-memory node besides its first",
            ),
        }
    }

    /// What an operator should look at, one sentence each.
    pub fn warnings(&self) -> Vec<String> {
        self.coded_warnings().into_iter().map(|warning| warning.message).collect()
    }

    pub fn coded_warnings(&self) -> Vec<Warning> {
        let (open, max, missing) = (self.open_files.get(), self.open_files_max.get(), self.open_files_missing.get());
        let mut warnings = Vec::new();
        if self.stopping.get() > 0 {
            warnings.push(WarningCode::Stopping.says("this node is stopping after its running requests"));
        }
        if missing > 0 {
            warnings.push(WarningCode::OpenFiles.says(format!(
                "this process may have {max} files open, {missing} too few for limits.connections: HTTP takes {} connections; \
                 raise the limit (LimitNOFILE of systemd, `ulimit -Hn`)",
                self.http_connections_max.get()
            )));
        }
        if max > 0 && open.saturating_mul(100) >= max.saturating_mul(OPEN_FILES_WARNING_PERCENT) {
            warnings.push(WarningCode::OpenFiles.says(format!("{open} of {max} allowed files are open")));
        }
        if self.log_failing.get() > 0 {
            let dropped = self.log_lines_dropped.get();
            warnings.push(WarningCode::LogFailing.says(format!(
                "the log cannot be written, or is not read: {dropped} line(s) were dropped since the start"
            )));
        }
        warnings
    }
}

#[cfg(test)]
mod tests {
    use crate::Metrics;

    #[test]
    fn warnings_appear_only_for_resources_that_are_short() {
        let process = Metrics::new().process.clone();
        process.open_files.set(100);
        process.open_files_max.set(1024);
        process.log_lines_dropped.inc_by(7);
        assert!(process.warnings().is_empty(), "{:?}", process.warnings());
        process.log_failing.set(1);
        assert!(process.warnings()[0].contains("7 line(s)"), "{:?}", process.warnings());
        process.open_files_missing.set(1458);
        process.http_connections_max.set(392);
        process.open_files.set(922);
        process.stopping.set(1);
        let told = process.warnings();
        assert!(told.len() == 4 && told[1].contains("1024 files open, 1458 too few"), "{told:?}");
        assert!(told[2].starts_with("922 of 1024 allowed files"), "{told:?}");
    }
}
