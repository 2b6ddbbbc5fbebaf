//! Treats a request that a fault held as an open operation, until it can no longer arrive.
//!
//! A client that gets no response retries on a new connection and moves on, while its first attempt
//! is still on the way. That needs a fault that holds requests while the operation is in flight:
//!
//! | where the attempt waits | until |
//! |---|---|
//! | in a proxy whose rule held, detached or delayed a request on its connection | the heal |
//! | in a paused thread, or in the socket of a paused process | the heal |
//! | in the client's kernel, which retransmits even on a closed connection | the next retransmission |
//!
//! TCP doubles its timeout after each retransmission, so the next one follows the heal by at most
//! the duration of the fault. A second fault that starts before then may hold the attempt again.

use std::ops::RangeInclusive;

use history::fault::{Fault, Link, MessageAction, MessageRule, MessageSide};
use history::{Effect, History};

/// The time in which a broker handles a request that is no longer held.
const DELIVERY_NS: u64 = 2_000_000_000;
/// `TCP_RTO_MAX` of Linux.
const MAX_RETRANSMISSION_NS: u64 = 120_000_000_000;
/// A lower bound for the time after which clients give up on a request.
const MIN_TIMEOUT_NS: u64 = 1_000_000_000;

/// The requests whose late arrival has an effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Api {
    Produce,
    /// Includes `TxnOffsetCommit`.
    OffsetCommit,
    EndTxn,
}

impl Api {
    /// Returns true if holding the requests of the API `name` can hold this one, which may be queued
    /// after them on the same connection.
    fn is_held_with(self, name: &str) -> bool {
        match self {
            Self::Produce => matches!(name, "any" | "Metadata" | "Produce"),
            Self::OffsetCommit => !matches!(name, "Fetch" | "Produce"),
            Self::EndTxn => matches!(name, "any" | "Metadata" | "EndTxn"),
        }
    }
}

/// An attempt that may reach a broker after its operation has completed.
#[derive(Clone, Copy, Debug)]
pub struct OpenRequest<'a> {
    pub fault: &'a Fault,
    /// The first and last times at which it can arrive.
    pub earliest_ns: u64,
    pub latest_ns: u64,
    /// True if the fault disconnects the client, which then retries without a timeout.
    disconnects: bool,
}

/// The faults that can hold the requests of one API.
pub struct HeldRequests<'a> {
    /// Sorted by the start of the fault.
    holds: Vec<OpenRequest<'a>>,
}

impl<'a> HeldRequests<'a> {
    pub fn new(history: &'a History, api: Api) -> Self {
        let mut holds: Vec<_> =
            history.faults().possible().filter_map(|it| hold(it, api)).collect();
        holds.sort_by_key(|hold| hold.fault.requested);
        let ends = holds.iter().scan(0, |end_ns, hold| {
            *end_ns = hold.latest_ns.max(*end_ns);
            Some((hold.fault.requested.time_ns, *end_ns))
        });
        let ends: Vec<(u64, u64)> = ends.collect();
        for hold in &mut holds {
            let started = ends.partition_point(|(start_ns, _)| *start_ns <= hold.latest_ns);
            hold.latest_ns = ends[..started].last().map_or(hold.latest_ns, |(_, end_ns)| *end_ns);
        }
        Self { holds }
    }

    /// Returns the attempt that can arrive last, of an operation that was in flight `during_ns`.
    /// The history does not record retries, so this assumes that there was one.
    pub(crate) fn find(&self, during_ns: RangeInclusive<u64>) -> Option<OpenRequest<'a>> {
        // A pause holds only the requests to some nodes, and those visibly wait for it.
        let has_waited = may_have_timed_out(&during_ns);
        let holds = self.during(during_ns);
        let holds = holds.filter(|it| has_waited || !it.fault.has_any(&[Effect::Pause]));
        holds.max_by_key(|hold| hold.latest_ns)
    }

    /// Returns the attempts that the client had a reason to retry: it was disconnected, or waited
    /// long enough to time out.
    pub fn retried(&self, during_ns: RangeInclusive<u64>) -> impl Iterator<Item = OpenRequest<'a>> {
        let has_waited = may_have_timed_out(&during_ns);
        self.during(during_ns).filter(move |hold| has_waited || hold.disconnects)
    }

    fn during(&self, during_ns: RangeInclusive<u64>) -> impl Iterator<Item = OpenRequest<'a>> {
        let (from_ns, to_ns) = during_ns.into_inner();
        let started = self.holds.partition_point(|hold| hold.fault.requested.time_ns <= to_ns);
        self.holds[..started].iter().copied().filter(move |it| it.fault.overlaps(from_ns, to_ns))
    }
}

const fn may_have_timed_out(during_ns: &RangeInclusive<u64>) -> bool {
    during_ns.end().saturating_sub(*during_ns.start()) >= MIN_TIMEOUT_NS
}

fn hold(fault: &Fault, api: Api) -> Option<OpenRequest<'_>> {
    let mut evidence = fault.heals.iter().flat_map(|heal| heal.evidence.values()).peekable();
    if evidence.peek().is_some() && evidence.all(|it| it.intercepted.or(it.reached) == Some(0)) {
        return None;
    }
    let (start_ns, end_ns) = (fault.requested.time_ns, fault.end().time_ns);
    let latest_ns = end_ns.saturating_add(DELIVERY_NS);
    let open = OpenRequest { fault, earliest_ns: start_ns, latest_ns, disconnects: false };
    if let Some(rule) = &fault.targets.rule {
        return in_proxy(rule, api, open);
    }
    if fault.has_any(&[Effect::NetworkPartition, Effect::DegradedNetwork]) {
        let links = fault.targets.links.as_ref();
        let backoff_ns = end_ns.saturating_sub(start_ns).min(MAX_RETRANSMISSION_NS);
        let open = OpenRequest { latest_ns: latest_ns.saturating_add(backoff_ns), ..open };
        return links.is_none_or(|all| all.iter().any(Link::involves_clients)).then_some(open);
    }
    let holds_commits = api == Api::OffsetCommit && fault.targets.reorders_requests == Some(true);
    (holds_commits || fault.has_any(&[Effect::Pause, Effect::ThreadPause])).then_some(open)
}

fn in_proxy<'a>(rule: &MessageRule, api: Api, open: OpenRequest<'a>) -> Option<OpenRequest<'a>> {
    let is_held = rule.involves_clients()
        && rule.side == MessageSide::Requests
        && api.is_held_with(&rule.api);
    let earliest_ns = match rule.action {
        MessageAction::Hold | MessageAction::Detach => {
            open.fault.heal_requested.unwrap_or_else(|| open.fault.end()).time_ns
        }
        MessageAction::Delay { .. } => open.earliest_ns,
        MessageAction::Drop | MessageAction::Reject { .. } | MessageAction::Observe => return None,
    };
    let disconnects = rule.action == MessageAction::Detach;
    is_held.then_some(OpenRequest { earliest_ns, disconnects, ..open })
}
