//! The command lines of `highwater replay` and `highwater shrink`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};

use super::{InputArgs, TestArgs};

/// Trigger for replayed faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum By {
    /// Inject each fault when the partition reaches the recorded state
    Condition,
    /// Inject each fault at its original time
    Time,
    /// Derive a hypothetical scenario from the diagnosis and the broker logs
    Diagnosis,
}

/// Arguments shared by `replay` and `shrink`.
#[derive(Debug, Args)]
pub(crate) struct IncidentArgs {
    #[command(flatten)]
    pub(crate) input: InputArgs,
    /// Anomaly to reproduce (repeatable), or one cause that `explain` found.
    ///
    /// Defaults to any anomaly of the input for `replay`, and to the primary one for `shrink`.
    #[arg(long, value_name = "ANOMALY")]
    pub(crate) anomaly: Vec<String>,
    /// Number of concurrent runs.
    ///
    /// Defaults to one per CPU for `replay` and 2.5 for `shrink`, or one per four CPUs for Kafka.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) jobs: Option<u16>,
    #[command(flatten)]
    pub(crate) test: TestArgs,
}

/// Arguments of `replay`.
#[derive(Debug, Args)]
pub(crate) struct ReplayArgs {
    /// Number of attempts.
    #[arg(long, default_value_t = 5, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) attempts: u16,
    /// Stop as soon as the anomaly is reproduced.
    #[arg(long, alias = "until-back")]
    pub(crate) until_reproduced: bool,
    /// Trigger for replayed faults.
    ///
    /// Defaults to condition if the history has replica state samples, to diagnosis if it has
    /// neither a plan nor faults, and to time otherwise.
    #[arg(long, value_enum)]
    pub(crate) by: Option<By>,
    #[command(flatten)]
    pub(crate) incident: IncidentArgs,
}

/// Arguments of `shrink`.
#[derive(Debug, Args)]
pub(crate) struct ShrinkArgs {
    /// Attempts per candidate scenario.
    #[arg(long, default_value_t = 4, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) attempts: u16,
    /// Attempts that confirm the result.
    #[arg(long, default_value_t = 10, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) confirm: u16,
    /// Minimum fraction of attempts that must reproduce the anomaly.
    #[arg(long, alias = "share", default_value_t = 0.5, value_name = "0..1")]
    pub(crate) min_rate: f64,
    /// Time budget for the whole search, including the confirmation.
    #[arg(long, default_value = "30m", value_name = "TIME", value_parser = rig::plan::syntax::durations::duration)]
    pub(crate) budget: Duration,
    /// Stop reducing a scenario once it has at most this many steps.
    #[arg(long, value_name = "N")]
    pub(crate) max_steps: Option<u16>,
    /// Output file for the minimized scenario.
    ///
    /// Defaults to scenario.toml, or if that exists, to scenario-2.toml and so on.
    #[arg(long, short = 'o', value_name = "FILE")]
    pub(crate) scenario: Option<PathBuf>,
    /// Output file for the same steps as a test that fails until the bug is fixed.
    ///
    /// Defaults to regression.toml beside the attempts in the results directory.
    #[arg(long, value_name = "FILE")]
    pub(crate) regression_test: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) incident: IncidentArgs,
}
