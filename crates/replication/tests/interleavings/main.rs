//! Checks the production rules on a model of three brokers and one partition: exhaustively within
//! bounds, and on long random traces. The crate's README describes the model and its limits.
//!
//! A failure prints its steps and the state after each. A script in `saved/` is a regression test,
//! and starts from `Setup::DEFAULT`.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "tests fail by panicking")]

mod bounds;
mod cluster;
mod exhaustive;
mod invariants;
mod node;
mod random;
mod requests;
mod shared;
mod steps;
mod trace;

use std::fs;
use std::path::Path;

use cluster::Setup;
use trace::Trace;

/// Replays earlier failures.
#[test]
fn invariants_hold_in_saved_regression_cases() {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/interleavings/saved");
    let files: Vec<_> = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect();
    assert!(!files.is_empty());
    for file in files {
        let mut trace = Trace::of(Setup::DEFAULT, &[]);
        goldenscript::run(&mut trace, &file).unwrap();
        assert_eq!(trace.recover(), Ok(()), "{}", file.display());
    }
}
