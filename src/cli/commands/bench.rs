//! `highwater bench`.

use std::path::Path;

use bench::{
    BenchDir, BenchFile, BenchPlan, Comparison, StoredBench, baseline, changes, compare,
    differences, regressions, report, run,
};
use rig::process::console::{Console, print};
use rig::process::exit::{Exit, Failure};
use rig::process::interrupt::Interrupts;
use rig::run::{Prepared, prepare};
use rig::store::can_store_in;
use serde::Serialize;
use tracing::{info, warn};

use crate::cli::{AgainstArgs, BenchArgs, Format};

/// Benchmarks the systems, or compares two stored results.
///
/// # Errors
/// Fails on invalid flags, an invalid result file, an unavailable system or an internal error.
pub(super) fn bench(args: &BenchArgs) -> Result<Exit, Failure> {
    if let AgainstArgs { against: Some(old), compare: Some(new), .. } = &args.against {
        return compare_stored(args, old, new);
    }
    let plan = BenchPlan::from_args(args)?;
    let old = args.against.against.as_deref().map(|old| baseline(old, &plan)).transpose()?;
    can_store_in(&args.results)?;
    super::in_two_processes(
        args.backend,
        || prepare_all(&plan).map(drop),
        || measure(args, &plan, old.as_ref()),
    )
}

fn prepare_all(plan: &BenchPlan) -> Result<Vec<Prepared>, Failure> {
    plan.systems.iter().map(|system| prepare(&system.cluster)).collect()
}

async fn measure(
    args: &BenchArgs,
    plan: &BenchPlan,
    old: Option<&StoredBench>,
) -> Result<Exit, Failure> {
    let interrupts = Interrupts::watch()?;
    let dir = BenchDir::create(&args.results, args.out.as_deref())?;
    let console = Console::begin(&args.output, Some(dir.path()))
        .map_err(|error| Failure::internal(format!("cannot write driver.log: {error}")))?;
    info!("seed {}; the bench is stored in {}", plan.seed, dir.path().display());
    let file = BenchFile::begin(plan);
    if let Some(old) = old {
        // Warn before measuring, so that the user can restart under matching conditions.
        for it in differences(old, &StoredBench::of(&file)?) {
            warn!("differs from the --against bench: {it}");
        }
    }
    let prepared = prepare_all(plan)?;
    let file = run(file, &prepared, &dir, &interrupts).await?;
    let new = StoredBench::of(&file)?;
    let comparison = old.map(|old| compare(old, &new));
    match args.output.format {
        Format::Json => {
            super::stored::print_json(
                &bench::FORMAT.stamp(&Printed { file: &file, comparison: comparison.as_ref() }),
            )?;
        }
        Format::Human => {
            let changes = comparison.as_ref().map(|it| format!("\n{}", render(it, &args.against)));
            let files = format!("\nfiles  {}", dir.path().display());
            console.print(&format!("{}{}{files}", report(&file), changes.unwrap_or_default()))?;
        }
    }
    Ok(exit(&new, comparison.as_ref(), &args.against))
}

/// The JSON output: the fields of `bench.json` plus the comparison with the baseline.
#[derive(Serialize)]
struct Printed<'a> {
    #[serde(flatten)]
    file: &'a BenchFile,
    #[serde(skip_serializing_if = "Option::is_none")]
    comparison: Option<&'a Comparison>,
}

fn compare_stored(args: &BenchArgs, old: &Path, new: &Path) -> Result<Exit, Failure> {
    let (before, after) = (StoredBench::read(old)?, StoredBench::read(new)?);
    let comparison = compare(&before, &after);
    if comparison.changes.is_empty() {
        return Err(Failure::usage(format!(
            "the two files have no metric in common:\n  {} has {}\n  {} has {}",
            old.display(),
            before.contents(),
            new.display(),
            after.contents()
        )));
    }
    match args.output.format {
        Format::Json => super::stored::print_json(&comparison)?,
        Format::Human => print(&render(&comparison, &args.against))?,
    }
    Ok(exit(&after, Some(&comparison), &args.against))
}

fn render(comparison: &Comparison, args: &AgainstArgs) -> String {
    let regressions = args
        .fail_if_worse
        .map_or_default(|percent| regressions(comparison.regressions(percent), percent));
    format!("{}{regressions}", changes(comparison))
}

/// Returns the exit code for `new`, whether it has just been measured or is stored. A regression fails
/// the command only with `--fail-if-worse`.
fn exit(new: &StoredBench, comparison: Option<&Comparison>, args: &AgainstArgs) -> Exit {
    match comparison.zip(args.fail_if_worse).map(|(it, percent)| it.exit(percent)) {
        None | Some(Exit::Valid) if !new.is_complete() => Exit::Unknown,
        exit => exit.unwrap_or(Exit::Valid),
    }
}
