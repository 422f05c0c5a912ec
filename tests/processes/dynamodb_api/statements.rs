//! PartiQL through three nodes, each request at another one.

use std::cell::Cell;

use serde_json::{Value, json};

use crate::support::cluster::{Cluster, admin, ask};
use crate::support::dynamodb::Connection;

/// The table `songs` has the keys `artist` and `n`, and three items for each of `a`, `b` and `c`.
struct Songs {
    cluster: Cluster,
    turn: Cell<usize>,
}

impl Songs {
    fn start() -> Self {
        let songs = Self { cluster: Cluster::start_with(3, &[("ring.partitions", "8")]), turn: Cell::new(0) };
        ask(&songs.cluster.nodes[0], &["create", "songs", "--key", "artist", "--sort", "n:N", "--mode", "leader"]);
        for (artist, n) in ["a", "b", "c"].into_iter().flat_map(|artist| [1, 2, 10].map(|n| (artist, n))) {
            let item = format!("{{'artist': '{artist}', 'n': {n}, 'name': '{artist}{n}', 'tags': {{'all': ['x']}}}}");
            assert_eq!(songs.run(&format!("INSERT INTO songs VALUE {item}")), json!({"Items": []}));
        }
        songs
    }

    fn call(&self, operation: &str, parameters: &Value) -> Value {
        let node = &self.cluster.nodes[self.turn.replace(self.turn.get() + 1) % 3];
        Connection::open(&node.http).and_then(|mut it| it.ask(operation, parameters)).expect("an answer").json()
    }

    fn run(&self, statement: &str) -> Value {
        self.call("ExecuteStatement", &json!({"Statement": statement, "ConsistentRead": true}))
    }

    fn together(&self, operation: &str, statements: &[&str]) -> Value {
        let all: Vec<Value> = statements.iter().map(|text| json!({"Statement": text})).collect();
        self.call(operation, &json!({"Statements": all, "TransactStatements": all}))
    }

    /// Returns the names that a `SELECT` finds, in pages of at most `limit` items read.
    fn names(&self, rest: &str, limit: u32) -> String {
        let (mut names, mut token) = (Vec::new(), Value::Null);
        loop {
            let request = json!({"Statement": format!("SELECT name FROM {rest}"), "Limit": limit, "NextToken": token});
            let page = self.call("ExecuteStatement", &request);
            let items = page["Items"].as_array().unwrap_or_else(|| panic!("{rest}: {page}"));
            assert!(items.len() <= limit as usize);
            names.extend(items.iter().map(|item| item["name"]["S"].as_str().expect("a name").to_owned()));
            token = page["NextToken"].clone();
            if token.is_null() {
                return names.join(" ");
            }
        }
    }
}

fn assert_refused(answer: &Value, expected: &str) {
    assert!(answer["__type"].is_string() && answer.to_string().contains(expected), "{answer}");
}

