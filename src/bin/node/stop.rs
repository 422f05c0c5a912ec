//! How a node ends when it is told to: without losing a request.
//!
//! ```text
//!   signal ──▶ /health says 503 for limits.stop_notice_ms; all is served
//!          ──▶ no new connections; what is under way is answered;
//!              idle clients get a second to ask once more
//!          ──▶ the same for other nodes
//!          ──▶ the end, after limits.stop_timeout_ms at the latest; at once with a second signal
//! ```

use std::time::Duration;

use actix::Recipient;
use futures_util::future::join_all;
use slipring::config::LimitsSection;
use slipring::http::{Health, Server};
use slipring::messages::cluster::TakeLeave;
use slipring::metrics::Metrics;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

/// A load balancer asks for `/health` more often than that.
const WATCHED: Duration = Duration::from_secs(60);

/// A connection that rests is closed after this time. A client that uses it more often loses
/// nothing.
const REST: Duration = Duration::from_secs(1);

/// The signals that stop a process: SIGTERM, SIGINT (Ctrl-C), and SIGHUP (the terminal is gone)
/// unless it was ignored at the start, as with `nohup`.
pub struct StopSignals {
    terminate: Option<Signal>,
    interrupt: Option<Signal>,
    hang_up: Option<Signal>,
}

impl StopSignals {
    /// Heard from now on, the first and those after it.
    pub fn listen() -> Self {
        let hear = |kind| {
            let heard = signal(kind);
            heard.inspect_err(|error| warn!(%error, "a signal handler could not be installed: that signal will end the process at once")).ok()
        };
        Self {
            terminate: hear(SignalKind::terminate()),
            interrupt: hear(SignalKind::interrupt()),
            hang_up: if ignores_hang_up() { None } else { hear(SignalKind::hangup()) },
        }
    }

    /// Returns when the process is told to stop.
    pub async fn next(&mut self) {
        tokio::select! {
            biased;
            () = one(&mut self.terminate) => {}
            () = one(&mut self.interrupt) => {}
            () = one(&mut self.hang_up) => {}
        }
    }
}

async fn one(signal: &mut Option<Signal>) {
    match signal {
        Some(signal) => drop(signal.recv().await),
        None => std::future::pending().await,
    }
}

/// Whether SIGHUP was ignored when the process began. Where the system does not tell, the signal is
/// left as it is, which is right in both cases.
fn ignores_hang_up() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok());
    ignored.is_none_or(|ignored| ignored & 1 != 0)
}

/// All connections to a node that serves.
pub struct Guests {
    pub health: Health,
    pub http: Server,
    /// The listeners of the bridge.
    pub bridge: Vec<Recipient<TakeLeave>>,
    pub metrics: Metrics,
}

impl Guests {
    /// Takes leave of all of them, within the time that is configured and until another signal
    /// comes.
    pub async fn leave(self, limits: &LimitsSection, signals: &mut StopSignals) {
        let most = Duration::from_millis(limits.stop_timeout_ms);
        // The other half is for what is under way then.
        let notice = Duration::from_millis(limits.stop_notice_ms).min(most / 2);
        info!("stopping after the requests in flight");
        tokio::select! {
            biased;
            () = signals.next() => warn!("told to stop again: abandoning the requests in flight"),
            left = timeout(most, self.take_leave(notice)) => match left {
                Ok(()) => info!("stopped"),
                Err(_) => warn!("requests are still under way after limits.stop_timeout_ms = {}: they are lost", limits.stop_timeout_ms),
            },
        }
    }

    async fn take_leave(&self, notice: Duration) {
        self.health.stopping();
        self.metrics.process.stopping.set(1);
        if self.health.was_asked_within(WATCHED) {
            sleep(notice).await;
        }
        self.http.close();
        tokio::join!(self.leave_http(), self.leave_bridge(false));
        self.leave_bridge(true).await;
    }

    async fn leave_http(&self) {
        // Those that rest are still there then, and so is what takes longer.
        let _ = timeout(REST, self.http.emptied()).await;
        self.http.drain();
        self.http.emptied().await;
    }

    async fn leave_bridge(&self, of_peers: bool) {
        join_all(self.bridge.iter().map(|listener| listener.send(TakeLeave { of_peers }))).await;
    }
}
