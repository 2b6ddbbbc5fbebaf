//! Finds the options that have no effect on a plan.
//!
//! `test` warns of them. A scenario rejects those that conflict with its source of faults. It must
//! accept the others, since any run can be printed as a scenario.

use nemesis::PartitionKind;
use nemesis::{Action, EPISODE_FAULTS, NodeTarget, Program};
use toml::Value;

use super::PlanPatch;
use crate::plan::Plan;
use crate::plan::options::config_file::print_once;
use crate::process::console::print_notice;

/// The options that shape a rotation of faults.
const ROTATION_OPTIONS: [&str; 5] =
    ["nemesis", "nemesis-interval", "nemesis-rhythm", "target", "network-partition"];
/// The options that need faults, whether from a rotation or from a script.
const FAULT_OPTIONS: [&str; 3] = ["nemesis-script", "nemesis-trigger", "pause-writes"];
/// The other options that a scenario's steps replace.
const TIMING_OPTIONS: [&str; 6] =
    ["time-limit", "warm-up", "rollback", "steered", "slow-nodes", "keeps-unsynced"];
/// The options that only the background workload uses. Each send step has its own `acks`.
pub const LOAD_OPTIONS: [&str; 8] = [
    "acks",
    "workload",
    "extra-topics",
    "compare-after-restart",
    "pipelined-producers",
    "commits",
    "resubscribe-every",
    "crash-every",
];

/// Returns true for an option that a scenario's steps replace.
pub(crate) fn is_replaced_by_steps(name: &str) -> bool {
    ROTATION_OPTIONS.iter().chain(&FAULT_OPTIONS).chain(&TIMING_OPTIONS).any(|it| *it == name)
}

/// An option without effect.
#[derive(Debug)]
pub(crate) struct Unused {
    pub(crate) name: String,
    /// The words that follow "has no effect".
    pub(crate) reason: String,
}

impl PlanPatch {
    /// Prints a notice for each flag that has no effect on `plan`.
    pub fn warn_of_unused(&self, plan: &Plan) {
        for Unused { name, reason } in self.unused_by(plan) {
            print_notice(&format!("--{name} has no effect {reason}"));
        }
        for caveat in plan.config_file_caveats() {
            print_once(&caveat);
        }
    }

    pub(crate) fn unused_by(&self, plan: &Plan) -> impl Iterator<Item = Unused> {
        self.enabled().filter_map(|name| {
            conflict(&name, plan)
                .or_else(|| Some(Unused { reason: self.missing_use(&name, plan)?, name }))
        })
    }

    /// Returns the first option that conflicts with the source of the faults of `plan`. Unlike
    /// [`Self::unused_by`], it generates no program.
    pub(crate) fn conflict_with(&self, plan: &Plan) -> Option<Unused> {
        self.enabled().find_map(|name| conflict(&name, plan))
    }

    /// Returns the names of the options that are set, except those that are `false`.
    fn enabled(&self) -> impl Iterator<Item = String> {
        let entries = self.entries().into_iter();
        entries.filter(|(_, value)| *value != Value::Boolean(false)).map(|(name, _)| name)
    }

    /// Returns why the program of `plan` has no use for the option `name`.
    fn missing_use(&self, name: &str, plan: &Plan) -> Option<String> {
        let lacks_faults = plan.nemesis.script.is_empty() && plan.nemesis.faults.is_empty();
        let mut without = plan.clone();
        match name {
            "nemesis" => {
                let named = plan.nemesis.faults.iter().filter(|_| !self.nemesis.selects_all());
                let unused = named.filter(|it| !EPISODE_FAULTS.contains(it));
                let unused = unused.map(ToString::to_string).collect::<Vec<_>>().join(", ");
                let is_of_application = plan.application_config().is_some();
                return (plan.has_episodes() && !is_of_application && !unused.is_empty())
                    .then(|| format!("for {unused}, which episodes never inject"));
            }
            _ if lacks_faults
                && (ROTATION_OPTIONS.contains(&name) || FAULT_OPTIONS.contains(&name)) =>
            {
                return Some("without faults".to_owned());
            }
            _ if LOAD_OPTIONS.contains(&name) && !plan.program().ok()?.has_load() => {
                return Some("without a `load on` step".to_owned());
            }
            "nemesis-trigger" => without.triggers.clear(),
            "pause-writes" => without.pause_writes = false,
            "target" if shapes_ignore_targets(&plan.program().ok()?) => {
                return Some("on these network partition shapes".to_owned());
            }
            "target" => without.nemesis.targets.clear(),
            _ => return None,
        }
        (without.program().ok()? == plan.program().ok()?).then(|| "on these faults".to_owned())
    }
}

/// Returns true if `program` has targets, but only on shapes that choose their own nodes.
fn shapes_ignore_targets(program: &Program) -> bool {
    use {NodeTarget as T, PartitionKind as P};
    let targeted = program.steps.iter().filter_map(|step| match &step.action {
        Action::Inject(injection) => Some((injection.shape, injection.target.as_ref()?)),
        _ => None,
    });
    let mut targeted = targeted.peekable();
    targeted.peek().is_some()
        && targeted.all(|(shape, target)| match shape {
            Some(P::Halves | P::Bridge | P::MajoritiesRing) => true,
            Some(P::LeaderFromFollowers | P::LeaderFromControllers | P::ClientsFromLeader) => {
                !matches!(target, T::Leader(_) | T::Followers(_) | T::Coordinator(_))
            }
            _ => false,
        })
}

fn conflict(name: &str, plan: &Plan) -> Option<Unused> {
    let reason = match name {
        _ if plan.scenario.is_some() && is_replaced_by_steps(name) => "with steps",
        "steered" if !plan.is_steered() => "with these faults or on this cluster",
        "rollback" if plan.cluster.upgrade.is_none() => "without --upgrade-to",
        _ if ROTATION_OPTIONS.contains(&name) && !plan.nemesis.script.is_empty() => {
            "with --nemesis-script"
        }
        _ => return None,
    };
    Some(Unused { name: name.to_owned(), reason: reason.to_owned() })
}
