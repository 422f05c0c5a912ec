//! With `--lambda-endpoint`, the stream handlers of a seed's templates are called.

use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::advice::node_with;
use super::{InMemory, command, definition, folder, refusal, seeded};
use crate::support::cluster::wait_until;
use crate::support::pages::{read, steps};
use crate::support::receiver::{Receiver, Response, TriggersFile};

const FILE: &str = "SLIPRING__STREAMS__TRIGGERS_FILE";
const UNCALLED: &str = "Invoicer handles the stream of orders, but is not called: pass --lambda-endpoint";
const SEEDED: &[u8] = br#"{"id": "seeded"}"#;

fn orders() -> Value {
    let mut table = definition("orders");
    table["StreamSpecification"] = json!({"StreamViewType": "NEW_AND_OLD_IMAGES"});
    json!({"Type": "AWS::DynamoDB::Table", "Properties": table})
}

fn stream_arn() -> Value {
    json!({"Fn::GetAtt": ["Orders", "StreamArn"]})
}

/// A SAM template whose function `Invoicer` has an event with these properties.
fn sam(mut properties: Value) -> Value {
    properties["Stream"] = stream_arn();
    let events = json!({"Changes": {"Type": "DynamoDB", "Properties": properties}});
    let function = json!({"Type": "AWS::Serverless::Function", "Properties": {"Events": events}});
    json!({"Resources": {"Orders": orders(), "Invoicer": function}})
}

fn seed_of(template: &Value) -> TempDir {
    folder(&[("template.yaml", template.to_string().as_bytes()), ("orders.jsonl", SEEDED)])
}

fn calling(seed: &TempDir, endpoint: &str) -> Command {
    let mut command = seeded(seed.path());
    command.args(["--lambda-endpoint", endpoint]);
    command
}

fn path_of(function: &str) -> String {
    format!("/2015-03-31/functions/{function}/invocations")
}

fn put(node: &InMemory, id: &str, state: &str) {
    node.ask("PutItem", &json!({"TableName": "orders", "Item": {"id": {"S": id}, "state": {"S": state}}}));
}

#[track_caller]
fn post_successfully(node: &InMemory, route: &str) {
    let answer = node.post(route, &json!({}));
    assert_eq!(answer.status, 200, "{answer:?}");
}

#[test]
fn each_format_has_its_handler_called_under_the_name_that_its_tool_expects() {
    let inserts = json!({"eventName": ["INSERT"]});
    let criteria = json!({"Filters": [{"Pattern": inserts.to_string()}]});
    let mapping = json!({"EventSourceArn": stream_arn(), "FunctionName": {"Ref": "Fn5A"}, "FilterCriteria": criteria});
    let cdk = json!({"Resources": {
        "Orders": orders(),
        "Fn5A": {"Type": "AWS::Lambda::Function"},
        "Source": {"Type": "AWS::Lambda::EventSourceMapping", "Properties": mapping},
    }});
    let serverless = json!({
        "service": "shop",
        "functions": {"invoicer": {"events": [{"stream": {"arn": stream_arn(), "filterPatterns": [inserts]}}]}},
        "resources": {"Resources": {"Orders": orders()}},
    });
    let sam = sam(json!({"FilterCriteria": criteria}));
    for (template, function) in [(sam, "Invoicer"), (cdk, "Fn5A"), (serverless, "shop-dev-invoicer")] {
        let (seed, receiver) = (seed_of(&template), Receiver::start());
        let node = InMemory::start(&mut calling(&seed, &receiver.url));
        put(&node, "new", "placed");
        put(&node, "new", "paid");
        post_successfully(&node, "triggers");
        assert_eq!(receiver.accepted_ids(&path_of(function)), ["seeded", "new"], "{function}");
    }
}

#[test]
fn latest_begins_exactly_after_the_seed_also_after_a_reset() {
    let (seed, receiver) = (seed_of(&sam(json!({"StartingPosition": "LATEST"}))), Receiver::start());
    let node = InMemory::start(&mut calling(&seed, &receiver.url));
    for id in ["a", "b", "c"] {
        put(&node, id, "placed");
        post_successfully(&node, "triggers");
        post_successfully(&node, "reset");
    }
    post_successfully(&node, "triggers");
    assert_eq!(receiver.accepted_ids(&path_of("Invoicer")), ["a", "b", "c"]);
}

