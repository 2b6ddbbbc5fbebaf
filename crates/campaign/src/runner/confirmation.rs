//! Decides which findings of a campaign need no rerun.
//!
//! A finding that rests on a timeout is confirmed by a second, independent sighting. Findings with a
//! cause are identified by it, whatever their anomaly or group, and any two runs are independent.
//! The others are identified by their label within one group, and their two runs must not overlap,
//! because one stall of the host can make concurrent runs miss the same deadline.

use std::collections::{BTreeMap, BTreeSet};

use crate::result::Finding;
use diagnosis::Identified;

/// A logical time: the number of runs that had ended.
pub(super) type Tick = u64;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Identity {
    Cause { system: String, version: String, id: String },
    Label { group: String, label: String },
}

impl Identity {
    fn of(group: &str, finding: &Finding) -> Self {
        match finding.cause_or_crash().zip(finding.signature.as_ref()) {
            Some((id, signature)) => Self::Cause {
                system: signature.release.system.clone(),
                version: signature.release.version.clone(),
                id: id.to_string(),
            },
            None => Self::Label { group: group.to_owned(), label: finding.label() },
        }
    }
}

/// The findings that a campaign has seen.
#[derive(Debug, Default)]
pub(super) struct Confirmations {
    now: Tick,
    /// The end of the first run that had each finding.
    first_seen: BTreeMap<Identity, Tick>,
    confirmed: BTreeSet<Identity>,
}

impl Confirmations {
    pub(super) const fn now(&self) -> Tick {
        self.now
    }

    /// Records the findings of a run or rerun that has just ended.
    pub(super) fn observe(&mut self, group: &str, started: Tick, findings: &[Finding]) {
        self.now += 1;
        for finding in findings {
            let identity = Identity::of(group, finding);
            let seen = *self.first_seen.entry(identity.clone()).or_insert(self.now);
            let is_confirmed = match identity {
                Identity::Cause { .. } => finding.is_conclusive() || seen < self.now,
                Identity::Label { .. } => seen <= started,
            };
            if is_confirmed {
                self.confirmed.insert(identity);
            }
        }
    }

    pub(super) fn is_trusted(&self, group: &str, finding: &Finding) -> bool {
        finding.is_conclusive() || self.confirmed.contains(&Identity::of(group, finding))
    }
}
