//! Tests the program and the library on files, without a cluster.
#![allow(clippy::expect_used, reason = "tests panic on failure")]

mod broker_files;
mod broker_logs;
mod counterexamples;
mod gate;
mod stored_runs;
