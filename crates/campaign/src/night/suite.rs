//! Parses a nightly suite file and expands it into runnable test cases.

mod follow_up_plan;
mod misplaced;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use cluster::no_such;
use cluster::security::hide_secret;
use history::Capability;
use rig::plan::load::client::ClientChoice;
use rig::plan::nodes::system::parse_system;
use rig::plan::options::patch::PlanPatch;
use rig::plan::options::patch::options::Config;
use rig::plan::options::resolve::resolve;
use rig::plan::syntax::flag::GivenFlag;
use rig::plan::syntax::secrets;
use rig::plan::{ClusterPlan, Plan};
use rig::process::exit::Failure;
use rig::process::toml_error;
use rig::scenario::{self, Expectation, Scenario};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

pub use self::follow_up_plan::FollowUpPlan;
use super::case::{Kind, TestCase, TestCaseInfo};
use super::selector::{Axis, Labelled, Selector};
use super::software::{self, Software};
use super::store::Manifest;
use crate::known::BUILT_IN_NAME;
use crate::prove::catalog;
use crate::result::Release;
use crate::runner::{JobTemplate, Timeout, run_flags};

/// The commented suite from which `nightly init` starts.
const GENERATED: &str = include_str!("suite.toml");

/// The keys of [`GENERATED`] that have another name in the built-in suite.
const BUILT_IN_NAMES: [(&str, &str); 3] =
    [("targeted", "steered"), ("random", "drawn"), ("chained", "incidents")];

/// Returns the suite of a night without a file. Stored nights and acceptances refer to its test
/// cases by name, so those never change.
pub fn built_in() -> String {
    BUILT_IN_NAMES.iter().fold(GENERATED.to_owned(), |text, (name, built_in)| {
        text.replace(&format!("\n{name} ="), &format!("\n{built_in} ="))
    })
}

/// Returns the suite that `nightly init` writes, whose acceptances go to the file `known_issues`.
pub fn generated(known_issues: &Path) -> String {
    let files = toml::Value::from(vec![BUILT_IN_NAME, &known_issues.to_string_lossy()]);
    GENERATED.replace("\nknown-issues = [\"builtin\"]", &format!("\nknown-issues = {files}"))
}

/// Name of a matrix entry that is omitted from test case names.
const UNNAMED: &str = "default";
const NO_MATRIX: &str = "random runs: the suite lists only scenarios, and nothing in [faults]";
/// Flags that the night sets itself, or with which a run would not test its test case.
const RESERVED_FLAGS: [&str; 8] = [
    "system",
    "build-label",
    "bootstrap-server",
    "seed",
    "results",
    "plan",
    "print-plan",
    "print-scenario",
];

/// Flags of `nightly` that are easily taken for keys of a suite.
const FLAGS_OF_NIGHTLY: [&str; 7] =
    ["budget", "build-label", "jobs", "keep", "results", "seed", "shard"];

/// Flags, as one string with the quotes of a shell or as a list of arguments.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(untagged)]
enum Flags {
    Line(String),
    Words(Vec<String>),
}

impl Default for Flags {
    fn default() -> Self {
        Self::Words(Vec::new())
    }
}

impl Flags {
    fn words(&self) -> Vec<String> {
        match self {
            Self::Line(line) => split(line).unwrap_or_default(),
            Self::Words(words) => words.clone(),
        }
    }

    fn validate(&self) -> Result<(), Failure> {
        if matches!(self, Self::Line(line) if split(line).is_none()) {
            return Err(Failure::bad_data("flags have an unclosed quote"));
        }
        self.reject_credentials()
    }

    /// Fails if a config has a credential, and not just a reference to one.
    fn reject_credentials(&self) -> Result<(), Failure> {
        let text = self.words().join(" ");
        let configs = text.split("-config").skip(1).map(|it| it.trim_start_matches([' ', '=']));
        for config in configs {
            let value = config.split_once('=').and_then(|(_, rest)| rest.split(' ').next());
            let hidden = hide_secret(config);
            if hidden != config && value.and_then(secrets::variable).is_none() {
                return Err(Failure::usage(format!(
                    "remove the credential {hidden}; suites are stored with results. A broker \
                     config can take its value from ${{env:HIGHWATER_SECRET_NAME}}"
                )));
            }
        }
        Ok(())
    }
}

