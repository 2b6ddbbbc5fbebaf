//! Property tests against a model log that knows which acknowledged records it lost, and against a
//! model cluster that knows the outcome of every transaction.
//!
//! `ORACLE_CASES=1000000 cargo test --release --test models oracle` runs more cases.

use std::collections::BTreeMap;

use crate::model_log::{Case, generate};
use crate::model_txn::{Bug, Shape, Truth};
use checkers::Validity;
use checkers::Verdict;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

const DEFAULT_CASES: u64 = 3_000;

/// Checks the first `length` lines of a case, and returns the verdict or the violated property.
fn check(case: &Case, length: usize) -> Result<Verdict, String> {
    let text = case.lines[..length].concat();
    let verdict = diagnosis::judge(
        &history::History::read(text.as_bytes()).map_err(|error| error.to_string())?,
        &checkers::Options::default(),
    );
    let ledger = verdict.ledger.clone().ok_or("no ledger")?;
    let before_cut = |lines: &[usize]| lines.iter().filter(|line| **line < length).count() as u64;
    let lost = before_cut(&case.lost_at);
    let is_correct = before_cut(&case.damaged_at) == 0;
    let is_conclusive = case.is_conclusive && length == case.lines.len();
    let states = ledger.read_back + ledger.removed + ledger.lost + ledger.unverified;
    let properties = [
        ("a loss is never VALID", lost == 0 || verdict.valid != Validity::True),
        ("a correct log is never INVALID", !is_correct || verdict.valid != Validity::False),
        ("every record has one state", states == before_cut(&case.acknowledged_at)),
        // Exempt cases in which an acknowledgement has no offset. A consumer may skip an offset
        // that was reused after a truncation, and the checker needs the offset to distinguish that
        // from a loss.
        ("only lost records count as lost", ledger.lost <= lost || case.lacks_an_offset),
        // Without these two, a checker that always returns UNKNOWN would pass.
        ("complete evidence proves every loss", !is_conclusive || ledger.lost == lost),
        (
            "complete evidence verifies a correct log",
            !(is_conclusive && is_correct) || ledger.unverified == 0,
        ),
    ];
    match properties.iter().find(|(_, holds)| !holds) {
        Some((property, _)) => Err(format!(
            "violated: {property}\n{text}{lost} lost; {ledger:?}\n{:?}\n{:?}",
            verdict.anomalies,
            verdict.reasons()
        )),
        None => Ok(verdict),
    }
}

#[allow(clippy::disallowed_methods, reason = "the environment only sets the number of cases")]
#[allow(clippy::unwrap_used, reason = "test helper")]
fn cases() -> u64 {
    std::env::var("ORACLE_CASES").map_or(DEFAULT_CASES, |n| n.parse().unwrap())
}

#[test]
fn verdict_agrees_with_the_model_log() {
    let cases = cases();
    let mut counts = [0; 3];
    for seed in 0..cases {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let case = generate(&mut rng);
        let all = case.lines.len();
        let length = if rng.random_bool(0.3) { rng.random_range(0..all) } else { all };
        let verdict = check(&case, length).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        counts[verdict.valid as usize] += 1;
    }
    println!("valid, unknown, invalid: {counts:?}");
    assert!(counts.iter().all(|count| *count >= cases / 10), "a verdict is too rare: {counts:?}");
}

/// Each bug, and the anomalies of which a complete history must show one.
const BUGS: [(Bug, &[&str]); 9] = [
    (Bug::CommitAborted, &["G1a"]),
    (Bug::AbortCommitted, &["lost-write"]),
    (Bug::WrongMarker, &["torn-txn"]),
    (Bug::DropMarker, &["hanging-txn"]),
    (Bug::NoFencing, &["zombie-write"]),
    (Bug::IgnoreLastStable, &["read-beyond-lso"]),
    (Bug::RewindLastStable, &["lso-regression"]),
    (Bug::LoseOffsets, &["duplicate-output", "offset-commit-lost"]),
    (Bug::KeepAbortedOffsets, &["missing-output"]),
];

/// Returns the property that the verdict of a complete history violates.
fn violated(shape: &Shape, truth: &Truth, verdict: &Verdict) -> Option<&'static str> {
    if truth.triggered_at.is_some() {
        let (_, expected) = BUGS.iter().find(|(bug, _)| Some(*bug) == shape.bug)?;
        let is_named = verdict.broken().any(|name| expected.contains(&name));
        return (!is_named).then_some("a bug is reported as its anomaly");
    }
    let has_evidence = truth.committed > 0 && (truth.transformed_any || !shape.transforms);
    if verdict.valid != if has_evidence { Validity::True } else { Validity::Unknown } {
        return Some("a correct cluster is VALID if it committed anything, and otherwise UNKNOWN");
    }
    let ledger = verdict.ledger.as_ref().and_then(|ledger| ledger.transactions).unwrap_or_default();
    let is_exact = ledger.committed == truth.committed
        && ledger.aborted == truth.aborted
        && ledger.indeterminate_committed == truth.indeterminate_committed
        && ledger.indeterminate_aborted == truth.indeterminate_aborted;
    (!is_exact).then_some("the ledger has the outcome of every transaction")
}

#[test]
fn verdict_agrees_with_the_transaction_model() {
    let mut triggered = BTreeMap::new();
    for seed in 0..cases() / 4 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let shape = Shape {
            seed,
            transactions: rng.random_range(1..16),
            partitions: 3,
            producers: rng.random_range(1..4),
            transforms: rng.random_bool(0.6),
            read_every: 3,
            trouble_every: 8,
            bug: BUGS.get(rng.random_range(0..BUGS.len() + 2)).map(|(bug, _)| *bug),
        };
        let (mut text, mut line_ends) = (Vec::new(), Vec::new());
        let truth = crate::model_txn::simulate(shape, &mut |event| {
            event.write_line(&mut text).unwrap();
            line_ends.push(text.len());
        });
        *triggered.entry(truth.triggered_at.and(shape.bug)).or_insert(0) += 1;
        let verdict = diagnosis::judge(
            &history::History::read(text.as_slice()).unwrap(),
            &checkers::Options::default(),
        );
        let context = |verdict: &Verdict| {
            let (history, reasons) = (String::from_utf8_lossy(&text), verdict.reasons());
            format!("{history}{shape:?}\n{truth:?}\n{:?}\n{reasons:?}", verdict.anomalies)
        };
        assert_eq!(violated(&shape, &truth, &verdict), None, "{}", context(&verdict));
        let last = rng.random_range(0..line_ends.len() - 1);
        let verdict = diagnosis::judge(
            &history::History::read(&text[..line_ends[last]]).unwrap(),
            &checkers::Options::default(),
        );
        let is_correct = truth.triggered_at.is_none_or(|index| index > last as u64);
        let impossible = if is_correct { Validity::False } else { Validity::True };
        assert_ne!(verdict.valid, impossible, "up to index {last}: {}", context(&verdict));
    }
    println!("{triggered:?}");
    assert_eq!(triggered.len(), BUGS.len() + 1, "a bug was never triggered: {triggered:?}");
}
