//! `highwater scenario`.

use std::fmt::Write as _;
use std::path::PathBuf;

use serde::Serialize;
use tracing::info;

use crate::cli::{Format, ScenarioArgs, ScenarioCommand};
use crate::plan::Plan;
use crate::plan::system::SystemKind;
use crate::process::console::{Console, print};
use crate::process::exit::{Exit, Failure};
use crate::process::interrupt::Interrupts;
use crate::report::page::leave_page;
use crate::report::terminal::run_report;
use crate::run::store::{RunDir, TestFile, can_store_in};
use crate::run::{Ended, prepare, run_test};
use crate::scenario::{
    Expectation, Outcome, Scenario, compare, find, guide, ours, problems, source_of, written_text,
};

pub(super) fn dispatch(command: &ScenarioCommand) -> Result<Exit, Failure> {
    match command {
        ScenarioCommand::List { format } => list(*format),
        ScenarioCommand::Check { files } => check(files),
        ScenarioCommand::Show { name } => match source_of(name) {
            Some(text) => print(text).map(|()| Exit::Valid),
            None => find(std::slice::from_ref(name)).map(|_| Exit::Valid),
        },
        ScenarioCommand::Guide => print(guide()).map(|()| Exit::Valid),
        ScenarioCommand::Run(args) => start(args),
    }
}

fn check(files: &[PathBuf]) -> Result<Exit, Failure> {
    let mut wrong = 0;
    for file in files {
        let found = problems(&written_text(file)?);
        wrong += found.len();
        let found: Vec<String> = found.iter().map(|problem| problem.in_file(file)).collect();
        if found.is_empty() {
            print(&format!("{}: can be played", file.display()))?;
        } else {
            print(&found.join("\n"))?;
        }
    }
    Ok(if wrong == 0 { Exit::Valid } else { Exit::BadData })
}

fn list(format: Format) -> Result<Exit, Failure> {
    let scenarios: Vec<Scenario> = ours()?.iter().flat_map(Scenario::variants).collect();
    if format == Format::Json {
        #[derive(Serialize)]
        struct Listed<'a> {
            name: &'a str,
            #[serde(flatten)]
            scenario: &'a Scenario,
        }
        let listed: Vec<_> =
            scenarios.iter().map(|scenario| Listed { name: &scenario.name, scenario }).collect();
        super::stored::print_json(&listed)?;
        return Ok(Exit::Valid);
    }
    let mut text = String::new();
    for scenario in &scenarios {
        let from: Vec<&str> =
            scenario.rules.iter().chain(&scenario.source).map(String::as_str).collect();
        let _ = writeln!(text, "{}\n    {} ({})", scenario.name, scenario.title, from.join(", "));
        for system in SystemKind::ALL {
            let _ = writeln!(text, "    {system:<10} {}", words(&scenario.expected(system)));
        }
    }
    print(&text)?;
    Ok(Exit::Valid)
}

fn words(expected: &Expectation) -> String {
    match expected {
        Expectation::Valid => "valid".to_owned(),
        Expectation::Anomalies(names) => names.join(", "),
        Expectation::Unsupported(why) => format!("unsupported: {why}"),
    }
}

fn start(args: &ScenarioArgs) -> Result<Exit, Failure> {
    let scenarios = find(&args.names)?;
    let plans = scenarios
        .iter()
        .map(|scenario| Plan::of_scenario(scenario, args))
        .collect::<Result<Vec<_>, _>>()?;
    can_store_in(&args.results)?;
    let first = plans.first().map(|plan| plan.cluster.clone());
    super::in_two_processes(
        args.backend,
        || first.as_ref().map_or(Ok(()), |cluster| prepare(cluster).map(drop)),
        || play_all(args, plans),
    )
}

/// The result of one scenario.
#[derive(Serialize)]
struct Line {
    scenario: String,
    system: SystemKind,
    expected: Expectation,
    outcome: Outcome,
    /// The run directory, or `None` if the scenario is unsupported.
    run: Option<PathBuf>,
}

