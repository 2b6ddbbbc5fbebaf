//! Determines the causes of a verdict's violations from the history. A diagnosis never changes the
//! verdict.
//!
//! | purpose | file |
//! |---|---|
//! | lost records to ranges | `losses.rs` |
//! | evidence about one loss | `case.rs`, `failover.rs`, `probes.rs`, `broker_logs.rs`, `faults.rs` |
//! | causes of a loss | `loss_causes.rs`, `acks_one.rs` |
//! | causes of other anomalies | `patterns.rs`, `divergence.rs`, `transactions.rs` |
//! | causes that the nodes' logs show | `logged_causes.rs` |
//! | ids for known issues | `signatures.rs` |

mod acks_one;
pub mod anomaly_order;
mod broker_logs;
mod case;
mod client;
mod divergence;
mod failover;
mod faults;
mod finding;
#[cfg(test)]
#[allow(dead_code, reason = "the tests of the reports use it too")]
mod fixture;
pub mod history_lines;
mod logged_causes;
mod loss_causes;
mod losses;
mod patterns;
mod probes;
mod record;
mod signatures;
#[cfg(test)]
mod tests;
pub mod transaction_log;
#[cfg(test)]
mod transaction_tests;
mod transactions;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::{Example, Validity, Verdict};
use history::History;

use anomaly_order::rank;
pub use broker_logs::events_of;
use case::Case;
use failover::Replication;
pub use faults::{Fault, faults};
use finding::Conclusion;
pub use finding::{Basis, Diagnosis, node_list, offset_range};
use history_lines::{by_line, source_of};
use losses::Loss;
use patterns::Symptom;
pub use probes::probes_of;
pub use record::record_fate;
pub use signatures::violations;

/// Anomalies that follow from a loss if they involve its offsets.
const CONSEQUENCES: &[&str] = &[
    "ack-under-replicated",
    "hw-violation",
    "inconsistent-offsets",
    "int-nonmonotonic-poll",
    "int-nonmonotonic-send",
    "int-poll-skip",
    "isr-invalid",
    "nonmonotonic-poll",
    "nonmonotonic-send",
    "poll-skip",
    "producer-reorder",
    "read-uncommitted-hw",
    "realtime-order",
];

/// Returns one diagnosis for each lost range and for each other cause. Losses come first, starting
/// with the cause that lost the most writes.
pub fn diagnose(history: &History, verdict: &Verdict) -> Vec<Diagnosis> {
    let faults = faults(history);
    let mut found = diagnose_losses(history, verdict, &faults);
    add_other_anomalies(history, verdict, &faults, &mut found);
    add_broker_findings(history, verdict, &mut found);
    for diagnosis in &mut found {
        if let Some(name) = &verdict.client {
            client::qualify(diagnosis, name);
        }
        diagnosis.events.sort_unstable();
        diagnosis.events.dedup();
        let source = |index: &u64| {
            source_of(history, *index).unwrap_or_else(|| format!("line {}", index + 1))
        };
        diagnosis.sources = diagnosis.events.iter().map(source).collect();
    }
    found
}

fn diagnose_losses(history: &History, verdict: &Verdict, faults: &[&Fault]) -> Vec<Diagnosis> {
    let losses = losses::losses(history, verdict);
    let cases = losses.iter().map(|loss| Case::new(history, faults, loss));
    let mut found: Vec<_> = cases.map(|case| of_loss(&case)).collect();
    let mut totals: BTreeMap<String, u64> = BTreeMap::new();
    for diagnosis in &found {
        *totals.entry(diagnosis.cause.clone()).or_default() += diagnosis.lost_writes;
    }
    found.sort_by_cached_key(|it| {
        (Reverse(totals[&it.cause]), it.cause.clone(), Reverse(it.lost_writes))
    });
    found
}

fn of_loss(case: &Case) -> Diagnosis {
    let Case { history, loss, failover, .. } = case;
    let id = |value| history.source.id(value).into_owned();
    Diagnosis {
        offsets: loss.offsets,
        lost_writes: if loss.anomaly == "lost-write" { loss.count } else { 0 },
        ids: Some((id(loss.values.0), id(loss.values.1))),
        acknowledged_ns: Some((loss.first_acked_ns, loss.last_acked_ns)),
        old_leader: failover.old_leader.clone(),
        new_leader: failover.new_leader.clone(),
        ..loss_causes::conclude(case).into_diagnosis(loss.anomaly, Some(loss.partition))
    }
}

