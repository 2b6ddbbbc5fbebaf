//! Diagnoses recorded failures whose cause is known, with all of their evidence and with less.
//!
//! `tests/causes/` has `NAME.jsonl.zst` for each row of [`TRUTH`]: the scenario of a seeded bug, a
//! run of Kafka with a defect or without a safety check, a run with unclean elections on a
//! starved host, or one whose log is emptied at a restart. `keep_partition.py` there has kept one partition of the long runs.
//! `HIGHWATER_RECORDINGS` names a directory of other histories, for the second test.

use std::collections::BTreeSet;
use std::env;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use history::History;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use crate::diagnosed_violations;
use crate::judge;
use crate::{Basis, Diagnosis, Violation, diagnose};

/// Each recording, with the cause of its first diagnosis and the node that broke the rule.
const TRUTH: &[(&str, &str, &str)] = &[
    ("r4-no-epoch-clause", "isr.joined-without-records", "n2"),
    ("r7-update-on-diverging", "follower.not-truncated", "n1"),
    ("r9-maximal-is-isr", "leader.did-not-wait", "n1"),
    ("r10-assume-success", "leader.hw-passed-member", "n1"),
    ("r19-no-min-isr", "leader.committed-below-min-isr", "n1"),
    ("r24-truncate-to-hw", "isr.member-lost-records", "n3"),
    ("r29-ignore-topic", "election.outside-isr", "n4"),
    ("r34-serve-to-log-end", "fetch.above-high-watermark", "n1"),
    ("r36-no-eligibility", "isr.joined-without-records", "n1"),
    ("kafka-duplicate-acked-at-once", "leader.did-not-wait", "n1"),
    ("kafka-elr-off-by-one", "elr.member-lacked-records", "n4"),
    ("kafka-forgotten-expansion", "leader.forgot-expansion", "n2"),
    ("kafka-hw-skips-silent-follower", "leader.hw-passed-member", "n2"),
    ("kafka-hw-trusts-pending-shrink", "leader.hw-passed-member", "n2"),
    ("kafka-joins-isr-before-epoch-start", "isr.joined-without-records", "n2"),
    ("kafka-last-leader-beats-elr", "election.outside-isr", "n4"),
    ("kafka-unclean-shutdown-ignored", "elr.crashed-member-kept", "n4"),
    ("kafka-moved-away-and-back", "elr.reassigned-replica-elected", ""),
    ("kafka-moved-log-erases-elr", "elr.erased-by-log-dir-move", "n4"),
    ("unclean-without-decisions", "unclean-election", ""),
    ("unclean-with-an-older-copy", "unclean-election", ""),
    ("unclean-with-an-older-copy-on-disk", "unclean-election", ""),
    ("emptied-before-any-sample", "isr.member-lost-records", "n1"),
];

fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/causes")
}

fn histories(directory: &Path) -> BTreeSet<PathBuf> {
    let paths = fs::read_dir(directory).unwrap().map(|it| it.unwrap().path());
    paths.filter(|it| it.to_string_lossy().contains(".jsonl")).collect()
}

fn read(path: &Path) -> History {
    History::read(File::open(path).unwrap()).unwrap()
}

fn diagnoses(history: &History) -> Vec<Diagnosis> {
    diagnose(history, &judge(history, &checkers::Detail::FindingsOnly.into()))
}

#[test]
fn first_diagnosis_names_the_broken_rule_and_its_node() {
    for (name, cause, node) in TRUTH {
        let first = diagnoses(&read(&directory().join(format!("{name}.jsonl.zst")))).remove(0);
        assert_eq!(
            (&*first.cause, first.broken_by.as_deref().unwrap_or_default()),
            (*cause, *node),
            "{name}: {}",
            first.summary
        );
    }
    assert_eq!(histories(&directory()).len(), TRUTH.len());
}

#[test]
fn erased_elr_is_blamed_on_a_move_only_during_one() {
    let mut history = read(&directory().join("kafka-moved-log-erases-elr.jsonl.zst"));
    history.nemesis.retain(|it| it.function != "move-log-dir");
    assert_eq!(diagnoses(&history)[0].cause, "decisions.elr-retained");
}

