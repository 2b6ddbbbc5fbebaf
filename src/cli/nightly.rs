//! The command line of `highwater nightly`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};

use super::OutputArgs;
use super::size::size;

/// Arguments of `nightly`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct NightlyArgs {
    #[command(subcommand)]
    pub(crate) command: Option<NightlyCommand>,
    /// Suite file (default: the built-in suite).
    ///
    /// Create one with `highwater nightly init`.
    #[arg(value_name = "SUITE.toml")]
    pub(crate) suite: Option<PathBuf>,
    /// Time budget.
    #[arg(long, default_value = "6h", value_name = "TIME", value_parser = crate::plan::durations::duration)]
    pub(crate) budget: Duration,
    /// Maximum number of concurrent runs.
    ///
    /// Lowered under CPU pressure. A Kafka run counts as several. Defaults to 2.5 per CPU.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) jobs: Option<u16>,
    /// Seed of the first run, incremented for each later run.
    ///
    /// Defaults to a random seed, which is printed and recorded.
    #[arg(long, value_name = "N")]
    pub(crate) seed: Option<u64>,
    /// Override a config on every node in every run (repeatable).
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) system_config: Vec<String>,
    /// Disk quota for runs that did not pass.
    ///
    /// Shared by all nightlies. The oldest runs are evicted first.
    #[arg(long, default_value = "10GiB", value_name = "SIZE", value_parser = size)]
    pub(crate) keep: u64,
    /// Start a new nightly instead of resuming an unfinished one.
    #[arg(long)]
    pub(crate) new: bool,
    /// Print the planned runs, then exit.
    ///
    /// Shows the reason for each run and its estimated duration.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Store the results in DIR/nightly.
    #[arg(long, default_value = "results", value_name = "DIR")]
    pub(crate) results: PathBuf,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

/// Subcommands of `nightly`.
#[derive(Debug, Subcommand)]
pub(crate) enum NightlyCommand {
    /// Write a commented suite file to customize.
    Init {
        /// Output file.
        #[arg(default_value = "nightly.toml", value_name = "FILE")]
        file: PathBuf,
    },
}
