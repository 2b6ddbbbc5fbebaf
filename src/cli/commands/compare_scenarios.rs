//! `highwater compare --scenarios`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use campaign::comparison::behavior::{Deliberate, Side, compare, compared_rounds, page};
use campaign::comparison::directory_names;
use campaign::migrate::COMPARED_SCENARIOS;
use campaign::stored_file;
use campaign::write_file;
use report::page::leave_page;
use rig::plan::options::patch::PlanPatch;
use rig::plan::{ClusterPlan, Plan, fresh_seed};
use rig::process::console::Console;
use rig::process::exit::{Exit, Failure};
use rig::process::new_file::write_new;
use rig::run::clients::client_driver;
use rig::scenario::{CommonShape, Scenario, find};
use rig::store::build::Build;
use rig::store::{RunDir, can_store_in, near, write_json};
use serde::de::IgnoredAny;
use tracing::{info, warn};

use crate::cli::{CompareArgs, Format, given_flags};
use crate::known_issues::known_of;

/// The flags that apply. A scenario defines its own cluster, workload and faults.
const FLAGS: &str = "scenarios rounds systems resume stored jobs accept markdown backend \
    client system-config topic-config kafka-home kafka-image program stock-timeouts stock-jvm jvm-option \
    ready-limit probe-interval probe-jitter recovery-limit keep-data seed name results format quiet \
    verbose print-plan";

pub(super) fn compare_scenarios(args: &CompareArgs) -> Result<Exit, Failure> {
    validate(args)?;
    let deliberate = Deliberate::load(&args.accept)?;
    let console = Console::begin(&args.test.output, None)
        .map_err(|error| Failure::internal(format!("failed to set up logging: {error}")))?;
    let runtime = super::runtime()?;
    let mut scenarios = match args.experiments {
        Some(_) if args.runs.is_empty() => Vec::new(),
        _ => find(&scenario_names(&args.runs))?,
    };
    let patches = args.test.campaign_patch()?.for_systems(&args.systems)?;
    let clusters = patches.iter().map(cluster_of).collect::<Result<Vec<_>, _>>()?;
    let shape = CommonShape::of(&clusters);
    for scenario in &mut scenarios {
        if let Some(reduced) = scenario.reduced_to(shape.max_brokers) {
            *scenario = reduced;
        }
    }
    let count = args.experiments.unwrap_or(0).into();
    scenarios.extend(compared_rounds(count, args.test.patch.run.seed.unwrap_or(0), shape)?);
    let mut names = BTreeSet::new();
    if let Some(repeated) = scenarios.iter().find(|it| !names.insert(it.name.replace('/', "-"))) {
        return Err(Failure::usage(format!("scenario {} is given twice", repeated.name)));
    }
    let seed = args.test.patch.run.seed.unwrap_or_else(fresh_seed);
    let plans = patches.into_iter().map(|flags| plans(args, flags, seed, &scenarios));
    let plans = plans.collect::<Result<Vec<_>, _>>()?;
    if args.test.print_plan {
        let runs = args.systems.iter().zip(&plans).flat_map(|(system, (plans, _))| {
            scenarios
                .iter()
                .zip(plans)
                .map(move |(it, plan)| (format!("{system}, {}", it.name), plan))
        });
        return super::preview::preview(runs, args.jobs, args.test.output.format);
    }
    let dir = directory(args)?;
    // The report that is there will be replaced.
    stored_file::read_if_intact::<IgnoredAny>(COMPARED_SCENARIOS, &dir.join("scenarios.json"))?;
    let systems = args.systems.iter().zip(directory_names(&args.systems)).zip(plans);
    let sides = systems
        .map(|((name, own), (plans, build))| Side::open(name.clone(), dir.join(own), plans, build));
    let sides = sides.collect::<Result<Vec<_>, _>>()?;
    if !args.stored {
        info!("seed {seed}; the runs are stored in {}", dir.display());
    }
    let jobs = (!args.stored).then_some(args.jobs.into());
    let (report, unavailable) = runtime.block_on(compare(&sides, &scenarios, &deliberate, jobs))?;
    if let unused @ [_, ..] = deliberate.unused().as_slice() {
        warn!("--accept: no difference matches {}", unused.join(", "));
    }
    let html = dir.join("scenarios.html");
    write_json(&dir.join("scenarios.json"), &COMPARED_SCENARIOS.stamp(&report))?;
    // A campaign's valid runs write no report themselves.
    for run in report.linked_runs().filter(|it| !it.path().join("report.html").exists()) {
        if let Ok(Some(verdict)) = run.read_verdict() {
            leave_page(&run, &verdict, &known_of(&run, &verdict));
        }
    }
    write_file(&html, &page(&report, &dir))?;
    let mut files = vec![format!("timelines  {}", near(&html).display())];
    let file = dir.join("differences.toml");
    // The user may have added the reasons in place.
    let is_in_use = args.accept.iter().any(|it| it.canonicalize().is_ok_and(|it| it == file));
    if let Some(template) = report.acceptance_template().filter(|_| !is_in_use) {
        let file = write_new(&file, &template)?;
        files.push(format!(
            "to accept  copy {}, add the reasons, and add --accept with the copy",
            near(&file).display()
        ));
    }
    match args.test.output.format {
        Format::Json => super::stored::print_json(&COMPARED_SCENARIOS.stamp(&report))?,
        Format::Human if args.markdown => console.print(&report.markdown())?,
        Format::Human => console.print(&format!("{}\n{}", report.text(), files.join("\n")))?,
    }
    unavailable.filter(|_| report.exit() != Exit::Invalid).map_or(Ok(report.exit()), Err)
}

