//! `highwater compare`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use campaign::comparison::{
    Column, Comparison, Sample, compare as side_by_side, differing_plans, directory_names,
    markdown, page, sample, text,
};
use campaign::migrate::COMPARISON;
use campaign::night::{entries, stored_report};
use campaign::{Job, Outcome, Timeout, run_one, write_file};
use checkers::Validity;
use rig::plan::fresh_seed;
use rig::plan::nodes::system::parse_system;
use rig::plan::options::patch::PlanPatch;
use rig::plan::options::resolve::resolve;
use rig::process::console::{Console, print, print_notice};
use rig::process::exit::{Exit, Failure};
use rig::process::interrupt::Interrupts;
use rig::process::quoting::shell_path;
use rig::store::{self, RunDir, can_store_in, near, write_json};
use tracing::info;

use super::preview::preview;
use super::runtime;
use crate::cli::{CompareArgs, Format, given_flags};

/// Default `--warm-up`, in which clients connect and a JVM compiles its request path.
const WARM_UP: Duration = Duration::from_secs(20);

/// Prints a comparison of stored runs, or of new runs of one plan on several systems.
pub(super) fn compare(args: &CompareArgs) -> Result<Exit, Failure> {
    let starts_runs = if args.scenarios { !args.stored } else { args.runs.is_empty() };
    if args.test.print_scenario || (args.test.print_plan && !starts_runs) {
        return Err(Failure::usage(
            "a comparison has several plans; print one with `highwater test`",
        ));
    }
    if args.scenarios {
        return super::compare_scenarios::compare_scenarios(args);
    }
    if args.runs.is_empty() {
        return run_and_compare(args, args.test.patch.run.seed.unwrap_or_else(fresh_seed));
    }
    // The same stored runs must always give the same table.
    let seed = args.test.patch.run.seed.unwrap_or(0);
    if given_flags(std::env::args_os()).iter().any(|flag| flag.name == "systems") {
        return Err(Failure::usage("--systems cannot be combined with stored runs"));
    }
    if let Some(name) = args.test.patch.entries().keys().find(|name| *name != "seed") {
        print_notice(&format!("--{name} has no effect on stored runs"));
    }
    if args
        .runs
        .iter()
        .all(|it| store::find(&args.test.results, it).is_err() && parse_system(it).is_ok())
    {
        let systems = args.runs.join(",");
        return Err(Failure::usage(format!("to compare systems, use --systems {systems}")));
    }
    if args.runs.len() < 2 {
        return Err(Failure::usage(
            "a comparison needs at least two runs; to play a scenario, add --scenarios",
        ));
    }
    let results = &args.test.results;
    let nights: Vec<_> =
        args.runs.iter().filter_map(|name| Some((name, night(results, name)?))).collect();
    if nights.len() == args.runs.len() {
        let verdicts = nights.iter().map(|(_, night)| validity_of_night(night));
        let worst = worst(verdicts.collect::<Result<Vec<_>, _>>()?);
        let nights =
            nights.into_iter().map(|(name, night)| Ok((name.clone(), cases(name, &night)?)));
        print(&by_case(args, &nights.collect::<Result<Vec<_>, Failure>>()?, seed)?)?;
        return Ok(worst.into());
    }
    let (columns, verdicts): (Vec<_>, Vec<_>) =
        args.runs.iter().map(|run| stored(results, run)).collect::<Result<_, _>>()?;
    let mut comparison = side_by_side(&columns, seed);
    let runs: Vec<_> = args.runs.iter().filter_map(|run| store::find(results, run).ok()).collect();
    comparison.conclusion.splice(..0, differing_plans(&runs));
    render(args, &comparison).and_then(|render| print(&render))?;
    Ok(worst(verdicts).into())
}

/// Returns the verdict that decides the exit code, whether the runs are new or stored.
fn worst(verdicts: impl IntoIterator<Item = Validity>) -> Validity {
    verdicts.into_iter().max().unwrap_or(Validity::Unknown)
}

/// A night counts with its status, which allows for its known issues and its missing runs.
fn validity_of_night(night: &Path) -> Result<Validity, Failure> {
    Ok(stored_report(night)?.map_or(Validity::Unknown, |report| report.status.into()))
}

