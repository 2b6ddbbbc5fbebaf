//! The command line of `highwater prove`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use rig::plan::syntax::secrets;

use super::OutputArgs;

/// Arguments of `prove`.
#[derive(Debug, Args)]
pub(crate) struct ProveArgs {
    /// Comma-separated seeded bugs to test; default: all.
    #[arg(long, value_delimiter = ',', value_name = "NAMES")]
    pub(crate) bugs: Vec<String>,
    /// Time limit for catching each bug, across all attempts.
    #[arg(long, default_value = "120s", value_name = "TIME", value_parser = rig::plan::syntax::durations::duration)]
    pub(crate) budget: Duration,
    /// Count only anomalies visible to clients, not those that need the observer.
    #[arg(long)]
    pub(crate) black_box_only: bool,
    /// Skip scenarios and use rounds and randomized runs, as `highwater hunt` does.
    #[arg(long)]
    pub(crate) random: bool,
    /// Number of bugs to test concurrently; with --random, concurrent runs per bug.
    #[arg(long, default_value_t = 2, value_name = "N")]
    pub(crate) jobs: usize,
    /// Seed for all random choices; default: a new seed, printed and recorded.
    #[arg(long, value_name = "N")]
    pub(crate) seed: Option<u64>,
    /// Override a config on every node in every run (repeatable).
    #[arg(long, value_name = "KEY=VALUE|@FILE", conflicts_with = "resume", value_parser = secrets::parse_config)]
    pub(crate) system_config: Vec<String>,
    /// Resume from this proof.json with its original options, retrying bugs that were interrupted
    /// or whose control run failed.
    #[arg(
        long,
        alias = "go-on",
        value_name = "FILE",
        conflicts_with_all = ["bugs", "budget", "black_box_only", "random", "jobs", "seed"]
    )]
    pub(crate) resume: Option<PathBuf>,
    /// Results directory; runs, proof.json and proof.md are stored under proof/.
    #[arg(long, default_value = "results", value_name = "DIR")]
    pub(crate) results: PathBuf,
    /// Also write the table to this Markdown file, replacing the previous table of the same mode.
    #[arg(long, value_name = "FILE")]
    pub(crate) page: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}
