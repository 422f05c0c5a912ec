//! What a proxy answers in place of its receiver costs no record.

use super::{COPY, row, started};
use crate::streams::{TABLE, put};
use crate::support::receiver::Response;

#[test]
fn a_proxy_without_a_receiver_uses_up_no_retry() {
    let (cluster, receiver, _file) = started(1, "retries = 0", &[]);
    let node = &cluster.nodes[0];
    for (count, outage) in (1..).zip([Response::With(502, "<h1>Bad Gateway</h1>".to_owned()), Response::HangUp]) {
        receiver.respond(outage);
        let before = receiver.calls().len();
        put(node, &count.to_string(), 1);
        node.wait_until("tries again", || receiver.calls().len() >= before + 3);
        receiver.respond(Response::Accept);
        node.wait_until("delivers", || row(node)["delivered"] == count);
    }
    assert_eq!(row(node)["skipped"], 0);
}

#[test]
fn a_server_that_limits_its_bodies_gets_smaller_batches() {
    let (cluster, receiver, file) = started(1, "enabled = false", &[]);
    let node = &cluster.nodes[0];
    let ids = Vec::from_iter((0..10).map(|id| id.to_string()));
    ids.iter().for_each(|id| put(node, id, 1));
    receiver.handle(|call| if call.records.len() > 3 { Response::With(413, String::new()) } else { Response::Accept });
    file.write(&receiver.trigger("copy", TABLE, "retries = 0"));
    node.wait_until("delivers", || receiver.accepted_ids(COPY) == ids);
}

mod needs_haproxy {
    use std::net::{Shutdown, TcpListener, TcpStream};
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::sync::{Arc, Mutex};
    use std::thread::JoinHandle;
    use std::time::Duration;

    use super::super::faults::{count_up, expect_all_counts, wait_for_deliveries};
    use super::{Response, TABLE, row, started};
    use crate::support::haproxy::Proxy;
    use crate::support::receiver::Receiver;

    /// Serves a receiver at a fixed address. Its end breaks all connections.
    struct Deployment {
        address: String,
        is_over: Arc<AtomicBool>,
        connections: Arc<Mutex<Vec<TcpStream>>>,
        acceptor: JoinHandle<()>,
    }

    impl Deployment {
        fn start(receiver: &Receiver, address: &str) -> Self {
            let listener = TcpListener::bind(address).expect("the port is free");
            let (is_over, connections) = (Arc::<AtomicBool>::default(), Arc::<Mutex<Vec<TcpStream>>>::default());
            let (receiver, ends, accepted) = (receiver.clone(), Arc::clone(&is_over), Arc::clone(&connections));
            let acceptor = std::thread::spawn(move || {
                for stream in listener.incoming().flatten().take_while(|_| !ends.load(Ordering::SeqCst)) {
                    accepted.lock().expect("a lock").push(stream.try_clone().expect("a handle"));
                    let receiver = receiver.clone();
                    std::thread::spawn(move || receiver.serve(stream));
                }
            });
            Self { address: address.to_owned(), is_over, connections, acceptor }
        }

        fn kill(self) {
            self.is_over.store(true, Ordering::SeqCst);
            let _wakes_the_acceptor = TcpStream::connect(&self.address);
            self.acceptor.join().expect("the acceptor ends");
            for connection in self.connections.lock().expect("a lock").iter() {
                let _ = connection.shutdown(Shutdown::Both);
            }
        }
    }

    fn redeploy_ten_times(mode: &str) {
        let (mut cluster, receiver, file) = started(3, "enabled = false", &[]);
        let [front, back] = <[String; 2]>::try_from(cluster.lease_addresses(2)).expect("two addresses");
        let config = format!(
            "defaults\n mode {mode}\n retries 0\n timeout connect 2s\n timeout client 60s\n timeout server 60s\n\
             listen receiver\n bind {front}\n server only {back}\n"
        );
        let _proxy = Proxy::with_config(&cluster, &config);
        // Most kills then fall into a call.
        receiver.handle(|_| {
            std::thread::sleep(Duration::from_millis(40));
            Response::Accept
        });
        let mut deployment = Deployment::start(&receiver, &back);
        let section = receiver.trigger("copy", TABLE, "retries = 2\nparallel = 2");
        file.write(&section.replace(&receiver.url, &format!("http://{front}")));
        let writers = count_up(&cluster);
        for _ in 0..10 {
            wait_for_deliveries(&receiver);
            let failed_calls = || cluster.metric_sum("slipring_trigger_failed_calls_total");
            let before = failed_calls();
            deployment.kill();
            cluster.nodes[0].wait_until("would have used up its retries", || failed_calls() >= before + 7.0);
            deployment = Deployment::start(&receiver, &back);
        }
        wait_for_deliveries(&receiver);
        writers.stop();
        expect_all_counts(&cluster.nodes[0], &receiver);
        assert_eq!(row(&cluster.nodes[0])["skipped"], 0);
    }

    #[test]
    #[ignore = "needs HAProxy"]
    fn a_receiver_behind_an_http_proxy_is_redeployed_without_a_loss() {
        redeploy_ten_times("http");
    }

    #[test]
    #[ignore = "needs HAProxy"]
    fn a_receiver_behind_a_tcp_proxy_is_redeployed_without_a_loss() {
        redeploy_ten_times("tcp");
    }
}
