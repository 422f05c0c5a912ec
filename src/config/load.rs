//! Loads a [`Config`] from a file and the environment, key by key, and collects every problem.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::path::Path;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::dialect::Dialect;
use super::file_text::{self, lookalike};
use super::near_misses::is_service_link;
use super::nearest::{key_suggestion, section_suggestion, variable_suggestion};
use super::relations::{self, Origins};
use super::{Config, ConfigError, ENVIRONMENT_PREFIX, Fault, Key, Origin, Problem, SECTIONS, Section, Setting, keys};

/// The longest part of a value that a problem quotes.
const QUOTE_MAX_CHARS: usize = 80;

/// The keys that the last release had and this one lacks, each with its variable. They are skipped,
/// so that an upgrade needs no change of the configuration.
const RETIRED: [(&str, &str); 1] = [("bridge.accept_old_clients", "SLIPRING__BRIDGE__ACCEPT_OLD_CLIENTS")];

/// A configuration that is being loaded.
#[derive(Default)]
pub(super) struct Loading {
    pub(super) config: Config,
    /// Where each key that was accepted comes from; later sources replace earlier ones.
    pub(super) origins: Origins,
    /// Whether the node keeps nothing.
    pub(super) is_in_memory: bool,
    /// Keys that were given an invalid value.
    broken: Vec<&'static str>,
    problems: Vec<Problem>,
    /// The file could not be read or parsed, so some intended settings may be missing.
    incomplete: bool,
}

/// A TOML file, which the parser's spans point into.
pub struct Document<'a> {
    /// The path as the user gave it.
    pub path: &'a Path,
    pub text: &'a str,
}

impl<'a> Document<'a> {
    /// Parses the file, or returns its syntax errors.
    pub fn parse(&self) -> Result<DeTable<'a>, Vec<Problem>> {
        let (table, errors) = DeTable::parse_recoverable(self.text);
        if errors.is_empty() {
            return Ok(table.into_inner());
        }
        // Report only the syntax errors, because the table that the parser recovers after an error
        // is unreliable.
        let mut problems: Vec<Problem> = Vec::new();
        for error in &errors {
            let offset = error.span().map_or(0, |span| span.start);
            let origin = Some(self.origin(offset));
            // One mistake can cause several errors on its line, and the first is the most accurate.
            if problems.last().is_some_and(|last| last.origin == origin) {
                continue;
            }
            let reason = self.line_at(offset).and_then(lookalike).unwrap_or_else(|| error.message().to_owned());
            problems.push(Problem { origin, fault: Fault::Malformed { reason } });
        }
        Err(problems)
    }

    /// Returns the text of the line that contains the byte at `offset`.
    fn line_at(&self, offset: usize) -> Option<&'a str> {
        let begin = self.text.get(..offset)?.rfind('\n').map_or(0, |end| end + 1);
        self.text[begin..].lines().next()
    }

    /// Returns the file and line of the byte at `offset`.
    pub fn origin(&self, offset: usize) -> Origin {
        let before = self.text.as_bytes().iter().take(offset);
        Origin::Line { path: self.path.to_owned(), line: 1 + before.filter(|byte| **byte == b'\n').count() }
    }

    /// Returns the value as it is written, shortened for a message.
    pub fn quote(&self, value: &Spanned<DeValue<'_>>) -> String {
        match value.get_ref() {
            // The span of a [section] is its header.
            DeValue::Table(_) => "{...}".to_owned(),
            _ => shorten(self.text.get(value.span()).unwrap_or_default()),
        }
    }
}

impl Loading {
    pub(super) fn read_file(&mut self, path: &Path) {
        match file_text::read(path) {
            Ok(text) => self.read_document(&Document { path, text: &text }),
            Err(reason) => {
                self.incomplete = true;
                let path = path.to_owned();
                self.report(Origin::File { path }, Fault::Unreadable { reason });
            }
        }
    }

    fn read_document(&mut self, document: &Document<'_>) {
        match document.parse() {
            Ok(table) => {
                for (name, value) in &table {
                    self.read_top_level(document, name, value);
                }
            }
            Err(problems) => {
                self.incomplete = true;
                self.problems.extend(problems);
            }
        }
    }

    fn read_top_level(&mut self, document: &Document<'_>, name: &Spanned<Cow<'_, str>>, value: &Spanned<DeValue<'_>>) {
        let origin = document.origin(name.span().start);
        let section = SECTIONS.iter().find(|s| s.name == name.get_ref().as_ref());
        match (section, value.get_ref()) {
            (Some(section), DeValue::Table(table)) => self.read_section(document, section, table),
            (Some(section), _) => {
                let value = document.quote(value);
                let section = section.name;
                self.report(origin, Fault::NotASection { section, value });
            }
            (None, DeValue::Table(_)) => {
                let section = shorten(name.get_ref());
                let suggestion = section_suggestion(&section);
                self.report(origin, Fault::UnknownSection { section, suggestion });
            }
            (None, _) => {
                let key = shorten(name.get_ref());
                let suggestion = key_suggestion(None, &key);
                self.report(origin, Fault::UnknownKey { key, suggestion });
            }
        }
    }

