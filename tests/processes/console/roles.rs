//! Every address and every command of the console is tried with each role. A new one fails its
//! test until it is listed here, and a new command also needs a role in the manual.

use clap::CommandFactory as _;
use slipring_admin::command::Line;

use super::{run, visit};
use crate::security::roles::{ROLES, SECRET, manual_allows, started};
use crate::support::cluster::{Node, ask};
use crate::support::http_client::Answer;

/// Returns the header with the cookie of a key.
pub fn sign_in(node: &Node, key: &str) -> String {
    let answer = visit(node, ("POST", "sign-in"), "", &[("id", key), ("secret", SECRET)]);
    format!("Cookie: {}\r\n", answer.headers["set-cookie"].split(';').next().expect("a cookie"))
}

pub fn is_denied(answer: &Answer) -> bool {
    answer.status == 403 && answer.body.contains("AccessDeniedException")
}

#[derive(Clone, Copy)]
enum Reach {
    NoTable,
    OneTable,
    AllTables,
}

/// Calls `is_allowed` with each key's cookie and each table, and compares the result.
fn try_each_key(
    node: &Node,
    what: &str,
    has_role: impl Fn(&str) -> bool,
    reach: Reach,
    is_allowed: impl Fn(&str, &str) -> bool,
) {
    for role in ROLES {
        let (all, limited) = (sign_in(node, role), sign_in(node, &format!("{role}-mine")));
        let cases = [
            (&all, "other", true),
            (&limited, "mine", !matches!(reach, Reach::AllTables)),
            (&limited, "other", matches!(reach, Reach::NoTable)),
        ];
        for (cookie, table, has_table) in cases {
            assert_eq!(is_allowed(cookie, table), has_role(role) && has_table, "{what} on {table} as {role}");
        }
    }
}

#[test]
fn every_address_needs_its_role_and_its_table() {
    let cluster = started();
    let node = &cluster.nodes[0];
    for (method, path) in slipring::console::addresses() {
        let (needed, reach) = match path {
            "sign-in" | "sign-out" => continue,
            "tables" | "command" | "pulse" | "job" | "download" | "run" | "preview" => ("read", Reach::NoTable),
            "items" | "item" | "table" | "stream" | "check" | "convert" | "export" => ("read", Reach::OneTable),
            "size" | "replicas" | "record" => ("read", Reach::OneTable),
            "save" | "delete" | "delete-items" | "import" => ("write", Reach::OneTable),
            "" | "ring" | "nodes" | "load" | "repair" | "backups" | "settings" | "history" | "slow" | "restorable" => {
                ("read", Reach::AllTables)
            }
            "node" | "simulator" | "simulate" | "simulation" => ("read", Reach::AllTables),
            "playground" => ("admin", Reach::AllTables),
            _ => panic!("/console/{path} has no rule here"),
        };
        let request = |cookie: &str, table: &str| visit(node, (method, &format!("{path}?table={table}")), cookie, &[]);
        let has_role = |role: &str| ROLES.iter().skip_while(|role| **role != needed).any(|enough| *enough == role);
        try_each_key(node, path, has_role, reach, |cookie, table| {
            let answer = request(cookie, table);
            // A key without an overview is sent on to its items.
            assert!(answer.status == 200 || is_denied(&answer) || (path, answer.status) == ("", 303), "{answer:?}");
            answer.status == 200
        });
        let stranger = request("", "other");
        assert!(is_denied(&stranger) || stranger.body.contains("<h1>Sign in"), "{path}: {stranger:?}");
    }
}

/// Returns the words of every command of `slipring-admin`.
pub fn commands() -> Vec<String> {
    let of = |command: &clap::Command| match command.has_subcommands() {
        true => command.get_subcommands().map(|sub| format!("{} {}", command.get_name(), sub.get_name())).collect(),
        false => vec![command.get_name().to_owned()],
    };
    Line::command().get_subcommands().flat_map(of).collect()
}

/// `TABLE` stands for the table. No command changes what a later one needs.
pub fn arguments(command: &str) -> &'static str {
    match command {
        "describe" | "scan" | "query" | "index list" | "archive on" | "archive off" | "archive verify" => "TABLE",
        "streams" | "stream" | "triggers" | "count" => "TABLE",
        "explain" => "TABLE 'id = \"a\"'",
        "sql" => "'SELECT * FROM TABLE'",
        "get" | "where" | "delete" | "index drop" | "index verify" | "index repair" => "TABLE any",
        "put" => "TABLE any {}",
        "update" => "TABLE 'set a = 1' --where 'a = 0' --confirm TABLE",
        "create" => "TABLE --key id",
        "alter" => "TABLE --default-r",
        "drop" | "truncate" | "drop-streams" => "TABLE --confirm TABLE",
        "restore" => "TABLE --as TABLE",
        "index create" => "TABLE any --key a",
        "index create-vector" => "TABLE near --attribute v --dimensions 1",
        "index search" => "TABLE near --vector 1",
        "backup create" | "backup restore" => "any --table TABLE",
        "backup show" | "backup verify" | "cluster leave" | "cluster remove" | "cluster declare-lost" => "any",
        "backup delete" => "any --confirm any",
        "task show" | "task cancel" | "task retry" => "move-1",
        "cluster commit" => "--plan 1",
        "cluster join" => "no-port",
        "cluster replace" => "any --with no-port",
        "cluster weight" => "any 2",
        "settings set" => "background.bytes_per_s 1GiB",
        "settings reset" => "background.bytes_per_s",
        "top" => "keys",
        "access" => "read ListTables",
        _ => "",
    }
}

