//! The result of one lane.
//!
//! Every broken rule has its own signature. A failure is reported under that of another only if the
//! other is the loss of the same record, so that no known issue accepts what else happens in its lane.

use std::collections::BTreeMap;
use std::sync::Arc;

use history::History;

use super::preset_checks::PresetChecks;
use crate::lanes::evidence::{LaneEvidence, Site};
use crate::lanes::rules::exemptions::Exemptions;
use crate::lanes::rules::rule::Rule;
use crate::lanes::rules::signature::LaneSignature;
use crate::model::permissions::Permission;
use crate::verdict::lane_report::{FailedLaneCheck, LaneGap, LaneReport};
use crate::verdict::ledger::Ledger;
use crate::verdict::{Example, Validity};

/// Returns the signature of the cause that the evidence shows, if there is one.
pub type Recognize = fn(&History, &LaneEvidence) -> Option<LaneSignature>;

/// A broken rule, with its evidence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LaneFailure {
    pub(crate) signature: LaneSignature,
    /// The earlier loss of the record that this failure concerns.
    pub(crate) cause: Option<LaneSignature>,
    pub(crate) text: String,
    /// The events that contradict each other.
    pub(crate) indices: Vec<u64>,
}

impl LaneFailure {
    /// Returns the check ID, by which known issues match the failure.
    pub(crate) fn id(&self) -> String {
        self.cause.as_ref().unwrap_or(&self.signature).to_string()
    }

    pub(crate) fn example(&self, lane: &str) -> Example {
        let example = Example::new(&format!("lane {lane}"), self.text.clone());
        Example { check: Some(self.id()), ops: self.indices.clone(), ..example }
    }
}

/// The result of one lane.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LaneResult {
    pub(crate) valid: Validity,
    /// The first failure with each signature and cause, in order.
    pub(crate) failures: Vec<LaneFailure>,
    /// A lane with failures has one only if it has unverified records.
    pub(crate) gap: Option<LaneGap>,
}

impl LaneResult {
    pub(crate) fn into_report(self, lane: &Judgment<'_>) -> LaneReport {
        let failures = self.failures.into_iter().map(|it| FailedLaneCheck {
            check: it.id(),
            anomaly: it.signature.rule.anomaly().name().to_owned(),
            text: it.text,
            ops: it.indices,
        });
        let waived = lane.waived.keys().filter_map(|it| it.record);
        LaneReport {
            name: lane.name.to_owned(),
            valid: self.valid,
            failures: failures.collect(),
            gap: self.gap,
            has_waivers: !lane.waived.is_empty(),
            excused: waived.chain(lane.exemptions.records()).collect(),
        }
    }
}

/// Identifies an occurrence, so that a record that stays lost is reported once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key {
    pub(crate) rule: Rule,
    pub(crate) record: Option<u32>,
    /// The event, if the occurrence concerns no record.
    pub(crate) index: Option<u64>,
}

#[derive(Debug)]
pub(crate) struct Occurrence {
    pub(crate) key: Key,
    pub(crate) failure: LaneFailure,
    pub(crate) evidence: LaneEvidence,
    pub(crate) index: u64,
    /// When the creation of its topic was requested.
    pub(crate) created_ns: u64,
    /// True if the leader lacks the record.
    pub(crate) is_loss: bool,
}

/// Everything that the events of one lane show.
#[derive(Debug, Default)]
pub(crate) struct Judgment<'a> {
    pub(crate) name: &'a str,
    pub(crate) occurrences: Vec<Occurrence>,
    pub(crate) waived: BTreeMap<Key, Arc<Permission>>,
    pub(crate) exemptions: Exemptions,
    pub(crate) gap: Option<LaneGap>,
    pub(crate) preset_checks: PresetChecks,
    pub(crate) ledger: Ledger,
}

impl Judgment<'_> {
    pub(crate) fn has_waived(&self, rules: &[Rule]) -> bool {
        self.waived.keys().any(|it| rules.contains(&it.rule))
    }

    /// Gives each failure with a known cause the signature of that cause.
    pub(crate) fn recognize(&mut self, history: &History, recognize: Recognize) {
        for it in &mut self.occurrences {
            if let Some(signature) = recognize(history, &it.evidence) {
                it.failure.signature = signature;
            }
        }
    }

    /// Iterates over every failure. One that follows the loss of its record has the offset and the
    /// evidence of that loss.
    pub(crate) fn failures(&self) -> impl Iterator<Item = (LaneFailure, Site, &LaneEvidence)> {
        let mut losses: BTreeMap<u32, &Occurrence> = BTreeMap::new();
        self.occurrences.iter().map(
            move |it @ Occurrence { key, failure, is_loss, evidence, .. }| {
                let loss = key.record.and_then(|id| losses.get(&id)).copied();
                if let Some(id) = key.record.filter(|_| *is_loss) {
                    losses.entry(id).or_insert(it);
                }
                let cause = loss.map(|it| it.failure.signature.clone());
                let offset = loss.filter(|_| !is_loss).unwrap_or(it).evidence.site.offset;
                let site = Site { offset, ..evidence.site.clone() };
                (LaneFailure { cause, ..failure.clone() }, site, &loss.unwrap_or(it).evidence)
            },
        )
    }

    pub(crate) fn result(&self) -> LaneResult {
        let mut failures: Vec<LaneFailure> = Vec::new();
        for (new, ..) in self.failures() {
            if failures.iter().all(|it| (&it.signature, &it.cause) != (&new.signature, &new.cause))
            {
                failures.push(new);
            }
        }
        let valid = match (failures.is_empty(), &self.gap) {
            (false, _) => Validity::False,
            (true, Some(_)) => Validity::Unknown,
            (true, None) => Validity::True,
        };
        LaneResult { valid, failures, gap: self.gap.clone() }
    }
}
