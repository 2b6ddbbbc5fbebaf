//! `highwater replay` and `highwater shrink`.

mod builds;
mod incident;
mod selection;
mod shrink;

use std::fmt::Write as _;
use std::path::Path;

use campaign::replay::{Attempts, Parameter, Summary, Tally, commented};
use campaign::write_file;
use checkers::listed;
use diagnosis::overview::overview;
use rig::process::console::{Console, print, print_notice};
use rig::process::exit::{Exit, Failure};
use rig::process::interrupt::Interrupts;
use rig::process::quoting::sanitized;
use rig::scenario::Expectation;
use rig::store::{RunDir, can_store_in};
use serde_json::json;
use tracing::info;

use self::builds::Builds;
use self::incident::{Incident, Replay};
pub(super) use self::shrink::shrink;
use super::runtime;
use super::stored::print_json;
use crate::cli::{Format, ReplayArgs};

/// The most nodes that a warning names.
const MAX_NODES: usize = 5;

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
    let (results, is_interrupted) = runtime()?.block_on(async {
        let interrupts = &Interrupts::watch()?;
        let attempts = Attempts { target, jobs: incident.jobs(&replay.plan), interrupts };
        let plans = std::iter::repeat_n(replay.plan.clone(), args.attempts.into());
        let is_decided = |tally: Tally| args.until_reproduced && tally.reproduced > 0;
        let results = attempts.run(plans, dir.path(), is_decided).await?;
        Ok::<_, Failure>((results, interrupts.is_stopped()))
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
    let shortfall = match replay.unsupported.first() {
        Some(fault) => Some(format!("the attempts lacked the incident's `{fault}` events")),
        None => is_interrupted.then(|| "the replay was interrupted".to_owned()),
    };
    let exit = exit_of(tally, shortfall.is_some());
    if let Some(reason) = shortfall.filter(|_| exit == Exit::Unknown) {
        print_notice(&format!("the result is inconclusive, because {}", sanitized(&reason)));
    }
    Ok(exit)
}

/// A replay that did less than was asked can show an anomaly, but not its absence.
const fn exit_of(tally: Tally, is_partial: bool) -> Exit {
    match tally {
        Tally { reproduced: 1.., .. } => Exit::Invalid,
        Tally { conclusive: 1.., .. } if !is_partial => Exit::Valid,
        _ => Exit::Unknown,
    }
}

/// Prints where the plan comes from. Returns true if a flag asks only for the plan or scenario.
fn preview(incident: &Incident<'_>, replay: &Replay) -> Result<bool, Failure> {
    let flags = &incident.args.test;
    if !flags.output.quiet {
        print_notice(&origin_text(incident, replay));
    }
    // Here `--acks` also applies to send steps, and `--time-limit` to recorded ones.
    let patch = flags.patch.clone().filtered(|name, _| !matches!(name, "acks" | "time-limit"));
    patch.warn_of_unused(&replay.plan);
    match scenario_text(incident, replay)? {
        Some(text) if flags.print_scenario => print(&text).map(|()| true),
        _ => flags.preview(&replay.plan),
    }
}

fn origin_text(incident: &Incident<'_>, replay: &Replay) -> String {
    let mut text = String::from(if incident.is_inferred() {
        "the options of the replay are inferred; any flag of `highwater test` overrides them"
    } else {
        "using the recorded options"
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
    if let Some(flag) = incident.fault_flag().filter(|_| !incident.input.history.nemesis.is_empty())
    {
        row(
            "warning",
            &format!("with --{flag}, the faults are new ones, and not those of the input"),
        );
    }
    let overview = overview(&incident.input.history, &incident.findings);
    let examined = overview.map(|it| it.examined).filter(|it| it.has_logs);
    if let Some(nodes) = examined.map(|it| it.missing_nodes).filter(|it| !it.is_empty()) {
        let nodes = listed(nodes, MAX_NODES);
        row("warning", &format!("the logs of {nodes} are missing, and may show another cause"));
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
    if replay.hypothesis.is_some() {
        let steps = scenario.parsed_steps().map_err(Failure::internal)?;
        scenario.steps = commented(&steps, &scenario.lane);
    }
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
    use super::*;

    #[test]
    fn only_a_whole_replay_with_a_verdict_shows_that_an_anomaly_is_absent() {
        let exits = [(0, 2, false), (0, 2, true), (0, 0, false), (1, 2, true)].map(
            |(reproduced, conclusive, is_partial)| {
                exit_of(Tally { reproduced, conclusive, inconclusive: 1 }, is_partial)
            },
        );
        assert_eq!(exits, [Exit::Valid, Exit::Unknown, Exit::Unknown, Exit::Invalid]);
    }
}
