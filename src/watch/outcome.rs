//! Checks the history of a watch and stores its reports, in bounded memory.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::{self, BufReader};

use anyhow::Context as _;
use campaign::migrate::AVAILABILITY;
use checkers::{CheckedWindow, Verdict, check_in_windows};
use checkers::{Validity, Windowing};
use chrono::SecondsFormat;
use report::explain::{Diagnosis, diagnose, diagnose_run};
use report::page::{Known, leave_page};
use report::plain_text::{sanitized, shell_path};
use report::terminal::{Shown, verdict_report};
use rig::process::exit::Failure;
use rig::run::check::judge::judge;
use rig::store::{RunDir, TestFile, near, write_json};
use serde::Serialize;
use tracing::info;

use super::page::Page;
use super::session::Recorded;
use super::status::Status;
use super::text;

/// The subdirectory that holds the first of the worst windows as a run of its own.
const EXCERPT: &str = "excerpt";

/// The result of a watch, as `--format json` prints it.
#[derive(Serialize)]
pub(crate) struct Outcome {
    #[serde(flatten)]
    pub(crate) verdict: Verdict,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    diagnoses: Vec<Diagnosis>,
    availability: Status,
    #[serde(skip)]
    pub(crate) report: String,
}

/// Computes the verdict and writes the run's remaining files. Blocks the thread.
pub(crate) fn conclude(
    run: &RunDir,
    mut test: TestFile,
    recorded: Recorded,
    window_bytes: u64,
) -> Result<Outcome, Failure> {
    let Recorded { started_at, status, tail_index } = recorded;
    test.started_at = started_at.to_rfc3339_opts(SecondsFormat::Millis, true);
    test.plan.time_limit_ms = status.duration_ns.div_ceil(1_000_000);
    test.plan.queue.time_limit_ms = test.plan.time_limit_ms;
    run.write_test(&test)?;
    write_json(&run.path().join("availability.json"), &AVAILABILITY.stamp(&status))?;
    let history_bytes = fs::metadata(run.history()).context("cannot read the history")?.len();
    let (verdict, diagnoses) = if history_bytes <= window_bytes {
        let verdict = judge(&run.history(), &[])?;
        leave_page(run, &verdict, &Known::default());
        let diagnoses = diagnose_run(run, &verdict);
        (verdict, diagnoses)
    } else {
        info!("checking {} MB of history in windows", history_bytes.div_ceil(1_000_000));
        check_windows(run, &test, Windowing { tail_index, window_bytes })?
    };
    run.write_verdict(&verdict)?;
    let (cluster, topic) = (test.plan.cluster.label(), test.plan.queue.topics.join(", "));
    let title = sanitized(&format!("watch of the {cluster}, topic {topic}"));
    let pages = ["report.html".to_owned(), format!("{EXCERPT}/report.html")];
    let details = pages.iter().map(String::as_str).find(|page| run.path().join(page).exists());
    let page = Page { title: &title, started_at, status: &status, verdict: &verdict, details };
    let dir = near(run.path());
    let page_path = dir.join("availability.html");
    fs::write(&page_path, page.render()).context("cannot write availability.html")?;
    // The availability table replaces the verdict's list of stalled partitions.
    let mut shown = verdict.clone();
    shown.stats.partition_availability.clear();
    let mut report = format!(
        "{title}\n{}{}\nfiles    {}\nreport   {}\n",
        verdict_report(
            &shown,
            &diagnoses,
            &report::Notices::default(),
            Shown::FirstOf("see verdict.json")
        ),
        text::report(&status, started_at),
        dir.display(),
        page_path.display(),
    );
    if verdict.valid == Validity::False {
        let explained = Some(dir.join(EXCERPT)).filter(|it| it.exists()).unwrap_or(dir);
        let _ = writeln!(report, "explain  highwater explain {}", shell_path(&explained));
    }
    Ok(Outcome { verdict, diagnoses, availability: status, report })
}

fn check_windows(
    run: &RunDir,
    test: &TestFile,
    windowing: Windowing,
) -> anyhow::Result<(Verdict, Vec<Diagnosis>)> {
    let excerpt = RunDir::open(run.path().join(EXCERPT));
    let (mut worst, mut diagnoses) = (None, Vec::new());
    let severity = |it: &Verdict| it.ledger.as_ref().is_some_and(|ledger| ledger.lost > 0);
    let keep_worst = |window: CheckedWindow| -> io::Result<()> {
        let is_worse = Some(severity(&window.verdict)) > worst.as_ref().map(severity);
        if window.verdict.valid == Validity::False && is_worse {
            fs::create_dir_all(excerpt.path())?;
            fs::write(excerpt.history(), &window.text)?;
            (worst, diagnoses) = (Some(window.verdict.clone()), diagnose_window(&window));
        }
        Ok(())
    };
    let history = BufReader::new(File::open(run.history())?);
    let verdict = check_in_windows(history, windowing, keep_worst);
    let verdict = verdict.with_context(|| format!("cannot check {}", run.history().display()))?;
    if let Some(worst) = worst {
        excerpt.write_test(test)?;
        for node in test.plan.cluster.existing.iter().flat_map(|existing| existing.pods.keys()) {
            // `explain` also works without the pods' logs, if the file system has no links.
            let link = excerpt.path().join(node.to_string());
            let _ = std::os::unix::fs::symlink(format!("../{node}"), link);
        }
        excerpt.write_verdict(&worst)?;
        leave_page(&excerpt, &worst, &Known::default());
    }
    Ok((verdict, diagnoses))
}

/// Diagnoses a window, citing the lines of the whole history.
fn diagnose_window(window: &CheckedWindow) -> Vec<Diagnosis> {
    let origin = |index: &u64| window.origins.get(usize::try_from(*index).ok()?).copied();
    let mut diagnoses = diagnose(&window.history, &window.verdict);
    for Diagnosis { events, sources, .. } in &mut diagnoses {
        *events = events.iter().filter_map(origin).collect();
        *sources = events.iter().map(|index| format!("line {}", index + 1)).collect();
    }
    diagnoses
}
