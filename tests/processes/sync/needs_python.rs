//! A table moves away and back while it is written, and boto3 compares both sides.

use std::process::{Child, Command, Stdio};

use super::{Job, SMALL};
use crate::backups::buckets::Server;
use crate::support::cluster::{Cluster, PRODUCTION_TIMEOUT};
use crate::support::dynamodb::create_table;
use crate::support::python::{Environment, clients_folder};

fn client(arguments: &[&str]) -> Command {
    let mut python = Command::new(Environment::with_requirements().python());
    python.arg(clients_folder().join("synced_tables.py")).args(arguments);
    python
}

fn boto3(arguments: &[&str]) {
    let output = client(arguments).output().expect("Python runs");
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
}

/// The flags tell the move away from the move back, which must write other values.
fn start_writer(address: &str, flags: &[&str]) -> Child {
    client(&["write", address, &flags.concat()]).stdin(Stdio::piped()).spawn().expect("Python runs")
}

fn stop_writer(mut writer: Child) {
    assert!(writer.wait().expect("it ends with its input").success());
}

fn cluster(nodes: usize) -> Cluster {
    let cluster = Cluster::start_with(
        nodes,
        &[PRODUCTION_TIMEOUT, SMALL[0], ("streams.shard_lifetime_s", "1"), ("streams.retention_s", "900")],
    );
    create_table(&cluster.nodes[0].http, "ready");
    cluster
}

/// Moves the table while the job and the endpoints of both sides are killed.
fn move_table(from: &mut Cluster, to: &mut Cluster, flags: &[&str]) {
    let (source, target) = (from.nodes[0].http.clone(), to.nodes[0].http.clone());
    let job = Job::new(&source, &target, "orders");
    let first = job.start(flags);
    job.wait_for("the job has begun", |table| table.is_object());
    let writer = start_writer(&source, flags);
    job.wait_for_changes(50);
    from.kill(&[1]);
    to.kill(&[2]);
    drop(first);
    let mut second = job.start(&[]);
    job.wait_for_changes(50);
    from.start_all();
    to.start_all();
    from.kill(&[0]);
    from.start_all();
    to.kill(&[0]);
    to.start_all();
    job.wait_for_changes(200);
    stop_writer(writer);
    job.expect(&["finish", "--confirm"], 0, "finished");
    assert_eq!((second.exit_code(), &job.table()["gaps"]), (Some(0), &0.into()), "{}", job.log());
    assert!(job.log().contains("has crashed"));
    boto3(&["compare", &source, &target]);
}

#[test]
#[ignore = "needs Python and packages from PyPI"]
fn a_table_moves_away_and_back_while_nodes_and_the_job_are_killed() {
    let (mut old, mut new) = (cluster(3), cluster(3));
    boto3(&["create", &old.nodes[0].http, "B"]);
    move_table(&mut old, &mut new, &["--enable-stream"]);
    move_table(&mut new, &mut old, &["--enable-stream", "--no-copy"]);
    assert!(
        old.metric_sum("slipring_stream_closed_shards_total") + new.metric_sum("slipring_stream_closed_shards_total")
            > 0.0
    );
}

#[test]
#[ignore = "needs Python and packages from PyPI"]
fn a_table_moves_from_moto_and_back() {
    let mut cluster = cluster(1);
    let (moto, own) = (cluster.lease_addresses(1).remove(0), cluster.nodes[0].http.clone());
    let _server = Server::start(&moto);
    // moto encodes a binary key twice in the records of its stream.
    boto3(&["create", &moto, "S"]);
    // moto never ends a shard, so its stream cannot be drained.
    let moves: [(&str, &str, &[&str], &[&str]); 2] = [
        (&moto, &own, &["--enable-stream"], &["finish", "--confirm", "--keep-stream"]),
        (&own, &moto, &["--enable-stream", "--no-copy"], &["finish", "--confirm"]),
    ];
    for (source, target, flags, finish) in moves {
        let job = Job::new(source, target, "orders");
        let first = job.start(flags);
        job.wait_for("the table is copied", |table| table["stage"] == "following");
        let writer = start_writer(source, flags);
        job.wait_for_changes(30);
        drop(first);
        cluster.nodes[0].restart();
        let _second = job.start(&[]);
        job.wait_for_changes(30);
        stop_writer(writer);
        job.expect(finish, 0, "finished");
        boto3(&["compare", source, target]);
    }
    let copy = Job::new(&own, &moto, "orders=copy");
    copy.expect(&["run", "--once"], 0, "created `copy`");
    copy.expect(&["verify"], 0, "all equal");
}
