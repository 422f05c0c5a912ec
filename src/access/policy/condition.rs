//! The `Condition` of a statement. All of its entries must hold, and one value of each suffices.

use std::collections::BTreeSet;
use std::fmt;

use super::json::Json;
use super::pattern::Pattern;
use super::quoted;
use crate::facts::{ConditionKey, Context};

/// The default has no entries, and always holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Condition(pub(super) Vec<Entry>);

/// One key under one operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) operator: Operator,
    pub(super) key: ConditionKey,
    values: Vec<Pattern>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Operator {
    pub(super) quantifier: Option<Quantifier>,
    pub(super) test: Test,
    pub(super) is_negated: bool,
    if_exists: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Quantifier {
    ForAllValues,
    ForAnyValue,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Test {
    Equals,
    EqualsIgnoreCase,
    Like,
    Bool,
    /// Compares whether the key is absent, and not its values.
    Null,
}

impl Operator {
    fn named(name: &str) -> Option<Self> {
        let name = name.to_ascii_lowercase();
        let (quantifier, name) = match name.split_once(':') {
            Some(("forallvalues", rest)) => (Some(Quantifier::ForAllValues), rest),
            Some(("foranyvalue", rest)) => (Some(Quantifier::ForAnyValue), rest),
            _ => (None, name.as_str()),
        };
        let bare = name.strip_suffix("ifexists");
        let (test, is_negated) = match bare.unwrap_or(name) {
            "stringequals" => (Test::Equals, false),
            "stringnotequals" => (Test::Equals, true),
            "stringequalsignorecase" => (Test::EqualsIgnoreCase, false),
            "stringnotequalsignorecase" => (Test::EqualsIgnoreCase, true),
            "stringlike" => (Test::Like, false),
            "stringnotlike" => (Test::Like, true),
            "bool" => (Test::Bool, false),
            "null" if bare.is_none() && quantifier.is_none() => (Test::Null, false),
            _ => return None,
        };
        Some(Self { quantifier, test, is_negated, if_exists: bare.is_some() })
    }
}

impl Entry {
    /// Returns `None` if the values of the key are unknown.
    pub(super) fn holds(&self, context: Context<'_>) -> Option<bool> {
        let Operator { quantifier, test, is_negated, if_exists } = self.operator;
        let given = context.values(&self.key)?;
        let allowed = Vec::from_iter(self.values.iter().filter_map(|value| value.filled(context)));
        let is_listed = |text: &str| match test {
            Test::EqualsIgnoreCase | Test::Bool | Test::Null => allowed.iter().any(|it| it.equals_ignoring_case(text)),
            Test::Equals | Test::Like => allowed.iter().any(|it| it.matches(text)),
        };
        let passes = |text: &String| is_listed(text) != is_negated;
        Some(match quantifier {
            _ if test == Test::Null => is_listed(&given.is_empty().to_string()),
            _ if given.is_empty() && if_exists => true,
            None if given.is_empty() => is_negated,
            Some(Quantifier::ForAllValues) => given.iter().all(passes),
            Some(Quantifier::ForAnyValue) | None => given.iter().any(passes),
        })
    }

    fn parse(operator_name: &str, key_name: &str, json: &Json) -> Result<Self, String> {
        let (shown_operator, shown_key) = (quoted(operator_name), quoted(key_name));
        let Some(operator) = Operator::named(operator_name) else {
            return Err(format!(
                "has the operator `{shown_operator}`, but Slipring evaluates only those for strings, `Bool` and `Null`"
            ));
        };
        let Some(key) = ConditionKey::named(key_name) else {
            return Err(format!("has a `Condition` on `{shown_key}`, which Slipring does not evaluate"));
        };
        if key.is_multivalued() && operator.quantifier.is_none() && operator.test != Test::Null {
            return Err(format!(
                "has `{shown_operator}` on `{shown_key}`, which never matches a list of values: write \
                 `ForAllValues:{shown_operator}` in an `Allow`, and `ForAnyValue:{shown_operator}` in a `Deny`"
            ));
        }
        let value = |json: &Json| {
            let (Json::Text(text) | Json::Scalar(text)) = json else {
                return Err(format!("has a value for `{shown_key}` that is not a string"));
            };
            let is_boolean = ["true", "false"].iter().any(|word| word.eq_ignore_ascii_case(text));
            if matches!(operator.test, Test::Bool | Test::Null) && !is_boolean {
                return Err(format!("has a value for `{shown_operator}` that is neither true nor false"));
            }
            Pattern::parse(text, operator.test == Test::Like)
        };
        let values = json.one_or_more(&shown_key)?.iter().map(value).collect::<Result<_, _>>()?;
        Ok(Self { operator, key, values })
    }
}

impl Condition {
    /// The error continues a sentence about the statement.
    pub(super) fn parse(json: &Json) -> Result<Self, String> {
        let mut entries: Vec<Entry> = Vec::new();
        for (operator, keys) in members_once("Condition", json)? {
            for (key, values) in members_once(operator, keys)? {
                entries.push(Entry::parse(operator, key, values)?);
            }
        }
        Ok(Self(entries))
    }

    /// Returns `None` if the result depends on values that are unknown.
    pub(super) fn holds(&self, context: Context<'_>) -> Option<bool> {
        let mut result = Some(true);
        for entry in &self.0 {
            match entry.holds(context) {
                Some(false) => return Some(false),
                Some(true) => {}
                None => result = None,
            }
        }
        result
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &ConditionKey> {
        self.0.iter().map(|entry| &entry.key)
    }

    pub(super) fn has_variables(&self) -> bool {
        self.0.iter().flat_map(|entry| &entry.values).any(Pattern::has_variables)
    }
}

/// A repeated name is refused, because other readers of JSON keep only its last value.
fn members_once<'a>(name: &str, json: &'a Json) -> Result<&'a [(String, Json)], String> {
    let members = match json {
        Json::Object(members) if !members.is_empty() => members,
        _ => return Err(format!("has a `{}` that is empty, or not a JSON object", quoted(name))),
    };
    let mut seen = BTreeSet::new();
    match members.iter().find(|(name, _)| !seen.insert(name.to_ascii_lowercase())) {
        Some((name, _)) => Err(format!("has `{}` twice: join the two", quoted(name))),
        None => Ok(members),
    }
}

/// Describes what it means, whatever the order of its entries and their values.
impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let describe = |Entry { operator, key, values }: &Entry| {
            let Operator { quantifier, test, is_negated, if_exists } = operator;
            let values: BTreeSet<String> = values.iter().map(Pattern::to_string).collect();
            format!(" if {quantifier:?} {test:?} {is_negated} {if_exists} {key} {values:?}")
        };
        self.0.iter().map(describe).collect::<BTreeSet<String>>().iter().try_for_each(|entry| f.write_str(entry))
    }
}