/// Returns true if `example` of `anomaly` is explained by the loss in `diagnosis`.
fn explains(diagnosis: &Diagnosis, anomaly: &str, example: &Example) -> bool {
    if diagnosis.ids.is_none() || diagnosis.partition != example.key {
        return false;
    }
    let involved = example.offsets.iter().min().zip(example.offsets.iter().max());
    let overlaps = involved
        .zip(diagnosis.offsets)
        .is_some_and(|((low, high), (first, last))| *low <= last && first <= *high);
    let is_bad_election =
        diagnosis.cause.starts_with("elr.") || diagnosis.cause.contains("election");
    match anomaly {
        "lost-write" => diagnosis.lost_writes > 0,
        "wrong-leader" => is_bad_election,
        // Report these anomalies separately: acks=1 permits the loss, but does not explain a
        // violated replication invariant.
        "ack-under-replicated" | "hw-violation" | "isr-invalid" | "truncation-below-hw"
            if diagnosis.cause.starts_with("acks-1") =>
        {
            false
        }
        // A truncation removes every offset from its target on.
        "truncation-below-hw" => {
            involved.zip(diagnosis.offsets).is_some_and(|((target, _), (_, last))| *target <= last)
        }
        // A consumer that has read the last lost record is positioned just past it.
        "false-out-of-range" => involved
            .zip(diagnosis.offsets)
            .is_some_and(|((position, _), (first, last))| (first..=last + 1).contains(position)),
        _ => overlaps && CONSEQUENCES.contains(&anomaly),
    }
}

fn add_other_anomalies(
    history: &History,
    verdict: &Verdict,
    faults: &[&Fault],
    found: &mut Vec<Diagnosis>,
) {
    let mut violations: Vec<_> =
        verdict.anomalies.iter().filter(|(_, it)| it.valid == Validity::False).collect();
    violations.sort_by_key(|(name, anomaly)| rank(name, anomaly));
    for (name, anomaly) in violations {
        let mut causes = BTreeSet::new();
        for example in &anomaly.examples {
            if let Some(loss) = found.iter_mut().find(|it| explains(it, name, example)) {
                if loss.anomaly != *name {
                    loss.consequences.insert(name.clone(), anomaly.count);
                }
                continue;
            }
            let conclusion = Symptom { history, faults, example }.conclude(name);
            let conclusion = conclusion.unwrap_or_else(|| Conclusion::new("", Basis::Unknown, ""));
            let partition = example.key.as_deref().filter(|name| !name.is_empty());
            let mut diagnosis =
                conclusion.citing(example.ops.iter().copied()).into_diagnosis(name, partition);
            diagnosis.summary =
                format!("{} {}", by_line(&example.text), diagnosis.summary).trim_end().into();
            if diagnosis.cause.is_empty() {
                diagnosis.cause =
                    example.check.clone().unwrap_or_else(|| format!("{name}.unexplained"));
            }
            if causes.insert(diagnosis.cause.clone()) {
                found.push(diagnosis);
            }
        }
    }
}

/// Adds the findings that are based only on imported broker logs and segments. Truncations are
/// routine, so they are reported only if the verdict is unknown.
fn add_broker_findings(history: &History, verdict: &Verdict, found: &mut Vec<Diagnosis>) {
    use history::broker::BrokerChange::{Contents, Truncated};
    let notable = history
        .broker_events
        .iter()
        .filter(|it| matches!(it.value.change, Contents { .. } | Truncated { .. }));
    let partitions: BTreeSet<&str> =
        notable.filter_map(|it| it.value.partition.as_deref()).collect();
    let mut added: Vec<Diagnosis> = Vec::new();
    for partition in partitions {
        let events = events_of(history, partition);
        added.extend(divergence::diverged_segments(partition, &events));
        if verdict.valid == Validity::Unknown {
            let truncations = broker_logs::truncations(&events);
            added.extend(
                truncations.iter().map(|it| of_truncation(history, partition, &events, it)),
            );
        }
    }
    added.sort_by_cached_key(|it| (it.cause == "log.truncated", it.cause.clone()));
    found.append(&mut added);
}

fn of_truncation(
    history: &History,
    partition: &str,
    events: &[&broker_logs::Event],
    truncation: &broker_logs::Truncation,
) -> Diagnosis {
    let broker_logs::Truncation { event, offset, log_end, .. } = *truncation;
    let offsets = log_end.filter(|end| *end > offset).map(|end| (offset, end - 1));
    let loss = Loss { partition, offsets, ..Loss::default() };
    let failover = broker_logs::before_truncation(events, truncation).unwrap_or_default();
    let case = Case {
        history,
        faults: &[],
        loss: &loss,
        probes: Vec::new(),
        logged: events.to_vec(),
        failover,
    };
    let conclusion = loss_causes::unclean_election(&case).unwrap_or_else(|| {
        let action = case.failover.describe().unwrap_or_else(|| {
            format!("{} truncated its log to offset {offset}.", event.value.node)
        });
        let meaning = if case.failover.replication == Replication::Committed {
            "That is below its high watermark, so it discarded committed records."
        } else {
            "Any of the discarded records that were acknowledged, as with acks=1, are lost."
        };
        Conclusion::new("log.truncated", Basis::Observed, format!("{action} {meaning}"))
    });
    let conclusion = conclusion.citing(case.failover.events).citing([event.index]);
    Diagnosis {
        offsets,
        old_leader: case.failover.old_leader,
        new_leader: case.failover.new_leader,
        ..conclusion.into_diagnosis("truncation", Some(partition))
    }
}
