//! Reads a TOML file key by key, and reports each problem with its file and line.
//!
//! ```text
//!   Reading ── section("cluster") ──▶ Part ── whole("nodes", 1..=128, 3) ──▶ 4
//!      ▲                                │
//!      └── problems ◀── wrong type, out of range; unknown (not read before `finish`)
//! ```
//!
//! A missing or invalid key yields the caller's default. So reading continues, and all problems are
//! reported together.

use std::cell::RefCell;
use std::fmt::Display;
use std::ops::RangeInclusive;
use std::path::Path;

use slipring_config::{ConfigError, Document, Fault, Origin, Problem, Suggestion, nearest};
use toml::Spanned;
use toml::de::{DeArray, DeTable, DeValue};

/// One file, and the problems found in it so far.
pub(super) struct Reading<'a> {
    document: Document<'a>,
    problems: RefCell<Vec<Problem>>,
}

/// A table of the file, which may be absent.
pub(super) struct Part<'a> {
    reading: &'a Reading<'a>,
    /// The table's dotted name. Empty for the top level.
    path: String,
    table: Option<&'a DeTable<'a>>,
    origin: Origin,
    /// The keys that have been read.
    known: RefCell<Vec<&'static str>>,
}

impl<'a> Reading<'a> {
    pub(super) fn new(path: &'a Path, text: &'a str) -> Self {
        Self { document: Document { path, text }, problems: RefCell::default() }
    }

    pub(super) fn parse(&self) -> Result<DeTable<'a>, ConfigError> {
        self.document.parse().map_err(|problems| ConfigError { problems })
    }

    /// Returns the top-level table.
    pub(super) fn whole_file(&'a self, table: &'a DeTable<'a>) -> Part<'a> {
        let origin = Origin::File { path: self.document.path.to_owned() };
        Part { reading: self, path: String::new(), table: Some(table), origin, known: RefCell::default() }
    }

    pub(super) fn report(&self, origin: Origin, fault: Fault) {
        self.problems.borrow_mut().push(Problem { origin: Some(origin), fault });
    }

    /// Returns all problems that were found, if there are any.
    pub(super) fn finish(&self) -> Result<(), ConfigError> {
        let mut problems = self.problems.take();
        problems.sort_by(|a, b| a.origin.cmp(&b.origin));
        // A bad value that several cases inherit is reported only once.
        problems.dedup();
        if problems.is_empty() { Ok(()) } else { Err(ConfigError { problems }) }
    }
}

impl<'a> Part<'a> {
    /// Returns the value of a key and its position.
    fn value(&self, name: &'static str) -> Option<(&'a Spanned<DeValue<'a>>, Origin)> {
        self.known.borrow_mut().push(name);
        let (key, value) = self.table?.get_key_value(name)?;
        Some((value, self.reading.document.origin(key.span().start)))
    }

    /// Returns the position of a key, or that of its table if the key is missing.
    pub(super) fn origin_of(&self, name: &str) -> Origin {
        let key = self.table.and_then(|table| table.get_key_value(name));
        key.map_or_else(|| self.origin.clone(), |(key, _)| self.reading.document.origin(key.span().start))
    }

    pub(super) fn path_of(&self, name: &str) -> String {
        if self.path.is_empty() { name.to_owned() } else { format!("{}.{name}", self.path) }
    }

    /// Converts a key's value with `read`. Returns `otherwise` if the key is missing or invalid.
    fn read<T>(
        &self,
        name: &'static str,
        otherwise: T,
        expected: &'static str,
        allowed: impl Fn() -> String,
        read: impl Fn(&'a DeValue<'a>) -> Result<T, Wrong>,
    ) -> T {
        let Some((value, origin)) = self.value(name) else { return otherwise };
        let (key, quoted) = (self.path_of(name), self.reading.document.quote(value));
        let (value_text, allowed_text) = (quoted, allowed());
        let fault = match read(value.get_ref()) {
            Ok(value) => return value,
            Err(Wrong::Type) => Fault::WrongType { key, value: value_text, expected, allowed: allowed_text },
            Err(Wrong::Range) => Fault::OutOfRange { key, value: value_text, allowed: allowed_text },
            Err(Wrong::Choice) => Fault::NotAllowed { key, value: value_text, allowed: allowed_text },
        };
        self.reading.report(origin, fault);
        otherwise
    }