    fn read_section(&mut self, document: &Document<'_>, section: &Section, table: &DeTable<'_>) {
        for (name, value) in table {
            let origin = document.origin(name.span().start);
            match section.keys.iter().find(|k| k.name == name.get_ref().as_ref()) {
                Some(key) => self.accept(key, origin, value.get_ref(), document.quote(value)),
                None => {
                    let name = shorten(name.get_ref());
                    let suggestion = key_suggestion(Some(section.name), &name);
                    let key = format!("{}.{name}", section.name);
                    if RETIRED.iter().all(|(retired, _)| *retired != key) {
                        self.report(origin, Fault::UnknownKey { key, suggestion });
                    }
                }
            }
        }
    }

    pub(super) fn read_environment(&mut self, env: &BTreeMap<String, String>) {
        let ours =
            |(name, text): &(&String, &String)| name.starts_with(ENVIRONMENT_PREFIX) && !is_service_link(name, text);
        for (variable, text) in env.iter().filter(ours) {
            let origin = Origin::Environment { variable: variable.clone() };
            if text.contains(char::REPLACEMENT_CHARACTER) {
                // Refuse the variable, because a path with a replaced byte would name another
                // folder.
                self.report(origin, Fault::Unreadable { reason: "it is not UTF-8".to_owned() });
                continue;
            }
            match keys().find(|key| key.variable() == *variable) {
                Some(key) => {
                    let (value, quoted) = read_variable(key, text);
                    self.accept(key, origin, &value, quoted);
                }
                None if RETIRED.iter().any(|(_, retired)| retired == variable) => {}
                None => {
                    let suggestion = variable_suggestion(variable);
                    self.report(origin, Fault::UnknownVariable { suggestion });
                }
            }
        }
        if let Some(home) = env.get("HOME").filter(|home| !home.is_empty()) {
            super::home::expand(&mut self.config, Path::new(home));
        }
    }

    /// Sets `key` to `value`, or reports why the value is invalid. `quoted` is the text for the
    /// report.
    fn accept(&mut self, key: &'static Key, origin: Origin, value: &DeValue<'_>, quoted: String) {
        let fault = match Setting::from_toml(value) {
            None => Some(key.wrong_type(quoted)),
            Some(setting) => key.fault(&setting, quoted.clone()).or_else(|| {
                let written = key.write(&mut self.config, &setting);
                (!written).then(|| key.not_allowed(quoted))
            }),
        };
        match fault {
            None => {
                self.origins.insert(key.path, origin);
            }
            Some(fault) => {
                self.broken.push(key.path);
                self.report(origin, fault);
            }
        }
    }

    pub(super) fn report(&mut self, origin: Origin, fault: Fault) {
        self.problems.push(Problem { origin: Some(origin), fault });
    }

    /// The configuration, if nothing is wrong with it.
    pub(super) fn finish(mut self) -> Result<Config, ConfigError> {
        if !self.origins.contains_key("garbage.walk_interval_s") {
            self.config.garbage.walk_interval_s = Dialect::of(&self.config).walk_interval_s();
        }
        if !self.incomplete {
            let origins = Some(&self.origins);
            let violations = relations::violations(&self.config, origins, &self.broken);
            self.problems.extend(violations);
        }
        for (key, fault) in super::home::faults(&self.config) {
            self.problems.push(Problem { origin: self.origins.get(key).cloned(), fault });
        }
        if self.config.has_backups_in_memory() && !self.is_in_memory {
            let origin = self.origins.get("backup.directory").cloned();
            self.problems.push(Problem { origin, fault: Fault::BackupsInMemory });
        }
        self.problems.sort_by(|a, b| a.origin.cmp(&b.origin));
        ConfigError::unless_empty(self.problems).map(|()| self.config)
    }
}

/// Parses a variable as a TOML value, and also returns the text to quote in a problem. Text that is
/// not valid TOML becomes a string. So does a number or boolean for a key that takes a string,
/// because a zone may be called `1`.
fn read_variable<'a>(key: &Key, text: &'a str) -> (DeValue<'a>, String) {
    match DeValue::parse(text) {
        Ok(value) if !key.rule.takes_text() || value.get_ref().is_str() => (value.into_inner(), shorten(text.trim())),
        _ => {
            let quoted = shorten(&Setting::Text(text.to_owned()).to_string());
            (DeValue::String(Cow::Borrowed(text)), quoted)
        }
    }
}

/// `text` on one line, without control characters, and not too long.
fn shorten(text: &str) -> String {
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let line = line.replace(char::is_control, "?");
    match line.char_indices().nth(QUOTE_MAX_CHARS) {
        Some((end, _)) => format!("{}...", &line[..end]),
        None => line,
    }
}
