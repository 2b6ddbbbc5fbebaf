//! Parses a nightly suite file and expands it into runnable cells.

use std::collections::BTreeMap;
use std::path::Path;

use cluster::no_such;
use cluster::security::hide_secret;
use serde::Deserialize;

use super::cell::{Cell, CellInfo, Kind};
use super::selector::{Axis, Labelled, Selector};
use crate::campaign::prove::catalog;
use crate::campaign::{Release, Timeout, run_flags};
use crate::cli::plan::swarm_plan;
use crate::cli::{Cli, Command, given_flags};
use crate::plan::client::ClientChoice;
use crate::plan::system::{KafkaHome, SystemChoice, parse_system};
use crate::plan::{ClusterPlan, Plan, toml_error};
use crate::process::exit::Failure;
use crate::scenario::{self, Expectation, Scenario};

/// The default suite, which is also the commented template for `nightly init`.
pub(crate) const BUILT_IN: &str = include_str!("suite.toml");
/// Name of a matrix entry that is omitted from cell names.
const UNNAMED: &str = "default";
/// Flags that the night sets itself, or with which a run would not test its cell.
const RESERVED_FLAGS: [&str; 4] = ["seed", "results", "plan", "print-plan"];

/// Flags, as one whitespace-separated string or as a list of arguments.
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
            Self::Line(line) => line.split_whitespace().map(str::to_owned).collect(),
            Self::Words(words) => words.clone(),
        }
    }

    /// Returns the value of `--client`, the only flag that also applies to scenarios.
    fn client(&self) -> Result<ClientChoice, Failure> {
        let words = self.words();
        let joined = words.iter().find_map(|word| word.strip_prefix("--client="));
        let separate = words.iter().map(String::as_str).skip_while(|it| *it != "--client").nth(1);
        let Some(text) = joined.or(separate) else { return Ok(ClientChoice::default()) };
        text.parse::<ClientChoice>().map_err(|error| Failure::usage(format!("--client: {error}")))
    }
}

type Choices = BTreeMap<String, Flags>;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct File {
    systems: Vec<String>,
    #[serde(default)]
    flags: Flags,
    #[serde(default)]
    workloads: Choices,
    #[serde(default)]
    faults: Choices,
    #[serde(default)]
    settings: Choices,
    #[serde(default)]
    scenarios: Vec<String>,
    #[serde(default)]
    bugs: Vec<String>,
    #[serde(default)]
    known_issues: Vec<String>,
    #[serde(default)]
    without: Vec<Selector>,
    #[serde(default)]
    optional: Vec<Selector>,
}

#[derive(Debug)]
pub(crate) struct Suite {
    pub(crate) cells: Vec<Cell>,
    /// The known-issues files to load.
    pub(crate) known_issues: Vec<String>,
}

impl Suite {
    /// Expands the suite `text`. `system_config` holds broker config overrides for all its runs.
    ///
    /// # Errors
    /// Returns a bad-data failure for a malformed or empty suite, and a usage failure for invalid
    /// flags.
    pub(crate) fn parse(text: &str, system_config: &[String]) -> Result<Self, Failure> {
        let file: File = toml::from_str(text).map_err(|error| {
            let (line, what) = toml_error::describe(text, &error);
            Failure::bad_data(line.map_or(what.clone(), |line| format!("line {line}: {what}")))
        })?;
        let overrides: Vec<String> =
            system_config.iter().map(|config| format!("--system-config={config}")).collect();
        let mut others = scenario_cells(&file)?;
        for bug in &file.bugs {
            others.push(bug_cell(bug)?);
        }
        for other in &mut others {
            other.cell.words.extend_from_slice(&overrides);
        }
        file.validate_selectors(&others)?;
        let mut cells: Vec<Cell> = Vec::new();
        for mut labelled in matrix_cells(&file, &overrides)?.into_iter().chain(others) {
            if file.without.iter().any(|without| without.excludes(&labelled)) {
                continue;
            }
            labelled.cell.info.optional |= file.optional.iter().any(|it| it.matches(&labelled));
            match cells.iter().find(|cell| cell.name() == labelled.cell.name()) {
                None => cells.push(labelled.cell),
                Some(same) if same.words == labelled.cell.words => {}
                Some(other) => {
                    let message = format!("two different cells are named `{}`", other.name());
                    return Err(Failure::bad_data(message));
                }
            }
        }
        if cells.is_empty() {
            return Err(Failure::bad_data("the suite has nothing to run"));
        }
        Ok(Self { cells, known_issues: file.known_issues })
    }
}

/// One choice from each axis of the matrix.
#[derive(Clone)]
struct Combination {
    labels: Vec<(Axis, String)>,
    flags: Vec<String>,
}

impl File {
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

