//! Notes on input that may not mean what it seems to, but that is often meant, or that DynamoDB
//! or a shell reads in the same way. `slips.rs` has the input that is refused.

use serde_json::{Map, Value};
use slipring_item::expression::{AttributeType, Comparator, Condition, Operand, SetOperand, SetValue, Source, Test};
use slipring_item::partiql::{Statement, Verb};
use slipring_item::{AttributeValue, value_from_dynamodb_json, value_from_json, value_to_json};

use super::command::{Command, DeleteArguments, KeyArguments, PutArguments, UpdateArguments};
use super::json_text;
use super::parse::is_statement;
use super::slips::{attribute_of, compared_attribute, tests_of};
use super::words::{Word, Words, printed_text, quoted};

const TYPES: [&str; 10] = ["S", "N", "B", "BOOL", "NULL", "SS", "NS", "BS", "L", "M"];

/// Returns the notes on how a line was split into words.
pub fn about_line(line: &str) -> Vec<String> {
    let words = match Words::of(line) {
        Ok(words) if !is_statement(line) => words.all,
        _ => return Vec::new(),
    };
    let of_words = words.iter().filter(|word| !word.is_json).filter_map(about_word);
    of_words.map(|doubt| format!("note: {doubt}")).collect()
}

fn about_word(word: &Word<'_>) -> Option<String> {
    let (text, typed) = (word.text.as_str(), word.typed);
    if typed == text {
        let reason = literal_reason(text).filter(|_| word.is_key)?;
        return Some(format!("`{text}` is taken as it stands, because {reason}; if you mean that, type `'{text}'`"));
    }
    let escapes_letter = typed.split(r"\\").any(|part| part.split('\\').skip(1).any(needs_no_escape));
    if escapes_letter && typed.matches('\\').count() > text.matches('\\').count() {
        let literal = quoted(typed.trim_matches('"'));
        return Some(match printed_text(typed) {
            Some(_) if word.is_key => {
                format!("{typed} is read with its escapes; to keep a backslash, type `{literal}`")
            }
            _ => format!("`{typed}` is read as `{text}`; to keep a backslash, type `{literal}`"),
        });
    }
    None
}

fn needs_no_escape(text: &str) -> bool {
    text.chars().next().is_none_or(char::is_alphanumeric)
}

/// Says why a key without quotes lacks the meaning that it has in other programs.
fn literal_reason(word: &str) -> Option<&'static str> {
    Some(match word {
        _ if word.contains(['*', '%']) => "a key is no pattern (`query` has `begins_with`)",
        _ if word.trim_end_matches('=').contains(['=', '<', '>']) => "a key is only a value (`query` takes conditions)",
        _ if word.contains(',') => "a command takes one key (`--sort` gives its sort key)",
        _ if word.ends_with('…') => "a shortened key cannot be completed (`top keys` prints it whole below)",
        _ => return None,
    })
}

/// Returns the notes on a command's arguments.
pub fn about_command(command: &Command) -> Vec<String> {
    let doubts = match command {
        Command::Put(put) => vec![about_key(&put.key), about_item(put)],
        Command::Get(get) => vec![about_key(&get.key)],
        Command::Delete(DeleteArguments { selection: Some(selection), .. })
        | Command::Update(UpdateArguments { selection, .. }) => vec![about_filter(Some(&selection.condition))],
        Command::Delete(delete) => vec![about_key(&delete.key), about_from(&delete.key)],
        Command::Where(key) => vec![about_key(key)],
        Command::Scan(scan) => vec![scan.key.as_deref().and_then(about_scanned_key)],
        Command::Query(query) | Command::Explain(query) => vec![about_filter(query.condition.as_deref())],
        Command::Count(count) => vec![about_filter(count.condition.as_deref())],
        Command::Export(export) => vec![about_filter(export.condition.as_deref())],
        Command::Sql(sql) => vec![about_statement(&sql.statement.parsed)],
        _ => Vec::new(),
    };
    doubts.into_iter().flatten().map(|doubt| format!("note: {doubt}")).collect()
}

fn object(text: &str) -> Option<Map<String, Value>> {
    match json_text::parse(text) {
        Ok(Value::Object(members)) => Some(members),
        _ => None,
    }
}

/// Whether a key's text is a JSON object other than a binary value.
fn is_json_key(text: &str) -> bool {
    object(text).is_some_and(|members| members.keys().any(|name| name != "$binary"))
}

fn about_key(key: &KeyArguments) -> Option<String> {
    (!key.object && is_json_key(&key.key))
        .then(|| "this JSON is taken for the text of the key; to have its attributes read, add `--object`".to_owned())
}

fn about_scanned_key(key: &str) -> Option<String> {
    let is_condition = key.contains([' ', '"', '\'']) && Condition::from_plain_text(key).is_ok();
    (is_condition || is_json_key(key))
        .then(|| format!("`{key}` is taken for the text of a partition key; `query` takes a condition"))
}

