//! Conditions and updates as people type them, with inline names and values instead of
//! placeholders.
//!
//! ```text
//!   city = "Oslo" and age > 30      ──▶  #n0 = :v0 and #n1 > :v1      ──▶  Condition
//!   `first name` != 'x'                  names with special characters go in backquotes
//!   hash = b64"AP8="                     binary values are written in base64
//!   set tags = ["new"], n = n + 1        an update also takes lists, maps and sets, in plain JSON
//! ```

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Deserializer, Value};

use super::ast::{Condition, Update};
use super::error::{ExpressionError, ExpressionKind, Problem};
use super::placeholders::Placeholders;
use crate::json::value_from_json;
use crate::key::{KeyKind, KeyValue};
use crate::value::AttributeValue;

/// Words of the language itself.
const KEYWORDS: [&str; 5] = ["and", "or", "not", "in", "between"];

/// The words that begin the sections of an update.
const SECTIONS: [&str; 4] = ["set", "remove", "add", "delete"];

/// How a binary value begins.
const BINARY: &str = "b64\"";

/// An error keeps at most this many bytes of its message, because it may quote the condition.
const MESSAGE_MAX_BYTES: usize = 1024;

/// Why a typed condition or update cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlainTextError {
    /// A quote is not closed.
    #[error("the quote {quote} is not closed")]
    OpenQuote {
        /// The opening quote character.
        quote: char,
    },
    /// A token starts like a number but is not a valid one.
    #[error("{text} is no number")]
    NotANumber {
        /// The token as it was typed.
        text: String,
    },
    /// The text is not a valid expression.
    #[error("{0}")]
    Expression(String),
}

/// The expression and placeholders that have been built from the typed text so far.
#[derive(Default)]
struct Replaced {
    expression: String,
    names: BTreeMap<String, String>,
    values: BTreeMap<String, AttributeValue>,
    /// The typed text that each placeholder stands for.
    typed: BTreeMap<String, String>,
    is_update: bool,
    /// Whether the latest section of an update is SET, the only one with arithmetic.
    is_in_set: bool,
}

impl Replaced {
    fn read(mut self, text: &str) -> Result<Self, PlainTextError> {
        let mut rest = text;
        while let Some(first) = rest.chars().next() {
            rest = match first {
                '"' | '\'' | '`' => quoted(rest, first, &mut self)?,
                '{' if self.is_update => json(rest, &mut self)?,
                '[' if self.is_update && self.expects_operand() => json(rest, &mut self)?,
                '[' => index(rest, &mut self),
                '-' | '+' if self.is_in_set && !self.expects_operand() => symbol(rest, 1, &rest[..1], &mut self),
                '0'..='9' | '-' | '+' => number(rest, &mut self)?,
                'b' if rest.starts_with(BINARY) => binary(rest, &mut self)?,
                first if first.is_alphabetic() || first == '_' => word(rest, &mut self),
                '!' if rest.starts_with("!=") => symbol(rest, 2, "<>", &mut self),
                '=' if rest.starts_with("==") => symbol(rest, 2, "=", &mut self),
                other => {
                    self.expression.push(other);
                    &rest[other.len_utf8()..]
                }
            };
        }
        Ok(self)
    }

    /// Tells a sign from an operator, and a list from an index.
    fn expects_operand(&self) -> bool {
        self.expression.trim_end().ends_with(['=', '(', ',', '+', '-'])
    }

    fn placeholders(&self) -> Placeholders {
        Placeholders::of(self.names.clone(), self.values.clone())
    }

    fn name(&mut self, name: &str) {
        let placeholder = format!("#n{}", self.names.len());
        self.expression.push_str(&placeholder);
        self.names.insert(placeholder.clone(), name.to_owned());
        self.typed.insert(placeholder, name.to_owned());
    }

    fn value(&mut self, value: AttributeValue, typed: &str) {
        let placeholder = format!(":v{}", self.values.len());
        self.expression.push_str(&placeholder);
        self.values.insert(placeholder.clone(), value);
        self.typed.insert(placeholder, typed.to_owned());
    }