    /// `others` holds the scenario and bug cells.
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

fn info(name: String, system: &str, cluster: &ClusterPlan) -> CellInfo {
    let (system, release) = (system.to_owned(), Release::of(cluster));
    CellInfo { name, system, release, optional: false, unsupported: None }
}

fn matrix_cells(file: &File, overrides: &[String]) -> Result<Vec<Labelled>, Failure> {
    let mut cells = Vec::new();
    for system in &file.systems {
        let (kind, _) = parse_system(system)?;
        for Combination { labels, flags } in file.combinations() {
            if file.without.iter().any(|without| without.excludes_names(system, &labels)) {
                continue;
            }
            let names = labels.iter().map(|it| it.1.as_str()).filter(|name| *name != UNNAMED);
            let name = std::iter::once(system.as_str()).chain(names).collect::<Vec<_>>().join(" ");
            let mut words = vec!["test".to_owned(), format!("--system={system}")];
            // Default to short runs, so that many fit in the budget.
            for (flag, value) in run_flags(kind) {
                if !flags.iter().any(|word| word.starts_with(&format!("--{flag}"))) {
                    words.push(format!("--{flag}={value}"));
                }
            }
            words.extend(flags.into_iter().chain(overrides.to_vec()));
            let plan = plan(&name, &words)?;
            let (timeout, cluster) = (Some(Timeout::of_plan(&plan)), plan.cluster);
            let info = info(name, system, &cluster);
            let cell =
                Cell { info, kind: Kind::Test, timeout, cluster, client: plan.client, words };
            cells.push(Labelled { cell, labels });
        }
    }
    Ok(cells)
}

/// Builds a cell's plan, so that invalid flags are rejected before the night starts.
fn plan(name: &str, words: &[String]) -> Result<Plan, Failure> {
    let wrong = |why: String| Failure::usage(format!("{name}: {}", why.trim()));
    let line = || std::iter::once("highwater".to_owned()).chain(words.iter().cloned());
    let cli =
        <Cli as clap::Parser>::try_parse_from(line()).map_err(|error| wrong(error.to_string()))?;
    let Command::Test(args) = cli.command else {
        return Err(wrong("these are not flags of `highwater test`".to_owned()));
    };
    let given = given_flags(line().map(Into::into));
    let is_given = |name: &str| given.iter().any(|flag| flag.name == name);
    if let Some(flag) = RESERVED_FLAGS.into_iter().find(|flag| is_given(flag)) {
        return Err(wrong(format!("--{flag} cannot be used in a suite")));
    }
    let mut configs = args.producer.producer_config.iter().chain(&args.consumer.consumer_config);
    if let Some(secret) = configs.find(|config| hide_secret(config) != **config) {
        let config = hide_secret(secret);
        return Err(wrong(format!(
            "remove the credential {config}; suites are stored with results"
        )));
    }
    let plan = if args.swarm { swarm_plan(&args, &given) } else { Plan::from_args(&args) };
    let mut plan =
        plan.map_err(|failure| Failure { message: format!("{name}: {failure}"), ..failure })?;
    // `--swarm` and `--nemesis all` choose among the faults that the host supports.
    let names_faults = is_given("nemesis") && args.nemesis.nemesis.iter().all(|it| it != "all");
    if !names_faults && !is_given("nemesis-script") {
        plan.cluster.node_needs.clear();
    }
    Ok(plan)
}

/// Builds a cell per system for each variant of a built-in scenario, and for each file.
fn scenario_cells(file: &File) -> Result<Vec<Labelled>, Failure> {
    let mut cells = Vec::new();
    for argument in &file.scenarios {
        let found = scenario::find(std::slice::from_ref(argument))?;
        let is_built_in = argument == "all"
            || (scenario::source_of(argument).is_some() && !Path::new(argument).is_file());
        for variants in found.chunks(if is_built_in { 1 } else { usize::MAX }) {
            let name = if is_built_in { &variants[0].name } else { argument };
            let stem = name.split('/').next().filter(|_| is_built_in).unwrap_or(name);
            let labels = ["all", stem, name].map(|name| (Axis::Scenario, name.to_owned()));
            for system in &file.systems {
                let cell = scenario_cell(name, variants, system, &file.flags.client()?)?;
                cells.push(Labelled { cell, labels: labels.to_vec() });
            }
        }
    }
    Ok(cells)
}

fn scenario_cell(
    name: &str,
    variants: &[Scenario],
    system: &str,
    client: &ClientChoice,
) -> Result<Cell, Failure> {
    let SystemChoice { system: kind, version, kafka_home } =
        SystemChoice::resolve(system, KafkaHome::from_flag_or_env(None))?;
    let mut cluster = ClusterPlan { system: kind, version, kafka_home, ..ClusterPlan::default() };
    let mut info = info(format!("{system} scenario {name}"), system, &cluster);
    let mut unsupported = Vec::new();
    for variant in variants {
        if let Expectation::Unsupported(reason) = variant.expectation(&cluster, client) {
            unsupported.push(reason);
            continue;
        }
        let plan = variant.plan(Plan {
            cluster: cluster.clone(),
            client: client.clone(),
            ..Plan::default()
        });
        let plan = plan.map_err(|error| Failure::bad_data(format!("{}: {error}", info.name)))?;
        cluster.node_needs.extend(plan.cluster.node_needs);
    }
    // `scenario run` would exit with 0 without testing anything.
    if unsupported.len() == variants.len() {
        (info.optional, info.unsupported) = (true, unsupported.pop());
    }
    let mut words = ["scenario", "run", name, "--system", system].map(str::to_owned).to_vec();
    words.extend((!client.is_built_in()).then(|| format!("--client={client}")));
    Ok(Cell { info, kind: Kind::Scenario, timeout: None, cluster, client: client.clone(), words })
}

fn bug_cell(bug: &str) -> Result<Labelled, Failure> {
    if catalog().all(|case| case.bug != bug) {
        return Err(Failure::usage(no_such("bug", bug, catalog().map(|case| case.bug))));
    }
    let cluster = ClusterPlan::default();
    let info = info(format!("bug {bug}"), cluster.system.name(), &cluster);
    let words = ["prove", "--bugs", bug].map(str::to_owned).to_vec();
    let cell = Cell {
        info,
        kind: Kind::Bug,
        timeout: None,
        cluster,
        client: ClientChoice::default(),
        words,
    };
    Ok(Labelled { cell, labels: [bug, "all"].map(|name| (Axis::Bug, name.to_owned())).to_vec() })
}

#[cfg(test)]
pub(super) fn cells(text: &str, system_config: &[String]) -> Result<Vec<Cell>, Failure> {
    Ok(Suite::parse(text, system_config)?.cells)
}

#[cfg(test)]
mod tests;
