//! The command line of `highwater nightly`.

use std::path::PathBuf;
use std::time::Duration;

use campaign::Shard;
use clap::{Args, Subcommand};
use rig::plan::syntax::secrets;

use super::OutputArgs;
use super::findings::{FindingsArgs, NotifyArgs};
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
    /// Time budget. Runs that have not ended by then are stopped.
    #[arg(long, default_value = "6h", value_name = "TIME", value_parser = rig::plan::syntax::durations::duration)]
    pub(crate) budget: Duration,
    /// Maximum number of concurrent runs.
    ///
    /// Lowered under CPU pressure. A Kafka run counts as several. Defaults to 2.5 per CPU.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) jobs: Option<u16>,
    /// Seed of the first run, incremented for each later run.
    ///
    /// Defaults to a random seed, which is printed and recorded. With --shard, defaults to the UTC
    /// date followed by six zeros.
    #[arg(long, value_name = "N")]
    pub(crate) seed: Option<u64>,
    /// Run part I of N of the test cases and seeds.
    ///
    /// Give all shards the same suite and --seed, then run `highwater nightly merge`. A shard is
    /// stored in DIR/nightly-shard-I-of-N.
    #[arg(long, value_name = "I/N")]
    pub(crate) shard: Option<Shard>,
    /// Override a config on every node in every run (repeatable).
    #[arg(long, value_name = "KEY=VALUE|@FILE", value_parser = secrets::parse_config)]
    pub(crate) system_config: Vec<String>,
    /// Name the suite's own builds in reports, e.g. by their commit.
    #[arg(long, value_name = "TEXT")]
    pub(crate) build_label: Option<String>,
    /// Disk quota for the stored runs, and for the builds that are kept for bisection.
    ///
    /// Shared by all nightlies. Passed runs are evicted first, then those with only known findings,
    /// then the oldest.
    /// The builds take at most half.
    #[arg(long, default_value = "10GiB", value_name = "SIZE", value_parser = size)]
    pub(crate) keep: u64,
    /// Start a new nightly instead of resuming an unfinished one.
    #[arg(long)]
    pub(crate) new: bool,
    /// Print the planned runs and the test cases that cannot run on this host, then exit.
    ///
    /// Shows the reason for each run and its estimated duration. Downloads nothing.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Store the results in DIR/nightly.
    #[arg(long, default_value = "results", value_name = "DIR")]
    pub(crate) results: PathBuf,
    /// Keep the runs in progress, with the brokers' data, in this directory.
    ///
    /// Use a local disk if --results is on a network file system.
    #[arg(long, value_name = "DIR")]
    pub(crate) scratch: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) findings: FindingsArgs,
}

/// Arguments of `nightly init`.
#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    /// Output file.
    #[arg(default_value = "nightly.toml", value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// In a checkout of Kafka, write a GitHub workflow and its suites for nights and pull requests.
    #[arg(long, conflicts_with = "file", requires = "rig")]
    pub(crate) fork: bool,
    /// The Git repository from which the workflow installs Highwater.
    ///
    /// The commit defaults to that of this program.
    #[arg(long, value_name = "URL[#COMMIT]", requires = "fork")]
    pub(crate) rig: Option<String>,
}

/// Subcommands of `nightly`.
#[derive(Debug, Subcommand)]
pub(crate) enum NightlyCommand {
    /// Write a commented suite file to customize.
    Init(InitArgs),
    /// Combine the shards of a night into one summary, test report and history.
    Merge(MergeArgs),
    /// Print the built-in known-issues file.
    KnownIssues,
    /// Download the systems and clients of a suite, so that it can run offline.
    Fetch(FetchArgs),
}

/// Arguments of `nightly fetch`.
#[derive(Debug, Args)]
pub(crate) struct FetchArgs {
    /// Suite file (default: the built-in suite).
    #[arg(value_name = "SUITE.toml")]
    pub(crate) suite: Option<PathBuf>,
    /// Also keep the suite's own builds in DIR/nightly, for the nights there to bisect.
    #[arg(long, value_name = "DIR")]
    pub(crate) results: Option<PathBuf>,
    /// Name those builds in reports, e.g. by their commit.
    #[arg(long, value_name = "TEXT", requires = "results")]
    pub(crate) build_label: Option<String>,
    /// The nights' disk quota, of which the builds take at most half.
    #[arg(long, default_value = "10GiB", value_name = "SIZE", value_parser = size, requires = "results")]
    pub(crate) keep: u64,
}

/// Arguments of `nightly merge`.
#[derive(Debug, Args)]
pub(crate) struct MergeArgs {
    /// Results directories of the shards, or a directory that contains them.
    #[arg(required = true, value_name = "DIR")]
    pub(crate) dirs: Vec<PathBuf>,
    /// Merge the night with this seed (default: the night of the newest shard).
    #[arg(long, value_name = "N")]
    pub(crate) seed: Option<u64>,
    /// Disk quota for the stored runs, shared by all nightlies.
    #[arg(long, default_value = "10GiB", value_name = "SIZE", value_parser = size)]
    pub(crate) keep: u64,
    /// Store the merged night in DIR/nightly, and compare it with the nights there.
    #[arg(long, default_value = "results", value_name = "DIR")]
    pub(crate) results: PathBuf,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) notify: NotifyArgs,
}
