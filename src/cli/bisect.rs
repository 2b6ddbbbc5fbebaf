//! The command line of `highwater bisect`.

use std::path::PathBuf;

use clap::{ArgGroup, Args};

use super::OutputArgs;

/// Arguments of `bisect`.
#[derive(Debug, Args)]
#[command(group(
    ArgGroup::new("follow_up")
        .args(["baseline", "commits"])
        .multiple(true)
        .conflicts_with_all(["fix", "git", "confidence", "max_attempts"])
))]
pub(crate) struct BisectArgs {
    /// A finding of the nights, a failed run, or a scenario. A follow-up also takes a history.
    #[arg(value_name = "FINDING|RUN|SCENARIO")]
    pub(crate) subject: String,
    /// Builds or releases to search, oldest first, e.g. highwater@./old,highwater@./new.
    ///
    /// One end must have the defect, and the other not. Defaults to the Kafka releases up to the one
    /// that had it. A single build is only judged: the exit code is 1 if it has the defect.
    #[arg(long, value_delimiter = ',', value_name = "SYSTEMS")]
    pub(crate) systems: Vec<String>,
    /// Follow the failure up: find a short test, run it on this release, and search the commits.
    ///
    /// The last of --systems is the build that has failed.
    #[arg(long, value_name = "SYSTEM")]
    pub(crate) baseline: Option<String>,
    /// Follow the failure up, and search these commits of the checkout in --systems.
    ///
    /// With --baseline, the default is those since the tag of its version, or else the last 64.
    #[arg(long, value_name = "GOOD[..BAD]")]
    pub(crate) commits: Option<String>,
    /// Shell command that builds a commit, in a clone of the checkout.
    ///
    /// Defaults to `./gradlew clean jar` or `cargo build --release`, if the checkout is for one of those.
    #[arg(long, value_name = "COMMAND", requires = "follow_up")]
    pub(crate) build: Option<String>,
    /// Search for the fix: in the later Kafka releases or, with --git, in the later commits.
    #[arg(long)]
    pub(crate) fix: bool,
    /// Judge one build for `git bisect run`, with its exit codes.
    ///
    /// Exits with 0 for an old commit, 1 for a new one, 125 to skip it and 128 after an error.
    #[arg(long, requires = "systems")]
    pub(crate) git: bool,
    /// Required probability that no build that is called good has the defect.
    #[arg(long, default_value_t = 0.95, value_name = "0..1", value_parser = probability)]
    pub(crate) confidence: f64,
    /// Skip a build that this many attempts have not decided.
    #[arg(long, default_value_t = 100, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) max_attempts: u16,
    /// Number of concurrent attempts.
    ///
    /// Defaults to one per CPU, or one per four CPUs for Kafka.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) jobs: Option<u16>,
    /// Add an option to the JVM of each Kafka node (repeatable).
    #[arg(long, value_name = "OPTION", allow_hyphen_values = true)]
    pub(crate) jvm_option: Vec<String>,
    /// Results directory.
    #[arg(long, default_value = "results", value_name = "DIR")]
    pub(crate) results: PathBuf,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

fn probability(text: &str) -> Result<f64, &'static str> {
    let value = text.parse().ok().filter(|value| *value > 0.0 && *value < 1.0);
    value.ok_or("expected a number between 0 and 1, such as 0.95")
}
