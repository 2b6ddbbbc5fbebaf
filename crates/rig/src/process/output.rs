//! The flags that select the format and amount of output.

use clap::{Args, ValueEnum};

/// Output format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Human-readable text.
    #[default]
    Human,
    /// One JSON document on standard output.
    Json,
}

/// Output options.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Output")]
pub struct OutputArgs {
    /// Print only the verdict.
    #[arg(long, short, conflicts_with = "verbose")]
    pub quiet: bool,
    /// Print more progress details (-vv for all), and a run's full report.
    #[arg(long, short, action = clap::ArgAction::Count)]
    pub verbose: u8,
    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    pub format: Format,
}
