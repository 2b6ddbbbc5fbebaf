//! The arguments that name a run, a history or files to import.

use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};

use crate::process::exit::Failure;
use crate::run::input::{self, Input};

/// Format of an imported history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum SourceFormat {
    /// A history.edn or history.txt written by jepsen.tests.kafka
    Jepsen,
    /// Output of kafka-verifiable-producer and kafka-verifiable-consumer --verbose
    Verifiable,
    /// CSV or JSON rows of sends, acknowledgements and reads; see docs/import.md
    Records,
}

/// The input of a command that works on one history.
#[derive(Clone, Debug, Args)]
pub(crate) struct InputArgs {
    /// A run, a history file, or all log files of one incident.
    ///
    /// A run is a directory, NAME/TIMESTAMP, NAME for its latest run, or `latest`. Files may be
    /// compressed with gzip or zstd, and - is standard input.
    #[arg(default_value = "latest", value_name = "RUN|FILE")]
    pub(crate) paths: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) options: ImportFlags,
}

impl InputArgs {
    /// Reads the history and its verdict. Run names are resolved under `results`.
    pub(crate) fn load(&self, results: &Path) -> Result<Input, Failure> {
        input::load(&self.paths, results, &self.options.to_options())
    }
}

const HEADING: &str = "Imported files";

/// Options for reading other tools' files.
#[derive(Clone, Debug, Args)]
pub(crate) struct ImportFlags {
    /// Format of files whose format is not detected.
    #[arg(long, value_enum, value_name = "FORMAT", ignore_case = true, help_heading = HEADING)]
    from: Option<SourceFormat>,
}

impl ImportFlags {
    pub(crate) fn to_options(&self) -> Option<import::Format> {
        self.from.map(|from| match from {
            SourceFormat::Jepsen => import::Format::Jepsen,
            SourceFormat::Verifiable => import::Format::Verifiable,
            SourceFormat::Records => import::Format::Records,
        })
    }
}
