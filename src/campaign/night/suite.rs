//! Parses a nightly suite file and expands it into runnable cells.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::campaign::{Timeout, command_line, run_flags};
use crate::cli::plan::swarm_plan;
use crate::cli::{Cli, Command, given_flags};
use crate::plan::Plan;
use crate::plan::system::{SystemKind, parse_system};
use crate::plan::toml_error;
use crate::process::exit::Failure;

/// The default suite, which is also the commented template for `nightly init`.
pub(crate) const BUILT_IN: &str = include_str!("suite.toml");
/// Name of a matrix entry that is omitted from cell names.
const UNNAMED: &str = "default";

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
}

type Axis = BTreeMap<String, Flags>;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    systems: Vec<String>,
    #[serde(default)]
    flags: Flags,
    #[serde(default)]
    workloads: Axis,
    #[serde(default)]
    faults: Axis,
    #[serde(default)]
    settings: Axis,
    #[serde(default)]
    scenarios: Vec<String>,
    #[serde(default)]
    bugs: Vec<String>,
    #[serde(default)]
    without: Vec<Without>,
}

/// A pattern of combinations to exclude from the matrix.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Without {
    systems: Option<String>,
    workloads: Option<String>,
    faults: Option<String>,
    settings: Option<String>,
}

/// The kind of run that a cell executes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// `highwater test`, with a different seed each time.
    Test,
    /// A scenario. Its steps are fixed, so it runs once per nightly.
    Scenario,
    /// A seeded bug that must be caught.
    Bug,
}

/// A unit of the suite that gets its own result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Cell {
    /// Name in reports, such as `kafka groups power`.
    pub(crate) name: String,
    pub(crate) kind: Kind,
    /// The value of `--system`.
    pub(crate) system: String,
    /// The timeout of a run, if its plan is known in advance.
    pub(crate) timeout: Option<Timeout>,
    /// Command-line arguments, without the seed.
    words: Vec<String>,
}

impl Cell {
    /// Returns the command-line arguments of a run with `seed`.
    pub(crate) fn words(&self, seed: u64) -> Vec<String> {
        let mut words = self.words.clone();
        words.push(format!("--seed={seed}"));
        words
    }

    /// Returns the shell command for a run with `seed`.
    pub(crate) fn command(&self, seed: u64) -> String {
        command_line(&self.words(seed))
    }

    /// Returns the system without its version.
    pub(crate) fn system_kind(&self) -> SystemKind {
        parse_system(&self.system).map_or(SystemKind::Highwater, |(kind, _)| kind)
    }
}

/// Expands the suite `text` into cells. `extra` holds broker config overrides for its runs.
///
/// # Errors
/// Returns a bad-data failure for a malformed or empty suite, and a usage failure for invalid
/// flags.
pub(crate) fn cells(text: &str, extra: &[String]) -> Result<Vec<Cell>, Failure> {
    let file: File = toml::from_str(text).map_err(|error| {
        let (line, what) = toml_error::describe(text, &error);
        Failure::bad_data(line.map_or(what.clone(), |line| format!("line {line}: {what}")))
    })?;
    file.without.iter().try_for_each(|without| without.validate(&file))?;
    let settings: Vec<String> =
        extra.iter().map(|setting| format!("--system-config={setting}")).collect();
    let mut cells = tests(&file, &settings)?;
    for name in &scenarios(&file.scenarios)? {
        for system in &file.systems {
            let words = ["scenario", "run", name, "--system", system].map(str::to_owned);
            cells.push(Cell {
                name: format!("{system} scenario {name}"),
                kind: Kind::Scenario,
                timeout: None,
                system: system.clone(),
                words: words.into_iter().chain(settings.clone()).collect(),
            });
        }
    }
    if !file.bugs.is_empty() && !cfg!(feature = "seeded-bugs") {
        return Err(Failure::usage(
            "bugs: this build has no seeded bugs; rebuild with `cargo build --release --features seeded-bugs`",
        ));
    }
    cells.extend(file.bugs.iter().map(|bug| Cell {
        name: format!("bug {bug}"),
        kind: Kind::Bug,
        timeout: None,
        system: SystemKind::Highwater.to_string(),
        words: ["prove", "--bugs", bug].map(str::to_owned).to_vec(),
    }));
    if cells.is_empty() {
        return Err(Failure::bad_data("the suite has nothing to run"));
    }
    Ok(cells)
}

fn tests(file: &File, settings: &[String]) -> Result<Vec<Cell>, Failure> {
    let unnamed = Axis::from([(UNNAMED.to_owned(), Flags::default())]);
    let or_unnamed = |axis| if Axis::is_empty(axis) { &unnamed } else { axis };
    let axes = [&file.workloads, &file.faults, &file.settings].map(or_unnamed);
    let mut cells = Vec::new();
    for system in &file.systems {
        let (kind, _) = parse_system(system)?;
        for workload in axes[0] {
            for fault in axes[1] {
                for setting in axes[2] {
                    let names = [system, workload.0, fault.0, setting.0];
                    if file.without.iter().any(|without| without.fits(names)) {
                        continue;
                    }
                    let parts = [&file.flags, workload.1, fault.1, setting.1];
                    let flags: Vec<String> = parts.iter().flat_map(|part| part.words()).collect();
                    let labels = names.into_iter().filter(|name| *name != UNNAMED);
                    let name = labels.map(String::as_str).collect::<Vec<_>>().join(" ");
                    let mut words = vec!["test".to_owned(), format!("--system={system}")];
                    // Default to short runs, so that many fit in the budget.
                    for (flag, value) in run_flags(kind) {
                        if !flags.iter().any(|word| word.starts_with(&format!("--{flag}"))) {
                            words.push(format!("--{flag}={value}"));
                        }
                    }
                    words.extend(flags.into_iter().chain(settings.to_vec()));
                    let timeout = Some(Timeout::of_plan(&plan(&name, &words)?));
                    cells.push(Cell {
                        name,
                        kind: Kind::Test,
                        timeout,
                        system: system.clone(),
                        words,
                    });
                }
            }
        }
    }
    Ok(cells)
}