    /// Puts the typed text back into the message of a syntax error, in one pass. Typed text may
    /// look like placeholders itself, so repeated replacing would grow the message exponentially.
    ///
    /// Other errors quote names and values, not placeholders.
    fn explain(&self, error: &ExpressionError) -> PlainTextError {
        let ExpressionError::Invalid { problem, .. } = error else {
            return PlainTextError::Expression(shortened(error.to_string()));
        };
        // Typed text stands in no parameter such as `FilterExpression` that the message could name.
        let message = problem.to_string();
        if !matches!(**problem, Problem::Syntax { .. }) {
            return PlainTextError::Expression(shortened(message));
        }
        let (mut explained, mut rest) = (String::new(), message.as_str());
        while let Some(start) = rest.find(['#', ':']).filter(|_| explained.len() <= MESSAGE_MAX_BYTES) {
            let length = 1 + rest[start + 1..].bytes().take_while(u8::is_ascii_alphanumeric).count();
            let placeholder = &rest[start..start + length];
            explained.push_str(&rest[..start]);
            explained.push_str(self.typed.get(placeholder).map_or(placeholder, String::as_str));
            rest = &rest[start + length..];
        }
        PlainTextError::Expression(shortened(explained + rest))
    }
}

fn shortened(mut text: String) -> String {
    if text.len() > MESSAGE_MAX_BYTES {
        text.truncate(text.floor_char_boundary(MESSAGE_MAX_BYTES));
        text.push_str("...");
    }
    text
}

impl Condition {
    /// Parses a condition with inline names and values.
    ///
    /// # Errors
    ///
    /// [`PlainTextError`] if the text is not a valid condition.
    pub fn from_plain_text(text: &str) -> Result<Self, PlainTextError> {
        let replaced = Replaced::default().read(text)?;
        let condition = Self::parse(ExpressionKind::Filter, &replaced.expression, &mut replaced.placeholders());
        condition.map_err(|error| replaced.explain(&error))
    }
}

impl Update {
    /// Parses an update with inline names and values.
    ///
    /// # Errors
    ///
    /// [`PlainTextError`] if the text is not a valid update.
    #[doc(hidden)]
    pub fn from_plain_text(text: &str) -> Result<Self, PlainTextError> {
        let replaced = Replaced { is_update: true, ..Replaced::default() }.read(text)?;
        let update = Self::parse(&replaced.expression, &mut replaced.placeholders());
        update.map_err(|error| replaced.explain(&error))
    }
}

fn symbol<'a>(rest: &'a str, length: usize, symbol: &str, replaced: &mut Replaced) -> &'a str {
    replaced.expression.push_str(symbol);
    &rest[length..]
}

/// A text in double or single quotes, or a name in backquotes.
fn quoted<'a>(rest: &'a str, quote: char, replaced: &mut Replaced) -> Result<&'a str, PlainTextError> {
    let mut is_escaped = false;
    let end = rest[1..].find(|next: char| {
        let ends = next == quote && !is_escaped;
        is_escaped = next == '\\' && !is_escaped;
        ends
    });
    let end = end.ok_or(PlainTextError::OpenQuote { quote })? + 1;
    let (inner, typed) = (&rest[1..end], &rest[..=end]);
    if quote == '`' {
        replaced.name(&inner.replace("\\`", "`"));
    } else {
        replaced.value(AttributeValue::S(unescaped(inner)), typed);
    }
    Ok(&rest[end + 1..])
}

fn binary<'a>(rest: &'a str, replaced: &mut Replaced) -> Result<&'a str, PlainTextError> {
    let (encoded, behind) = rest[BINARY.len()..].split_once('"').ok_or(PlainTextError::OpenQuote { quote: '"' })?;
    let typed = &rest[..rest.len() - behind.len()];
    let invalid = |_| PlainTextError::Expression(shortened(format!("{typed} is not valid base64")));
    replaced.value(AttributeValue::B(STANDARD.decode(encoded).map_err(invalid)?.into()), typed);
    Ok(behind)
}

