//! Manages nftables rules in the calling thread's network namespace
//! (`linux/netfilter/nf_tables.h`).
//!
//! The rig uses its own tables, so other rules are unaffected. Each table is created, replaced and
//! deleted atomically.

use std::io;
use std::net::Ipv4Addr;
use std::ops::RangeInclusive;
use std::os::fd::OwnedFd;

use netlink_packet_core::{NLM_F_ACK, NLM_F_APPEND, NLM_F_CREATE};
use nix::sys::socket::SockProtocol;

use super::message::{Attribute, Message, netfilter};
use super::socket::execute_and_keep;
use crate::shared::host::packets::{Dropped, Packets, Port, Protocol};

const NF_TABLES: u16 = 10;
const BATCH_BEGIN: u16 = 16;
const BATCH_END: u16 = 17;
const NEW_TABLE: u16 = 0;
const DELETE_TABLE: u16 = 2;
const NEW_CHAIN: u16 = 3;
const NEW_RULE: u16 = 6;
const TABLE_NAME: u16 = 1;
const TABLE_FLAGS: u16 = 2;
const TABLE_FLAG_OWNER: u32 = 2;
const CHAIN_TABLE: u16 = 1;
const CHAIN_NAME: u16 = 3;
const CHAIN_HOOK: u16 = 4;
const CHAIN_TYPE: u16 = 7;
const HOOK_NUMBER: u16 = 1;
const HOOK_PRIORITY: u16 = 2;
const RULE_TABLE: u16 = 1;
const RULE_CHAIN: u16 = 2;
const RULE_EXPRESSIONS: u16 = 4;
const LIST_ELEMENT: u16 = 1;
const EXPRESSION_NAME: u16 = 1;
const EXPRESSION_DATA: u16 = 2;
const DATA_VALUE: u16 = 1;
const DATA_VERDICT: u16 = 2;
const VERDICT_CODE: u16 = 1;
const NF_DROP: u32 = 0;
/// The registers for a rule's verdict and for the value being compared.
const VERDICT_REGISTER: u32 = 0;
const REGISTER: u32 = 1;
const META_MARK: u32 = 3;
const META_PROTOCOL: u32 = 16;
const NETWORK_HEADER: u32 = 1;
const TRANSPORT_HEADER: u32 = 2;
const EQUAL: u32 = 0;
const NOT_EQUAL: u32 = 1;
const AT_MOST: u32 = 3;
const AT_LEAST: u32 = 5;
/// Address offsets in an IPv4 header.
const SOURCE_OFFSET: u32 = 12;
const DESTINATION_OFFSET: u32 = 16;
/// Queue flag that makes the kernel accept packets if no process is bound to the queue.
const QUEUE_BYPASS: u16 = 1;

/// Name of the table of drop rules.
const DROPPED: &str = "highwater";

/// A base chain's netfilter hook (`linux/netfilter.h`), priority and type.
#[derive(Clone, Copy)]
struct Hook {
    number: u32,
    priority: i32,
    chain_type: &'static str,
}

const INPUT: Hook = Hook { number: 1, priority: 0, chain_type: "filter" };
const OUTPUT: Hook = Hook { number: 3, priority: 0, chain_type: "filter" };
/// An output hook that runs before the drop rules, so impairments apply before network partitions.
const EARLY_OUTPUT: Hook = Hook { number: 3, priority: -150, chain_type: "filter" };
/// A prerouting hook that runs before connection tracking, redirects and the drop rules.
const EARLY_INPUT: Hook = Hook { number: 0, priority: -300, chain_type: "filter" };
const PREROUTING: Hook = Hook { number: 0, priority: -100, chain_type: "nat" };

/// The direction of packets, as seen from a network namespace.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Direction {
    Arriving,
    Leaving,
}

/// A chain and its rules, each a list of expressions.
struct Chain {
    name: &'static str,
    hook: Hook,
    rules: Vec<Vec<Attribute>>,
}

/// Atomically replaces the drop rules, so a packet that matches both the old and the new rules
/// never passes. The rules are stateless and also affect established connections.
///
/// # Errors
/// Fails if the kernel lacks `nf_tables` or rejects the rules.
pub(crate) fn drop_packets(dropped: &Dropped) -> io::Result<()> {
    replace(DROPPED, &drop_chains(dropped))
}

/// Adds a `table` of drop rules that the kernel removes when the returned socket is closed. Needs
/// Linux 5.12.
pub(crate) fn drop_packets_while_open(table: &str, dropped: &Dropped) -> io::Result<OwnedFd> {
    add_while_open(table, &drop_chains(dropped))
}

/// Like [`drop_packets_while_open`], for the packets that arrive from `sources` or leave to
/// `destinations`.
pub(crate) fn drop_addresses_while_open(
    table: &str,
    sources: &[RangeInclusive<Ipv4Addr>],
    destinations: &[RangeInclusive<Ipv4Addr>],
) -> io::Result<OwnedFd> {
    let rules = |offset, ranges: &[RangeInclusive<Ipv4Addr>]| {
        let rule = |range: &RangeInclusive<Ipv4Addr>| {
            let (first, last) = (range.start().octets(), range.end().octets());
            let address = load(NETWORK_HEADER, offset, 4);
            vec![address, compare(AT_LEAST, &first), compare(AT_MOST, &last), drop_it()]
        };
        ranges.iter().map(rule).collect()
    };
    let (arriving, leaving) =
        (rules(SOURCE_OFFSET, sources), rules(DESTINATION_OFFSET, destinations));
    add_while_open(table, &chains_of(arriving, leaving))
}