async fn play_all(args: &ScenarioArgs, plans: Vec<Plan>) -> Result<Exit, Failure> {
    let interrupts = Interrupts::watch()?;
    let console = Console::begin(&args.output, None)
        .map_err(|error| Failure::internal(format!("nothing can be logged: {error}")))?;
    let alone = plans.len() == 1;
    let mut lines = Vec::new();
    for plan in plans {
        if interrupts.is_stopped() {
            break;
        }
        let (line, report) = play(args, plan, &console, &interrupts).await?;
        if args.output.format == Format::Human {
            // With several scenarios, print full reports only for unexpected results.
            if (alone || line.outcome != Outcome::AsExpected) && !args.output.quiet {
                console.print(&report)?;
            }
            console.print(&summary(&line))?;
        }
        lines.push(line);
    }
    if args.output.format == Format::Json {
        super::stored::print_json(&lines)?;
    }
    let is = |wanted: fn(&Outcome) -> bool| lines.iter().any(|line| wanted(&line.outcome));
    Ok(if is(|outcome| matches!(outcome, Outcome::Otherwise(_))) {
        Exit::Invalid
    } else if is(|outcome| matches!(outcome, Outcome::Unknown(_))) || lines.is_empty() {
        Exit::Unknown
    } else {
        Exit::Valid
    })
}

fn summary(line: &Line) -> String {
    let Line { scenario, system, expected, outcome, .. } = line;
    match outcome {
        Outcome::AsExpected => format!("{scenario} on {system}: as expected ({})", words(expected)),
        Outcome::Otherwise(what) => format!("{scenario} on {system}: NOT as expected: {what}"),
        Outcome::Unknown(why) => format!("{scenario} on {system}: unknown: {why}"),
        Outcome::Unsupported(why) => format!("{scenario} on {system}: unsupported: {why}"),
    }
}

async fn play(
    args: &ScenarioArgs,
    plan: Plan,
    console: &Console,
    interrupts: &Interrupts,
) -> Result<(Line, String), Failure> {
    let Some(scenario) = plan.scenario.clone() else {
        return Err(Failure::internal("a scenario's plan without a scenario"));
    };
    let line = |outcome, run: Option<&RunDir>| Line {
        scenario: scenario.name.clone(),
        system: plan.cluster.system,
        expected: scenario.expected.clone(),
        outcome,
        run: run.map(|run| run.path().to_owned()),
    };
    if let Expectation::Unsupported(why) = &scenario.expected {
        return Ok((line(Outcome::Unsupported(why.clone()), None), String::new()));
    }
    let run_dir = RunDir::create(&args.results, &plan.name)?;
    console
        .log_into(run_dir.path())
        .map_err(|error| Failure::internal(format!("driver.log cannot be written: {error}")))?;
    info!("{}: seed {}; stored in {}", scenario.name, plan.seed, run_dir.path().display());
    let prepared = prepare(&plan.cluster)?;
    let mut test = TestFile::begin(plan.clone(), super::test::versions(&prepared));
    run_dir.write_test(&test)?;
    let ended = Box::pin(run_test(&plan, prepared, &run_dir, &mut test, console, interrupts)).await;
    if ended.as_ref().is_err_and(|failure| failure.exit == Exit::Usage) {
        run_dir.discard(&args.results);
    }
    let ended = ended?;
    let Ended::Judged(verdict) = ended else {
        let outcome = Outcome::Unknown("interrupted".to_owned());
        return Ok((line(outcome, Some(&run_dir)), String::new()));
    };
    run_dir.write_verdict(&verdict)?;
    leave_page(&run_dir, &verdict);
    let outcome = compare(&scenario.expected, &verdict);
    if !plan.keep_data && outcome == Outcome::AsExpected {
        run_dir.remove_data();
    }
    Ok((line(outcome, Some(&run_dir)), run_report(&run_dir, &test, &verdict, false)))
}