#[test]
fn every_command_needs_its_role_and_its_table() {
    let cluster = started();
    let node = &cluster.nodes[0];
    let is_offered =
        |command: &&String| !["import", "export", "watch", "sync"].iter().any(|name| command.starts_with(name));
    for command in commands().iter().filter(is_offered) {
        let line = format!("{command} {}", arguments(command));
        let reach = match command.as_str() {
            "tables" => Reach::NoTable,
            _ if line.contains("TABLE") => Reach::OneTable,
            _ => Reach::AllTables,
        };
        try_each_key(
            node,
            command,
            |role| manual_allows(role, command),
            reach,
            |cookie, table| {
                let answer = run(node, cookie, &line.replace("TABLE", table));
                assert!(
                    is_denied(&answer) || answer.body.contains("class=\"command\""),
                    "{line} was not run: {answer:?}"
                );
                !is_denied(&answer)
            },
        );
    }
}

#[test]
fn a_key_neither_sees_nor_reaches_another_table_beside_its_own() {
    let cluster = started();
    let (node, cookie) = (&cluster.nodes[0], sign_in(&cluster.nodes[0], "admin-mine"));
    ask(node, &["index", "create", "other", "by-a", "--key", "a"]);
    for page in ["tables", "items"] {
        let shown = visit(node, ("GET", page), &cookie, &[]).body;
        assert!(shown.contains(">mine<") && !shown.contains(">other<") && !shown.contains("by-a"), "{shown}");
    }
    for line in
        ["restore other --as mine", "restore mine --as other", "backup restore b --table other=mine", "backup create b"]
    {
        assert!(is_denied(&run(node, &cookie, line)), "{line}");
    }
    let form = [("command", "export"), ("argument", "other")];
    let export = visit(node, ("POST", "export?table=mine"), &cookie, &form);
    let import = visit(node, ("POST", "import?table=mine&line=import+other+a.jsonl"), &cookie, &[]);
    assert!([export, import].iter().all(|answer| answer.body.contains("does not name the table")));

    let started = visit(node, ("POST", "export?table=other"), &sign_in(node, "read"), &form).body;
    let download = started.split('"').find(|part| part.starts_with("download?")).expect("an address");
    assert!(!visit(node, ("GET", download), &cookie, &[]).headers.contains_key("content-disposition"));
}

#[test]
fn a_statement_needs_its_role_and_its_table_and_no_get_writes() {
    let cluster = started();
    let node = &cluster.nodes[0];
    // The address names a table that every key has, and the statement may name another.
    let query = |cookie: &str, statement: &str| {
        let fields = [("table", "mine"), ("where", statement)];
        let fields = form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
        visit(node, ("GET", &format!("items?{fields}")), cookie, &[])
    };
    let insert = |table: &str| format!("insert into {table} value {{'id': 'a', 'word': 'kept-in-{table}'}}");
    let stored = || ["mine", "other"].map(|table| ask(node, &["scan", table])["items"].as_array().map(Vec::len));
    let offers = |cookie: &str, table: &str| query(cookie, &insert(table)).body.contains("Run the statement");
    try_each_key(node, "a typed write", |role| role != "read", Reach::OneTable, offers);
    assert_eq!(stored(), [Some(0); 2]);
    let runs = |cookie: &str, table: &str| !is_denied(&run(node, cookie, &insert(table)));
    try_each_key(node, "a posted write", |role| role != "read", Reach::OneTable, runs);
    assert_eq!(stored(), [Some(1); 2]);
    let shows = |cookie: &str, table: &str| {
        let answer = query(cookie, &format!("SELECT word FROM {table}"));
        assert_ne!(answer.body.contains("kept-in-"), is_denied(&answer), "{answer:?}");
        answer.body.contains(&format!("kept-in-{table}"))
    };
    try_each_key(node, "a typed read", |_| true, Reach::OneTable, shows);
    assert!(query(&sign_in(node, "read"), "update > 3").body.contains("By a scan"));
}
