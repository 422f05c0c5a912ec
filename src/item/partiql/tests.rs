use std::collections::BTreeMap;

use proptest::prelude::*;

use super::{Statement, StatementError, Verb, split_key};
use crate::expression::{Condition, ExpressionKind, KeySelection, KeySpan, Placeholders, Update};
use crate::{AttributeValue, IndexKeys, Item, KeyAttribute, KeyKind};

fn number(number: i64) -> AttributeValue {
    AttributeValue::N(number.into())
}

/// `:0` to `:2` are those numbers, `:list` is `[1]`, and `:set` is the set of 1.
fn placeholders() -> Placeholders {
    let numbers = (0..3).map(|at| (format!(":{at}"), number(at)));
    let others = [(":list", AttributeValue::L(vec![number(1)])), (":set", AttributeValue::Ns([1_i64.into()].into()))];
    let values: BTreeMap<_, _> = numbers.chain(others.map(|(name, value)| (name.to_owned(), value))).collect();
    Placeholders::new(None, Some(values)).unwrap()
}

fn condition(text: &str) -> Condition {
    Statement::parse(&format!("SELECT * FROM t WHERE {text}"), &[]).unwrap().condition.unwrap()
}

/// A condition on the attributes `p`, `s` and `x`: in PartiQL, and as a condition expression.
fn spelled_twice() -> impl Strategy<Value = (String, String)> {
    let test = ("[psx]", 0..3, 0..7).prop_map(|(name, value, form)| match form {
        0 => (format!("{name} = {value}"), format!("{name} = :{value}")),
        1 => (format!("{value} = \"{name}\""), format!(":{value} = {name}")),
        2 => (format!("{name} != {value}"), format!("{name} <> :{value}")),
        3 => (format!("{name}>={value}"), format!("{name} >= :{value}")),
        4 => (format!("{name} in [{value}, 2]"), format!("{name} IN (:{value}, :2)")),
        5 => (format!("{name} NOT BETWEEN 0 AND {value}"), format!("NOT {name} BETWEEN :0 AND :{value}")),
        _ => (format!("{name} IS NOT MISSING"), format!("attribute_exists({name})")),
    });
    test.prop_recursive(3, 8, 2, |part| {
        (part.clone(), part, 0..5).prop_map(|(one, other, form)| {
            let join = |one: &str, other: &str| match form {
                0 | 1 => format!("{one} AND {other}"),
                2 => format!("{one} OR {other}"),
                3 => format!("({one} OR {other})"),
                _ => format!("NOT ({one} AND {other})"),
            };
            (join(&one.0, &other.0), join(&one.1, &other.1))
        })
    })
}

/// Every item with the key attributes `p` and `s`, with and without `x`.
fn items() -> impl Iterator<Item = Item> {
    let item = |at: i64| [("p", at % 3), ("s", at / 3 % 3), ("x", at / 9)].into_iter().filter(|(_, value)| *value < 3);
    (0..36).map(move |at| item(at).map(|(name, value)| (name, number(value))).collect())
}

fn keys() -> IndexKeys {
    let attribute = |name: &str| vec![KeyAttribute { name: name.to_owned(), kind: KeyKind::N }];
    IndexKeys { partition: attribute("p"), sort: attribute("s") }
}

/// Returns the ranges that a statement reads, or `None` if it scans.
fn spans(condition: &Condition) -> Option<Vec<KeySpan>> {
    let selection = KeySelection { condition, keys: &keys() };
    let partitions = selection.partitions().unwrap()?;
    Some(partitions.iter().flat_map(|partition| selection.spans(partition).unwrap()).collect())
}

fn times_read(spans: &[KeySpan], item: &Item) -> usize {
    spans.iter().filter(|span| span.holds(&keys().of_item(item).unwrap())).count()
}

proptest! {
    #[test]
    fn a_where_clause_holds_where_the_same_condition_expression_does((partiql, expression) in spelled_twice()) {
        // The expression language refuses redundant parentheses and double negations.
        let expected = Condition::parse(ExpressionKind::Condition, &expression, &mut placeholders());
        let Ok(expected) = expected else { return Ok(()) };
        let parsed = condition(&partiql);
        prop_assert!(items().all(|item| parsed.holds(&item) == expected.holds(&item)));
    }

    #[test]
    fn the_keys_of_a_condition_leave_out_no_matching_item((partiql, _) in spelled_twice()) {
        let (condition, by_key) = (condition(&partiql), condition(&format!("p IN [0, 1, 2] AND ({partiql})")));
        let read = [spans(&condition), Some(spans(&by_key).unwrap())];
        for item in items() {
            for spans in read.iter().flatten() {
                prop_assert!((usize::from(condition.holds(&item))..=1).contains(&times_read(spans, &item)), "{item:?}");
            }
            if let Some((key, rest)) = split_key(&condition, ["p", "s"].into_iter()) {
                let has_key = key.iter().all(|(name, value)| item.get(name) == Some(value));
                prop_assert_eq!(has_key && rest.iter().all(|part| part.holds(&item)), condition.holds(&item));
            }
        }
    }

    #[test]
    fn any_text_survives_its_quotes(text in "\\PC{1,12}|['\"?]{1,4}") {
        let (value, name) = (text.replace('\'', "''"), text.replace('"', "\"\""));
        let insert = format!("INSERT INTO \"{name}\" VALUE {{'{value}': '{value}'}}");
        let statement = Statement::parse(&insert, &[]).unwrap();
        let item = [(text.clone(), AttributeValue::S(text.clone()))].into_iter().collect();
        prop_assert_eq!(statement.verb, Verb::Insert(item));
        prop_assert_eq!(statement.table, text);
    }

    #[test]
    fn no_sequence_of_tokens_panics(
        begin in "|SELECT \\* FROM t WHERE |UPDATE t SET a = |INSERT INTO t VALUE ",
        rest in "( ?(NOT|AND|IN|IS|SET|size|set_add|a|é|1|1e|1e-|'x'|<<|>>|[-()\\[\\]{},.:='\"*])){0,12}",
    ) {
        if let Err(StatementError::Malformed { column, .. }) = Statement::parse(&format!("{begin}{rest}"), &[]) {
            prop_assert!(column <= begin.len() + rest.chars().count() + 1);
        }
    }
}

