//! Finds the followers that stopped fetching a partition.
//!
//! A fetcher that marks a partition as failed resumes only with the next leader epoch or a restart.
//! It also does so whenever it learns of a new epoch before its broker does, as in a controlled
//! shutdown. Without an error, a failure therefore counts only if it lasts, and the logs would show its
//! end: they have the follower's role changes, or an ISR without it. Otherwise it is undecided.

use std::collections::{BTreeMap, BTreeSet};

use history::broker::BrokerChange as Change;
use history::{Complaint, Symptom};

use super::nodes::Nodes;
use super::period::{Condition, End, MINUTE_NS, Period, SECOND_NS, Span, later, subject};
use crate::evidence::broker_logs::Event;
use crate::evidence::epochs::Epochs;
use crate::evidence::faults::broker_id;
use crate::finding::Severity;

/// A broker learns of a new epoch within this time of its fetcher.
const METADATA_DELAY_NS: u64 = 10 * SECOND_NS;

struct Failure<'a> {
    first: &'a Event,
    error: Option<&'a Complaint>,
    /// True if a shutdown or a stale epoch explains it.
    is_expected: bool,
    /// True if the follower has logged a role before.
    has_role: bool,
    /// The last ISR since the failure, if it lacks the follower.
    excluded: Option<&'a Event>,
}

pub(super) fn periods<'a>(nodes: &Nodes<'a>, epochs: &Epochs<'a>) -> Vec<Period> {
    let (mut failures, mut periods) = (BTreeMap::<&str, Failure>::new(), Vec::new());
    let mut with_role = BTreeSet::new();
    for &event in &epochs.events {
        let node = event.value.node.as_str();
        if matches!(event.value.change, Change::Leader { .. } | Change::Follower { .. }) {
            with_role.insert(node);
        }
        let has_role = with_role.contains(node);
        let new = |is_expected| Failure {
            first: event,
            error: None,
            is_expected,
            has_role,
            excluded: None,
        };
        match &event.value.change {
            Change::Complaint(it) if it.symptom == Symptom::FollowerError => {
                failures.entry(node).or_insert(new(false)).error.get_or_insert(it);
            }
            _ if nodes.is_past_end(event) => {}
            Change::Complaint(it) if it.symptom == Symptom::StaleEpoch => {
                failures.entry(node).or_insert(new(true));
            }
            Change::FetcherFailed => {
                failures.entry(node).or_insert(new(nodes.absence_at(node, event).is_some()));
            }
            Change::Leader { .. }
            | Change::Follower { .. }
            | Change::Loaded { .. }
            | Change::Truncated { .. }
            | Change::Deleted
            | Change::Omitted => {
                periods.extend(
                    failures.remove(node).and_then(|it| it.period(nodes, End::After(event))),
                );
            }
            Change::Isr { isr } => failures.retain(|follower, failure| {
                let is_member = broker_id(follower).is_some_and(|id| isr.contains(&id));
                let has_rejoined = is_member && failure.excluded.is_some();
                if has_rejoined {
                    periods.extend(failure.period(nodes, End::At(event)));
                }
                failure.excluded = (!is_member).then_some(event);
                !has_rejoined
            }),
            _ => {}
        }
    }
    periods.extend(failures.values().filter_map(|failure| {
        let witnesses = failure.excluded.into_iter().chain([failure.first]);
        let ends = witnesses.filter_map(|it| nodes.end_of(&it.value.node));
        let end =
            epochs.topic_deletion.map_or(End::Ongoing(ends.fold(failure.first, later)), End::At);
        failure.period(nodes, end)
    }));
    periods
}

impl<'a> Failure<'a> {
    fn period(&self, nodes: &Nodes<'a>, end: End<'a>) -> Option<Period> {
        let (span, first) = (Span::new(self.first, true).closed(end), &self.first.value);
        let is_long = span.length_ns() > MINUTE_NS;
        let is_stuck = if self.is_expected {
            is_long && self.excluded.is_some_and(|it| nodes.absence_at(&first.node, it).is_none())
        } else {
            (self.has_role || self.excluded.is_some())
                && (is_long || (span.is_ongoing && span.length_ns() > METADATA_DELAY_NS))
        };
        if span.is_ongoing && !is_stuck && !self.is_expected && self.error.is_none() {
            let text = format!(
                "{} marked {} as failed, as any leader change can cause. The files do not \
                 show whether it resumed fetching",
                subject(&first.node),
                first.partition.as_deref()?
            );
            return Some(span.period(Condition::FetcherFailed, Severity::Changed, &text));
        }
        let after_error = if self.error.is_some() { " after an error" } else { "" };
        let rest = match span.length() {
            length if length.is_empty() => after_error.to_owned(),
            length => format!("{after_error}, and did not rejoin{length}"),
        };
        let text = format!(
            "{} stopped fetching {}{rest}{}",
            subject(&first.node),
            first.partition.as_deref()?,
            self.error.map_or_default(|it| format!(": {}", it.text()))
        );
        (is_stuck || self.error.is_some())
            .then(|| span.period(Condition::FollowerStuck, Severity::Degraded, &text))
    }
}
