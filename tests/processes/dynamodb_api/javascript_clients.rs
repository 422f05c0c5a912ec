//! The AWS SDK for JavaScript (client and DocumentClient) works against three nodes.
//!
//! The suite is in `tests/clients/js`. `scripts/js-clients` also runs it against any endpoints.

mod needs_node {
    use std::path::Path;
    use std::process::Command;

    use crate::support::cluster::{self, Cluster};

    #[test]
    #[ignore = "needs Node.js 26 and packages from npm"]
    fn javascript_clients_work_through_all_nodes() {
        npm(&["ci", "--no-audit", "--no-fund", "--ignore-scripts"], "");
        let cluster = Cluster::start(3);
        let endpoints: Vec<String> = cluster.nodes.iter().map(|node| format!("http://{}", node.http)).collect();
        npm(&["test"], &endpoints.join(","));
        cluster.nodes.iter().for_each(cluster::Node::assert_unharmed);
    }

    fn npm(arguments: &[&str], endpoints: &str) {
        let mut npm = Command::new("npm");
        npm.args(arguments).current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/clients/js"));
        let output = npm.env("SLIPRING_ENDPOINTS", endpoints).output().expect("npm, which comes with Node.js");
        let (printed, errors) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        assert!(output.status.success(), "npm {arguments:?} failed:\n{printed}\n{errors}");
    }
}