#[test]
fn a_select_finds_the_same_items_in_pages_of_any_size() {
    let songs = Songs::start();
    ask(&songs.cluster.nodes[0], &["index", "create", "songs", "by-name", "--key", "name"]);
    let by_index = r#"songs."by-name" WHERE name IN ['c2', 'a1']"#;
    for node in &songs.cluster.nodes {
        node.wait_until("the index is built", || ask(node, &["index", "list", "songs"]).to_string().contains("active"));
    }
    let cases = [
        ("songs WHERE artist = 'b' AND n > 1 ORDER BY n DESC", "b10 b2"),
        ("songs WHERE artist IN ['a', 'x', 'c'] AND (n < 2 OR n > 2) ORDER BY artist DESC, n", "c1 c10 a1 a10"),
        ("songs WHERE artist IN ['c', 'a'] AND n <> 2", "a1 a10 c1 c10"),
        ("songs WHERE artist IN ['c', 'a'] ORDER BY artist", "a10 a2 a1 c10 c2 c1"),
        ("songs WHERE (artist = 'a' AND n = 2) OR (artist = 'c' AND n = 1)", "a2 c1"),
        ("songs WHERE begins_with(name, 'c1') AND other IS MISSING", "c1 c10"),
        (by_index, "a1 c2"),
    ];
    for ((rest, expected), limit) in cases.into_iter().flat_map(|case| [1, 2, 3, 100].map(|limit| (case, limit))) {
        assert_eq!(songs.names(rest, limit), expected, "{rest}, {limit} at a time");
    }
    let nested = songs.run("SELECT tags.\"all\"[0], absent FROM songs WHERE artist = 'a' AND n = 1");
    assert_eq!(nested, json!({"Items": [{"all[0]": {"S": "x"}}]}));

    let first = songs.call("ExecuteStatement", &json!({"Statement": "SELECT * FROM songs", "Limit": 1}));
    let other = json!({"Statement": "SELECT n FROM songs", "NextToken": first["NextToken"]});
    assert_refused(&songs.call("ExecuteStatement", &other), "does not belong");
    assert_refused(&songs.run("SELECT * FROM songs ORDER BY n"), "Must have WHERE clause");
}

#[test]
fn a_write_needs_its_whole_key_and_meets_its_condition() {
    let songs = Songs::start();
    let refusals = [
        ("INSERT INTO songs VALUE {'artist': 'a', 'n': 1}", "DuplicateItemException"),
        ("UPDATE songs SET name = 'x' WHERE artist = 'a' AND n = 7", "ConditionalCheckFailedException"),
        ("UPDATE songs SET n = 5 WHERE artist = 'a' AND n = 1", "part of the key"),
        ("DELETE FROM songs WHERE artist = 'a' AND n = 1 AND name = 'other'", "ConditionalCheckFailedException"),
        ("DELETE FROM songs WHERE artist = 'a' AND n = 1 OR n = 2", "mandatory equality"),
        ("DELETE FROM songs WHERE artist = 'a' AND n = 1 AND", "Missing right-hand side"),
        ("DELETE FROM songs", "mandatory equality"),
        ("DELETE FROM songs WHERE artist = 'a' AND n = '1'", "in table's schema: Key n"),
        ("UPDATE songs SET name = 'x' WHERE artist = NULL AND n = 1", "Key name: artist, Key type: NULL"),
        ("INSERT INTO songs VALUE {'artist': 'a'}", "present in the item: Key n"),
    ];
    refusals.iter().for_each(|(statement, expected)| assert_refused(&songs.run(statement), expected));
    assert_eq!(songs.run("DELETE FROM songs WHERE artist = 'a' AND n = 7 AND name = 'x'"), json!({"Items": []}));
    assert_eq!(songs.names("songs WHERE artist = 'a'", 9), "a1 a2 a10");

    let update =
        songs.run("UPDATE songs SET name = 'new' REMOVE tags WHERE n = 1 AND artist = 'a' RETURNING MODIFIED NEW *");
    assert_eq!(update, json!({"Items": [{"name": {"S": "new"}}]}));
    let delete = songs.run("DELETE FROM songs WHERE artist = 'a' AND n = 1 AND name = 'new' RETURNING ALL OLD *");
    assert_eq!(delete, json!({"Items": [{"artist": {"S": "a"}, "n": {"N": "1"}, "name": {"S": "new"}}]}));
    assert_eq!(songs.names("songs WHERE artist = 'a'", 9), "a2 a10");
}

