//! Decides whether a run entered an unhealthy state, from what the cluster and the clients reported.
//! An injected fault alone never counts.

use diagnosis::causes::Outage;
use history::client_error::ErrorCode;
use history::topic_of;
use history::wait::{Expectation, PartitionState, WaitValue};
use history::{At, Effect, History, Outcome, Probe};

/// A follower that is only catching up, or a write that is only slow, completes within this time.
const MIN_STUCK_MS: u64 = 2_000;

pub(super) fn shows(history: &History, outage: Outage) -> bool {
    match outage {
        Outage::Offline => was_offline(history),
        Outage::UnderMinIsr => was_under_min_isr(history),
        Outage::StuckFollower => had_stuck_follower(history),
        Outage::FailedDisk => lost_broker_to_disk(history),
        Outage::OvertakenConsumer => overtook_consumer(history),
    }
}

/// Returns the probes of the workload's partitions.
fn probes(history: &History) -> impl Iterator<Item = &Probe> + Clone {
    history.probes.iter().filter(|it| history.names.find(history.probed.get(it.key)).is_some())
}

/// Returns each `expect` step on a partition, with that partition's name and last sampled state.
fn samples(history: &History) -> impl Iterator<Item = (&At<WaitValue>, &str, &PartitionState)> {
    history.waits.iter().filter_map(|wait| {
        let Expectation::Partition { key, .. } = &wait.value.expectation else { return None };
        Some((wait, key.as_str(), wait.value.observed.partitions.get(key)?))
    })
}

/// Returns true if a send that started after `from_ns` was not acknowledged before the next heal.
fn blocked_a_send(history: &History, from_ns: u64) -> bool {
    let heals = history.faults().possible().filter_map(|it| Some(it.heal_requested?.time_ns));
    let to_ns = heals.filter(|it| *it > from_ns).min().unwrap_or(u64::MAX);
    let mut sends = history.operations.iter().filter(|op| op.sends > 0 && op.invoked_ns >= from_ns);
    sends.any(|op| {
        if op.completed_ns > to_ns {
            op.invoked_ns + MIN_STUCK_MS * 1_000_000 < to_ns
        } else {
            op.outcome != Outcome::Ok
        }
    })
}

fn was_offline(history: &History) -> bool {
    samples(history).any(|(wait, _, state)| {
        state.leader.is_none() && wait.value.timing.waited_ms >= MIN_STUCK_MS
    })
}

/// Matches only if the small ISR blocked a write, which it does not with `acks=1`.
fn was_under_min_isr(history: &History) -> bool {
    samples(history).any(|(wait, key, state)| {
        let promise = history.promises.iter().find_map(|it| it.value.topics.get(topic_of(key)));
        state.leader.is_some()
            && promise.is_some_and(|it| state.isr.len() < it.min_isr)
            && blocked_a_send(history, wait.time_ns)
    })
}

/// Matches a responding replica that stays outside the ISR.
fn had_stuck_follower(history: &History) -> bool {
    samples(history).any(|(At { value: wait, .. }, _, state)| {
        let mut outside = state.replicas.difference(&state.isr);
        state.leader.is_some()
            && wait.timing.waited_ms >= MIN_STUCK_MS
            && outside.any(|node| !wait.observed.unresponsive.contains(node))
    })
}

/// Matches a replica that left the ISR while its disk was failing, or the only one if writes failed.
fn lost_broker_to_disk(history: &History) -> bool {
    let faults = history.faults().possible().filter(|it| it.is_verified());
    faults.filter(|it| it.has_any(&[Effect::DiskFull, Effect::DiskError])).any(|fault| {
        let has_left = samples(history).any(|(wait, _, state)| {
            fault.overlaps(wait.time_ns, wait.time_ns)
                && state.replicas.difference(&state.isr).any(|it| fault.affects(Some(it)))
        });
        has_left
            || (probes(history).all(|it| it.state.isr.len() <= 1)
                && blocked_a_send(history, fault.injected().time_ns))
    })
}

/// Matches a consumer that had read records and then lost its position, after the log start offset
/// had advanced.
fn overtook_consumer(history: &History) -> bool {
    history.client_errors.iter().any(|error| {
        let (op, code) = (history.op(error.op), ErrorCode::of(history.error_texts.get(error.text)));
        let mut reads =
            history.logs.iter().flat_map(|log| &log.batches).map(|it| history.op(it.op));
        matches!(code, Some(ErrorCode::OutOfRange | ErrorCode::PositionLost))
            && reads.any(|read| read.process == op.process && read.completed < op.completed)
            && probes(history).any(|it| it.state.log_start > 0 && it.asked_ns < op.completed_ns)
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::fixtures::history;
    use super::*;

    #[test]
    fn outage_needs_a_lasting_state_and_a_stuck_follower_must_respond() {
        use Outage::{FailedDisk, Offline, OvertakenConsumer, StuckFollower, UnderMinIsr};
        for (leader, unresponsive, waited_ms, expected) in [
            (Some("n1"), "n3", 3_000, &[StuckFollower][..]),
            (Some("n1"), "n2", 3_000, &[]),
            (Some("n1"), "n3", 100, &[]),
            (None, "n1", 3_000, &[Offline]),
            (None, "n1", 100, &[]),
        ] {
            let state = json!({ "leader": leader, "isr": ["n1"], "replicas": ["n1", "n2"] });
            let value = json!({
                "check": "scenario.isr-lacks", "waited_ms": waited_ms,
                "expectation": { "partition": { "key": "t-0", "condition": { "isr-lacks": ["n2"] } } },
                "observed": { "partitions": { "t-0": state }, "unresponsive": [unresponsive] },
            });
            let history = history([
                json!({ "time": 1, "process": "observer", "type": "info", "f": "wait", "value": value }),
            ]);
            let mut shown =
                vec![Offline, UnderMinIsr, StuckFollower, FailedDisk, OvertakenConsumer];
            shown.retain(|outage| shows(&history, *outage));
            assert_eq!(shown, expected, "{value}");
        }
    }
}
