//! Each statement does what the request of the same meaning does. Random steps go to one table as
//! statements and to another as requests, and the answers and the tables must stay equal.

use std::collections::{BTreeMap, BTreeSet};

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use crate::inputs;
use crate::support::cluster::{Cluster, ask};
use crate::support::dynamodb::Connection;

const STEPS: usize = 600;

/// Each value as a literal and in DynamoDB JSON. In the texts below, `$0` stands for the first one,
/// `$*` for any one, and `@` for an attribute.
const VALUES: [(&str, &str); 8] = [
    ("0", r#"{"N": "0"}"#),
    ("1", r#"{"N": "1"}"#),
    ("2", r#"{"N": "2"}"#),
    ("'it''s'", r#"{"S": "it's"}"#),
    ("[1, 'x']", r#"{"L": [{"N": "1"}, {"S": "x"}]}"#),
    ("<<1, 2>>", r#"{"NS": ["1", "2"]}"#),
    ("{'k': 1}", r#"{"M": {"k": {"N": "1"}}}"#),
    ("NULL", r#"{"NULL": true}"#),
];

/// Each is in PartiQL, and then an expression.
const CONDITIONS: [(&str, &str); 10] = [
    ("@ = $*", "@ = $*"),
    ("@ != $*", "@ <> $*"),
    ("@ < $2", "@ < $2"),
    ("@ BETWEEN $0 AND $1", "@ BETWEEN $0 AND $1"),
    ("@ NOT IN [$*, $1]", "NOT @ IN ($*, $1)"),
    ("@ IS MISSING OR b = $*", "attribute_not_exists(@) OR b = $*"),
    ("@ IS NOT MISSING", "attribute_exists(@)"),
    ("contains(@, $1) OR begins_with(b, $3)", "contains(@, $1) OR begins_with(b, $3)"),
    ("NOT size(@) > $1", "NOT size(@) > $1"),
    ("@['k'] = $1 OR @[0] = $1", "@.k = $1 OR @[0] = $1"),
];

const UPDATES: [(&str, &str); 9] = [
    ("SET a = $* SET b = $1", "SET a = $*, b = $1"),
    ("SET @ = $*", "SET @ = $*"),
    ("SET @ = @ - $1", "SET @ = @ - $1"),
    ("SET a = if_not_exists(b, $0) + $2", "SET a = if_not_exists(b, $0) + $2"),
    ("SET @ = list_append($4, @)", "SET @ = list_append($4, @)"),
    ("SET @ = set_add(@, $5)", "ADD @ $5"),
    ("SET @ = set_delete(@, $5)", "DELETE @ $5"),
    ("SET @.k = $*", "SET @.k = $*"),
    ("REMOVE @", "REMOVE @"),
];

const RETURNS: [(&str, &str); 5] = [
    ("", "NONE"),
    ("RETURNING ALL OLD *", "ALL_OLD"),
    ("RETURNING ALL NEW *", "ALL_NEW"),
    ("RETURNING MODIFIED OLD *", "UPDATED_OLD"),
    ("RETURNING MODIFIED NEW *", "UPDATED_NEW"),
];

fn value(at: usize) -> Value {
    serde_json::from_str(VALUES[at].1).expect("JSON")
}

/// One step, in both spellings.
struct Twins {
    statement: Value,
    /// The request's operation without `Item`, as a transaction names it.
    action: &'static str,
    request: Value,
}

struct Dice(StdRng);

impl Dice {
    fn below(&mut self, end: usize) -> usize {
        self.0.random_range(..end)
    }

    /// Picks a pair of texts, and fills in both alike.
    fn pick(&mut self, pairs: &[(&str, &str)]) -> (String, String) {
        let (one, other) = pairs[self.below(pairs.len())];
        let (name, any) = (["a", "b"][self.below(2)], format!("${}", self.below(VALUES.len())));
        let fill = |text: &str| text.replace('@', name).replace("$*", &any);
        (fill(one), fill(other))
    }

    /// Writes each value of the statement as a literal or as a parameter.
    fn twins(&mut self, text: &str, action: &'static str, mut request: Value) -> Twins {
        let (mut pieces, mut parameters) = (text.split('$'), Vec::new());
        let mut text = pieces.next().unwrap_or_default().to_owned();
        for piece in pieces {
            let (at, is_literal) = (piece[..1].parse::<usize>().expect("a digit"), self.below(2) == 0);
            text.extend([if is_literal { VALUES[at].0 } else { "?" }, &piece[1..]]);
            parameters.extend((!is_literal).then(|| value(at)));
        }
        let parameters = Some(parameters).filter(|all| !all.is_empty());
        let printed = request.to_string().replace('$', ":");
        request = serde_json::from_str(&printed).expect("JSON");
        for at in (0..VALUES.len())
            .filter(|at| [' ', ',', ')', '"'].iter().any(|end| printed.contains(&format!(":{at}{end}"))))
        {
            request["ExpressionAttributeValues"][format!(":{at}")] = value(at);
        }
        request["TableName"] = json!("requests");
        Twins { statement: json!({"Statement": text, "Parameters": parameters}), action, request }
    }

    /// Returns a write to an item of the partition `p`.
    fn write(&mut self, p: usize, is_in_transaction: bool) -> Twins {
        let (s, a) = (self.below(3), self.below(VALUES.len()));
        let key = json!({"p": value(p), "s": value(s)});
        let (rest, condition) =
            if self.below(3) == 0 { self.pick(&[("s > -1", "s >= $0")]) } else { self.pick(&CONDITIONS) };
        let (matching, exists) =
            (format!("WHERE s = ${s} AND ({rest}) AND p = ${p}"), format!("attribute_exists(p) AND ({condition})"));
        let kind = self.below(if is_in_transaction { 7 } else { 6 });
        let (returning, returns) = RETURNS[self.below(if is_in_transaction {
            1
        } else if kind == 2 {
            2
        } else {
            5
        })];
        match kind {
            0 | 1 => {
                let item = json!({"p": value(p), "s": value(s), "a": value(a)});
                let request = json!({"Item": item, "ConditionExpression": "attribute_not_exists(p)"});
                self.twins(&format!("INSERT INTO statements VALUE {{'p': ${p}, 's': ${s}, 'a': ${a}}}"), "Put", request)
            }
            2 => {
                let condition = format!("attribute_not_exists(p) OR ({condition})");
                let request = json!({"Key": key, "ConditionExpression": condition, "ReturnValues": returns});
                self.twins(&format!("DELETE FROM statements {matching} {returning}"), "Delete", request)
            }
            6 => {
                let request = json!({"Key": key, "ConditionExpression": exists});
                self.twins(&format!("EXISTS(SELECT * FROM statements {matching})"), "ConditionCheck", request)
            }
            _ => {
                let (update, expression) = self.pick(&UPDATES);
                let request = json!({
                    "Key": key, "UpdateExpression": expression, "ConditionExpression": exists, "ReturnValues": returns,
                });
                self.twins(&format!("UPDATE statements {update} {matching} {returning}"), "Update", request)
            }
        }
    }

    fn select(&mut self) -> Twins {
        let ((rest, filter), (columns, projection)) =
            (self.pick(&CONDITIONS), self.pick(&[("*", ""), ("s, @", "s, @")]));
        let projection = Some(projection).filter(|names| !names.is_empty());
        let mut request = json!({"FilterExpression": filter, "ProjectionExpression": projection});
        let text = format!("SELECT {columns} FROM statements WHERE ({rest})");
        if self.below(3) == 0 {
            return self.twins(&text, "Scan", request);
        }
        let (range, is_forward) = (["", " AND s > $0", " AND s BETWEEN $0 AND $1"][self.below(3)], self.below(2) == 0);
        let keys = format!("p = ${}{range}", self.below(3));
        request["KeyConditionExpression"] = json!(keys);
        request["ScanIndexForward"] = json!(is_forward);
        self.twins(
            &format!("{text} AND {keys} ORDER BY s {}", if is_forward { "ASC" } else { "DESC" }),
            "Query",
            request,
        )
    }
}

/// Reduces an answer to what both spellings have in common: its error, or else its items.
fn outcome(answer: &Value) -> (String, Vec<Value>) {
    let error = answer["__type"].as_str().and_then(|name| name.rsplit('#').next()).unwrap_or("ok");
    let reasons = answer["CancellationReasons"].as_array().into_iter().flatten();
    let codes = reasons.filter_map(|reason| reason["Code"].as_str());
    let error = [error].into_iter().chain(codes).collect::<Vec<_>>().join(" ");
    let items = answer["Items"].as_array().into_iter().flatten().chain(answer.get("Attributes")).cloned().collect();
    (error.replace("DuplicateItem", "ConditionalCheckFailed"), items)
}

#[test]
#[ignore = "slow"]
fn each_statement_does_what_its_request_does() {
    let cluster = Cluster::start_with(1, &[("ring.partitions", "8")]);
    for table in ["statements", "requests"] {
        ask(&cluster.nodes[0], &["create", table, "--key", "p:N", "--sort", "s:N", "--mode", "leader"]);
    }
    let mut connection = Connection::open(&cluster.nodes[0].http).expect("a connection");
    let mut call = |operation: &str, parameters: &Value| {
        outcome(&connection.ask(operation, parameters).expect("an answer").json())
    };
    let seed = inputs::seed();
    let (mut dice, mut seen) = (Dice(StdRng::seed_from_u64(seed)), BTreeMap::<&str, BTreeSet<String>>::new());
    for _ in 0..STEPS {
        let (p, kind) = (dice.below(3), dice.below(5));
        let (action, statement, request) = if kind == 0 {
            let both = [dice.write(p, true), dice.write((p + 1) % 3, true)];
            let actions: Vec<Value> = both.iter().map(|one| json!({one.action: one.request})).collect();
            (
                "TransactWrite",
                json!({"TransactStatements": both.map(|one| one.statement)}),
                json!({"TransactItems": actions}),
            )
        } else {
            let Twins { statement, action, request } = if kind == 1 { dice.select() } else { dice.write(p, false) };
            (action, statement, request)
        };
        let (execute, suffix) = match kind {
            0 => ("ExecuteTransaction", "Items"),
            1 => ("ExecuteStatement", ""),
            _ => ("ExecuteStatement", "Item"),
        };
        let answer = call(execute, &statement);
        assert_eq!(answer, call(&format!("{action}{suffix}"), &request), "seed {seed}: {statement} and {request}");
        let [one, other] = ["statements", "requests"].map(|table| call("Scan", &json!({"TableName": table})));
        assert_eq!(one, other, "seed {seed}: the tables differ after {statement} and {request}");
        seen.entry(action).or_default().insert(if answer.1.is_empty() { answer.0 } else { "items".to_owned() });
    }
    // Two refusals would be equal too, so each kind of step must also have succeeded.
    assert_eq!(seen.len(), 6, "{seen:?}");
    assert!(seen.values().all(|kinds| kinds.contains("ok") || kinds.contains("items")), "seed {seed}: {seen:?}");
    assert!(["items", "ConditionalCheckFailedException"].iter().all(|kind| seen["Update"].contains(*kind)), "{seen:?}");
}