#[test]
fn a_transaction_does_all_or_nothing_and_a_batch_what_it_can() {
    let songs = Songs::start();
    let (delete, duplicate) =
        ("DELETE FROM songs WHERE artist = 'a' AND n = 1", "INSERT INTO songs VALUE {'artist': 'b', 'n': 1}");
    let check = "EXISTS(SELECT * FROM songs WHERE artist = 'c' AND n = 1 AND name = 'c1')";
    let read = "SELECT name FROM songs WHERE artist = 'a' AND n = 1";
    assert_refused(&songs.together("ExecuteTransaction", &[delete, duplicate, check]), "[None, DuplicateItem, None]");
    assert_refused(
        &songs.together("ExecuteTransaction", &[delete, &check.replace("c1", "x")]),
        "ConditionalCheckFailed]",
    );
    assert_refused(
        &songs.together("ExecuteTransaction", &[delete, "DELETE FROM"]),
        "[1]: Statement wasn't well formed",
    );
    assert_refused(&songs.together("BatchExecuteStatement", &[delete, read]), "cannot be mixed");
    assert_refused(&songs.together("BatchExecuteStatement", &[delete, delete]), "duplicates");
    assert_eq!(songs.together("ExecuteTransaction", &[read]), json!({"Responses": [{"Item": {"name": {"S": "a1"}}}]}));

    assert_eq!(songs.together("ExecuteTransaction", &[delete, check]), json!({"Responses": []}));
    assert_eq!(songs.together("ExecuteTransaction", &[read]), json!({"Responses": [{}]}));
    let batch = songs.together("BatchExecuteStatement", &[duplicate, "nonsense", &delete.replace('1', "2")]);
    let codes = [0, 1, 2].map(|at| batch["Responses"][at]["Error"]["Code"].as_str());
    assert_eq!(codes, [Some("DuplicateItem"), Some("ValidationError"), None]);
    assert_eq!(songs.names("songs WHERE artist = 'a'", 9), "a10");
}

#[test]
fn a_batch_refuses_one_statement_and_a_transaction_names_it() {
    let songs = Songs::start();
    let read = "SELECT name FROM songs WHERE artist = 'a' AND n = 1";
    let key = "WHERE artist = 'b' AND n = 2";
    let cases = [
        (format!("SELECT * FROM songs {key} AND name = 'b2'"), "Select statements within"),
        ("SELECT * FROM songs WHERE artist = 'b'".to_owned(), "Select statements within"),
        (format!("SELECT size(name) FROM songs {key}"), "Unexpected path component at 1:8:4"),
        (format!("SELECT * FROM songs {key} AND name = 3e130"), "Number overflow"),
    ];
    for (statement, beginning) in &cases {
        let batch = songs.together("BatchExecuteStatement", &[read, statement]);
        let [done, refused] = [0, 1].map(|at| &batch["Responses"][at]);
        assert_eq!(*done, json!({"TableName": "songs", "Item": {"name": {"S": "a1"}}}));
        let message = refused["Error"]["Message"].as_str().expect("a message");
        assert!(message.starts_with(beginning) && refused.get("TableName").is_none(), "{refused}");
        let named = format!("Validation failed in TransactStatements[1]: {beginning}");
        assert_refused(&songs.together("ExecuteTransaction", &[read, statement]), &named);
    }
    let writes = [
        (format!("EXISTS(SELECT * FROM songs {key})"), "[0]: EXISTS() must contain"),
        (format!("DELETE FROM songs {key} RETURNING ALL OLD *"), "[0]: RETURNING clause is not supported"),
    ];
    for (statement, expected) in &writes {
        assert_refused(&songs.together("ExecuteTransaction", &[statement]), expected);
    }

    let invalid = json!({"Statement": read.replace('1', "?"), "Parameters": [{"N": "4e5000000000"}]});
    let both = json!([{"Statement": read}, invalid]);
    let message = "The parameter cannot be converted to a numeric value: 4e5000000000";
    let batch = songs.call("BatchExecuteStatement", &json!({"Statements": both}));
    assert_eq!(batch["Responses"][0]["Item"]["name"]["S"], "a1");
    assert_eq!(batch["Responses"][1], json!({"Error": {"Code": "ValidationError", "Message": message}}));
    assert_eq!(songs.call("ExecuteTransaction", &json!({"TransactStatements": both}))["message"], message);
}

