//! Decides whether a cluster's ISRs show its health at all.
//!
//! Some systems, such as Redpanda, list every replica as in sync at all times. A broker then passes the
//! health check as soon as it is listed, and the next fault could hit a second replica while the first
//! still catches up.
//!
//! A short fault leaves Kafka's ISRs alone too, so that proves nothing. But Kafka removes a broker
//! from its ISRs no later than it fences it or replaces it as a leader. The ISRs are therefore *blind*
//! if a faulted broker was replaced or unlisted for some time, and no faulted broker has left any.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use cluster::IsrRoles;
use cluster::NodeName;

/// A sample consists of several responses, between which the metadata may change.
const CONFIRMATION_TIME: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct IsrEvidence {
    has_shrunk: bool,
    /// The brokers that led a partition before the current faults.
    leaders: BTreeSet<NodeName>,
    /// Since when each faulted broker has been replaced but in sync, without a break.
    suspects: BTreeMap<NodeName, Instant>,
    witness: Option<NodeName>,
}

impl IsrEvidence {
    /// Returns false once no further sample can change the result.
    pub(super) const fn is_open(&self) -> bool {
        !self.has_shrunk
    }

    /// Adds a sample from when the brokers in `down` could not serve.
    pub(super) fn add(&mut self, roles: &IsrRoles, down: &BTreeSet<NodeName>, now: Instant) {
        if down.is_empty() {
            self.leaders.clone_from(&roles.leaders);
        }
        self.has_shrunk |= !roles.out_of_sync.is_disjoint(down);
        let is_replaced = |node: &&NodeName| {
            roles.unlisted.contains(node)
                || (self.leaders.contains(node) && !roles.leaders.contains(node))
        };
        let suspects = down.intersection(&roles.in_sync_followers).filter(is_replaced);
        let since = |node: &NodeName| (*node, self.suspects.get(node).copied().unwrap_or(now));
        self.suspects = suspects.map(since).collect();
        let confirmed = self.suspects.iter().find(|it| now - *it.1 >= CONFIRMATION_TIME);
        self.witness = self.witness.or(confirmed.map(|it| *it.0));
    }

    /// Returns a broker that shows the ISRs to be blind, if they are.
    pub(super) fn blindness(&self) -> Option<NodeName> {
        self.witness.filter(|_| !self.has_shrunk)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns true if the ISRs are blind after these samples of n1, which led and then went down.
    fn is_blind(samples: &[&str]) -> bool {
        let (mut evidence, mut now) = (IsrEvidence::default(), Instant::now());
        let roles = |text: &str| {
            let set = |word| text.contains(word).then_some(NodeName::new(1)).into_iter().collect();
            IsrRoles {
                leaders: set("leads"),
                in_sync_followers: set("follows"),
                out_of_sync: set("out"),
                unlisted: set("unlisted"),
            }
        };
        evidence.add(&roles("leads follows"), &BTreeSet::new(), now);
        for sample in samples {
            now += CONFIRMATION_TIME;
            evidence.add(&roles(sample), &[NodeName::new(1)].into(), now);
        }
        evidence.blindness().is_some()
    }

    #[test]
    fn isrs_are_blind_only_if_a_replaced_broker_stays_in_all_of_them() {
        assert!(is_blind(&["follows", "follows", "leads follows"]));
        assert!(is_blind(&["leads follows unlisted"; 2]));
        assert!(!is_blind(&["leads follows"; 9]), "the fault was too short for any reaction");
        assert!(!is_blind(&["follows", "leads follows", "follows"]));
        assert!(!is_blind(&["follows", "follows", "out"]));
        assert!(!is_blind(&["unlisted"; 2]), "its partitions have no other replica");
    }
}
