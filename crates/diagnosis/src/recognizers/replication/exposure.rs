//! When and how a record was exposed, and what its leader's high watermark was around that time.

use std::ops::Range;

use checkers::model::decisions::state::State;
use checkers::model::replicas::Sample;
use checkers::model::timeline::{Claim, Source};
use history::NodeEvent;

use crate::causes::Cause;
use crate::evidence::timeline::Timeline;
use crate::finding::facts::{Records, Statement};
use crate::finding::{Basis, Conclusion};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Exposed {
    /// To its producer, with `acks=all`.
    Acknowledged,
    Served,
    /// In a high watermark.
    Committed,
}

impl Exposed {
    pub(super) const fn by(claim: &Claim<'_>) -> Self {
        match claim.source {
            Source::Acknowledgement { .. } | Source::LaneAcknowledgement => Self::Acknowledged,
            Source::Poll { .. } | Source::LaneRead => Self::Served,
            Source::Replica(_) | Source::Response => Self::Committed,
        }
    }

    pub(super) const fn verb(self) -> &'static str {
        match self {
            Self::Acknowledged => "acknowledged",
            Self::Served => "served",
            Self::Committed => "committed",
        }
    }
}

/// The evidence that a record had to be on every member.
pub(super) struct Exposure<'t> {
    pub(super) timeline: &'t Timeline<'t>,
    pub(super) offset: i64,
    /// The records from `offset` on that a sentence names.
    pub(super) records: Records,
    /// The leader epochs whose logs had the record.
    pub(super) epochs: Range<i32>,
    pub(super) kind: Exposed,
    /// A time at which the record was not committed yet.
    pub(super) since_ns: u64,
    pub(super) time_ns: u64,
}

/// Returns the last time before `until_ns` at which `offset` is known not to have been committed.
/// The sample of a new leader shows nothing about inherited records, nor that of a deposed one
/// about the time after its term.
pub(super) fn uncommitted_ns(timeline: &Timeline<'_>, offset: i64, until_ns: u64) -> u64 {
    let samples = timeline.log.samples.iter();
    let samples =
        samples.filter(|it| it.leads && it.high_watermark <= offset && it.received_ns < until_ns);
    let times = samples.filter_map(|it| {
        timeline.term(it.epoch)?.start.filter(|start| *start <= offset)?;
        Some(
            timeline
                .after(it.epoch)
                .first()
                .map_or(u64::MAX, |it| it.not_before_ns)
                .min(it.requested_ns),
        )
    });
    times.max().unwrap_or(0)
}

impl<'t> Exposure<'t> {
    /// Returns the first claim that shows a leader's high watermark above the record. An
    /// acknowledgement alone does not, nor does a read, but both together do.
    pub(super) fn confirmation(&self) -> Option<&'t Claim<'t>> {
        let end_ns = self.timeline.term(self.epochs.end).map_or(u64::MAX, |it| it.not_before_ns);
        self.timeline.claims.iter().find(|it| {
            let is_evidence = match it.source {
                Source::Replica(sample) => {
                    sample.leads
                        && sample.high_watermark > self.offset
                        && self.epochs.contains(&sample.epoch)
                }
                Source::Poll { .. } | Source::LaneRead => {
                    self.kind == Exposed::Acknowledged && it.time_ns < end_ns
                }
                _ => false,
            };
            is_evidence && it.end > self.offset && it.time_ns > self.since_ns
        })
    }

    /// Returns the states of the controller in which the record can have been committed by
    /// `time_ns`.
    pub(super) fn states_until(&self, time_ns: u64) -> Option<&'t [State<'t>]> {
        let decided = self.timeline.decided?;
        let states = decided.during(
            self.since_ns.max(decided.states.first()?.at.latest_ns).min(time_ns),
            time_ns,
        )?;
        // A deposed leader still exposes records, so its last state stands for all later ones.
        let before = |epoch| states.partition_point(|it| it.value.leader_epoch < epoch);
        let own = &states[before(self.epochs.start)..before(self.epochs.end)];
        if own.is_empty() {
            let last =
                decided.states.iter().rfind(|it| self.epochs.contains(&it.value.leader_epoch));
            return last.map(std::slice::from_ref);
        }
        Some(own)
    }

    /// Matches if the only leader that can have exposed the record then reported a high watermark
    /// that excludes it, and none above it before.
    pub(super) fn early(&self) -> Option<Conclusion> {
        let mut terms = self
            .timeline
            .terms
            .iter()
            .filter(|it| self.epochs.contains(&it.epoch) && it.not_before_ns < self.time_ns);
        let (term, None) = (terms.next()?, terms.next()) else { return None };
        let Timeline { log, downtime, decided, .. } = self.timeline;
        // A leader that no source shows can have acknowledged a retry at the same offset.
        let latest = log.leadership.latest_since(downtime, self.since_ns, self.time_ns);
        let is_decided = decided.is_some_and(|it| self.time_ns <= it.known_until_ns);
        if !is_decided && !latest.is_some_and(|it| self.timeline.knows(term.epoch..=it)) {
            return None;
        }
        let mut samples = log.samples.iter().filter(|it| it.leads && it.epoch == term.epoch);
        // A deposed leader may have exposed it instead, unless this one has a record there.
        let has_record =
            |it: &Sample<'_>| it.requested_ns >= self.time_ns && it.log_end() > Some(self.offset);
        let decisive = samples.find(|it| has_record(it) || it.high_watermark > self.offset)?;
        self.contradicted_by(decisive)
    }

    /// Blames the leader of `sample`, if the high watermark in that excludes the record.
    pub(super) fn contradicted_by(&self, sample: &Sample<'_>) -> Option<Conclusion> {
        let cause = match self.kind {
            _ if sample.high_watermark > self.offset => return None,
            Exposed::Acknowledged => Cause::AckNotCommitted,
            Exposed::Served => Cause::FetchAboveHighWatermark,
            Exposed::Committed => return None,
        };
        let exposed = Statement::Uncommitted {
            leader: sample.node.to_owned(),
            high_watermark: sample.high_watermark,
            records: self.records,
            was_served: self.kind == Exposed::Served,
        };
        let conclusion = Conclusion::new(cause, Basis::Observed, "").blaming(sample.node);
        Some(conclusion.stating(exposed.citing([sample.index])))
    }
}

/// Completes `conclusion` with a sentence whose subject is the controller that committed the event
/// at `index`.
pub(super) fn blame_controller(
    timeline: &Timeline<'_>,
    index: u64,
    conclusion: Conclusion,
    predicate: &str,
) -> Conclusion {
    let logged = &timeline.history.node_logs;
    let mut earlier = logged[..logged.partition_point(|it| it.index < index)].iter();
    let conclusion = conclusion.citing([index]);
    match earlier.rfind(|it| it.value.event == NodeEvent::ControllerElection) {
        Some(active) => {
            let node = &active.value.node;
            conclusion.blaming(node).adding(&format!("Controller {node} {predicate}."))
        }
        None => conclusion.adding(&format!("The controller {predicate}.")),
    }
}
