//! No program ignores a flag, a file or a variable in silence.

use std::process::{Command, Output, Stdio};

use super::advice::node_with;
use super::{InMemory, folder, refusal};
use crate::support::cluster::{can_be_bound, http_get, lease_port_range, wait_until};

/// Runs a line as a shell does.
fn run(line: &str) -> Output {
    let programs = std::path::Path::new(env!("CARGO_BIN_EXE_slipring-node")).parent().expect("a folder");
    Command::new("/bin/sh").args(["-c", line]).env_clear().env("PATH", programs).output().expect("a shell")
}

/// Returns what the program of this line has called ineffective.
fn ignored_in(line: &str) -> Vec<String> {
    let output = run(line);
    assert!(output.status.success() || !line.contains("--check"), "{line}: {output:?}");
    named_as_ignored(&output.stderr)
}

fn named_as_ignored(stderr: &[u8]) -> Vec<String> {
    let subject = |line: &str| line.split_once(" has no effect")?.0.rsplit(' ').next().map(|it| it.replace('`', ""));
    String::from_utf8_lossy(stderr).lines().filter_map(subject).collect()
}

#[test]
fn a_playground_refuses_the_flags_of_a_single_node() {
    for flag in ["--config=node.toml", "--check", "--port=9000", "--restored"] {
        let message = refusal(&mut node_with(&format!("{flag} playground --add --dir missing")));
        let name = flag.split('=').next().unwrap();
        assert!(message.contains(&format!("{name} is for a single node")), "{message}");
    }
}

#[test]
fn a_durable_node_refuses_separate_databases() {
    assert!(refusal(&mut node_with("--check --restored --separate-databases")).contains("needs --in-memory"));
}

#[test]
fn a_playground_names_the_variables_that_it_replaces_and_stops_with_its_parent() {
    let (dir, ports) = (folder(&[]), lease_port_range(2));
    let (bridge, http) = (ports[0].port, ports[1].port);
    let playground = format!("--with-parent playground --nodes 1 --bridge-port {bridge} --http-port {http}");
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", &format!("\"$0\" {playground} >said 2>&1 & read line"), env!("CARGO_BIN_EXE_slipring-node")]);
    shell.env("SLIPRING__NODE__WORKERS", "2").env("SLIPRING__RING__PARTITIONS", "16");
    let mut parent = shell.current_dir(dir.path()).stdin(Stdio::piped()).spawn().unwrap();
    let address = format!("127.0.0.1:{http}");
    wait_until("the playground answers", || http_get(&address, "/health").is_some());

    // This closes the shell's input, which ends it.
    parent.wait().unwrap();
    wait_until("the playground has stopped", || can_be_bound(&address));
    assert_eq!(named_as_ignored(&std::fs::read(dir.path().join("said")).unwrap()), ["SLIPRING__NODE__WORKERS"]);
}

#[test]
fn a_near_miss_of_a_variable_ends_each_program() {
    for (variable, line) in [
        ("SLIPRING_HTTP_LISTEN", "slipring-node --check"),
        ("SLIPRING_HTTP_PORT", "slipring-node --check"),
        ("SLIPRING_DATA_DIR", "slipring-node --check"),
        ("SLIPRING_CONFIG", "slipring-node --check"),
        ("SLIPRING_PORT", "slipring-node --check"),
        ("SLIPRING_CONNECT", "slipring-admin"),
        ("SLIPRING_URL", "slipring-admin"),
        ("SLIPRING_ADMIN_CONECT", "slipring-admin"),
        ("SLIPRING__ADMIN__CONNECT", "slipring-admin"),
        ("SLIPRING_ADMIN_TIMEOUT_MS", "slipring-admin"),
        ("SLIPRING_ADMIN_CONNECT", "slipring-bench --keys 0"),
        ("SLIPRING_BENCH_CONNECT", "slipring-bench --keys 0"),
        ("SLIPRING__REPLICATION__W", "slipring-sim fuzz --seeds 0"),
    ] {
        let output = run(&format!("{variable}=1 {line}"));
        let is_named = String::from_utf8_lossy(&output.stderr).contains(&format!("{variable} would have no effect"));
        assert!(output.status.code() == Some(2) && is_named, "{variable} {line}: {output:?}");
    }
}

