//! Combines the input of `replay` or `shrink` with the flags that override its plan.

use std::collections::BTreeSet;
use std::time::Duration;

use campaign::Target;
use campaign::findings::Located;
use campaign::replay::{
    ExistingCluster, Hypothesis, Pace, Parameter, infer, override_acks, recorded_steps,
    suspected_episodes, to_scenario,
};
use campaign::{Concurrency, default_jobs};
use history::Key;
use history::source::printable;
use nemesis::{Program, Step};
use report::explain::{Diagnosis, diagnose};
use rig::plan::load::client::ClientChoice;
use rig::plan::nodes::system::{
    BuildSource, KafkaHome, SystemChoice, SystemKind, parse_system, system_text,
};
use rig::plan::options::patch::PlanPatch;
use rig::plan::syntax::scope::Scope;
use rig::plan::{Plan, ScenarioPlan};
use rig::process::exit::Failure;
use rig::scenario::{Expectation, Scenario};
use rig::store::input::Input;

use super::selection::{no_hypothesis, select};
use crate::cli::{By, GivenFlag, IncidentArgs, given_flags};
use diagnosis::DefectId;

/// The flags that apply only to a timed fault schedule. All but the last replace the recorded faults.
const SCHEDULE_FLAGS: [&str; 7] = [
    "nemesis",
    "nemesis-script",
    "nemesis-interval",
    "nemesis-rhythm",
    "target",
    "network-partition",
    "time-limit",
];

/// A history to reproduce.
pub(super) struct Incident<'a> {
    pub(super) args: &'a IncidentArgs,
    pub(super) given: Vec<GivenFlag>,
    /// The user's options, with their properties files read.
    patch: PlanPatch,
    pub(super) input: Input,
    pub(super) target: Target,
    pub(super) diagnosis: Option<Diagnosis>,
    /// All diagnoses of the input.
    pub(super) findings: Vec<Diagnosis>,
    /// The known causes of the target.
    pub(super) causes: Vec<DefectId>,
    /// The recorded or inferred plan, without overrides.
    original: Plan,
    /// The inferred and assumed values of the plan. Empty if the plan was recorded.
    parameters: Vec<Parameter>,
    /// The faults that an inferred plan omits.
    unsupported: BTreeSet<String>,
    /// Set if the rig did not start the recorded cluster.
    existing: Option<ExistingCluster>,
    /// How the plan differs from the input.
    pub(super) notes: Vec<String>,
}

/// One way to reproduce an incident.
#[derive(Clone)]
pub(super) struct Replay {
    pub(super) plan: Plan,
    /// The scenario to run, or `None` if the faults follow a timed schedule.
    pub(super) scenario: Option<Scenario>,
    pub(super) hypothesis: Option<&'static str>,
    /// The inferred and assumed values that the plan uses.
    pub(super) parameters: Vec<Parameter>,
    pub(super) unsupported: BTreeSet<String>,
}

/// Returns the value of `--anomaly` that selects `finding`: its cause if that is known, or its anomaly.
fn name_of(finding: Located, diagnoses: &[Diagnosis]) -> Option<String> {
    let is_cause =
        |id: &String| diagnoses.iter().any(|it| it.known_cause().is_some() && it.cause == *id);
    finding.cause.filter(is_cause).or(finding.anomaly)
}

/// Run directories are shared, so a command in `test.json` runs only if the user gives it again.
fn reject_stored_commands(
    plan: &Plan,
    args: &IncidentArgs,
    given: &[GivenFlag],
    name: &str,
) -> Result<(), Failure> {
    if matches!(plan.client, ClientChoice::Exec(_))
        && !given.iter().any(|flag| flag.name == "client")
    {
        return Err(Failure::usage(format!(
            "{name} was recorded with --client exec:COMMAND, and stored commands are never run; \
             pass --client with that command or with another client"
        )));
    }
    if !plan.cluster.jvm_options.is_empty() && args.test.patch.cluster.jvm_option.is_none() {
        return Err(Failure::usage(format!(
            "{name} was recorded with JVM options, which can run commands; confirm or replace them \
             with --jvm-option: {}",
            printable(&plan.cluster.jvm_options.join(" "))
        )));
    }
    if let Some(app) = &plan.cluster.app
        && args.test.patch.workload.app.is_none()
    {
        return Err(Failure::usage(format!(
            "{name} tested an application, and stored commands are never run; confirm it with \
             --app {}",
            printable(&app.file.to_string_lossy())
        )));
    }
    Ok(())
}

