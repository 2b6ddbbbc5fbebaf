//! Tries violations of every workload with every fault, at each time and place at which the fault
//! cannot explain them.
//!
//! By default, a violation is planted in one history, and all faults are inserted together. With
//! `HIGHWATER_MUTATION_SEEDS`, it is planted in all, and each fault is also inserted alone.

use std::collections::BTreeSet;

use libtest_mimic::{Failed, Trial};

use crate::faults::{FAULTS, Placement};
use crate::trace::Trace;
use crate::{
    Expected, RECORDINGS, Recording, VIOLATIONS, hiding_faults, mutants_of, requested_seeds, source,
};

struct Workload {
    name: &'static str,
    /// Its entry in `workloads/src/registry.rs`.
    path: &'static str,
    /// The events that its violations must change.
    events: &'static [&'static str],
    /// The violations that no fault can explain.
    strict: &'static [&'static str],
    /// Those that can follow if all replicas lose data.
    after_loss: &'static [&'static str],
}

/// Every run has it, so the registry does not list it.
pub(crate) const QUEUE: &str = "queue";

const WORKLOADS: &[Workload] = &[
    Workload {
        name: QUEUE,
        path: QUEUE,
        events: &["send", "poll", "committed"],
        strict: &[
            "record-never-returned",
            "tail-truncated",
            "record-appended-again",
            "failed-send-read",
            "commit-rolled-back",
        ],
        after_loss: &["skip-between-polls"],
    },
    Workload {
        name: "log",
        path: "presets::LOG",
        events: &["extra"],
        strict: &["log-record-lost", "log-record-appended-again"],
        after_loss: &["latest-offset-too-low"],
    },
    Workload {
        name: "groups",
        path: "presets::GROUPS",
        events: &["member", "observation"],
        strict: &["assignment-changed"],
        after_loss: &["fenced-commit-accepted", "member-offset-lost"],
    },
    Workload {
        name: "admin",
        path: "presets::ADMIN",
        events: &["observation"],
        strict: &["topic-config-changed", "credential-changed"],
        after_loss: &[],
    },
    Workload {
        name: "conformance",
        path: "conformance::workload::ConformanceChecks",
        events: &["conformance"],
        strict: &["conformance-mismatch-confirmed"],
        after_loss: &[],
    },
    Workload {
        name: "restart",
        path: "restart::workload::Restart",
        events: &["conformance"],
        strict: &["state-differs-after-restart"],
        after_loss: &[],
    },
    Workload {
        name: "txn",
        path: "transactions::txn::Txn",
        events: &["txn", "poll"],
        strict: &["aborted-transaction-visible", "committed-transaction-invisible"],
        after_loss: &[],
    },
    Workload {
        name: "eos",
        path: "transactions::eos::Eos",
        events: &["txn-offsets"],
        strict: &["input-processed-twice", "input-without-output"],
        after_loss: &[],
    },
    Workload {
        name: "lanes",
        path: "lanes::GeneratedLanes",
        events: &["lane"],
        strict: &[
            "lane-record-altered",
            "lane-record-appended-again",
            "lane-record-above-high-watermark",
            "lane-fetch-high-watermark-below-list-offsets",
            "lane-lookup-beyond-log-end",
            "lane-final-read-stalls",
        ],
        after_loss: &[
            "lane-tail-lost",
            "lane-record-missing",
            "lane-record-missing-with-short-retention",
            "lane-earliest-offset-past-retained-record",
            "lane-aborted-record-read",
            "lane-lso-passes-open-transaction",
            "lane-offset-commit-lost",
            "lane-offset-commit-reverted",
        ],
    },
    Workload {
        name: "mix",
        path: "lanes::Mix",
        events: &["lane"],
        strict: &["lane-record-altered", "lane-record-above-high-watermark"],
        after_loss: &["lane-tail-lost", "lane-aborted-record-read"],
    },
    Workload {
        name: "share",
        path: "lanes::Share",
        events: &["lane"],
        strict: &[],
        after_loss: &["share-records-never-delivered", "share-record-delivered-again"],
    },
];

