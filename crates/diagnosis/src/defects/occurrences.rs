//! Diagnoses the events of a run, and gives each occurrence of an anomaly its cause. `explain` and
//! the campaigns both read this one list.
//!
//! The first of these applies to an occurrence:
//! 1. It is a loss of the queue's records, or a consequence of one (`incident.rs`).
//! 2. The recognizer of a known defect matches it, in a lane or in any other traffic.
//! 3. It is a loss of a lane's records, or a consequence of one.
//! 4. It is a consequence of an election that dropped committed records of its partition.
//! 5. The timeline of its partition shows the rule of replication that was broken.
//! 6. It is a loss of records that were only consumed, apart from the other losses of its partition.

use std::borrow::Cow;
use std::collections::BTreeSet;

use checkers::AnomalyKind;
use checkers::Example;
use checkers::Verdict;
use checkers::lanes::{self, Fate, LaneEvidence, LaneSignature, Site};
use history::History;

use super::incident::Incident;
use crate::evidence::broker_logs::BrokerLogs;
use crate::evidence::case::Case;
use crate::evidence::course::Course;
use crate::evidence::cuts::cuts;
use crate::evidence::failover::Failover;
use crate::evidence::faults::{Fault, faults};
use crate::evidence::losses::{Loss, group, losses, vanished};
use crate::evidence::timeline::{Partitions, Timeline, with_partitions};
use crate::finding::anomaly_order::rank;
use crate::finding::{Basis, Conclusion};
use crate::recognizers::anomalies::lane_signature;
use crate::recognizers::anomalies::patterns::{Located, Symptom};
use crate::recognizers::application::is_of_application;
use crate::recognizers::losses::lane_losses::{LaneLoss, lane_losses, without_election};
use crate::recognizers::losses::{self, Mechanism};
use crate::recognizers::replication::visibility::broken_rule;

/// Why an occurrence happened.
pub(crate) enum Origin {
    /// The position of the incident that it belongs to.
    Incident(usize),
    Own(Conclusion),
    Unknown,
}

pub(crate) struct Occurrence<'a> {
    pub(crate) anomaly: &'a str,
    pub(crate) example: Cow<'a, Example>,
    /// What it concerns in a lane, whose examples name only the lane.
    pub(crate) site: Option<Site>,
    evidence: Option<LaneEvidence>,
    pub(crate) origin: Origin,
}

impl Occurrence<'_> {
    /// Returns the partition or node.
    pub(crate) fn place(&self) -> Option<&str> {
        self.site.as_ref().map_or(&self.example.key, |it| &it.partition).as_deref()
    }

    pub(crate) fn offsets(&self) -> &[i64] {
        self.site.as_ref().map_or(&self.example.offsets, |it| it.offset.as_slice())
    }

    const fn is_open(&self) -> bool {
        matches!(self.origin, Origin::Unknown)
    }

    /// Returns the input of the recognizers. A lane's failure that only a stored verdict has lacks
    /// it.
    fn located(&self) -> Option<Located<'_>> {
        let check = self.example.check.as_deref().unwrap_or_default();
        match &self.evidence {
            Some(lane) => Some(Located::in_lane(lane)),
            None if check.starts_with(LaneSignature::PREFIX) => None,
            None => Some(Located::new(&self.example)),
        }
    }

    fn follows_from(&self, incident: &Incident) -> bool {
        let Some(site) = &self.site else { return incident.explains(self.anomaly, &self.example) };
        // A lane reports whatever else it sees of a lost record under the signature of the loss.
        let rule = self.example.check.as_deref().and_then(LaneSignature::parse).map(|it| it.rule);
        let anomaly = rule.map_or(self.anomaly, |it| it.anomaly().name());
        let (key, ops) = (site.partition.clone(), self.example.ops.clone());
        let located = Example { key, offsets: self.offsets().to_vec(), ops, ..Example::default() };
        incident.topic_id.as_ref() == Some(&site.topic_id) && incident.explains(anomaly, &located)
    }
}

