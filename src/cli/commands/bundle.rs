//! `highwater report --bundle`.

use std::fs;
use std::path::Path;

use campaign::Target;
use campaign::known::defect_of;
use campaign::replay::{Attempts, Pace, Recorded, Tally, headline, recorded_steps};
use campaign::write_file;
use history::Key;
use report::bundle::Bundle;
use rig::plan::nodes::system::system_text;
use rig::plan::options::patch::PlanPatch;
use rig::plan::{Expectation, Plan, ScenarioPlan};
use rig::process::console::{print, print_notice};
use rig::process::exit::{Exit, Failure};
use rig::process::interrupt::Interrupts;
use rig::process::quoting::sanitized;
use rig::process::text_file::written_text;
use rig::scenario::Scenario;
use rig::store::input::Input;
use rig::store::{RunDir, can_store_in};

use super::runtime;
use crate::cli::ReportArgs;

/// Writes the bundle of `input` to `dir`, and prints the path of its summary.
pub(super) fn write(args: &ReportArgs, input: &Input, dir: &Path) -> Result<Exit, Failure> {
    let unusable = |reason: String| Failure::usage(format!("--bundle {}: {reason}", dir.display()));
    // Files that are already there would be published with the bundle.
    if fs::read_dir(dir).is_ok_and(|mut entries| entries.next().is_some()) {
        return Err(unusable("the directory is not empty".to_owned()));
    }
    let mut bundle = Bundle::new(input)?;
    if let Some(run) = &input.run_dir {
        bundle.set_defect(defect_of(run, bundle.diagnosis())?);
    }
    if let Some(file) = &args.scenario {
        let plan = plan_of(&written_text(file)?, &bundle).map_err(|failure| Failure {
            message: format!("{}: {failure}", file.display()),
            ..failure
        })?;
        bundle.set_reproducer(plan);
    } else if let Some(plan) = with_recorded_steps(&bundle, input)? {
        bundle.set_reproducer(plan);
    }
    fs::create_dir_all(dir).map_err(|error| unusable(error.to_string()))?;
    let rate = if args.attempts == 0 || bundle.needs_program() {
        "The reproduction rate was not measured.".to_owned()
    } else {
        measure(args, &bundle)?
    };
    for (name, text) in bundle.files(&rate)? {
        write_file(&dir.join(name), &text)?;
    }
    print_notice(&rate);
    print(&dir.join("README.md").display().to_string())?;
    Ok(Exit::Valid)
}

/// Returns the plan with the steps that the run executed, or `None` if its own has no others. A seed
/// would not do, because the reader's release may generate other faults from it.
fn with_recorded_steps(bundle: &Bundle<'_>, input: &Input) -> Result<Option<Plan>, Failure> {
    let (plan, history) = (bundle.plan(), &input.history);
    let keys = plan.queue.keys();
    let diagnosed = bundle.diagnosis().partition.as_deref().map(Key::from);
    let partition = diagnosed.filter(|it| keys.contains(it)).or_else(|| keys.first().cloned());
    let has_steps = plan.scenario.is_some() || plan.has_episodes();
    let pace = if has_steps { Pace::Condition } else { Pace::Time { limit: None } };
    let Recorded { program, unsupported } =
        recorded_steps(plan, history, &partition.unwrap_or_else(|| Key::from("")), pace);
    for fault in unsupported {
        print_notice(&format!(
            "the scenario omits `{}` events, which no step can repeat",
            sanitized(&fault)
        ));
    }
    let is_calm = plan.nemesis.faults.is_empty() && history.nemesis.is_empty();
    if is_calm || plan.scenario.is_some() && plan.program()? == program {
        return Ok(None);
    }
    let name = plan.scenario.as_ref().map_or("scenario", |it| &it.name).to_owned();
    let steps = ScenarioPlan { name, steps: program.to_string(), expected: Expectation::Valid };
    plan.clone().with_scenario(steps).map(Some)
}

/// Plans the scenario file `text` for the system of the bundled run.
fn plan_of(text: &str, bundle: &Bundle<'_>) -> Result<Plan, Failure> {
    let cluster = &bundle.plan().cluster;
    let mut flags = PlanPatch::default();
    flags.cluster.system = Some(system_text(cluster.system, &cluster.version));
    Scenario::parse("scenario", text).map_err(Failure::bad_data)?.plan(&flags)
}

/// Runs the scenario as it will be published, since a config that it omits may matter.
fn measure(args: &ReportArgs, bundle: &Bundle<'_>) -> Result<String, Failure> {
    let plan = plan_of(&bundle.scenario()?, bundle)?;
    let anomalies = vec![bundle.diagnosis().anomaly.clone()];
    let target = &Target::of_anomalies(anomalies).narrowed(Some(bundle.diagnosis()));
    can_store_in(&args.results)?;
    let dir = RunDir::create_beside(&args.results, "bundle")?;
    print_notice(&format!(
        "running the scenario {} times in {}; --attempts 0 skips this",
        args.attempts,
        dir.path().display()
    ));
    let results = runtime()?.block_on(async {
        let attempts = Attempts { target, jobs: 1, interrupts: &Interrupts::watch()? };
        attempts.run(std::iter::repeat_n(plan, args.attempts.into()), dir.path(), |_| false).await
    });
    match results.map(|results| results.tally) {
        Ok(Tally { conclusive: 0, .. }) => {
            Ok("The reproduction rate is unknown: no attempt had a verdict.".to_owned())
        }
        Ok(tally) => Ok(headline(target, tally)),
        Err(failure) if failure.exit == Exit::Unavailable => {
            Ok(format!("The reproduction rate was not measured: {failure}"))
        }
        Err(failure) => Err(failure),
    }
}
