//! `highwater scenario`.

use std::fmt::Write as _;
use std::fs;
use std::ops::ControlFlow::Continue;
use std::path::{Path, PathBuf};

use campaign::{plan_job, repeat};
use report::terminal::run_report;
use rig::plan::Plan;
use rig::plan::nodes::system::{BuildSource, SystemKind};
use rig::process::console::{Console, print};
use rig::process::exit::{Exit, Failure};
use rig::process::interrupt::Interrupts;
use rig::process::quoting::sanitized;
use rig::process::text_file::written_text;
use rig::run::check::crash::Marker;
use rig::run::{Ended, prepare, run_test};
use rig::scenario::{
    Expectation, Outcome, PlannedScenario, Scenario, compare_run, find, guide, ours, plan_all,
    problems, source_of, system_problems,
};
use rig::store::{RunDir, TestFile, can_store_in, newest, read_json};
use serde::Serialize;
use tracing::info;

use crate::cli::{Format, ScenarioArgs, ScenarioCommand};
use crate::known_issues::{notices_for, store_with_page};

pub(super) fn dispatch(command: &ScenarioCommand) -> Result<Exit, Failure> {
    match command {
        ScenarioCommand::List { format } => list(*format),
        ScenarioCommand::Check { files } => check(files),
        ScenarioCommand::Show { name } => print(&source(name)?).map(|()| Exit::Valid),
        ScenarioCommand::Guide => print(&guide()).map(|()| Exit::Valid),
        ScenarioCommand::Run(args) => start(args),
    }
}

fn source(name: &str) -> Result<String, Failure> {
    if let Some(text) = source_of(name) {
        return Ok(text.to_owned());
    }
    // This reports an unknown name or an invalid file.
    find(&[name.to_owned()])?;
    written_text(Path::new(name))
}

fn check(files: &[PathBuf]) -> Result<Exit, Failure> {
    let mut exit = Exit::Valid;
    for file in files {
        let text = written_text(file)?;
        let Ok(scenario) = Scenario::parse("check", &text) else {
            problems(&text).iter().try_for_each(|problem| print(&problem.in_file(file)))?;
            exit = Exit::BadData;
            continue;
        };
        let mut playable = Vec::new();
        let systems = system_problems(&scenario)
            .map_err(|failure| Failure::bad_data(format!("{}: {failure}", file.display())))?;
        for (system, found) in systems {
            for problem in &found {
                print(&format!("{}: cannot be played on {system}: {problem}", file.display()))?;
            }
            if found.is_empty() && !matches!(scenario.expected(system), Expectation::Unsupported(_))
            {
                playable.push(system.name());
            }
        }
        if playable.is_empty() {
            print(&format!("{}: no system can play this scenario", file.display()))?;
            exit = Exit::BadData;
        } else {
            print(&format!("{}: can be played on {}", file.display(), playable.join(" and ")))?;
        }
    }
    Ok(exit)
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
            let _ = writeln!(text, "    {system:<10} {}", describe(&scenario.expected(system)));
        }
    }
    print(&text)?;
    Ok(Exit::Valid)
}

fn describe(expected: &Expectation) -> String {
    match expected {
        Expectation::Valid => "valid".to_owned(),
        Expectation::Invalid { anomalies, .. } => anomalies.join(", "),
        Expectation::Unsupported(why) => format!("unsupported: {why}"),
    }
}

fn start(args: &ScenarioArgs) -> Result<Exit, Failure> {
    let planned: Vec<PlannedScenario> = match &args.plan {
        Some(path) if args.patch.is_empty() => read_json(path)?,
        Some(_) => return Err(Failure::usage("--plan cannot be combined with options of a run")),
        None => plan_all(&find(&args.names)?, &args.patch)?,
    };
    if let [only] = planned.as_slice() {
        args.patch.warn_of_unused(&only.plan);
    }
    if args.dry_run {
        let runs = planned.iter().filter(|it| !matches!(it.expected, Expectation::Unsupported(_)));
        let runs = runs.map(|it| (it.name.clone(), &it.plan));
        return super::preview::preview(runs, args.jobs, args.output.format);
    }
    let (mut plans, mut results) = (Vec::new(), Vec::new());
    for PlannedScenario { name, expected, plan } in planned {
        let (system, outcome) = (plan.cluster.system, Outcome::Unknown("interrupted".to_owned()));
        results.push(ScenarioResult { scenario: name, system, expected, outcome, run: None });
        plans.push(plan);
    }
    can_store_in(&args.results)?;
    let is_supported =
        |result: &ScenarioResult| !matches!(result.expected, Expectation::Unsupported(_));
    // Prepare each combination of software once.
    let mut needed: Vec<&Plan> = Vec::new();
    for (plan, _) in plans.iter().zip(&results).filter(|(_, result)| is_supported(result)) {
        if needed.iter().all(|known| software(known) != software(plan)) {
            rig::run::clients::client_driver::prepare(&plan.client, &plan.cluster)?;
            needed.push(plan);
        }
    }
    let download = || needed.iter().try_for_each(|plan| prepare(&plan.cluster).map(drop));
    // A process enters the sandbox of one backend, so several need child processes.
    let backend = plans.first().map_or_default(|plan| plan.cluster.backend);
    let in_children = args.jobs > 1 || plans.iter().any(|plan| plan.cluster.backend != backend);
    let play = || play_all(args, &plans, results, in_children);
    if in_children {
        download()?;
        return super::runtime()?.block_on(play());
    }
    super::in_guarded_processes((backend, &args.results), download, play)
}

