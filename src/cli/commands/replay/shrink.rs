//! `highwater shrink`.

use std::path::{Path, PathBuf};
use std::time::Instant;

use campaign::Target;
use campaign::replay::{
    Attempts, ClusterTrials, Criteria, Minimized, Recording, Tally, Trials as _, Undecided,
    commented, headline, minimize, title,
};
use campaign::write_file;
use checkers::{counted, listed};
use diagnosis::Diagnosis;
use rig::plan::Plan;
use rig::process::console::print_notice;
use rig::process::exit::{Exit, Failure};
use rig::process::interrupt::Interrupts;
use rig::process::new_file::write_new;
use rig::process::quoting::shell_path;
use rig::scenario::{Expectation, Scenario};
use rig::store::{RunDir, can_store_in, near};
use serde_json::json;

use super::builds::Builds;
use super::incident::{Incident, Replay};
use super::{console, preview};
use crate::cli::commands::runtime;
use crate::cli::commands::stored::print_json;
use crate::cli::{By, Format, ShrinkArgs};

/// The most undecided candidates of one kind that the text names.
const MAX_UNDECIDED: usize = 10;

/// What a search has left.
struct Searched {
    found: Option<Minimized>,
    undecided: Undecided,
    /// The reason why it ended early, if it did.
    ended_by: Option<End>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    Budget,
    Interrupt,
}

/// Minimizes an incident and writes the result as a scenario file.
pub(in crate::cli::commands) fn shrink(args: &ShrinkArgs) -> Result<Exit, Failure> {
    let started = Instant::now();
    let incident = load_for_shrink(args)?;
    let flags = &args.incident.test;
    let target = &incident.target.narrowed(incident.diagnosis.as_ref());
    let recorded =
        incident.replay(if incident.needs_hypothesis() { By::Diagnosis } else { By::Condition })?;
    // Ignore the error: a scenario derived from the diagnosis only speeds up the search, which can
    // also start from the recorded steps.
    let guided = incident.replay(By::Diagnosis).ok().filter(|_| recorded.hypothesis.is_none());
    let (mut tiers, searched) =
        starts(&incident, target, guided.as_ref().and_then(|it| it.scenario.clone()))?;
    let steps_before = recorded.scenario.as_ref().map(step_count);
    if let Some(own) = steps_before.filter(|_| incident.is_of_scenario()) {
        drop_longer(&mut tiers, own);
    }
    let target = if searched.defects.is_empty() { &searched } else { target };
    let first = guided.as_ref().unwrap_or(&recorded);
    let scenario = tiers.iter().flatten().next().or(first.scenario.as_ref()).cloned();
    if preview(&incident, &Replay { scenario, ..first.clone() })? {
        return Ok(Exit::Valid);
    }
    can_store_in(&flags.results)?;
    let builds = Builds::identify("shrink", &incident, &recorded.plan)?;
    // A fixed directory per input lets a later invocation resume the search.
    let source = incident.input.run_dir.as_ref().map_or(&*incident.input.path, RunDir::path);
    let source = source.canonicalize().unwrap_or_else(|_| source.to_owned());
    let dir = flags.results.join("shrink").join(source.file_name().unwrap_or_default());
    write_file(&dir.join("plan.json"), &json!(recorded.plan).to_string())?;
    let (console, plan) = (console(&incident, &dir)?, &recorded.plan);
    let Searched { found, undecided, ended_by } = runtime()?.block_on(async {
        let interrupts = &Interrupts::watch()?;
        let attempts = Attempts { target: &searched, jobs: incident.search_jobs(plan), interrupts };
        let deadline = started.checked_add(args.budget);
        let mut trials = ClusterTrials::new(attempts, plan, dir.clone(), deadline)?;
        trials.set_build(&builds.replayed);
        trials.allow_substitutes(&incident.target.anomalies);
        let last = [trials.resumed(), recorded.scenario.clone()];
        tiers.extend(last.into_iter().flatten().map(|it| vec![it]));
        let criteria = Criteria {
            screening_attempts: args.attempts.into(),
            confirming_attempts: args.confirm.into(),
            min_rate: args.min_rate,
            enough_steps: args.max_steps.map(usize::from),
        };
        let (found, undecided) = Box::pin(minimize(tiers, criteria, &mut trials)).await?;
        let is_complete = found.as_ref().map_or_else(|| !trials.has_ended(), |it| it.is_complete);
        if is_complete {
            trials.reset()?;
        }
        let end = if interrupts.is_stopped() { End::Interrupt } else { End::Budget };
        Ok::<_, Failure>(Searched { found, undecided, ended_by: (!is_complete).then_some(end) })
    })?;
    let replaced = found.as_ref().and_then(|it| it.substitute.as_ref()).map(|_| target);
    let target = &found.as_ref().map_or_else(|| target.clone(), |it| shown_by(it, target));
    let tally = found.as_ref().and_then(|it| it.confirmation);
    let files = found.as_ref().map(|it| write_files(args, (target, plan), it, &dir)).transpose()?;
    let (scenario, regression_test) = files.unzip();
    let (text, file) = scenario.map(|(text, path)| (text, path.display().to_string())).unzip();
    let regression_test = regression_test.flatten();
    let unwritten =
        args.regression_test.as_ref().filter(|_| regression_test.is_none()).map(|it| {
            format!("{} was not written, because no scenario is confirmed.", shell_path(it))
        });
    if flags.output.format == Format::Json {
        unwritten.inspect(|it| print_notice(it));
        print_json(&json!({
            "anomalies": target.anomalies,
            "cause": target.defects.first(),
            "substitute_for": replaced.map(|it| &it.anomalies),
            "scenario": file,
            "regression_test": regression_test.as_deref().map(Path::to_string_lossy),
            "confirmation": tally,
            "steps_before": steps_before,
            "steps_after": found.as_ref().map(|it| step_count(&it.scenario)),
            "lane_steps": found.as_ref().map(|it| lane_step_count(&it.scenario)),
            "passes_on_correct_broker": found.as_ref().map(|it| it.has_reference),
            "undecided": undecided,
            "ended_by_budget": ended_by == Some(End::Budget),
            "recorded_build": builds.recorded,
            "replayed_build": builds.replayed,
            "same_build": builds.are_same(),
        }))?;
    } else {
        let mut lines = Vec::from_iter(text);
        lines.extend(replaced.map(|it| {
            format!("No short scenario reproduced {it}. This one has {target}, as the recording does, but its cause may differ.")
        }));
        let searched = Searched { found, undecided, ended_by };
        lines.extend(result_lines(args.min_rate, target, &searched, steps_before));
        lines.extend(undecided_lines(&searched.undecided));
        lines.extend(builds.lines());
        lines.extend(unwritten);
        lines.extend(regression_test.iter().map(|path| {
            format!("Regression test, which fails until the bug is fixed: {}", shell_path(path))
        }));
        // Scripts take the last line for the scenario's path.
        lines.extend(
            file.map(|it| format!("The scenario above, which expects the anomaly, is in\n{it}")),
        );
        console.print(&lines.join("\n"))?;
    }
    Ok(if tally.is_some() { Exit::Valid } else { Exit::Unknown })
}

