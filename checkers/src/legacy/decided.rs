//! Reports the violations that the clients of earlier releases decided and recorded themselves.

use history::{
    AnswerValue, At, ExtraValue, History, MemberValue, ReassignmentValue, SequenceRefusedValue,
    TopicValue, UserValue,
};

use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::checks::liveness::recovery::fail_if_recovered;
use crate::checks::protocol::observations::{MIN_REJECTIONS, reassignment_anomaly};
use crate::model::order::Orders;
use crate::model::permissions::{Act, Subject};
use crate::verdict::anomaly::AnomalyKind::{
    self, ContradictoryReassignment, LateFetch, LeftoverSettings, SequenceRefused, SilentFailure,
    StuckGroup, StuckReassignment, Unavailable, WrongAnswer, WrongAssignment, WrongDeletion,
    WrongTopic, WrongUser,
};
use crate::verdict::{Example, Validity};

pub(crate) const SEQUENCES: Checker = overall("sequence-refused", &[SequenceRefused], sequences);
pub(crate) const LOG_WORKLOAD: Checker = overall(
    "after-recovery",
    &[WrongDeletion, Unavailable, LateFetch, SilentFailure],
    log_workload,
);
pub(crate) const RESPONSES: Checker = overall("conformance", &[WrongAnswer], responses);
pub(crate) const JOINS: Checker = overall("stuck-group", &[StuckGroup], joins);
pub(crate) const ASSIGNMENTS: Checker =
    overall("wrong-assignment", &[WrongAssignment], assignments);
pub(crate) const ADMIN: Checker = overall(
    "admin",
    &[WrongTopic, LeftoverSettings, WrongUser, StuckReassignment, ContradictoryReassignment],
    admin,
);

fn fail(index: u64, (anomaly, key, what): (AnomalyKind, &str, &str), findings: &mut Findings) {
    findings.add(anomaly, Validity::False, || Example {
        ops: vec![index],
        ..Example::new(key, format!("{key}: {what} (index {index})."))
    });
}

fn sequences(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    for At { index, value, .. } in &history.refused_sequences {
        let SequenceRefusedValue { key, producer_id, sequence, tries, error, .. } = value;
        if *tries >= MIN_REJECTIONS {
            let what = format!(
                "the batch of producer {producer_id} with base sequence {sequence} was rejected \
                 {tries} times in a row ({error}), although all earlier batches were acknowledged"
            );
            fail(*index, (SequenceRefused, key, &what), findings);
        }
    }
}

fn assignments(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    for At { index, value, .. } in &history.members {
        if let MemberValue::Mistold { group, generation, member, wanted, told } = value {
            let what = format!(
                "in generation {generation}, the coordinator forwarded {told:?} instead of \
                 {wanted:?} for member {member}"
            );
            fail(*index, (WrongAssignment, group, &what), findings);
        }
    }
}

fn joins(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    for At { index, value, .. } in &history.members {
        let MemberValue::JoinedLast { group, lacks, waited_ms, deadline_ms } = value else {
            continue;
        };
        if lacks.is_empty() || waited_ms < deadline_ms {
            continue;
        }
        let what = format!(
            "{waited_ms} ms after joining, the group's only member was not assigned {}",
            lacks.join(", ")
        );
        fail_if_recovered(history, *index, (StuckGroup, group, &what), findings);
    }
}

fn responses(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    for At { index, value: AnswerValue { asked, wanted: expected, told: actual, by }, .. } in
        &history.answers
    {
        let what = format!("asked to {asked}: expected {expected}, got {actual}");
        fail_if_recovered(history, *index, (WrongAnswer, by, &what), findings);
    }
}

fn admin(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    for At { index, value, .. } in &history.reassignments {
        let ReassignmentValue { topic, partition, adding, removing, waited_ms } = value;
        let what = format!(
            "{waited_ms} ms after recovery, the reassignment was still adding replicas {adding:?} \
             and removing {removing:?}"
        );
        let anomaly = reassignment_anomaly(adding, removing);
        fail(*index, (anomaly, &format!("{topic}-{partition}"), &what), findings);
    }
    let topics = history.topics.iter().map(|seen| {
        let TopicValue { topic, wanted: expected, told: actual, by, leftover } = &seen.value;
        let anomaly = if *leftover { LeftoverSettings } else { WrongTopic };
        (anomaly, seen.index, [topic, expected, by, actual])
    });
    let users = history.users.iter().map(|seen| {
        let UserValue { user, wanted: expected, told: actual, by } = &seen.value;
        (WrongUser, seen.index, [user, expected, by, actual])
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

fn log_workload(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    for At { index, time_ns, value } in &history.extra {
        let Some((anomaly, what)) = log_violation(value) else { continue };
        let subject = Subject::Partition(value.partition());
        if anomaly == WrongDeletion
            && let Some(skew) = orders.permissions.find(Act::SkewTimers, subject, 0..=*time_ns)
        {
            findings.waive(skew, anomaly);
            continue;
        }
        fail_if_recovered(history, *index, (anomaly, value.partition(), &what), findings);
    }
}

/// Returns the anomaly and its description, if the event reports a failure.
fn log_violation(value: &ExtraValue) -> Option<(AnomalyKind, String)> {
    Some(match value {
        ExtraValue::Overdue { log_start, before, waited_ms, .. } => (
            WrongDeletion,
            format!(
                "{waited_ms} ms after recovery, the log start offset was {log_start}, although \
                 all records before {before} had expired"
            ),
        ),
        ExtraValue::Stuck { reads, why, waited_ms, deadline_ms, .. }
            if waited_ms >= deadline_ms =>
        {
            let api = if *reads { "Fetch" } else { "Produce" };
            (Unavailable, format!("{api} kept failing for {waited_ms} ms after recovery: {why}"))
        }
        ExtraValue::Undeleted { why, waited_ms, .. } => (
            Unavailable,
            format!("DeleteRecords kept failing for {waited_ms} ms after recovery: {why}"),
        ),
        ExtraValue::Late { late_ms, .. } => (
            LateFetch,
            format!(
                "a waiting Fetch repeatedly returned {late_ms} ms after the next record was \
                 acknowledged"
            ),
        ),
        ExtraValue::Unheard { by, .. } => (
            SilentFailure,
            format!(
                "{by} is not the leader, but kept the connection open after a Produce with acks=0"
            ),
        ),
        _ => return None,
    })
}