#[test]
fn the_check_names_a_near_miss_together_with_the_other_faults() {
    let output = run("SLIPRING_HTTP_LISTEN=1 SLIPRING__REPLICATION__R=4 slipring-node --check");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(said.contains("SLIPRING_HTTP_LISTEN") && said.contains("replication.r = 4"), "{said}");
}

#[test]
fn the_variables_of_other_software_pass_without_a_word() {
    for variables in [
        "SLIPRING_PORT=tcp://192.0.2.1:8000 SLIPRING_SERVICE_HOST=192.0.2.1 SLIPRING_PORT_8000_TCP_PROTO=tcp",
        "SLIPRING_HTTP_PORT=tcp://192.0.2.1:80 SLIPRING_HTTP_SERVICE_PORT=80 SLIPRING_HTTP_PORT_80_TCP_PORT=80",
        "SLIPRING_IN_MEMORY_HOST=0.0.0.0 SLIPRING_ADMIN_CONNECT=a SLIPRING_IMAGE=a SLIPRING_PORT_A=9000",
        "SLIPRING_TEST_SEED=1 SLIPRING_BLESS=1 SLIPRING_VERSION=1",
        "SLIPRING_URL=a SLIPRING_ADMIN_CONNECT=a",
    ] {
        for line in ["slipring-node --check", "slipring-admin"] {
            let output = run(&format!("{variables} {line}"));
            assert!(!String::from_utf8_lossy(&output.stderr).contains("no effect"), "{variables} {line}: {output:?}");
        }
    }
    assert!(ignored_in("SLIPRING_PORT=1 slipring-node --check --in-memory --port 1").is_empty());
}

#[test]
fn each_program_names_the_flags_and_settings_that_it_does_not_use() {
    // With `--keys 0`, a benchmark ends before it connects.
    for (line, ignored) in [
        ("slipring-node --check -inMemory -Djava.library.path=lib -Xmx1G", "-Xmx1G"),
        ("slipring-node --check -sharedDb -optimizeDbBeforeStartup", "-optimizeDbBeforeStartup"),
        ("SLIPRING__TLS__KEY_FILE=key.pem slipring-node --check", "tls.key_file"),
        ("SLIPRING__STORAGE__DURABILITY=interval slipring-node --check --in-memory", "storage.durability"),
        ("slipring-admin --connect a sync status missing.toml", "--connect"),
        ("slipring-bench dynamodb --connect a --keys 0 --deletes --plot a.svg", "--plot"),
        ("slipring-bench dynamodb --connect a --keys 0 --no-preload", "--no-preload"),
        ("slipring-bench etcd --connect a --keys 0 --no-preload", "--no-preload"),
        ("slipring-bench workload --connect a --keys 0 --load --duration 5", "--duration"),
        ("slipring-bench workload put --connect a --keys 0 --consistent", "--consistent"),
    ] {
        assert_eq!(ignored_in(line), [ignored], "{line}");
    }
}

#[test]
fn a_command_succeeds_and_names_the_option_that_it_does_not_use() {
    let node = InMemory::with_tables();
    let files = folder(&[("items.jsonl", br#"{"id": "a"}"#)]);
    let import = format!("import led {:?} --decimal-mark , --bare-cells", files.path().join("items.jsonl"));
    for (line, ignored) in [
        (import.as_str(), "--decimal-mark --bare-cells"),
        ("export led --bare-cells", "--bare-cells"),
        ("export led --bare-cells --form csv", ""),
        ("put lww a {} --w 1", ""),
        ("put led a {} --w 1", ""),
        ("alter led --no-stream --shards 2", "--shards"),
        ("top nodes --limit 1", "--limit"),
        ("top nodes", ""),
        ("sql \"DELETE FROM led WHERE id = 'a'\" --limit 1", "--limit"),
    ] {
        assert_eq!(named_as_ignored(&node.must_run(line).stderr).join(" "), ignored, "{line}");
    }
}