/// The workloads whose expected responses hold only on a healthy cluster. During a fault, a mismatch
/// makes the verdict unknown.
const NEED_HEALTH: [&str; 2] = ["conformance", "restart"];

pub(crate) fn trials() -> Vec<Trial> {
    let mut trials = vec![Trial::test("every_workload_has_a_history_and_a_violation", check_table)];
    for workload in WORKLOADS {
        for violation in workload.strict.iter().chain(workload.after_loss) {
            let name = format!("workload/{}/{violation}", workload.name);
            trials.push(Trial::test(name, move || workload.check(violation)));
        }
    }
    trials
}

/// Reads the registry as text, because this crate must not depend on the workloads.
fn check_table() -> Result<(), Failed> {
    let registry = source("workloads/src/registry.rs");
    let paths =
        registry.lines().filter_map(|it| it.strip_prefix("    &crate::")?.strip_suffix(','));
    let registered: BTreeSet<&str> = paths.chain([QUEUE]).collect();
    let covered = WORKLOADS.iter().filter(|it| {
        it.strict.len() + it.after_loss.len() > 0
            && RECORDINGS.iter().any(|recording| recording.has(it.name))
    });
    let covered: BTreeSet<&str> = covered.map(|it| it.path).collect();
    if covered == registered {
        return Ok(());
    }
    let differences = &covered ^ &registered;
    Err(format!("{differences:?} must be registered, run by record.sh and in WORKLOADS").into())
}

impl Workload {
    fn check(&self, name: &str) -> Result<(), Failed> {
        let mut violations = VIOLATIONS.iter().copied().flatten();
        let &(_, expected, mutate) =
            violations.find(|it| it.0 == name).ok_or("no such violation")?;
        // With a retention of seconds, a clock fault can explain a missing record.
        let is_suitable = |it: &&Recording| it.has(self.name) && it.trace.retains_all().is_some();
        let recordings: Vec<_> = RECORDINGS.iter().filter(is_suitable).collect();
        let mut failures = Vec::new();
        for seed in 0..requested_seeds().unwrap_or(1) {
            for (label, trace) in mutants_of(recordings.clone(), name, mutate, seed, 1)? {
                if recordings.iter().any(|it| it.trace.shares_all(&trace, self.events)) {
                    return Err(format!("{label} changes none of {:?}", self.events).into());
                }
                failures.extend(self.check_mutant(name, &label, &trace, expected)?);
            }
        }
        if failures.is_empty() {
            return Ok(());
        }
        Err(format!("expected {expected:?}\n{}", failures.join("\n")).into())
    }

    fn check_mutant(
        &self,
        name: &str,
        label: &str,
        trace: &Trace,
        expected: Expected,
    ) -> Result<Vec<String>, Failed> {
        let verdict = trace.verdict()?;
        if !expected.is_met(&verdict) {
            return Ok(vec![crate::failure(label, trace, &verdict)]);
        }
        let (site, mut failures) = (expected.site(trace, &verdict), Vec::new());
        let trace = &Placement::make_room(trace);
        for placement in Placement::UNRELATED {
            let is_active = matches!(placement, Placement::Beside | Placement::OneBroker);
            let expected = match expected {
                Expected::Invalid(anomaly) if is_active && NEED_HEALTH.contains(&self.name) => {
                    Expected::Either(anomaly, "fault was not healed")
                }
                _ => expected,
            };
            let mut faults = FAULTS.clone();
            if placement == Placement::Beside && self.after_loss.contains(&name) {
                faults.retain(|fault| !fault.loses_data());
            }
            // Among the others, a crash ends the damage that a failing disk may have left.
            let alone = faults.chunks(1).filter(|_| requested_seeds().is_some());
            for faults in [faults.as_slice()].into_iter().chain(alone) {
                failures.extend(hiding_faults(label, trace, expected, (placement, &site), faults)?);
            }
        }
        Ok(failures)
    }
}
