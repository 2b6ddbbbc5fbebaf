//! The base operations, and the scenarios that trace them or add a fault to them.
//!
//! Roles name the nodes as of the start of an operation: `L`, `F` and `G` are the leader of the
//! topic's first partition and the other two brokers, `C` is the active controller, and `X` and `Y`
//! are the transaction and the group coordinator.
//!
//! On Kafka, a method is a point if it is in the replication, log, coordinator or controller
//! packages, is no accessor, and takes a lock, completes a future or declares `IOException`.

use std::ops::Range;
use std::time::Duration;

use nemesis::internal::{Action, DEFAULT_TIMEOUT, Step, parse_steps};
use nemesis::{HealTarget, Selector};
use rig::internal::run::trace::TOPIC;
use rig::internal::scenario::Scenario;
use serde::Deserialize;
use toml::{Table, Value};

const BUILT_IN: &str = include_str!("operations.toml");
/// Ends each phase of a trace, so that the work that the phase caused is attributed to it.
const TRACE_TAIL: &str = "sleep 300ms";
/// Timeout of an operation's waits and sends in an experiment. It covers the restart of a JVM.
const STEP_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    common: Common,
    operation: Vec<Entry>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Common {
    roles: String,
    setup: String,
    scenario: Table,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct Entry {
    name: String,
    roles: Option<String>,
    #[serde(default)]
    more_roles: String,
    phases: Vec<(String, String)>,
    #[serde(default)]
    scenario: Table,
}

/// Something that a cluster does, in phases.
#[derive(Clone, Debug)]
pub(super) struct Operation {
    pub(super) name: String,
    roles: Vec<Step>,
    setup: Vec<Step>,
    pub(super) phases: Vec<Phase>,
    /// The cluster, topic and clients. Has no steps.
    pub(super) tables: Scenario,
}

#[derive(Clone, Debug)]
pub(super) struct Phase {
    pub(super) name: String,
    steps: Vec<Step>,
}

/// The steps that an experiment adds around one phase.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Injection {
    pub(super) before: Vec<String>,
    /// A track that runs concurrently with the phase.
    pub(super) beside: Vec<String>,
    pub(super) after: Vec<String>,
    /// Follows the next phase, which may be the first of the operation's repetition.
    pub(super) after_next: Vec<String>,
}

/// Parses the built-in operations.
pub(super) fn operations() -> Result<Vec<Operation>, String> {
    let File { common, operation } = toml::from_str(BUILT_IN).map_err(|it| it.to_string())?;
    operation.into_iter().map(|entry| Operation::new(&common, entry)).collect()
}

/// Adds the entries of `more` to `table`, recursively.
fn merge(table: &mut Table, more: Table) {
    for (key, value) in more {
        match (table.get_mut(&key), value) {
            (Some(Value::Table(inner)), Value::Table(more)) => merge(inner, more),
            (_, value) => drop(table.insert(key, value)),
        }
    }
}

impl Operation {
    fn new(common: &Common, entry: Entry) -> Result<Self, String> {
        let mut tables = common.scenario.clone();
        merge(&mut tables, entry.scenario);
        let about = "An operation with one injected fault, followed by the same operation.";
        tables.insert("title".to_owned(), entry.name.as_str().into());
        tables.insert("about".to_owned(), about.into());
        let roles =
            format!("{}{}", entry.roles.as_ref().unwrap_or(&common.roles), entry.more_roles);
        let phases = entry.phases.into_iter();
        let phases = phases.map(|(name, steps)| Ok(Phase { name, steps: parse_steps(&steps)? }));
        Ok(Self {
            roles: parse_steps(&roles)?,
            setup: parse_steps(&common.setup)?,
            phases: phases.collect::<Result<_, String>>()?,
            tables: tables.try_into().map_err(|error| format!("{}: {error}", entry.name))?,
            name: entry.name,
        })
    }

    /// Returns the roles of the coordinators that the operation uses.
    pub(super) fn coordinators(&self) -> impl Iterator<Item = &str> {
        self.roles.iter().filter_map(|step| match &step.action {
            Action::LetCoordinator(name, ..) => Some(name.as_str()),
            _ => None,
        })
    }

