//! The command lines of `highwater check`, `import` and `export`.

use std::path::PathBuf;

use clap::{Args, ValueEnum};

use super::Format;
use super::input::ImportFlags;

/// Format of an exported history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum TargetFormat {
    /// EDN in the format of jepsen.tests.kafka
    Jepsen,
}

/// Arguments of `check`.
#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    /// Runs, histories or log files to check, or - for standard input.
    ///
    /// Runs are named as for `show`. Files may be compressed with zstd or gzip. Log files
    /// and directories are merged into one history.
    #[arg(required = true, value_name = "PATH")]
    pub(crate) paths: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) options: ImportFlags,
    /// Results directory.
    #[arg(long, default_value = "results", value_name = "DIR")]
    pub(crate) results: PathBuf,
    #[command(flatten)]
    pub(crate) allow: rig::plan::options::patch::options::AllowOptions,
    /// Print only the verdict.
    #[arg(long, short)]
    pub(crate) quiet: bool,
    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    pub(crate) format: Format,
}

/// Arguments of `import`.
#[derive(Debug, Args)]
pub(crate) struct ImportArgs {
    #[command(flatten)]
    pub(crate) options: ImportFlags,
    /// All files or directories of one incident, or - for standard input.
    #[arg(required = true, value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    /// Output file (default: standard output).
    #[arg(long, short, value_name = "FILE")]
    pub(crate) output: Option<PathBuf>,
}

/// Arguments of `export`.
#[derive(Debug, Args)]
pub(crate) struct ExportArgs {
    /// A run, a history file, or all log files of one incident.
    #[arg(required = true, value_name = "PATH")]
    pub(crate) paths: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) options: ImportFlags,
    /// Results directory.
    #[arg(long, default_value = "results", value_name = "DIR")]
    pub(crate) results: PathBuf,
    /// Output format.
    #[arg(long, value_enum, value_name = "FORMAT", ignore_case = true)]
    pub(crate) to: TargetFormat,
    /// Output file (default: standard output).
    #[arg(long, short, value_name = "FILE")]
    pub(crate) output: Option<PathBuf>,
}
