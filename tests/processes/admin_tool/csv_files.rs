//! A table goes to a CSV file and comes back.

use serde_json::json;

use crate::support::cluster::{Cluster, Node, admin, ask, refusal};

/// The standard error of a command that succeeds.
fn notes(node: &Node, arguments: &[&str]) -> String {
    let output = admin(node, arguments);
    let notes = String::from_utf8(output.stderr).expect("text");
    assert!(output.status.success(), "{notes}");
    notes
}

#[test]
fn an_export_has_no_formulas_and_names_the_types_that_bring_it_back() {
    let cluster = Cluster::start(1);
    let node = &cluster.nodes[0];
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("stock.csv").display().to_string();
    ask(node, &["create", "stock", "--key", "id", "--conflict", "lww"]);
    ask(node, &["index", "create", "stock", "by-count", "--key", "count:N"]);
    ask(node, &["put", "stock", "a", r#"{"count": -5, "sold": true, "tags": ["x"], "note": "=1+1"}"#]);
    ask(node, &["put", "stock", "b", r#"{"price": 1.5, "note": ""}"#]);

    let said = notes(node, &["export", "stock", &file]);
    assert!(std::fs::read_to_string(&file).unwrap().contains("\na,-5,'=1+1,,true,"));
    let types = "--type price:N --type sold:BOOL --type tags:JSON";
    assert!(said.contains(types), "{said}");
    let typed: Vec<&str> = ["import", "stock", &file].into_iter().chain(types.split(' ')).collect();
    assert_eq!(ask(node, &typed)["unchanged"], 2);
    assert!(notes(node, &["import", "stock", &file, "--replace"]).contains(types));
    assert_eq!(refusal(node, &["import", "stock", &file, "--type", "prize:N"]).0, 2);

    ask(node, &["export", "stock", &file, "--bare-cells"]);
    assert!(std::fs::read_to_string(&file).unwrap().contains("\na,-5,=1+1,,true,"));
}

#[test]
fn a_file_for_excel_keeps_its_negative_numbers_and_counts_its_guarded_cells() {
    let cluster = Cluster::start(1);
    let node = &cluster.nodes[0];
    let file = node.log.with_file_name("bills.csv").display().to_string();
    ask(node, &["put", "kv", "Tromsø", r#"{"amount": "-12.50", "note": "-1+1", "phone": "+47"}"#]);
    let said = notes(node, &["export", "kv", &file, "--bom"]);
    assert!(said.contains("2 cells got a leading apostrophe"), "{said}");
    assert_eq!(std::fs::read_to_string(&file).unwrap(), "\u{feff}key,amount,note,phone\nTromsø,-12.50,'-1+1,'+47\n");
    assert_eq!(ask(node, &["import", "kv", &file])["unchanged"], 1);
}

#[test]
fn nothing_is_imported_from_a_file_with_an_open_quote() {
    let cluster = Cluster::start(1);
    let node = &cluster.nodes[0];
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "key,note\n1,fine\n2,\"he said hello\n3,fine\n").unwrap();
    let (exit, said) = refusal(node, &["import", "kv", file.path().to_str().unwrap()]);
    assert!(exit == 2 && said.contains("line 3: a quote"), "{exit}: {said}");
    assert_eq!(ask(node, &["scan", "kv"])["items"], json!([]));
}

#[test]
fn an_ambiguous_number_needs_the_decimal_mark() {
    let cluster = Cluster::start(1);
    let node = &cluster.nodes[0];
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "key;count\na;12.000\n").unwrap();
    let import = ["import", "kv", file.path().to_str().unwrap(), "--type", "count:N"];
    assert!(refusal(node, &import).1.contains("line 2: has \"12.000\""));
    ask(node, &[&import[..], &["--decimal-mark", ","]].concat());
    assert_eq!(ask(node, &["get", "kv", "a"])["siblings"][0]["count"], 12_000);
}

#[test]
fn an_export_descends_only_by_a_key() {
    let cluster = Cluster::start(1);
    let node = &cluster.nodes[0];
    ask(node, &["create", "days", "--key", "id", "--sort", "day:N"]);
    for day in ["1", "2", "3"] {
        ask(node, &["put", "days", "a", "--sort", day, "{}"]);
    }
    let output = admin(node, &["export", "days", "--form", "csv", "--where", "id = 'a'", "--descending"]);
    assert_eq!(String::from_utf8_lossy(&output.stdout), "id,day\na,3\na,2\na,1\n");
    assert_eq!(refusal(node, &["export", "days", "--descending"]).0, 2);
}
