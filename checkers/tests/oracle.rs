//! Property tests against a model log that knows which acknowledged records it lost.
//!
//! `ORACLE_CASES=1000000 cargo test --release --test oracle` runs more cases.

mod model_log;

use checkers::{Validity, Verdict};
use model_log::{Case, generate};
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

const DEFAULT_CASES: u64 = 3_000;

/// Checks the first `length` lines of a case, and returns the verdict or the violated property.
fn check(case: &Case, length: usize) -> Result<Verdict, String> {
    let text = case.lines[..length].concat();
    let verdict = checkers::check(text.as_bytes()).map_err(|error| error.to_string())?;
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

#[test]
#[allow(clippy::disallowed_methods, reason = "the environment only sets the number of cases")]
fn verdict_agrees_with_the_model_log() {
    let cases = std::env::var("ORACLE_CASES").map_or(DEFAULT_CASES, |n| n.parse().unwrap());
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
