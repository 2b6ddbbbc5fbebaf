//! The HTML report of a stored run or of imported files.

use std::fs::{self, File};

use checkers::Validity;
use checkers::Verdict;
use diagnosis::overview::Overview;
use history::History;
use rig::process::exit::Failure;
use rig::process::parent::is_one_of_many;
use rig::store::build::{Build, software_name};
use rig::store::input::Input;
use rig::store::{RunDir, TestFile, near};
use tracing::warn;
use workloads::Acks;

use super::{Header, Known, page};
use crate::explain::{Context, Limits, Screen};
use crate::plain_text::shell_path;

/// Renders the report of `run`, with its `known` issues. Set `in_progress` for a run
/// in progress, to make the page refresh itself.
pub fn page_of_run(
    run: &RunDir,
    history: &History,
    verdict: &Verdict,
    known: &Known,
    in_progress: bool,
) -> Result<String, Failure> {
    let test = run.read_test().ok();
    let started_at = test.as_ref().map(|test| test.started_at.clone());
    let started_ns = started_at.as_deref().and_then(|at| import::time_of(at).ok());
    let path = shell_path(&near(run.path()));
    let command = if verdict.valid == Validity::False { "explain" } else { "show" };
    let header = Header {
        title: test.as_ref().map_or_else(|| path.clone(), title),
        facts: test.as_ref().map_or_default(facts),
        started_at,
        in_progress,
        command: format!("highwater {command} {path}"),
        notices: known.notices.clone(),
        descriptions: known.descriptions(),
        overview: None,
    };
    let run_dir = Some(run.path());
    render(
        &Context { history, verdict, history_file: "history.jsonl", run_dir, started_ns },
        &header,
    )
}

/// Renders the report of any input. `overview` summarizes its broker files.
pub fn page_of_input(
    input: &Input,
    overview: Option<&Overview>,
    known: &Known,
) -> Result<String, Failure> {
    if let Some(run) = &input.run_dir {
        return page_of_run(run, &input.history, &input.verdict, known, false);
    }
    let started_at =
        input.started_ns().map(|ns| chrono::DateTime::from_timestamp_nanos(ns).to_rfc3339());
    let overview = overview.map(|it| Screen::new(it, Limits::PAGE));
    // A history never names the source of its build, so only the checksum identifies a fork.
    let software = Build::recorded(&input.history).map(|it| format!("{it}, "));
    let (title, notices) = (software.unwrap_or_default() + &input.name, known.notices.clone());
    let descriptions = known.descriptions();
    let header = Header { title, started_at, notices, descriptions, overview, ..Header::default() };
    render(&Context::of(input), &header)
}

/// Writes `report.html` into the run directory, except for the valid runs of a campaign.
pub fn leave_page(run: &RunDir, verdict: &Verdict, known: &Known) {
    if verdict.valid == Validity::True && is_one_of_many() {
        return;
    }
    if let Err(failure) = write_page(run, verdict, known) {
        warn!("{failure}");
    }
}

fn write_page(run: &RunDir, verdict: &Verdict, known: &Known) -> Result<(), Failure> {
    let failure = |error: String| Failure::internal(format!("report.html: {error}"));
    let file = File::open(run.history()).map_err(|error| failure(error.to_string()))?;
    let history = History::read(file).map_err(|error| failure(error.to_string()))?;
    let page = page_of_run(run, &history, verdict, known, false)?;
    fs::write(run.path().join("report.html"), page).map_err(|error| failure(error.to_string()))
}

fn render(context: &Context, header: &Header) -> Result<String, Failure> {
    page(context, header)
        .map_err(|error| Failure::internal(format!("cannot render the HTML report: {error}")))
}

fn title(test: &TestFile) -> String {
    let cluster = &test.plan.cluster;
    let subject = test.plan.scenario.as_ref().map(|scenario| format!("scenario {}", scenario.name));
    let file = cluster.app.as_ref().and_then(|app| app.file.file_name());
    let subject = subject.or(file.map(|name| format!("application {}", name.display())));
    let subject = subject.unwrap_or_else(|| format!("workload {}", test.plan.workload));
    format!("{}, {subject}", software_name(cluster, test.build.as_ref()))
}

/// Returns `min.insync.replicas` from the topic config, or else from any node's config.
fn min_isr(test: &TestFile) -> Option<String> {
    const NAME: &str = "min.insync.replicas";
    let own = test.plan.topic_config.get(NAME).cloned();
    let mut nodes = test.settings.as_object().into_iter().flat_map(serde_json::Map::values);
    own.or_else(|| nodes.find_map(|node| node[NAME].as_str()).map(str::to_owned))
}

const fn acks(acks: Acks) -> &'static str {
    match acks {
        Acks::All => "all",
        Acks::Leader => "1 (leader only)",
        Acks::None => "0 (no acknowledgement)",
    }
}

fn facts(test: &TestFile) -> Vec<(String, String)> {
    let plan = &test.plan;
    let mut facts = vec![
        ("Brokers", plan.cluster.brokers.to_string()),
        ("acks", acks(plan.queue.producer.clone().settled().acks).to_owned()),
        ("Replicas", plan.replication_factor.to_string()),
        ("Seed", plan.seed.to_string()),
        ("Started", test.started_at.replace('T', " ")),
    ];
    if let Some(min_isr) = min_isr(test) {
        facts.insert(3, ("min.insync.replicas", min_isr));
    }
    if plan.cluster.controllers > 0 {
        facts.insert(1, ("Controllers", plan.cluster.controllers.to_string()));
    }
    facts.extend(test.build.as_ref().map(|it| ("Build", it.to_string())));
    if !plan.drawn.is_empty() {
        facts.push(("Randomized options", plan.drawn.join(" ")));
    }
    facts.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}
