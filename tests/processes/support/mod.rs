//! The harness: clusters of real processes, their clients, and the faults that tests inject.

pub mod cluster;
pub mod dynamodb;
pub mod fault_proxy;
pub mod haproxy;
pub mod history;
pub mod hostile;
pub mod http_client;
pub mod machine;
pub mod orders;
pub mod pages;
#[cfg(target_os = "linux")]
pub mod preload;
pub mod python;
pub mod receiver;
pub mod zones;

/// Runs a future to its end on this thread.
pub fn block_on<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime").block_on(work)
}
