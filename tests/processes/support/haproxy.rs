//! HAProxy with the shipped file, in front of a test's cluster.

use std::process::{Child, Command, Stdio};

use crate::support::cluster::{Cluster, http_get, wait_until};
use crate::support::pages;

pub struct Proxy(Child);

impl Proxy {
    pub fn start(cluster: &Cluster, address: &str) -> Self {
        let mut config = pages::read("config/haproxy/slipring.cfg").replace("127.0.0.1:8080", address);
        for (at, node) in cluster.nodes.iter().enumerate() {
            config = config.replace(&format!("127.0.0.1:800{at}\n"), &format!("{}\n", node.http));
        }
        let proxy = Self::with_config(cluster, &config);
        wait_until("HAProxy serves", || http_get(address, "/health").is_some_and(|(status, _)| status == 200));
        proxy
    }

    pub fn with_config(cluster: &Cluster, config: &str) -> Self {
        let file = cluster.nodes[0].log.with_file_name("haproxy.cfg");
        std::fs::write(&file, config).expect("a file");
        Self(Command::new("haproxy").arg("-f").arg(file).stderr(Stdio::null()).spawn().expect("HAProxy"))
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