#[test]
fn expansion_is_forgotten_only_by_a_leader_whose_metadata_lagged() {
    let mut history = read(&directory().join("kafka-forgotten-expansion.jsonl.zst"));
    // The controller removed broker 3 at 16.35 s, and added it at 23.06 s.
    let outside = 16_350_000_000..23_000_000_000;
    for probe in history.probes.iter_mut().filter(|it| outside.contains(&it.asked_ns)) {
        probe.state.isr.retain(|id| *id != 3);
    }
    assert_eq!(diagnoses(&history)[0].cause, "isr.member-lacked-records");
}

#[test]
fn every_violation_after_unclean_elections_has_that_cause() {
    for (name, ..) in TRUTH.iter().filter(|it| it.1 == "unclean-election") {
        let history = read(&directory().join(format!("{name}.jsonl.zst")));
        let all = diagnosed_violations(
            &history,
            &judge(&history, &checkers::Detail::FindingsOnly.into()),
            |_, _| None,
        );
        let has_cause = |it: &Violation| it.cause.as_deref() == Some("unclean-election");
        assert!(all.iter().all(has_cause), "{name}: {all:#?}");
    }
    let all = diagnoses(&read(&directory().join("unclean-without-decisions.jsonl.zst")));
    assert!(all.iter().any(|it| it.consequences.contains_key("duplicate")));
}

fn overlap<T: Ord>(one: Option<(T, T)>, other: Option<(T, T)>) -> bool {
    one.zip(other).is_some_and(|(a, b)| a.0 <= b.1 && b.0 <= a.1)
}

/// Returns the diagnosis with all evidence that `weak` contradicts. Other anomalies than lost
/// writes change with the probes, so any diagnosis of the run may stand for those.
fn contradicted<'a>(weak: &Diagnosis, all: &'a [Diagnosis]) -> Option<&'a Diagnosis> {
    let cause = weak.known_cause().filter(|_| weak.basis != Basis::Unknown)?;
    let agrees = |it: &Diagnosis| it.is_within(cause);
    if weak.lost_writes == 0 {
        return all.first().filter(|_| !all.iter().any(agrees));
    }
    all.iter().find(|it| {
        it.partition == weak.partition
            && overlap(it.offsets, weak.offsets)
            && overlap(it.acknowledged_ns, weak.acknowledged_ns)
            && !agrees(it)
    })
}

#[test]
#[allow(clippy::disallowed_methods, reason = "the environment only selects the sample")]
fn less_evidence_gives_the_same_cause_an_ancestor_or_none() {
    let seed = env::var("HIGHWATER_TEST_SEED").map_or(1, |it| it.parse().unwrap());
    let directory = env::var_os("HIGHWATER_RECORDINGS").map_or_else(directory, PathBuf::from);
    let (mut compared, mut wrong) = (0, Vec::new());
    for path in histories(&directory) {
        let mut history = read(&path);
        let (all, probes) = (diagnoses(&history), history.probes.clone());
        let decisions = history.decisions.clone();
        for (has_decisions, share) in
            [(false, 1.0), (false, 0.5), (false, 0.1), (true, 0.5), (true, 0.1)]
        {
            let mut random = ChaCha8Rng::seed_from_u64(seed);
            history.probes = probes.iter().filter(|_| random.random_bool(share)).cloned().collect();
            history.decisions = if has_decisions { decisions.clone() } else { Vec::new() };
            for weak in diagnoses(&history) {
                compared += usize::from(weak.basis != Basis::Unknown);
                wrong.extend(contradicted(&weak, &all).map(|it| {
                    let (path, extent) = (path.display(), weak.extent());
                    format!(
                        "{path}, decisions: {has_decisions}, {share} of the probes: {extent} has {} \
                         instead of {}: {}",
                        weak.cause, it.cause, weak.summary
                    )
                }));
            }
        }
    }
    println!("{compared} diagnoses were compared");
    assert!(compared > 0 && wrong.is_empty(), "HIGHWATER_TEST_SEED={seed}: {wrong:#?}");
}
