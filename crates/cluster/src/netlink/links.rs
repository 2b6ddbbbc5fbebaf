//! Configures interfaces, addresses and rate limits in the calling thread's network namespace
//! (`linux/rtnetlink.h`, `linux/if_link.h`, `linux/pkt_sched.h`).

use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd, BorrowedFd};

use netlink_packet_core::{NLM_F_ACK, NLM_F_CREATE, NLM_F_EXCL, NLM_F_REPLACE};
use nix::net::if_::if_nametoindex;
use nix::sys::socket::SockProtocol;

use super::message::{Attribute, INET, Message};
use super::socket::execute;

const RTM_NEWLINK: u16 = 16;
const RTM_DELLINK: u16 = 17;
const RTM_NEWADDR: u16 = 20;
const RTM_NEWQDISC: u16 = 36;
const RTM_DELQDISC: u16 = 37;
const IFLA_IFNAME: u16 = 3;
const IFLA_MASTER: u16 = 10;
const IFLA_LINKINFO: u16 = 18;
const IFLA_NET_NS_FD: u16 = 28;
const IFLA_INFO_KIND: u16 = 1;
const IFLA_INFO_DATA: u16 = 2;
const VETH_INFO_PEER: u16 = 1;
const IFA_ADDRESS: u16 = 1;
const IFA_LOCAL: u16 = 2;
const IFF_UP: u32 = 1;
const TCA_KIND: u16 = 1;
const TCA_OPTIONS: u16 = 2;
const TCA_TBF_PARMS: u16 = 1;
const TCA_TBF_BURST: u16 = 6;
const TC_H_ROOT: u32 = u32::MAX;
/// `TC_LINKLAYER_ETHERNET`, which lets the kernel compute packet transmission times.
const ETHERNET: u8 = 1;
/// Burst and backlog sizes of the token bucket. The burst fits one full packet. The backlog is
/// large so that a rate limit causes no packet loss.
const BURST_BYTES: u32 = 2 * 1024;
const BACKLOG_BYTES: u32 = 4 * 1024 * 1024;

/// Creates a bridge and brings it up.
pub(crate) fn add_bridge(name: &str) -> io::Result<()> {
    let kind = Attribute::nested(IFLA_LINKINFO, vec![Attribute::text(IFLA_INFO_KIND, "bridge")]);
    let attributes = vec![Attribute::text(IFLA_IFNAME, name), kind];
    route(RTM_NEWLINK, NLM_F_CREATE | NLM_F_EXCL, link_head(0, true), attributes)
}

/// Creates a veth pair, with `name` attached to `bridge` and `peer_name` in the namespace `namespace`.
/// The caller must bring the peer up, because the kernel cannot do so before the pair is complete.
pub(crate) fn add_pair(
    name: &str,
    bridge: &str,
    peer_name: &str,
    namespace: BorrowedFd<'_>,
) -> io::Result<()> {
    let descriptor = namespace.as_raw_fd().cast_unsigned();
    let peer = vec![
        Attribute::text(IFLA_IFNAME, peer_name),
        Attribute::number(IFLA_NET_NS_FD, descriptor),
    ];
    let peer = Attribute::headed(VETH_INFO_PEER, link_head(0, false), peer);
    let kind = vec![
        Attribute::text(IFLA_INFO_KIND, "veth"),
        Attribute::nested(IFLA_INFO_DATA, vec![peer]),
    ];
    let attributes = vec![
        Attribute::text(IFLA_IFNAME, name),
        Attribute::number(IFLA_MASTER, if_nametoindex(bridge)?),
        Attribute::nested(IFLA_LINKINFO, kind),
    ];
    route(RTM_NEWLINK, NLM_F_CREATE | NLM_F_EXCL, link_head(0, true), attributes)
}

/// Brings an interface up.
pub(crate) fn set_link_up(name: &str) -> io::Result<()> {
    route(RTM_NEWLINK, 0, link_head(if_nametoindex(name)?, true), Vec::new())
}

/// Deletes an interface and its peer, if any.
pub(crate) fn remove_link(name: &str) -> io::Result<()> {
    route(RTM_DELLINK, 0, link_head(0, false), vec![Attribute::text(IFLA_IFNAME, name)])
}

/// Assigns a /24 address to an interface.
pub(crate) fn add_address(link: &str, address: Ipv4Addr) -> io::Result<()> {
    const PREFIX_BITS: u8 = 24;
    let mut head = vec![INET, PREFIX_BITS, 0, 0];
    head.extend(if_nametoindex(link)?.to_ne_bytes());
    let octets = address.octets();
    let attributes =
        vec![Attribute::bytes(IFA_LOCAL, octets), Attribute::bytes(IFA_ADDRESS, octets)];
    route(RTM_NEWADDR, NLM_F_CREATE | NLM_F_EXCL, head, attributes)
}

/// Limits an interface's egress rate with a token bucket filter (`tc-tbf(8)`).
///
/// # Errors
/// Fails if the interface does not exist or the kernel lacks the `tbf` qdisc.
pub(crate) fn limit_rate(link: &str, kbit_per_s: u32) -> io::Result<()> {
    let options = vec![
        Attribute::bytes(TCA_TBF_PARMS, token_bucket(kbit_per_s)),
        Attribute::number(TCA_TBF_BURST, BURST_BYTES),
    ];
    let attributes =
        vec![Attribute::text(TCA_KIND, "tbf"), Attribute::nested(TCA_OPTIONS, options)];
    let head = queue_head(if_nametoindex(link)?);
    route(RTM_NEWQDISC, NLM_F_CREATE | NLM_F_REPLACE, head, attributes)
}

/// Removes an interface's rate limit. Fails if it has none.
pub(crate) fn lift_limit(link: &str) -> io::Result<()> {
    route(RTM_DELQDISC, 0, queue_head(if_nametoindex(link)?), Vec::new())
}

/// Encodes `struct tc_tbf_qopt`: rate, peak rate, backlog limit, and the unused buffer and MTU.
fn token_bucket(kbit_per_s: u32) -> Vec<u8> {
    let bytes_per_s = kbit_per_s.saturating_mul(125);
    let mut bucket = vec![0, ETHERNET, 0, 0, 0, 0, 0, 0];
    bucket.extend(bytes_per_s.to_ne_bytes());
    bucket.extend([0; 12]);
    bucket.extend(BACKLOG_BYTES.to_ne_bytes());
    bucket.extend([0; 8]);
    bucket
}

/// Encodes `struct ifinfomsg`, the fixed header of a link request.
fn link_head(index: u32, is_up: bool) -> Vec<u8> {
    let up = if is_up { IFF_UP } else { 0 };
    [0, index, up, up].iter().flat_map(|number| number.to_ne_bytes()).collect()
}

/// Encodes `struct tcmsg` for an interface's root (egress) qdisc.
fn queue_head(index: u32) -> Vec<u8> {
    [0, index, 0, TC_H_ROOT, 0].iter().flat_map(|number| number.to_ne_bytes()).collect()
}

fn route(kind: u16, flags: u16, head: Vec<u8>, attributes: Vec<Attribute>) -> io::Result<()> {
    execute(SockProtocol::NetlinkRoute, &[Message::new(kind, flags | NLM_F_ACK, head, attributes)])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_is_encoded_in_bytes_per_second() {
        let bucket = token_bucket(30);
        assert_eq!(bucket.len(), 36);
        assert_eq!(bucket[8..12], 3_750_u32.to_ne_bytes());
    }
}