pub(crate) struct Diagnosed<'a> {
    pub(crate) incidents: Vec<Incident>,
    /// Without those of an application, which has its own diagnoses.
    pub(crate) occurrences: Vec<Occurrence<'a>>,
}

/// The evidence that the rules share.
#[derive(Clone, Copy)]
struct Evidence<'a, 'p> {
    history: &'a History,
    logs: &'a BrokerLogs<'a>,
    faults: &'a [&'a Fault],
    partitions: &'a Partitions<'p>,
}

impl<'a> Evidence<'a, '_> {
    fn case<'c>(self, loss: &'c Loss<'c>, timeline: Option<&'c Timeline<'c>>) -> Case<'c>
    where
        'a: 'c,
    {
        Case::new(self.history, self.logs, self.faults, loss, timeline)
    }
}

impl<'a> Diagnosed<'a> {
    pub(crate) fn new(history: &History, logs: &BrokerLogs<'_>, verdict: &'a Verdict) -> Self {
        let mut all = Self { incidents: Vec::new(), occurrences: occurrences(history, verdict) };
        if verdict.broken().next().is_some() {
            let faults = &faults(history);
            with_partitions(history, |partitions| {
                all.find_causes(Evidence { history, logs, faults, partitions }, verdict);
            });
        }
        all
    }

    fn find_causes(&mut self, evidence: Evidence<'_, '_>, verdict: &Verdict) {
        let Evidence { history, faults, partitions, .. } = evidence;
        let key = |loss: &Loss<'_>| {
            losses::evidence(&evidence.case(loss, partitions.of_clients(loss.partition)))
        };
        let incident = |loss: &Loss<'_>| {
            Incident::new(&evidence.case(loss, partitions.of_clients(loss.partition)))
        };
        for loss in losses(history, verdict, key) {
            self.add(incident(&loss));
        }
        for it in self.occurrences.iter_mut().filter(|it| it.is_open()) {
            let Some(example) = &it.located() else { continue };
            let conclusion = Symptom { history, faults, example }.conclude(it.anomaly);
            it.origin = conclusion.map_or(Origin::Unknown, Origin::Own);
        }
        self.add_lane_losses(evidence);
        self.add_cuts(evidence);
        self.add_broken_rules(partitions);
        let anomaly = AnomalyKind::ReadUncommittedHw.name();
        let open = self.occurrences.iter().filter(|it| it.is_open() && it.anomaly == anomaly);
        let examples: Vec<_> = open.map(|it| it.example.clone().into_owned()).collect();
        let (records, reads) = vanished(history, &examples);
        for incident in group(history, anomaly, records, &reads, key).iter().map(incident) {
            if incident.diagnosis.basis != Basis::Unknown {
                self.add(incident);
            }
        }
    }

    /// Returns the anomaly of the first occurrence that `incident` explains.
    fn add(&mut self, incident: Incident) -> Option<&'a str> {
        let mut first = None;
        for it in &mut self.occurrences {
            if it.place().is_some_and(|it| incident.is_on(it))
                && it.is_open()
                && it.follows_from(&incident)
            {
                it.origin = Origin::Incident(self.incidents.len());
                first = first.or(Some(it.anomaly));
            }
        }
        self.incidents.push(incident);
        first
    }

    fn add_lane_losses(&mut self, evidence: Evidence<'_, '_>) {
        let open = self.occurrences.iter().filter(|it| it.is_open());
        let missed = open.filter_map(|it| {
            let anomaly =
                ["lost-write", "read-uncommitted-hw"].into_iter().find(|a| *a == it.anomaly);
            Some((anomaly?, it.site.as_ref()?, it.example.ops.as_slice()))
        });
        let losses = lane_losses(evidence.partitions, &missed.collect::<Vec<_>>());
        let has_holes = losses.iter().any(LaneLoss::is_hole);
        let incidents = losses.iter().filter_map(|it| {
            let is_hole = has_holes && matches!(it.fate, Fate::Skipped { .. });
            let mut case = evidence.case(&it.loss, Some(it.timeline));
            if is_hole || !it.is_dropped {
                (case.course, case.failover) = (Course::Unknown, Failover::default());
            }
            let incident = if case.dropped().is_some() || it.fate == Fate::Deleted {
                Incident::new(&case)
            } else {
                Incident::with(&case, without_election(it, has_holes)?, Mechanism::Hole)
            };
            (incident.diagnosis.basis != Basis::Unknown).then(|| incident.without_ids())
        });
        for incident in incidents.collect::<Vec<_>>() {
            self.add(incident);
        }
    }

    fn add_cuts(&mut self, evidence: Evidence<'_, '_>) {
        let open = self.occurrences.iter().filter(|it| it.is_open());
        let partitions: BTreeSet<String> = open.filter_map(|it| Some(it.place()?.into())).collect();
        for partition in &partitions {
            for timeline in evidence.partitions.all(partition) {
                for cut in cuts(partition, timeline) {
                    self.add_cut(Incident::new(&evidence.case(&cut, Some(timeline))).without_ids());
                }
            }
        }
    }

    /// Leaves out the partitions on which a known defect or a fault has broken the rules. Their
    /// other violations are symptoms if that has reached them.
    fn add_broken_rules(&mut self, partitions: &Partitions<'_>) {
        let cause_of = |it: &Occurrence<'_>| match &it.origin {
            Origin::Incident(at) => self.incidents[*at].diagnosis.known_cause(),
            Origin::Own(own) => own.cause,
            Origin::Unknown => None,
        };
        let explained =
            self.occurrences.iter().filter(|it| cause_of(it).is_some_and(|it| !it.is_rule()));
        let explained: BTreeSet<String> =
            explained.filter_map(|it| Some(it.place()?.into())).collect();
        for it in self.occurrences.iter_mut().filter(|it| it.is_open()) {
            let place = it.place().filter(|it| !explained.contains(*it));
            let conclusion =
                AnomalyKind::named(it.anomaly).zip(place).and_then(|(anomaly, place)| {
                    partitions
                        .all(place)
                        .find_map(|timeline| broken_rule(timeline, anomaly, &it.example))
                });
            it.origin = conclusion.map_or(Origin::Unknown, Origin::Own);
        }
    }

    /// Keeps a cut only if it has a cause, and explains something that no loss does.
    fn add_cut(&mut self, mut cut: Incident) {
        if cut.diagnosis.basis == Basis::Unknown {
            return;
        }
        cut.diagnosis.acknowledged_ns = None;
        let anomaly = self.add(cut);
        if let Some((mut cut, anomaly)) = self.incidents.pop().zip(anomaly) {
            anomaly.clone_into(&mut cut.diagnosis.anomaly);
            self.incidents.push(cut);
        }
    }
}