/// Returns what the scenario of `found` has shown, which may differ from the `target` of the search.
fn shown_by(found: &Minimized, target: &Target) -> Target {
    match &found.substitute {
        Some(anomaly) => Target::of_anomalies(vec![anomaly.clone()]),
        None if found.confirmation.is_none() || target.outage().is_some() => target.clone(),
        None => target.as_observed(&found.causes),
    }
}

/// Returns the tiers of scenarios that precede the whole recording, and what their attempts must show.
fn starts(
    incident: &Incident<'_>,
    target: &Target,
    guided: Option<Scenario>,
) -> Result<(Vec<Vec<Scenario>>, Target), Failure> {
    let (main, input) = (incident.diagnosis.as_ref(), &incident.input);
    let is_alike = |main: &Diagnosis, it: &Diagnosis| {
        // Without a known cause, a lane with the same anomaly is the best lead.
        let is_lead =
            main.known_cause().is_none() && it.lane.is_some() && it.anomaly == main.anomaly;
        (main.cause == it.cause || is_lead) && main != it
    };
    let is_other = |it: &&Diagnosis| main.is_some_and(|main| is_alike(main, it));
    let diagnoses: Vec<_> =
        main.into_iter().chain(incident.findings.iter().filter(is_other)).collect();
    let (plan, history, verdict) = (&incident.own_plan()?, &input.history, &input.verdict);
    let recording = Recording { plan, history, verdict, diagnoses: &diagnoses };
    let mut tiers = if incident.is_inferred() { Vec::new() } else { recording.starts() };
    let library = Some(recording.library()).filter(|it| !it.is_empty() && !incident.is_inferred());
    tiers.splice(..0, library.into_iter().chain(guided.map(|it| vec![it])));
    tiers.extend(incident.suspected_episodes(target)?.into_iter().map(|it| vec![it]));
    Ok((tiers, recording.searched(target)))
}

