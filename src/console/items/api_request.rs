//! Translates a query of the console into the DynamoDB request that finds the same items.
//!
//! The console's queries see whole items through any index, and take any condition beside the keys.
//! A `Query` does neither, so the request may have to read more than the console has.

use serde_json::{Value, json};
use slipring_admin::command::QueryArguments;
use slipring_admin::statement_text::StatementText;
use slipring_http::dynamodb::refusal_of_select;
use slipring_item::expression::{
    Access, AttributeType, Condition, DocumentPath, ExpressionKind, IndexCondition, Printed, QueryPlan, SortTest, Test,
    check_query_filter,
};
use slipring_item::partiql::{Statement, Verb};
use slipring_item::{IndexKeys, KeyKind, KeyValue, Projected, TableName, TableSchema, value_to_dynamodb_json};

use super::query::keys_of;
use crate::console::code::ApiRequest;

const OTHER_ORDER: &str = "So it may find the items in another order.";

/// Returns the request, and notes on how its result differs from the console's.
pub(crate) fn of_query(table: &TableSchema, arguments: &QueryArguments, access: &Access) -> (ApiRequest, Vec<String>) {
    let condition = arguments.condition.as_deref().and_then(|text| Condition::from_plain_text(text).ok());
    let terms = condition.map(terms_of).unwrap_or_default();
    if let Access::Index(index, range) = access
        && let Some(obstacle) = obstacle(table, index, &terms)
    {
        let note = format!("the code reads the table itself, because {obstacle}. {OTHER_ORDER}");
        return (without_index(table, index, range, terms), vec![note]);
    }
    let mut request = request(table, access, terms, arguments.descending);
    let mut notes = Vec::new();
    if request.operation == "Scan" && *access != Access::Scan {
        notes.push(format!("the code scans, because DynamoDB has no `Query` for this condition. {OTHER_ORDER}"));
    }
    if let Access::Index(name, _) = access
        && table.settings.index(name).is_some_and(|index| index.projection != Projected::All)
    {
        if is_local(table, name) {
            request.parameters["Select"] = "ALL_ATTRIBUTES".into();
        } else {
            notes.push("the code gets only the attributes that this index projects.".to_owned());
        }
    }
    (request, notes)
}

/// Returns the request for a `SELECT`, or why the API would not answer it as the console has.
pub(crate) fn of_statement(table: &TableSchema, statement: &StatementText) -> Result<ApiRequest, String> {
    let parsed = Statement::parse(&statement.text, &[]).map_err(|error| error.explanation().to_owned())?;
    if let Verb::Select(select) = &parsed.verb {
        let (index, condition) = (select.index.as_deref(), parsed.condition.as_ref());
        // Through a global index, the console's statements see no more than the API's.
        if let Some(local) = index.filter(|index| is_local(table, index))
            && let Some(obstacle) = obstacle(table, local, parsed.condition.as_slice())
        {
            return Err(obstacle);
        }
        if let Some(refusal) = refusal_of_select(&keys_of(table, index), select, condition) {
            return Err(refusal.to_string());
        }
    }
    Ok(ApiRequest::select(&statement.text))
}

fn is_local(table: &TableSchema, index: &str) -> bool {
    table.settings.local_indexes.iter().any(|local| local.name == index)
}

/// Says why the API cannot find the items that meet these terms through an index.
fn obstacle(table: &TableSchema, index: &str, terms: &[Condition]) -> Option<String> {
    if !TableName::is_valid_in_dynamodb(index) {
        return Some(format!("DynamoDB clients cannot use `{index}` as the name of an index"));
    }
    let projected = table.projected_names(table.settings.index(index)?)?;
    let lacking = terms.iter().flat_map(Condition::paths).find(|path| !projected.contains(path.root()))?;
    Some(format!("the index `{index}` does not project `{}`", lacking.root()))
}