fn add_while_open(table: &str, chains: &[Chain]) -> io::Result<OwnedFd> {
    let attributes = vec![
        Attribute::text(TABLE_NAME, table),
        Attribute::net_number(TABLE_FLAGS, TABLE_FLAG_OWNER),
    ];
    fill(vec![change(NEW_TABLE, NLM_F_CREATE, attributes)], table, chains)
}

fn drop_chains(dropped: &Dropped) -> [Chain; 2] {
    let rules = |packets: &[Packets]| {
        packets.iter().map(|which| [matching(which), vec![drop_it()]].concat()).collect()
    };
    chains_of(rules(&dropped.arriving), rules(&dropped.leaving))
}

fn chains_of(arriving: Vec<Vec<Attribute>>, leaving: Vec<Vec<Attribute>>) -> [Chain; 2] {
    [
        Chain { name: "arriving", hook: INPUT, rules: arriving },
        Chain { name: "leaving", hook: OUTPUT, rules: leaving },
    ]
}

/// Sends matching packets to `NFQUEUE` queue `number`, except those with `mark`. Packets
/// pass if no process is bound to the queue.
///
/// # Errors
/// Fails if the kernel lacks `NFQUEUE` or rejects the rules.
pub(crate) fn queue_packets(
    direction: Direction,
    number: u16,
    packets: &[Packets],
    mark: u32,
) -> io::Result<()> {
    let hook = match direction {
        Direction::Arriving => EARLY_INPUT,
        Direction::Leaving => EARLY_OUTPUT,
    };
    let table = queue_table(number);
    let with = |queue: fn(u16) -> Attribute| {
        let rule = |which| [matching(which), unmarked(mark), vec![queue(number)]].concat();
        let rules = packets.iter().map(rule).collect();
        replace(&table, &[Chain { name: "queued", hook, rules }])
    };
    match with(queue) {
        // Some kernels support only the iptables NFQUEUE target.
        Err(error) if error.kind() == io::ErrorKind::NotFound => with(queue_of_iptables),
        other => other,
    }
}

/// Removes the rules for queue `number`. Fails if there are none.
pub(crate) fn remove_queueing(number: u16) -> io::Result<()> {
    batch(vec![delete_table(&queue_table(number))]).map(drop)
}

/// Redirects incoming TCP connections from `port` to port `to`.
///
/// # Errors
/// Fails if the kernel lacks NAT or rejects the rule.
pub(crate) fn redirect(port: u16, to: u16) -> io::Result<()> {
    let which = Packets::default().on(Protocol::Tcp, Port::To(port));
    let target = value(&to.to_be_bytes());
    let put = vec![Attribute::net_number(1, REGISTER), Attribute::nested(2, vec![target])];
    let there = [
        expression("immediate", put),
        expression("redir", vec![Attribute::net_number(1, REGISTER)]),
    ];
    let rules = vec![[matching(&which), there.to_vec()].concat()];
    replace(&format!("highwater-{port}"), &[Chain { name: "before", hook: PREROUTING, rules }])
}

fn queue_table(number: u16) -> String {
    format!("highwater-queue-{number}")
}

/// Creates or replaces a table.
fn replace(table: &str, chains: &[Chain]) -> io::Result<()> {
    // Create the table first so that the delete cannot fail.
    fill(vec![new_table(table), delete_table(table), new_table(table)], table, chains).map(drop)
}

/// Applies the `messages` that create `table`, and adds `chains` in the same transaction.
fn fill(mut messages: Vec<Message>, table: &str, chains: &[Chain]) -> io::Result<OwnedFd> {
    for chain in chains {
        messages.push(new_chain(table, chain));
        messages.extend(chain.rules.iter().map(|rule| new_rule(table, chain.name, rule)));
    }
    batch(messages)
}

/// Applies the changes as one atomic transaction.
fn batch(mut changes: Vec<Message>) -> io::Result<OwnedFd> {
    // Request an ack only for the last change. The kernel reports errors for the others regardless.
    if let Some(last) = changes.last_mut() {
        last.flags |= NLM_F_ACK;
    }
    let [high, low] = NF_TABLES.to_be_bytes();
    let edge = |kind| Message::new(kind, 0, vec![0, 0, high, low], Vec::new());
    changes.insert(0, edge(BATCH_BEGIN));
    changes.push(edge(BATCH_END));
    execute_and_keep(SockProtocol::NetlinkNetFilter, &changes).map_err(|error| {
        let missing = [nix::Error::EPROTONOSUPPORT, nix::Error::EOPNOTSUPP];
        if missing.iter().any(|code| error.raw_os_error() == Some(*code as i32)) {
            return io::Error::new(
                io::ErrorKind::Unsupported,
                "the kernel does not support nf_tables",
            );
        }
        error
    })
}

