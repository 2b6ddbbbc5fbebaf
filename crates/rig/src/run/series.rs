//! Runs several plans on one cluster, one after the other.
//!
//! Each member of a series has its own topics, clients, history and verdict. The members share one
//! run directory, where each replaces the files of the one before, and append their results to
//! a file outside it, which survives if the run is aborted and deleted.
//!
//! Invariants:
//! - A member starts only after all earlier ones ended on a recovered cluster without an anomaly.
//! - Each member reads the records of the earlier ones again after its faults (`carried.rs`).
//! - The directory ends as an ordinary run of the only member that may have a finding.
//! - The file that held the series holds the plan of the latest member. Running that file again
//!   repeats that member alone, on a new cluster.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::Context as _;
use checkers::{SituationReport, Validity, Verdict};
use history::History;
use nemesis::internal::{Action, Condition, Step};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tracing::info;

use super::bring_up::Prepared;
use super::host::Host;
use super::phases::{Ended, run_on};
use super::store::{RunDir, TestFile, now_text, read_json, write_json};
use super::trace::{self, Trace};
use crate::plan::Plan;
use crate::plan::durations::as_millis;
use crate::process::console::Console;
use crate::process::exit::Failure;
use crate::process::interrupt::Interrupts;

/// The checker that makes a run unknown if none of its faults took effect.
const EXPOSURE: &str = "exposure";

/// Plans that differ in their topics, but not in their cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Series {
    /// A member other than the first starts only if it is expected to end within this time.
    pub budget_ms: u64,
    pub members: Vec<Member>,
    /// The file for the results, one line per member.
    pub results: PathBuf,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Member {
    pub plan: Plan,
    pub is_traced: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct MemberResult {
    pub valid: Validity,
    /// True if every numbered fault was verified, and every awaited message was intercepted.
    pub is_reached: bool,
    /// True if nothing suggests a problem with the cluster.
    pub is_cluster_intact: bool,
    pub took_ms: u64,
    /// The trace of each step, if the member was traced.
    pub steps: Vec<Trace>,
    #[serde(default)]
    pub situations: BTreeMap<String, SituationReport>,
}

/// Returns the results of the members that have finished.
pub fn read_results(file: &Path) -> Vec<MemberResult> {
    let text = fs::read_to_string(file).unwrap_or_default();
    text.lines().map_while(|line| serde_json::from_str(line).ok()).collect()
}

/// The files and handles of a series.
pub struct SeriesContext<'a> {
    /// The file that held the series.
    pub file: &'a Path,
    pub run_dir: &'a RunDir,
    pub prepared: &'a Prepared,
    pub console: &'a Console,
    pub interrupts: &'a Interrupts,
}

impl Series {
    /// Returns the series in `file`, unless it holds something else.
    pub fn read(file: &Path) -> Option<Self> {
        read_json(file).ok()
    }

    /// Runs the members. Returns how the last one ended, unless it left the cluster intact.
    ///
    /// # Errors
    /// Fails if the cluster cannot be started or the rig fails.
    pub async fn run(
        &self,
        context: &SeriesContext<'_>,
        test: &mut TestFile,
    ) -> Result<Option<Ended>, Failure> {
        let mut host = Host::shared();
        let ended = self.run_members(context, &mut host, test).await;
        host.destroy(context.run_dir).await;
        ended
    }

    async fn run_members(
        &self,
        context: &SeriesContext<'_>,
        host: &mut Host,
        test: &mut TestFile,
    ) -> Result<Option<Ended>, Failure> {
        let SeriesContext { file, run_dir, prepared, console, interrupts } = *context;
        let unwritable = || format!("cannot write {}", self.results.display());
        let mut output = File::create(&self.results).with_context(unwritable)?;
        let series_start = Instant::now();
        for (finished, Member { plan, is_traced }) in (0..).zip(&self.members) {
            let spent_ms = as_millis(series_start.elapsed());
            if finished > 0 && spent_ms + spent_ms / finished > self.budget_ms {
                break;
            }
            info!("running {}", plan.scenario.as_ref().map_or(&plan.name, |it| &it.name));
            run_dir.remove_history();
            (test.plan, test.started_at) = (plan.clone(), now_text());
            run_dir.write_test(test)?;
            write_json(file, plan)?;
            if *is_traced {
                cluster::trace::start();
            }
            let start = Instant::now();
            let run = run_on(host, plan, prepared.clone(), run_dir, test, console, interrupts);
            let verdict = match Box::pin(run).await? {
                Ended::Judged(verdict) => verdict,
                Ended::Aborted => return Ok(Some(Ended::Aborted)),
            };
            if interrupts.is_stopped() && verdict.valid != Validity::False {
                return Ok(Some(Ended::Judged(verdict)));
            }
            let result = result_of(plan, &verdict, run_dir, host, start)?;
            writeln!(output, "{}", json!(result)).with_context(unwritable)?;
            if !result.is_cluster_intact {
                return Ok(Some(Ended::Judged(verdict)));
            }
        }
        Ok(None)
    }
}

/// Evaluates the member whose history began at `start`, ends its trace and carries its records.
fn result_of(
    plan: &Plan,
    verdict: &Verdict,
    run_dir: &RunDir,
    host: &mut Host,
    start: Instant,
) -> Result<MemberResult, Failure> {
    let since_start =
        |at: Instant| u64::try_from(at.checked_duration_since(start)?.as_nanos()).ok();
    let traced = cluster::trace::finish(host.nodes()).into_iter();
    let traced: Vec<_> = traced.filter_map(|(at, it)| Some((since_start(at)?, it))).collect();
    let history = File::open(run_dir.history()).map_err(Into::into).and_then(History::read);
    let history = history.context("cannot read the history")?;
    let steps = plan.program()?.steps;
    host.carry(&history, &steps);
    let is_reached = is_reached(&steps, &history);
    let mut undecided = verdict.checkers.iter().filter(|(_, it)| it.valid != Validity::True);
    let only_lacks_faults = !is_reached && undecided.all(|(name, _)| name == EXPOSURE);
    let topic = plan.queue.topics.first().filter(|_| !traced.is_empty());
    let trace = |topic: &String| trace::of_steps(&steps, &history, &traced, (host.nodes(), topic));
    Ok(MemberResult {
        valid: verdict.valid,
        is_reached,
        is_cluster_intact: match verdict.valid {
            Validity::Unknown => only_lacks_faults,
            valid => valid == Validity::True,
        },
        took_ms: as_millis(start.elapsed()),
        situations: verdict.situations.clone(),
        steps: topic.map(trace).unwrap_or_default(),
    })
}

fn is_reached(steps: &[Step], history: &History) -> bool {
    let is_satisfied = |number| {
        history
            .faults()
            .steps
            .iter()
            .map(|it| &it.value)
            .any(|it| it.number == Some(number) && it.is_satisfied())
    };
    (1..).zip(steps).all(|(number, step)| {
        let awaits_message = matches!(step.action, Action::Await(Condition::Intercepted(_), _));
        (step.id.is_none() && !awaits_message) || is_satisfied(number)
    })
}
