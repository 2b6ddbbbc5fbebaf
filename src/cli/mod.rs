//! Command-line definitions. The options of a run are in `plan::patch`, and `commands` runs each
//! command.

mod attach;
mod bisect;
mod campaigns;
mod cluster;
mod command_config;
pub(crate) mod commands;
mod compare;
mod compose;
mod credentials;
mod custom_test;
mod entry;
mod findings;
mod given;
mod guardian;
mod help;
mod histories;
mod hooks;
mod hunt;
mod input;
mod nightly;
mod pods;
mod prove;
#[cfg(test)]
mod reference;
mod register;
mod replay;
mod report;
mod scenario;
mod size;
mod standby;
mod supervisor;
mod test;
mod tips;
mod track_record;
mod watch;

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};

pub(crate) use self::cluster::{ClusterCommand, ClusterExecArgs, ClusterUpArgs};
pub(crate) use self::compare::CompareArgs;
pub use self::custom_test::Test;
pub use self::entry::main;
pub(crate) use self::given::given_flags;
pub(crate) use self::histories::{CheckArgs, ExportArgs, ImportArgs};
pub(crate) use self::hunt::HuntArgs;
pub(crate) use self::input::InputArgs;
pub(crate) use self::nightly::{FetchArgs, InitArgs, MergeArgs, NightlyArgs, NightlyCommand};
pub(crate) use self::prove::ProveArgs;
pub(crate) use self::replay::{By, IncidentArgs, ReplayArgs, ShrinkArgs};
pub(crate) use self::report::{ExplainArgs, ReportArgs, ServeArgs, ShowArgs};
pub(crate) use self::scenario::{ScenarioArgs, ScenarioCommand};
pub(crate) use self::test::TestArgs;
pub(crate) use bench::{AgainstArgs, BenchArgs};
pub(crate) use rig::plan::syntax::flag::GivenFlag;
pub(crate) use rig::process::output::{Format, OutputArgs};

/// The commit from which this executable was built, or `unknown`.
const COMMIT: &str = env!("HIGHWATER_COMMIT");
/// The rig reads the commit of another build from this text.
const BROKER_VERSION: &str =
    concat!(env!("CARGO_PKG_VERSION"), " (", env!("HIGHWATER_COMMIT"), ")");

/// Injects faults into Kafka-compatible clusters and checks their guarantees.
#[derive(Debug, Parser)]
#[command(name = "highwater", version, about, max_term_width = 100)]
#[command(after_help = "Exit codes: 0 valid, 1 invalid, 2 unknown, 64 usage, 65 bad input data, \
                        69 cluster not available, 70 internal error.")]
