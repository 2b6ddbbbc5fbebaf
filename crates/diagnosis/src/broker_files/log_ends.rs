//! Finds the records that disappeared without an election or a truncation.
//!
//! A replica's log end offset falls only by a logged truncation. Any other decrease is a loss on that
//! replica, and of the partition if the replica then leads. A topic that is deleted or replaced loses
//! all of its records. Logs state the log end only now and then, so each range is a lower bound.

use std::collections::{BTreeMap, BTreeSet};

use history::broker::BrokerChange as Change;
use history::topic_of;

use crate::causes::Cause;
use crate::evidence::broker_logs::{BrokerLogs, Event};
use crate::evidence::epochs::Epochs;
use crate::evidence::faults::broker_id;
use crate::finding::duration;
use crate::finding::{Basis, Conclusion, Diagnosis, Risk, Severity, offset_range};

/// A log end offset, and the event that shows it.
type LogEnd<'a> = (i64, &'a Event);

fn log_end(event: &Event) -> Option<LogEnd<'_>> {
    match event.value.change {
        Change::Leader { log_end, .. }
        | Change::Follower { log_end, .. }
        | Change::Loaded { log_end }
        | Change::IsrShrinkRequested { log_end: Some(log_end), .. }
        | Change::Rolled { offset: log_end } => Some((log_end, event)),
        _ => None,
    }
}

#[derive(Default)]
struct Replica<'a> {
    end: Option<LogEnd<'a>>,
    /// The creation or recovery of the log since `end`.
    damage: Option<&'a Event>,
    /// The position of its last decrease, until it follows another replica.
    decrease: Option<usize>,
}

struct Decrease<'a> {
    from: LogEnd<'a>,
    to: LogEnd<'a>,
    damage: Option<&'a Event>,
    is_leader: bool,
}

/// Returns the losses that none of `known` reports.
pub(crate) fn vanished_records(
    logs: &BrokerLogs,
    partition: &str,
    all: &[Epochs],
    known: &[Risk],
) -> Vec<Risk> {
    let definite = known.iter().filter(|it| !it.diagnosis.is(Cause::FailoverLeaderCrashed));
    let reported: BTreeSet<i64> = definite.filter_map(|it| it.first).collect();
    let mut risks = Vec::new();
    for (position, epochs) in all.iter().enumerate() {
        let new = decreases(epochs).into_iter().filter(|it| !reported.contains(&it.to.0));
        risks.extend(new.map(|it| it.risk(logs, partition)));
        let next = all.get(position + 1).filter(|_| epochs.is_replaced);
        risks.extend(removed_topic(logs, partition, epochs, next));
    }
    risks
}

fn decreases<'a>(epochs: &Epochs<'a>) -> Vec<Decrease<'a>> {
    let has_ids = epochs.events.iter().any(|it| broker_id(&it.value.node).is_some());
    let (mut replicas, mut found) = (BTreeMap::<&str, Replica>::new(), Vec::new());
    for &event in &epochs.events {
        let (node, change) = (event.value.node.as_str(), &event.value.change);
        let is_removal = matches!(
            change,
            Change::Truncated { .. } | Change::LogReset { .. } | Change::Deleted | Change::Omitted
        );
        // In a merged log, an event without a node may be that of any replica.
        if has_ids && broker_id(node).is_none() {
            replicas.retain(|_, _| !is_removal);
            continue;
        }
        let replica = replicas.entry(node).or_default();
        if is_removal {
            *replica = Replica::default();
        } else if matches!(change, Change::LogCreated | Change::RecoveryTruncated) {
            replica.damage = Some(event);
        }
        let Some(to) = log_end(event) else { continue };
        let damage = replica.damage.take();
        // These lines are in `server.log`, so a truncation would have been seen too.
        let is_reopened = damage.is_some() || matches!(change, Change::Loaded { .. });
        if let Some(from) = replica.end.replace(to).filter(|from| is_reopened && from.0 > to.0) {
            replica.decrease = Some(found.len());
            found.push(Decrease { from, to, damage, is_leader: false });
        }
        match (change, replica.decrease) {
            (Change::Leader { .. }, Some(at)) => found[at].is_leader |= to.0 < found[at].from.0,
            // An earlier role came from the broker's stale copy of the metadata.
            (Change::Follower { leader: Some(_), .. }, Some(at)) => {
                let mut terms = epochs.terms.values().rev();
                let last =
                    terms.find(|it| it.event.index < event.index && it.event.value.node == node);
                found[at].is_leader &=
                    last.is_some_and(|it| it.event.index >= found[at].to.1.index);
                replica.decrease = None;
            }
            _ => {}
        }
    }
    found
}

