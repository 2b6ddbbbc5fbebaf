//! Evaluates a condition on a sample of cluster state, to decide when a step stops waiting. Only
//! the checkers decide whether the result is a violation.

use std::collections::{BTreeMap, BTreeSet};

use cluster::NodeName;
use cluster::probe::{PartitionView, View};
use history::Key;
use history::wait::{ObservedState, Response};
use nemesis::{Condition, OffsetKind};

/// A replica's offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ReplicaOffsets {
    pub(super) log_end: i64,
    pub(super) high_watermark: i64,
}

/// A sample of cluster state: broker metadata and the offsets of the queried replicas.
#[derive(Default)]
pub(super) struct Sample {
    pub(super) view: View,
    pub(super) marks: BTreeMap<(NodeName, Key), ReplicaOffsets>,
    /// Number of intercepted messages, for `stopped` conditions.
    pub(super) stopped: u64,
    /// Result of the offset lookup by timestamp, for `lookup` conditions.
    pub(super) looked_up: Option<Result<i64, String>>,
    /// The state of the offset, for a `compacted` condition that does not hold.
    pub(super) not_compacted: Option<String>,
    /// The offset of the key's value, for `key` conditions.
    pub(super) key_value: Option<Result<Option<i64>, String>>,
    /// The backlog of the current leader, for the conditions that end with `reaches end`.
    pub(super) backlog: Backlog,
}

impl Sample {
    /// Converts the sample to the form that histories store, restricted to partition `key`.
    pub(super) fn observed(&self, key: &Key) -> ObservedState {
        let mut observed = self.view.observed();
        observed.partitions.retain(|name, _| name == key.as_str());
        for ((node, _), marks) in self.marks.iter().filter(|((_, of), _)| of == key) {
            let state = observed.partitions.entry(key.to_string()).or_default();
            state.high_watermarks.insert(node.to_string(), marks.high_watermark);
            state.initial_log_end = self.backlog.log_end;
        }
        let offset = self.looked_up.clone().and_then(Result::ok).map(Response::Offset);
        let value = self.key_value.clone().and_then(Result::ok).map(Response::KeyValue);
        observed.response = offset.or(value);
        observed
    }

    /// Returns the offsets that the leader of `key` reported.
    pub(super) fn leader_marks(&self, key: &Key) -> Option<ReplicaOffsets> {
        self.marks.get(&(view_of(self, key)?.leader?, key.clone())).copied()
    }
}

/// The records that a leader must commit: those in its log when it was first sampled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Backlog {
    leader_epoch: Option<i32>,
    log_end: Option<i64>,
    /// The number of leader epochs observed during the wait.
    epochs: u32,
}

impl Backlog {
    /// Adds a sample. A new leader epoch resets the target, since the log may be shorter now.
    pub(super) fn update(
        mut self,
        leader_epoch: Option<i32>,
        marks: Option<ReplicaOffsets>,
    ) -> Self {
        if leader_epoch.is_some() && leader_epoch != self.leader_epoch {
            self = Self { leader_epoch, log_end: None, epochs: self.epochs + 1 };
        }
        self.log_end = self.log_end.or(marks.map(|marks| marks.log_end));
        self
    }
}

/// A measure of how close a condition is to holding. A wait counts each new maximum as progress.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Closeness {
    epochs: u32,
    isr_members: usize,
    offsets: i64,
}

/// Measures how close `condition` is to holding in a sample.
pub(super) fn closeness(
    condition: &Condition,
    nodes: &BTreeSet<NodeName>,
    sample: &Sample,
) -> Closeness {
    /// The number of leader epochs that count as progress and so restart the timeout. More epochs
    /// indicate that leadership is flapping.
    const MAX_EPOCHS: u32 = 4;
    let mut closeness = Closeness::default();
    match condition {
        Condition::IsrIs(key, _) | Condition::IsrHas(key, _) => {
            closeness.isr_members =
                view_of(sample, key).map_or(0, |view| view.isr.intersection(nodes).count());
        }
        Condition::Reached(mark, key, _, target) => {
            let offsets = nodes.iter().filter_map(|node| reached(sample, *node, key, *mark));
            closeness.offsets = offsets.map(|offset| offset.min(*target)).sum();
        }
        Condition::Commits(key) => {
            closeness.epochs = sample.backlog.epochs.min(MAX_EPOCHS);
            closeness.offsets = sample.leader_marks(key).map_or(0, |marks| marks.high_watermark);
        }
        _ => {}
    }
    closeness
}