/// Compares nightlies per suite test case, because test cases differ in system, faults and load.
fn by_case(
    args: &CompareArgs,
    nights: &[(String, BTreeMap<String, Column>)],
    seed: u64,
) -> Result<String, Failure> {
    let all: BTreeSet<&String> = nights.iter().flat_map(|(_, cases)| cases.keys()).collect();
    let of_case = |case: &String| -> Option<Vec<Column>> {
        nights.iter().map(|(_, cases)| cases.get(case).cloned()).collect()
    };
    let mut compared: BTreeMap<&String, Comparison> = BTreeMap::new();
    let mut others: Vec<&str> = Vec::new();
    for case in all {
        match of_case(case) {
            Some(columns) => drop(compared.insert(case, side_by_side(&columns, seed))),
            None => others.push(case),
        }
    }
    if compared.is_empty() {
        return Err(Failure::usage("these nights have no test case in common"));
    }
    if args.test.output.format == Format::Json {
        return serde_json::to_string_pretty(&compared)
            .map_err(|error| Failure::internal(error.to_string()));
    }
    let mut all = String::new();
    for (case, comparison) in compared {
        let title =
            if args.markdown { format!("\n## {case}\n") } else { format!("\ntest case {case}\n") };
        all.push_str(&title);
        all.push_str(&render(args, &comparison)?);
    }
    if !others.is_empty() {
        all.extend(["\nNot run in each night: ", &others.join(", "), "\n"]);
    }
    Ok(all)
}

fn run_and_compare(args: &CompareArgs, seed: u64) -> Result<Exit, Failure> {
    let mut defaults = PlanPatch::default();
    defaults.workload.warm_up = Some(WARM_UP);
    let own = defaults.then(&args.test.campaign_patch()?);
    if own.cluster.system.is_some() {
        print_notice("--system has no effect in a comparison; use --systems");
    }
    if let [only] = &args.systems[..] {
        print_notice(&format!(
            "--systems names only {only}, so there is nothing to compare it with"
        ));
    }
    // Reject invalid flags before starting any run.
    let plans = own.for_systems(&args.systems)?.into_iter().map(|patch| resolve(&[&patch]));
    let plans = plans.collect::<Result<Vec<_>, _>>()?;
    let plan = plans.first().ok_or_else(|| Failure::usage("--systems: name at least one"))?;
    args.test.patch.warn_of_unused(plan);
    let patches = own.common_to(&plans).for_systems(&args.systems)?;
    if args.test.print_plan {
        let runs = args.systems.iter().zip(&plans).flat_map(|(system, plan)| {
            (seed..).take(args.seeds.into()).map(move |it| (format!("{system}, seed {it}"), plan))
        });
        return preview(runs, 1, args.test.output.format);
    }
    can_store_in(&args.test.results)?;
    let dir = RunDir::create_beside(
        &args.test.results,
        args.test.patch.run.name.as_deref().unwrap_or("comparison"),
    )?;
    let console = Console::begin(&args.test.output, Some(dir.path()))
        .map_err(|error| Failure::internal(format!("cannot write driver.log: {error}")))?;
    info!("seed {seed}; the runs are stored in {}", dir.path().display());
    let timeout = Timeout::of_plan(plan);
    let mut first_invalid = None;
    let columns = runtime()?.block_on(async {
        let interrupts = Interrupts::watch()?;
        let mut columns: Vec<Column> = args
            .systems
            .iter()
            .map(|name| Column { name: name.clone(), samples: vec![] })
            .collect();
        // Alternate between the systems, so that changes in host load affect all of them.
        // Rotate the order, so that no system always runs first.
        'seeds: for (round, seed) in (seed..).take(usize::from(args.seeds)).enumerate() {
            let mut order: Vec<_> =
                columns.iter_mut().zip(directory_names(&args.systems)).zip(&patches).collect();
            order.rotate_left(round % args.systems.len());
            for ((column, name), patch) in order {
                if interrupts.is_stopped() {
                    break 'seeds;
                }
                let folder = dir.path().join(format!("{name}-{seed}"));
                let job = Job::test(patch, seed, folder, timeout);
                let record = run_one(&job, &interrupts).await?;
                let failure = format!("{}: {}", column.name, record.last_line);
                if record.outcome == Outcome::Unavailable {
                    return Err(Failure::unavailable(failure));
                }
                let run = store::newest(&record.dir).ok_or_else(|| Failure::internal(failure))?;
                let sample = sample(&run)?;
                info!("{}, seed {seed}: {}", column.name, sample.verdict);
                if sample.verdict == Validity::False {
                    first_invalid.get_or_insert(run);
                }
                column.samples.push(sample);
            }
        }
        Ok::<_, Failure>(columns)
    })?;
    let mut comparison = side_by_side(&columns, seed);
    if cfg!(debug_assertions) {
        let warning = "the clients and `highwater` are a debug build, so times are too high; \
                       build with --release";
        comparison.warnings.push(warning.to_owned());
    }
    write_json(&dir.path().join("comparison.json"), &COMPARISON.stamp(&comparison))?;
    write_file(&dir.path().join("comparison.md"), &markdown(&comparison))?;
    let report = dir.path().join("comparison.html");
    write_file(&report, &page(&comparison))?;
    let mut text = render(args, &comparison)?;
    if args.test.output.format == Format::Human && !args.markdown {
        let _ = write!(text, "\nreport   {}\n", near(&report).display());
        if let Some(run) = first_invalid {
            let _ = writeln!(text, "explain  highwater explain {}", shell_path(&near(run.path())));
        }
    }
    console.print(&text)?;
    let verdicts = columns.iter().flat_map(|column| &column.samples).map(|it| it.verdict);
    let is_interrupted = columns.iter().any(|it| it.samples.len() < usize::from(args.seeds));
    Ok(worst(verdicts.chain(is_interrupted.then_some(Validity::Unknown))).into())
}

