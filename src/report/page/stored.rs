//! The HTML report of a stored run, with explanations of its violations.

use std::fs::{self, File};

use checkers::{Validity, Verdict};
use history::History;
use tracing::warn;
use workloads::Acks;

use super::{About, page};
use crate::campaign::is_one_of_many;
use crate::process::exit::Failure;
use crate::report::explain::{Story, story, subjects};
use crate::run::store::{RunDir, TestFile, near};

/// Maximum number of explanations. Each one scans the node logs.
const MOST_STORIES: usize = 6;

/// Renders the report of `run`. Set `goes_on` for a run in progress, to make the page refresh
/// itself.
pub(crate) fn page_of_run(
    run: &RunDir,
    history: &History,
    verdict: &Verdict,
    goes_on: bool,
) -> Result<String, Failure> {
    let test = run.read_test().ok();
    let begun_at = test.as_ref().map(|test| test.started_at.clone());
    let begun_ns = begun_at.as_deref().and_then(|at| import::time_of(at).ok());
    let path = near(run.path());
    let path = path.display();
    let command = if verdict.valid == Validity::False { "explain" } else { "show" };
    let about = About {
        title: test.as_ref().map_or_else(|| path.to_string(), title),
        facts: test.as_ref().map(facts).unwrap_or_default(),
        begun_at,
        goes_on,
        again: format!("highwater {command} {path}"),
    };
    let stories: Vec<Story> = if verdict.valid == Validity::False && !goes_on {
        let found = subjects(history, verdict, None).unwrap_or_default().into_iter();
        found.take(MOST_STORIES).map(|one| story(history, run.path(), begun_ns, one)).collect()
    } else {
        Vec::new()
    };
    written(page(history, verdict, &stories, &about))
}

/// Renders the report of a standalone history file.
pub(crate) fn page_of_history(
    history: &History,
    verdict: &Verdict,
    name: &str,
) -> Result<String, Failure> {
    let about = About {
        title: name.to_owned(),
        again: format!("highwater check {name}"),
        ..About::default()
    };
    written(page(history, verdict, &[], &about))
}

/// Writes `report.html` into the run directory, except for the valid runs of a campaign.
pub(crate) fn leave_page(run: &RunDir, verdict: &Verdict) {
    if verdict.valid == Validity::True && is_one_of_many() {
        return;
    }
    if let Err(failure) = write_page(run, verdict) {
        warn!("{failure}");
    }
}

fn write_page(run: &RunDir, verdict: &Verdict) -> Result<(), Failure> {
    let broken = |error: String| Failure::internal(format!("report.html: {error}"));
    let file = File::open(run.history()).map_err(|error| broken(error.to_string()))?;
    let history = History::read(file).map_err(|error| broken(error.to_string()))?;
    let page = page_of_run(run, &history, verdict, false)?;
    fs::write(run.path().join("report.html"), page).map_err(|error| broken(error.to_string()))
}

fn written(page: serde_json::Result<String>) -> Result<String, Failure> {
    page.map_err(|error| Failure::internal(format!("the page cannot be written: {error}")))
}

fn title(test: &TestFile) -> String {
    let cluster = &test.plan.cluster;
    let what = test.plan.scenario.as_ref().map(|scenario| format!("scenario {}", scenario.name));
    let what = what.unwrap_or_else(|| format!("workload {}", test.plan.workload));
    format!("{} {}, {what}", cluster.system, cluster.version)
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
        Acks::Leader => "1, which promises only what its leader keeps",
        Acks::None => "0, which promises nothing",
    }
}

fn facts(test: &TestFile) -> Vec<(String, String)> {
    let plan = &test.plan;
    let mut facts = vec![
        ("Brokers", plan.cluster.brokers.to_string()),
        ("acks", acks(plan.queue.producer.clone().settled().acks).to_owned()),
        ("Replicas", plan.replication_factor.to_string()),
        ("Seed", plan.seed.to_string()),
        ("Begun", test.started_at.replace('T', " ")),
    ];
    if let Some(min_isr) = min_isr(test) {
        facts.insert(3, ("min.insync.replicas", min_isr));
    }
    if plan.cluster.controllers > 0 {
        facts.insert(1, ("Controllers", plan.cluster.controllers.to_string()));
    }
    if !plan.drawn.is_empty() {
        facts.push(("Drawn", plan.drawn.join(" ")));
    }
    facts.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}