/// Returns `None` if the condition holds, or else a description of the actual state. `nodes` holds
/// the condition's resolved selectors.
pub(super) fn mismatch(
    condition: &Condition,
    nodes: &BTreeSet<NodeName>,
    sample: &Sample,
) -> Option<String> {
    (!holds(condition, nodes, sample)).then(|| found(condition, sample))
}

fn holds(condition: &Condition, nodes: &BTreeSet<NodeName>, sample: &Sample) -> bool {
    match condition {
        Condition::LeaderIs(key, _) => view_of(sample, key).is_some_and(|view| match view.leader {
            None => nodes.is_empty(),
            Some(leader) => nodes.contains(&leader),
        }),
        Condition::LeaderIsNot(key, _) => view_of(sample, key)
            .is_some_and(|view| view.leader.is_some_and(|leader| !nodes.contains(&leader))),
        Condition::IsrIs(key, _) => view_of(sample, key).is_some_and(|view| view.isr == *nodes),
        Condition::IsrHas(key, _) => {
            view_of(sample, key).is_some_and(|view| view.isr.is_superset(nodes))
        }
        Condition::IsrLacks(key, _) => {
            view_of(sample, key).is_some_and(|view| view.isr.is_disjoint(nodes))
        }
        Condition::EpochIs(key, epoch) => {
            view_of(sample, key).is_some_and(|view| view.leader_epoch == *epoch)
        }
        Condition::Respond(_) => {
            nodes.iter().all(|node| sample.view.answers.get(node).is_some_and(Result::is_ok))
        }
        Condition::Alive(_) => {
            let known = registered(sample);
            known.clone().next().is_some()
                && known.clone().all(|brokers| brokers.is_superset(nodes))
        }
        Condition::Fenced(_) => registered(sample).any(|brokers| brokers.is_disjoint(nodes)),
        Condition::Intercepted(_) => sample.stopped > 0,
        Condition::Finds(_, _, offset) => sample.looked_up == Some(Ok(*offset)),
        Condition::Compacted(..) => sample.not_compacted.is_none(),
        Condition::KeyIs(_, _, offset) => sample.key_value == Some(Ok(*offset)),
        Condition::Commits(key) => sample
            .leader_marks(key)
            .zip(sample.backlog.log_end)
            .is_some_and(|(marks, log_end)| marks.high_watermark >= log_end),
        Condition::CatchesUp(key, _) => sample.backlog.log_end.is_some_and(|log_end| {
            nodes.iter().all(|it| reached(sample, *it, key, OffsetKind::LogEnd) >= Some(log_end))
        }),
        Condition::Reached(mark, key, _, offset) => nodes
            .iter()
            .all(|node| reached(sample, *node, key, *mark).is_some_and(|at| at >= *offset)),
    }
}

/// Returns the set of live brokers in each responding broker's metadata.
fn registered(sample: &Sample) -> impl Iterator<Item = &BTreeSet<NodeName>> + Clone {
    sample.view.answers.values().filter_map(|response| Some(&response.as_ref().ok()?.brokers))
}

fn view_of<'a>(sample: &'a Sample, key: &Key) -> Option<&'a PartitionView> {
    sample.view.keys.get(key)
}

fn reached(sample: &Sample, node: NodeName, key: &Key, mark: OffsetKind) -> Option<i64> {
    let marks = sample.marks.get(&(node, key.clone()))?;
    Some(match mark {
        OffsetKind::LogEnd => marks.log_end,
        OffsetKind::HighWatermark => marks.high_watermark,
    })
}