fn render(args: &CompareArgs, comparison: &Comparison) -> Result<String, Failure> {
    Ok(match args.test.output.format {
        Format::Json => serde_json::to_string_pretty(&COMPARISON.stamp(comparison))
            .map_err(|error| Failure::internal(error.to_string()))?,
        Format::Human if args.markdown => markdown(comparison),
        Format::Human => text(comparison),
    })
}

/// Resolves `name` to a nightly's directory, if it refers to one.
fn night(results: &Path, name: &str) -> Option<PathBuf> {
    let places =
        [Path::new(name).to_owned(), results.join(name), results.join(name).join("latest")];
    places.into_iter().find(|night| night.join("night.json").exists())
}

/// Loads a stored nightly or a single run as a column with one sample per run.
fn stored(results: &Path, text: &str) -> Result<(Column, Validity), Failure> {
    if let Some(night) = night(results, text) {
        let samples = cases(text, &night)?.into_values().flat_map(|column| column.samples);
        let column = Column { name: text.to_owned(), samples: samples.collect() };
        return Ok((column, validity_of_night(&night)?));
    }
    let run = store::find(results, text).map_err(super::stored::bad_data)?;
    let sample = sample(&run)?;
    let validity = sample.verdict;
    Ok((Column { name: text.to_owned(), samples: vec![sample] }, validity))
}

/// Groups a nightly's runs by suite test case.
fn cases(name: &str, night: &Path) -> Result<BTreeMap<String, Column>, Failure> {
    // A path says little in a table, unless it is the only name that the night has.
    let title = stored_report(night)?.map_or_else(|| name.to_owned(), |report| report.title());
    let samples = entries(night)?.into_iter().filter_map(|entry| {
        let verdict = match entry.outcome {
            Outcome::Passed => Validity::True,
            Outcome::Failed | Outcome::Known => Validity::False,
            Outcome::Unknown => Validity::Unknown,
            Outcome::Unavailable => return None,
        };
        let sample = Sample {
            seed: entry.seed,
            verdict,
            anomalies: entry.anomalies,
            figures: entry.figures?,
        };
        Some((entry.case, sample))
    });
    let mut cases: BTreeMap<String, Column> = BTreeMap::new();
    for (case, sample) in samples {
        let column = cases
            .entry(case)
            .or_insert_with(|| Column { name: title.clone(), samples: Vec::new() });
        column.samples.push(sample);
    }
    Ok(cases)
}
