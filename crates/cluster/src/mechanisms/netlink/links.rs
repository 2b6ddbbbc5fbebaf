//! Configures interfaces and addresses in the calling thread's network namespace
//! (`linux/rtnetlink.h`, `linux/if_link.h`).

use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd, BorrowedFd};

use netlink_packet_core::{NLM_F_ACK, NLM_F_CREATE, NLM_F_EXCL};
use nix::net::if_::if_nametoindex;
use nix::sys::socket::SockProtocol;

use super::message::{Attribute, INET, Message};
use super::socket::execute;

const RTM_NEWLINK: u16 = 16;
const RTM_DELLINK: u16 = 17;
const RTM_NEWADDR: u16 = 20;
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

/// Encodes `struct ifinfomsg`, the fixed header of a link request.
fn link_head(index: u32, is_up: bool) -> Vec<u8> {
    let up = if is_up { IFF_UP } else { 0 };
    [0, index, up, up].iter().flat_map(|number| number.to_ne_bytes()).collect()
}

pub(super) fn route(
    kind: u16,
    flags: u16,
    head: Vec<u8>,
    attributes: Vec<Attribute>,
) -> io::Result<()> {
    execute(SockProtocol::NetlinkRoute, &[Message::new(kind, flags | NLM_F_ACK, head, attributes)])
}
