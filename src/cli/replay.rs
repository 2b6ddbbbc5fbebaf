//! The command lines of `highwater replay` and `highwater shrink`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};

use super::OutputArgs;

/// Trigger for replayed faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum By {
    /// Inject each fault when the partition reaches the recorded state
    Condition,
    /// Inject each fault at its original time
    Time,
}

/// Arguments shared by `replay` and `shrink`.
#[derive(Debug, Args)]
pub(crate) struct AgainArgs {
    /// Run directory, NAME/TIMESTAMP, NAME or `latest`.
    ///
    /// NAME selects the latest run with that name.
    #[arg(default_value = "latest")]
    pub(crate) run: String,
    /// Anomaly to reproduce (repeatable).
    ///
    /// Defaults to any anomaly of the original run.
    #[arg(long, value_name = "ANOMALY")]
    pub(crate) anomaly: Vec<String>,
    /// Use another system: highwater, kafka or kafka:VERSION.
    #[arg(long, value_name = "NAME[:VERSION]")]
    pub(crate) system: Option<String>,
    /// Override a config on every node (repeatable).
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) system_config: Vec<String>,
    /// Number of concurrent runs.
    ///
    /// Defaults to one per CPU, or one per four CPUs for Kafka.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) jobs: Option<u16>,
    /// Results directory.
    #[arg(long, default_value = "results", value_name = "DIR")]
    pub(crate) results: PathBuf,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

/// Arguments of `replay`.
#[derive(Debug, Args)]
pub(crate) struct ReplayArgs {
    #[command(flatten)]
    pub(crate) again: AgainArgs,
    /// Number of attempts.
    #[arg(long, default_value_t = 5, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) attempts: u16,
    /// Stop as soon as the anomaly is reproduced.
    #[arg(long)]
    pub(crate) until_back: bool,
    /// Trigger for replayed faults.
    ///
    /// Defaults to condition if the history has replica state samples, and to time otherwise.
    #[arg(long, value_enum)]
    pub(crate) by: Option<By>,
}

/// Arguments of `shrink`.
#[derive(Debug, Args)]
pub(crate) struct ShrinkArgs {
    #[command(flatten)]
    pub(crate) again: AgainArgs,
    /// Attempts per candidate scenario.
    #[arg(long, default_value_t = 4, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) attempts: u16,
    /// Fraction of attempts that must reproduce the anomaly.
    #[arg(long, default_value_t = 0.5, value_name = "0..1")]
    pub(crate) share: f64,
    /// Time budget.
    #[arg(long, default_value = "30m", value_name = "TIME", value_parser = crate::plan::durations::duration)]
    pub(crate) budget: Duration,
    /// Output file for the minimized scenario.
    #[arg(long, short = 'o', default_value = "scenario.toml", value_name = "FILE")]
    pub(crate) scenario: PathBuf,
}
