//! The last binary that `cargo test` runs. Lists the tests that earlier binaries skipped as
//! unsupported here or as long-running.
#![allow(
    dead_code,
    clippy::expect_used,
    clippy::print_stdout,
    reason = "prints the summary; only the other test binaries record skips"
)]

#[path = "../../crates/cluster/tests/needs/not_run.rs"]
mod all;

fn main() {
    // No tests run with `--list`, so there is nothing to report.
    if !std::env::args().any(|argument| argument == "--list") {
        all::NotRun::take().expect("the list of skipped tests").print();
    }
}
