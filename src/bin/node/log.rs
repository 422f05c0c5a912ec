//! Sets up the node's log on the standard error, and flushes it when the process ends.

use std::fmt::{self, Debug};
use std::fs::File;
use std::io::{self, IsTerminal as _, Write as _};
use std::os::fd::AsFd as _;
use std::time::Duration;

use slipring_config::{Config, LogFormat};
use slipring_http::RequestLog;
use slipring_metrics::ProcessMetrics;
use slipring_system::AUDIT;
use slipring_system::log_queue::{LogQueue, LogSigns};
use thiserror::Error;
use tracing::field::Field;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::filter::ParseError;
use tracing_subscriber::fmt::format::{Format, Writer};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::layer::{Context, SubscriberExt as _};
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, Layer};

/// How long an exiting process waits for its last lines to be written.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(500);

/// Why the log could not be set up. Nothing was started.
#[derive(Debug, Error)]
pub enum LogError {
    #[error("log.filter: {0}")]
    Filter(#[from] ParseError),
    #[error("the system refused what the log needs: {0}")]
    System(#[from] io::Error),
}

/// The log. Dropping it flushes the pending lines.
pub struct Log(LogQueue);

impl Log {
    /// Starts logging to the standard error. A panic is logged too, before it ends the process.
    pub fn start(config: &Config, is_verbose: bool, metrics: &ProcessMetrics) -> Result<Self, LogError> {
        let mut filter: EnvFilter = config.log.filter.parse()?;
        if is_verbose {
            filter = filter.add_directive(format!("{}=info", RequestLog::TARGET).parse()?);
        }
        // Use a separate descriptor, because a blocked log would otherwise hold the lock of
        // `std::io::stderr`.
        let output = File::from(io::stderr().as_fd().try_clone_to_owned()?);
        let signs = LogSigns { dropped: metrics.log_lines_dropped.clone(), failing: metrics.log_failing.clone() };
        let queue = LogQueue::start(output, signs)?;
        let writer = queue.clone();
        // Use colours only on a terminal. In a file, their escape codes would separate a field's
        // name from its value.
        let log = tracing_subscriber::fmt()
            .with_env_filter(filter)
            .with_writer(move || writer.clone())
            .log_internal_errors(false)
            .with_ansi(io::stderr().is_terminal());
        match config.log.format {
            LogFormat::Json => log.json().finish().with(WithoutCacheAdvice).init(),
            LogFormat::Text => log.event_format(MarkingAudit).finish().with(WithoutCacheAdvice).init(),
        }
        let last = queue.clone();
        std::panic::set_hook(Box::new(move |panic| {
            tracing::error!(%panic, "a defect in the program: the process ends");
            last.flush(FLUSH_TIMEOUT);
        }));
        Ok(Self(queue))
    }
}

impl Drop for Log {
    fn drop(&mut self) {
        self.0.flush(FLUSH_TIMEOUT);
    }
}

/// The text format, in which only the lines of the audit log show their target.
struct MarkingAudit;

impl<S, N> FormatEvent<S, N> for MarkingAudit
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(&self, context: &FmtContext<'_, S, N>, writer: Writer<'_>, event: &Event<'_>) -> fmt::Result {
        let format = Format::default().with_target(event.metadata().target() == AUDIT);
        format.format_event(context, writer, event)
    }
}

/// Drops the storage engine's warning that its cache may be too small for whole filters, which it
/// gives at every restart on a machine with many cores. Our filters are split into small blocks.
struct WithoutCacheAdvice;

impl<S: Subscriber> Layer<S> for WithoutCacheAdvice {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        if *event.metadata().level() != Level::WARN {
            return true;
        }
        let mut is_advice = false;
        event.record(&mut |field: &Field, value: &dyn Debug| {
            is_advice |= field.name() == "message" && format!("{value:?}").starts_with("Cache shard capacity");
        });
        !is_advice
    }
}

/// Prints a line to the standard error before the log exists. A failure is ignored, because it
/// could only be reported there.
pub fn complain(line: &str) {
    let _ = writeln!(io::stderr(), "{line}");
}

/// Prints text to the standard output. Errors are ignored, because a reader such as `head` may
/// close the pipe early.
pub fn show(text: &str) {
    let mut output = io::stdout().lock();
    let _ = output.write_all(text.as_bytes()).and_then(|()| output.flush());
}
