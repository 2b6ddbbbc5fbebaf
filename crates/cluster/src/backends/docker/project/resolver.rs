//! Resolves a name as the processes of a container do: by its `/etc/hosts`, and then by its name server.
//!
//! The C library cannot do that for the rig, because it would load the container's NSS modules as root.

use std::io;
use std::net::{Ipv4Addr, UdpSocket};
use std::path::Path;
use std::time::Duration;

use tokio::task::spawn_blocking;

use super::super::node_process::is_loopback;
use super::super::storage;
use super::member::Container;
use crate::shared::host::netns::NetworkNamespace;

const DNS_PORT: u16 = 53;
/// The engine responds at once for its containers, and forwards other names.
const DNS_TIMEOUT: Duration = Duration::from_secs(2);
/// A DNS header with the ID 1, the flag "recursion desired", and one question (RFC 1035).
const HEADER: [u8; 12] = [0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
/// The type A and the class IN.
const IPV4_RECORD: [u8; 4] = [0, 1, 0, 1];

/// Returns the addresses that `host` has in `container`, except for loopback addresses.
pub(super) async fn resolve(container: &Container, host: &str) -> Vec<Ipv4Addr> {
    if is_loopback(host) {
        return Vec::new();
    } else if let Ok(address) = host.parse() {
        return vec![address];
    }
    let (pid, host) = (container.pid, host.to_owned());
    let lookup = spawn_blocking(move || {
        let read = |path| storage::read_small(pid, Path::new(path)).unwrap_or_default();
        let listed = in_hosts(&String::from_utf8_lossy(&read("/etc/hosts")), &host);
        match name_server(&String::from_utf8_lossy(&read("/etc/resolv.conf"))) {
            Some(server) if listed.is_empty() => query(pid, server, &host).unwrap_or_default(),
            _ => listed,
        }
    });
    lookup.await.unwrap_or_default()
}

fn in_hosts(hosts: &str, host: &str) -> Vec<Ipv4Addr> {
    let of_line = |line: &str| {
        let mut words = line.split('#').next()?.split_whitespace();
        let address = words.next()?.parse().ok().filter(|it: &Ipv4Addr| !it.is_loopback())?;
        words.any(|name| name.eq_ignore_ascii_case(host)).then_some(address)
    };
    hosts.lines().filter_map(of_line).collect()
}

fn name_server(config: &str) -> Option<Ipv4Addr> {
    config.lines().find_map(|line| line.strip_prefix("nameserver")?.trim().parse().ok())
}

fn query(pid: u32, server: Ipv4Addr, host: &str) -> io::Result<Vec<Ipv4Addr>> {
    let mut request = HEADER.to_vec();
    for label in host.trim_end_matches('.').split('.').chain([""]) {
        request.push(label.len().try_into().map_err(io::Error::other)?);
        request.extend(label.bytes());
    }
    request.extend(IPV4_RECORD);
    let network = NetworkNamespace(std::fs::File::open(format!("/proc/{pid}/ns/net"))?);
    let socket = network.inside(|| UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)))?;
    socket.set_read_timeout(Some(DNS_TIMEOUT))?;
    socket.connect((server, DNS_PORT))?;
    socket.send(&request)?;
    let mut response = [0; 512];
    let length = socket.recv(&mut response)?;
    // The response repeats the question.
    Ok(addresses_in(response.get(request.len()..length).unwrap_or_default()))
}

/// Returns the addresses in the resource `records` of a response.
fn addresses_in(mut records: &[u8]) -> Vec<Ipv4Addr> {
    let mut addresses = Vec::new();
    // A record has a name, a type, a class, a time to live, and its data with their length.
    while let Some((fields, rest)) = after_name(records).and_then(<[u8]>::split_first_chunk::<10>)
        && let Some((data, rest)) =
            rest.split_at_checked(u16::from_be_bytes([fields[8], fields[9]]).into())
    {
        let address = <[u8; 4]>::try_from(data).ok().filter(|_| fields.starts_with(&IPV4_RECORD));
        addresses.extend(address.map(Ipv4Addr::from));
        records = rest;
    }
    addresses
}

fn after_name(mut bytes: &[u8]) -> Option<&[u8]> {
    loop {
        bytes = match *bytes.first()? {
            0 => return bytes.get(1..),
            // A pointer to an earlier name.
            0xc0.. => return bytes.get(2..),
            length => bytes.get(1 + usize::from(length)..)?,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 2);

    #[test]
    fn hosts_file_matches_any_name_of_a_line_in_any_case() {
        let hosts = "127.0.0.1 k1\n10.0.0.2\tk1.team.test k1 # k2\n10.0.0.3 k10\n";
        for (host, count) in [("K1", 1), ("k1.team.test", 1), ("k2", 0)] {
            assert_eq!(in_hosts(hosts, host), vec![ADDRESS; count], "{host}");
        }
    }

    #[test]
    fn addresses_are_read_after_aliases_and_before_a_truncated_record() {
        let alias = [0xc0, 12, 0, 5, 0, 1, 0, 0, 0, 9, 0, 4, 2, b'k', b'1', 0];
        let address = [2, b'k', b'1', 0, 0, 1, 0, 1, 0, 0, 0, 9, 0, 4, 10, 0, 0, 2];
        assert_eq!(addresses_in(&[&alias[..], &address, &address[..16]].concat()), [ADDRESS]);
    }
}