    /// Reads an integer.
    pub(super) fn whole(&self, name: &'static str, range: RangeInclusive<u64>, otherwise: u64) -> u64 {
        self.read(name, otherwise, "an integer", || between(&range), |value| whole(value, &range))
    }

    /// Reads an integer into a smaller type. Every number of `range` must fit that type.
    pub(super) fn small<T: TryFrom<u64> + Into<u64>>(
        &self,
        name: &'static str,
        range: RangeInclusive<u64>,
        otherwise: T,
    ) -> T {
        let read = |value| whole(value, &range).and_then(|number| T::try_from(number).map_err(|_| Wrong::Range));
        self.read(name, otherwise, "an integer", || between(&range), read)
    }

    pub(super) fn power_of_two(&self, name: &'static str, range: RangeInclusive<u64>, otherwise: u32) -> u32 {
        let read = |value| {
            let number = whole(value, &range)?;
            u32::try_from(number).ok().filter(|number| number.is_power_of_two()).ok_or(Wrong::Range)
        };
        self.read(name, otherwise, "an integer", || format!("a power of two in {}", between(&range)), read)
    }

    /// Reads an integer or a float.
    pub(super) fn number(&self, name: &'static str, range: RangeInclusive<f64>, otherwise: f64) -> f64 {
        self.read(name, otherwise, "a number", || between(&range), |value| number(value, &range))
    }

    pub(super) fn optional_number(&self, name: &'static str, range: RangeInclusive<f64>) -> Option<f64> {
        self.read(name, None, "a number", || between(&range), |value| number(value, &range).map(Some))
    }

    /// Reads a non-empty array of integers.
    pub(super) fn wholes(&self, name: &'static str, range: RangeInclusive<u64>, otherwise: &[u64]) -> Vec<u64> {
        let read = |value: &'a DeValue<'a>| {
            let items: &DeArray<'_> = value.as_array().ok_or(Wrong::Type)?;
            let numbers: Vec<u64> = items.iter().map(|item| whole(item.get_ref(), &range)).collect::<Result<_, _>>()?;
            if numbers.is_empty() { Err(Wrong::Range) } else { Ok(numbers) }
        };
        let allowed = || format!("one or more of {}", between(&range));
        self.read(name, otherwise.to_vec(), "an array of integers", allowed, read)
    }

    /// Reads an array of strings. A missing key yields an empty one.
    pub(super) fn texts(&self, name: &'static str) -> Vec<String> {
        let read = |value: &'a DeValue<'a>| {
            let items: &DeArray<'_> = value.as_array().ok_or(Wrong::Type)?;
            items.iter().map(|item| item.get_ref().as_str().map(str::to_owned).ok_or(Wrong::Type)).collect()
        };
        self.read(name, Vec::new(), "an array of strings", || "any texts".to_owned(), read)
    }

    /// Reads a non-empty string of one line.
    pub(super) fn text(&self, name: &'static str, otherwise: &str) -> String {
        let read = |value: &'a DeValue<'a>| {
            let text = value.as_str().ok_or(Wrong::Type)?;
            let fits = !text.is_empty() && !text.contains(char::is_control);
            if fits { Ok(text.to_owned()) } else { Err(Wrong::Choice) }
        };
        self.read(name, otherwise.to_owned(), "a string", || "a text on one line".to_owned(), read)
    }

    pub(super) fn flag(&self, name: &'static str, otherwise: bool) -> bool {
        let read = |value: &'a DeValue<'a>| value.as_bool().ok_or(Wrong::Type);
        self.read(name, otherwise, "a boolean", || "true or false".to_owned(), read)
    }

    /// Reads one of several keywords.
    pub(super) fn choice<T: Copy>(&self, name: &'static str, words: &[(&str, T)], otherwise: T) -> T {
        let read = |value: &'a DeValue<'a>| {
            let text = value.as_str().ok_or(Wrong::Type)?;
            words.iter().find(|(word, _)| *word == text).map(|(_, meant)| *meant).ok_or(Wrong::Choice)
        };
        let allowed = || words.iter().map(|(word, _)| format!("\"{word}\"")).collect::<Vec<_>>().join(" or ");
        self.read(name, otherwise, "a string", allowed, read)
    }