pub(crate) struct Cli {
    /// The command to run.
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// Top-level commands.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a workload, inject faults and check the history.
    #[command(alias = "run")]
    Test(Box<TestArgs>),
    /// Measure outages and data loss while you restart or upgrade brokers.
    ///
    /// Runs until Ctrl-C, then reads every record back and prints the verdict. See
    /// docs/existing-cluster.md.
    Watch(Box<watch::WatchArgs>),
    /// Heal the faults that a killed run left on an existing cluster.
    ///
    /// Runs the heal hook of each fault in the run's journal. With --cleanup, also removes the
    /// run's topics and groups. See docs/existing-cluster.md. For a cluster that `cluster up`
    /// started, use `highwater cluster heal`.
    Heal(hooks::HealArgs),
    /// Compute the verdict of a history or of logs, and exit with its code.
    ///
    /// Runs this release's checkers on the history alone. To print the verdict that a run stored,
    /// use `show`.
    Check(CheckArgs),
    /// Explain the cause of a lost record or another anomaly, with a timeline.
    ///
    /// `check` and `show` say what went wrong. This command says why: which replicas had the
    /// record, which faults were active, and the root cause.
    Explain(ExplainArgs),
    /// Rerun an incident and report how often its anomalies reproduce.
    Replay(Box<ReplayArgs>),
    /// Minimize a failing run to the smallest scenario that reproduces it.
    Shrink(Box<ShrinkArgs>),
    /// Find the build or Kafka release that introduced or fixed a defect.
    ///
    /// Measures how often the defect reproduces, and repeats each build often enough for the
    /// required confidence. Exits with 0 if it found the change, and otherwise with 2. See
    /// docs/bisect.md.
    ///
    /// With --baseline or --commits, it follows a failure up: it says what broke, whose defect that
    /// is and which commit brought it, and writes a test. Exits with 2 if an answer is open. See
    /// docs/bisect.md#following-up-a-failure.
    Bisect(Box<bisect::BisectArgs>),
    /// Convert another tool's history to Highwater's format.
    ///
    /// Reads Jepsen histories, the output of Kafka's verifiable clients, and records extracted from
    /// application logs.
    Import(ImportArgs),
    /// Convert a history to another tool's format.
    Export(ExportArgs),
    /// List stored runs, nights and hunts with their results.
    #[command(aliases = ["list", "ls"])]
    Runs(RunsArgs),
    /// Print the stored result of a run, a night or a hunt again.
    ///
    /// Exits with 0 whatever the verdict. A history or logs have no stored verdict, so they are
    /// checked first, as by `check`.
    Show(ShowArgs),
    /// Write a run's HTML report, SVG chart or bug report to files.
    ///
    /// For the terminal, use `show` or `explain`.
    Report(ReportArgs),
    /// Browse runs, nightlies, comparisons and live progress over HTTP.
    Serve(ServeArgs),
    /// Start, inspect and stop a cluster for manual testing.
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Run one node of the in-repo broker until SIGTERM or SIGINT.
    #[command(version = BROKER_VERSION)]
    Broker(BrokerArgs),
    /// Build the base image of the docker backend, and an image of a system for Docker Compose.
    #[command(subcommand)]
    Image(ImageCommand),
    /// Run plans from scenario files and check for the expected verdict.
    #[command(subcommand)]
    Scenario(ScenarioCommand),
    /// Verify that seeded bugs in the in-repo broker are detected.
    ///
    /// Enables one bug at a time. Exits with 0 if every bug was detected and every control run was
    /// clean, and with 1 otherwise.
    Prove(Box<ProveArgs>),
    /// Reproduce fixed Kafka bugs, and check that their fixes pass.
    ///
    /// Plays each bug's scenario on the affected and the fixed release. Exits with 0 if every bug
    /// was reproduced and every fixed release was valid, 1 if not, and 2 if that is unknown.
    TrackRecord(track_record::TrackRecordArgs),
    /// Search for violations with generated requests and faults.
    ///
    /// It opens with the default run. Most of the time then goes to rounds, in which many generated
    /// request sequences share a cluster and its faults. The rest goes to short runs that derive
    /// their configs, clients and faults from their seeds.
    /// Accepts all flags of `test`. Options you set stay fixed; the rest are randomized. The short
    /// runs default to --time-limit 15s (60s with --upgrade-to), --probe-interval 200ms and a
    /// shorter --recovery-limit.
    Hunt(Box<HuntArgs>),
    /// Run a test suite within a time budget and report what changed.
    ///
    /// Recent failures run first. Each finding is new, ongoing, accepted, fixed or back.
    Nightly(Box<NightlyArgs>),
    /// List, accept and merge the findings of the nights.
    #[command(subcommand)]
    Findings(register::FindingsCommand),
    /// Compare behavior and performance across systems or stored runs.
    ///
    /// Runs the same plan on each system, unless stored runs are given. Accepts all flags of
    /// `test`. Exits with the code of the worst verdict, whether the runs are new or stored.
    Compare(Box<CompareArgs>),
    /// Benchmark systems against each other.
    ///
    /// The systems alternate within one run, on the same machine and with the same configs.
    Bench(Box<BenchArgs>),
    /// Print a shell completion script.
    ///
    /// Example: `highwater completions bash >
    /// ~/.local/share/bash-completion/completions/highwater`.
    Completions {
        /// Target shell.
        shell: clap_complete::Shell,
    },
    /// Generate a man page for each command.
    Manual {
        /// Output directory.
        #[arg(value_name = "DIR")]
        dir: PathBuf,
    },
    /// List the faults and their availability on this host.
    #[command(alias = "faults")]
    Nemeses(NemesesArgs),
    /// List the workloads and their availability on this host.
    Workloads,
}

/// Arguments of `runs`.
#[derive(Debug, Args)]
pub(crate) struct RunsArgs {
    /// List the runs of this night, hunt or other campaign, e.g. `nightly` for the latest night.
    #[arg(value_name = "CAMPAIGN")]
    pub(crate) campaign: Option<PathBuf>,
    /// Results directory.
    #[arg(long, default_value = "results", value_name = "DIR")]
    pub(crate) results: PathBuf,
    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    pub(crate) format: Format,
}

/// Commands for images.
#[derive(Debug, Subcommand)]
pub(crate) enum ImageCommand {
    /// Build the base image and the image of the system.
    Build(ImageBuildArgs),
}

/// Arguments of `broker`.
#[derive(Debug, Args)]
pub(crate) struct BrokerArgs {
    /// Properties file with Kafka config names.
    ///
    /// See crates/broker/README.md.
    #[arg(long, value_name = "FILE")]
    pub(crate) config: PathBuf,
}

/// Arguments of `nemeses`.
#[derive(Debug, Args)]
pub(crate) struct NemesesArgs {
    /// Backend to check the faults for.
    #[arg(long, value_enum, default_value_t)]
    pub(crate) backend: rig::plan::nodes::system::BackendKind,
    /// System to check the faults for, instead of all built-in ones.
    #[arg(long, value_name = "NAME[:VERSION]|DIR")]
    pub(crate) system: Option<String>,
}

/// Arguments of `image build`.
#[derive(Debug, Args)]
pub(crate) struct ImageBuildArgs {
    /// System to build for: highwater, kafka, or kafka:VERSION.
    #[arg(long, default_value = "kafka", value_name = "NAME[:VERSION]")]
    pub(crate) system: String,
    /// Kafka distribution, archive or checkout to use.
    ///
    /// Defaults to `KAFKA_HOME`, unless `kafka:VERSION` selects a different version.
    #[arg(long, value_name = "DIR")]
    pub(crate) kafka_home: Option<PathBuf>,
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn cli_definition_passes_clap_assertions() {
        Cli::command().debug_assert();
    }
}
