//! Recognizes the defects of reassignments, and of moves between log directories.

use std::collections::BTreeSet;

use checkers::lanes::{Detail, Rule};
use history::observation::{Check, Metadata, Observed, WriteOutcome};
use history::{At, Effect};

use crate::causes::Cause;
use crate::evidence::faults::reassignments;
use crate::finding::Conclusion;
use crate::recognizers::anomalies::patterns::{Symptom, inferred};

pub(crate) fn never_completes() -> Conclusion {
    inferred(
        Cause::ReassignmentReplacedNeverCompletes,
        "a second reassignment removed a replica that the first was still adding",
    )
}

fn drops_replica() -> Conclusion {
    inferred(
        Cause::ReassignmentReplacedDropsReplica,
        "a second reassignment kept the first one's list of replicas to remove",
    )
}

impl Symptom<'_> {
    pub(crate) fn replaced_reassignment(&self) -> Option<Conclusion> {
        if let Some(lane) = self.lane() {
            let is_stuck = lane.rule == Rule::StuckReassignment;
            let conclusion = if is_stuck { never_completes() } else { drops_replica() };
            return lane.changes.has_replaced_move.then_some(conclusion);
        }
        let mut requests = reassignments(self.history, self.example.key.as_ref()?);
        requests.retain(|request| self.follows(request.index));
        let replicas = |request: &At<&[String]>| BTreeSet::from_iter(request.value.to_vec());
        let [first, second] = requests.last_chunk()?;
        let (replaced, requested) = (replicas(first), replicas(second));
        let actual = Some(&self.partition_state()?.replicas).filter(|it| **it != requested)?;
        let conclusion = if replaced.is_subset(&requested) {
            (*actual == replaced).then(drops_replica)
        } else {
            actual.is_superset(&(&replaced | &requested)).then(never_completes)
        };
        Some(conclusion?.citing([first.index, second.index]))
    }

    /// Recognizes replaced reassignments among the requests of the `admin` workload.
    pub(crate) fn replicas_of_replaced_request(&self) -> Option<Conclusion> {
        let series = self.history.observations.iter();
        let series = series.filter(|it| it.value.check == Check::ReassignedReplicas);
        let read = series.clone().find(|it| self.example.ops.contains(&it.index))?;
        let Observed::Read { value: Metadata::Replicas(actual), .. } = &read.value.observed else {
            return None;
        };
        let events: Vec<_> =
            series.filter(|it| it.index < read.index).map(|it| &it.value.observed).collect();
        for overlapping in events.rsplit(|it| matches!(it, Observed::NotReassigning {})) {
            let targets = overlapping.iter().filter_map(|event| match event {
                Observed::Write { value: Metadata::Replicas(target), outcome } => {
                    (*outcome != WriteOutcome::Fail).then_some(target)
                }
                _ => None,
            });
            let is_cancelled = overlapping.iter().any(|it| matches!(it, Observed::Cancel(_)));
            match targets.collect::<Vec<_>>().as_slice() {
                // These leave the replicas as the previous requests left them.
                [] => {}
                [_] if is_cancelled => {}
                [.., first, second] if *first == actual && first.is_subset(second) => {
                    return Some(drops_replica());
                }
                [replaced @ .., _] => {
                    let kept = replaced.iter().any(|it| it.is_subset(actual) && *it != actual);
                    let text = "cancelling a second reassignment kept the first one's new replicas";
                    let cause = Cause::ReassignmentReplacedNeverCompletes;
                    return (kept && is_cancelled).then(|| inferred(cause, text));
                }
            }
        }
        None
    }

    pub(crate) fn epoch_lost_in_move(&self) -> Option<Conclusion> {
        let text = "the copy in another log directory has only the epochs of its records";
        let conclusion = inferred(Cause::LeaderEpochLostInMove, text);
        if let Some(lane) = self.lane() {
            let is_unknown = lane.detail == Some(Detail::UnknownEpoch);
            return (is_unknown && lane.replicas.has_moved).then_some(conclusion);
        }
        let probe = self.history.probes.iter().find(|it| self.example.ops.contains(&it.index))?;
        let leader = self.history.probed.get(probe.node);
        let fault = self.faults.iter().rfind(|it| {
            it.has_any(&[Effect::LogDirMove])
                && it.affects(Some(leader))
                && self.follows(it.requested.index)
        })?;
        Some(conclusion.citing([fault.requested.index]))
    }
}
