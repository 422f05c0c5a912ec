//! Finds the settings that were meant to have an effect, and have none.

use super::{Config, TlsMode, keys};

const DISK_KEYS: [&str; 4] =
    ["storage.durability", "storage.sync_interval_ms", "storage.reader_threads", "storage.reserve_bytes"];

const TLS_KEYS: [&str; 2] = ["tls.key_file", "tls.ca_file"];

/// Returns a warning for each changed setting that such a node does not use as it was meant.
pub fn settings(config: &Config, is_in_memory: bool) -> Vec<String> {
    let has_tls = config.tls.bridge != TlsMode::Off || config.tls.http != TlsMode::Off;
    let mut warnings = Vec::new();
    for key in keys() {
        let circumstance = match key.path {
            path if is_in_memory && DISK_KEYS.contains(&path) => "with --in-memory",
            path if !has_tls && TLS_KEYS.contains(&path) => "without tls.bridge or tls.http",
            _ => continue,
        };
        if key.read(config) != key.default_setting() {
            warnings.push(format!("{} has no effect {circumstance}", key.path));
        }
    }
    warnings.extend(super::home::warnings(config));
    warnings
}
