//! The models of lanes. A lane has its own topic, group, transactional ID and user, and waits for
//! one request at a time, so it is checked alone and in one pass.
//!
//! | subject | file |
//! |---|---|
//! | the topic, its configs, replicas and storage, and the user | `topic/` |
//! | a partition's records, producers, lookups and last stable offset | `log/` |
//! | the transactional ID | `transactions.rs` |
//! | the group, its offsets and its members | `groups/` |
//! | the share group | `share/` |
//! | the success of each kind of traffic | `traffic.rs` |
//!
//! Each model allows both outcomes of an indeterminate request (`rules/register.rs`). No model knows
//! of restarts or elections, so none of them may change what a lane has observed. A model reports
//! every broken rule, and every case that a rule cannot decide (`rules/exemptions.rs`). `judge/`
//! then looks for a permission, and accounts for the records and the missing evidence.
//!
//! No model names a cause. The recognizers of the diagnosis get the evidence about each failure
//! (`evidence.rs`). If one matches, the failure has the signature of its cause. Otherwise
//! `judge/contexts.rs` completes the signature with a description of the lane.

mod evidence;
mod groups;
mod judge;
mod late;
mod log;
mod rules;
mod share;
#[cfg(test)]
mod tests;
mod topic;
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
pub use evidence::{LaneEvidence, LateRequest, LostRecord, OutageLength, Site};
pub(crate) use judge::check;
use judge::judgment::Judgment;
pub use judge::judgment::Recognize;
use judge::{excuses, inheritance};
pub use log::Removal;
pub use rules::broken::{Detail, Fate};
use rules::conditions::Conditions;
pub use rules::rule::Rule;
pub use rules::signature::LaneSignature;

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
pub fn failures(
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