impl<'a> Incident<'a> {
    pub(super) fn load(args: &'a IncidentArgs) -> Result<Self, Failure> {
        if args.test.patch.run.swarm.is_some() || args.test.plan.is_some() {
            return Err(Failure::usage(
                "--swarm and --plan replace the whole plan; use them with `highwater test`",
            ));
        }
        args.test.reject_existing()?;
        let (input, finding) = args.input.load_finding(&args.test.results)?;
        let given = given_flags(std::env::args_os());
        let mut findings = diagnose(&input.history, &input.verdict);
        // Only the steps of a hypothesis sample the state that shows an outage.
        if !input.history.nemesis.is_empty()
            || given.iter().any(|flag| flag.name == "nemesis" || flag.name == "nemesis-script")
        {
            findings.retain(|it| it.outage().is_none());
        }
        let of_finding =
            finding.filter(|_| args.anomaly.is_empty()).and_then(|it| name_of(it, &findings));
        let names = of_finding.map_or_else(|| args.anomaly.clone(), |it| vec![it]);
        let (mut target, diagnosis) = select(&names, &input, &findings)?;
        let (mut original, parameters, unsupported, mut notes) =
            if let Some(plan) = recorded_plan(&input)? {
                (plan, Vec::new(), BTreeSet::new(), Vec::new())
            } else {
                let none = Diagnosis::default();
                let found = diagnosis.as_ref().or(findings.first()).unwrap_or(&none);
                let inferred = infer(&input.history, found, Plan::default());
                (inferred.plan, inferred.parameters, inferred.unsupported, inferred.notes)
            };
        if let Some(logged) =
            diagnosis.as_ref().filter(|it| target.anomalies.is_empty() && it.outage().is_none())
        {
            let hypothesis = Hypothesis::new(&input.history, &original, &Key::from("t-0"), logged);
            target
                .anomalies
                .push(hypothesis.as_ref().map_or("lost-write", Hypothesis::anomaly).to_owned());
        }
        let only_prints = args.test.print_scenario || args.test.print_plan;
        if target.anomalies.is_empty() && target.outage().is_none() && !only_prints {
            if input.history.operations.is_empty() && !parameters.is_empty() {
                return Err(no_hypothesis(&input, findings.first()));
            }
            return Err(Failure::usage(format!(
                "{} has no violation to reproduce; select one with --anomaly NAME",
                input.name
            )));
        }
        if args.test.patch.cluster.system.is_some() {
            notes.clear();
        }
        let existing = ExistingCluster::of(&input.history);
        if let Some(existing) = &existing {
            let chosen = args.test.patch.cluster.system.as_deref().map(parse_system).transpose()?;
            notes.extend(existing.adapt(&mut original, chosen.map(|it| it.0)));
        }
        // The name of a scenario's run comes from its file, and may not be valid for `--name`.
        "replay".clone_into(&mut original.name);
        let cluster = &mut original.cluster;
        if matches!(cluster.system, SystemKind::Directory(_)) {
            // The input may come from anyone, so it must not choose the program to execute.
            let Some(system) = &args.test.patch.cluster.system else {
                return Err(Failure::usage(format!(
                    "{} ran {}, and stored paths are never started; name it with --system",
                    input.name, cluster.system
                )));
            };
            (cluster.system, cluster.version) = parse_system(system)?;
        }
        // A run on an existing cluster is repeated on a local one.
        cluster.existing = None;
        let home = cluster.build.kafka_home().map(|it| KafkaHome::Inherited(it.to_owned()));
        let home = home.or_else(|| KafkaHome::from_flag_or_env(None));
        // The in-repo broker has the version of this binary, regardless of the recorded one.
        let system = system_text(cluster.system, &cluster.version);
        let choice =
            SystemChoice::resolve(&system, home.filter(|_| cluster.build.image().is_none()))?;
        cluster.version = choice.version;
        if matches!(cluster.build, BuildSource::Release | BuildSource::Directory(_)) {
            cluster.build = choice.build;
        }
        reject_stored_commands(&original, args, &given, &input.name)?;
        let patch = args.test.patch.with_files_read_for(&original)?;
        notes.extend(changed_configs(&original, &patch)?);
        let causes = known_causes(&target, diagnosis.as_ref(), &findings);
        Ok(Self {
            args,
            given,
            patch,
            input,
            target,
            diagnosis,
            findings,
            causes,
            original,
            parameters,
            unsupported,
            existing,
            notes,
        })
    }

