//! The command line of `highwater scenario`.

use std::path::PathBuf;

use clap::{Arg, Args, Subcommand};
use rig::plan::options::patch::PlanPatch;

use super::{Format, OutputArgs};

/// The options that the help of `scenario run` lists. The others usually belong in the file.
const LISTED_OPTIONS: &str = "system backend system-config node-log jvm-option kafka-home upgrade-to program \
    seed jobs results probe-interval probe-jitter client allow recovery-limit keep-data quiet \
    verbose format";

fn hide_unless_listed(flag: Arg) -> Arg {
    let is_listed = |name| LISTED_OPTIONS.split(' ').any(|listed| listed == name);
    let is_hidden = flag.get_long().is_some_and(|name| !is_listed(name));
    flag.hide(is_hidden)
}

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
    /// Print the source of a scenario.
    Show {
        /// Scenario name.
        name: String,
    },
    /// Print the reference for scenario steps, conditions and keys.
    Guide,
    /// Run scenarios.
    ///
    /// Exits with 0 if all gave the expected result, 1 if any did not, 69 if a cluster could not be
    /// started, and 2 if any was inconclusive or the system supports none. Flags override a
    /// scenario's configs and options, and include those of `test` that its tables and steps leave
    /// open.
    Run(Box<ScenarioArgs>),
}

/// Arguments of `scenario run`.
#[derive(Debug, Args)]
#[command(mut_args(hide_unless_listed))]
pub(crate) struct ScenarioArgs {
    /// Scenarios to run: all, NAME, NAME/VARIANT, a .toml file, a pattern with * or a directory.
    #[arg(required_unless_present = "plan", value_name = "NAME")]
    pub(crate) names: Vec<String>,
    /// The plans that a campaign passes to its child process.
    #[arg(long, value_name = "FILE", conflicts_with = "names")]
    pub(crate) plan: Option<PathBuf>,
    /// Number of scenarios to run concurrently.
    #[arg(long, default_value_t = 1, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) jobs: u16,
    /// Print the runs and their duration, then exit.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Store the results in DIR/scenario-NAME.
    #[arg(long, default_value = "results", value_name = "DIR")]
    pub(crate) results: PathBuf,
    #[command(flatten)]
    pub(crate) patch: PlanPatch,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}