fn risk(
    severity: Severity,
    conclusion: Conclusion,
    partition: &str,
    offsets: (i64, i64),
    node: &str,
) -> Risk {
    let diagnosis = Diagnosis {
        offsets: Some(offsets),
        is_lower_bound: true,
        old_leader: Some(node.to_owned()),
        ..conclusion.into_diagnosis("log-end-decrease", Some(partition))
    };
    Risk { severity, first: Some(offsets.0), diagnosis }
}

impl Decrease<'_> {
    fn risk(&self, logs: &BrokerLogs, partition: &str) -> Risk {
        let ((from, before), (to, after)) = (self.from, self.to);
        let node = after.value.node.as_str();
        let crash = logs.crash(node, after.index).filter(|index| *index > before.index);
        let (cause, reason) = match (self.damage.map(|it| &it.value.change), crash) {
            (Some(Change::LogCreated), _) => {
                (Cause::DiskReplacedOrCorrupted, "when it created an empty replica")
            }
            (Some(_), _) => (Cause::RecoveryTruncatedLog, "when recovery found a corrupt segment"),
            (None, Some(_)) => (Cause::DiskUnsyncedDataLost, "in an unclean shutdown"),
            (None, None) => (Cause::LogEndDecreased, "without a logged truncation"),
        };
        let (cause, severity, effect) = if self.is_leader {
            (cause, Severity::Lost, "It then led the partition without these records.")
        } else {
            (
                Cause::LogEndDecreased,
                Severity::AtRisk,
                "They are lost unless another replica has them.",
            )
        };
        let text = format!(
            "The log end offset of {node} fell from at least {from} to {to} {reason}. {effect}"
        );
        let cited = [before, after].into_iter().chain(self.damage).map(|it| it.index).chain(crash);
        let conclusion = Conclusion::new(cause, Basis::Inferred, text).citing(cited);
        risk(severity, conclusion, partition, (to, from - 1), node)
    }
}

/// Reports the records of a topic that was deleted, or that `next` replaced.
fn removed_topic(
    logs: &BrokerLogs,
    partition: &str,
    epochs: &Epochs,
    next: Option<&Epochs>,
) -> Option<Risk> {
    let created = next.and_then(|it| it.events.first().copied());
    let last = epochs.topic_deletion.or(created)?;
    let (end, seen) = epochs.events.iter().filter_map(|it| log_end(it)).max_by_key(|it| it.0)?;
    let starts = epochs.events.iter().filter_map(|it| match it.value.change {
        Change::LogStart { offset, .. } => Some(offset),
        _ => None,
    });
    let offsets = (Some(starts.max().unwrap_or(0)).filter(|start| *start < end)?, end - 1);
    let (node, topic, range) = (&seen.value.node, topic_of(partition), offset_range(offsets));
    let since = || epochs.events.iter().copied().filter(|it| it.index > seen.index);
    let deletion = epochs.topic_deletion.or(since().find(|it| it.value.change == Change::Deleted));
    let start = logs.start(node, last.index).filter(|index| *index > seen.index);
    let (cause, basis, severity, text) = match (deletion, start) {
        (Some(deletion), _) => {
            let again = created.map(|it| match it.time_ns.saturating_sub(deletion.time_ns) {
                0 => " It was then created again.".to_owned(),
                ns => format!(" It was created again {} later.", duration(ns / 1_000_000)),
            });
            let again = again.unwrap_or_default();
            let text = format!("Topic {topic} was deleted with at least {range}.{again}");
            (Cause::TopicDeleted, Basis::Observed, Severity::AtRisk, text)
        }
        (None, Some(_)) => {
            let text = format!(
                "{node} restarted without its replica, and topic {topic} was created again. At \
                 least {range} are gone. No deletion was logged, so the log directory appears to \
                 have been empty."
            );
            (Cause::DiskReplacedOrCorrupted, Basis::Inferred, Severity::Lost, text)
        }
        (None, None) => {
            let text = format!("A new topic replaced {topic}, which had at least {range}.");
            (Cause::TopicDeleted, Basis::Inferred, Severity::AtRisk, text)
        }
    };
    let cited = [Some(seen), deletion, created].into_iter().flatten().map(|it| it.index);
    let conclusion = Conclusion::new(cause, basis, text).citing(cited.chain(start));
    Some(risk(severity, conclusion, partition, offsets, node))
}
