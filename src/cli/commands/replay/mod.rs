//! `highwater replay` and `highwater shrink`.

mod builds;
mod incident;
mod selection;

use std::fmt::Write as _;
use std::path::Path;

use campaign::internal::replay::{
    Attempts, ClusterTrials, Criteria, Minimized, Parameter, Summary, Tally, Target, Trials as _,
    headline, is_fault, minimize,
};
use campaign::internal::write_file;
use rig::internal::process::console::{Console, print, print_notice};
use rig::internal::process::exit::{Exit, Failure};
use rig::internal::process::interrupt::Interrupts;
use rig::internal::process::quoting::shell_path;
use rig::internal::run::store::{RunDir, can_store_in, near};
use rig::internal::scenario::{Expectation, Scenario};
use serde_json::json;
use tracing::info;

use self::builds::Builds;
use self::incident::{Incident, Replay};
use super::runtime;
use super::stored::print_json;
use crate::cli::{By, Format, ReplayArgs, ShrinkArgs};

/// Reruns an incident and reports how often its anomalies reproduce.
pub(super) fn replay(args: &ReplayArgs) -> Result<Exit, Failure> {
    let incident = Incident::load(&args.incident)?;
    let replay = incident.replay(args.by.unwrap_or_else(|| incident.default_trigger()))?;
    let (flags, target) = (&args.incident.test, &incident.target);
    if preview(&incident, &replay)? {
        return Ok(Exit::Valid);
    }
    can_store_in(&flags.results)?;
    let builds = Builds::identify("replay", &incident, &replay.plan)?;
    let dir = RunDir::create_beside(&flags.results, "replay")?;
    let console = console(&incident, dir.path())?;
    write_file(&dir.path().join("plan.json"), &json!(replay.plan).to_string())?;
    if let Some(text) = scenario_text(&incident, &replay)? {
        write_file(&dir.path().join("scenario.toml"), &text)?;
    }
    let results = runtime()?.block_on(async {
        let interrupts = &Interrupts::watch()?;
        let attempts = Attempts { target, jobs: incident.jobs(&replay.plan), interrupts };
        let plans = std::iter::repeat_n(replay.plan.clone(), args.attempts.into());
        attempts.run(plans, dir.path(), |tally| args.until_reproduced && tally.reproduced > 0).await
    })?;
    let (tally, main) = (results.tally, &target.narrowed(incident.diagnosis.as_ref()));
    let summary = Summary { main, causes: &incident.causes, results: &results };
    if flags.output.format == Format::Json {
        print_json(&json!({
            "anomalies": target.anomalies,
            "back": tally.reproduced,
            "judged": tally.conclusive,
            "inconclusive": tally.inconclusive,
            "interval": tally.interval(),
            "original_cause": incident.diagnosis.as_ref().map(|diagnosis| &diagnosis.cause),
            "original_causes": incident.causes,
            "causes": results.causes,
            "same_cause": summary.with_same_cause(),
            "recorded_build": builds.recorded,
            "replayed_build": builds.replayed,
            "same_build": builds.are_same(),
            "other_findings": results.other_findings,
            "hypothesis": replay.hypothesis,
            "parameters": replay.parameters,
            "notes": incident.notes,
            "omitted_faults": replay.unsupported,
        }))?;
    } else {
        console.print(&[summary.lines(), builds.lines()].concat().join("\n"))?;
    }
    Ok(match tally {
        Tally { conclusive: 0, .. } => Exit::Unknown,
        Tally { reproduced: 0, .. } => Exit::Valid,
        _ => Exit::Invalid,
    })
}