    /// Returns a nested table.
    pub(super) fn part(&self, name: &'static str) -> Part<'a> {
        let found = self.value(name);
        let origin = found.as_ref().map_or_else(|| self.origin.clone(), |(_, origin)| origin.clone());
        let table = found.and_then(|(value, origin)| {
            let table = value.get_ref().as_table();
            if table.is_none() {
                let value = self.reading.document.quote(value);
                self.reading.report(origin, Fault::NotASection { section: name, value });
            }
            table
        });
        Part { reading: self.reading, path: self.path_of(name), table, origin, known: RefCell::default() }
    }

    /// Returns the tables of an array of tables.
    pub(super) fn parts(&self, name: &'static str) -> Vec<Part<'a>> {
        let Some((value, origin)) = self.value(name) else { return Vec::new() };
        let tables = value.get_ref().as_array().map(|items| items.iter().map(|item| (item, item.get_ref().as_table())));
        let part = |item: &Spanned<DeValue<'a>>, table| Part {
            reading: self.reading,
            path: self.path_of(name),
            table: Some(table),
            origin: self.reading.document.origin(item.span().start),
            known: RefCell::default(),
        };
        let parts: Option<Vec<Part<'a>>> =
            tables.and_then(|tables| tables.map(|(item, table)| Some(part(item, table?))).collect());
        parts.unwrap_or_else(|| {
            let value = self.reading.document.quote(value);
            let (key, expected) = (self.path_of(name), "an array of tables");
            let allowed = format!("[[{name}]]");
            self.reading.report(origin, Fault::WrongType { key, value, expected, allowed });
            Vec::new()
        })
    }

    /// Reports that a key's value conflicts with other settings.
    pub(super) fn contradicts(&self, name: &str, value: impl Display, allowed: String) {
        let fault = Fault::OutOfRange { key: self.path_of(name), value: value.to_string(), allowed };
        self.reading.report(self.origin_of(name), fault);
    }

    /// Reports that a string is not one of the allowed names.
    pub(super) fn names_nothing(&self, name: &str, value: &str, allowed: String) {
        let fault = Fault::NotAllowed { key: self.path_of(name), value: format!("\"{value}\""), allowed };
        self.reading.report(self.origin_of(name), fault);
    }

    /// Reports every key that has not been read as unknown.
    pub(super) fn finish(&self) {
        let known = self.known.borrow();
        let unknown = self.table.into_iter().flatten().filter(|(name, _)| !known.contains(&name.get_ref().as_ref()));
        for (name, _) in unknown {
            let suggestion = match nearest(name.get_ref(), known.iter().copied()) {
                Some(near) => Suggestion::Nearest(self.path_of(near)),
                None => Suggestion::AllKnown { what: self.title(), names: known.clone() },
            };
            let fault = Fault::UnknownKey { key: self.path_of(name.get_ref()), suggestion };
            self.reading.report(self.reading.document.origin(name.span().start), fault);
        }
    }

    fn title(&self) -> String {
        if self.path.is_empty() { "sections".to_owned() } else { format!("keys of [{}]", self.path) }
    }
}

/// What is wrong with a value.
enum Wrong {
    Type,
    Range,
    Choice,
}

fn between<T: Display>(range: &RangeInclusive<T>) -> String {
    format!("{}..={}", range.start(), range.end())
}

fn whole(value: &DeValue<'_>, range: &RangeInclusive<u64>) -> Result<u64, Wrong> {
    let digits = value.as_integer().ok_or(Wrong::Type)?;
    let number = u64::from_str_radix(digits.as_str(), digits.radix()).map_err(|_| Wrong::Range)?;
    if range.contains(&number) { Ok(number) } else { Err(Wrong::Range) }
}

fn number(value: &DeValue<'_>, range: &RangeInclusive<f64>) -> Result<f64, Wrong> {
    let parsed = match value {
        DeValue::Integer(digits) => {
            i64::from_str_radix(digits.as_str(), digits.radix()).ok().map(|number| number as f64)
        }
        DeValue::Float(digits) => digits.as_str().parse().ok(),
        _ => return Err(Wrong::Type),
    };
    parsed.filter(|number: &f64| range.contains(number)).ok_or(Wrong::Range)
}
