//! `tasks` shows the errors of background jobs, whichever member is asked.

use serde_json::Value;

use crate::support::cluster::{Cluster, admin, ask};

#[test]
fn a_job_that_fails_on_one_member_is_named_by_another() {
    let folder = tempfile::tempdir().expect("a folder");
    let location = folder.path().join("backups");
    std::fs::create_dir(&location).expect("a folder");
    let mut cluster = Cluster::prepare(2, &[]);
    cluster.nodes[0].set("backup.directory", &format!("{:?}", folder.path().join("unused").display().to_string()));
    cluster.nodes[1].set("backup.directory", &format!("{:?}", location.display().to_string()));
    cluster.start_all();
    cluster.wait_for_feature_level();
    cluster.nodes[1].kill();
    std::fs::remove_dir_all(&location).expect("a folder");
    std::fs::write(&location, "this is no folder").expect("a file");
    cluster.nodes[1].start();
    let (asked, failing) = (&cluster.nodes[0], &cluster.nodes[1]);

    let note = format!("the job pending-backups has failed 1 time in a row on {}: ", failing.name);
    asked.wait_until("names the job", || String::from_utf8_lossy(&admin(asked, &["tasks"]).stderr).contains(&note));

    let jobs = ask(asked, &["tasks", "--jobs"]);
    let is_failing = |job: &&Value| job["job"] == "pending-backups" && job["failures_in_a_row"] != 0;
    let failed: Vec<&Value> = jobs.as_array().expect("a list").iter().filter(is_failing).collect();
    assert_eq!(failed.len(), 1, "{jobs}");
    assert!(failed[0]["last_error"].as_str().is_some_and(|error| error.contains("backups")), "{jobs}");
    assert!(failing.metric_sum("slipring_job_failures_total") >= 1.0);
}

#[test]
fn failing_archives_and_scheduled_backups_are_jobs_too() {
    let folder = tempfile::tempdir().expect("a folder");
    let location = folder.path().join("backups");
    let directory = format!("{location:?}");
    let settings = [("backup.directory", &*directory), ("backup.interval_s", "1"), ("backup.archive_interval_s", "1")];
    let cluster = Cluster::start_with(1, &settings);
    let node = &cluster.nodes[0];
    ask(node, &["create", "orders", "--key", "id"]);
    ask(node, &["archive", "on", "orders"]);
    std::fs::rename(&location, folder.path().join("gone")).expect("a folder");
    std::fs::write(&location, "this is no folder").expect("a file");

    for job in ["archives", "scheduled-backups"] {
        let note = format!("the job {job} has failed");
        node.wait_until(&note, || String::from_utf8_lossy(&admin(node, &["tasks"]).stderr).contains(&note));
    }
}

#[test]
fn the_list_of_jobs_names_a_member_that_is_down() {
    let mut cluster = Cluster::start(3);
    cluster.nodes[2].kill();
    let (asked, down) = (&cluster.nodes[0], &cluster.nodes[2].name);
    asked.wait_until_sees(down, false);

    let notes = admin(asked, &["tasks", "--jobs"]).stderr;
    assert!(String::from_utf8_lossy(&notes).contains(&format!("{down} has not reported its jobs")));
}