/// Minimizes an incident and writes the result as a scenario file.
pub(super) fn shrink(args: &ShrinkArgs) -> Result<Exit, Failure> {
    let incident = load_for_shrink(args)?;
    let (flags, min_rate) = (&args.incident.test, args.min_rate);
    let target = &incident.target.narrowed(incident.diagnosis.as_ref());
    let recorded =
        incident.replay(if incident.needs_hypothesis() { By::Diagnosis } else { By::Condition })?;
    // Ignore the error: a scenario derived from the diagnosis only speeds up the search, which can
    // also start from the recorded steps.
    let guided = incident.replay(By::Diagnosis).ok().filter(|_| recorded.hypothesis.is_none());
    if preview(&incident, guided.as_ref().unwrap_or(&recorded))? {
        return Ok(Exit::Valid);
    }
    can_store_in(&flags.results)?;
    let builds = Builds::identify("shrink", &incident, &recorded.plan)?;
    // A fixed directory per input lets a later invocation resume the search.
    let source = incident.input.run_dir.as_ref().map_or(&*incident.input.path, RunDir::path);
    let source = source.canonicalize().unwrap_or_else(|_| source.to_owned());
    let dir = flags.results.join("shrink").join(source.file_name().unwrap_or_default());
    write_file(&dir.join("plan.json"), &json!(recorded.plan).to_string())?;
    let console = console(&incident, &dir)?;
    let plan = &recorded.plan;
    let found = runtime()?.block_on(async {
        let interrupts = &Interrupts::watch()?;
        let attempts = Attempts { target, jobs: incident.search_jobs(plan), interrupts };
        let mut trials = ClusterTrials::new(attempts, plan, dir.clone(), args.budget);
        trials.set_build(&builds.replayed);
        let mut starts = incident.suspected_episodes(target)?;
        let others = [guided.and_then(|it| it.scenario), trials.resumed(), recorded.scenario];
        starts.extend(others.into_iter().flatten());
        let criteria = Criteria {
            screening_attempts: args.attempts.into(),
            confirming_attempts: args.confirm.into(),
            min_rate,
        };
        let found = minimize(starts, criteria, &mut trials).await?;
        if !interrupts.is_stopped() && (found.is_none() || !trials.is_over_budget()) {
            trials.reset()?;
        }
        Ok::<_, Failure>(found)
    })?;
    let (mut file, mut tally, mut regression_test) = (None, None, None);
    let mut report = if let Some(Minimized { mut scenario, confirmation }) = found {
        let faults = scenario.parsed_steps().into_iter().flatten().filter(is_fault);
        let faults: Vec<String> = faults.map(|step| step.action.to_string()).collect();
        scenario.title = match faults.as_slice() {
            _ if scenario.title.starts_with("Hypothesis") => scenario.title.clone(),
            [] => format!("{target} without any fault"),
            faults => format!("{target} after {}", faults.join("; ")),
        };
        if target.outage().is_none() {
            if let Some(tally) = confirmation {
                let path =
                    args.regression_test.clone().unwrap_or_else(|| dir.join("regression.toml"));
                write_file(&path, &as_regression_test(&scenario, target, tally).to_toml()?)?;
                regression_test = Some(near(&path));
            }
            let expected = Expectation::anomalies(target.anomalies.clone());
            scenario.expect.insert(plan.cluster.system.portable_name(), expected);
        }
        let text = scenario.to_toml()?;
        write_file(&args.scenario, &text)?;
        (file, tally) = (Some(args.scenario.display().to_string()), confirmation);
        let rate = confirmation.map_or_else(
            || "Interrupted before the scenario was confirmed.".to_owned(),
            |tally| headline(target, tally),
        );
        format!("{text}\n{rate}")
    } else {
        format!(
            "No scenario reproduced {target} in at least {:.0}% of its attempts. Lower --min-rate \
             and raise --attempts, or try `highwater replay --by time`.",
            min_rate * 100.0
        )
    };
    let test_line = regression_test.iter().map(|path| {
        format!("Regression test, which fails until the bug is fixed: {}", shell_path(path))
    });
    // Scripts take the last line for the scenario's path.
    for line in builds.lines().into_iter().chain(test_line).chain(file.clone()) {
        let _ = write!(report, "\n{line}");
    }
    match flags.output.format {
        Format::Json => print_json(&json!({
            "anomalies": target.anomalies,
            "cause": target.defects.first(),
            "scenario": file,
            "regression_test": regression_test.as_deref().map(Path::to_string_lossy),
            "confirmation": tally,
            "recorded_build": builds.recorded,
            "replayed_build": builds.replayed,
            "same_build": builds.are_same(),
        }))?,
        Format::Human => console.print(&report)?,
    }
    Ok(if tally.is_some() { Exit::Valid } else { Exit::Unknown })
}