    /// Returns the `--system` value of the recorded system, with `BUILD` in place of its location.
    pub(super) fn system_placeholder(&self) -> String {
        match self.original.cluster.system {
            SystemKind::Directory(_) => "BUILD".to_owned(),
            system => format!("{system}@BUILD"),
        }
    }

    pub(super) fn jobs(&self, plan: &Plan) -> usize {
        Concurrency::of_flag(self.args.jobs.map(usize::from)).on(plan.cluster.system)
    }

    /// Returns the jobs of a search, which can load the host fully. It screens with pairs of attempts.
    pub(super) fn search_jobs(&self, plan: &Plan) -> usize {
        let pairs = default_jobs(plan.cluster.system) / 2;
        self.args.jobs.map_or((2 * pairs).max(1), usize::from)
    }

    pub(super) fn default_trigger(&self) -> By {
        let history = &self.input.history;
        if self.schedule_flag().is_some() {
            By::Time
        } else if self.lacks_faults() && self.hypothesis().is_some() {
            By::Diagnosis
        } else if self.has_steps() || self.args.test.print_scenario || !history.probes.is_empty() {
            By::Condition
        } else {
            By::Time
        }
    }

    fn has_steps(&self) -> bool {
        self.input.history.faults().steps.iter().any(|event| event.value.number.is_some())
    }

    fn lacks_faults(&self) -> bool {
        self.is_inferred() && self.original.nemesis.script.is_empty() && !self.has_steps()
    }

    /// Returns true if the input has only broker files, so that any fault must come from a hypothesis.
    pub(super) fn needs_hypothesis(&self) -> bool {
        self.lacks_faults() && self.input.history.operations.is_empty()
    }

    pub(super) const fn is_of_scenario(&self) -> bool {
        self.original.scenario.is_some()
    }

    pub(super) const fn is_inferred(&self) -> bool {
        !self.parameters.is_empty()
    }

    pub(super) fn hypothesis(&self) -> Option<Hypothesis> {
        let diagnosis = self.diagnosis.clone().unwrap_or_default();
        Hypothesis::new(
            &self.input.history,
            &self.original,
            &self.partition(&self.original),
            &diagnosis,
        )
    }

    pub(super) fn replay(&self, by: By) -> Result<Replay, Failure> {
        if self.needs_hypothesis() && !self.is_given("nemesis") && !self.is_given("nemesis-script")
        {
            if self.hypothesis().is_none() {
                return Err(no_hypothesis(&self.input, self.diagnosis.as_ref()));
            } else if !matches!(by, By::Diagnosis) {
                return Err(Failure::usage(
                    "broker files record no faults to schedule; use --by diagnosis, or choose faults with --nemesis",
                ));
            }
        }
        match (by, self.schedule_flag()) {
            (By::Time, None) if self.original.scenario.is_some() => self.recorded(Pace::Condition),
            (By::Time, _) => self.by_time(),
            (_, Some(flag)) => {
                Err(Failure::usage(format!("--{flag} applies only to `replay --by time`")))
            }
            (By::Condition, None) => self.recorded(Pace::Condition),
            (By::Diagnosis, None) => self.by_diagnosis(),
        }
    }

