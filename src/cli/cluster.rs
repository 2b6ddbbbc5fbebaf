//! The command line of `highwater cluster`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use rig::plan::options::patch::options::ClusterOptions;

use super::OutputArgs;

/// Commands for operating a cluster manually.
#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Start a cluster and leave it running.
    Up(ClusterUpArgs),
    /// Run a cluster in the foreground.
    #[command(hide = true)]
    Hold(ClusterUpArgs),
    /// Show the status of the running cluster.
    Status,
    /// Run a command on a node or in the cluster's network.
    Exec(ClusterExecArgs),
    /// Stop the cluster and clean up after killed runs.
    Down,
    /// Kill nodes.
    Kill {
        /// Nodes to kill, e.g. n1 n3.
        #[arg(required = true, value_name = "NODE")]
        nodes: Vec<String>,
    },
    /// Restart killed nodes.
    Start {
        /// Nodes to start.
        #[arg(required = true, value_name = "NODE")]
        nodes: Vec<String>,
    },
    /// Pause nodes.
    Pause {
        /// Nodes to pause.
        #[arg(required = true, value_name = "NODE")]
        nodes: Vec<String>,
    },
    /// Resume paused nodes.
    Resume {
        /// Nodes to resume.
        #[arg(required = true, value_name = "NODE")]
        nodes: Vec<String>,
    },
    /// Create a network partition.
    #[command(aliases = ["block", "cut"])]
    Partition {
        /// Nodes to disconnect.
        #[arg(required = true, value_name = "NODE")]
        nodes: Vec<String>,
        /// Peers to disconnect from (default: all other nodes).
        ///
        /// Takes node names, clients or controllers.
        #[arg(long, value_delimiter = ',', value_name = "NODES")]
        from: Vec<String>,
    },
    /// Heal all faults of the cluster that `cluster up` started.
    ///
    /// For the faults that a killed run left on an existing cluster, use `highwater heal`.
    Heal,
    /// Run a scenario step that injects or heals a fault.
    ///
    /// Example: `highwater cluster step throttle n1 to 30kbit`.
    Step {
        /// Step in scenario syntax.
        #[arg(
            required = true,
            trailing_var_arg = true,
            allow_hyphen_values = true,
            value_name = "STEP"
        )]
        words: Vec<String>,
    },
}

/// Arguments of `cluster up`.
#[derive(Debug, Args)]
pub(crate) struct ClusterUpArgs {
    #[command(flatten)]
    pub(crate) cluster: ClusterOptions,
    /// Create a topic with N partitions, e.g. orders:6.
    ///
    /// May be repeated. Other topics are created on first use.
    #[arg(long, value_name = "NAME[:N]")]
    pub(crate) topic: Vec<String>,
    /// Proxy all connections, so that steps can hold, delay, drop or reject messages.
    ///
    /// Example: `highwater cluster step drop responses Produce from all to clients first 1`.
    #[arg(long)]
    pub(crate) intercept: bool,
    /// Seed for the cluster ID.
    #[arg(long, default_value_t = 0)]
    pub(crate) seed: u64,
    /// Directory for node data and logs.
    #[arg(long, default_value = "results/cluster", value_name = "DIR", overrides_with = "dir")]
    pub(crate) dir: PathBuf,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

/// Arguments of `cluster exec`.
#[derive(Debug, Args)]
pub(crate) struct ClusterExecArgs {
    /// Run in the namespaces of this node, e.g. n1.
    ///
    /// By default the command runs outside the nodes, with network access to them.
    #[arg(long, value_name = "NODE")]
    pub(crate) node: Option<String>,
    /// Command and its arguments.
    #[arg(trailing_var_arg = true, required = true, allow_hyphen_values = true)]
    pub(crate) command: Vec<String>,
}
