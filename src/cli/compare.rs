//! The command line of `highwater compare`.

use std::path::PathBuf;

use clap::Args;

use super::TestArgs;

/// Arguments of `compare`.
#[derive(Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "command-line flags")]
pub(crate) struct CompareArgs {
    /// Stored runs or nightlies to compare instead of new runs.
    ///
    /// Each is a directory, NAME/TIMESTAMP, or NAME for its latest run. With --scenarios, these
    /// are the scenarios to play: NAME, NAME/VARIANT or a .toml file. The default is all.
    #[arg(value_name = "RUN")]
    pub(crate) runs: Vec<String>,
    /// Comma-separated systems to compare.
    ///
    /// Each has the syntax of --system, e.g. `highwater@./build,kafka,kafka:4.1.1`.
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "highwater,kafka",
        value_name = "SYSTEMS",
        help_heading = "Campaign (comparison)"
    )]
    pub(crate) systems: Vec<String>,
    /// Number of seeds to run on each system.
    ///
    /// A difference can be significant only with 4 or more.
    #[arg(long, default_value_t = 5, value_name = "N", help_heading = "Campaign (comparison)", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) seeds: u16,
    /// Print a Markdown table with confidence intervals.
    #[arg(long, help_heading = "Campaign (comparison)")]
    pub(crate) markdown: bool,
    /// Play scenarios and list the steps at which the systems differ.
    ///
    /// Compares leader, ISR, high watermark, last stable offset and error code. Exits with 1 for a
    /// difference that is not accepted, and with 2 if a value is undecided or a run is inconclusive.
    #[arg(long, help_heading = "Campaign (scenarios)")]
    pub(crate) scenarios: bool,
    /// Compare every response to this many rounds of 100 generated lanes.
    ///
    /// They replace the library, unless scenarios or `all` are given. --seed selects another sample.
    #[arg(long = "rounds", alias = "experiments", requires = "scenarios", value_name = "N", help_heading = "Campaign (scenarios)", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) experiments: Option<u16>,
    /// Accept the differences in this file (repeatable).
    ///
    /// A comparison that finds differences writes them in this format to differences.toml.
    #[arg(
        long,
        requires = "scenarios",
        value_name = "FILE",
        help_heading = "Campaign (scenarios)"
    )]
    pub(crate) accept: Vec<PathBuf>,
    /// Continue the latest comparison, playing only missing or inconclusive runs.
    ///
    /// The runs of a build that has changed are played again.
    #[arg(long, requires = "scenarios", help_heading = "Campaign (scenarios)")]
    pub(crate) resume: bool,
    /// Compare the runs of the latest comparison without playing any.
    #[arg(
        long,
        requires = "scenarios",
        conflicts_with = "resume",
        help_heading = "Campaign (scenarios)"
    )]
    pub(crate) stored: bool,
    /// Number of scenarios to play concurrently.
    #[arg(long, requires = "scenarios", default_value_t = 1, value_name = "N", help_heading = "Campaign (scenarios)", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) jobs: u16,
    #[command(flatten)]
    pub(crate) test: TestArgs,
}
