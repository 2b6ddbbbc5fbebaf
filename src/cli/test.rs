//! Flags of `test`, which `hunt`, `compare`, `replay` and `shrink` also accept.

use std::path::PathBuf;

use clap::Args;
use rig::plan::Plan;
use rig::plan::nodes::preflight;
use rig::plan::options::patch::PlanPatch;
use rig::plan::text::plan_text;
use rig::process::console::print;
use rig::process::exit::Failure;
use rig::scenario::scenario_file;

use super::attach::AttachArgs;
use super::hooks::HookArgs;
use super::pods::PodArgs;
use super::{Format, OutputArgs};

/// Arguments of `test`.
#[derive(Debug, Args)]
#[command(mut_arg("selector", |flag| flag.requires("bootstrap_server")))]
#[command(group(clap::ArgGroup::new("injector").args(["hooks", "selector", "compose"]).multiple(true)))]
pub(crate) struct TestArgs {
    #[command(flatten)]
    pub(crate) patch: PlanPatch,
    /// Run a stored plan.
    ///
    /// Takes a run's test.json, or the plan object from it. Cannot be combined with flags that
    /// change the plan.
    #[arg(long, value_name = "FILE", help_heading = "Plan", conflicts_with = "swarm")]
    pub(crate) plan: Option<PathBuf>,
    /// Print the plan and fault schedule, then exit.
    #[arg(long, alias = "dry-run", help_heading = "Plan")]
    pub(crate) print_plan: bool,
    /// Print the run as a scenario file, then exit.
    #[arg(long, help_heading = "Plan", conflicts_with_all = ["print_plan", "bootstrap_server"])]
    pub(crate) print_scenario: bool,
    /// Results directory.
    #[arg(long, default_value = "results", value_name = "DIR", help_heading = "History")]
    pub(crate) results: PathBuf,
    #[command(flatten)]
    pub(crate) attach: AttachArgs,
    #[command(flatten)]
    pub(crate) hooks: HookArgs,
    #[command(flatten)]
    pub(crate) pods: PodArgs,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

impl TestArgs {
    /// Fails if an existing cluster is selected, for commands that start their own.
    pub(crate) fn reject_existing(&self) -> Result<(), Failure> {
        let flag = match (&self.attach.bootstrap_server, &self.hooks.compose) {
            (Some(_), _) => "--bootstrap-server",
            (_, Some(_)) => "--compose",
            _ => return Ok(()),
        };
        Err(Failure::usage(format!(
            "this command starts its own clusters; use {flag} with `highwater test`"
        )))
    }

    /// Returns the options for the runs of a campaign, whose own name `--name` sets.
    pub(crate) fn campaign_patch(&self) -> Result<PlanPatch, Failure> {
        self.reject_existing()?;
        if self.plan.is_some() {
            return Err(Failure::usage("--plan is a single run; use it with `highwater test`"));
        }
        Ok(self.patch.clone().filtered(|name, _| name != "name"))
    }

    /// Prints `plan` and returns true if a flag asks for that instead of a run.
    pub(crate) fn preview(&self, plan: &Plan) -> Result<bool, Failure> {
        if self.print_plan {
            preflight::node_configs(&plan.cluster)?;
        }
        match self.output.format {
            _ if self.print_scenario => print(&scenario_file(plan)?)?,
            _ if !self.print_plan => return Ok(false),
            Format::Json => {
                print(&serde_json::to_string_pretty(plan).map_err(anyhow::Error::from)?)?;
            }
            Format::Human => print(&plan_text(plan))?,
        }
        Ok(true)
    }
}