#[test]
fn the_triggers_go_on_once_a_failed_reset_is_repeated() {
    let (seed, receiver) = (seed_of(&sam(json!({"StartingPosition": "LATEST"}))), Receiver::start());
    let node = InMemory::start(&mut calling(&seed, &receiver.url));
    let items = seed.path().join("orders.jsonl");
    std::fs::write(&items, "{\"other\": 1}\n").unwrap();
    assert_eq!(node.post("reset", &json!({})).status, 500);
    std::fs::write(&items, SEEDED).unwrap();
    post_successfully(&node, "reset");
    put(&node, "new", "placed");
    post_successfully(&node, "triggers");
    assert_eq!(receiver.accepted_ids(&path_of("Invoicer")), ["new"]);
}

#[test]
fn the_reset_of_a_separate_database_leaves_the_triggers_alone() {
    let (seed, receiver) = (seed_of(&sam(json!({}))), Receiver::start());
    let node = InMemory::start(calling(&seed, &receiver.url).arg("--separate-databases"));
    post_successfully(&node, "triggers");
    assert_eq!(node.post("reset", &json!({"access_key": "another"})).status, 200);
    post_successfully(&node, "triggers");
    assert_eq!(receiver.accepted_ids(&path_of("Invoicer")), ["seeded"]);
}

#[test]
fn a_function_that_the_tool_lacks_is_named_and_may_come_later() {
    let (seed, receiver) = (seed_of(&sam(json!({}))), Receiver::start());
    receiver.respond(Response::With(404, String::new()));
    let node = InMemory::start(&mut calling(&seed, &receiver.url));
    wait_until("the wait names the function", || {
        let said = node.post("triggers", &json!({"timeout_ms": 100})).body.replace("Invoicer-orders", "");
        said.contains("404") && said.contains("Invoicer")
    });
    receiver.respond(Response::Accept);
    post_successfully(&node, "triggers");
    assert_eq!(receiver.accepted_ids(&path_of("Invoicer")), ["seeded"]);
}

#[test]
fn the_triggers_file_replaces_a_trigger_of_the_same_name_for_as_long_as_it_has_one() {
    let (seed, receiver) = (seed_of(&sam(json!({}))), Receiver::start());
    let file = TriggersFile::new(&receiver.trigger("Invoicer-orders", "orders", ""));
    let node = InMemory::start(calling(&seed, &receiver.url).env(FILE, file.path()));
    post_successfully(&node, "triggers");
    assert_eq!(receiver.accepted_ids("/Invoicer-orders"), ["seeded"]);
    assert!(receiver.accepted(&path_of("Invoicer")).is_empty());
    assert!(node.log_text().contains("--lambda-endpoint has no effect"), "{}", node.log_text());

    file.write("");
    let mut count = 0;
    wait_until("the handler is called", || {
        count += 1;
        put(&node, &count.to_string(), "placed");
        !receiver.accepted(&path_of("Invoicer")).is_empty()
    });
}

#[test]
fn without_the_flag_a_wait_fails_until_the_node_has_a_trigger() {
    let seed = seed_of(&sam(json!({"FilterCriteria": {"Filters": [{"Pattern": "not JSON"}]}})));
    let file = TriggersFile::new("");
    let without_file = InMemory::start(&mut seeded(seed.path()));
    let with_file = InMemory::start(seeded(seed.path()).env(FILE, file.path()));
    for node in [&without_file, &with_file] {
        let answer = node.post("triggers", &json!({}));
        assert_eq!((answer.status, answer.json()), (409, json!({"message": UNCALLED})));
        wait_until("the log has the warning", || node.log_text().contains(UNCALLED));
    }
    let receiver = Receiver::start();
    file.write(&receiver.trigger("own", "orders", ""));
    wait_until("the wait succeeds", || with_file.post("triggers", &json!({})).status == 200);
    assert_eq!(receiver.accepted_ids("/own"), ["seeded"]);
}

