//! Collects all errors in a scenario file with their line numbers, so they can be fixed in one
//! pass.

use std::collections::BTreeSet;
use std::path::Path;

use nemesis::{Step, numbered_steps};

use super::file::{Expectation, Scenario};
use super::unknown_name::UnknownName;
use super::validate;
use crate::plan::nodes::system::{SystemKind, parse_system};
use crate::process::exit::Failure;
use crate::process::toml_error;

/// An error in a scenario file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// One-based line number, if known.
    pub line: Option<usize>,
    /// The error message.
    pub what: String,
}

impl Problem {
    /// Formats the error as `FILE:LINE: message`.
    pub fn in_file(&self, file: &Path) -> String {
        let line = self.line.map_or_else(String::new, |line| format!(":{line}"));
        format!("{}{line}: {}", file.display(), self.what)
    }
}

/// Returns the errors in the scenario source `text`, sorted by line.
pub fn problems(text: &str) -> Vec<Problem> {
    let scenario: Scenario = match toml::from_str(text) {
        Ok(scenario) => scenario,
        Err(error) => {
            let (line, what) = toml_error::describe(text, &error);
            return vec![Problem { line, what }];
        }
    };
    let first = first_line(text);
    let mut problems = Vec::new();
    let mut steps: Vec<(usize, Step)> = Vec::new();
    for (number, line, step) in numbered_steps(&scenario.steps) {
        match step {
            Ok(step) => steps.push((first + number, step)),
            Err(reason) => problems
                .push(Problem { line: Some(first + number), what: format!("`{line}`: {reason}") }),
        }
    }
    problems.extend(
        validate::all(&scenario, &steps).into_iter().map(|(line, what)| Problem { line, what }),
    );
    if let Some(unknown) = scenario.variants().iter().find_map(UnknownName::find) {
        let line = unknown.span(text).and_then(|span| toml_error::line_at(text, span.start));
        problems.push(Problem { line, what: unknown.to_string() });
    }
    if problems.is_empty()
        && let Err(what) = Scenario::parse("", text)
    {
        problems.push(Problem { line: None, what });
    }
    problems.sort_by_key(|problem| problem.line);
    problems
}

/// Returns each system that the scenario is meant for, with the reasons why it would reject a
/// variant that is not marked as unsupported there. Executes nothing that the scenario names.
pub fn system_problems(
    scenario: &Scenario,
) -> Result<Vec<(SystemKind, BTreeSet<String>)>, Failure> {
    let own = scenario.options.cluster.system.clone();
    let names = own.map_or_else(|| SystemKind::ALL.map(|it| it.to_string()).into(), |it| vec![it]);
    let on_system = |name: String| {
        let (system, _) = parse_system(&name)?;
        let check = |variant: &Scenario| {
            // Only `--app` locates an application, and checking a file takes no flags.
            let mut variant = variant.clone();
            if variant.options.workload.app.take().is_some() {
                // Whether such a run can be steered depends on its application.
                variant.options.nemesis.steered = None;
            }
            let mut flags = variant.options.clone();
            flags.cluster.system = Some(name.clone());
            if variant.needs_java_client && flags.workload.client.is_none() {
                flags.workload.client = "java".parse().ok();
            }
            match variant.plan_for_any_app(&flags) {
                Err(failure) => Some(failure.message),
                Ok(_) if matches!(variant.expected(system), Expectation::Unsupported(_)) => None,
                Ok(plan) => {
                    let (roles, options) = (plan.cluster.roles(), plan.cluster.system_options());
                    system.definition().check_nodes(&roles, options).err().map(|it| it.to_string())
                }
            }
        };
        Ok((system, scenario.variants().iter().filter_map(check).collect()))
    };
    names.into_iter().map(on_system).collect()
}