fn load_for_shrink(args: &ShrinkArgs) -> Result<Incident<'_>, Failure> {
    let min_rate = args.min_rate;
    if !(min_rate > 0.0 && min_rate <= 1.0) {
        return Err(Failure::usage(format!(
            "--min-rate (--share) must be greater than 0 and at most 1, got {min_rate}"
        )));
    }
    if args.regression_test.as_ref() == Some(&args.scenario) {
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

/// Prints where the plan comes from. Returns true if a flag asks only for the plan or scenario.
fn preview(incident: &Incident<'_>, replay: &Replay) -> Result<bool, Failure> {
    let flags = &incident.args.test;
    if !flags.output.quiet {
        print_notice(&origin_text(incident, replay));
    }
    // Here `--acks` also applies to send steps.
    flags.patch.clone().filtered(|name, _| name != "acks").warn_of_unused(&replay.plan);
    match scenario_text(incident, replay)? {
        Some(text) if flags.print_scenario => print(&text).map(|()| true),
        _ => flags.preview(&replay.plan),
    }
}

fn origin_text(incident: &Incident<'_>, replay: &Replay) -> String {
    let mut text = String::from(if incident.is_inferred() {
        "the input has no plan, so one was inferred; any flag of `highwater test` overrides it"
    } else {
        "using the recorded plan"
    });
    let mut row = |label: &str, value: &str| {
        let _ = write!(text, "\n  {label:<11} {}", value.replace(char::is_control, " "));
    };
    let mut parameters: Vec<&Parameter> = replay.parameters.iter().collect();
    parameters.sort_by_key(|parameter| parameter.evidence.is_none());
    for Parameter { flag, value, evidence } in parameters {
        match evidence {
            Some(source) => row("inferred", &format!("--{flag} {value} (from {source})")),
            None => row("assumed", &format!("--{flag} {value}")),
        }
    }
    if incident.is_inferred() {
        row("assumed", "the defaults of `highwater test` for all other configs and timeouts");
    }
    for note in &incident.notes {
        row("note", note);
    }
    for fault in &replay.unsupported {
        row("omitted", &format!("`{fault}` events, which no step can repeat"));
    }
    if let Some(diagnosis) = &incident.diagnosis {
        row("diagnosis", &format!("{} ({})", diagnosis.anomaly, diagnosis.cause));
    }
    if let Some(hypothesis) = replay.hypothesis {
        row("hypothesis", hypothesis);
    } else if replay.parameters.iter().any(|parameter| parameter.flag == "nemesis") {
        row("warning", "the input shows no faults; add broker logs, or choose some with --nemesis");
    }
    text
}

/// Returns the scenario file of `replay`, which expects the primary anomaly.
fn scenario_text(incident: &Incident<'_>, replay: &Replay) -> Result<Option<String>, Failure> {
    let Some(mut scenario) = replay.scenario.clone() else { return Ok(None) };
    let target = incident.target.narrowed(incident.diagnosis.as_ref());
    if !target.anomalies.is_empty() {
        let expected = Expectation::anomalies(target.anomalies.clone());
        scenario.expect.insert(replay.plan.cluster.system.portable_name(), expected);
    }
    scenario.to_toml().map(Some)
}

fn console(incident: &Incident<'_>, dir: &Path) -> Result<Console, Failure> {
    let console = Console::begin(&incident.args.test.output, Some(dir))
        .map_err(|error| Failure::internal(format!("failed to create driver.log: {error}")))?;
    info!("attempts are stored in {}", dir.display());
    Ok(console)
}

#[cfg(test)]
mod tests {
    use rig::internal::plan::system::SystemKind;

    use super::*;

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
