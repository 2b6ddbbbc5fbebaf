//! Limits an interface's egress rate, except for some source ports (`linux/pkt_sched.h`,
//! `linux/pkt_cls.h`).
//!
//! ```text
//! htb 1:0 ─┬─ exempt ports (u32 filters) ──────────────────► sent directly
//!          └─ everything else ─► class 1:1 ─► tbf 2:0 ─────► sent at the limited rate
//! ```
//!
//! The `htb` qdisc only classifies. The token bucket (`tc-tbf(8)`) applies the limit.

use std::io;

use netlink_packet_core::{NLM_F_CREATE, NLM_F_EXCL, NLM_F_REPLACE};
use nix::net::if_::if_nametoindex;

use super::links::route;
use super::message::Attribute;

const RTM_NEWQDISC: u16 = 36;
const RTM_DELQDISC: u16 = 37;
const RTM_NEWTCLASS: u16 = 40;
const RTM_NEWTFILTER: u16 = 44;
const TCA_KIND: u16 = 1;
const TCA_OPTIONS: u16 = 2;
const TCA_HTB_PARMS: u16 = 1;
const TCA_HTB_INIT: u16 = 2;
const TCA_TBF_PARMS: u16 = 1;
const TCA_TBF_BURST: u16 = 6;
const TCA_U32_CLASSID: u16 = 1;
const TCA_U32_SEL: u16 = 5;
const TC_U32_TERMINAL: u8 = 1;
const TC_H_ROOT: u32 = u32::MAX;
const ETH_P_IP: u16 = 0x0800;
const HTB_VERSION: u32 = 3;
/// `TC_LINKLAYER_ETHERNET`, which lets the kernel compute packet transmission times.
const ETHERNET: u8 = 1;

/// Handles. As the target of a filter, `CLASSIFIER` sends a packet directly.
const CLASSIFIER: u32 = 0x1_0000;
const LIMITED_CLASS: u32 = 0x1_0001;
const BUCKET: u32 = 0x2_0000;

/// Burst and backlog sizes of the token bucket. The burst fits one full packet. The backlog is
/// large so that a rate limit causes no packet loss.
const BURST_BYTES: u32 = 2 * 1024;
const BACKLOG_BYTES: u32 = 4 * 1024 * 1024;
/// The offset of the source port in an IPv4 packet without options.
const SOURCE_PORT_OFFSET: u32 = 20;

/// Sets or changes the limit. Packets from `exempt_ports` bypass it.
///
/// # Errors
/// Fails if the interface does not exist, or the kernel lacks `htb`, `u32` or `tbf`.
pub(crate) fn limit_rate(link: &str, kbit_per_s: u32, exempt_ports: &[u16]) -> io::Result<()> {
    let index = if_nametoindex(link)?;
    let init = words(&[HTB_VERSION, 1, LIMITED_CLASS & 0xffff, 0, 0]);
    let classifier = attributes("htb", vec![Attribute::bytes(TCA_HTB_INIT, init)]);
    let root = head(index, CLASSIFIER, TC_H_ROOT, 0);
    match route(RTM_NEWQDISC, NLM_F_CREATE | NLM_F_EXCL, root, classifier) {
        Ok(()) => classify(index, exempt_ports).inspect_err(|_| drop(lift_limit(link)))?,
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
        Err(error) => return Err(error),
    }
    let options = vec![
        Attribute::bytes(TCA_TBF_PARMS, token_bucket(kbit_per_s)),
        Attribute::number(TCA_TBF_BURST, BURST_BYTES),
    ];
    let bucket = head(index, BUCKET, LIMITED_CLASS, 0);
    route(RTM_NEWQDISC, NLM_F_CREATE | NLM_F_REPLACE, bucket, attributes("tbf", options))
}

/// Removes an interface's rate limit. Fails if it has none.
pub(crate) fn lift_limit(link: &str) -> io::Result<()> {
    route(RTM_DELQDISC, 0, head(if_nametoindex(link)?, 0, TC_H_ROOT, 0), Vec::new())
}

fn classify(index: u32, exempt_ports: &[u16]) -> io::Result<()> {
    // `struct tc_htb_opt`: rate, ceiling, their bursts in ticks, quantum, level and priority.
    let class = [rate(u32::MAX), rate(u32::MAX), words(&[1 << 20, 1 << 20, 1 << 16, 0, 0])];
    let class = attributes("htb", vec![Attribute::bytes(TCA_HTB_PARMS, class.concat())]);
    route(RTM_NEWTCLASS, NLM_F_CREATE, head(index, LIMITED_CLASS, CLASSIFIER, 0), class)?;
    let priority_and_protocol = (1 << 16) | u32::from(ETH_P_IP.to_be());
    exempt_ports.iter().try_for_each(|port| {
        let options = vec![
            Attribute::number(TCA_U32_CLASSID, CLASSIFIER),
            Attribute::bytes(TCA_U32_SEL, source_port_selector(*port)),
        ];
        let filter = head(index, 0, CLASSIFIER, priority_and_protocol);
        route(RTM_NEWTFILTER, NLM_F_CREATE, filter, attributes("u32", options))
    })
}

/// Encodes `struct tc_u32_sel` with one key: mask, value, offset and offset mask.
fn source_port_selector(port: u16) -> Vec<u8> {
    let key = [0xffff_0000_u32.to_be(), (u32::from(port) << 16).to_be(), SOURCE_PORT_OFFSET, 0];
    [vec![TC_U32_TERMINAL, 0, 1], vec![0; 13], words(&key)].concat()
}

/// Encodes `struct tc_tbf_qopt`: rate, peak rate, backlog limit, and the unused buffer and MTU.
fn token_bucket(kbit_per_s: u32) -> Vec<u8> {
    [rate(kbit_per_s.saturating_mul(125)), vec![0; 12], words(&[BACKLOG_BYTES, 0, 0])].concat()
}

/// Encodes `struct tc_ratespec`.
fn rate(bytes_per_s: u32) -> Vec<u8> {
    [vec![0, ETHERNET, 0, 0, 0, 0, 0, 0], words(&[bytes_per_s])].concat()
}

/// Encodes `struct tcmsg`.
fn head(index: u32, handle: u32, parent: u32, info: u32) -> Vec<u8> {
    words(&[0, index, handle, parent, info])
}

fn attributes(kind: &str, options: Vec<Attribute>) -> Vec<Attribute> {
    vec![Attribute::text(TCA_KIND, kind), Attribute::nested(TCA_OPTIONS, options)]
}

fn words(numbers: &[u32]) -> Vec<u8> {
    numbers.iter().flat_map(|number| number.to_ne_bytes()).collect()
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