    fn by_time(&self) -> Result<Replay, Failure> {
        let mut plan = self.original.clone();
        let limit = self.args.test.patch.workload.time_limit;
        let has_faults = !plan.nemesis.faults.is_empty()
            || !plan.nemesis.script.is_empty()
            || plan.cluster.upgrade.is_some();
        if self.is_given("nemesis") || self.is_given("nemesis-script") {
            if plan.scenario.take().is_some() {
                plan.time_limit_ms = Plan::default().time_limit_ms;
            }
        } else if let Some(flag) = self.schedule_flag()
            && (plan.scenario.is_some() || plan.nemesis.faults.is_empty() && flag != "time-limit")
        {
            return Err(Failure::usage(format!(
                "--{flag} does not apply to recorded steps; add --nemesis to replace them"
            )));
        } else if has_faults && !self.is_inferred() && self.fault_flag().is_none() {
            let warm_up = Duration::from_millis(plan.warm_up_ms);
            return self.recorded(Pace::Time { limit: limit.map(|it| it.saturating_add(warm_up)) });
        }
        if self.existing.is_some() {
            // No option sets the group, whose prefix only kept it apart from the cluster's others.
            plan.queue.consumer.group = Plan::default().queue.consumer.group;
        }
        if let Some(limit) = limit {
            plan.nemesis.script.retain(|step| step.time() <= Some(limit));
        }
        Ok(Replay {
            plan: self.overridden(plan)?,
            scenario: None,
            hypothesis: None,
            parameters: self.parameters_except(&[]),
            unsupported: self.unsupported.clone(),
        })
    }

    /// Returns the recorded or inferred plan with the user's flags, and without its fault schedule.
    /// Steps replace that, so the replay's system need not support it.
    pub(super) fn own_plan(&self) -> Result<Plan, Failure> {
        self.overridden(self.without_schedule())
    }

    fn without_schedule(&self) -> Plan {
        let mut plan = self.original.clone();
        plan.nemesis = Plan::default().nemesis;
        plan.nemesis.faults.clear();
        plan
    }

    fn recorded(&self, pace: Pace) -> Result<Replay, Failure> {
        let plan = self.own_plan()?;
        let recorded =
            recorded_steps(&self.original, &self.input.history, &self.partition(&plan), pace);
        let replay = self.with_recorded(plan, recorded.program, "Recorded faults".to_owned())?;
        Ok(Replay { unsupported: recorded.unsupported, ..replay })
    }

    /// Returns the scenarios with only the episodes in which `target` probably began.
    pub(super) fn suspected_episodes(&self, target: &Target) -> Result<Vec<Scenario>, Failure> {
        let found = target.anomalies.iter().filter_map(|it| self.input.verdict.anomalies.get(it));
        let first = found.flat_map(|it| &it.examples).min_by_key(|example| example.ops.first());
        let events = self.diagnosis.as_ref().map(|it| &it.events).filter(|it| !it.is_empty());
        let evidence = events.or(first.map(|it| &it.ops)).map_or(&[][..], Vec::as_slice);
        let (plan, mut scenarios) = (self.own_plan()?, Vec::new());
        // Its own steps are a scenario's only start.
        if self.is_of_scenario() {
            return Ok(scenarios);
        }
        for program in suspected_episodes(&self.input.history, evidence) {
            let (title, mut plan) = ("Recorded episode with the evidence".to_owned(), plan.clone());
            if scenarios.is_empty() && !self.is_given("delivery-timeout") {
                // Each attempt ends by waiting for its sends. The Java client accepts no less.
                let producer = &mut plan.queue.producer;
                let least_ms = producer.request_timeout_ms.saturating_add(producer.linger_ms);
                producer.delivery_timeout_ms = least_ms.min(producer.delivery_timeout_ms);
            }
            scenarios.extend(self.with_recorded(plan, program, title)?.scenario);
        }
        Ok(scenarios)
    }

