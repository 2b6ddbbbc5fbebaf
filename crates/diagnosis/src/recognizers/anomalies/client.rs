//! Keeps a diagnosis from blaming the cluster for what a client may have done or misreported.

use std::collections::BTreeSet;

use checkers::is_gray_box;
use history::{Change, History, OpId, Operation};

use super::patterns::inferred;
use crate::causes::Cause;
use crate::evidence::case::{Acks, Case};
use crate::finding::{Basis, Conclusion, Diagnosis};

/// Attributes a loss to the client if nothing shows that a broker ever had the records.
pub(crate) fn early_ack(case: &Case) -> Option<Conclusion> {
    let Case { history, loss, failover, .. } = case;
    if history.client.is_empty() || loss.was_read {
        return None;
    }
    let evidence = if loss.offsets.is_none() {
        "without an offset"
    } else if case.acks() == Acks::All && failover.epoch.is_none() && case.faults.is_empty() {
        "in a run without faults"
    } else {
        return None;
    };
    let text = format!(
        "The client acknowledged these records {evidence}, and no consumer received them. It \
         appears to report success without a successful Produce response."
    );
    Some(Conclusion::new(Cause::ClientEarlyAck, Basis::Inferred, text))
}

/// Attributes two transactions on the same input to librdkafka with KIP-848. Matches only if a
/// member's first assignment had `partition`, and another member got it before the first gave it up,
/// too soon for an eviction.
pub(crate) fn stale_assignment(
    history: &History,
    partition: &str,
    txns: &[OpId],
) -> Option<Conclusion> {
    /// Less than the shortest session timeout that Kafka permits by default.
    const MAX_OVERLAP_DELAY_NS: u64 = 5_000_000_000;
    let protocol = &history.plan.as_ref()?["queue"]["consumer"]["extra"]["group.protocol"];
    let key = history.names.find(partition)?;
    if protocol != "consumer" || !history.client.is_empty() {
        return None;
    }
    let group =
        |op: &Operation| history.consumer_groups.get(&history.processes[op.process as usize]);
    let rebalances = history.setups.values().flatten().filter_map(|setup| match &setup.change {
        Change::Rebalance { keys } => Some((history.op(setup.op), keys.contains(&key))),
        _ => None,
    });
    let mut rebalances: Vec<_> = rebalances.filter(|(op, _)| group(op).is_some()).collect();
    rebalances.sort_by_key(|(op, _)| op.completed);
    let mut members = BTreeSet::new();
    rebalances.iter().enumerate().find_map(|(position, (assigned, has_partition))| {
        if !members.insert(assigned.process) || !has_partition {
            return None;
        }
        let later = rebalances[position + 1..].iter().filter(|(_, has_partition)| *has_partition);
        let mut later = later.map(|(op, _)| op).filter(|op| group(op) == group(assigned));
        let other = later.next().filter(|op| op.process != assigned.process)?;
        let revoked = later.find(|op| op.process == assigned.process)?;
        let held = assigned.completed..revoked.completed;
        let is_stale = other.completed_ns.abs_diff(assigned.completed_ns) < MAX_OVERLAP_DELAY_NS
            && txns.iter().any(|txn| held.contains(&history.op(*txn).invoked));
        let text = "librdkafka applied a member's first assignment after the coordinator had given \
                    this partition to another member";
        let events = [assigned.completed, other.completed, revoked.completed].map(u64::from);
        is_stale.then(|| inferred(Cause::ClientStaleAssignment, text).citing(events))
    })
}

/// Adds a caveat to a diagnosis that relies on the results that `client` reported.
pub(crate) fn qualify(diagnosis: &mut Diagnosis, client: &str) {
    let uses_client =
        !is_gray_box(&diagnosis.anomaly) || diagnosis.anomaly == "ack-under-replicated";
    let blames_client =
        diagnosis.is(Cause::ClientEarlyAck) || diagnosis.is(Cause::ClientStaleAssignment);
    if uses_client && !blames_client {
        diagnosis.summary = format!(
            "{} The cause may also be in the client, {client}; `highwater replay --client \
             librdkafka` tests the cluster without it.",
            diagnosis.summary
        );
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::diagnose;
    use crate::fixture::Fixture;

    #[test]
    fn assignment_is_stale_only_if_it_is_the_first_and_overlaps_another_at_once() {
        for (protocol, polls, is_stale) in [
            ("consumer", [(1, "t-0", 1), (2, "t-0", 2), (1, "t-0", 9), (2, "t-1", 9)], true),
            ("classic", [(1, "t-0", 1), (2, "t-0", 2), (1, "t-0", 9), (2, "t-1", 9)], false),
            // An eviction, an orderly handover, and a later assignment.
            ("consumer", [(1, "t-0", 1), (2, "t-0", 8), (1, "t-0", 9), (2, "t-1", 9)], false),
            ("consumer", [(1, "t-0", 1), (2, "t-1", 1), (1, "t-0", 2), (2, "t-0", 3)], false),
            ("consumer", [(1, "t-1", 1), (1, "t-0", 1), (2, "t-0", 2), (1, "t-0", 9)], false),
        ] {
            let plan =
                json!({ "queue": { "consumer": { "extra": { "group.protocol": protocol } } } });
            let observed =
                |f, value| json!({ "process": "observer", "type": "info", "f": f, "value": value });
            let member =
                |process| observed("consumer-group", json!({ "process": process, "group": "g" }));
            let mut events = vec![(0, observed("plan", plan)), (0, member(1)), (0, member(2))];
            for (process, key, second) in polls {
                let invoke = json!({ "process": process, "type": "invoke", "f": "poll", "value": [["poll"]] });
                let ok = json!({
                    "process": process, "type": "ok", "f": "poll", "value": [["poll", {}]],
                    "rebalance-log": [{ "event": "assign", "keys": [key] }],
                });
                events.extend([(second, invoke), (second, ok)]);
            }
            let lines = events.into_iter().enumerate().map(|(index, (second, mut event))| {
                event["index"] = json!(index);
                event["time"] = json!(second * 1_000_000_000_u64);
                event.to_string() + "\n"
            });
            let history = History::read(lines.collect::<String>().as_bytes()).unwrap();
            let found = stale_assignment(&history, "t-0", &[2]);
            assert_eq!(found.is_some(), is_stale, "{protocol} {polls:?}");
        }
    }

    #[test]
    fn loss_is_attributed_to_the_client_only_if_nothing_else_explains_it() {
        let diagnosis = |has_driver: bool, has_fault: bool| {
            let mut fixture = Fixture::default();
            fixture.observe("run-config", json!({ "acks": "all" }));
            if has_driver {
                fixture.observe("client", json!({ "phase": "started", "name": "acme 1" }));
            }
            fixture.send(0, 0).send(1, 1);
            if has_fault {
                fixture.fault("kill", "n1").heal();
            }
            let history = fixture.send(1, 2).read(&[0, 2]).history();
            diagnose(&history, &crate::judge(&history, &checkers::Options::default())).remove(0)
        };
        assert_eq!(diagnosis(true, false).cause, "client.early-ack");
        assert!(diagnosis(true, true).summary.contains("may also be in the client, acme 1"));
        assert!(!diagnosis(false, false).summary.contains("client"));
    }
}
