//! `highwater nightly`.

mod dry_run;
mod init;
mod output;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::Duration;

use campaign::night::{
    self, FollowUpPlan, FollowUps, Frame, Manifest, Night, Store, Suite, TestCase, cases_of_shard,
    conclude, entries, explain_findings, label_builds, prepare_cases, progress, summary,
};
use campaign::notify::Announcement;
use campaign::{Outcome, Shard, default_jobs, known};
use chrono::{Datelike as _, Utc};
use rig::plan::fresh_seed;
use rig::plan::nodes::system::SystemKind;
use rig::plan::syntax::durations::millis;
use rig::process::console::{print, print_notice};
use rig::process::exit::{Exit, Failure};
use rig::process::interrupt::Interrupts;
use rig::process::quoting::shell_path;
use rig::process::text_file::written_text;
use rig::store::{can_store_in, now_text};
use tokio::sync::watch;
use tracing::info;

use self::output::Output;
use super::runtime;
use crate::cli::findings::NotifyArgs;
use crate::cli::{FetchArgs, MergeArgs, NightlyArgs, NightlyCommand};

/// The file that `nightly init` writes by default.
const USUAL_SUITE: &str = "nightly.toml";

pub(super) fn nightly(args: &NightlyArgs) -> Result<Exit, Failure> {
    match &args.command {
        Some(NightlyCommand::Init(args)) => init::init(args),
        Some(NightlyCommand::KnownIssues) => print(&known::built_in()?).map(|()| Exit::Valid),
        Some(NightlyCommand::Merge(args)) => announcing_error(&args.notify, merge(args)),
        Some(NightlyCommand::Fetch(args)) => fetch(args),
        None if args.dry_run => start(args),
        None => announcing_error(&args.findings.notify, start(args)),
    }
}

/// Posts an error too, because a night without a notification is taken to have passed.
fn announcing_error(args: &NotifyArgs, result: Result<Exit, Failure>) -> Result<Exit, Failure> {
    if let (Err(failure), Ok(Some(webhook))) = (&result, args.webhook()) {
        runtime()?.block_on(webhook.notify(&Announcement::of_error("nightly", failure)));
    }
    result
}

fn fetch(args: &FetchArgs) -> Result<Exit, Failure> {
    announce_suite(args.suite.as_deref(), false);
    let (_, mut suite) = read_suite(args.suite.as_deref(), &[], Duration::MAX)?;
    args.build_label.iter().try_for_each(|label| label_builds(&mut suite.cases, label))?;
    night::fetch(&suite)?;
    if let Some(results) = &args.results {
        can_store_in(results)?;
        print(&night::keep(&suite.cases, results, args.keep)?.join("\n"))?;
    }
    Ok(Exit::Valid)
}

/// Names the suite, and warns if the user may have meant another.
fn announce_suite(file: Option<&Path>, is_quiet: bool) {
    match file {
        None if Path::new(USUAL_SUITE).exists() => print_notice(&format!(
            "warning: using the built-in suite, and not {USUAL_SUITE}; to use that file, name it in the command"
        )),
        _ if is_quiet => {}
        None => print_notice("using the built-in suite"),
        Some(file) => print_notice(&format!("using the suite {}", shell_path(file))),
    }
}

/// Starts or resumes a night.
fn start(args: &NightlyArgs) -> Result<Exit, Failure> {
    let webhook = args.findings.notify.webhook()?;
    let seed = args.seed.or_else(|| args.shard.map(|_| seed_of_today()));
    let (mut manifest, mut cases, plan) = load(args, seed.unwrap_or_else(fresh_seed))?;
    announce_suite(args.suite.as_deref(), args.output.quiet);
    if args.suite.is_none() && !args.output.quiet && !args.dry_run {
        let systems: BTreeSet<_> = cases.iter().map(|it| it.info.system.as_str()).collect();
        print_notice(&format!(
            "it runs for {} on {}; --dry-run lists its test cases",
            humantime::format_duration(args.budget),
            Vec::from_iter(systems).join(" and ")
        ));
    }
    can_store_in(&args.results)?;
    if let Some(dir) = &args.scratch {
        fs::create_dir_all(dir).map_err(|error| {
            Failure::usage(format!("--scratch: cannot create {}: {error}", dir.display()))
        })?;
    }
    let store = Store::new(&args.results, args.shard);
    let _lock = (!args.dry_run).then(|| store.lock()).transpose()?;
    night::check_formats(&args.results, args.shard)?;
    let blocked = prepare_cases(&mut cases, &mut manifest, args.dry_run)?;
    let prepare = || FollowUps::prepare(&plan, &args.results, (&cases, &mut manifest), args.keep);
    let follow_ups = (!args.dry_run).then(prepare).transpose()?.flatten();
    let (dir, resumed) = store.unfinished(&manifest, seed)?.filter(|_| !args.new).unzip();
    let mut done = dir.as_deref().map(entries).transpose()?.unwrap_or_default();
    // The host may have gained the missing prerequisites since.
    done.retain(|entry| !entry.is_skipped());
    let mut night = Night {
        register: manifest.register(&args.results)?,
        manifest: resumed.unwrap_or(manifest),
        blocked,
        cases,
        nights: store.history(dir.as_deref())?,
        done,
        jobs: args.jobs.map_or(default_jobs(SystemKind::Highwater), usize::from),
        scratch: args.scratch.clone(),
        follow_up: follow_ups.as_ref().map_or_default(|_| plan.time_in(args.budget)),
    };
    if args.dry_run {
        let (format, is_verbose) = (args.output.format, args.output.verbose > 0);
        let builds = night::describe_builds(&night.cases, plan.baseline())?;
        return dry_run::print_plan(&night, builds, format, is_verbose).map(|()| Exit::Valid);
    }
    let dir = dir.map_or_else(|| store.create_night(), Ok)?;
    night.manifest.write(&dir)?;
    let output = Output::begin(&args.output, &dir, webhook)?;
    log_start(&night, &dir);
    execute((&mut night, follow_ups.as_ref()), (&args.results, &dir), args.keep, &output)
}

