//! `highwater nightly`.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};

use nix::fcntl::{Flock, FlockArg};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tracing::info;

use super::runtime;
use crate::campaign::night::{
    Agenda, BUILT_IN, Cell, Entry, Frame, Night, Summary, cells, entries, junit, markdown, run,
    summary, text,
};
use crate::campaign::{Outcome, default_jobs};
use crate::cli::{Format, NightlyArgs, NightlyCommand};
use crate::plan::durations::millis;
use crate::plan::fresh_seed;
use crate::plan::system::SystemKind;
use crate::process::console::{Console, print};
use crate::process::exit::{Exit, Failure};
use crate::process::interrupt::Interrupts;
use crate::run::store::{RunDir, can_store_in, near, now_text, read_json, write_json};
use crate::scenario::written_text;

/// Number of earlier nightlies that the current one is compared with.
const NIGHTS_BEFORE: usize = 14;

/// The start parameters of a nightly, stored as `night.json`.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Begun {
    /// Start time in UTC.
    #[serde(rename = "begun_at")]
    at: String,
    /// TOML source of the suite.
    suite: String,
    system_config: Vec<String>,
    seed: u64,
    budget_ms: u64,
}

/// Runs a suite until its time budget is spent, or writes a suite file for `init`.
pub(super) fn nightly(args: &NightlyArgs) -> Result<Exit, Failure> {
    if let Some(NightlyCommand::Init { file }) = &args.command {
        return init(file);
    }
    let suite = match &args.suite {
        None => BUILT_IN.to_owned(),
        Some(path) => written_text(path)?,
    };
    let named = |failure: Failure| match &args.suite {
        Some(path) => Failure { message: format!("{}: {failure}", path.display()), ..failure },
        None => failure,
    };
    let cells = cells(&suite, &args.system_config).map_err(named)?;
    let budget_ms = millis("--budget", args.budget)?;
    can_store_in(&args.results)?;
    let store = args.results.join("nightly");
    let begun = Begun {
        at: now_text(),
        suite,
        system_config: args.system_config.clone(),
        seed: args.seed.unwrap_or_else(fresh_seed),
        budget_ms,
    };
    let mut earlier = earlier(&store);
    let goes_on = earlier.first().is_some_and(|last| !args.new && goes_on(last, &begun, args.seed));
    let unfinished = goes_on.then(|| earlier.remove(0));
    earlier.truncate(NIGHTS_BEFORE);
    let nights: Vec<Vec<Entry>> = earlier.iter().map(|night| entries(night)).collect();
    let (begun, done) = match &unfinished {
        Some(night) => (read_json(&night.join("night.json"))?, entries(night)),
        None => (begun, Vec::new()),
    };
    if args.dry_run {
        return dry_run(&cells, &nights, &done, &begun);
    }
    fs::create_dir_all(&store).map_err(|error| Failure::internal(error.to_string()))?;
    let _only = only_one(&store)?;
    let dir = match unfinished {
        Some(night) => RunDir::open(night),
        None => RunDir::create_beside(&args.results, "nightly")?,
    };
    write_json(&dir.path().join("night.json"), &begun)?;
    remove_cut_short(dir.path());
    let console = Console::begin(&args.output, Some(dir.path()))
        .map_err(|error| Failure::internal(format!("cannot write driver.log: {error}")))?;
    log_start(&begun, &done, dir.path());
    let night = Night {
        dir: dir.path().to_owned(),
        kept: kept(&store),
        nights,
        cells,
        seed: begun.seed,
        budget_ms: begun.budget_ms,
        jobs: args.jobs.map_or(default_jobs(SystemKind::Highwater), usize::from),
        keep_bytes: args.keep,
    };
    carry_out(args, &console, &night, &begun, done)
}

fn log_start(begun: &Begun, done: &[Entry], dir: &Path) {
    let Some(last) = done.last() else {
        return info!("seed {}; the night is stored in {}", begun.seed, dir.display());
    };
    info!(
        "resuming the nightly of {}: {} runs done, {} min left; use --new to start over",
        begun.at,
        done.len(),
        begun.budget_ms.saturating_sub(last.ended_ms) / 60_000
    );
}

fn carry_out(
    args: &NightlyArgs,
    console: &Console,
    night: &Night,
    begun: &Begun,
    done: Vec<Entry>,
) -> Result<Exit, Failure> {
    let over = runtime()?.block_on(async {
        let interrupts = Interrupts::watch()?;
        let mut seen = done.clone();
        let (table, shown) = watch::channel(String::new());
        let _progress = console.show(shown);
        run(night, done, &interrupts, |entry| {
            seen.push(entry.clone());
            let names = entry.anomalies.join(", ");
            if entry.outcome != Outcome::Passed {
                let detail = &entry.detail;
                info!("{}, seed {}: {:?} {names} {detail}", entry.cell, entry.seed, entry.outcome);
            }
            let frame = frame(&night.dir, begun, entry.ended_ms);
            table.send_replace(text(&summary(&night.cells, &seen, &night.nights, frame)));
        })
        .await
    })?;
    let frame = Frame {
        ended_early: over.ended_early,
        evicted: over.evicted.iter().map(|run| near(run)).collect(),
        ..frame(&night.dir, begun, over.spent_ms)
    };
    let summary = summary(&night.cells, &over.done, &night.nights, frame);
    write(&night.dir, &summary, over.interrupted)?;
    match args.output.format {
        Format::Json => super::stored::print_json(&summary)?,
        Format::Human => {
            let more = if over.interrupted { "\nrun the same command again to resume" } else { "" };
            let dir = near(&night.dir);
            let dir = dir.display();
            console.print(&format!("{}\nfiles  {dir}{more}", text(&summary)))?;
        }
    }
    Ok(match summary.outcome() {
        Some(Outcome::Failed) => Exit::Invalid,
        Some(Outcome::Passed) => Exit::Valid,
        Some(Outcome::Unavailable) => Exit::Unavailable,
        Some(Outcome::Unknown) | None => Exit::Unknown,
    })
}