#[test]
fn a_condition_on_keys_reads_only_matching_items() {
    for text in ["p = 1 AND s IN [0, 2]", "p = 0 AND (s < 1 OR s = 2)", "(p = 0 AND s = 1) OR (p = 2 AND s >= 2)"] {
        let spans = spans(&condition(text)).unwrap();
        assert!(items().all(|item| times_read(&spans, &item) == usize::from(condition(text).holds(&item))), "{text}");
    }
}

#[test]
fn other_spellings_mean_the_same() {
    let cases = [
        ("attribute_not_exists(a)", "a IS MISSING"),
        ("a IS STRING OR a is numeric", "attribute_type(a, 'S') OR attribute_type(a, 'N')"),
        ("contains(a, 1) = TRUE AND contains(a, 2) = false", "contains(a, 1) AND NOT contains(a, 2)"),
        ("a = .5 OR a = +5 OR a = -.5", "a = 0.5 OR a = 5 OR a = -0.5"),
        ("a /* it's\n */ = '--' -- OR b = 1\r\n OR c = 2 --", "a = '--' OR c = 2"),
    ];
    for (one, other) in cases {
        assert_eq!(condition(one), condition(other));
    }
    let [from, update] = ["FROM t WHERE p = 1 SET a = 2", "UPDATE t SET a = 2 WHERE p = 1"];
    assert_eq!(Statement::parse(from, &[]).unwrap(), Statement::parse(update, &[]).unwrap());
}

#[test]
fn an_update_is_the_same_as_its_update_expression() {
    let cases = [
        ("SET a = 1 SET b = b + ?, l[0] = c - 2 REMOVE m.k", "SET a = :1, b = b + :2, l[0] = c - :2 REMOVE m.k"),
        (
            "REMOVE m['k'], l[1] set a = list_append(a, [1]), b = ?",
            "SET a = list_append(a, :list), b = :2 REMOVE m.k, l[1]",
        ),
        ("SET a = set_add(a, <<1>>), b = set_delete(b, <<1>>), c = ?", "SET c = :2 ADD a :set DELETE b :set"),
    ];
    for (partiql, expression) in cases {
        let statement = Statement::parse(&format!("UPDATE t {partiql} WHERE id = 1;"), &[number(2)]).unwrap();
        assert_eq!(statement.verb, Verb::Update(Update::parse(expression, &mut placeholders()).unwrap(), None));
    }
}

#[test]
fn a_mistake_is_refused_with_its_place() {
    let deep = format!("SELECT * FROM t WHERE {}a = 1", "(".repeat(250));
    let long = format!("SELECT * FROM t WHERE a = '{}'", "é".repeat(8_192));
    let cases = [
        (long.as_str(), "exceeds 8192 characters at line 1, column 8193"),
        ("SELECT * FROM t WHERE a = 'open", "a quote is never closed at line 1, column 27"),
        ("DELETE FROM t WHERE a = 1\n  garbage", "expected the end of the statement at line 2, column 3"),
        ("DELETE FROM t WHERE a = 1 RETURNING ALL NEW *", "RETURNING ALL OLD * at line 1, column 27"),
        ("UPDATE t.i SET a = 1", "only a SELECT can name an index at line 1, column 9"),
        ("UPDATE t SET a = 1 REMOVE a.b", "overlap"),
        ("SELECT * FROM t /* why", "a comment is never closed at line 1, column 17"),
        ("SELECT a.n, b.n FROM t", "Duplicate identifiers in select clause: n"),
        ("SELECT COUNT(*) FROM t", "expected FROM at line 1, column 13"),
        ("SELECT * FROM t LIMIT 1", "not LIMIT at line 1, column 17"),
        ("INSERT INTO t VALUE {'é': 1, 'é': 2}", "twice at line 1, column 30"),
        ("INSERT INTO t VALUE {'a': <<1, 'b'>>}", "of one type at line 1, column 27"),
        ("SELECT * FROM t WHERE a = ?", "Number of parameters"),
        (&deep, "levels are nested at line 1, column 64"),
    ];
    for (text, expected) in cases {
        let error = Statement::parse(text, &[]).unwrap_err().to_string();
        assert!(error.contains(expected), "{text}: {error}");
    }
}
