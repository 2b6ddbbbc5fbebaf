//! The known issues on the HTML report of a run.

use campaign::known::{defect_of, notices_of_run};
use checkers::Verdict;
use report::explain::diagnose_run;
use report::page::Known;
use rig::run::store::RunDir;

/// Returns the known issues that the stored `verdict` of `run` shows, with their descriptions.
pub(crate) fn known_of(run: &RunDir, verdict: &Verdict) -> Known {
    with_defects(notices_of_run(run, verdict), run, verdict)
}

/// Adds the defects of `run`, if `sentences` name any issue.
pub(crate) fn with_defects(sentences: Vec<String>, run: &RunDir, verdict: &Verdict) -> Known {
    let mut diagnoses = if sentences.is_empty() { Vec::new() } else { diagnose_run(run, verdict) };
    // Each lookup diagnoses the run again, and one cause can have thousands of lost ranges.
    diagnoses.dedup_by(|one, other| one.cause == other.cause);
    // Ignore errors: the sentences still say where each issue is described.
    let defects = diagnoses.iter().filter_map(|it| defect_of(run, it).ok()?).collect();
    Known { sentences, defects }
}
