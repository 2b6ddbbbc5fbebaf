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
//! looks for a permission, and `conclusion.rs` accounts for the records and the missing evidence.
//!
//! No model names a cause. `observations.rs` exports the evidence about each failure
//! (`evidence.rs`) to the recognizers of the diagnosis. If one matches, the failure has the
//! signature of its cause. Otherwise `contexts.rs` completes the signature with a description of
//! the lane.

mod broken;
pub(crate) mod check;
mod cleanup_configs;
mod conclusion;
mod conditions;
mod consumers;
mod contexts;
mod deletions;
mod evidence;
mod excuses;
mod exemptions;
mod group;
mod inheritance;
mod judgment;
mod lane;
mod last_stable;
mod late;
mod log;
mod lookups;
mod metadata;
mod observations;
mod preset_checks;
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

use history::lane::LaneValue;
use history::{At, History};

use crate::model::decisions::Decisions;
use crate::model::permissions::{Outages, Permissions};
use crate::model::replicas::{ReplicatedLog, replicated_logs};
use crate::verdict::Example;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::lane_report::LaneReport;
pub(crate) use broken::{Detail, Fate};
use conditions::Conditions;
pub(crate) use evidence::{LaneEvidence, LateRequest, LostRecord, OutageLength, Site};
use judgment::Judgment;
pub(crate) use judgment::Recognize;
pub(crate) use log::Removal;
pub(crate) use rule::Rule;
pub use signature::LaneSignature;

/// Checks each lane of a history, in the order of their names.
fn with_judgments(
    history: &History,
    logs: &[ReplicatedLog<'_>],
    permissions: &Permissions<'_>,
    recognize: Recognize,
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
        judgment.recognize(history, recognize);
        excuses::add_tolerated(&mut judgment, &events, conditions);
        visit(judgment);
    }
}

/// Returns every failure of the lanes, of which a verdict has only the first with each signature.
pub(crate) fn failures(
    history: &History,
    recognize: Recognize,
) -> Vec<(AnomalyKind, Example, Site, LaneEvidence)> {
    let mut all = Vec::new();
    let decisions = &Decisions::new(history);
    let logs = replicated_logs(history, decisions);
    with_judgments(
        history,
        &logs,
        &Permissions::new(history, decisions, &logs),
        recognize,
        |lane| {
            all.extend(lane.failures().map(|(failure, site, evidence)| {
                (
                    failure.signature.rule.anomaly(),
                    failure.example(lane.name),
                    site,
                    evidence.clone(),
                )
            }));
        },
    );
    all
}

/// Gives `test` a function that checks the events of one lane under the faults of `history`.
pub(crate) fn with_checker<T>(
    history: &History,
    recognize: Recognize,
    test: impl FnOnce(&dyn Fn(&[At<LaneValue>]) -> LaneReport) -> T,
) -> T {
    let decisions = &Decisions::new(history);
    let logs = &replicated_logs(history, decisions);
    let permissions = &Permissions::new(history, decisions, logs);
    let outages = &Outages::new(history, logs, permissions);
    test(&|events| {
        let name = events.first().map_or("", |it| &it.value.lane);
        let conditions = Conditions { history, permissions, outages, withheld: &[] };
        let events: Vec<_> = events.iter().collect();
        let mut judgment = inheritance::judge(name, &events, conditions);
        judgment.recognize(history, recognize);
        judgment.result().into_report(&judgment)
    })
}