    fn with_recorded(
        &self,
        plan: Plan,
        mut program: Program,
        title: String,
    ) -> Result<Replay, Failure> {
        if self.is_given("acks") || self.overrides_config(Scope::Producer, "acks") {
            override_acks(&mut program, &plan);
        }
        if let Some(existing) = &self.existing {
            program = existing.on_nodes_of(&plan, program);
        }
        self.with_program(plan, &program, title)
    }

    fn by_diagnosis(&self) -> Result<Replay, Failure> {
        let hypothesis = self.hypothesis().ok_or_else(|| {
            Failure::usage(
                "--by diagnosis: neither the diagnosis nor broker logs suggest a scenario; add the \
                 brokers' server.log files, or choose faults with --nemesis",
            )
        })?;
        let mut plan = self.without_schedule();
        hypothesis.prepare(&mut plan, &self.partition(&self.original));
        let chosen = self.overridden(plan.clone())?;
        hypothesis.adapt(&mut plan, &chosen);
        let plan = self.overridden(plan)?;
        let program = hypothesis.program(&plan, &self.partition(&plan))?;
        let description = hypothesis.description();
        let replay = self.with_program(plan, &program, format!("Hypothesis: {description}"))?;
        let parameters = self.parameters_except(&hypothesis.unused_flags());
        Ok(Replay { hypothesis: Some(description), parameters, ..replay })
    }

    fn with_program(
        &self,
        plan: Plan,
        program: &Program,
        title: String,
    ) -> Result<Replay, Failure> {
        let about = self.diagnosis.as_ref().map_or_else(String::new, |diagnosis| {
            format!("Original incident: {}", diagnosis.summary)
        });
        let scenario = Scenario { title, about, ..to_scenario(&plan, program) };
        scenario.validate().map_err(|error| {
            Failure::usage(format!(
                "the steps do not fit the plan: {error}; try `replay --by time`"
            ))
        })?;
        let definition = plan.cluster.system.definition();
        let lacks =
            |step: &Step| Some(format!("`{step}` needs {}", definition.lacks_for(step.fault()?)?));
        program
            .steps
            .iter()
            .find_map(lacks)
            .map_or(Ok(()), |reason| Err(Failure::usage(reason)))?;
        let (name, steps) = (scenario.name.clone(), scenario.steps.clone());
        Ok(Replay {
            plan: plan.with_scenario(ScenarioPlan { name, steps, expected: Expectation::Valid })?,
            scenario: Some(scenario),
            hypothesis: None,
            parameters: self.parameters_except(&["time-limit"]),
            unsupported: BTreeSet::new(),
        })
    }

    fn overridden(&self, mut plan: Plan) -> Result<Plan, Failure> {
        // Drop inferred topic configs that would take precedence over the user's `--system-config`.
        if self.is_inferred() {
            plan.topic_config.retain(|name, _| !self.overrides_config(Scope::System, name));
        }
        let plan = self.patch.apply(plan)?.resolve()?;
        // A system.toml may substitute configs into commands.
        let is_plain = |text: &str| text.chars().all(|c| c.is_alphanumeric() || "._,-".contains(c));
        let configs = plan.cluster.configs();
        let unconfirmed = configs.iter().find(|(name, value)| {
            !(self.overrides_config(Scope::System, name) || is_plain(name) && is_plain(value))
        });
        match (plan.cluster.system, unconfirmed) {
            (SystemKind::Directory(_), Some((name, value))) => Err(Failure::usage(format!(
                "{} sets {name:?} to {value:?}; confirm or replace that with --system-config",
                self.input.name
            ))),
            _ => Ok(plan),
        }
    }

    /// Returns the parameters that are neither in `unused` nor overridden.
    fn parameters_except(&self, unused: &[&str]) -> Vec<Parameter> {
        let is_overridden = |parameter: &Parameter| match parameter.value.split_once('=') {
            Some((name, _)) => [Scope::Topic, Scope::System]
                .iter()
                .any(|scope| self.overrides_config(*scope, name)),
            None if parameter.flag.starts_with("nemesis") => {
                self.is_given("nemesis") || self.is_given("nemesis-script")
            }
            None => self.is_given(parameter.flag),
        };
        let used = self.parameters.iter().filter(|parameter| !unused.contains(&parameter.flag));
        used.filter(|parameter| !is_overridden(parameter)).cloned().collect()
    }

