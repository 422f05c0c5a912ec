//! Measures the load and balances it.

pub mod load_balancer;
pub mod load_monitor;
