//! Checks that a run leaves no interfaces, chains or routing rules in the host's network.

use std::fs;
use std::os::fd::AsRawFd as _;

use nix::sys::socket::{
    AddressFamily, MsgFlags, NetlinkAddr, SockFlag, SockProtocol, SockType, recv, sendto, socket,
};

/// `NFNL_SUBSYS_NFTABLES` and `NFT_MSG_GETCHAIN`. The result includes iptables chains.
const GET_CHAINS: u16 = (10 << 8) | 4;
/// `RTM_GETRULE`: lists policy routing rules.
const GET_RULES: u16 = 34;
/// `NLM_F_REQUEST | NLM_F_DUMP`
const DUMP_REQUEST: u16 = 0x301;
/// `NLMSG_ERROR` and `NLMSG_DONE`, either of which ends a response.
const ENDS: [u16; 2] = [2, 3];
/// Size of `nlmsghdr`: length, type, flags, sequence number and port ID.
const HEADER: usize = 16;

/// A snapshot of the host's network, taken before a run.
pub(crate) struct HostNetwork {
    policy_rules: Vec<Vec<u8>>,
}

impl HostNetwork {
    pub(crate) fn now() -> Self {
        Self { policy_rules: all(SockProtocol::NetlinkRoute, GET_RULES, 12) }
    }

    /// Panics if a run has left an interface or chain, or changed the routing rules.
    pub(crate) fn assert_unchanged(&self) {
        let links = fs::read_to_string("/proc/net/dev").expect("the interfaces");
        assert!(links.contains("lo:"), "no interfaces: {links}");
        let ours = links.lines().find(|line| line.trim_start().starts_with("hw"));
        assert_eq!(ours, None, "an interface leaked");
        for chain in all(SockProtocol::NetlinkNetFilter, GET_CHAINS, 4) {
            let chain = String::from_utf8_lossy(&chain);
            assert!(!chain.to_uppercase().contains("HIGHWATER"), "a chain leaked: {chain}");
        }
        assert_eq!(Self::now().policy_rules, self.policy_rules, "the policy routing rules changed");
    }
}

/// Sends a netlink dump request with `body` zero bytes and returns the response messages. Returns
/// none if the kernel denies it, as it may without root. Such a user cannot have changed that state
/// either.
fn all(protocol: SockProtocol, kind: u16, body: usize) -> Vec<Vec<u8>> {
    let kernel = socket(AddressFamily::Netlink, SockType::Raw, SockFlag::SOCK_CLOEXEC, protocol);
    let kernel = kernel.expect("a netlink socket");
    let length = u32::try_from(HEADER + body).expect("a short message");
    let mut request = length.to_ne_bytes().to_vec();
    request.extend([kind, DUMP_REQUEST].map(u16::to_ne_bytes).concat());
    request.resize(HEADER + body, 0);
    sendto(kernel.as_raw_fd(), &request, &NetlinkAddr::new(0, 0), MsgFlags::empty())
        .expect("the netlink request is sent");
    let mut messages = Vec::new();
    let mut buffer = vec![0; 1 << 16];
    loop {
        let read = recv(kernel.as_raw_fd(), &mut buffer, MsgFlags::empty()).expect("a response");
        let mut rest = &buffer[..read];
        while rest.len() >= HEADER {
            let length = u32::from_ne_bytes(rest[..4].try_into().expect("four bytes")) as usize;
            let kind = u16::from_ne_bytes([rest[4], rest[5]]);
            if ENDS.contains(&kind) {
                return messages;
            }
            messages.push(rest[HEADER..length].to_vec());
            // Netlink messages are 4-byte aligned.
            rest = rest.get(length.next_multiple_of(4)..).unwrap_or_default();
        }
    }
}
