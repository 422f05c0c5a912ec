//! Proxies that record all bytes to and from the bridges of a cluster.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;

use crate::support::cluster::Cluster;

/// The end of a dialler's nonce if it offers TLS.
const TLS_OFFER: &[u8] = b"+TLS";

#[derive(Clone, Default)]
pub struct Wiretap {
    /// The proxy of each node.
    pub addresses: Vec<String>,
    seen: Arc<Mutex<Vec<u8>>>,
    hides_offers: Arc<AtomicBool>,
}

impl Wiretap {
    /// Makes the nodes advertise a proxy each. They must not have started yet.
    pub fn on(cluster: &mut Cluster) -> Self {
        let tap = Self::default();
        let proxies: Vec<String> = cluster.nodes.iter().map(|node| tap.proxy_for(node.bridge.clone())).collect();
        for (node, proxy) in cluster.nodes.iter_mut().zip(&proxies) {
            node.set("bridge.advertise", proxy);
            node.set("cluster.founders", &format!("{proxies:?}"));
        }
        Self { addresses: proxies, ..tap }
    }

    /// Makes each new dialler look like one that cannot encrypt with the secret.
    pub fn hide_offers(&self, hides: bool) {
        self.hides_offers.store(hides, Ordering::Relaxed);
    }

    pub fn has_seen(&self, text: &str) -> bool {
        let seen = self.seen.lock().expect("no panic").clone();
        String::from_utf8_lossy(&seen).contains(text)
    }

    fn proxy_for(&self, bridge: String) -> String {
        let (listener, tap) = (TcpListener::bind("127.0.0.1:0").expect("a port"), self.clone());
        let address = listener.local_addr().expect("an address").to_string();
        // A connection fails while its node restarts, and is dialled again.
        thread::spawn(move || listener.incoming().flatten().for_each(|near| drop(tap.join(near, &bridge))));
        address
    }

    fn carry(&self, bytes: &mut [u8]) {
        if self.hides_offers.load(Ordering::Relaxed)
            && bytes.starts_with(b"SLIP")
            && let Some(at) = bytes.windows(TLS_OFFER.len()).position(|window| window == TLS_OFFER)
        {
            bytes[at] = b'-';
        }
        self.seen.lock().expect("no panic").extend_from_slice(bytes);
    }

    fn join(&self, near: TcpStream, bridge: &str) -> io::Result<()> {
        let far = TcpStream::connect(bridge)?;
        for (mut from, mut to) in [(near.try_clone()?, far.try_clone()?), (far, near)] {
            let (tap, mut buffer) = (self.clone(), vec![0; 1 << 16]);
            to.set_nodelay(true)?;
            thread::spawn(move || {
                while let Ok(count @ 1..) = from.read(&mut buffer) {
                    tap.carry(&mut buffer[..count]);
                    to.write_all(&buffer[..count])?;
                }
                to.shutdown(Shutdown::Both)
            });
        }
        Ok(())
    }
}
