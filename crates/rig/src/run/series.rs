//! Runs a fixed list of plans on a [shared cluster](super::shared_cluster).
//!
//! The members append their results to a file outside the run directory.
//!
//! Invariants:
//! - A member starts only after all earlier ones ended on a recovered cluster without an anomaly.
//! - Each member reads the records of the earlier ones again after its faults (`carried.rs`).
//! - The directory ends as an ordinary run of the only member that may have a finding.
//! - The file that held the series holds the plan of the latest member. Running that file again
//!   repeats that member alone, on a new cluster.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::Context as _;
use checkers::{SituationReport, Validity};
use cluster::NodeSpec;
use history::History;
use nemesis::internal::{Action, Condition, Step};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::phases::Ended;
use super::shared_cluster::{Finished, SharedCluster};
use super::store::{read_json, write_json};
use super::trace::{self, Trace};
use crate::plan::Plan;
use crate::plan::durations::as_millis;
use crate::process::exit::Failure;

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
struct MemberResult {
    valid: Validity,
    /// True if every numbered fault was verified, and every awaited message was intercepted.
    is_reached: bool,
    /// True if nothing suggests a problem with the cluster.
    is_cluster_intact: bool,
    took_ms: u64,
    /// The trace of each step, if the member was traced.
    steps: Vec<Trace>,
    #[serde(default)]
    situations: BTreeMap<String, SituationReport>,
}

impl Series {
    /// Returns the series in `file`, unless it holds something else.
    pub fn read(file: &Path) -> Option<Self> {
        read_json(file).ok()
    }

    /// Runs the series that `file` held. Returns how the last member ended, unless it left the
    /// cluster intact.
    ///
    /// # Errors
    /// Fails if the cluster cannot be started or the rig fails.
    pub async fn run(
        &self,
        cluster: &mut SharedCluster<'_>,
        file: &Path,
    ) -> Result<Option<Ended>, Failure> {
        let unwritable = || format!("cannot write {}", self.results.display());
        let mut output = File::create(&self.results).with_context(unwritable)?;
        let series_start = Instant::now();
        for (finished, Member { plan, is_traced }) in (0..).zip(&self.members) {
            let spent_ms = as_millis(series_start.elapsed());
            if finished > 0 && spent_ms + spent_ms / finished > self.budget_ms {
                break;
            }
            write_json(file, plan)?;
            let start = Instant::now();
            let Some(run) = cluster.run(plan, *is_traced).await? else {
                return Ok(Some(Ended::Aborted));
            };
            if cluster.is_interrupted() && run.verdict.valid != Validity::False {
                return Ok(Some(Ended::Judged(run.verdict)));
            }
            let result = result_of(plan, &run, cluster.nodes(), start)?;
            writeln!(output, "{}", json!(result)).with_context(unwritable)?;
            if !result.is_cluster_intact {
                return Ok(Some(Ended::Judged(run.verdict)));
            }
        }
        Ok(None)
    }
}

/// Evaluates the member that began at `start`.
fn result_of(
    plan: &Plan,
    run: &Finished,
    nodes: &[NodeSpec],
    start: Instant,
) -> Result<MemberResult, Failure> {
    let (Finished { verdict, history, entries }, steps) = (run, plan.program()?.steps);
    let is_reached = is_reached(&steps, history);
    let mut undecided = verdict.checkers.iter().filter(|(_, it)| it.valid != Validity::True);
    let only_lacks_faults = !is_reached && undecided.all(|(name, _)| name == EXPOSURE);
    let topic = plan.queue.topics.first().filter(|_| !entries.is_empty());
    let trace = |topic: &String| trace::of_steps(&steps, history, entries, (nodes, topic));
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
