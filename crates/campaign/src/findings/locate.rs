//! Lets the id of a finding stand for its smallest run, and for its violation in a run.

use std::path::{Path, PathBuf};

use rig::process::exit::Failure;
use rig::store::{self, RunDir};

use super::follow_up::FollowUp;
use super::life::Tracked;
use super::register::{Register, is_digest};
use crate::result::{Finding, LOST_WRITE};
use crate::run_findings::all_findings;
use diagnosis::Identified;

/// The most severe violation that a finding has in a run.
#[derive(Clone, Debug)]
pub struct Located {
    pub run: PathBuf,
    /// `None` if the finding is missing evidence or a missed expectation.
    pub anomaly: Option<String>,
    /// Its cause, or else its check id.
    pub cause: Option<String>,
}

impl Located {
    pub(crate) fn of(run: &Path, finding: Option<&Finding>) -> Self {
        let cause =
            finding.and_then(|it| it.cause_or_crash().filter(|_| !it.is_crash()).or(it.check_id()));
        let anomaly = finding.map(|it| it.anomaly.clone());
        Self { run: run.to_owned(), anomaly, cause: cause.map(ToString::to_string) }
    }
}

fn stored_run(dir: &Path, owner: &str) -> Result<RunDir, Failure> {
    store::find(dir, &dir.to_string_lossy())
        .map_err(|_| Failure::bad_data(format!("the run of {owner} is gone: {}", dir.display())))
}

impl Tracked {
    pub(crate) fn stored_run(&self, results: &Path) -> Result<RunDir, Failure> {
        stored_run(&results.join(self.run()), &format!("finding {}", self.id))
    }

    /// Iterates over what its commands read, relative to the results directory.
    pub(crate) fn files(&self) -> impl Iterator<Item = PathBuf> {
        let followed = self.follow_up.iter().map(|it| it.run.clone());
        followed.chain([self.run().to_owned(), FollowUp::test_file(&self.id)])
    }

    /// Returns the scenario file that the follow-up has confirmed.
    pub fn regression_test(&self, results: &Path) -> Option<String> {
        self.follow_up.as_ref()?.test?;
        std::fs::read_to_string(results.join(FollowUp::test_file(&self.id))).ok()
    }
}

impl FollowUp {
    pub(crate) fn stored_run(&self, results: &Path) -> Result<RunDir, Failure> {
        stored_run(&results.join(&self.run), "the finding")
    }
}

/// Resolves `id` in `run`, or else in the finding's smallest run. Returns `None` if `results` has no
/// finding with that id. Blocks the thread.
pub fn locate(results: &Path, id: &str, run: Option<RunDir>) -> Result<Option<Located>, Failure> {
    let register = if is_digest(id) { Register::read(results)? } else { Register::default() };
    let Some(tracked) = register.findings().into_iter().find(|it| it.has_id(id)) else {
        return Ok(None);
    };
    let run = run.map_or_else(|| tracked.stored_run(results), Ok)?;
    let mut findings = all_findings(&run)?;
    findings.retain(|it| tracked.includes(it));
    let worst =
        findings.iter().min_by_key(|it| (it.symptom_of.is_some(), it.anomaly != LOST_WRITE));
    Ok(Some(Located::of(run.path(), worst)))
}