/// Returns the number of the line before the first line of `steps`.
fn first_line(text: &str) -> usize {
    let starts_steps = |line: &str| {
        line.trim_start()
            .strip_prefix("steps")
            .is_some_and(|rest| rest.trim_start().starts_with('='))
    };
    let Some(index) = text.lines().position(starts_steps) else { return 0 };
    let line = text.lines().nth(index).unwrap_or_default().trim_end();
    // TOML drops a newline that directly follows the opening triple quotes.
    let below = line.ends_with("\"\"\"") || line.ends_with("'''");
    if below { index + 1 } else { index }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn errors(text: &str) -> Vec<(Option<usize>, String)> {
        problems(text).into_iter().map(|problem| (problem.line, problem.what)).collect()
    }

    #[test]
    fn built_in_scenarios_are_playable_on_every_system() {
        use super::super::{ours, track_record};
        for scenario in [ours(), track_record()].into_iter().flat_map(Result::unwrap) {
            for (system, problems) in system_problems(&scenario).unwrap() {
                // The scenarios of Kafka's bugs may use configs that only Kafka has.
                let is_exempt = scenario.bug.is_some() && system != SystemKind::Kafka;
                assert!(problems.is_empty() || is_exempt, "{}: {problems:?}", scenario.name);
            }
        }
    }

    #[test]
    fn invalid_client_and_node_configs_are_found_without_a_cluster() {
        for (table, expected) in [
            ("[consumer]\n'auto.offset.reset'='never'", "auto.offset.reset"),
            ("[producer]\nlingerms='1'", "lingerms"),
            ("[load]\nrate=0", "rate"),
            ("[cluster.config]\n'replica.lag.time.max.ms'='x'", "replica.lag.time.max.ms"),
        ] {
            let text = format!("title='x'\nabout='y'\nsteps='heal'\n{table}");
            let found = system_problems(&Scenario::parse("s", &text).unwrap()).unwrap().remove(0).1;
            assert!(found.iter().any(|problem| problem.contains(expected)), "{found:?}");
        }
    }

    #[test]
    fn steering_is_checked_only_without_an_application() {
        for (app, is_accepted) in [("app='app.toml'", true), ("", false)] {
            let options = "nemesis='kill'\nnemesis-rhythm='incidents'\nsteered=true";
            let text = format!("title='x'\nabout='y'\n[options]\n{options}\n{app}");
            let found = system_problems(&Scenario::parse("s", &text).unwrap()).unwrap().remove(0).1;
            assert_eq!(found.is_empty(), is_accepted, "{found:?}");
        }
    }

    #[test]
    fn every_step_error_is_reported_with_its_line() {
        let text = "title = \"x\"\nabout = \"y\"\nsteps = \"\"\"\nlet L = leader of t-0\natempt 5 to t-0 within 3s\nkill M\nread zz-0\n\"\"\"\n";
        let errors = errors(text);
        let lines: Vec<_> = errors.iter().map(|(line, _)| *line).collect();
        assert_eq!(lines, [Some(5), Some(6), Some(7)], "{errors:?}");
        assert!(errors[0].1.contains("did you mean `attempt`?"), "{errors:?}");
        assert!(errors[1].1.contains('M') && errors[2].1.contains("zz-0"), "{errors:?}");
    }

    #[test]
    fn unknown_cause_or_anomaly_is_reported_with_its_line() {
        for (expectation, line, message) in [
            ("anomalies = ['lost-write']\ncauses = [\n  \"nothing\",\n]", 7, "unknown cause"),
            ("anomalies = ['lost-writes']", 5, "unknown anomaly"),
            ("anomalies = [ # not 'x'\n  'x',\n]", 6, "unknown anomaly"),
            ("causes = ['acks-1']\nanomalies = [\n  'acks-1',\n]", 7, "unknown anomaly"),
            ("anomalies = ['unclean-election']", 5, "is a cause, and belongs in `causes`"),
            ("causes = ['hw-passed-member']\nanomalies = []", 5, "mean `leader.hw-passed-member`?"),
            ("causes = ['duplicate']\nanomalies = []", 5, "belongs in `anomalies`"),
            ("causes = ['xyz']\nanomalies = []", 5, "`xyz`; docs/reference/causes.md lists"),
        ] {
            let text = format!("title='x'\nabout='y'\nsteps='heal'\n[expect.kafka]\n{expectation}");
            let errors = errors(&text);
            assert_eq!(errors[0].0, Some(line), "{errors:?}");
            assert!(errors[0].1.contains(message), "{errors:?}");
        }
    }

    #[test]
    fn invalid_toml_and_missing_fields_are_reported() {
        let broken = errors("title = \"x\"\nabout = \nsteps = \"\"");
        assert_eq!(broken[0].0, Some(2), "{broken:?}");
        let lacking = errors("title = \"x\"\nsteps = \"heal\"");
        assert!(lacking[0].1.contains("about"), "{lacking:?}");
        assert_eq!(errors("title = \"x\"\nabout = \"y\"\nsteps = \"heal\""), []);
    }
}