/// Drops the starts with more than `max_steps`, and the tiers that have no other.
fn drop_longer(tiers: &mut Vec<Vec<Scenario>>, max_steps: u64) {
    tiers.retain_mut(|tier| {
        tier.retain(|it| step_count(it) <= max_steps);
        !tier.is_empty()
    });
}

fn step_count(scenario: &Scenario) -> u64 {
    scenario.parsed_steps().map_or(0, |it| it.len() as u64)
}

fn lane_step_count(scenario: &Scenario) -> u64 {
    scenario.lane.iter().map(|it| it.step_count() as u64).sum()
}

/// Writes the scenario and, if it is confirmed, its regression test. Returns the scenario's text and
/// path, and the test's path.
fn write_files(
    args: &ShrinkArgs,
    (target, plan): (&Target, &Plan),
    found: &Minimized,
    dir: &Path,
) -> Result<((String, PathBuf), Option<PathBuf>), Failure> {
    let steps = found.scenario.parsed_steps().map_err(Failure::internal)?;
    let mut scenario = Scenario {
        title: title(target, &steps),
        steps: commented(&steps, &found.scenario.lane),
        ..found.scenario.clone()
    };
    let mut regression_test = None;
    if target.outage().is_none() {
        if let Some(tally) = found.confirmation {
            let text = as_regression_test(&scenario, target, tally).to_toml()?;
            let path = write(args.regression_test.as_deref(), &dir.join("regression.toml"), &text)?;
            regression_test = Some(near(&path));
        }
        let expected = Expectation::anomalies(target.anomalies.clone());
        scenario.expect.insert(plan.cluster.system.portable_name(), expected);
    }
    let text = scenario.to_toml()?;
    let path = write(args.scenario.as_deref(), Path::new("scenario.toml"), &text)?;
    Ok(((text, path), regression_test))
}

/// Replaces a file only if the user has `named` it.
fn write(named: Option<&Path>, usual: &Path, text: &str) -> Result<PathBuf, Failure> {
    match named {
        Some(path) => write_file(path, text).map(|()| path.to_owned()),
        None => write_new(usual, text),
    }
}

fn result_lines(
    min_rate: f64,
    target: &Target,
    searched: &Searched,
    before: Option<u64>,
) -> Vec<String> {
    let Undecided { starts, kept, confirmations } = &searched.undecided;
    let ending = match searched.ended_by {
        None if !kept.is_empty() => "The search has ended, but a smaller scenario may exist.",
        None => "The search is complete.",
        Some(End::Budget) => "The budget ended the search; the same command resumes it.",
        Some(End::Interrupt) => "The search was interrupted; the same command resumes it.",
    };
    let Some(found) = &searched.found else {
        if !starts.is_empty() || !confirmations.is_empty() {
            let advice = "If the host was busy, lower --jobs.";
            return vec![format!(
                "INCONCLUSIVE: no scenario reproduced {target}, but some could not be ruled out. {}",
                if searched.ended_by.is_some() { ending } else { advice }
            )];
        }
        let advice = "Lower --min-rate and raise --attempts, or try `highwater replay --by time`.";
        return vec![format!(
            "No scenario reproduced {target} in at least {:.0}% of its attempts. {}",
            min_rate * 100.0,
            if searched.ended_by.is_some() { ending } else { advice }
        )];
    };
    let lane = match lane_step_count(&found.scenario) {
        0 => String::new(),
        count => format!(", and {} in its lane", counted(count, "request")),
    };
    // A slice of a run without steps has its own.
    let before = before.filter(|it| *it >= step_count(&found.scenario));
    let before = before.map_or_default(|it| format!(" of the {it} that were recorded"));
    let mut lines =
        vec![format!("{}{before}{lane}. {ending}", counted(step_count(&found.scenario), "step"))];
    lines.push(
        found
            .confirmation
            .map_or_else(|| "The scenario is not confirmed.".to_owned(), |it| headline(target, it)),
    );
    if target.outage().is_none() {
        lines.push(String::from(if found.has_reference {
            "The in-repo broker with safe configs passes these steps, and reaches each state that they require."
        } else {
            "No correct broker has passed these steps, so they require only that the faults take effect."
        }));
    }
    lines
}

