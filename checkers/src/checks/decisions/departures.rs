//! Checks that the batch which deactivates a broker also removes it from its ISRs (R27, R28), and
//! that the registration after a crash removes it from the ELRs (R30).
//!
//! The log does not say how a process ended, so the second rule takes that from the faults. It applies
//! if SIGKILL ended the node between two registrations, and nothing could have stopped it gracefully.

use history::{Effect, History};

use super::rule::Rule;
use crate::checks::findings::Findings;
use crate::model::decisions::Departure;
use crate::model::decisions::state::{State, describe_decision};
use crate::model::order::Orders;

/// The exit code after SIGKILL.
const KILLED: i32 = 137;
/// The effects under which a broker may close its logs cleanly.
const GRACEFUL: &[Effect] = &[
    Effect::Shutdown,
    Effect::RollingRestart,
    Effect::DiskFull,
    Effect::DiskError,
    Effect::LogDirFailure,
    Effect::IoException,
];

pub(super) fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    for departure @ Departure { broker, at, predecessor, remaining } in &orders.decisions.departures
    {
        let is_eligible =
            |state: &State<'_>| state.configs.has_elr && state.value.elr.contains(broker);
        let crash =
            remaining.iter().any(is_eligible).then(|| crash_before(history, departure)).flatten();
        for state @ State { value, configs, .. } in remaining {
            // Before the ELR, Kafka let a new process replace an unfenced one without any election.
            let must_leave = predecessor.is_none() || configs.has_elr;
            if must_leave
                && value.isr.contains(broker)
                && (value.leader.is_some() || value.isr.len() > 1)
            {
                Rule::Fencing.report(findings, &value.key, &[at.index], || {
                    format!(
                        "the controller deactivated broker {broker}, but kept {}",
                        describe_decision(value)
                    )
                });
            }
            if let Some(crash) = crash.filter(|_| is_eligible(state)) {
                Rule::UncleanShutdown.report(findings, &value.key, &[crash, at.index], || {
                    let kept = describe_decision(value);
                    format!("broker {broker} was killed and registered again, but the controller kept {kept}")
                });
            }
        }
    }
}

/// Returns the event that reports the crash of the process which `departure` replaces.
fn crash_before(history: &History, departure: &Departure<'_>) -> Option<u64> {
    let (from, to, node) =
        (departure.predecessor?, departure.at, history.brokers.name(departure.broker));
    let mut faults = history.faults().possible().filter(|fault| {
        fault.overlaps(from.earliest_ns, to.latest_ns)
            && (fault.nodes().is_empty() || fault.nodes().contains(&node))
    });
    if faults.clone().any(|fault| fault.has_any(GRACEFUL) || fault.own_exits().next().is_some()) {
        return None;
    }
    faults.find_map(|fault| {
        let report = fault.injection.as_ref()?;
        let is_between =
            from.latest_ns <= fault.requested.time_ns && report.at.time_ns <= to.earliest_ns;
        (is_between && report.evidence.get(&node)?.code == Some(KILLED)).then_some(report.at.index)
    })
}