#[test]
fn the_flag_is_refused_where_it_cannot_work_also_by_a_check() {
    let receiver = Receiver::start();
    let url = receiver.url.as_str();
    let good = seed_of(&sam(json!({})));
    let bad_filter = seed_of(&sam(json!({"FilterCriteria": {"Filters": [{"Pattern": "not JSON"}]}})));
    let no_handler = seed_of(&json!({"Resources": {"Orders": orders()}}));
    let mut two = sam(json!({}));
    two["Resources"]["Mailer"] = two["Resources"]["Invoicer"].clone();
    let two = seed_of(&two);
    for (mut command, expected) in [
        (node_with(&format!("--in-memory --port 0 --lambda-endpoint {url}")), "--lambda-endpoint needs --seed"),
        (calling(&good, "me:s3cr3t@localhost:3001"), "--lambda-endpoint: write a URL"),
        (calling(&bad_filter, url), "a filter of Invoicer cannot be used"),
        (calling(&no_handler, url), "no stream handler"),
        (calling(&two, &format!("{url}{}", path_of("function"))), "Invoicer and Mailer"),
    ] {
        for said in [refusal(&mut command), refusal(command.arg("--check"))] {
            assert!(said.contains(expected) && !said.contains("s3cr3t"), "{said}");
        }
    }
    let said = refusal(&mut node_with(&format!("--lambda-endpoint {url} playground --add --dir missing")));
    assert!(said.contains("--lambda-endpoint is for a single node"), "{said}");

    assert!(calling(&good, url).arg("--check").output().unwrap().status.success());
    let checked = seeded(good.path()).arg("--check").output().unwrap();
    assert!(checked.status.success() && String::from_utf8_lossy(&checked.stderr).contains(UNCALLED), "{checked:?}");
    assert!(receiver.calls().is_empty());
}

#[test]
fn the_opening_example_of_the_manual_calls_its_handler() {
    let (page, receiver) = (read("docs/use/triggers.md"), Receiver::start());
    let shown = page.split("```").find_map(|block| block.strip_prefix("yaml\n")).expect("a file");
    let project = folder(&[("serverless.yml", shown.as_bytes())]);
    let line = steps(&page).remove(0).command.replace("http://127.0.0.1:3002", &receiver.url);
    let flags = line.strip_prefix("slipring-node --in-memory ").expect("a node");
    let node = InMemory::start(command().args(flags.split(' ')).current_dir(project.path()));
    put(&node, "new", "placed");
    put(&node, "new", "paid");
    post_successfully(&node, "triggers");
    assert_eq!(receiver.accepted_ids(&path_of("shop-dev-invoicer")), ["new"]);
}

mod needs_node {
    use std::process::Command;

    use super::{InMemory, SEEDED, calling, folder};
    use crate::support::cluster::lease_port_range;
    use crate::support::python::clients_folder;

    fn succeed(command: &mut Command) {
        let output = command.output().expect("Node.js with npm");
        assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    }

    #[test]
    #[ignore = "needs Node.js 26 and packages from npm"]
    fn serverless_offline_runs_the_handlers_of_the_same_file() {
        let project = clients_folder().join("serverless");
        succeed(Command::new("npm").args(["ci", "--no-audit", "--no-fund", "--ignore-scripts"]).current_dir(&project));
        let service = std::fs::read(project.join("serverless.yml")).unwrap();
        let seed = folder(&[("serverless.yml", service.as_slice()), ("orders.jsonl", SEEDED)]);
        let ports = lease_port_range(1);
        let port = ports[0].port.to_string();
        let node = InMemory::start(&mut calling(&seed, &format!("http://127.0.0.1:{port}")));
        let mut client = Command::new("node");
        client.arg(project.join("behind_offline.js")).arg(port);
        succeed(client.env("AWS_ENDPOINT_URL", format!("http://{}", node.http)));
    }
}

#[cfg(target_os = "linux")]
mod needs_python {
    use super::{InMemory, path_of, seeded};
    use crate::support::cluster::lease_port_range;
    use crate::support::python::{clients_folder, run_client_with};

    #[test]
    #[ignore = "needs Python and packages from PyPI"]
    fn the_runtime_emulator_survives_a_template_that_asks_for_parallel_calls() {
        let ports = lease_port_range(2);
        let [address, runtime_api] = [0, 1].map(|at| format!("127.0.0.1:{}", ports[at].port));
        let mut command = seeded(&clients_folder().join("lambda/template.yaml"));
        command.arg("--lambda-endpoint").arg(format!("http://{address}{}", path_of("function")));
        let node = InMemory::start(&mut command);
        run_client_with("lambda/from_a_template.py", &node.http, &[&address, &runtime_api]);
    }
}