/// Splits the arguments at commas, as `--systems` is, unless they name a file.
fn scenario_names(arguments: &[String]) -> Vec<String> {
    if arguments.is_empty() {
        return vec!["all".to_owned()];
    }
    let names = arguments.iter().flat_map(|argument| {
        let is_file = Path::new(argument).is_file();
        argument.split(move |c| c == ',' && !is_file)
    });
    names.map(str::to_owned).collect()
}

fn validate(args: &CompareArgs) -> Result<(), Failure> {
    let given = given_flags(std::env::args_os());
    if let Some(flag) = given.iter().find(|flag| !FLAGS.split(' ').any(|it| it == flag.name)) {
        return Err(Failure::usage(format!("--scenarios cannot be combined with --{}", flag.name)));
    }
    if args.systems.len() < 2 {
        return Err(Failure::usage("--systems: a comparison needs at least two systems"));
    }
    if let Some(name) = &args.test.patch.run.name {
        let mut plan = Plan::default();
        plan.name.clone_from(name);
        plan.resolve()?;
    }
    can_store_in(&args.test.results)
}

fn cluster_of(flags: &PlanPatch) -> Result<ClusterPlan, Failure> {
    let mut cluster = ClusterPlan::default();
    flags.cluster.apply(&mut cluster)?;
    Ok(cluster)
}

/// Builds one plan per scenario, and installs and identifies the software if it will run.
fn plans(
    args: &CompareArgs,
    mut flags: PlanPatch,
    seed: u64,
    scenarios: &[Scenario],
) -> Result<(Vec<Plan>, Option<Build>), Failure> {
    flags.cluster.fixed_placement = Some(true);
    (flags.run.seed, flags.run.record_states) = (Some(seed), Some(true));
    let cluster = cluster_of(&flags)?;
    let will_run = !args.stored && !args.test.print_plan;
    let build = will_run.then(|| Build::of(&cluster)).transpose()?;
    if will_run {
        flags
            .workload
            .client
            .as_ref()
            .map(|it| client_driver::prepare(it, &cluster))
            .transpose()?;
    }
    let plan = |scenario: &Scenario| {
        let invalid = |error| Failure::bad_data(format!("scenario {}: {error}", scenario.name));
        if scenario.is_generated() {
            return Err(invalid(Failure::bad_data("it has no steps to compare")));
        }
        scenario.plan(&flags).map_err(invalid)
    };
    Ok((scenarios.iter().map(plan).collect::<Result<_, _>>()?, build))
}

/// Creates the comparison's directory, or finds the latest one.
fn directory(args: &CompareArgs) -> Result<PathBuf, Failure> {
    let name = args.test.patch.run.name.as_deref().unwrap_or("behavior");
    let latest = args.test.results.join(name).join("latest");
    match latest.canonicalize() {
        Ok(dir) if args.resume || args.stored => Ok(dir),
        Err(error) if args.stored => {
            Err(Failure::usage(format!("--stored: no comparison in {}: {error}", latest.display())))
        }
        _ => {
            if args.resume {
                warn!("--resume: no comparison in {}; starting a new one", latest.display());
            }
            Ok(RunDir::create_beside(&args.test.results, name)?.path().to_owned())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listed_flags_exist() {
        crate::cli::given::assert_has_flags("compare", FLAGS.split(' '));
    }
}