/// Splits flags as a shell does. Without quotes, `\` and `#` have no special meaning.
fn split(line: &str) -> Option<Vec<String>> {
    if line.contains(['\'', '"']) {
        shlex::split(line)
    } else {
        Some(line.split_whitespace().map(str::to_owned).collect())
    }
}

/// Reads a list of names, or a single one.
fn names<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<String>, D::Error> {
    match toml::Value::deserialize(input)? {
        toml::Value::String(name) => Ok(vec![name]),
        other => other.try_into().map_err(|_| D::Error::custom("expected a list of strings")),
    }
}

type Choices = BTreeMap<String, Flags>;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct File {
    #[serde(deserialize_with = "names")]
    systems: Vec<String>,
    #[serde(default)]
    flags: Flags,
    #[serde(default)]
    workloads: Choices,
    #[serde(default)]
    faults: Choices,
    #[serde(default)]
    settings: Choices,
    #[serde(default, deserialize_with = "names")]
    scenarios: Vec<String>,
    #[serde(default, alias = "experiments")]
    rounds: bool,
    #[serde(default, deserialize_with = "names")]
    bugs: Vec<String>,
    #[serde(default, deserialize_with = "names")]
    known_issues: Vec<String>,
    follow_up: Option<f64>,
    baseline: Option<String>,
    #[serde(default)]
    accept_baseline: bool,
    #[serde(default)]
    without: Vec<Selector>,
    #[serde(default)]
    optional: Vec<Selector>,
}

#[derive(Debug)]
pub struct Suite {
    pub cases: Vec<TestCase>,
    /// The known-issues files to load.
    pub known_issues: Vec<String>,
    /// Describes the flags that do not apply to every test case, or the lack of random runs.
    pub omitted: Option<String>,
    pub follow_up: FollowUpPlan,
}

impl Suite {
    /// Expands the suite `text`. `system_config` holds broker config overrides for all its runs.
    ///
    /// # Errors
    /// Returns a bad-data failure for a malformed or empty suite, and a usage failure for invalid
    /// flags.
    pub fn parse(text: &str, system_config: &[String]) -> Result<Self, Failure> {
        Self::parse_within(text, system_config, Duration::MAX)
    }

    /// Expands the suite for a night of `budget`.
    ///
    /// # Errors
    /// As for [`Self::parse`].
    pub fn parse_within(
        text: &str,
        system_config: &[String],
        budget: Duration,
    ) -> Result<Self, Failure> {
        misplaced::reject_misplaced_keys(text)?;
        let file: File = toml::from_str(text).map_err(|error| {
            let (line, mut what) = toml_error::describe(text, &error);
            let key = error.span().and_then(|span| text.get(span));
            if let Some(key) = key.filter(|key| FLAGS_OF_NIGHTLY.contains(key)) {
                what = format!("`{key}` is not a key of a suite; use `highwater nightly --{key}`");
            }
            Failure::bad_data(line.map_or(what.clone(), |line| format!("line {line}: {what}")))
        })?;
        let choices = [&file.workloads, &file.faults, &file.settings].into_iter();
        let mut flags = choices.flat_map(Choices::values).chain([&file.flags]);
        flags.try_for_each(Flags::validate)?;
        let mut others = scenario_cases(&file)?;
        for system in file.systems.iter().filter(|_| file.rounds) {
            others.push(rounds_case(system, &file.flags)?);
        }
        for bug in &file.bugs {
            others.push(bug_case(bug)?);
        }
        for other in &mut others {
            let mut of_bug = JobTemplate::default();
            let patch = &mut other.case.flags.as_mut().unwrap_or(&mut of_bug).patch;
            patch.cluster.system_config = Some(configs(system_config));
            *patch = patch.with_files_read()?;
            other
                .case
                .words
                .extend(patch.inline_configs(Vec::new()).iter().flat_map(GivenFlag::words));
        }
        file.validate_selectors(&others)?;
        let mut cases: Vec<TestCase> = Vec::new();
        let has_matrix = file.has_matrix()?;
        let matrix =
            if has_matrix { matrix_cases(&file, system_config, budget)? } else { Vec::new() };
        for mut labelled in matrix.into_iter().chain(others) {
            if file.without.iter().any(|without| without.excludes(&labelled)) {
                continue;
            }
            labelled.case.info.optional |= file.optional.iter().any(|it| it.matches(&labelled));
            match cases.iter().find(|case| case.name() == labelled.case.name()) {
                None => cases.push(labelled.case),
                Some(same) if same.words == labelled.case.words => {}
                Some(other) => {
                    let message = format!("two different test cases are named `{}`", other.name());
                    return Err(Failure::bad_data(message));
                }
            }
        }
        if cases.is_empty() {
            return Err(Failure::bad_data("the suite has nothing to run"));
        }
        file.require_software(&cases)?;
        let omitted =
            file.omitted_flags(&cases).or_else(|| (!has_matrix).then(|| NO_MATRIX.to_owned()));
        let follow_up = FollowUpPlan::new(file.follow_up, file.baseline, file.accept_baseline)?;
        Ok(Self { omitted, cases, known_issues: file.known_issues, follow_up })
    }