/// Finds the items of an index in its table. They are those that have its key attributes.
fn without_index(table: &TableSchema, index: &str, range: &IndexCondition, mut terms: Vec<Condition>) -> ApiRequest {
    let (own, keys) = (keys_of(table, None), keys_of(table, Some(index)));
    let compared = range.equal.len() + usize::from(range.next.is_some());
    for key in keys.attributes().skip(compared).filter(|key| own.attributes().all(|own| own != *key)) {
        let expected = match key.kind {
            KeyKind::S => AttributeType::S,
            KeyKind::N => AttributeType::N,
            KeyKind::B => AttributeType::B,
        };
        terms.push(Test::HasType { operand: DocumentPath::attribute(&key.name).into(), expected }.into());
    }
    let mut bare = table.clone();
    bare.settings.local_indexes.clear();
    bare.settings.global_indexes.clear();
    let plan = QueryPlan::of(&bare, &Condition::All(terms.clone()), None);
    request(table, &plan.access, terms, false)
}

/// Returns a `Query` where DynamoDB allows one, and otherwise a `Scan`.
fn request(table: &TableSchema, access: &Access, terms: Vec<Condition>, descends: bool) -> ApiRequest {
    let (index, range) = match access {
        Access::Key(range) => (None, Some(range)),
        Access::Index(index, range) => (Some(index.as_str()), Some(range).filter(|range| !range.equal.is_empty())),
        Access::Scan => (None, None),
    };
    let mut parameters = json!({"TableName": table.name.as_str()});
    if let Some(index) = index {
        parameters["IndexName"] = index.into();
    }
    let Some((key, filter)) = range.and_then(|range| split(&terms, range, &keys_of(table, index))) else {
        add_filter(&mut parameters, terms);
        return ApiRequest { operation: "Scan", parameters };
    };
    add_expression(&mut parameters, "KeyConditionExpression", key);
    add_filter(&mut parameters, filter);
    if descends {
        parameters["ScanIndexForward"] = false.into();
    }
    ApiRequest { operation: "Query", parameters }
}

/// Returns the conditions that must all hold.
fn terms_of(condition: Condition) -> Vec<Condition> {
    match condition {
        Condition::All(conditions) => conditions.into_iter().flat_map(terms_of).collect(),
        other => vec![other],
    }
}

/// Separates the key condition from the other terms, unless one of those names a key attribute.
fn split(terms: &[Condition], range: &IndexCondition, keys: &IndexKeys) -> Option<(Printed, Vec<Condition>)> {
    let key = key_condition(range, keys);
    let covered = terms_of(Condition::parse(ExpressionKind::Filter, &key.text, &mut key.placeholders()).ok()?);
    let filter: Vec<Condition> = terms.iter().filter(|term| !covered.contains(term)).cloned().collect();
    let names = || keys.attributes().map(|attribute| attribute.name.as_str());
    filter.iter().all(|term| check_query_filter(term, names()).is_ok()).then_some((key, filter))
}

fn key_condition(range: &IndexCondition, keys: &IndexKeys) -> Printed {
    let tests = range.equal.iter().cloned().map(SortTest::Equal).chain(range.next.clone());
    let mut printed = Printed::default();
    let mut terms = Vec::new();
    for (attribute, test) in keys.attributes().zip(tests) {
        let name = format!("#key{}", printed.names.len());
        let mut placeholder = |value: KeyValue| {
            let placeholder = format!(":key{}", printed.values.len());
            printed.values.insert(placeholder.clone(), value.into());
            placeholder
        };
        terms.push(match test {
            SortTest::Equal(value) => format!("{name} = {}", placeholder(value)),
            SortTest::Less(value) => format!("{name} < {}", placeholder(value)),
            SortTest::LessOrEqual(value) => format!("{name} <= {}", placeholder(value)),
            SortTest::Greater(value) => format!("{name} > {}", placeholder(value)),
            SortTest::GreaterOrEqual(value) => format!("{name} >= {}", placeholder(value)),
            SortTest::Between(lower, upper) => {
                format!("{name} BETWEEN {} AND {}", placeholder(lower), placeholder(upper))
            }
            SortTest::BeginsWith(value) => format!("begins_with({name}, {})", placeholder(value)),
        });
        printed.names.insert(name, attribute.name.clone());
    }
    Printed { text: terms.join(" AND "), ..printed }
}

