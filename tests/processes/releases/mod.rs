//! The data and the nodes of earlier releases work with this one.

#[cfg(target_os = "linux")]
mod data;
mod rolling_upgrade;
