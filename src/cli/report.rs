//! The command lines of `highwater explain`, `show`, `report` and `serve`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;
use report::offset_events::PartitionOffset;

use super::{Format, InputArgs};

/// Arguments of `explain`.
#[derive(Debug, Args)]
#[command(
    override_usage = "highwater explain [OPTIONS] [RUN|FILE]... [WHAT]",
    after_help = "WHAT is an anomaly (lost-write), a cause id, a partition (orders-0), an offset \
                  (orders-0@123) or a record id (orders-0:17, or just 17). By default, the main \
                  cause is explained."
)]
pub(crate) struct ExplainArgs {
    #[command(flatten)]
    input: InputArgs,
    /// Results directory.
    #[arg(long, default_value = "results", value_name = "DIR")]
    pub(crate) results: PathBuf,
    /// Explain every cause and anomaly, each with its whole timeline, as JSON output always does.
    #[arg(long)]
    pub(crate) all: bool,
    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    pub(crate) format: Format,
}

impl ExplainArgs {
    /// Separates the input from WHAT, which is the last of several arguments unless that is a path.
    pub(crate) fn split_selector(&self) -> (InputArgs, Option<String>) {
        let mut input = self.input.clone();
        let has_several = input.paths.len() > 1;
        let last =
            input.paths.pop_if(|last| has_several && !last.exists() && last.as_os_str() != "-");
        (input, last.map(|last| last.to_string_lossy().into_owned()))
    }
}

/// Arguments of `show`.
#[derive(Debug, Args)]
pub(crate) struct ShowArgs {
    #[command(flatten)]
    pub(crate) input: InputArgs,
    /// Results directory.
    #[arg(long, default_value = "results", value_name = "DIR")]
    pub(crate) results: PathBuf,
    /// Show every stored example, fault, stalled partition and randomized option, or the details of
    /// a night or a hunt.
    #[arg(long, conflicts_with = "at")]
    pub(crate) all: bool,
    /// Show the events for one offset, e.g. orders-0@123.
    ///
    /// Replaces the verdict with the sends and reads of the offset, and the time at which each
    /// replica passed it.
    #[arg(long, value_name = "PARTITION@OFFSET")]
    pub(crate) at: Option<PartitionOffset>,
    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    pub(crate) format: Format,
}

/// Arguments of `report`.
#[derive(Debug, Args)]
pub(crate) struct ReportArgs {
    #[command(flatten)]
    pub(crate) input: InputArgs,
    /// Results directory.
    #[arg(long, default_value = "results", value_name = "DIR")]
    pub(crate) results: PathBuf,
    /// Output file for the HTML report.
    ///
    /// Defaults to report.html in the run directory or the current directory. For a single input
    /// file, defaults to its path with the extension .html. Outside a run directory, an existing
    /// file stays, and the report gets a number, as in report-2.html.
    #[arg(long, value_name = "FILE")]
    pub(crate) output: Option<PathBuf>,
    /// Write an SVG chart instead of the HTML report.
    #[arg(long, value_name = "FILE")]
    pub(crate) svg: Option<PathBuf>,
    /// Write a bug report for the system's maintainers to this new directory.
    ///
    /// It has a summary, a scenario and log excerpts, without secrets or paths of this host.
    #[arg(long, value_name = "DIR", conflicts_with_all = ["output", "svg"])]
    pub(crate) bundle: Option<PathBuf>,
    /// Bundle this scenario, such as the result of `shrink`, instead of the run's own.
    #[arg(long, value_name = "FILE", requires = "bundle")]
    pub(crate) scenario: Option<PathBuf>,
    /// Number of runs that measure how often the bundled scenario reproduces the finding.
    #[arg(long, default_value_t = 3, value_name = "N", requires = "bundle")]
    pub(crate) attempts: u16,
}

/// Arguments of `serve`.
#[derive(Debug, Args)]
pub(crate) struct ServeArgs {
    /// Address to listen on.
    ///
    /// On a non-loopback address, anyone who can connect can read the entire results directory.
    #[arg(long, default_value = "127.0.0.1:8080", value_name = "ADDRESS:PORT")]
    pub(crate) bind: SocketAddr,
    /// Results directory to serve.
    #[arg(long, default_value = "results", value_name = "DIR")]
    pub(crate) results: PathBuf,
}