    /// Returns what the manifest of a night takes from the suite, whose source is `text`.
    pub fn manifest(&self, text: String) -> Manifest {
        let file = self.known_issues.iter().find(|it| *it != BUILT_IN_NAME).map(PathBuf::from);
        Manifest {
            suite: text,
            acceptances: file.map(|it| [it.clone(), std::path::absolute(&it).unwrap_or(it)]),
            setups: self.cases.iter().map(|it| (it.name().to_owned(), it.setup())).collect(),
            cases: self.cases.iter().map(|case| case.info.clone()).collect(),
            omitted: self.omitted.iter().cloned().collect(),
            ..Manifest::default()
        }
    }
}

/// One choice from each axis of the matrix.
#[derive(Clone)]
struct Combination {
    labels: Vec<(Axis, String)>,
    flags: Vec<String>,
}

impl File {
    /// Returns false if the suite lists only scenarios, and nothing in it describes a random run.
    fn has_matrix(&self) -> Result<bool, Failure> {
        let has_tables =
            [&self.workloads, &self.faults, &self.settings].iter().any(|it| !it.is_empty());
        let is_of_matrix = |flag: &GivenFlag| !software::OPTIONS.contains(&flag.name.as_str());
        Ok(self.scenarios.is_empty()
            || self.rounds
            || has_tables
            || parse_flags(&self.flags.words())?.iter().any(is_of_matrix))
    }

    fn combinations(&self) -> Vec<Combination> {
        let unnamed = Choices::from([(UNNAMED.to_owned(), Flags::default())]);
        let mut all = vec![Combination { labels: Vec::new(), flags: self.flags.words() }];
        for (axis, choices) in [
            (Axis::Workload, &self.workloads),
            (Axis::Fault, &self.faults),
            (Axis::Setting, &self.settings),
        ] {
            for partial in std::mem::take(&mut all) {
                for (name, flags) in if choices.is_empty() { &unnamed } else { choices } {
                    let mut combination = partial.clone();
                    combination.labels.push((axis, name.clone()));
                    combination.flags.extend(flags.words());
                    all.push(combination);
                }
            }
        }
        all
    }

    /// Fails if the suite names a build that none of `cases` runs.
    fn require_software(&self, cases: &[TestCase]) -> Result<(), Failure> {
        let flags = parse_flags(&self.flags.words())?;
        for (flag, is_used) in [
            ("kafka-home", cases.iter().any(|case| case.cluster.build.kafka_home().is_some())),
            ("program", cases.iter().any(|case| case.cluster.build.program().is_some())),
        ] {
            if !is_used && flags.iter().any(|given| given.name == flag) {
                return Err(Failure::bad_data(format!(
                    "flags: no test case runs the build of --{flag}; check `systems` and --backend"
                )));
            }
        }
        Ok(())
    }

