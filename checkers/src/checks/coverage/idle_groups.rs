//! Makes liveness unknown if no subscribed consumer of a group ever received a record.
//!
//! The final reads assign their partitions, so they succeed even if no group can work. A healthy
//! group also needs some seconds for its first rebalance. A group without a record is therefore
//! reported only with one of these signs that the run was not just too short:
//!
//! - Its offsets could not be fetched from the healed cluster.
//! - Its members polled for [`MIN_HEALTHY_NS`] without faults, or for [`MIN_TOTAL_NS`] in all.
//! - They polled for [`MIN_CREATION_NS`] without faults, and no probe ever found the offsets topic.
//!
//! These times count from the first send, and exclude CPU starvation.

use std::collections::BTreeMap;
use std::ops::Range;

use history::{History, Operation, Outcome};
use history::{OFFSETS_TOPIC, topic_of};

use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::model::starvation;
use crate::verdict::class::Class;
use crate::verdict::gaps::GapOrigin;
use crate::verdict::names::IDLE_GROUPS;
use crate::verdict::sentence::Sentence;

const SECOND_NS: u64 = 1_000_000_000;
/// The time in which a cold cluster loads a coordinator and completes a rebalance.
const MIN_HEALTHY_NS: u64 = 10 * SECOND_NS;
/// The time after which a run has tested too little, even if its own faults blocked the group.
const MIN_TOTAL_NS: u64 = 30 * SECOND_NS;
/// The time in which a consumer's first `FindCoordinator` request creates the offsets topic.
const MIN_CREATION_NS: u64 = 2 * SECOND_NS;

pub(crate) const CHECKER: Checker = overall(IDLE_GROUPS, &[], check);

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    // Imports and the windows of a watch have no plan, and may lack a member's earlier polls.
    let Some(plan) = &history.plan else { return };
    // The ledger reports a run that stopped before its final reads.
    if history.closing.is_empty() {
        return;
    }
    let planned = plan["queue"]["consumer"]["group"].as_str();
    for (group, polling_ns) in idle_groups(history, planned) {
        if let Some((origin, sign)) = sign_of_failure(history, group, &polling_ns) {
            let summary = format!("no subscribed consumer of group {group} received a record");
            let reason = Sentence::summarized(summary, sign);
            findings.unknown_due_to(origin, Class::Liveness, reason);
        }
    }
}

/// Returns the groups without a record, each with the time from its first subscription to the last
/// operation of a member. A subscriber without a recorded group belongs to the `planned` one.
fn idle_groups<'a>(
    history: &'a History,
    planned: Option<&'a str>,
) -> BTreeMap<&'a str, Range<u64>> {
    let mut groups: BTreeMap<&str, Range<u64>> = BTreeMap::new();
    let Some(subscribe) = history.functions.find("subscribe") else { return groups };
    let mut members: Vec<Option<&str>> = vec![None; history.processes.len()];
    for Operation { process, function, invoked_ns, completed_ns, .. } in &history.operations {
        let process = *process as usize;
        if *function == subscribe {
            let recorded = history.consumer_groups.get(&history.processes[process]);
            members[process] = recorded.map(String::as_str).or(planned);
        }
        if let Some(group) = members[process] {
            let polling_ns = groups.entry(group).or_insert(*invoked_ns..*completed_ns);
            polling_ns.end = polling_ns.end.max(*completed_ns);
        }
    }
    let logs = history.logs.iter().chain(&history.transactions.uncommitted_polls);
    for batch in logs.flat_map(|log| &log.batches) {
        if groups.is_empty() {
            break;
        }
        if let Some(group) = members[history.op(batch.op).process as usize] {
            groups.remove(group);
        }
    }
    groups
}

/// Returns the reason why the length of the run does not explain an idle group.
fn sign_of_failure(
    history: &History,
    group: &str,
    polling_ns: &Range<u64>,
) -> Option<(GapOrigin, String)> {
    let mut unread = history.committed_unread.iter().map(|it| &it.value);
    if let Some(unread) = unread.find(|it| it.group == group && it.timing.expiry.is_some()) {
        let sign = format!("its offsets cannot be fetched either ({})", unread.error);
        return Some((GapOrigin::Unexplained, sign));
    }
    let sent = history.operations.iter().find(|it| it.sends > 0 && it.outcome != Outcome::Fail)?;
    let window = polling_ns.start.max(sent.completed_ns)..polling_ns.end;
    let length_ns = window.end.saturating_sub(window.start);
    let total_ns = length_ns.saturating_sub(starvation::lost_ns(history, &window));
    let healthy_ns = total_ns.saturating_sub(disrupted_ns(history, &window));
    let polled = format!("its members polled for {} s", length_ns / SECOND_NS);
    if healthy_ns >= MIN_CREATION_NS && lacks_offsets_topic(history) {
        let sign = format!("{polled}, and no broker had a replica of {OFFSETS_TOPIC}");
        Some((GapOrigin::Unexplained, sign))
    } else if healthy_ns >= MIN_HEALTHY_NS {
        Some((GapOrigin::Unexplained, polled))
    } else {
        (total_ns >= MIN_TOTAL_NS).then(|| (GapOrigin::Test, polled + ", mostly during faults"))
    }
}

/// Returns the part of `window` in which a disruptive fault was active.
fn disrupted_ns(history: &History, window: &Range<u64>) -> u64 {
    let (mut sum_ns, mut counted_until_ns) = (0, window.start);
    for fault in history.faults().possible().filter(|it| it.is_disruptive()) {
        let end_ns = fault.end().time_ns.min(window.end);
        sum_ns += end_ns.saturating_sub(fault.requested.time_ns.max(counted_until_ns));
        counted_until_ns = counted_until_ns.max(end_ns);
    }
    sum_ns
}

/// Returns true if the run probed the offsets topic, and found only other topics.
fn lacks_offsets_topic(history: &History) -> bool {
    history.promises.iter().any(|it| it.value.topics.contains_key(OFFSETS_TOPIC))
        && !history.probes.is_empty()
        && history.probed.iter().all(|name| topic_of(name) != OFFSETS_TOPIC)
}