/// Writes the summaries. An interrupted nightly gets no `summary.json`, so that the next invocation
/// resumes it.
fn write(dir: &Path, summary: &Summary<'_>, interrupted: bool) -> Result<(), Failure> {
    for (name, text) in [("summary.md", markdown(summary)), ("junit.xml", junit(summary))] {
        let path = dir.join(name);
        fs::write(&path, text)
            .map_err(|error| Failure::internal(format!("{}: {error}", path.display())))?;
    }
    if !interrupted {
        write_json(&dir.join("summary.json"), summary)?;
    }
    Ok(())
}

fn frame(dir: &Path, begun: &Begun, spent_ms: u64) -> Frame {
    let machine = nix::sys::utsname::uname();
    let host = machine.map(|machine| machine.nodename().to_string_lossy().into_owned());
    Frame {
        dir: near(dir),
        begun_at: begun.at.clone(),
        host: host.unwrap_or_default(),
        seed: begun.seed,
        budget_ms: begun.budget_ms,
        spent_ms,
        ended_early: None,
        evicted: Vec::new(),
    }
}

fn init(file: &Path) -> Result<Exit, Failure> {
    let wrong = |error: std::io::Error| Failure::usage(format!("{}: {error}", file.display()));
    // Never overwrite an existing suite.
    File::create_new(file)
        .and_then(|mut file| file.write_all(BUILT_IN.as_bytes()))
        .map_err(wrong)?;
    let file = file.display();
    print(&format!("wrote {file}; `highwater nightly {file} --dry-run` shows what it would run"))?;
    Ok(Exit::Valid)
}

fn dry_run(
    cells: &[Cell],
    nights: &[Vec<Entry>],
    done: &[Entry],
    begun: &Begun,
) -> Result<Exit, Failure> {
    let mut agenda = Agenda::new(cells, nights, done, begun.seed);
    let mut left_ms = begun.budget_ms.saturating_sub(done.last().map_or(0, |last| last.ended_ms));
    let mut text = format!("{:>8}  {:<44} {:<22} why\n", "takes", "cell", "seed");
    // This assumes sequential runs. With concurrency, more fit in the budget.
    while let Some(planned) = agenda.next(left_ms) {
        left_ms -= planned.expected_ms;
        let _ = writeln!(
            text,
            "{:>6} s  {:<44} {:<22} {}",
            planned.expected_ms / 1000,
            cells[planned.cell].name,
            planned.seed,
            planned.why.words()
        );
    }
    print(&text)?;
    Ok(Exit::Valid)
}

/// Returns the directories of earlier nightlies, newest first.
fn earlier(store: &Path) -> Vec<PathBuf> {
    let nights = fs::read_dir(store).into_iter().flatten().flatten();
    let mut nights: Vec<PathBuf> = nights
        .filter(|night| night.file_type().is_ok_and(|kind| kind.is_dir()))
        .map(|night| night.path())
        .filter(|night| night.join("night.json").exists())
        .collect();
    nights.sort();
    nights.reverse();
    nights
}

/// Returns true if `night` is unfinished and has the same parameters, so it can be resumed.
fn goes_on(night: &Path, begun: &Begun, seed: Option<u64>) -> bool {
    let Ok(last) = read_json::<Begun>(&night.join("night.json")) else { return false };
    !night.join("summary.json").exists()
        && last.suite == begun.suite
        && last.system_config == begun.system_config
        && last.budget_ms == begun.budget_ms
        && seed.is_none_or(|seed| seed == last.seed)
}

/// Deletes the runs that were in progress when the nightly was killed, so that they start over.
fn remove_cut_short(night: &Path) {
    for run in fs::read_dir(night.join("runs")).into_iter().flatten().flatten() {
        if !run.path().join("entry.json").exists() {
            let _ = fs::remove_dir_all(run.path());
        }
    }
}

/// Locks the nightly directory. Concurrent nightlies would distort each other's results.
fn only_one(store: &Path) -> Result<Flock<File>, Failure> {
    let path = store.join("lock");
    let file = File::create(&path)
        .map_err(|error| Failure::internal(format!("{}: {error}", path.display())))?;
    Flock::lock(file, FlockArg::LockExclusiveNonblock).map_err(|_| {
        Failure::unavailable(format!(
            "another nightly is running, stored under {}",
            store.display()
        ))
    })
}

/// Returns the runs that did not pass in any stored night, including a resumed one, oldest first.
fn kept(store: &Path) -> Vec<PathBuf> {
    let runs = earlier(store).into_iter().rev().flat_map(|night| {
        let failed = entries(&night).into_iter().filter(|entry| entry.outcome != Outcome::Passed);
        failed.map(move |entry| night.join(entry.run))
    });
    runs.collect()
}
