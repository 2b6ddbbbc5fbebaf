//! The result of a diagnosis.

pub mod anomaly_order;
pub mod facts;
pub mod history_lines;

use std::borrow::Borrow;
use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::Serialize;

use self::facts::{Fact, Statement};
pub use self::facts::{node_list, offset_range};
use super::causes::{Cause, Outage, Replay};

/// The strength of the evidence for a cause.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Basis {
    /// Replica samples or broker logs show the cause.
    Observed,
    /// The cause fits the evidence, but part of it was not recorded.
    Inferred,
    /// The cause was not determined, so the cause id describes only the symptom.
    #[default]
    Unknown,
}

/// The diagnosis of one range of lost records in a partition, or of other anomalies that share a
/// cause.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Diagnosis {
    pub anomaly: String,
    /// A stable id, listed in `causes/table.rs` unless it names only the symptom.
    pub cause: String,
    pub basis: Basis,
    pub partition: Option<String>,
    /// The first and last affected offsets.
    pub offsets: Option<(i64, i64)>,
    /// True if later offsets than `offsets` may be affected too.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_lower_bound: bool,
    pub lost_writes: u64,
    /// The user's ids of the first and last affected records.
    pub ids: Option<(String, String)>,
    /// When the first and last affected records were acknowledged or, for `read-uncommitted-hw`,
    /// read. The times count from the start of the history.
    pub acknowledged_ns: Option<(u64, u64)>,
    pub old_leader: Option<String>,
    pub new_leader: Option<String>,
    /// The node that broke the rule, if the evidence shows which.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub broken_by: Option<String>,
    /// A description of the cause in complete sentences, which says which parts were inferred.
    pub summary: String,
    /// What `summary` states about replicas and configs.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub facts: Vec<Fact>,
    /// The failure of a lane that shows this finding, if there is one.
    #[serde(skip)]
    pub lane: Option<FailedLane>,
    /// Other anomalies that this finding explains, with their counts in the whole history.
    pub consequences: BTreeMap<String, u64>,
    /// Indices of the supporting events.
    pub events: Vec<u64>,
    /// The locations of `events` in the user's files.
    pub sources: Vec<String>,
}

/// A rule that a lane has broken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedLane {
    pub topic: String,
    pub partition: Option<String>,
    pub signature: String,
}

/// Returns the source of an event that was not imported from a file.
pub(super) fn history_line(index: u64) -> String {
    format!("line {}", index + 1)
}

impl Diagnosis {
    /// Lists the sources: those in the user's files, and then the lines of the history.
    pub fn evidence(&self) -> String {
        let (mut places, mut lines) = (Vec::new(), Vec::new());
        for (index, source) in self.events.iter().zip(&self.sources) {
            if *source == history_line(*index) {
                lines.push((index + 1).to_string());
            } else {
                places.push(source.clone());
            }
        }
        // The events of a binary file all have the same source.
        places.dedup();
        match lines.as_slice() {
            [] => {}
            [line] => places.push(format!("history line {line}")),
            _ => places.push(format!("history lines {}", lines.join(", "))),
        }
        places.join(", ")
    }

    /// Returns the entry of the cause, unless its id is that of a check or ends in `.unexplained`.
    pub fn known_cause(&self) -> Option<Cause> {
        Cause::from_id(&self.cause)
    }

    /// Returns the unhealthy state that the finding describes, if `replay` can reproduce it.
    pub fn outage(&self) -> Option<Outage> {
        let Replay::Outage(outage) = self.known_cause()?.spec().replay else { return None };
        Some(outage)
    }

    pub fn is(&self, cause: Cause) -> bool {
        self.cause == cause.id()
    }

    /// Returns true if its cause is `general`, or one of that cause's descendants.
    pub fn is_within(&self, general: Cause) -> bool {
        self.known_cause().is_some_and(|it| it.is_within(general))
    }

    pub fn covers(&self, partition: &str, offset: i64) -> bool {
        self.partition.as_deref() == Some(partition)
            && self.offsets.is_some_and(|(first, last)| (first..=last).contains(&offset))
    }

