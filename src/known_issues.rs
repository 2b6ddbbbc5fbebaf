//! What the reports of a failed run say about known issues, and about its follow-up.

use campaign::follow_up::command_for;
use campaign::known::{defect_of, notices_of_run};
use checkers::{Validity, Verdict};
use report::Notices;
use report::explain::diagnose_run;
use report::page::{Known, leave_page};
use rig::store::RunDir;

/// Returns the notices of the stored `verdict` of `run`.
pub(crate) fn notices_for(run: &RunDir, verdict: &Verdict) -> Notices {
    with_next(notices_of_run(run, verdict), run, verdict)
}

fn with_next(notices: Notices, run: &RunDir, verdict: &Verdict) -> Notices {
    Notices {
        next: (verdict.valid == Validity::False).then(|| command_for(run)).flatten(),
        ..notices
    }
}

/// Like [`notices_for`], with the descriptions of the issues.
pub(crate) fn known_of(run: &RunDir, verdict: &Verdict) -> Known {
    with_defects(notices_of_run(run, verdict), run, verdict)
}

/// Stores the verdict of `run` and its page, and returns its notices.
pub(crate) fn store_with_page(run: &RunDir, verdict: &Verdict) -> anyhow::Result<Notices> {
    run.write_verdict(verdict)?;
    let known = known_of(run, verdict);
    leave_page(run, verdict, &known);
    Ok(known.notices)
}

/// Adds the next command, and the defects of `run` if `notices` name any issue.
pub(crate) fn with_defects(notices: Notices, run: &RunDir, verdict: &Verdict) -> Known {
    let is_known = !notices.known_issues.is_empty();
    let mut diagnoses = if is_known { diagnose_run(run, verdict) } else { Vec::new() };
    // Each lookup diagnoses the run again, and one cause can have thousands of lost ranges.
    diagnoses.dedup_by(|one, other| one.cause == other.cause);
    // Ignore errors: the sentences still say where each issue is described.
    let defects = diagnoses.iter().filter_map(|it| defect_of(run, it).ok()?).collect();
    Known { notices: with_next(notices, run, verdict), defects }
}