/// Returns the parts of `plan` that decide what is downloaded or built.
fn software(plan: &Plan) -> impl PartialEq {
    let cluster = &plan.cluster;
    (cluster.label(), cluster.backend, cluster.features.tiered_storage, &plan.client)
}

/// The result of one scenario.
#[derive(Serialize)]
struct ScenarioResult {
    scenario: String,
    system: SystemKind,
    expected: Expectation,
    outcome: Outcome,
    /// The run directory, or `None` if the scenario did not run.
    run: Option<PathBuf>,
}

/// One invocation of `scenario run`.
struct Batch<'a> {
    args: &'a ScenarioArgs,
    plans: &'a [Plan],
    /// One entry per plan.
    results: Vec<ScenarioResult>,
    console: Console,
    interrupts: Interrupts,
}

async fn play_all(
    args: &ScenarioArgs,
    plans: &[Plan],
    results: Vec<ScenarioResult>,
    in_children: bool,
) -> Result<Exit, Failure> {
    let interrupts = Interrupts::watch()?;
    let console = Console::begin(&args.output, None)
        .map_err(|error| Failure::internal(format!("failed to set up logging: {error}")))?;
    let mut batch = Batch { args, plans, results, console, interrupts };
    let mut supported = Vec::new();
    for index in 0..plans.len() {
        if let Expectation::Unsupported(reason) = batch.results[index].expected.clone() {
            batch.results[index].outcome = Outcome::Unsupported(reason);
            batch.report(index, None)?;
        } else {
            supported.push(index);
        }
    }
    let mut unavailable = None;
    if in_children {
        unavailable = batch.play_concurrently(supported).await?;
    } else {
        for index in supported {
            if !batch.interrupts.is_stopped() {
                batch.play(index).await?;
            }
        }
    }
    if args.output.format == Format::Json {
        super::stored::print_json(&batch.results)?;
    }
    let outcomes = || batch.results.iter().map(|result| &result.outcome);
    Ok(if outcomes().any(|outcome| matches!(outcome, Outcome::Otherwise(_))) {
        Exit::Invalid
    } else if let Some(failure) = unavailable {
        return Err(failure);
    } else if outcomes().any(|outcome| matches!(outcome, Outcome::Unknown(_)))
        || outcomes().all(|outcome| matches!(outcome, Outcome::Unsupported(_)))
    {
        Exit::Unknown
    } else {
        Exit::Valid
    })
}

fn summary(result: &ScenarioResult, plan: &Plan) -> String {
    let ScenarioResult { scenario, system, expected, outcome, .. } = result;
    // The kind alone would blame a user's build on the stock system.
    let cluster = &plan.cluster;
    let is_own_build = cluster.build != BuildSource::Release;
    let system = if is_own_build { sanitized(&cluster.system_value()) } else { system.to_string() };
    match outcome {
        Outcome::AsExpected => {
            format!("{scenario} on {system}: as expected ({})", describe(expected))
        }
        Outcome::Otherwise(what) => format!("{scenario} on {system}: NOT as expected: {what}"),
        Outcome::Unknown(why) => format!("{scenario} on {system}: unknown: {why}"),
        Outcome::Unsupported(why) => format!("{scenario} on {system}: unsupported: {why}"),
    }
}

