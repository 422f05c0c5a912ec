//! The host names that are accepted when requests are not signed.
//!
//! ```text
//!   page.example:8000 ── first resolves to its own address, so the browser loads the page
//!                     └─ then to 127.0.0.1: the page now calls this server, and the browser
//!                        treats the two as one site (DNS rebinding)
//! ```
//!
//! Such a request is not cross-origin. Only its `Host` header reveals it, because that is the name
//! from which the page was loaded. So the server refuses names that an attacker could own, unless
//! the configuration lists them. An attacker cannot own an IP address, or a name that no public DNS
//! server resolves.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use slipring_config::Config;

/// Suffixes that the public DNS never assigns. They are reserved (RFC 2606, 6761, 6762, 8375, and
/// `internal`), or widely used in private networks and containers.
const PRIVATE_ENDS: [&str; 8] = ["localhost", "local", "internal", "test", "home.arpa", "lan", "localdomain", "svc"];

/// The public host names that this server accepts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Hosts(Vec<String>);

impl Hosts {
    /// Accepts these names, ignoring case. `*.example.com` matches every name below `example.com`.
    #[must_use]
    pub fn of<S: AsRef<str>>(names: impl IntoIterator<Item = S>) -> Self {
        Self(names.into_iter().map(|name| name.as_ref().to_ascii_lowercase()).collect())
    }

    /// Accepts the names in the configuration: `http.hosts`, the hosts of the CORS origins, and the
    /// addresses of the cluster.
    #[must_use]
    pub fn known_to(config: &Config) -> Self {
        let (http, cluster) = (&config.http, &config.cluster);
        let addresses =
            http.cors_origins.iter().chain(&config.console.url).chain(&cluster.seeds).chain(&cluster.founders);
        let own = config.bridge.advertise.as_deref();
        let hosts = addresses.map(String::as_str).chain(own).map(without_port);
        Self::of(http.hosts.iter().map(String::as_str).chain(hosts))
    }

    /// Returns whether this `Host` header, which may include a port, is accepted.
    #[must_use]
    pub fn admit(&self, host: &[u8]) -> bool {
        // A fast path for IPv4 addresses, which most requests use. The code below accepts them too.
        if host.iter().all(|byte| matches!(byte, b'0'..=b'9' | b'.' | b':')) {
            return true;
        }
        let Ok(host) = std::str::from_utf8(host) else { return false };
        let host = without_port(host.trim());
        let name = host.strip_suffix('.').unwrap_or(host).to_ascii_lowercase();
        is_address(&name) || is_private(&name) || self.0.iter().any(|known| matches(known, &name))
    }
}

/// Returns whether a `Host` header names the browser's own machine.
pub fn is_loopback(host: &str) -> bool {
    let name = without_port(host).to_ascii_lowercase();
    let address = name.trim_matches(['[', ']']).parse::<IpAddr>();
    name == "localhost" || is_below(&name, "localhost") || address.is_ok_and(|address| address.is_loopback())
}

/// Returns the host part of `host:port`, of an origin, or of a bare host.
fn without_port(host: &str) -> &str {
    let host = host.split_once("://").map_or(host, |(_, host)| host);
    let after_address = host.strip_prefix('[').and_then(|rest| rest.split_once(']'));
    match after_address {
        // Only a port may follow the brackets of an IPv6 address.
        Some((_, rest)) if rest.is_empty() || rest.starts_with(':') => &host[..host.len() - rest.len()],
        Some(_) => host,
        None => host.split_once(':').map_or(host, |(name, _)| name),
    }
}

/// Follows browsers, which treat any name whose last label is a number as an IPv4 address.
fn is_address(name: &str) -> bool {
    let inside = name.strip_prefix('[').and_then(|name| name.strip_suffix(']'));
    let is_number = |label: &str| {
        let digits = label.strip_prefix("0x").unwrap_or(label);
        label.bytes().all(|byte| byte.is_ascii_digit())
            || (digits.len() < label.len() && digits.bytes().all(|byte| byte.is_ascii_hexdigit()))
    };
    match inside {
        Some(inside) => inside.parse::<Ipv6Addr>().is_ok(),
        None => name.parse::<Ipv4Addr>().is_ok() || name.rsplit('.').next().is_some_and(is_number),
    }
}

fn is_private(name: &str) -> bool {
    !name.contains('.') || PRIVATE_ENDS.iter().any(|end| is_below(name, end))
}

fn matches(known: &str, name: &str) -> bool {
    match known.strip_prefix("*.") {
        Some(parent) => is_below(name, parent),
        None => known == name,
    }
}

fn is_below(name: &str, parent: &str) -> bool {
    name.strip_suffix(parent).is_some_and(|before| before.ends_with('.'))
}

#[cfg(test)]
mod tests {
    use super::{Config, Hosts, without_port};

    #[test]
    fn private_names_need_no_configuration() {
        let private = [
            "127.0.0.1:8000",
            "10.1.2.3",
            "127.1:8000",
            "0x7f.1",
            "[::1]:8000",
            "[fe80::1]",
            "localhost",
            "LOCALHOST:8000",
            "db1:8000",
            "slipring",
            "a.localhost",
            "printer.local",
            "db1.internal:8000",
            "app.test",
            "slipring.default.svc",
            "slipring.default.svc.cluster.local",
            "nas.lan",
            "db.local.",
            "",
        ];
        for host in private {
            assert!(Hosts::default().admit(host.as_bytes()), "{host}");
        }
    }

    #[test]
    fn public_names_are_refused_unless_they_are_known() {
        let public = [
            "page.example:8000",
            "page.example.",
            "example.com",
            "127.0.0.1.nip.io",
            "127.0.0.1.nip.io:8000",
            "localhost.example.com",
            "evil-local.com",
            "xinternal.com:80",
            "[::1].example.com",
            "[page.example]",
            "a.test.example",
        ];
        for host in public {
            assert!(!Hosts::default().admit(host.as_bytes()), "{host}");
        }
        assert!(!Hosts::default().admit(b"\xff.com"));
        let known = Hosts::of(["DB.example.com", "*.shop.example"]);
        for host in ["db.example.com:8000", "DB.Example.com", "a.shop.example", "b.a.shop.example:1"] {
            assert!(known.admit(host.as_bytes()), "{host}");
        }
        for host in ["example.com", "x.db.example.com", "shop.example", "evilshop.example", "ashop.example"] {
            assert!(!known.admit(host.as_bytes()), "{host}");
        }
    }

    #[test]
    fn the_names_of_the_configuration_are_known() {
        let mut config = Config::default();
        config.http.hosts = vec!["db.example.com".to_owned()];
        config.http.cors_origins = vec!["https://app.example.com:8443".to_owned()];
        config.cluster.seeds = vec!["seed.example.com:7400".to_owned()];
        config.bridge.advertise = Some("own.example.com:7400".to_owned());
        let hosts = Hosts::known_to(&config);
        for name in ["db", "app", "seed", "own"] {
            assert!(hosts.admit(format!("{name}.example.com:8000").as_bytes()), "{name}");
        }
        assert!(!hosts.admit(b"example.com") && !Hosts::known_to(&Config::default()).admit(b"db.example.com"));
    }

    #[test]
    fn a_port_and_a_scheme_are_no_part_of_a_host() {
        let hosts =
            [("a:1", "a"), ("[::1]:8000", "[::1]"), ("https://a.example:*", "a.example"), ("a.example", "a.example")];
        for (text, host) in hosts {
            assert_eq!(without_port(text), host);
        }
    }
}
