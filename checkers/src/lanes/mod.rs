//! The models of lanes. A lane has its own topic, group, transactional ID and user, and waits for
//! one request at a time, so it is checked alone and in one pass.
//!
//! | subject | file |
//! |---|---|
//! | the topic, its configs and replicas, and the user | `metadata.rs`, `cleanup_configs.rs`, `reassignments.rs` |
//! | a partition's records and producers | `log/`, `lookups.rs`, `timestamps.rs` |
//! | its last stable offset, for the shared rules | `last_stable.rs` |
//! | the share group | `share/` |
//! | log directories and the remote tier | `storage.rs` |
//! | the transactional ID | `transactions.rs` |
//! | the group and its offsets | `group.rs`, `deletions.rs` |
//! | the members of a group that has several | `consumers/` |
//! | the success of each kind of traffic | `traffic.rs` |
//!
//! Each model allows both outcomes of an indeterminate request (`register.rs`). No model knows of
//! restarts or elections, so none of them may change what a lane has observed. A model reports
//! every broken rule, and every case that a rule cannot decide (`exemptions.rs`). `excuses.rs` then
//! looks for a permission, `contexts.rs` completes the signature,
//! and `conclusion.rs` accounts for the records and the missing evidence.

mod broken;
pub(crate) mod check;
mod cleanup_configs;
mod conclusion;
mod conditions;
mod consumers;
mod contexts;
mod deletions;
mod excuses;
mod exemptions;
mod former_checks;
mod group;
mod inheritance;
mod judgment;
mod lane;
mod last_stable;
mod late;
mod log;
mod lookups;
mod metadata;
mod reassignments;
mod register;
mod rule;
mod share;
mod signature;
mod storage;
#[cfg(test)]
mod tests;
mod timestamps;
mod traffic;
mod transactions;

use std::collections::BTreeMap;

use history::internal::lane::LaneValue;
use history::{At, History};

use crate::model::decisions::Decisions;
use crate::model::permissions::{Outages, Permissions};
use crate::model::replicas::{ReplicatedLog, replicated_logs};
use crate::verdict::Example;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::lane_report::LaneReport;
pub(crate) use broken::Fate;
use conditions::Conditions;
use judgment::Judgment;
pub(crate) use judgment::{LostRecord, Site};
pub use signature::LaneSignature;

/// Checks each lane of a history, in the order of their names.
fn with_judgments(
    history: &History,
    logs: &[ReplicatedLog<'_>],
    permissions: &Permissions<'_>,
    mut visit: impl FnMut(Judgment<'_>),
) {
    let mut lanes: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for event in &history.lanes {
        lanes.entry(&event.value.lane).or_default().push(event);
    }
    if lanes.is_empty() {
        return;
    }
    let outages = &Outages::new(history, logs, permissions);
    let conditions = Conditions { history, permissions, outages, withheld: &[] };
    for (name, events) in lanes {
        let mut judgment = inheritance::judge(name, &events, conditions);
        excuses::add_tolerated(&mut judgment, &events, conditions);
        visit(judgment);
    }
}

/// Returns every failure of the lanes, of which a verdict has only the first with each signature.
pub(crate) fn failures(history: &History) -> Vec<(AnomalyKind, Example, Site)> {
    let mut all = Vec::new();
    let logs = replicated_logs(history, &Decisions::new(history));
    with_judgments(history, &logs, &Permissions::new(history, &logs), |lane| {
        all.extend(lane.failures().map(|(failure, site)| {
            (failure.signature.rule.anomaly(), failure.example(lane.name), site)
        }));
    });
    all
}

/// Gives `test` a function that checks the events of one lane under the faults of `history`.
pub fn with_lane_checker<T>(
    history: &History,
    test: impl FnOnce(&dyn Fn(&[At<LaneValue>]) -> LaneReport) -> T,
) -> T {
    let logs = &replicated_logs(history, &Decisions::new(history));
    let permissions = &Permissions::new(history, logs);
    let outages = &Outages::new(history, logs, permissions);
    test(&|events| {
        let name = events.first().map_or("", |it| &it.value.lane);
        let conditions = Conditions { history, permissions, outages, withheld: &[] };
        let events: Vec<_> = events.iter().collect();
        let judgment = inheritance::judge(name, &events, conditions);
        judgment.result().into_report(&judgment)
    })
}