    fn omitted_flags(&self, cases: &[TestCase]) -> Option<String> {
        let flags = parse_flags(&self.flags.words()).ok()?;
        let names = flags.iter().map(|flag| flag.name.as_str());
        let names: BTreeSet<_> = names
            .filter(|name| !software::OPTIONS.contains(name) && !["swarm", "app"].contains(name))
            .collect();
        let has_others = cases.iter().any(|it| matches!(it.kind, Kind::Scenario | Kind::Rounds));
        (has_others && !names.is_empty()).then(|| {
            let names = Vec::from_iter(names).join(", --");
            format!("--{names} in scenarios and rounds, which use their own options")
        })
    }

    /// `others` holds the scenario and bug test cases.
    fn validate_selectors(&self, others: &[Labelled]) -> Result<(), Failure> {
        let matrix = self.combinations().into_iter().flat_map(|it| it.labels);
        let defined: Vec<_> =
            matrix.chain(others.iter().flat_map(|it| it.labels.clone())).collect();
        for (table, selectors) in [("without", &self.without), ("optional", &self.optional)] {
            let checked = selectors.iter().try_for_each(|it| it.validate(&self.systems, &defined));
            checked.map_err(|error| Failure::bad_data(format!("[[{table}]]: {error}")))?;
        }
        Ok(())
    }
}

fn info(name: String, system: &str, cluster: &ClusterPlan) -> TestCaseInfo {
    let (system, release) = (system.to_owned(), Release::of(cluster));
    TestCaseInfo { name, system, release, optional: false, unsupported: None }
}

/// Runs are short by default, so that many fit in a night. The steered ones complete their cycles if
/// that takes at most half of a `budget`.
fn matrix_cases(
    file: &File,
    system_config: &[String],
    budget: Duration,
) -> Result<Vec<Labelled>, Failure> {
    let mut choices = Vec::new();
    for system in &file.systems {
        let short = run_flags(parse_system(system)?.0);
        let mut unlimited = short.clone();
        unlimited.retain(|flag| flag.name != "time-limit");
        for Combination { labels, flags } in file.combinations() {
            if file.without.iter().any(|without| without.excludes_names(system, &labels)) {
                continue;
            }
            let names = labels.iter().map(|it| it.1.as_str()).filter(|name| *name != UNNAMED);
            let name = std::iter::once(system.as_str()).chain(names).collect::<Vec<_>>().join(" ");
            if let Some(reason) = unsupported_fault(system, &flags)? {
                let (mut case, _) = matrix_case(&name, system, &short, &[], system_config)?;
                (case.info.optional, case.info.unsupported) = (true, Some(reason));
                choices.push((Ok(case), None, labels));
                continue;
            }
            let with = |defaults: &[GivenFlag]| {
                matrix_case(&name, system, defaults, &flags, system_config)
                    .map_err(|failure| Failure { message: format!("{name}: {failure}"), ..failure })
            };
            let cycle = with(&unlimited).ok().filter(|(_, completes_cycle)| *completes_cycle);
            choices.push((with(&short).map(|it| it.0), cycle.map(|it| it.0), labels));
        }
    }
    let cycles_ms = choices.iter().filter_map(|it| Some(it.1.as_ref()?.time_limit_ms)).sum();
    let has_time = Duration::from_millis(cycles_ms) <= budget / 2;
    let choose = |(short, cycle, labels): (Result<TestCase, Failure>, Option<TestCase>, _)| {
        Ok(Labelled { case: cycle.filter(|_| has_time).map_or(short, Ok)?, labels })
    };
    choices.into_iter().map(choose).collect()
}

/// Returns the reason why `system` cannot get one of the faults that `flags` list, on any host.
fn unsupported_fault(system: &str, flags: &[String]) -> Result<Option<String>, Failure> {
    let definition = parse_system(system)?.0.definition();
    let listed = JobTemplate::read(flags).ok().and_then(|it| it.patch.nemesis.nemesis);
    let mut faults = listed.iter().flatten().filter_map(|name| name.trim().parse().ok());
    Ok(faults.find_map(|fault| Some(format!("{fault} needs {}", definition.lacks_for(fault)?))))
}

