//! The models of lanes. A lane has its own topic, group, transactional ID and user, and sends one
//! request at a time, so it is checked alone and in one pass.
//!
//! | subject | file |
//! |---|---|
//! | the topic, its configs and replicas, and the user | `metadata.rs` |
//! | a partition's records and producers | `log.rs`, `lookups.rs` |
//! | the share group | `share/` |
//! | log directories and the remote tier | `storage.rs` |
//! | the transactional ID | `transactions.rs` |
//! | the group and its offsets | `group.rs` |
//! | the members of a group that has several | `consumers/` |
//!
//! Each model allows both outcomes of an indeterminate request (`register.rs`). No model knows of
//! restarts or elections, so none of them may change what a lane has observed.

pub(crate) mod check;
mod conditions;
mod consumers;
mod group;
mod inheritance;
mod lane;
mod log;
mod lookups;
mod metadata;
mod register;
mod rule;
mod share;
mod storage;
#[cfg(test)]
mod tests;
mod transactions;

use std::collections::BTreeMap;

use history::History;
use serde::{Deserialize, Serialize};

use crate::model::permissions::Permissions;
use crate::verdict::Validity;
use conditions::Conditions;
use lane::Judgment;
pub use lane::LaneFailure;
pub use rule::{LaneSignature, Rule};

/// The result of one lane.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LaneResult {
    pub name: String,
    pub valid: Validity,
    pub failure: Option<LaneFailure>,
    /// Why the result is unknown.
    pub reason: Option<String>,
}

impl Judgment<'_> {
    /// Returns the first failure that can have consequences, or else the first.
    pub(crate) fn main_failure(&self) -> Option<&LaneFailure> {
        self.failures.iter().min_by_key(|it| it.signature.rule.is_isolated())
    }
}

/// Checks each lane of a history, in the order of their names.
pub fn judge_lanes(history: &History) -> Vec<LaneResult> {
    let results = judgments(history, &Permissions::new(history, &[])).into_iter().map(|it| {
        let failure = it.main_failure().cloned();
        let reason = it.gap.filter(|_| failure.is_none());
        let valid = match (&failure, &reason) {
            (Some(_), _) => Validity::False,
            (_, Some(_)) => Validity::Unknown,
            _ => Validity::True,
        };
        LaneResult { name: it.name.to_owned(), valid, failure, reason }
    });
    results.collect()
}

pub(crate) fn judgments<'a>(
    history: &'a History,
    permissions: &Permissions<'_>,
) -> Vec<Judgment<'a>> {
    let mut lanes: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for event in &history.lanes {
        lanes.entry(&event.value.lane).or_default().push(event);
    }
    let conditions = Conditions { history, permissions };
    lanes.into_iter().map(|(name, events)| inheritance::judge(name, &events, conditions)).collect()
}