    /// Returns the index of the last supporting event.
    pub fn last_event(&self) -> u64 {
        self.events.iter().copied().max().unwrap_or(u64::MAX)
    }

    /// Returns the index of the event by which the harm was done: the election, if there was one.
    pub fn decisive_event(&self) -> u64 {
        let elections =
            self.facts.iter().filter(|it| matches!(it.statement, Statement::Elected { .. }));
        elections.flat_map(|it| &it.events).copied().max().unwrap_or_else(|| self.last_event())
    }

    /// Returns the partition whose replicas are involved. `partition` may name a lane or a node.
    pub fn replicated_partition(&self) -> Option<&str> {
        self.lane.as_ref().map_or(&self.partition, |it| &it.partition).as_deref()
    }

    /// Returns true if the cause id describes only what happened, and not why.
    pub(super) fn is_symptom(&self) -> bool {
        self.basis == Basis::Unknown || self.is(Cause::LogTruncated)
    }

    /// Returns true if the finding says more than the verdict's examples do.
    pub fn is_informative(&self) -> bool {
        self.basis != Basis::Unknown
            || self.offsets.is_some()
            || self.ids.is_some()
            || self.new_leader.is_some()
    }

    /// Describes the affected records, as in `orders-0, offsets 5-9: 5 writes lost (ids 7 to 11)`.
    pub fn extent(&self) -> String {
        let bound = if self.is_lower_bound { "at least " } else { "" };
        let offsets = self.offsets.map(|it| format!("{bound}{}", offset_range(it)));
        let range = self.partition.iter().cloned().chain(offsets);
        let range = range.collect::<Vec<_>>().join(", ");
        let effect = match self.lost_writes {
            0 => self.anomaly.clone(),
            1 => "1 write lost".to_owned(),
            count => format!("{count} writes lost"),
        };
        let ids = match &self.ids {
            Some((first, last)) if first == last => format!(" (id {first})"),
            Some((first, last)) if self.is_run_of_ids(first, last) => {
                format!(" (ids {first} to {last})")
            }
            Some((first, last)) => format!(" (first id {first}, last id {last})"),
            None => String::new(),
        };
        let separator = if range.is_empty() { "" } else { ": " };
        format!("{range}{separator}{effect}{ids}")
    }

    /// Returns true if there are as many numbers from `first` to `last` as offsets. Concurrent producers
    /// write their ids in any order.
    fn is_run_of_ids(&self, first: &str, last: &str) -> bool {
        let span = first.parse::<i64>().ok().zip(last.parse::<i64>().ok());
        let [ids, offsets] =
            [span, self.offsets].map(|it| it.and_then(|(from, to)| to.checked_sub(from)));
        ids.is_some() && ids == offsets
    }
}

/// What one cause has lost in a run.
#[derive(Clone, Copy, Default)]
pub(super) struct LossTotal {
    pub(super) ranges: u64,
    pub(super) writes: u64,
}

pub(super) fn totals_by_cause(losses: &[impl Borrow<Diagnosis>]) -> BTreeMap<String, LossTotal> {
    let mut totals: BTreeMap<String, LossTotal> = BTreeMap::new();
    for it in losses.iter().map(Borrow::borrow) {
        let total = totals.entry(it.cause.clone()).or_default();
        total.ranges += u64::from(it.lost_writes > 0);
        total.writes += it.lost_writes;
    }
    totals
}

/// Puts the cause that lost the most writes first, and an unknown one after its equals. A general
/// cause follows its most harmful descendant, which probably explains those losses too.
pub(super) fn sort_by_loss(losses: &mut [impl Borrow<Diagnosis>]) {
    let totals = totals_by_cause(losses);
    let causes: Vec<_> =
        totals.iter().filter_map(|(id, it)| Some((Cause::from_id(id)?, it.writes))).collect();
    losses.sort_by_cached_key(|it| {
        let it @ Diagnosis { cause, lost_writes, .. } = it.borrow();
        let own = it.known_cause();
        let writes =
            |leaf: Cause| causes.iter().filter(|it| leaf.is_within(it.0)).map(|it| it.1).sum();
        let descendants = causes.iter().filter(|it| own.is_some_and(|own| it.0.is_within(own)));
        let most = descendants.clone().map(|it| writes(it.0)).max().unwrap_or(totals[cause].writes);
        (
            Reverse(most),
            own.is_none(),
            descendants.count(),
            Reverse(totals[cause].writes),
            cause.clone(),
            Reverse(*lost_writes),
        )
    });
}