/// Returns the test case that runs `flags` over `defaults`, and whether its runs complete their cycle.
fn matrix_case(
    name: &str,
    system: &str,
    defaults: &[GivenFlag],
    flags: &[String],
    system_config: &[String],
) -> Result<(TestCase, bool), Failure> {
    let given = parse_flags(flags)?;
    let (listed, plan) = plan(system, defaults, flags, system_config)?;
    let mut words = vec!["test".to_owned(), format!("--system={system}")];
    let is_set = |name: &str| given.iter().any(|flag| flag.name == name);
    words.extend(defaults.iter().filter(|it| !is_set(&it.name)).flat_map(GivenFlag::words));
    let software = Software::new(system, &given, &["upgrade-to"]);
    if listed.patch.config_files.is_empty() {
        words.extend(flags.iter().cloned().chain(config_flags(system_config)));
    } else {
        words.extend(listed.patch.inline_configs(given).iter().flat_map(GivenFlag::words));
    }
    let completes_cycle = plan.completes_cycle();
    // Replica probes add the states of replication, most of which need three replicas.
    let can_reach_half =
        plan.replication_factor >= 3 || !plan.cluster.system.supports(Capability::ReplicaProbes);
    let case = TestCase {
        info: info(name.to_owned(), system, &plan.cluster),
        kind: Kind::Test,
        software,
        timeout: Some(Timeout::of_plan(&plan)),
        time_limit_ms: plan.expected_ms(),
        is_steered: plan.is_steered() && plan.cluster.app.is_none() && can_reach_half,
        cluster: plan.cluster,
        client: plan.client,
        flags: Some(listed),
        words,
    };
    Ok((case, completes_cycle))
}

/// Parses the flags that a suite lists.
fn parse_flags(words: &[String]) -> Result<Vec<GivenFlag>, Failure> {
    // The parser does not know all of the reserved flags.
    let mut names = words.iter().filter_map(|word| word.strip_prefix("--")?.split('=').next());
    if let Some(flag) = names.find(|name| RESERVED_FLAGS.contains(name)) {
        return Err(Failure::usage(format!("--{flag} cannot be used in a suite")));
    }
    JobTemplate::flags(words)
}

fn configs(system_config: &[String]) -> Vec<Config> {
    system_config.iter().cloned().map(Config).collect()
}

fn config_flags(system_config: &[String]) -> impl Iterator<Item = String> {
    system_config.iter().map(|config| format!("--system-config={config}"))
}

/// Returns the options of a matrix test case and one of its plans, so that invalid flags are rejected
/// before the night starts.
fn plan(
    system: &str,
    defaults: &[GivenFlag],
    flags: &[String],
    system_config: &[String],
) -> Result<(JobTemplate, Plan), Failure> {
    let mut listed = JobTemplate::read(flags)?;
    let mut of_night = PlanPatch::default();
    of_night.cluster.system = Some(system.to_owned());
    of_night.cluster.system_config = Some(configs(system_config));
    listed.patch =
        PlanPatch::from_flags(defaults)?.then(&listed.patch).then(&of_night).with_files_read()?;
    let mut plan = resolve(&[&listed.patch])?;
    // `--swarm` and `--nemesis all` choose among the faults that the host supports.
    let nemesis = &listed.patch.nemesis;
    if nemesis.selects_all() || (nemesis.nemesis.is_none() && nemesis.nemesis_script.is_none()) {
        plan.cluster.node_needs.clear();
    }
    // Likewise for the client library.
    plan.client = listed.patch.workload.client.clone().unwrap_or_default();
    Ok((listed, plan))
}

/// Builds a test case per system for each variant of a built-in scenario, and for each file.
fn scenario_cases(file: &File) -> Result<Vec<Labelled>, Failure> {
    let mut cases = Vec::new();
    for argument in &scenario::with_files(&file.scenarios)? {
        let found = scenario::find(std::slice::from_ref(argument))?;
        let is_name = argument.contains('*') || scenario::source_of(argument).is_some();
        let is_built_in = argument == "all" || (is_name && !Path::new(argument).is_file());
        for variants in found.chunks(if is_built_in { 1 } else { usize::MAX }) {
            let name = if is_built_in { &variants[0].name } else { argument };
            let stem = name.split('/').next().filter(|_| is_built_in).unwrap_or(name);
            let labels = ["all", stem, name].map(|name| (Axis::Scenario, name.to_owned()));
            for system in &file.systems {
                let case = scenario_case(name, variants, system, &file.flags)?;
                cases.push(Labelled { case, labels: labels.to_vec() });
            }
        }
    }
    Ok(cases)
}