    /// Returns true if the operation changes a topic or a config by request.
    pub(super) fn has_admin_requests(&self) -> bool {
        self.phases.iter().flat_map(|phase| &phase.steps).any(|step| {
            let is_config_fault =
                |fault: nemesis::FaultKind| fault.has_effect(history::Effect::BrokerConfigChange);
            step.fault().is_some_and(is_config_fault)
                || matches!(
                    step.action,
                    Action::Reassign(..)
                        | Action::Configure(..)
                        | Action::Delete(_)
                        | Action::DeleteRecords(..)
                )
        })
    }

    /// Returns the steps of the trace, and the positions of each phase among them.
    pub(super) fn trace_steps(&self) -> (Vec<String>, Vec<Range<usize>>) {
        let mut steps: Vec<_> = self.roles.iter().chain(&self.setup).map(Step::to_string).collect();
        steps.push(TRACE_TAIL.to_owned());
        let phases = self.phases.iter().map(|phase| {
            let start = steps.len();
            steps.extend(phase.steps.iter().map(Step::to_string).chain([TRACE_TAIL.to_owned()]));
            start..steps.len()
        });
        let phases = phases.collect();
        (steps, phases)
    }

    /// Returns the steps of an experiment that applies `injection` to phase `target`.
    pub(super) fn experiment_steps(
        &self,
        target: usize,
        injection: &Injection,
        recovery_limit: &str,
    ) -> Vec<String> {
        let Injection { before, beside, after, after_next } = injection;
        let count = self.phases.len();
        let mut steps: Vec<_> = self.roles.iter().chain(&self.setup).map(Step::to_string).collect();
        for (index, phase) in self.phases.iter().chain(&self.phases).enumerate() {
            if index == count {
                // The repetition could free a stuck cluster, so check the recovery first, unless a
                // message is still held.
                if after_next.is_empty() || target + 1 < count {
                    steps.push("try heal".to_owned());
                    steps.push(format!("expect recovery within {recovery_limit}"));
                }
                steps.extend(self.roles.iter().map(|step| optional(step, true)));
            }
            let own = phase.steps.iter().map(|step| optional(step, index >= count));
            if index != target {
                steps.extend(own);
            } else if beside.is_empty() {
                steps.extend(before.iter().cloned().chain(own).chain(after.iter().cloned()));
            } else {
                let words = |word: &str| [word.to_owned()];
                steps.extend(before.iter().cloned().chain(words("track")));
                steps.extend(beside.iter().cloned().chain(words("track")).chain(own));
                steps.extend(words("join").into_iter().chain(after.iter().cloned()));
            }
            if index == target + 1 {
                steps.extend(after_next.iter().cloned());
            }
        }
        steps
    }

    /// Returns a scenario with `steps` on `topic`.
    pub(super) fn scenario(&self, name: &str, steps: &[String], topic: &str) -> Scenario {
        let mut scenario = self.tables.clone();
        name.clone_into(&mut scenario.name);
        scenario.steps = steps.join("\n").replace(TOPIC, topic);
        scenario.topic.names = vec![topic.to_owned()];
        scenario
    }
}

impl Phase {
    /// Returns true if the phase begins by starting the node with this role.
    pub(super) fn starts(&self, role: &str) -> bool {
        let nodes = HealTarget::Nodes(vec![Selector::Named(role.to_owned())]);
        matches!(self.steps.first(), Some(Step { action: Action::HealStep(it), .. }) if it.what == nodes)
    }
}

/// Formats `step` so that a fault may defeat it. With `follows`, it is skipped after such a defeat.
fn optional(step: &Step, follows: bool) -> String {
    let mut step = step.clone();
    if let Action::Await(_, limit) | Action::Send { limit, .. } = &mut step.action
        && *limit == DEFAULT_TIMEOUT
    {
        *limit = STEP_TIMEOUT;
    }
    // After an unanswered request of these kinds, the checkers would not know which records must
    // survive. Its failure therefore ends the experiment with an unknown verdict.
    step.may_fail =
        !matches!(step.action, Action::Delete(_) | Action::Create(_) | Action::Configure(..));
    step.follows = follows;
    step.to_string()
}
