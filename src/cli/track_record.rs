//! The command line of `highwater track-record`.

use std::path::PathBuf;

use clap::Args;

use super::OutputArgs;

/// Arguments of `track-record`.
#[derive(Debug, Args)]
pub(crate) struct TrackRecordArgs {
    /// Bugs to play, such as KAFKA-14704, or scenario files with a `bug` table; default: all.
    #[arg(value_name = "BUG|FILE")]
    pub(crate) bugs: Vec<String>,
    /// Number of runs per bug and release.
    #[arg(long, default_value_t = 3, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) runs: u16,
    /// Seed of each bug's first run; default: a new seed, printed and recorded.
    #[arg(long, value_name = "N")]
    pub(crate) seed: Option<u64>,
    /// Also write each bug's row to the table in this Markdown file.
    #[arg(long, value_name = "FILE")]
    pub(crate) page: Option<PathBuf>,
    /// Results directory; runs and track-record.json are stored under track-record/.
    #[arg(long, default_value = "results", value_name = "DIR")]
    pub(crate) results: PathBuf,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}
