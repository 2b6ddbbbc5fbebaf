//! The messages that state for how long a node was paused, blocked or cut off.
//!
//! Such a line is logged when the stall ends, so the times of the entries say nothing about its
//! length. Most of these messages are routine if the stated time is short, and are then left to the
//! other rules.

use history::broker::BrokerChange as Change;
use history::{Complaint, Symptom};

use super::{Meaning, Message, Rule, node, of_node};
use crate::broker::entry_text::{message, quote};
use crate::broker::fields::{after, number};

/// Longer than the default `broker.session.timeout.ms`.
const MIN_STALL_MS: u64 = 10_000;
const ZOOKEEPER: &str = "ZooKeeper";

/// The words that precede the milliseconds in the message of a symptom, and a phrase before those.
const LABELS: &[(&str, &str)] = &[
    ("have not heard from server", " in "),
    ("from the majority of the voters", " within "),
    ("Exceptionally slow controller event", " took "),
];

pub(super) const RULES: &[Rule] = &[
    ("Cancelled in-flight ", |it| report(overdue_request(it))),
    ("Wrote producer snapshot at offset ", |it| {
        report(stall(it, number(it.rest, " ids in "), "was blocked in writing a producer snapshot"))
    }),
    ("Detected pause in JVM or host machine", |it| {
        report(stall(it, number(it.rest, "approximately "), "was paused"))
    }),
    ("fsync-ing the write ahead log in ", |it| {
        let stall = stall(it, number(it.rest, " took "), "was blocked in an fsync of its log");
        report(stall.map(|it| Complaint { subject: Some(ZOOKEEPER.to_owned()), ..it }))
    }),
];

/// Returns the duration in the message of a symptom, if that is a stall.
pub(in crate::broker) fn stated_ms(text: &str) -> Option<u64> {
    let found = LABELS.iter().find_map(|(phrase, label)| number(after(text, phrase)?, label));
    found.filter(|ms| *ms >= MIN_STALL_MS)
}

/// Returns the stall in the message of a new segment. The partition takes no write meanwhile.
pub(super) fn of_roll(it: Message<'_>) -> Option<Change> {
    stall(it, number(it.rest, " in "), "was blocked in rolling a segment").map(change)
}

/// A running node cancels a request at its timeout, or at the end of a poll that is no longer.
fn overdue_request(it: Message<'_>) -> Option<Complaint> {
    // A client notices a timeout only when its application polls.
    node::author(it.before)?;
    let timeout_ms: u64 = number(it.rest, "request timeout: ")?;
    let elapsed_ms = number(it.rest, "since send: ").filter(|ms: &u64| ms / 2 > timeout_ms);
    let peer = number::<u32>(it.rest, "due to node ");
    let peer = peer.map_or_else(|| "another node".to_owned(), |id| format!("n{id}"));
    stall(it, elapsed_ms, &format!("was paused or cut off from {peer}"))
}

fn stall(it: Message<'_>, stated_ms: Option<u64>, predicate: &str) -> Option<Complaint> {
    Some(Complaint {
        stalled_ms: Some(stated_ms.filter(|ms| *ms >= MIN_STALL_MS)?),
        detail: quote(message(it.text)),
        meaning: Some(predicate.to_owned()),
        // A ZooKeeper that Kafka's scripts start writes to the broker's `server.log`.
        subject: it.has("apache.zookeeper.").then(|| ZOOKEEPER.to_owned()),
        ..Complaint::new(Symptom::Stalled)
    })
}

fn change(complaint: Complaint) -> Change {
    Change::Complaint(Box::new(complaint))
}

fn report(stall: Option<Complaint>) -> Option<Meaning> {
    stall.map_or(Some(Meaning::Irrelevant), |it| of_node([change(it)]))
}
