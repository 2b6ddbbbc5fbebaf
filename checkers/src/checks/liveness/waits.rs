//! Checks each `wait` event against its expectation. Checking only the last one is not enough,
//! because a later restart or election may unblock a stuck cluster.
//!
//! - A wait passes if the expected state was observed. It fails if its budget was spent, and never
//!   as a safety anomaly.
//! - It is inconclusive if the hard limit was reached, or a broker did not respond.
//! - A step's failed condition is also inconclusive if the run stalled for a second within 3 s of
//!   the step's start, because a stall can move leaders and shrink ISRs.
//! - A wait for a follower to join the ISR is inconclusive if records were sent meanwhile, and the run
//!   was starved for a quarter of it. The deadline slows down with the follower, but the load does not.
//! - The check of a rolling restart is skipped if the restart ended early or overlapped another
//!   fault.

use history::wait::{Expectation, PartitionCondition, Timing, WaitValue};
use history::{At, Capability, Expiry, History};

use super::expectation::{Comparison, Violation};
use super::stuck_shutdown::restart_was_disturbed;
use crate::checks::findings::Findings;
use crate::model::capabilities::lacks;
use crate::model::starvation;
use crate::verdict::Example;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;
use crate::verdict::gaps::GapOrigin;
use crate::verdict::sentence::Sentence;

/// A stall this close to the start of a step may have invalidated the step's preconditions.
const STALL_WINDOW_NS: u64 = 3_000_000_000;

pub(crate) fn check(history: &History, wait: &At<WaitValue>, findings: &mut Findings) {
    let WaitValue { check, expectation, observed, timing, .. } = &wait.value;
    let (index, class) = (wait.index, class_of(&wait.value));
    let Comparison { mut violations, mut unobserved } = Comparison::of(&wait.value);
    if lacks(history, Capability::ReplicaProbes)
        && !matches!(expectation, Expectation::Partition { .. })
    {
        // Without an ISR, the list in Metadata responses does not show whether a node has recovered.
        violations.retain(|violation| violation.kind != AnomalyKind::StuckReplica);
    }
    let is_recovery = *expectation == Expectation::Recovered;
    let crashed = is_recovery && !observed.exited.is_empty();
    let is_cut_short =
        crashed && timing.expiry.is_none() && !(violations.is_empty() && unobserved.is_empty());
    if is_cut_short {
        // The crash ended the wait, so the other nodes did not have their time to recover.
        violations.clear();
        unobserved.clear();
    }
    if violations.is_empty() && unobserved.is_empty() && !crashed {
        return findings.passed(check, class);
    }
    if matches!(expectation, Expectation::Rejoined(_))
        && let Some(reason) = rejoin_not_required(history, wait)
    {
        return findings.skipped(check, class, Sentence::new(reason).at(index));
    }
    if is_recovery && let Some(fault) = history.faults().active_at(index) {
        let reason = Sentence::new(format!("the {} fault was not healed", fault.name)).at(index);
        return findings.inconclusive(check, class, reason);
    }
    let example = |key: &str, text: &str| Example {
        ops: vec![index],
        ..Example::new(key, format!("{key}: {text} (index {index})."))
    };
    let unconfirmed = unconfirmed(history, wait);
    // If the wait timed out under CPU starvation, even a node exit is inconclusive: Kafka exits
    // when it cannot register in time.
    if let Some(reason) = unconfirmed.filter(|_| timing.expiry.is_some() || !crashed) {
        return findings.inconclusive(check, class, Sentence::new(reason).at(index));
    }
    if is_cut_short && starvation::stalled(history, &(started_ns(wait)..wait.time_ns)) {
        let reason = Sentence::new("a node exited after the host had stalled").at(index);
        return findings.inconclusive(check, class, reason);
    }
    for (node, how) in observed.exited.iter().filter(|_| crashed) {
        findings.failed(check, class, AnomalyKind::NodeCrash, || example(node, how));
    }
    for violation in &violations {
        let class = class_of_timeout(violation.kind, class);
        let text = || example(&violation.key, &describe(&wait.value, violation));
        findings.failed(check, class, violation.kind, text);
    }
    if !unobserved.is_empty() {
        // During a step, a fault may keep a broker from responding.
        let origin = match history.faults().active_at(index) {
            Some(_) => GapOrigin::Test,
            None if timing.expiry == Some(Expiry::Elapsed) => GapOrigin::Cluster,
            None => GapOrigin::Unexplained,
        };
        findings.inconclusive_due_to(
            origin,
            check,
            class,
            Sentence::new(unobserved.join(", ")).at(index),
        );
    }
}

/// Returns the class for a finding that depends on a timeout: the usual class of `anomaly`, or
/// `fallback` if the usual class is safety.
pub(crate) fn class_of_timeout(anomaly: AnomalyKind, fallback: Class) -> Class {
    match anomaly.class() {
        Class::Safety => fallback,
        class => class,
    }
}

fn class_of(wait: &WaitValue) -> Class {
    if is_request(wait) || wait.timing.budget_ms.is_none() {
        Class::Conformance
    } else {
        Class::Liveness
    }
}

const fn is_request(wait: &WaitValue) -> bool {
    matches!(
        wait.expectation,
        Expectation::Partition {
            condition: PartitionCondition::Lookup(_)
                | PartitionCondition::KeyValue(_)
                | PartitionCondition::Rejected,
            ..
        }
    )
}

