//! Serves a running job's status to Prometheus.

use std::io;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::registry::Registry;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use super::status::{Stage, Status, TableStatus};

const SCRAPES_MAX: usize = 16;
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(5);
const REQUEST_BYTES_MAX: u64 = 16 << 10;

/// The name, the help and the value of a figure of each table.
type Figure<T> = (&'static str, &'static str, fn(&TableStatus) -> T);

const COUNTERS: [Figure<u64>; 5] = [
    ("copied_items", "Items that the first copy has written", |table| table.counts.copied),
    ("changes", "Records of the stream that have been applied", |table| table.counts.changes),
    ("repaired_items", "Items that repairs have found different", |table| table.counts.repaired),
    ("saved_items", "Items of the target that were saved before they were replaced", |table| table.counts.saved),
    ("gaps", "How often the stream was trimmed before it was read", |table| table.counts.gaps),
];

const GAUGES: [Figure<Option<f64>>; 3] = [
    ("delay_seconds", "How far the target may be behind", |table| Some(table.delay_ms? as f64 / 1_000.0)),
    ("refused_items", "Items that the target refuses", |table| Some(table.refused.len() as f64)),
    ("following", "1 unless a copy or a repair is under way", |table| {
        Some(u8::from(table.stage == Stage::Following).into())
    }),
];

/// Answers every request with the metrics. It never returns.
pub async fn serve_metrics(listener: TcpListener, status: &dyn Fn() -> Status) {
    let connections = stream::repeat(()).then(|()| listener.accept());
    let serve = async |accepted: io::Result<(TcpStream, _)>| match accepted {
        Ok((connection, _)) => drop(timeout(SCRAPE_TIMEOUT, answer(connection, status)).await),
        // The process may be out of files.
        Err(_) => sleep(SCRAPE_TIMEOUT).await,
    };
    connections.for_each_concurrent(SCRAPES_MAX, serve).await;
}

async fn answer(mut connection: TcpStream, status: &dyn Fn() -> Status) -> io::Result<()> {
    let mut head = BufReader::new((&mut connection).take(REQUEST_BYTES_MAX)).lines();
    while head.next_line().await?.is_some_and(|line| !line.is_empty()) {}
    let body = render(&status());
    let kind = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    let head =
        format!("HTTP/1.1 200 OK\r\ncontent-type: {kind}\r\ncontent-length: {}\r\nconnection: close", body.len());
    connection.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).await
}

fn render(status: &Status) -> String {
    let mut registry = Registry::with_prefix("slipring_sync");
    let label = |table: &TableStatus| [("table", table.table.clone())];
    for (name, help, value_of) in COUNTERS {
        let family = Family::<_, Counter>::default();
        for table in &status.tables {
            family.get_or_create(&label(table)).inc_by(value_of(table));
        }
        registry.register(name, help, family);
    }
    for (name, help, value_of) in GAUGES {
        let family = Family::<_, Gauge<f64, std::sync::atomic::AtomicU64>>::default();
        for (table, value) in status.tables.iter().filter_map(|table| Some((table, value_of(table)?))) {
            family.get_or_create(&label(table)).set(value);
        }
        registry.register(name, help, family);
    }
    registry.register("problems", "Operations that keep failing", ConstGauge::new(status.problems.len() as f64));
    let mut text = String::new();
    // Writing to a string cannot fail.
    let _ = encode(&mut text, &registry);
    text
}
