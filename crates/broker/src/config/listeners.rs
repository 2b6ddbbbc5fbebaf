//! Parsers for listener and voter addresses.

use std::collections::BTreeMap;
use std::fmt;

use replication::types::NodeId;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostPort {
    /// Host name or IP address.
    pub host: String,
    pub port: u16,
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

impl HostPort {
    fn parse(text: &str) -> Option<Self> {
        let (host, port) = text.rsplit_once(':')?;
        let host = host.trim_start_matches('[').trim_end_matches(']');
        Some(Self { host: host.to_owned(), port: port.parse().ok()? })
    }
}

/// A named endpoint. The name identifies the kind of peer that connects to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listener {
    /// `CLIENT`, `BROKER`, …
    pub name: String,
    pub address: HostPort,
}

const LISTENERS: &str = "a comma-separated list of NAME://host:port with unique names";
const VOTERS: &str = "a comma-separated list of id@host:port with unique IDs";

/// Parses a list such as `CLIENT://10.0.0.12:9092,BROKER://10.0.0.12:9091`.
pub(super) fn listeners(text: &str) -> Result<Vec<Listener>, &'static str> {
    let mut found: Vec<Listener> = Vec::new();
    for part in text.split(',') {
        let (name, address) = part.trim().split_once("://").ok_or(LISTENERS)?;
        let address = HostPort::parse(address).ok_or(LISTENERS)?;
        if name.is_empty() || found.iter().any(|listener| listener.name == name) {
            return Err(LISTENERS);
        }
        found.push(Listener { name: name.to_owned(), address });
    }
    Ok(found)
}

/// Parses a list such as `1@10.0.0.11:9093,2@10.0.0.12:9093`.
pub(super) fn voters(text: &str) -> Result<BTreeMap<NodeId, HostPort>, &'static str> {
    let mut found = BTreeMap::new();
    for part in text.split(',') {
        let (id, address) = part.trim().split_once('@').ok_or(VOTERS)?;
        let id = id.parse().ok().filter(|id| *id >= 0).ok_or(VOTERS)?;
        let address = HostPort::parse(address).ok_or(VOTERS)?;
        if address.host.is_empty() || found.insert(NodeId(id), address).is_some() {
            return Err(VOTERS);
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_addresses_parse_and_malformed_ones_are_rejected() {
        assert_eq!(HostPort::parse("[::1]:9092").unwrap().to_string(), "[::1]:9092");
        assert_eq!(HostPort::parse("h:9092").unwrap().to_string(), "h:9092");
        for bad in ["", "CLIENT", "CLIENT://h", "CLIENT://h:x", "A://h:1,A://h:2", "A://h:99999"] {
            assert!(listeners(bad).is_err(), "{bad}");
        }
        for bad in ["", "1@h", "x@h:1", "1@h:1,1@g:2", "-1@h:1", "1@:5"] {
            assert!(voters(bad).is_err(), "{bad}");
        }
    }
}