/// Says what the search could not decide.
fn undecided_lines(Undecided { starts, kept, confirmations }: &Undecided) -> Vec<String> {
    let sizes =
        confirmations.iter().map(|it| format!("a scenario of {}", counted(*it as u64, "step")));
    let lists = [
        ("Not ruled out, because too few attempts had a verdict", listed(starts, MAX_UNDECIDED)),
        ("Not confirmed, because too few attempts had a verdict", listed(sizes, MAX_UNDECIDED)),
        (
            "Kept but not shown to be needed, because too few attempts without them had a verdict",
            listed(kept, MAX_UNDECIDED),
        ),
    ];
    let lists = lists.into_iter().filter(|it| !it.1.is_empty());
    lists.map(|(label, list)| format!("{label}: {list}.")).collect()
}

fn load_for_shrink(args: &ShrinkArgs) -> Result<Incident<'_>, Failure> {
    let min_rate = args.min_rate;
    if !(min_rate > 0.0 && min_rate <= 1.0) {
        return Err(Failure::usage(format!(
            "--min-rate (--share) must be greater than 0 and at most 1, got {min_rate}"
        )));
    }
    if args.scenario.is_some() && args.regression_test == args.scenario {
        return Err(Failure::usage("--regression-test and --scenario name the same file"));
    }
    let incident = Incident::load(&args.incident)?;
    if args.regression_test.is_some() && incident.target.outage().is_some() {
        return Err(Failure::usage(format!(
            "--regression-test: {} violates no guarantee, so no test can fail on it",
            incident.target
        )));
    }
    Ok(incident)
}

/// Returns a scenario that expects a valid verdict of every system.
fn as_regression_test(scenario: &Scenario, target: &Target, tally: Tally) -> Scenario {
    let about = format!(
        "Regression test. With the bug, {} of {} runs had {target}. {}",
        tally.reproduced, tally.conclusive, scenario.about
    );
    let mut test = Scenario { about: about.trim_end().to_owned(), ..scenario.clone() };
    test.expect.clear();
    test
}

#[cfg(test)]
mod tests {
    use rig::plan::nodes::system::SystemKind;

    use super::*;

    #[test]
    fn search_without_verdicts_does_not_say_that_nothing_reproduced() {
        let target = Target::of_anomalies(vec!["lost-write".to_owned()]);
        let undecided =
            Undecided { starts: vec!["Recorded faults".into()], ..Undecided::default() };
        let searched = Searched { found: None, undecided, ended_by: None };
        assert_eq!(
            [result_lines(0.5, &target, &searched, None), undecided_lines(&searched.undecided)]
                .concat(),
            [
                "INCONCLUSIVE: no scenario reproduced lost-write, but some could not be ruled out. If the host was busy, lower --jobs.",
                "Not ruled out, because too few attempts had a verdict: Recorded faults.",
            ]
        );
    }

    #[test]
    fn start_with_more_steps_than_the_recorded_scenario_is_dropped() {
        let of = |steps| Scenario { steps: "kill n1\n".repeat(steps), ..Scenario::default() };
        let mut tiers = vec![vec![of(3)], vec![of(3), of(2)]];
        drop_longer(&mut tiers, 2);
        assert_eq!(tiers, [[of(2)]]);
    }

    #[test]
    fn regression_test_expects_a_valid_verdict_and_states_its_rate() {
        let text = "title = 'a'\nabout = 'b'\nsteps = 'kill n1'\n\
                    expect.highwater.anomalies = ['lost-write']";
        let shrunk = Scenario::parse("s", text).unwrap();
        let target = Target::of_anomalies(vec!["lost-write".to_owned()]);
        let tally = Tally { reproduced: 9, conclusive: 10, inconclusive: 0 };
        let text = as_regression_test(&shrunk, &target, tally).to_toml().unwrap();
        let written = Scenario::parse("s", &text).unwrap();
        assert_eq!(written.expected(SystemKind::Highwater), Expectation::Valid);
        assert!(written.about.contains("9 of 10 runs had lost-write"), "{text}");
    }
}
