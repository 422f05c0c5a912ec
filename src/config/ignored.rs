//! Finds the variables and settings that were meant to have an effect, and have none.
//!
//! Other software sets variables that begin with `SLIPRING_` too, such as Kubernetes for a service
//! of that name. So only a name that resembles a flag or a setting counts, and never as an error.

use std::collections::BTreeMap;

use super::{Config, ENVIRONMENT_PREFIX, Key, SECTIONS, TlsMode, environment, keys};

/// A name that is more edits away from a setting is not a misspelling of it.
const EDITS_MAX: usize = 2;

const DISK_KEYS: [&str; 4] =
    ["storage.durability", "storage.sync_interval_ms", "storage.reader_threads", "storage.reserve_bytes"];

const TLS_KEYS: [&str; 2] = ["tls.key_file", "tls.ca_file"];

/// Returns a warning for each variable of this process that was meant as a flag of `program`.
pub fn variables_for_flags(program: &clap::Command) -> Vec<String> {
    let arguments = Vec::from_iter(std::env::args_os().map(|word| word.to_string_lossy().into_owned()));
    warnings(&environment(), |variable, name| advice_on_flag(program, &arguments, variable, name))
}

/// Returns a warning for each variable that was meant as a setting, and is not written as one.
pub fn variables_for_settings(env: &BTreeMap<String, String>) -> Vec<String> {
    warnings(env, |variable, name| advice_on_setting(name).filter(|_| !variable.starts_with(ENVIRONMENT_PREFIX)))
}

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

/// `advise` gets each variable with its plain name, such as `http_listen`.
fn warnings(env: &BTreeMap<String, String>, advise: impl Fn(&str, &str) -> Option<String>) -> Vec<String> {
    let mut warnings = Vec::new();
    for (variable, value) in env {
        if is_service_link(variable, value) {
            continue;
        }
        let plain = variable.to_lowercase().replace("__", "_");
        let Some(name) = plain.strip_prefix("slipring_") else { continue };
        if let Some(advice) = advise(variable, name) {
            warnings.push(format!("{} has no effect: {advice}", variable.escape_debug()));
        }
    }
    warnings
}

/// Kubernetes gives each pod the addresses of all services of its namespace.
fn is_service_link(variable: &str, value: &str) -> bool {
    value.starts_with("tcp://") || variable.contains("_SERVICE_") || variable.contains("_TCP_")
}

fn advice_on_flag(program: &clap::Command, arguments: &[String], variable: &str, name: &str) -> Option<String> {
    let name = name.replace('_', "-");
    let own_prefix = format!("{}-", program.get_name().trim_start_matches("slipring-"));
    let long = name.strip_prefix(own_prefix.as_str()).unwrap_or(&name);
    let flag = program.get_arguments().find(|flag| flag.get_long() == Some(long))?;
    // A script may pass its own variable on, as in `--port $SLIPRING_PORT`.
    if arguments.iter().any(|word| word.trim_start_matches('-').split('=').next() == Some(long)) {
        return None;
    }
    match flag.get_env() {
        Some(known) if known == variable => None,
        Some(known) => Some(format!("did you mean {}?", known.to_string_lossy())),
        None => Some(format!("use the flag --{long}")),
    }
}

fn advice_on_setting(name: &str) -> Option<String> {
    let edits = |key: &&Key| strsim::damerau_levenshtein(name, &key.path.replace('.', "_"));
    let misspelt = keys().filter(|key| edits(key) <= EDITS_MAX).min_by_key(edits);
    // An application may use a single word, such as `url`, for its own purposes.
    let without_section = keys().find(|key| key.name == name && (key.section == "node" || name.contains('_')));
    if let Some(key) = misspelt.or(without_section) {
        return Some(format!("did you mean {}?", key.variable()));
    }
    let (first_word, _) = name.split_once('_')?;
    let names_section = SECTIONS.iter().any(|section| section.name == first_word);
    names_section.then(|| "write a setting as SLIPRING__SECTION__KEY; `slipring-node --check` lists them".to_owned())
}

#[cfg(test)]
mod tests {
    use super::{keys, variables_for_settings};

    fn warnings(variable: &str, value: &str) -> Vec<String> {
        variables_for_settings(&[(variable.to_owned(), value.to_owned())].into())
    }

    #[test]
    fn every_setting_is_recognized_with_single_underscores_and_in_lower_case() {
        for right in keys().map(|key| key.variable()) {
            assert!(warnings(&right, "1").is_empty());
            for wrong in [right.replace("__", "_"), right.replacen("__", "_", 1), right.to_lowercase()] {
                assert_eq!(warnings(&wrong, "1"), [format!("{wrong} has no effect: did you mean {right}?")]);
            }
        }
    }
}