/// How much harm broker files show, least first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Severity {
    /// Leaders, ISRs or log start offsets changed, without a sign of harm.
    Changed,
    /// Something failed or fell behind, but clients may not have noticed.
    Degraded,
    /// A node failed, a partition could not serve clients, or a transaction blocks its consumers.
    Unavailable,
    /// Acknowledged records may be missing.
    AtRisk,
    /// Committed or acknowledged records were removed, or replicas are corrupt or differ.
    Lost,
}

/// A finding from broker files.
pub(super) struct Risk {
    pub(super) severity: Severity,
    /// The first affected offset, which may be known although the last is not.
    pub(super) first: Option<i64>,
    pub(super) diagnosis: Diagnosis,
}

/// The conclusion of one rule.
pub(super) struct Conclusion {
    /// `None` if no rule explains the anomaly.
    pub(super) cause: Option<Cause>,
    pub(super) basis: Basis,
    /// The node that broke the rule.
    pub(super) node: Option<String>,
    pub(super) text: String,
    pub(super) facts: Vec<Fact>,
    pub(super) events: Vec<u64>,
}

impl Conclusion {
    pub(super) fn new(cause: Cause, basis: Basis, text: impl Into<String>) -> Self {
        Self { cause: Some(cause), basis, ..Self::unexplained(text) }
    }

    /// Returns a conclusion whose id will be `ANOMALY.unexplained`.
    pub(super) fn unexplained(text: impl Into<String>) -> Self {
        let (facts, events) = (Vec::new(), Vec::new());
        Self { cause: None, basis: Basis::Unknown, node: None, text: text.into(), facts, events }
    }

    pub(super) fn blaming(self, node: &str) -> Self {
        Self { node: Some(node.to_owned()), ..self }
    }

    /// Appends the sentence of `fact`.
    pub(super) fn stating(self, fact: Fact) -> Self {
        let mut longer = self.adding(&fact.to_string()).citing(fact.events.iter().copied());
        longer.facts.push(fact);
        longer
    }

    /// Appends sentences that interpret the facts.
    pub(super) fn adding(mut self, text: &str) -> Self {
        format!("{} {text}", self.text).trim().clone_into(&mut self.text);
        self
    }

    pub(super) fn citing(mut self, events: impl IntoIterator<Item = u64>) -> Self {
        self.events.extend(events);
        self
    }

    pub(super) fn into_diagnosis(self, anomaly: &str, partition: Option<&str>) -> Diagnosis {
        Diagnosis {
            anomaly: anomaly.to_owned(),
            cause: self.cause.map_or_else(|| format!("{anomaly}.unexplained"), |it| it.to_string()),
            basis: self.basis,
            partition: partition.map(str::to_owned),
            broken_by: self.node,
            summary: self.text,
            facts: self.facts,
            events: self.events,
            ..Diagnosis::default()
        }
    }
}

/// Formats a duration. It rounds down, so that a lower bound remains one.
pub fn duration(ms: u64) -> String {
    match (ms, ms / 60_000 % 60) {
        (..100, _) => format!("{ms} ms"),
        (..120_000, _) => format!("{}.{} s", ms / 1000, ms / 100 % 10),
        (..600_000, minutes) if ms % 60_000 >= 1000 => {
            format!("{minutes} min {} s", ms / 1000 % 60)
        }
        (259_200_000.., _) => format!("{} days", ms / 86_400_000),
        (..7_200_000, _) => format!("{} min", ms / 60_000),
        (_, 0) => format!("{} h", ms / 3_600_000),
        (_, minutes) => format!("{} h {minutes} min", ms / 3_600_000),
    }
}