/// Returns a seed that shards agree on without communicating: the UTC date, then six zeros.
fn seed_of_today() -> u64 {
    let today = Utc::now();
    u64::from(today.year_ce().1 * 10_000 + today.month() * 100 + today.day()) * 1_000_000
}

/// Returns the text and the contents of `file`, or of the built-in suite.
fn read_suite(
    file: Option<&Path>,
    system_config: &[String],
    budget: Duration,
) -> Result<(String, Suite), Failure> {
    let text = file.map_or_else(|| Ok(night::built_in()), written_text).map_err(|failure| {
        let hint = "expected a suite, such as the one that `highwater nightly init` writes";
        Failure { message: format!("{failure}; {hint}"), ..failure }
    })?;
    let suite =
        Suite::parse_within(&text, system_config, budget).map_err(|failure| match file {
            Some(path) => Failure { message: format!("{}: {failure}", path.display()), ..failure },
            None => failure,
        })?;
    Ok((text, suite))
}

/// Validates the suite and the known issues. Returns the manifest, this shard's test cases and the
/// follow-up.
fn load(args: &NightlyArgs, seed: u64) -> Result<(Manifest, Vec<TestCase>, FollowUpPlan), Failure> {
    let (text, suite) = read_suite(args.suite.as_deref(), &args.system_config, args.budget)?;
    let of_suite = suite.manifest(text);
    let Suite { mut cases, mut known_issues, follow_up, .. } = suite;
    args.build_label.iter().try_for_each(|label| label_builds(&mut cases, label))?;
    known_issues.extend_from_slice(&args.findings.known_issues);
    let releases: Vec<_> = cases.iter().map(|case| case.info.release.clone()).collect();
    let shard = args.shard.unwrap_or(Shard::WHOLE);
    if shard.all().any(|shard| cases_of_shard(&cases, shard).is_empty()) {
        let count = cases.len();
        return Err(Failure::usage(format!(
            "--shard {shard}: N must be at most {count}, the number of test cases"
        )));
    }
    let manifest = Manifest {
        begun_at: now_text(),
        system_config: args.system_config.clone(),
        seed,
        budget_ms: millis("--budget", args.budget)?,
        shard: args.shard,
        merged: false,
        known_issues: known::load(&known_issues, &releases)?,
        ..of_suite
    };
    Ok((manifest, cases_of_shard(&cases, shard), follow_up))
}

fn log_start(night: &Night, dir: &Path) {
    let Manifest { seed, begun_at, .. } = &night.manifest;
    if night.done.is_empty() {
        return info!("seed {seed}; the night is stored in {}", dir.display());
    }
    info!(
        "resuming the nightly of {begun_at}: {} runs done, {} min left; use --new to start over",
        night.done.len(),
        night.left_ms() / 60_000
    );
}

fn execute(
    (night, follow_ups): (&mut Night, Option<&FollowUps>),
    (results, dir): (&Path, &Path),
    quota_bytes: u64,
    output: &Output,
) -> Result<Exit, Failure> {
    let cases: Vec<_> = night.cases.iter().map(|case| case.info.clone()).collect();
    let (runtime, manifest) = (runtime()?, night.manifest.clone());
    let interrupts = runtime.block_on(async { Interrupts::watch() })?;
    let frame = runtime.block_on(async {
        let (table, shown) = watch::channel(String::new());
        let _progress = output.console.show(shown);
        night::play((night, follow_ups), (results, dir), quota_bytes, &interrupts, |done| {
            let Some(entry) = done.last() else { return };
            if entry.outcome == Outcome::Passed {
                info!("{}, seed {}: passed", entry.case, entry.seed);
            } else {
                let (outcome, detail) = (entry.outcome.name(), &entry.detail);
                info!("{}, seed {}: {outcome}: {detail}", entry.case, entry.seed);
            }
            let frame = Frame::of(dir, &manifest, entry.ended_ms);
            table.send_replace(progress(&summary(&cases, done, &[], frame)));
        })
        .await
    })?;
    output.finish(results, &summary(&cases, &night.done, &night.nights, frame))
}

fn merge(args: &MergeArgs) -> Result<Exit, Failure> {
    let webhook = args.notify.webhook()?;
    can_store_in(&args.results)?;
    let store = Store::new(&args.results, None);
    let _lock = store.lock()?;
    night::check_formats(&args.results, None)?;
    let mut night = night::merge(&args.dirs, args.seed, &store)?;
    let output = Output::begin(&args.output, &night.dir, webhook)?;
    let frame = Frame {
        shards: night.shards,
        ignored: night.ignored,
        evicted: store.archive(args.keep)?.into_evicted(),
        ..Frame::of(&night.dir, &night.manifest, night.spent_ms)
    };
    let history = store.history(Some(&night.dir))?;
    let frame = conclude(&args.results, &night.manifest, &mut night.entries, &history, frame)?;
    let frame = runtime()?
        .block_on(async { explain_findings(&args.results, frame, &Interrupts::watch()?).await })?;
    output.finish(&args.results, &summary(&night.manifest.cases, &night.entries, &history, frame))
}