/// A list, a map or a set.
fn json<'a>(rest: &'a str, replaced: &mut Replaced) -> Result<&'a str, PlainTextError> {
    let invalid = |reason: String| PlainTextError::Expression(shortened(format!("a value is not valid: {reason}")));
    let mut values = Deserializer::from_str(rest).into_iter::<Value>();
    let json = values.next().transpose().map_err(|error| invalid(error.to_string()))?;
    let value = value_from_json(&json.unwrap_or_default()).map_err(|error| invalid(error.to_string()))?;
    let (typed, behind) = rest.split_at(values.byte_offset());
    replaced.value(value, typed);
    Ok(behind)
}

/// Writes the name of an attribute as a condition takes it.
#[doc(hidden)]
pub fn typed_name(name: &str) -> String {
    let is_word = name.starts_with(char::is_alphabetic) && name.chars().all(|it| it.is_alphanumeric() || it == '_');
    let is_reserved = KEYWORDS.contains(&name.to_lowercase().as_str()) || ["true", "false", "null"].contains(&name);
    if is_word && !is_reserved { name.to_owned() } else { format!("`{}`", name.replace('`', "\\`")) }
}

/// Writes the value of a key as a condition takes it.
#[doc(hidden)]
pub fn typed_value(value: &KeyValue) -> String {
    let text = value.to_text();
    match value.kind() {
        KeyKind::S => format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")),
        KeyKind::N => text,
        KeyKind::B => format!("{BINARY}{text}\""),
    }
}

/// Resolves backslash escapes. `\n` and `\t` are a newline and a tab, and any other escaped
/// character stands for itself.
fn unescaped(text: &str) -> String {
    let (mut out, mut characters) = (String::with_capacity(text.len()), text.chars());
    while let Some(next) = characters.next() {
        out.push(match (next, next == '\\') {
            (_, true) => match characters.next() {
                Some('n') => '\n',
                Some('t') => '\t',
                other => other.unwrap_or('\\'),
            },
            (next, false) => next,
        });
    }
    out
}

/// Copies a list index unchanged, because it must not become a value placeholder.
fn index<'a>(rest: &'a str, replaced: &mut Replaced) -> &'a str {
    let end = rest.find(']').map_or(rest.len(), |end| end + 1);
    replaced.expression.push_str(&rest[..end]);
    &rest[end..]
}

fn number<'a>(rest: &'a str, replaced: &mut Replaced) -> Result<&'a str, PlainTextError> {
    let is_part = |next: char| next.is_ascii_alphanumeric() || matches!(next, '.' | '-' | '+');
    let end = rest.find(|next| !is_part(next)).unwrap_or(rest.len());
    let typed = &rest[..end];
    let number = typed.parse().map_err(|_| PlainTextError::NotANumber { text: shortened(typed.to_owned()) })?;
    replaced.value(AttributeValue::N(number), typed);
    Ok(&rest[end..])
}

fn word<'a>(rest: &'a str, replaced: &mut Replaced) -> &'a str {
    let end = rest.find(|next: char| !next.is_alphanumeric() && next != '_').unwrap_or(rest.len());
    let (word, behind) = rest.split_at(end);
    let is_function = behind.trim_start().starts_with('(');
    let lower = word.to_lowercase();
    if replaced.is_update && SECTIONS.contains(&lower.as_str()) {
        replaced.is_in_set = lower == "set";
        replaced.expression.push_str(word);
    } else if KEYWORDS.contains(&lower.as_str()) || is_function {
        replaced.expression.push_str(word);
    } else if let Ok(value) =
        serde_json::from_str(word).map_err(drop).and_then(|json| value_from_json(&json).map_err(drop))
    {
        replaced.value(value, word);
    } else {
        replaced.name(word);
    }
    behind
}

#[cfg(test)]
mod tests {
    use super::{Condition, PlainTextError, Update};
    use crate::{Item, item_from_json};

    fn item(json: &str) -> Item {
        item_from_json(&serde_json::from_str(json).unwrap()).unwrap()
    }

