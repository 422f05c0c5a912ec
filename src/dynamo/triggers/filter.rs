//! Lambda's event filters, which are patterns in the language of Amazon EventBridge.
//!
//! A pattern has the shape of the record, with lists of accepted values at its leaves. It matches
//! if all its fields do. An array in the record matches if one of its elements does.

use std::cmp::Ordering;

use serde_json::{Map, Number, Value};
use slipring_item::Raw;

use super::record_shape;

const OPERATORS: &str = "prefix, suffix, anything-but, equals-ignore-case, numeric and exists";

const NUMERIC_FORM: &str = r#"`numeric` takes one or two comparisons, such as [">", 0, "<=", 5]"#;

/// A pattern for a whole record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Filter {
    pattern: Pattern,
    /// The pattern as compact JSON.
    text: String,
}

/// A pattern for one JSON object.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Pattern(Vec<Clause>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Clause {
    Nested(String, Pattern),
    /// The member passes one of these tests.
    Leaf(String, Vec<Test>),
    Or(Vec<Pattern>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Test {
    Exists(bool),
    Is(Comparison),
    AnythingBut(Vec<Comparison>),
    /// The member is a number within all these bounds.
    Numeric(Vec<Bound>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Bound {
    /// How a number may compare with the limit.
    allowed: &'static [Ordering],
    limit: Number,
}

/// The texts of the comparisons that ignore case are in lower case.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Comparison {
    Literal(Value),
    Prefix(String),
    Suffix(String),
    EqualsIgnoringCase(String),
    PrefixIgnoringCase(String),
    SuffixIgnoringCase(String),
}

impl Filter {
    pub fn parse(text: &str) -> Result<Self, String> {
        let pattern = serde_json::from_str(text).map_err(|error| format!("it is not JSON: {error}"))?;
        match pattern {
            Value::Object(fields) if fields.contains_key("Pattern") || fields.contains_key("Filters") => {
                Err("write only the pattern, without `Filters` and `Pattern` around it".to_owned())
            }
            mut json => {
                let pattern = Pattern::of(&json)?;
                record_shape::check(&json)?;
                json.sort_all_objects();
                Ok(Self { pattern, text: json.to_string() })
            }
        }
    }

    pub fn text(&self) -> &str {
        &self.text
    }

    pub fn matches(&self, record: &Raw) -> bool {
        self.pattern.matches_at(Some(record))
    }
}

impl Pattern {
    fn of(pattern: &Value) -> Result<Self, String> {
        match pattern {
            Value::Object(fields) if !fields.is_empty() => {
                let clauses = fields.iter().map(|(name, value)| Clause::of(name, value));
                clauses.collect::<Result<_, _>>().map(Self)
            }
            _ => Err("a pattern must be an object with at least one field".to_owned()),
        }
    }

    fn matches_at(&self, value: Option<&Raw>) -> bool {
        let Some(elements) = value.and_then(|value| value.elements_at(&[])) else {
            return self.0.iter().all(|clause| clause.matches_in(value));
        };
        let mut elements = elements.peekable();
        if elements.peek().is_none() {
            return self.matches_at(None);
        }
        elements.any(|element| self.matches_at(Some(&element)))
    }
}

impl Clause {
    fn of(name: &str, value: &Value) -> Result<Self, String> {
        match value {
            Value::Array(choices) if choices.is_empty() => Err(format!("the list of `{name}` is empty")),
            Value::Array(choices) if name == "$or" => {
                choices.iter().map(Pattern::of).collect::<Result<_, _>>().map(Self::Or)
            }
            Value::Array(choices) => {
                Ok(Self::Leaf(name.to_owned(), choices.iter().map(Test::of).collect::<Result<_, _>>()?))
            }
            Value::Object(_) if name != "$or" => Ok(Self::Nested(name.to_owned(), Pattern::of(value)?)),
            _ => Err(format!("the value of `{name}` must be in a list")),
        }
    }

    fn matches_in(&self, object: Option<&Raw>) -> bool {
        let member = |name: &str| object?.at(&[name]);
        match self {
            Self::Nested(name, pattern) => pattern.matches_at(member(name).as_ref()),
            Self::Leaf(name, tests) => {
                let member = member(name);
                tests.iter().any(|test| test.passes(member.as_ref()))
            }
            Self::Or(patterns) => patterns.iter().any(|pattern| pattern.matches_at(object)),
        }
    }
}

impl Test {
    fn of(choice: &Value) -> Result<Self, String> {
        let Value::Object(fields) = choice else { return Comparison::literal(choice).map(Self::Is) };
        match only_field(fields)? {
            ("exists", Value::Bool(exists)) => Ok(Self::Exists(*exists)),
            ("exists", _) => Err("`exists` takes true or false".to_owned()),
            ("anything-but", Value::Object(excluded)) => {
                let (operator, operands) = only_field(excluded)?;
                let comparisons = one_or_many(operands)?.iter().map(|operand| Comparison::of(operator, operand));
                comparisons.collect::<Result<_, _>>().map(Self::AnythingBut)
            }
            ("anything-but", excluded) => {
                one_or_many(excluded)?.iter().map(Comparison::literal).collect::<Result<_, _>>().map(Self::AnythingBut)
            }
            ("numeric", Value::Array(bounds)) if matches!(bounds.len(), 2 | 4) => {
                bounds.chunks(2).map(Bound::of).collect::<Result<_, _>>().map(Self::Numeric)
            }
            ("numeric", _) => Err(NUMERIC_FORM.to_owned()),
            (operator, operand) => Comparison::of(operator, operand).map(Self::Is),
        }
    }

    fn passes(&self, member: Option<&Raw>) -> bool {
        let has_leaf = |is_wanted: &dyn Fn(&Value) -> bool| member.is_some_and(|member| any_leaf(member, is_wanted));
        match self {
            Self::Exists(exists) => has_leaf(&|_| true) == *exists,
            Self::Is(comparison) => has_leaf(&|leaf| comparison.holds_for(leaf)),
            Self::AnythingBut(excluded) => has_leaf(&|leaf| !excluded.iter().any(|each| each.holds_for(leaf))),
            Self::Numeric(bounds) => has_leaf(&|leaf| bounds.iter().all(|bound| bound.holds_for(leaf))),
        }
    }
}

impl Bound {
    fn of(pair: &[Value]) -> Result<Self, String> {
        let [Value::String(operator), Value::Number(limit)] = pair else { return Err(NUMERIC_FORM.to_owned()) };
        let allowed: &[Ordering] = match operator.as_str() {
            "<" => &[Ordering::Less],
            "<=" => &[Ordering::Less, Ordering::Equal],
            "=" => &[Ordering::Equal],
            ">=" => &[Ordering::Equal, Ordering::Greater],
            ">" => &[Ordering::Greater],
            _ => return Err(NUMERIC_FORM.to_owned()),
        };
        Ok(Self { allowed, limit: limit.clone() })
    }

    fn holds_for(&self, leaf: &Value) -> bool {
        let (Some(number), Some(limit)) = (leaf.as_f64(), self.limit.as_f64()) else { return false };
        number.partial_cmp(&limit).is_some_and(|ordering| self.allowed.contains(&ordering))
    }
}

impl Comparison {
    fn literal(value: &Value) -> Result<Self, String> {
        match value {
            Value::Array(_) | Value::Object(_) => Err("a list of values cannot hold another list or object".to_owned()),
            scalar => Ok(Self::Literal(scalar.clone())),
        }
    }

    fn of(operator: &str, operand: &Value) -> Result<Self, String> {
        let ignoring_case = operand["equals-ignore-case"].as_str().map(str::to_lowercase);
        match (operator, operand.as_str(), ignoring_case) {
            ("prefix", Some(text), _) => Ok(Self::Prefix(text.to_owned())),
            ("suffix", Some(text), _) => Ok(Self::Suffix(text.to_owned())),
            ("equals-ignore-case", Some(text), _) => Ok(Self::EqualsIgnoringCase(text.to_lowercase())),
            ("prefix", _, Some(text)) => Ok(Self::PrefixIgnoringCase(text)),
            ("suffix", _, Some(text)) => Ok(Self::SuffixIgnoringCase(text)),
            ("prefix" | "suffix" | "equals-ignore-case", ..) => Err(format!("`{operator}` takes a string")),
            ("numeric" | "exists" | "anything-but", ..) => Err(format!("`anything-but` cannot hold `{operator}`")),
            _ => Err(format!("`{operator}` is not supported here: the operators are {OPERATORS}")),
        }
    }

    fn holds_for(&self, leaf: &Value) -> bool {
        match (self, leaf) {
            (Self::Literal(Value::Number(wanted)), Value::Number(number)) => wanted.as_f64() == number.as_f64(),
            (Self::Literal(wanted), _) => wanted == leaf,
            (Self::Prefix(prefix), Value::String(text)) => text.starts_with(prefix),
            (Self::Suffix(suffix), Value::String(text)) => text.ends_with(suffix),
            (Self::EqualsIgnoringCase(wanted), Value::String(text)) => text.to_lowercase() == *wanted,
            (Self::PrefixIgnoringCase(prefix), Value::String(text)) => text.to_lowercase().starts_with(prefix),
            (Self::SuffixIgnoringCase(suffix), Value::String(text)) => text.to_lowercase().ends_with(suffix),
            _ => false,
        }
    }
}

/// An object is no leaf, so `exists` must name an attribute's type too, as in Lambda.
fn any_leaf(value: &Raw, is_wanted: &dyn Fn(&Value) -> bool) -> bool {
    match value.elements_at(&[]) {
        Some(mut elements) => elements.any(|element| any_leaf(&element, is_wanted)),
        None => !value.is_object() && is_wanted(&value.to_value()),
    }
}

fn only_field(fields: &Map<String, Value>) -> Result<(&str, &Value), String> {
    match fields.iter().next() {
        Some((name, value)) if fields.len() == 1 => Ok((name, value)),
        _ => Err("an object in a list must have exactly one operator".to_owned()),
    }
}

fn one_or_many(value: &Value) -> Result<&[Value], String> {
    match value {
        Value::Array(values) if values.is_empty() => Err("the list of `anything-but` is empty".to_owned()),
        Value::Array(values) => Ok(values),
        value => Ok(std::slice::from_ref(value)),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::{Value, json};
    use slipring_item::{Raw, arbitrary, item_to_dynamodb_json};

    use super::{Filter, Pattern};

    fn matches(pattern: &Value, record: &Value) -> bool {
        Pattern::of(pattern).unwrap().matches_at(Some(&Raw::of(record)))
    }

    #[test]
    fn patterns_match_as_in_lambda() {
        let lines = json!([{"M": {"sku": {"S": "a"}, "n": {"N": "1"}}}, {"M": {"sku": {"S": "b"}, "n": {"N": "2"}}}]);
        let image =
            json!({"state": {"S": "Paid"}, "total": {"N": "5"}, "tags": {"SS": ["x", "y"]}, "lines": {"L": lines}});
        let record = json!({"eventName": "MODIFY", "dynamodb": {"SizeBytes": 30, "NewImage": image}});
        let new = |image: Value| json!({"dynamodb": {"NewImage": image}});
        let state = |test: Value| new(json!({"state": {"S": [test]}}));
        let line = |sku, n| new(json!({"lines": {"L": {"M": {"sku": {"S": [sku]}, "n": {"N": [n]}}}}}));
        let cases = [
            (json!({"eventName": ["INSERT", "MODIFY"]}), true),
            (json!({"eventName": ["MODIFY"], "userIdentity": {"type": ["Service"]}}), false),
            (json!({"$or": [{"eventName": ["INSERT"]}, {"dynamodb": {"SizeBytes": [30.0]}}]}), true),
            (json!({"$or": [{"eventName": ["INSERT"]}, {"eventName": ["REMOVE"]}]}), false),
            (json!({"dynamodb": {"OldImage": {"state": {"S": [{"exists": false}]}}}}), true),
            (json!({"dynamodb": {"OldImage": {"state": {"S": [{"anything-but": "Paid"}]}}}}), false),
            (json!({"dynamodb": {"SizeBytes": [{"numeric": [">", 0, "<=", 30]}]}}), true),
            (json!({"dynamodb": {"SizeBytes": [{"numeric": [">", 0, "<", 30]}]}}), false),
            (json!({"dynamodb": {"SizeBytes": [{"numeric": [">=", 30.5]}]}}), false),
            (new(json!({"state": [{"exists": true}]})), false),
            (new(json!({"total": {"N": [5]}})), false),
            (new(json!({"tags": {"SS": ["y"]}})), true),
            (new(json!({"tags": {"SS": [{"anything-but": ["x", "y"]}]}})), false),
            (line("b", "2"), true),
            (line("a", "2"), false),
            (state(json!("paid")), false),
            (state(json!({"exists": true})), true),
            (state(json!({"equals-ignore-case": "PAID"})), true),
            (state(json!({"prefix": "Pa"})), true),
            (state(json!({"prefix": "pa"})), false),
            (state(json!({"prefix": {"equals-ignore-case": "pA"}})), true),
            (state(json!({"suffix": "id"})), true),
            (state(json!({"suffix": {"equals-ignore-case": "PA"}})), false),
            (state(json!({"anything-but": "Placed"})), true),
            (state(json!({"anything-but": {"prefix": "Pa"}})), false),
        ];
        for (pattern, expected) in cases {
            assert_eq!(matches(&pattern, &record), expected, "{pattern}");
        }
    }

    #[test]
    fn a_pattern_that_cannot_work_is_refused_with_the_reason() {
        let cases = [
            ("{", "not JSON"),
            ("{}", "at least one field"),
            (r#"{"Pattern": "{}"}"#, "only the pattern"),
            (r#"{"eventName": "INSERT"}"#, "must be in a list"),
            (r#"{"eventName": []}"#, "is empty"),
            (r#"{"dynamodb": {"Keys": {"a": {"N": [{"numeric": [">", 1]}]}}}}"#, "numbers are strings"),
            (r#"{"dynamodb": {"SizeBytes": [{"numeric": ["!=", 1]}]}}"#, "one or two comparisons"),
            (r#"{"a": [{"wildcard": "*"}]}"#, "`wildcard` is not supported"),
            (r#"{"a": [{"prefix": 1}]}"#, "takes a string"),
            (r#"{"a": [{"prefix": "a", "suffix": "b"}]}"#, "exactly one operator"),
        ];
        for (pattern, reason) in cases {
            assert!(Filter::parse(pattern).unwrap_err().contains(reason), "{pattern}");
        }
    }

    proptest! {
        #[test]
        fn opposite_tests_divide_the_records(item in arbitrary::item(), text: String, other: String, has_it: bool) {
            let mut record = item_to_dynamodb_json(&item);
            record["wanted"] = if has_it { json!({"S": text}) } else { json!({"N": "1"}) };
            let passes = |test: Value| matches(&json!({"wanted": {"S": [test]}}), &record);
            prop_assert_eq!(passes(json!(text)), has_it);
            prop_assert_eq!([passes(json!({"exists": true})), passes(json!({"exists": false}))], [has_it, !has_it]);
            prop_assert_eq!(passes(json!({"anything-but": other})), has_it && !passes(json!(other)));
        }
    }
}
