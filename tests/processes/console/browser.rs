//! Chromium uses the console of real clusters. The tests are in `tests/browser`, and each file gets
//! a fresh cluster. Screenshots go to `target/tmp/screenshots`.

mod needs_chromium {
    use std::path::Path;
    use std::process::Command;

    use crate::security::authority::Authority;
    use crate::security::roles::{SECRET, with_keys};
    use crate::shipped::playground::Nodes;
    use crate::support::machine;

    fn node(file: &str, bridge: &str, urls: &[String]) -> Command {
        let root = Path::new(env!("CARGO_MANIFEST_DIR"));
        let _installing = machine::lock("npm");
        let installed = Command::new(root.join("scripts/install-js")).status();
        assert!(installed.expect("the script starts").success(), "the packages cannot be installed");
        let mut node = Command::new("node");
        node.args(["--test-reporter=spec", file]).current_dir(root.join("tests/browser"));
        node.env("SLIPRING_ADMIN", env!("CARGO_BIN_EXE_slipring-admin"))
            .env("SLIPRING_SIM", env!("CARGO_BIN_EXE_slipring-sim"))
            .env("SLIPRING_ADMIN_CONNECT", bridge)
            .env("SLIPRING_URLS", urls.join(","))
            .env("SLIPRING_SCREENSHOTS", Path::new(env!("CARGO_TARGET_TMPDIR")).join("screenshots"));
        node
    }

    fn passes(node: &mut Command) {
        let output = node.output().expect("Node.js");
        let (printed, errors) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        assert!(output.status.success(), "{printed}\n{errors}");
    }

    fn in_a_playground(file: &str) {
        in_a_playground_with(file, &[]);
    }

    /// The playground has three nodes, and ports for two more.
    fn in_a_playground_with(file: &str, environment: &[(&str, &str)]) {
        let (folder, nodes) = (tempfile::tempdir().expect("a folder"), Nodes::new(5));
        let playground = nodes.start_with(folder.path(), &[]);
        playground.wait_until_it_says("Ctrl-C");
        let urls: Vec<String> = (0..5).map(|at| format!("http://{}", nodes.http(at))).collect();
        assert!(playground.said().starts_with(&format!("open the console:  {}/console\n", urls[0])));
        passes(node(file, &nodes.bridge(0), &urls).envs(environment.iter().copied()));
    }

    #[test]
    #[ignore = "needs Chromium, Node.js 26 and packages from npm"]
    fn items() {
        in_a_playground("items.test.js");
    }

    #[test]
    #[ignore = "needs Chromium, Node.js 26 and packages from npm"]
    fn tables_and_backups() {
        in_a_playground("tables.test.js");
    }

    #[test]
    #[ignore = "needs Chromium, Node.js 26 and packages from npm"]
    fn cluster_and_faults() {
        in_a_playground("cluster.test.js");
    }

    #[test]
    #[ignore = "needs Chromium, Node.js 26 and packages from npm"]
    fn no_form_acts_twice_or_on_something_unseen() {
        in_a_playground("mistakes.test.js");
    }

    #[test]
    #[ignore = "needs Chromium, Node.js 26 and packages from npm"]
    fn simulator() {
        in_a_playground("simulator.test.js");
    }

    #[test]
    #[ignore = "needs Chromium, Node.js 26 and packages from npm"]
    fn signing_in_over_tls() {
        let (authority, mut cluster) = (Authority::new(), with_keys(3));
        cluster.nodes.iter_mut().for_each(|node| authority.equip(node, "require", "require"));
        cluster.start_all();
        let first = &cluster.nodes[0];
        let mut node = node("access.test.js", &first.bridge, &[format!("https://{}", first.http)]);
        node.envs(&first.environment);
        passes(node.env("SLIPRING_ADMIN_CA_FILE", authority.path("ca.pem")).env("SLIPRING_KEY_SECRET", SECRET));
    }

    #[test]
    #[ignore = "needs Chromium, Node.js 26 and packages from npm"]
    fn the_example_shop() {
        in_a_playground("shop.test.js");
    }

    mod alone {
        use super::{in_a_playground, node, passes};
        use crate::console::simulator::Served;

        #[test]
        #[ignore = "needs Chromium, Node.js 26 and packages from npm"]
        fn an_incident() {
            // Its limit of five seconds needs the cores for itself.
            in_a_playground("incident.test.js");
        }

        #[test]
        #[ignore = "needs Chromium, Node.js 26 and packages from npm"]
        fn presets_without_a_cluster() {
            // The presets keep all cores busy, which would starve the nodes of other tests.
            let served = Served::start();
            passes(&mut node("presets.test.js", "", std::slice::from_ref(&served.url)));
        }
    }

    mod needs_python {
        use crate::support::python::Environment;

        #[test]
        #[ignore = "needs Chromium, Node.js 26, Python, and packages from npm and PyPI"]
        fn generated_code() {
            let python = Environment::with_requirements().python();
            let programs = python.parent().expect("a folder").display();
            let path = format!("{programs}:{}", std::env::var("PATH").expect("a PATH"));
            super::in_a_playground_with("code.test.js", &[("PATH", &path), ("AWS_EC2_METADATA_DISABLED", "true")]);
        }
    }

    mod needs_haproxy {
        use super::{node, passes};
        use crate::support::cluster::{Cluster, PRODUCTION_PARTITIONS};
        use crate::support::haproxy::Proxy;

        #[test]
        #[ignore = "needs Chromium, HAProxy, Node.js 26 and packages from npm"]
        fn behind_the_load_balancer() {
            let backups = tempfile::tempdir().expect("a folder");
            let backups = format!("{:?}", backups.path());
            let settings = [
                PRODUCTION_PARTITIONS,
                ("backup.directory", backups.as_str()),
                ("node.workers", "1"),
                ("console.busy_percent", "1"),
            ];
            let mut cluster = Cluster::start_with(3, &settings);
            // A node that never starts lends its port.
            let spare = cluster.add_node();
            let _proxy = Proxy::start(&cluster, &cluster.nodes[spare].http);
            let urls: Vec<String> = cluster.nodes.iter().map(|node| format!("http://{}", node.http)).collect();
            passes(&mut node("proxy.test.js", &cluster.nodes[0].bridge, &urls));
        }
    }
}
