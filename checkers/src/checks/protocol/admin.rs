//! Checks that producer ids are unique (`producer-id-twice`), that topics and users have their
//! requested state (`wrong-topic`, `leftover-settings`, `wrong-user`), and that reassignments
//! complete (`stuck-reassignment`, `contradictory-reassignment`).
//!
//! Except for producer ids, this checker applies only to older histories, in which the client
//! itself recorded the violation. Current histories are checked in `observations/`.

use std::collections::BTreeMap;

use history::{History, ReassignmentValue, TopicValue, UserValue};

use crate::checks::checker::{Checker, overall};
use crate::model::order::Orders;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::findings::Findings;
use crate::verdict::{Example, Validity};

pub(crate) const CHECKER: Checker = overall(
    "admin",
    &[
        AnomalyKind::ProducerIdTwice,
        AnomalyKind::WrongTopic,
        AnomalyKind::LeftoverSettings,
        AnomalyKind::WrongUser,
        AnomalyKind::StuckReassignment,
        AnomalyKind::ContradictoryReassignment,
    ],
    check,
);

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    let mut allocated: BTreeMap<(i64, i16), u64> = BTreeMap::new();
    for seen in &history.producer_ids {
        let value = &seen.value;
        let Some(first) = allocated.insert((value.id, value.epoch), seen.index) else { continue };
        findings.add(AnomalyKind::ProducerIdTwice, Validity::False, || Example {
            text: format!(
                "Producer id {} with epoch {} was allocated twice: at index {first}, and by {} at \
                 index {}.",
                value.id, value.epoch, value.by, seen.index
            ),
            ops: vec![first, seen.index],
            ..Example::default()
        });
    }
    for seen in &history.reassignments {
        stuck_reassignment(seen.index, &seen.value, findings);
    }
    let topics = history.topics.iter().map(|seen| {
        let TopicValue { topic, wanted: expected, told: actual, by, leftover } = &seen.value;
        let anomaly =
            if *leftover { AnomalyKind::LeftoverSettings } else { AnomalyKind::WrongTopic };
        (anomaly, seen.index, [topic, expected, by, actual])
    });
    let users = history.users.iter().map(|seen| {
        let UserValue { user, wanted: expected, told: actual, by } = &seen.value;
        (AnomalyKind::WrongUser, seen.index, [user, expected, by, actual])
    });
    for (anomaly, index, [subject, expected, by, actual]) in topics.chain(users) {
        findings.add(anomaly, Validity::False, || Example {
            text: format!(
                "{subject}: expected {expected}, but {by} returned {actual} (index {index})."
            ),
            ops: vec![index],
            ..Example::default()
        });
    }
}

/// Returns the anomaly for a reassignment that does not complete.
pub(crate) fn reassignment_anomaly(adding: &[i32], removing: &[i32]) -> AnomalyKind {
    let contradictory = adding.iter().any(|broker| removing.contains(broker));
    if contradictory {
        AnomalyKind::ContradictoryReassignment
    } else {
        AnomalyKind::StuckReassignment
    }
}

fn stuck_reassignment(index: u64, value: &ReassignmentValue, findings: &mut Findings) {
    let ReassignmentValue { topic, partition, adding, removing, waited_ms } = value;
    let anomaly = reassignment_anomaly(adding, removing);
    findings.add(anomaly, Validity::False, || Example {
        text: format!(
            "{topic}-{partition}: {waited_ms} ms after recovery, the reassignment was still \
             adding replicas {adding:?} and removing {removing:?} (index {index})."
        ),
        key: Some(format!("{topic}-{partition}")),
        ops: vec![index],
        ..Example::default()
    });
}