    /// Returns the partition with the anomaly if `plan` has it, and otherwise its first one.
    fn partition(&self, plan: &Plan) -> Key {
        let partitions = plan.queue.keys();
        let diagnosed = self.diagnosis.iter().filter_map(|diagnosis| diagnosis.partition.as_ref());
        let anomalies = self.target.anomalies.iter();
        let examples = anomalies.filter_map(|name| {
            self.input.verdict.anomalies.get(name)?.examples.first()?.key.as_ref()
        });
        let named = diagnosed.chain(examples).map(|name| Key::from(name.as_str()));
        let found = named.chain(partitions.first().cloned()).find(|key| partitions.contains(key));
        found.unwrap_or_else(|| Key::from(""))
    }

    fn is_given(&self, name: &str) -> bool {
        self.given.iter().any(|flag| flag.name == name)
    }

    fn overrides_config(&self, scope: Scope, name: &str) -> bool {
        self.patch.config(scope, name).is_some()
    }

    /// Returns a given flag that replaces the recorded faults.
    pub(super) fn fault_flag(&self) -> Option<&'static str> {
        self.schedule_flag().filter(|flag| *flag != "time-limit")
    }

    fn schedule_flag(&self) -> Option<&'static str> {
        SCHEDULE_FLAGS.into_iter().find(|flag| self.is_given(flag))
    }
}

/// Names the recorded broker configs that a system with its own configs does not have.
fn changed_configs(recorded: &Plan, patch: &PlanPatch) -> Result<Option<String>, Failure> {
    let chosen = patch.cluster.system.as_deref().map(parse_system).transpose()?;
    let Some((system, _)) = chosen else { return Ok(None) };
    let fixed = system.definition().fixed_configs();
    let configs = recorded.cluster.system_config.iter();
    let changed =
        configs.filter(|(name, value)| !fixed.is_empty() && fixed.get(*name) != Some(value));
    let changed: Vec<_> = changed.map(|(name, value)| format!("{name}={value}")).collect();
    Ok((!changed.is_empty())
        .then(|| format!("{system} does not have the recorded {}", changed.join(", "))))
}

/// Returns the cause of `diagnosis` and, unless the user selected that one, the target's others.
fn known_causes(
    target: &Target,
    diagnosis: Option<&Diagnosis>,
    findings: &[Diagnosis],
) -> Vec<DefectId> {
    let main = target.narrowed(diagnosis).defects.pop();
    let mut others = target.causes(findings);
    others.retain(|cause| target.defects.is_empty() && main.as_ref() != Some(cause));
    main.into_iter().chain(others).collect()
}

/// Returns the plan in the run directory, or else the one in the history.
fn recorded_plan(input: &Input) -> Result<Option<Plan>, Failure> {
    if let Some(run_dir) = &input.run_dir {
        let mut test =
            run_dir.read_test().map_err(|error| Failure::bad_data(format!("{error:#}")))?;
        // The version that the installed software reported overrides the requested one.
        if let Some(version) = test.versions.remove(test.plan.cluster.system.name()) {
            test.plan.cluster.version = version;
        }
        return Ok(Some(test.plan));
    }
    let invalid = |error: String| {
        Failure::bad_data(format!("{}: the `plan` event is invalid: {error}", input.name))
    };
    let Some(json) = input.history.plan.clone() else { return Ok(None) };
    let plan: Plan = serde_json::from_value(json).map_err(|error| invalid(error.to_string()))?;
    plan.queue.validate().map_err(|error| invalid(error.to_string()))?;
    Ok(Some(plan.portable()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listed_flags_exist() {
        crate::cli::given::assert_has_flags("replay", SCHEDULE_FLAGS);
    }
}