fn change(message: u16, flags: u16, attributes: Vec<Attribute>) -> Message {
    netfilter(NF_TABLES, message, flags, 0, attributes)
}

fn new_table(name: &str) -> Message {
    change(NEW_TABLE, NLM_F_CREATE, vec![Attribute::text(TABLE_NAME, name)])
}

fn delete_table(name: &str) -> Message {
    change(DELETE_TABLE, 0, vec![Attribute::text(TABLE_NAME, name)])
}

fn new_chain(table: &str, chain: &Chain) -> Message {
    let hook = vec![
        Attribute::net_number(HOOK_NUMBER, chain.hook.number),
        Attribute::net_number(HOOK_PRIORITY, chain.hook.priority.cast_unsigned()),
    ];
    let attributes = vec![
        Attribute::text(CHAIN_TABLE, table),
        Attribute::text(CHAIN_NAME, chain.name),
        Attribute::nested(CHAIN_HOOK, hook),
        Attribute::text(CHAIN_TYPE, chain.hook.chain_type),
    ];
    change(NEW_CHAIN, NLM_F_CREATE, attributes)
}

fn new_rule(table: &str, chain: &str, expressions: &[Attribute]) -> Message {
    let attributes = vec![
        Attribute::text(RULE_TABLE, table),
        Attribute::text(RULE_CHAIN, chain),
        Attribute::nested(RULE_EXPRESSIONS, expressions.to_vec()),
    ];
    change(NEW_RULE, NLM_F_CREATE | NLM_F_APPEND, attributes)
}

fn expression(name: &str, data: Vec<Attribute>) -> Attribute {
    let parts =
        vec![Attribute::text(EXPRESSION_NAME, name), Attribute::nested(EXPRESSION_DATA, data)];
    Attribute::nested(LIST_ELEMENT, parts)
}

/// Returns expressions that match `packets`.
fn matching(packets: &Packets) -> Vec<Attribute> {
    let mut all = Vec::new();
    for (address, offset) in [(packets.from, SOURCE_OFFSET), (packets.to, DESTINATION_OFFSET)] {
        if let Some(address) = address {
            all.push(load(NETWORK_HEADER, offset, 4));
            all.push(compare(EQUAL, &address.octets()));
        }
    }
    if let Some((protocol, port)) = packets.port {
        let protocol_number = match protocol {
            Protocol::Tcp => 6,
            Protocol::Udp => 17,
        };
        let (offset, port) = match port {
            Port::From(port) => (0, port),
            Port::To(port) => (2, port),
        };
        all.push(load_meta(META_PROTOCOL));
        all.push(compare(EQUAL, &[protocol_number]));
        all.push(load(TRANSPORT_HEADER, offset, 2));
        all.push(compare(EQUAL, &port.to_be_bytes()));
    }
    all
}

/// Returns expressions that match packets without this mark.
fn unmarked(mark: u32) -> Vec<Attribute> {
    vec![load_meta(META_MARK), compare(NOT_EQUAL, &mark.to_ne_bytes())]
}

fn load(header: u32, offset: u32, bytes: u32) -> Attribute {
    let numbers = [REGISTER, header, offset, bytes];
    let data = (1..).zip(numbers).map(|(kind, number)| Attribute::net_number(kind, number));
    expression("payload", data.collect())
}

fn load_meta(key: u32) -> Attribute {
    expression("meta", vec![Attribute::net_number(1, REGISTER), Attribute::net_number(2, key)])
}

fn compare(how: u32, with: &[u8]) -> Attribute {
    let data = vec![
        Attribute::net_number(1, REGISTER),
        Attribute::net_number(2, how),
        Attribute::nested(3, vec![value(with)]),
    ];
    expression("cmp", data)
}

fn value(bytes: &[u8]) -> Attribute {
    Attribute::bytes(DATA_VALUE, bytes)
}

fn drop_it() -> Attribute {
    let code = Attribute::net_number(VERDICT_CODE, NF_DROP);
    let verdict = Attribute::nested(DATA_VERDICT, vec![code]);
    let data =
        vec![Attribute::net_number(1, VERDICT_REGISTER), Attribute::nested(2, vec![verdict])];
    expression("immediate", data)
}

fn queue(number: u16) -> Attribute {
    let numbers = [number, 1, QUEUE_BYPASS];
    let data =
        (1..).zip(numbers).map(|(kind, number)| Attribute::bytes(kind, number.to_be_bytes()));
    expression("queue", data.collect())
}

/// Returns the iptables `NFQUEUE` target, revision 3 (`struct xt_NFQ_info_v3`).
fn queue_of_iptables(number: u16) -> Attribute {
    const REVISION: u32 = 3;
    let info = [number, 1, QUEUE_BYPASS, 0].map(u16::to_ne_bytes).concat();
    let data = vec![
        Attribute::text(1, "NFQUEUE"),
        Attribute::net_number(2, REVISION),
        Attribute::bytes(3, info),
    ];
    expression("target", data)
}
