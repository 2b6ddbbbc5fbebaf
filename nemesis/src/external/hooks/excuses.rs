//! Decides which impairments the run's own faults account for.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use cluster::Impairments;
use cluster::NodeName;

/// Time after a heal in which the fault's effects may still appear, such as a failed probe.
const AFTEREFFECT_TIME: Duration = Duration::from_secs(10);

/// The nodes or pods that the run's faults account for, with the last time at which they did.
#[derive(Debug)]
pub(super) struct Excused<T>(BTreeMap<T, Instant>);

impl<T> Default for Excused<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T: Ord> Excused<T> {
    pub(super) fn add(&mut self, subjects: impl IntoIterator<Item = T>, now: Instant) {
        self.0.extend(subjects.into_iter().map(|subject| (subject, now)));
    }

    /// Removes the excused subjects from `impaired`. An excuse ends once its subject has recovered.
    pub(super) fn filter(&mut self, impaired: &mut BTreeMap<T, String>, now: Instant) {
        self.0.retain(|subject, since| {
            impaired.remove(subject).is_some() || now.duration_since(*since) < AFTEREFFECT_TIME
        });
    }
}

/// What the watchdog knows about the run's own faults.
#[derive(Debug, Default)]
pub(super) struct Excuses {
    /// For not responding to clients.
    pub(super) unresponsive: Excused<NodeName>,
    /// For any impairment. This includes both ends of a blocked link.
    pub(super) nodes: Excused<NodeName>,
    pub(super) pods: Excused<String>,
}

impl Excuses {
    /// Returns the impairments of `sample` that no fault accounts for. `voters` are the last known.
    pub(super) fn unexplained(
        &mut self,
        sample: Impairments,
        voters: Option<&BTreeSet<NodeName>>,
        now: Instant,
    ) -> BTreeMap<Option<NodeName>, String> {
        let Impairments { mut unresponsive, mut detached, .. } = sample;
        let is_complete = unresponsive.is_empty();
        // A node that is still down keeps its excuse for lagging afterwards.
        let down = unresponsive.keys().filter(|node| self.unresponsive.0.contains_key(node));
        self.nodes.add(down.copied(), now);
        self.unresponsive.filter(&mut unresponsive, now);
        // An incomplete sample does not show that a node has recovered.
        if is_complete && sample.voters.is_some() {
            self.nodes.filter(&mut detached, now);
        } else {
            detached.retain(|node, _| !self.nodes.0.contains_key(node));
        }
        let nodes = detached.into_iter().chain(unresponsive);
        let mut impaired: BTreeMap<_, _> = nodes.map(|(node, why)| (Some(node), why)).collect();
        // A broker may forward the request to a faulted voter until that times out.
        let is_spared =
            |voters: &BTreeSet<_>| !voters.iter().any(|it| self.nodes.0.contains_key(it));
        if is_complete && sample.voters.is_none() && voters.is_some_and(is_spared) {
            impaired.insert(None, "the controller quorum does not respond".to_owned());
        }
        impaired
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reasons(ids: &[u32]) -> BTreeMap<NodeName, String> {
        ids.iter().map(|id| (NodeName::new(*id), String::new())).collect()
    }

    #[test]
    fn target_is_excused_until_it_has_recovered() {
        let (mut excused, healed_at) = (Excused::default(), Instant::now());
        excused.add([NodeName::new(1)], healed_at);
        for (seconds, impaired, expected) in [
            (1, &[][..], &[][..]),
            (2, &[1, 2], &[2]),
            (60, &[1], &[]),
            (61, &[], &[]),
            (62, &[1], &[1]),
        ] {
            let mut impaired = reasons(impaired);
            excused.filter(&mut impaired, healed_at + Duration::from_secs(seconds));
            assert_eq!(impaired, reasons(expected), "after {seconds} s");
        }
    }

    #[test]
    fn silent_quorum_counts_only_if_no_voter_is_a_target() {
        let (mut excuses, now) = (Excuses::default(), Instant::now());
        excuses.nodes.add([NodeName::new(1)], now);
        for (voter, expected) in [(1, 0), (9, 1)] {
            let voters = [NodeName::new(voter)].into();
            let impaired = excuses.unexplained(Impairments::default(), Some(&voters), now);
            assert_eq!(impaired.len(), expected);
        }
    }
}