fn about_from(KeyArguments { table, key, .. }: &KeyArguments) -> Option<String> {
    table
        .eq_ignore_ascii_case("from")
        .then(|| format!("`{table}` is taken for a table; for a statement, type `DELETE FROM {key} WHERE …;`"))
}

fn about_item(put: &PutArguments) -> Option<String> {
    let is_in_key = put.item.is_empty();
    if !is_in_key && !put.item.trim_start().starts_with('{') && json_text::parse(&put.item).is_err() {
        let table = &put.key.table;
        return Some(format!(
            r#"an item is an object, such as `{{"NAME": "VALUE"}}`; `import {table} FILE` reads a file"#
        ));
    }
    let record = object(if is_in_key { &put.key.key } else { &put.item })?;
    let enclosed = record.get("Item").and_then(Value::as_object).filter(|_| record.len() == 1);
    let mut attributes = enclosed.unwrap_or(&record).clone();
    let mut typed = 0;
    for json in attributes.values_mut() {
        if let Ok(value) = value_from_dynamodb_json(json) {
            *json = value_to_json(&value);
            typed += 1;
        }
    }
    // The type of its key shows that such an item is in DynamoDB JSON.
    let is_understood = is_in_key && typed == attributes.len();
    if typed == 0 {
        return attributes.values().find_map(|json| about_map(&value_from_json(json).ok()?));
    }
    let plain = Value::Object(attributes);
    (!is_understood)
        .then(|| format!("the types of DynamoDB JSON are taken for nested maps here; for their values, type `{plain}`"))
}

/// Points out a map that looks like a value in DynamoDB JSON, or like a set as the REPL prints it.
fn about_map(value: &AttributeValue) -> Option<String> {
    let AttributeValue::M(members) = value else { return None };
    let name = members.keys().next().filter(|_| members.len() == 1)?;
    let is_type = TYPES.contains(&name.as_str()) || name.starts_with('$');
    is_type.then(|| format!("`{name}` is taken for the name of an attribute in a nested map, and not for a type"))
}

fn about_filter(text: Option<&str>) -> Option<String> {
    let text = text?;
    let Ok(condition) = Condition::from_plain_text(text) else {
        let advice = r#"names and values stand in the condition itself, as in `'city = "Oslo"'`"#;
        return text.contains([':', '#']).then(|| advice.to_owned());
    };
    tests_of(&condition).into_iter().find_map(about_quoted_number)
}

fn about_statement(statement: &Statement) -> Option<String> {
    if let Some(doubt) = written_values(&statement.verb).into_iter().find_map(about_map) {
        return Some(doubt);
    }
    let table = &statement.table;
    let Some(condition) = &statement.condition else {
        let deletes = matches!(statement.verb, Verb::Delete(_));
        return deletes.then(|| format!("to delete all items, use `truncate {table} --confirm {table}`"));
    };
    let tests = tests_of(condition);
    if let Some(name) = tests.iter().copied().find_map(compared_attribute).or(copied_attribute(&statement.verb)) {
        return Some(format!("`{name}` is taken for an attribute; for a string, type `'{name}'`"));
    }
    if let Some(doubt) = tests.iter().copied().find_map(about_quoted_number) {
        return Some(doubt);
    }
    let asks_for_null = tests.iter().any(|test| matches!(test, Test::HasType { expected: AttributeType::Null, .. }));
    asks_for_null.then(|| "an absent attribute is not NULL; for that, type `IS MISSING` or `IS NOT MISSING`".to_owned())
}

/// SQL would convert such a string. In an equality it is usually meant, as for a postal code.
fn about_quoted_number(test: &Test) -> Option<String> {
    let bound = match test {
        Test::Compare { comparator: Comparator::Equal | Comparator::NotEqual, .. } => return None,
        Test::Compare { right: bound, .. } | Test::Between { lower: bound, .. } => bound,
        _ => return None,
    };
    let Operand::Of(Source::Value(AttributeValue::S(text))) = bound else { return None };
    let is_number = text.parse::<f64>().is_ok_and(f64::is_finite);
    is_number.then(|| format!("{text} in quotes is a string, which no number matches; for a number, type `{text}`"))
}

fn written_values(verb: &Verb) -> Vec<&AttributeValue> {
    match verb {
        Verb::Insert(item) => item.iter().map(|(_, value)| value).collect(),
        Verb::Update(update, _) => update.sets.iter().filter_map(|(_, value)| literal_of(value)).collect(),
        _ => Vec::new(),
    }
}

fn literal_of(value: &SetValue) -> Option<&AttributeValue> {
    match value {
        SetValue::Of(SetOperand { otherwise: Source::Value(literal), .. }) => Some(literal),
        _ => None,
    }
}

fn copied_attribute(verb: &Verb) -> Option<&str> {
    let Verb::Update(update, _) = verb else { return None };
    update.sets.iter().find_map(|(_, value)| match value {
        SetValue::Of(operand) => attribute_of(&operand.otherwise),
        _ => None,
    })
}