fn add_filter(parameters: &mut Value, terms: Vec<Condition>) {
    match &terms[..] {
        [] => {}
        [only] => add_expression(parameters, "FilterExpression", only.print()),
        _ => add_expression(parameters, "FilterExpression", Condition::All(terms).print()),
    }
}

fn add_expression(parameters: &mut Value, field: &str, Printed { text, names, values }: Printed) {
    parameters[field] = text.into();
    for (placeholder, name) in names {
        parameters["ExpressionAttributeNames"][placeholder] = name.into();
    }
    for (placeholder, value) in values {
        parameters["ExpressionAttributeValues"][placeholder] = value_to_dynamodb_json(&value);
    }
}

#[cfg(test)]
mod tests {
    use slipring_admin::commands::query::plan;
    use slipring_item::{Billing, Conflict, IndexSchema, KeyAttribute, TableSettings};

    use super::{ApiRequest, KeyKind, Projected, QueryArguments, TableName, TableSchema, of_query, of_statement};

    fn table() -> TableSchema {
        let key = |name: &str| KeyAttribute { name: name.to_owned(), kind: KeyKind::S };
        let index = |name: &str, partition: &str| IndexSchema {
            name: name.to_owned(),
            partition_key: partition.to_owned(),
            sort_key: Some("day".to_owned()),
            projection: Projected::KeysOnly,
            billing: Billing::default(),
        };
        let settings = TableSettings {
            attributes: vec![key("city"), key("day")],
            local_indexes: vec![index("local", "id")],
            global_indexes: vec![index("global", "city"), index("by city", "city")],
            ..TableSettings::default()
        };
        let (name, conflict) = (TableName::new("orders").unwrap(), Conflict::Lww);
        TableSchema {
            name,
            conflict,
            partition_key: key("id"),
            sort_key: Some(key("at")),
            settings,
            ..TableSchema::kv()
        }
    }

    fn translated(index: &str, condition: &str) -> (ApiRequest, Vec<String>) {
        let (index, condition) = (Some(index.to_owned()), Some(condition.to_owned()));
        let arguments = QueryArguments { table: "orders".to_owned(), condition, index, descending: false, limit: None };
        let (search, _) = plan(&table(), &arguments).unwrap();
        of_query(&table(), &arguments, search.access())
    }

    #[test]
    fn an_index_that_the_api_cannot_use_gives_way_to_its_table() {
        for (index, condition, operation, reason) in [
            ("global", "city = 'Oslo' and total > 1", "Scan", "does not project `total`"),
            ("global", "total > 1", "Scan", "does not project `total`"),
            ("local", "id = 'a' and total > 1", "Query", "does not project `total`"),
            ("by city", "city = 'Oslo'", "Scan", "cannot use `by city`"),
        ] {
            let (request, notes) = translated(index, condition);
            assert_eq!((request.operation, request.parameters.get("IndexName")), (operation, None), "{condition}");
            assert!(request.parameters["FilterExpression"].to_string().contains("attribute_type"), "{condition}");
            assert!(notes[0].contains(reason), "{notes:?}");
        }
    }

    #[test]
    fn a_local_index_fetches_whole_items() {
        let (request, notes) = translated("local", "id = 'a'");
        assert_eq!((request.parameters["Select"].as_str(), notes.len()), (Some("ALL_ATTRIBUTES"), 0));
    }

    #[test]
    fn a_statement_that_only_the_console_runs_has_no_code() {
        let refusal = |text: &str| of_statement(&table(), &text.parse().unwrap()).err().unwrap_or_default();
        assert_eq!(refusal("SELECT * FROM orders WHERE id = 'a' ORDER BY \"at\" DESC;"), "");
        assert!(refusal("SELECT * FROM orders.\"local\" WHERE total > 1").contains("does not project `total`"));
        assert!(refusal("SELECT * FROM orders WHERE id = 'a' OR id IN ['a', 'b']").contains("Overlapping"));
        assert!(!refusal("SELECT größe FROM orders").is_empty());
    }
}