impl Without {
    /// Rejects a name that the suite does not define, because it would exclude nothing.
    fn validate(&self, file: &File) -> Result<(), Failure> {
        let names = |axis: &Axis| {
            if axis.is_empty() { vec![UNNAMED.to_owned()] } else { axis.keys().cloned().collect() }
        };
        // Accept any valid system, so that a suite can keep exclusions for one that it no longer
        // runs.
        if let Some(system) = &self.systems {
            parse_system(system)
                .map_err(|error| Failure::bad_data(format!("[[without]]: {error}")))?;
        }
        for (axis, name, known) in [
            ("workload", &self.workloads, names(&file.workloads)),
            ("fault", &self.faults, names(&file.faults)),
            ("setting", &self.settings, names(&file.settings)),
        ] {
            if let Some(name) = name.as_ref().filter(|name| !known.contains(name)) {
                let error = cluster::no_such(axis, name, known.iter().map(String::as_str));
                return Err(Failure::bad_data(format!("[[without]]: {error}")));
            }
        }
        Ok(())
    }

    fn fits(&self, names: [&String; 4]) -> bool {
        let wanted = [&self.systems, &self.workloads, &self.faults, &self.settings];
        wanted.into_iter().zip(names).all(|(one, name)| one.as_ref().is_none_or(|one| one == name))
    }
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
    let plan = if args.swarm {
        swarm_plan(&args, &given_flags(line().map(Into::into)))
    } else {
        Plan::from_args(&args)
    };
    plan.map_err(|failure| Failure { message: format!("{name}: {failure}"), ..failure })
}

/// Expands scenario names so that each variant gets its own cell.
fn scenarios(names: &[String]) -> Result<Vec<String>, Failure> {
    if names.is_empty() {
        return Ok(Vec::new());
    }
    let found = crate::scenario::find(names)?;
    let by_file = names.iter().filter(|name| name.to_lowercase().ends_with(".toml"));
    let built_in = found.iter().map(|scenario| scenario.name.clone());
    Ok(if by_file.clone().next().is_some() {
        // A scenario file is identified by its path.
        names.iter().filter(|name| *name != "all").cloned().collect()
    } else {
        built_in.collect()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(text: &str) -> Vec<String> {
        cells(text, &[]).unwrap().into_iter().map(|cell| cell.name).collect()
    }

    #[test]
    fn exclusion_with_an_unknown_name_is_rejected() {
        let suite = "systems=['highwater']\nfaults={a='',b=''}\n[[without]]\n";
        assert_eq!(names(&format!("{suite}faults='b'")), ["highwater a"]);
        for axis in ["systems", "workloads", "faults", "settings"] {
            let error = cells(&format!("{suite}{axis}='B'"), &[]).unwrap_err();
            assert!(error.message.contains("`B`"), "{error}");
        }
    }

    #[test]
    fn built_in_suite_expands_to_valid_cells() {
        let cells = cells(BUILT_IN, &[]).unwrap();
        assert!(cells.iter().any(|cell| cell.name == "highwater drawn"));
        assert!(cells.iter().any(|cell| cell.name == "kafka extra power"));
        assert!(!cells.iter().any(|cell| cell.name == "kafka groups power"));
        assert!(cells.iter().filter(|cell| cell.kind == Kind::Scenario).count() > 80);
    }

    #[test]
    fn matrix_expands_to_all_combinations_except_excluded_ones() {
        let text = r#"
            systems = ["highwater", "kafka:4.1.1"]
            [workloads]
            default = ""
            big = "--value-bytes 1000"
            [faults]
            kill = ["--nemesis", "kill"]
            [[without]]
            systems = "kafka:4.1.1"
            workloads = "big"
        "#;
        assert_eq!(names(text), ["highwater big kill", "highwater kill", "kafka:4.1.1 kill"]);
    }

    #[test]
    fn cell_command_is_shell_quoted() {
        let text = r#"
            systems = ["highwater"]
            [settings]
            fast = ["--slo", "send p99 < 250ms"]
        "#;
        let cells = cells(text, &["log.durability=fsync".to_owned()]).unwrap();
        let command = cells[0].command(7);
        assert!(command.starts_with("highwater test --system=highwater --time-limit=15s"));
        assert!(
            command.ends_with(
                "--slo 'send p99 < 250ms' --system-config=log.durability=fsync --seed=7"
            ),
            "{command}"
        );
    }

    #[test]
    fn invalid_suite_is_rejected_before_any_run() {
        for (text, expected) in [
            ("systems = []", "nothing to run"),
            ("systems = [\"redpanda\"]", "unknown system `redpanda`"),
            ("systems = [\"highwater\"]\n[faults]\nx = \"--nemesis jump\"", "highwater x:"),
            ("systems = [\"highwater\"]\n[fault]\nx = \"\"", "fault"),
            ("systems = [\"highwater\"]\nscenarios = [\"nope\"]", "nope"),
        ] {
            let error = cells(text, &[]).unwrap_err().to_string();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
