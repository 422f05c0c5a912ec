//! The ports of a playground. Its nodes use consecutive ports.

use std::net::TcpListener;
use std::ops::Range;
use std::path::Path;
use std::{fs, io};

use clap::Args;

const BRIDGE_PORT: u16 = 7400;
const HTTP_PORT: u16 = 8000;

/// The file in a playground's folder that remembers the ports, because the nodes know each other by
/// their bridge addresses.
const FILE: &str = "ports";

#[derive(Args, Clone, Copy, Debug, Default)]
pub struct PortArguments {
    /// The first node's HTTP port; the others use the next ones [default: as last time, or 8000]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1024..=65000))]
    http_port: Option<u16>,
    /// The first node's port for other nodes and slipring-admin [default: as last time, or 7400]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1024..=65000))]
    bridge_port: Option<u16>,
}

/// The ports of the first node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ports {
    bridge: u16,
    http: u16,
}

impl Ports {
    /// The requested ports, or else those that the playground in this folder used last time.
    pub fn choose(asked: &PortArguments, dir: &Path) -> Result<Self, String> {
        let kept = fs::read_to_string(dir.join(FILE)).ok().and_then(|text| Self::parse(&text));
        // A playground that has data but no such file uses the defaults.
        let had = kept.or_else(|| dir.join("a").exists().then_some(Self { bridge: BRIDGE_PORT, http: HTTP_PORT }));
        if let (Some(had), Some(asked)) = (had, asked.bridge_port)
            && had.bridge != asked
        {
            return Err(format!(
                "the nodes in {} know each other by their bridge ports, which begin at {}: --bridge-port {asked} needs another --dir",
                dir.display(),
                had.bridge
            ));
        }
        let default = had.unwrap_or(Self { bridge: BRIDGE_PORT, http: HTTP_PORT });
        Ok(Self { bridge: asked.bridge_port.unwrap_or(default.bridge), http: asked.http_port.unwrap_or(default.http) })
    }

    fn parse(text: &str) -> Option<Self> {
        let mut numbers = text.split_whitespace().map(str::parse);
        Some(Self { bridge: numbers.next()?.ok()?, http: numbers.next()?.ok()? })
    }

    /// Saves the ports for the next start.
    pub fn keep(self, dir: &Path) -> io::Result<()> {
        fs::create_dir_all(dir)?;
        fs::write(dir.join(FILE), format!("{} {}\n", self.bridge, self.http))
    }

    /// Checks that the ports of these nodes are free. Otherwise another program that listens on one
    /// could be mistaken for a node.
    pub fn check_free(self, numbers: Range<u16>) -> Result<(), String> {
        for (first, flag) in [(self.bridge, "--bridge-port"), (self.http, "--http-port")] {
            for port in numbers.clone().map(|number| first + number) {
                TcpListener::bind(("127.0.0.1", port)).map_err(|error| match error.kind() {
                    io::ErrorKind::AddrInUse => format!(
                        "port {port} is in use, perhaps by another playground. Stop that program, or choose other ports with {flag} PORT"
                    ),
                    _ => format!("cannot listen on port {port}: {error}. Choose other ports with {flag} PORT"),
                })?;
            }
        }
        Ok(())
    }

    pub fn bridge_of(self, number: u16) -> String {
        format!("127.0.0.1:{}", self.bridge + number)
    }

    pub fn http_of(self, number: u16) -> String {
        format!("127.0.0.1:{}", self.http + number)
    }

    /// The bridge addresses of these nodes, as a list in TOML.
    pub fn addresses(self, numbers: Range<u16>) -> String {
        let quoted: Vec<String> = numbers.map(|number| format!("{:?}", self.bridge_of(number))).collect();
        format!("[{}]", quoted.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::{PortArguments, Ports};

    #[test]
    fn a_playground_keeps_its_ports() {
        let dir = tempfile::tempdir().unwrap();
        let asked = |bridge_port, http_port| PortArguments { http_port, bridge_port };
        let first = Ports::choose(&asked(None, None), dir.path()).unwrap();
        assert_eq!((first.bridge_of(0), first.http_of(2)), ("127.0.0.1:7400".to_owned(), "127.0.0.1:8002".to_owned()));
        let chosen = Ports::choose(&asked(Some(9000), Some(9100)), dir.path()).unwrap();
        chosen.keep(dir.path()).unwrap();
        assert_eq!(Ports::choose(&asked(None, None), dir.path()), Ok(chosen));
        let moved = Ports::choose(&asked(Some(9000), Some(9200)), dir.path()).unwrap();
        assert_eq!(moved.http_of(0), "127.0.0.1:9200", "HTTP ports may change");
        let refused = Ports::choose(&asked(Some(9001), None), dir.path()).unwrap_err();
        assert!(refused.contains("begin at 9000"), "{refused}");
    }

    #[test]
    fn a_port_that_is_taken_is_named_with_the_flag_that_helps() {
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let http = taken.local_addr().unwrap().port();
        let ports = Ports { bridge: 1, http };
        let refused = ports.check_free(0..0);
        assert_eq!(refused, Ok(()), "no node, no port");
        let ports = Ports { bridge: http, http };
        let refused = ports.check_free(0..1).unwrap_err();
        assert!(
            refused.starts_with(&format!("port {http} is in use")) && refused.contains("--bridge-port"),
            "{refused}"
        );
    }
}