/// Describes the part of the sample that is relevant to `condition`.
fn found(condition: &Condition, sample: &Sample) -> String {
    match condition {
        Condition::LeaderIs(key, _)
        | Condition::LeaderIsNot(key, _)
        | Condition::IsrIs(key, _)
        | Condition::IsrHas(key, _)
        | Condition::IsrLacks(key, _)
        | Condition::EpochIs(key, _)
            if view_of(sample, key).is_none() =>
        {
            if registered(sample).next().is_none() {
                format!("no broker responds, so none can report the state of {key}")
            } else {
                format!("no broker that responds knows {key}")
            }
        }
        Condition::LeaderIs(key, _) | Condition::LeaderIsNot(key, _) => {
            let leader = view_of(sample, key).and_then(|view| view.leader);
            leader.map_or_else(
                || "the partition has no leader".to_owned(),
                |leader| format!("the leader is {leader}"),
            )
        }
        Condition::IsrIs(key, _) | Condition::IsrHas(key, _) | Condition::IsrLacks(key, _) => {
            let isr = view_of(sample, key).map(|view| &view.isr);
            let names: Vec<String> = isr.into_iter().flatten().map(ToString::to_string).collect();
            format!("the ISR is {}", names.join(","))
        }
        Condition::EpochIs(key, _) => {
            let epoch = view_of(sample, key).map_or(-1, |view| view.leader_epoch);
            format!("the leader epoch is {epoch}")
        }
        Condition::Respond(_) => {
            let silent = sample.view.answers.iter().filter(|(_, response)| response.is_err());
            let names: Vec<String> = silent.map(|(node, _)| node.to_string()).collect();
            format!("no response from {}", names.join(","))
        }
        Condition::Alive(_) | Condition::Fenced(_) => {
            let parts = sample.view.answers.iter().filter_map(|(node, response)| {
                let brokers = &response.as_ref().ok()?.brokers;
                let names: Vec<String> = brokers.iter().map(ToString::to_string).collect();
                Some(format!("{node} lists {} as alive", names.join(",")))
            });
            parts.collect::<Vec<_>>().join("; ")
        }
        Condition::Intercepted(label) => format!("the rule `{label}` intercepted nothing"),
        Condition::Finds(..) => match &sample.looked_up {
            Some(Ok(-1)) => "ListOffsets found no record".to_owned(),
            Some(Ok(offset)) => format!("ListOffsets returned {offset}"),
            Some(Err(reason)) => reason.clone(),
            None => "no ListOffsets request was sent".to_owned(),
        },
        Condition::Compacted(..) => sample.not_compacted.clone().unwrap_or_default(),
        Condition::KeyIs(..) => match &sample.key_value {
            Some(Ok(Some(offset))) => format!("the key is at offset {offset}"),
            Some(Ok(None)) => "the key is absent".to_owned(),
            Some(Err(reason)) => reason.clone(),
            None => "the partition was not read".to_owned(),
        },
        Condition::Commits(key) | Condition::CatchesUp(key, _) if sample.marks.is_empty() => {
            format!("no leader of {key} responded")
        }
        Condition::Commits(_) | Condition::CatchesUp(..) | Condition::Reached(..) => {
            let parts = sample.marks.iter().map(|((node, key), marks)| {
                format!(
                    "{key} on {node} has log end offset {} and high watermark {}",
                    marks.log_end, marks.high_watermark
                )
            });
            parts.collect::<Vec<_>>().join("; ")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn follower_has_caught_up_at_the_first_sampled_end_of_its_leader() {
        let (key, follower) = (Key::from("t-0"), NodeName::new(2));
        let marks = |log_end| ReplicaOffsets { log_end, high_watermark: 0 };
        let has_caught_up = |leader_end: Option<i64>, own_end| {
            let backlog = Backlog::default().update(Some(0), leader_end.map(marks));
            let marks = [((follower, key.clone()), marks(own_end))].into();
            let sample = Sample { marks, backlog, ..Sample::default() };
            holds(&Condition::CatchesUp(key.clone(), Vec::new()), &[follower].into(), &sample)
        };
        assert!(has_caught_up(Some(9), 9) && !has_caught_up(Some(9), 8) && !has_caught_up(None, 9));
    }

    #[test]
    fn backlog_target_is_first_sampled_log_end_offset_of_each_leader_epoch() {
        let marks = |log_end| Some(ReplicaOffsets { log_end, high_watermark: 0 });
        let unresponsive = Backlog::default().update(Some(3), None);
        assert_eq!(unresponsive.log_end, None);
        let first = unresponsive.update(Some(3), marks(9)).update(None, None);
        assert_eq!(first.update(Some(3), marks(20)).log_end, Some(9));
        assert_eq!(first.update(Some(4), marks(7)).log_end, Some(7));
    }

    #[test]
    fn flapping_leadership_stops_counting_as_progress() {
        let after = |epochs| {
            let sample =
                Sample { backlog: Backlog { epochs, ..Backlog::default() }, ..Sample::default() };
            closeness(&Condition::Commits(Key::from("t-0")), &BTreeSet::new(), &sample)
        };
        assert!(after(2) > after(1));
        assert_eq!(after(5), after(4));
    }

    fn view(leader: Option<u32>, isr: &[u32]) -> View {
        let sample = PartitionView {
            leader: leader.map(NodeName::new),
            isr: isr.iter().copied().map(NodeName::new).collect(),
            ..PartitionView::default()
        };
        View { keys: [(Key::from("t-0"), sample)].into(), ..View::default() }
    }

    fn evaluate(condition: &Condition, nodes: &[u32], view: &View) -> Option<String> {
        let marks = BTreeMap::from([(
            (NodeName::new(2), Key::from("t-0")),
            ReplicaOffsets { log_end: 9, high_watermark: 7 },
        )]);
        let nodes = nodes.iter().copied().map(NodeName::new).collect();
        mismatch(condition, &nodes, &Sample { view: view.clone(), marks, ..Sample::default() })
    }

    #[test]
    fn unmet_condition_reports_observed_state() {
        let key = || Key::from("t-0");
        let led = view(Some(2), &[1, 2]);
        let leads = Condition::LeaderIs(key(), Vec::new());
        assert_eq!(evaluate(&leads, &[2], &led), None);
        assert_eq!(evaluate(&leads, &[1], &led).as_deref(), Some("the leader is n2"));
        assert_eq!(evaluate(&leads, &[], &view(None, &[])), None);
        let other = Condition::LeaderIsNot(key(), Vec::new());
        assert_eq!(evaluate(&other, &[1], &led), None);
        assert!(evaluate(&other, &[2], &led).is_some());
        assert!(evaluate(&other, &[2], &view(None, &[])).is_some(), "there must be a leader");
        let has = Condition::IsrHas(key(), Vec::new());
        assert_eq!(evaluate(&has, &[2], &led), None);
        assert_eq!(evaluate(&has, &[2, 3], &led).as_deref(), Some("the ISR is n1,n2"));
        let reached = |mark, at| Condition::Reached(mark, key(), Vec::new(), at);
        assert_eq!(evaluate(&reached(OffsetKind::LogEnd, 9), &[2], &led), None);
        assert!(evaluate(&reached(OffsetKind::HighWatermark, 9), &[2], &led).is_some());
        assert!(
            evaluate(&reached(OffsetKind::LogEnd, 1), &[3], &led).is_some(),
            "n3 reported no offsets"
        );
    }

    #[test]
    fn unknown_partition_satisfies_no_condition() {
        let nothing = View::default();
        let key = || Key::from("t-0");
        for condition in [
            Condition::LeaderIs(key(), Vec::new()),
            Condition::IsrIs(key(), Vec::new()),
            Condition::IsrLacks(key(), Vec::new()),
        ] {
            let found = evaluate(&condition, &[], &nothing).unwrap();
            assert!(found.starts_with("no broker responds"), "{condition:?}: {found}");
        }
    }
}
