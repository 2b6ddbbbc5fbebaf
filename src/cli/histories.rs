//! The command lines of `highwater check`, `import` and `export`.

use std::path::PathBuf;

use clap::{Args, ValueEnum};

use super::Format;
use super::allow::AllowArgs;

/// Format of an imported history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum SourceFormat {
    /// A history.edn written by jepsen.tests.kafka
    Jepsen,
    /// Output of kafka-verifiable-producer and kafka-verifiable-consumer --verbose, one file per
    /// client
    Verifiable,
    /// CSV or JSON Lines of sends, acknowledgements and reads; see docs/import.md
    Records,
}

/// Format of an exported history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum TargetFormat {
    /// EDN in the format of jepsen.tests.kafka
    Jepsen,
}

/// Arguments of `check`.
#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    /// Runs or history files to check, or - for standard input.
    ///
    /// Runs are named as for `show`. Files may be compressed with zstd or gzip. With --from, pass
    /// all files of one run.
    #[arg(required = true, value_name = "PATH")]
    pub(crate) paths: Vec<PathBuf>,
    /// Read another tool's history format.
    #[arg(long, value_enum, value_name = "FORMAT", ignore_case = true)]
    pub(crate) from: Option<SourceFormat>,
    /// Results directory.
    #[arg(long, default_value = "results", value_name = "DIR")]
    pub(crate) results: PathBuf,
    #[command(flatten)]
    pub(crate) allow: AllowArgs,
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
    /// Input format.
    #[arg(long, value_enum, value_name = "FORMAT", ignore_case = true)]
    pub(crate) from: SourceFormat,
    /// All files of one run.
    #[arg(required = true, value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    /// Output file (default: standard output).
    #[arg(long, short, value_name = "FILE")]
    pub(crate) output: Option<PathBuf>,
}

/// Arguments of `export`.
#[derive(Debug, Args)]
pub(crate) struct ExportArgs {
    /// Run directory, history.jsonl or history.jsonl.zst.
    pub(crate) path: PathBuf,
    /// Output format.
    #[arg(long, value_enum, value_name = "FORMAT", ignore_case = true)]
    pub(crate) to: TargetFormat,
    /// Output file (default: standard output).
    #[arg(long, short, value_name = "FILE")]
    pub(crate) output: Option<PathBuf>,
}