    #[test]
    fn conditions_are_read_as_they_are_typed() {
        let ada = item(
            r#"{"city": "Oslo", "age": 36, "first name": "A\"da", "is_admin": true, "tags": ["x", "y"], "size": -2.5}"#,
        );
        let table = [
            ("city = \"Oslo\" and age > 30", true),
            ("city = 'Oslo' AND age > 36", false),
            ("city != \"Rome\"", true),
            ("age == 36", true),
            ("age between 30 and 40", true),
            ("age in (1, 36)", true),
            ("`first name` = \"A\\\"da\"", true),
            ("`first name` = 'A\"da'", true),
            ("is_admin = true and not is_admin = false", true),
            ("begins_with(city, \"Os\") and contains(tags, 'y')", true),
            ("tags[1] = 'y' or size(tags) > 7", true),
            ("size = -2.5", true),
            ("attribute_exists(missing)", false),
        ];
        for (text, holds) in table {
            let condition = Condition::from_plain_text(text).unwrap_or_else(|error| panic!("{text}: {error}"));
            assert_eq!(condition.holds(&ada), holds, "{text}");
        }
    }

    #[test]
    fn updates_are_read_as_they_are_typed() {
        let old = item(r#"{"n": 5, "l": [1, 2], "set": true}"#);
        let table = [
            ("set n = n + 1 remove l, `set`", r#"{"n": 6}"#),
            ("REMOVE l, `set` SET n=n-1, m = -1, k = n - -2", r#"{"n": 4, "m": -1, "k": 7}"#),
            ("add n -1 remove l[0], `set`", r#"{"n": 4, "l": [2]}"#),
            (r#"set l = list_append(l, ["]"]) remove n, `set`"#, r#"{"l": [1, 2, "]"]}"#),
            (r#"set l[1] = {"a": [null]}, n = 'add' remove `set`"#, r#"{"l": [1, {"a": [null]}], "n": "add"}"#),
            (r#"add s {"$stringSet": ["x"]} remove n, l, `set`"#, r#"{"s": {"$stringSet": ["x"]}}"#),
            ("set n = if_not_exists(m, 0) + l[1] remove l, `set`", r#"{"n": 2}"#),
        ];
        for (text, new) in table {
            let update = Update::from_plain_text(text).unwrap_or_else(|error| panic!("{text}: {error}"));
            assert_eq!(update.apply(Some(&old), &Item::new()), Ok(Some(item(new))), "{text}");
        }
        for text in ["", "n = 1", "set n", "set n = 1 where n = 2", "set l = [1", "set n = 1, n = 2"] {
            assert!(Update::from_plain_text(text).is_err(), "{text}");
        }
    }

    #[test]
    fn mistakes_are_named_as_they_were_typed() {
        let refused = |text: &str| Condition::from_plain_text(text).unwrap_err();
        assert_eq!(refused("city = \"Oslo"), PlainTextError::OpenQuote { quote: '"' });
        assert_eq!(refused("age > 3x"), PlainTextError::NotANumber { text: "3x".to_owned() });
        let PlainTextError::Expression(text) = refused("city \"Oslo\"") else { panic!("another error") };
        assert!(text.contains("Oslo") && !text.contains(":v0"), "{text}");
        assert!(text.starts_with("Syntax error"), "{text}");
    }

    #[test]
    fn typed_text_that_looks_like_a_placeholder_is_quoted_unchanged() {
        let message = |text: &str| Condition::from_plain_text(text).unwrap_err().to_string();
        let syntax = message("a in ('x', ':v0:v0', ':v1:v1') ':v2:v2'");
        assert!(syntax.ends_with(r#"token: "':v2:v2'", near: ") ':v2:v2'""#), "{syntax}");
        let bounds = message("a between ':v1' and ':v0'");
        assert!(bounds.contains("{S::v1}") && bounds.contains("{S::v0}"), "{bounds}");
    }

    #[test]
    fn a_message_is_short_however_long_the_condition_is() {
        let long = "é".repeat(50_000);
        for text in [format!("a '{long}'"), format!("a between 'ü{long}' and '{long}'"), "9".repeat(50_000)] {
            assert!(Condition::from_plain_text(&text).unwrap_err().to_string().len() < 1_100);
        }
    }
}