const fn started_ns(wait: &At<WaitValue>) -> u64 {
    wait.time_ns.saturating_sub(wait.value.timing.waited_ms.saturating_mul(1_000_000))
}

/// Returns why a node of a rolling restart was not required to rejoin its ISRs.
fn rejoin_not_required(history: &History, wait: &At<WaitValue>) -> Option<&'static str> {
    if wait.value.timing.expiry.is_none() {
        Some("the rolling restart ended before the recovery limit")
    } else if !wait.value.observed.exited.is_empty() {
        Some("a node was down")
    } else {
        restart_was_disturbed(history, started_ns(wait), wait.index)
            .then_some("another fault was active")
    }
}

/// Returns why a mismatch in the last sample cannot be attributed to the cluster.
fn unconfirmed(history: &History, wait: &At<WaitValue>) -> Option<String> {
    let Timing { budget_ms, waited_ms, starved_ms, expiry } = wait.value.timing;
    if expiry == Some(Expiry::HardLimit) {
        return Some(format!(
            "the wait reached its hard limit after {waited_ms} ms, of which the run was starved of \
             CPU for {starved_ms} ms"
        ));
    }
    if budget_ms.is_some() && expiry.is_none() {
        return Some("the wait ended before its deadline".to_owned());
    }
    if is_outpaced(history, wait) {
        return Some(format!(
            "the follower had to catch up with the load, and the run was starved of CPU for \
             {starved_ms} of {waited_ms} ms"
        ));
    }
    // A host stall excuses an unmet partition condition, because it acts as an unplanned fault that
    // can move a leader or shrink an ISR for good. It does not excuse a failure to recover fully,
    // which is required after any fault.
    let is_scripted = matches!(wait.value.expectation, Expectation::Partition { .. });
    let start_ns = started_ns(wait);
    let end_ns = budget_ms.map_or(u64::MAX, |_| start_ns.saturating_add(STALL_WINDOW_NS));
    let window = start_ns.saturating_sub(STALL_WINDOW_NS)..end_ns.min(wait.time_ns);
    (is_scripted && !is_request(&wait.value) && starvation::stalled(history, &window))
        .then(|| "the host stalled, which may have changed leaders or ISRs".to_owned())
}

fn is_outpaced(history: &History, wait: &At<WaitValue>) -> bool {
    let WaitValue { expectation, timing, .. } = &wait.value;
    let mut sends = history.logs.iter().flat_map(|log| &log.sends);
    matches!(expectation, Expectation::Partition { condition: PartitionCondition::IsrHas(_), .. })
        && timing.starved_ms > timing.waited_ms / 4
        && sends.any(|it| (started_ns(wait)..wait.time_ns).contains(&history.op(it.op).invoked_ns))
}

fn describe(wait: &WaitValue, violation: &Violation) -> String {
    let (found, waited_ms) = (&violation.found, wait.timing.waited_ms);
    match (&wait.step, &wait.expectation) {
        (Some(step), _) if waited_ms == 0 => format!("`{step}` did not hold: {found}"),
        (Some(step), _) => format!("`{step}` did not hold after {waited_ms} ms: {found}"),
        (None, Expectation::Rejoined(node)) => {
            format!("{waited_ms} ms after {node} restarted, {found}")
        }
        (None, _) => format!("after {waited_ms} ms without any fault, {found}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verdict::Validity;
    use crate::verdict::check_report::CheckStatus;

    #[test]
    fn starved_follower_need_not_catch_up_with_a_load() {
        let status = |sent_s: u64, starved_ms: u64| {
            let partition = serde_json::json!({
                "high_watermarks": {}, "initial_log_end": null, "isr": ["n2"], "leader": "n2",
                "replicas": ["n1", "n2"],
            });
            let wait = serde_json::json!({
                "budget_ms": 6_000, "check": "scenario.isr", "expiry": "elapsed",
                "expectation": {"partition": {"condition": {"isr-has": ["n1"]}, "key": "t-0"}},
                "observed": {
                    "exited": {}, "partitions": {"t-0": partition}, "response": null, "stale": [],
                    "unresponsive": [],
                },
                "starved_ms": starved_ms, "step": "expect", "waited_ms": 8_000,
            });
            let history = format!(
                r#"{{"index":0,"time":{sent_s}000000000,"process":0,"type":"invoke","f":"send","value":[["send","t-0",1]]}}
{{"index":1,"time":{sent_s}000000001,"process":0,"type":"ok","f":"send","value":[["send","t-0",[0,1]]]}}
{{"index":2,"time":10000000000,"process":"observer","type":"info","f":"wait","value":{wait}}}
"#
            );
            crate::judge(&History::read(history.as_bytes()).unwrap(), &crate::Options::default())
                .checks["scenario.isr"]
                .status
        };
        assert_eq!(status(3, 2_001), CheckStatus::Inconclusive);
        assert_eq!([status(3, 2_000), status(1, 2_001)], [CheckStatus::Failed; 2]);
    }

    #[test]
    fn isr_step_that_times_out_fails_liveness_but_not_safety() {
        let history = include_str!("../../../tests/cases/isr-invalid/caught-by-step.jsonl");
        let verdict =
            crate::judge(&History::read(history.as_bytes()).unwrap(), &crate::Options::default());
        assert_eq!(verdict.checks["scenario.isr-lacks"].status, CheckStatus::Failed);
        assert_eq!(verdict.classes[&Class::Liveness], Validity::False);
        assert_eq!(verdict.classes[&Class::Safety], Validity::True);
    }
}
