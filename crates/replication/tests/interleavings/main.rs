//! Property tests over random interleavings of fetches, elections, crashes and ISR changes, with
//! lost and delayed responses. After healing, the replicas must converge.
//!
//! A failure prints the minimized steps and the state after each. Save that output in `saved/` to
//! make it a regression test.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "tests fail by panicking")]

mod cluster;
mod steps;

use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use proptest::strategy::{Strategy as _, ValueTree as _};
use proptest::test_runner::{Config, RngAlgorithm, TestCaseError, TestError, TestRng, TestRunner};

use cluster::Cluster;
use steps::{Step, Trace, format_script, step, words_of};

fn run(steps: &[Step]) -> Cluster {
    let mut cluster = Cluster::new();
    for step in steps {
        step.play(&mut cluster);
    }
    cluster.heal();
    cluster
}

#[test]
fn acknowledged_records_survive_and_committed_records_never_change() {
    let config = Config { failure_persistence: None, ..Config::default() };
    let steps = proptest::collection::vec(step(), 20..250);
    let outcome = TestRunner::new(config).run(&steps, |steps| {
        catch_unwind(AssertUnwindSafe(|| run(&steps)))
            .map(drop)
            .map_err(|panic| TestCaseError::fail(words_of(&*panic)))
    });
    match outcome {
        Ok(()) => {}
        Err(TestError::Fail(reason, steps)) => panic!("{reason}\n\n{}", format_script(&steps)),
        Err(TestError::Abort(reason)) => panic!("{reason}"),
    }
}

/// Replays earlier failures.
#[test]
fn invariants_hold_in_saved_regression_cases() {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/interleavings/saved");
    let files: Vec<_> = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect();
    assert!(!files.is_empty());
    for file in files {
        let mut trace = Trace::new();
        goldenscript::run(&mut trace, &file).unwrap();
        assert_eq!(trace.broken, None, "{}", file.display());
    }
}

/// Guards against the property passing vacuously.
#[test]
fn random_steps_cover_elections_truncations_and_isr_expansions() {
    let rng = TestRng::from_seed(RngAlgorithm::ChaCha, &[7; 32]);
    let mut runner = TestRunner::new_with_rng(Config::default(), rng);
    let (mut elections, mut cuts, mut expansions, mut acked) = (0, 0, 0, 0);
    for _ in 0..60 {
        let steps =
            proptest::collection::vec(step(), 200..250).new_tree(&mut runner).unwrap().current();
        let cluster = run(&steps);
        elections += cluster.elections;
        cuts += cluster.cuts;
        expansions += cluster.expansions;
        acked += cluster.acked.len();
    }
    assert!(elections > 100, "{elections} elections");
    assert!(cuts > 20, "{cuts} truncations");
    assert!(expansions > 50, "{expansions} expansions");
    assert!(acked > 200, "{acked} acknowledged");
}