fn scenario_case(
    name: &str,
    variants: &[Scenario],
    system: &str,
    of_suite: &Flags,
) -> Result<TestCase, Failure> {
    // `--app` applies only to the scenarios that were written for an application.
    let has_app = variants.iter().any(|variant| variant.options.workload.app.is_some());
    let software = Software::new(
        system,
        &parse_flags(&of_suite.words())?,
        has_app.then_some("app").as_slice(),
    );
    let flags = software.patch()?;
    let mut cluster = ClusterPlan::from_args(&flags.cluster)?;
    let mut info = info(format!("{system} scenario {name}"), system, &cluster);
    let mut unsupported = Vec::new();
    for variant in variants {
        let plan = variant.plan(&flags);
        let plan = plan.map_err(|error| Failure::bad_data(format!("{}: {error}", info.name)))?;
        cluster.app.clone_from(&plan.cluster.app);
        match variant.expectation(&plan.cluster, &plan.client) {
            Expectation::Unsupported(reason) => unsupported.push(reason),
            _ => cluster.node_needs.extend(plan.cluster.node_needs),
        }
    }
    // `scenario run` would exit with 0 without testing anything.
    if unsupported.len() == variants.len() {
        (info.optional, info.unsupported) = (true, unsupported.pop());
    }
    Ok(TestCase {
        info,
        kind: Kind::Scenario,
        timeout: None,
        time_limit_ms: 0,
        is_steered: false,
        cluster,
        client: flags.workload.client.clone().unwrap_or_default(),
        flags: Some(JobTemplate::of_scenarios(variants.to_vec(), flags)),
        words: software.command(&["scenario", "run", name]),
        software,
    })
}

fn rounds_case(system: &str, of_suite: &Flags) -> Result<Labelled, Failure> {
    let software = Software::new(system, &parse_flags(&of_suite.words())?, &[]);
    let flags = software.patch()?;
    let cluster = ClusterPlan::from_args(&flags.cluster)?;
    let case = TestCase {
        info: info(format!("{system} experiments"), system, &cluster),
        kind: Kind::Rounds,
        timeout: None,
        time_limit_ms: 0,
        is_steered: false,
        cluster,
        client: flags.workload.client.clone().unwrap_or_default(),
        flags: Some(JobTemplate::of_scenarios(Vec::new(), flags)),
        words: software.command(&["hunt", "--random-share=0"]),
        software,
    };
    Ok(Labelled { case, labels: Vec::new() })
}

fn bug_case(bug: &str) -> Result<Labelled, Failure> {
    if catalog().all(|case| case.bug != bug) {
        return Err(Failure::usage(no_such("bug", bug, catalog().map(|case| case.bug))));
    }
    let cluster = ClusterPlan::default();
    let info = info(format!("bug {bug}"), cluster.system.name(), &cluster);
    let words = ["prove", "--bugs", bug].map(str::to_owned).to_vec();
    let case = TestCase {
        info,
        kind: Kind::Bug,
        // Seeded bugs test the rig, and exist only in this executable.
        software: Software::new(cluster.system.name(), &[], &[]),
        timeout: None,
        time_limit_ms: 0,
        is_steered: false,
        cluster,
        client: ClientChoice::default(),
        flags: None,
        words,
    };
    Ok(Labelled { case, labels: [bug, "all"].map(|name| (Axis::Bug, name.to_owned())).to_vec() })
}

#[cfg(test)]
pub(super) fn cases(text: &str, system_config: &[String]) -> Result<Vec<TestCase>, Failure> {
    Ok(Suite::parse(text, system_config)?.cases)
}

#[cfg(test)]
mod tests;
