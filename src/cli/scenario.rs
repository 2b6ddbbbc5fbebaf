//! The command line of `highwater scenario`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use tracing_subscriber::filter::Targets;

use super::allow::AllowArgs;
use super::{Format, OutputArgs};
use crate::cli::probing::ProbingArgs;
use crate::plan::system::BackendKind;

/// Subcommands of `scenario`.
#[derive(Debug, Subcommand)]
pub(crate) enum ScenarioCommand {
    /// List the scenarios and their expected results.
    List {
        /// Output format.
        #[arg(long, value_enum, default_value_t)]
        format: Format,
    },
    /// Validate scenario files without starting a cluster.
    ///
    /// Reports all problems. Exits with 0 if there are none, and with 65 otherwise.
    Check {
        /// Scenario files.
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
    },
    /// Print the source of a built-in scenario.
    Show {
        /// Scenario name.
        name: String,
    },
    /// Print the reference for scenario steps, conditions and keys.
    Guide,
    /// Run scenarios.
    ///
    /// Exits with 0 if all gave the expected result, 1 if any did not, 69 if a cluster could not be
    /// started, and 2 if any was inconclusive.
    Run(Box<ScenarioArgs>),
}

/// Arguments of `scenario run`.
#[derive(Debug, Args)]
pub(crate) struct ScenarioArgs {
    /// Scenarios to run: all, NAME, NAME/VARIANT or a .toml file.
    #[arg(required = true, value_name = "NAME")]
    pub(crate) names: Vec<String>,
    /// System under test: highwater, kafka, kafka:VERSION or ./DIR.
    ///
    /// The highwater system is the in-repo broker. DIR describes any other in a system.toml.
    #[arg(long, default_value = "highwater", value_name = "NAME[:VERSION]")]
    pub(crate) system: String,
    /// Backend that runs the nodes.
    #[arg(long, value_enum, default_value_t)]
    pub(crate) backend: BackendKind,
    /// Override a config on every node (repeatable).
    ///
    /// Takes precedence over the scenario's configs.
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) system_config: Vec<String>,
    /// Log filter for the in-repo broker, e.g. broker=debug.
    #[arg(long, value_name = "FILTER")]
    pub(crate) node_log: Option<Targets>,
    /// Unpacked Kafka distribution to use.
    ///
    /// The directory must contain libs/. Defaults to `KAFKA_HOME`, unless `kafka:VERSION` selects a
    /// different version.
    #[arg(long, value_name = "DIR")]
    pub(crate) kafka_home: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) releases: super::test::ReleaseArgs,
    /// Seed for all random choices.
    ///
    /// Defaults to a random seed, which is printed and recorded.
    #[arg(long, value_name = "N")]
    pub(crate) seed: Option<u64>,
    /// Number of scenarios to run concurrently.
    #[arg(long, default_value_t = 1, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) jobs: u16,
    /// Store the results in DIR/scenario-NAME.
    #[arg(long, default_value = "results", value_name = "DIR")]
    pub(crate) results: PathBuf,
    #[command(flatten)]
    pub(crate) probing: ProbingArgs,
    #[command(flatten)]
    pub(crate) client: super::client::ClientArgs,
    #[command(flatten)]
    pub(crate) allow: AllowArgs,
    /// Timeout for recovery after all faults are healed.
    #[arg(long, default_value = "60s", value_name = "TIME", value_parser = crate::plan::durations::duration)]
    pub(crate) recovery_limit: Duration,
    /// Keep node data directories even if the run is valid.
    #[arg(long)]
    pub(crate) keep_data: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}