#[test]
fn a_statement_that_is_malformed_too_long_or_too_deep_changes_nothing() {
    let songs = Songs::start();
    let before = songs.run("SELECT * FROM songs");
    let delete = "DELETE FROM songs WHERE artist = 'a' AND n = 1";
    let update = "UPDATE songs SET name = 'x' WHERE artist = 'a' AND n = 1";
    let insert = "INSERT INTO songs VALUE {'artist': 'z', 'n': 1}";
    // Each tail follows a statement that would succeed. The quote ends the message in its JSON.
    let (leftover, unreadable) = ("Unexpected token after expression", "can't be processed: \"");
    let tails = [
        (" )", leftover),
        (" 'open", unreadable),
        ("; DELETE FROM songs", "after semicolon"),
        (" /* AND n = 2", unreadable),
        (" LIMIT 1", leftover),
    ];
    let mut cases: Vec<(String, String)> = Vec::new();
    for (valid, (tail, expected)) in
        [delete, update, insert].into_iter().flat_map(|valid| tails.map(|tail| (valid, tail)))
    {
        cases.push((format!("{valid}{tail}"), expected.to_owned()));
    }
    let nested = format!("{delete} AND\n{}n = 1{}", "(".repeat(3_000), ")".repeat(3_000));
    cases.push((nested, "levels are nested".to_owned()));
    let list = update.replace("'x'", &format!("\n{}{}", "[".repeat(3_000), "]".repeat(3_000)));
    cases.push((list, "levels are nested".to_owned()));
    cases.push((format!("{delete}{}", " ".repeat(8_192)), "less than or equal to 8192".to_owned()));
    for (statement, expected) in &cases {
        assert_refused(&songs.run(statement), expected);
        assert_refused(&songs.together("ExecuteTransaction", &[&delete.replace('1', "2"), statement]), expected);
    }
    assert_eq!(songs.run("SELECT * FROM songs"), before);
    let counted =
        |labels: &str| songs.cluster.metric_sum(&format!("slipring_statement_requests_total{{operation={labels}}}"));
    assert_eq!(counted(r#""ExecuteStatement",outcome="ok""#), 11.0);
    // The statement that is too long is refused with its request, before it is counted.
    assert_eq!(counted(r#""ExecuteTransaction",outcome="refused""#), 17.0);
}

/// What one node accepts, the item's leader on another node must be able to read.
#[test]
fn a_statement_of_any_depth_is_done_or_refused_through_every_node() {
    let songs = Songs::start();
    for depth in 1..=42 {
        let list = format!("{}1{}", "[".repeat(depth), "]".repeat(depth));
        let condition = format!("{}n = 1{}", "(n = 1 OR n = 2 AND ".repeat(depth), ")".repeat(depth));
        let statements = [
            format!("UPDATE songs SET deep = {list} WHERE artist = 'a' AND n = 1"),
            format!("DELETE FROM songs WHERE artist = 'z' AND n = 1 AND deep <> {list} AND {condition}"),
            format!("DELETE FROM songs WHERE artist = 'z' AND n = 1 AND {condition}"),
            format!("INSERT INTO songs VALUE {{'artist': 'deep', 'n': {depth}, 'deep': {list}}}"),
        ];
        // Four statements go to three nodes, so each form reaches every node in turn.
        for statement in &statements {
            let answer = songs.run(statement);
            let is_refused = answer["__type"].as_str().is_some_and(|name| name.ends_with("#ValidationException"));
            let is_done = answer == json!({"Items": []});
            assert!((is_done && depth <= 40) || (is_refused && depth > 30), "{statement}: {answer}");
        }
    }
}

#[test]
fn a_page_does_not_go_on_in_a_later_table_of_the_same_name() {
    let songs = Songs::start();
    let nodes = &songs.cluster.nodes;
    let mut request = json!({"Statement": "SELECT * FROM songs", "Limit": 1});
    request["NextToken"] = songs.call("ExecuteStatement", &request)["NextToken"].take();
    let wait_for = |exists: bool| {
        let knows = |node| admin(node, &["describe", "songs"]).status.success();
        nodes[0].wait_until("all nodes know of the change", || nodes.iter().all(|node| knows(node) == exists));
    };
    ask(&nodes[0], &["drop", "songs", "--confirm", "songs"]);
    wait_for(false);
    assert_refused(&songs.call("ExecuteStatement", &request), "ResourceNotFoundException");
    ask(&nodes[0], &["create", "songs", "--key", "artist", "--sort", "n:N", "--mode", "leader"]);
    wait_for(true);
    assert_refused(&songs.call("ExecuteStatement", &request), "its table was dropped");
    assert_eq!(songs.names("songs", 1), "");
}

#[test]
fn the_api_refuses_the_selects_that_dynamodb_refuses_and_the_admin_runs_them() {
    let songs = Songs::start();
    let cases = [
        ("artist = 1", "Key artist", 0),
        ("artist = true AND n > 0", "Key type: BOOL", 0),
        ("artist = 'a' AND n = '1'", "Key n", 0),
        ("artist IN [1, 'b'] AND n = 2", "Key artist", 1),
        ("artist = 'a' AND (n < 3 OR n < 2)", "Overlapping", 2),
        ("artist = 'a' AND (NOT n = 1 OR name = 'x')", "Primary key attribute: n", 2),
        ("artist = 'a' AND (n = 1 OR name = 'x') AND (n = 2 OR name <> 'x') ORDER BY n", "non-optional hash key", 1),
    ];
    for (rest, expected, count) in cases {
        let statement = format!("SELECT name FROM songs WHERE {rest}");
        assert_refused(&songs.run(&statement), expected);
        let shown = admin(&songs.cluster.nodes[0], &["sql", &statement]);
        assert!(shown.status.success(), "{rest}");
        assert_eq!(String::from_utf8_lossy(&shown.stdout).matches(r#""name""#).count(), count, "{rest}");
    }
}

#[test]
fn a_select_sorts_a_partition_whatever_it_asks_of_the_sort_key() {
    let songs = Songs::start();
    for rest in ["n >= 1 AND n <= 2", "n < 3 AND n <> 0", "n > 0 AND NOT n >= 3"] {
        let statement = format!("SELECT n FROM songs WHERE artist = 'a' AND {rest} ORDER BY n DESC");
        let page = songs.call("ExecuteStatement", &json!({"Statement": statement}));
        assert_eq!(page["Items"], json!([{"n": {"N": "2"}}, {"n": {"N": "1"}}]), "{rest}");
    }
}

#[test]
fn a_select_ends_with_the_last_key_that_it_can_have_and_pays_for_each_key_once() {
    let songs = Songs::start();
    let pages = |rest: &str, limit: u32| {
        let statement = format!("SELECT name FROM songs WHERE artist = 'a' AND {rest}");
        let mut request =
            json!({"Statement": statement, "Limit": limit, "ConsistentRead": true, "ReturnConsumedCapacity": "TOTAL"});
        let mut sizes = Vec::new();
        loop {
            let mut page = songs.call("ExecuteStatement", &request);
            assert_eq!(page["ConsumedCapacity"]["CapacityUnits"], 1.0, "{rest}");
            sizes.push(page["Items"].as_array().expect("items").len());
            request["NextToken"] = page["NextToken"].take();
            if request["NextToken"].is_null() {
                return sizes;
            }
        }
    };
    assert_eq!(pages("n = 1", 1), [1]);
    assert_eq!(pages("n IN [1, 10]", 1), [1, 1]);
    assert_eq!(pages("n BETWEEN 1 AND 2", 2), [2]);
    assert_eq!(pages("n >= 2 ORDER BY n DESC", 2), [2]);
    // A key between 2 and 3 could follow.
    assert_eq!(pages("n < 3", 2), [2, 0]);
}