impl Batch<'_> {
    /// Runs one scenario in this process.
    async fn play(&mut self, index: usize) -> Result<(), Failure> {
        let (plan, name) = (&self.plans[index], &self.results[index].scenario);
        let run_dir = RunDir::create(&self.args.results, &plan.name)?;
        let _marker = Marker::create(&run_dir);
        self.console
            .log_into(run_dir.path())
            .map_err(|error| Failure::internal(format!("failed to create driver.log: {error}")))?;
        info!("{name}: seed {}; stored in {}", plan.seed, run_dir.path().display());
        let prepared = prepare(&plan.cluster)?;
        let mut test = TestFile::begin(plan.clone(), super::test::versions(&prepared));
        run_dir.write_test(&test)?;
        let run = run_test(plan, prepared, &run_dir, &mut test, &self.console, &self.interrupts);
        let ended = Box::pin(run).await;
        if ended.as_ref().is_err_and(|failure| failure.exit == Exit::Usage) {
            run_dir.discard(&self.args.results);
        }
        if let Ended::Judged(verdict) = ended? {
            store_with_page(&run_dir, &verdict)?;
        }
        self.report(index, Some(&run_dir))
    }

    /// Runs scenarios in child processes, and moves each run to where [`Self::play`] stores it.
    /// Returns the error of the first scenario whose cluster could not be started.
    async fn play_concurrently(&mut self, indices: Vec<usize>) -> Result<Option<Failure>, Failure> {
        let (store, plans, interrupts) = (&self.args.results, self.plans, self.interrupts.clone());
        let staging = store.join(format!(".scenarios-{}", std::process::id()));
        let jobs = indices.into_iter().map(|index| {
            plan_job(&plans[index], staging.join(index.to_string())).map(|job| (index, job))
        });
        let mut unavailable = None;
        repeat(jobs, self.args.jobs.into(), &interrupts, |index, record| {
            if record.outcome == campaign::Outcome::Unavailable {
                unavailable.get_or_insert_with(|| Failure::unavailable(record.last_line.clone()));
            }
            self.results[index].outcome = Outcome::Unknown(record.last_line);
            let Some(staged) = newest(&record.dir) else {
                return self.report(index, None).map(Continue);
            };
            let run_dir = RunDir::create(store, &self.plans[index].name)?;
            fs::rename(staged.path(), run_dir.path()).map_err(|error| {
                Failure::internal(format!("failed to move {}: {error}", staged.path().display()))
            })?;
            self.report(index, Some(&run_dir)).map(Continue)
        })
        .await?;
        // Ignore errors: leftover files only use disk space.
        let _ = fs::remove_dir_all(staging);
        Ok(unavailable)
    }

    /// Compares a run's verdict, if it has one, with the expectation, and prints the result.
    fn report(&mut self, index: usize, run_dir: Option<&RunDir>) -> Result<(), Failure> {
        let (result, output) = (&mut self.results[index], &self.args.output);
        result.run = run_dir.map(|run_dir| run_dir.path().to_owned());
        if let Some(run_dir) = run_dir
            && let Some(verdict) = run_dir.read_verdict()?
        {
            result.outcome = compare_run(&result.expected, &verdict, &run_dir.history());
            let is_expected = result.outcome == Outcome::AsExpected;
            if is_expected && !self.plans[index].keep_data {
                run_dir.remove_data();
            }
            // With several scenarios, print full reports only for unexpected results.
            if output.format == Format::Human
                && !output.quiet
                && (self.plans.len() == 1 || !is_expected)
            {
                let (test, all) = (run_dir.read_test()?, output.verbose > 0);
                let known = notices_for(run_dir, &verdict);
                self.console.print(&run_report(run_dir, &test, &verdict, &known, all))?;
            }
        }
        if output.format == Format::Human {
            self.console.print(&summary(result, &self.plans[index]))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use rig::plan::options::patch::PlanPatch;

    use super::*;

    #[test]
    fn result_names_a_build_of_the_user() {
        let scenarios = find(&["calm".to_owned()]).unwrap();
        let PlannedScenario { name, expected, mut plan } =
            plan_all(&scenarios, &PlanPatch::default()).unwrap().remove(0);
        let (system, outcome) = (plan.cluster.system, Outcome::AsExpected);
        let result = ScenarioResult { scenario: name, system, expected, outcome, run: None };
        assert_eq!(summary(&result, &plan), "calm on highwater: as expected (valid)");
        plan.cluster.build = BuildSource::Executable("/builds/fork".into());
        assert_eq!(summary(&result, &plan), "calm on highwater@/builds/fork: as expected (valid)");
    }
}