/// Lists the occurrences of the violations in `verdict`, in the order in which they are reported.
fn occurrences<'a>(history: &History, verdict: &'a Verdict) -> Vec<Occurrence<'a>> {
    let is_of_lane = |it: &Example| it.check.as_deref().and_then(LaneSignature::parse).is_some();
    let mut broken: Vec<_> =
        verdict.broken().map(|name| (name, &verdict.anomalies[name])).collect();
    broken.sort_by_key(|(name, anomaly)| rank(name, anomaly));
    let has_failed_lane = verdict.lanes.iter().any(|it| !it.failures.is_empty());
    let mut of_lanes =
        if has_failed_lane { lanes::failures(history, lane_signature) } else { Vec::new() };
    let mut all = Vec::new();
    for (anomaly, found) in broken {
        let own: Vec<_> = of_lanes.extract_if(.., |(kind, ..)| kind.name() == anomaly).collect();
        let stored = found.examples.iter();
        let stored =
            stored.filter(|it| !is_of_application(it) && (own.is_empty() || !is_of_lane(it)));
        let new = |example, site, evidence| Occurrence {
            anomaly,
            example,
            site,
            evidence,
            origin: Origin::Unknown,
        };
        all.extend(stored.map(|it| new(Cow::Borrowed(it), None, None)));
        all.extend(own.into_iter().map(|(_, example, site, evidence)| {
            new(Cow::Owned(example), Some(site), Some(evidence))
        }));
    }
    all
}
