//! Compares each group's commit with the start and the end of the log.

use super::table::{Commit, LogStart, Table};
use crate::causes::Cause;
use crate::finding::{Basis, Conclusion, Diagnosis, Risk, Severity, offset_range};

pub(crate) fn commit_risks(table: &Table, partition: &str) -> Vec<Risk> {
    let of = |commit| {
        beyond_end(commit, partition).or_else(|| overtaken(commit, table.log_start?, partition))
    };
    table.commits.iter().filter_map(of).collect()
}

impl Commit<'_> {
    pub(super) fn subject(&self) -> String {
        if self.group.is_empty() { "The group".to_owned() } else { format!("Group {}", self.group) }
    }
}

/// The tool reads the log end after the commit, so no race can produce a negative lag.
fn beyond_end(commit: &Commit, partition: &str) -> Option<Risk> {
    let Commit { event, offset, log_end: end, .. } = *commit;
    let offsets = (offset > end).then_some((end, offset - 1))?;
    let text = format!(
        "{} committed offset {offset}, which is {} beyond the log end of {end}. Either the log lost \
         {}, or the commit was not for this log.",
        commit.subject(),
        offset - end,
        offset_range(offsets)
    );
    let conclusion = Conclusion::new(Cause::ConsumerCommitBeyondLogEnd, Basis::Observed, text);
    let diagnosis =
        conclusion.citing([event.index]).into_diagnosis("negative-lag", Some(partition));
    let diagnosis = Diagnosis { offsets: Some(offsets), ..diagnosis };
    Some(Risk { severity: Severity::AtRisk, first: Some(end), diagnosis })
}

fn overtaken(commit: &Commit, start: LogStart, partition: &str) -> Option<Risk> {
    // A log end below the log start shows that the output is older than the deletion.
    let is_below = commit.offset < start.offset && start.offset <= commit.log_end;
    let offsets = is_below.then(|| (commit.offset, start.offset - 1))?;
    let bound = if start.is_exact { "" } else { "at least " };
    let text = format!(
        "{} committed offset {}, and the log starts at {bound}{}, so {bound}{} were deleted unread. \
         That presumes that the group was described after the deletion.",
        commit.subject(),
        commit.offset,
        start.offset,
        offset_range(offsets)
    );
    let conclusion = Conclusion::new(Cause::ConsumerOvertakenByRetention, Basis::Inferred, text);
    let conclusion = conclusion.citing([start.event.index, commit.event.index]);
    let diagnosis = Diagnosis {
        offsets: Some(offsets),
        is_lower_bound: !start.is_exact,
        ..conclusion.into_diagnosis("unread-deletion", Some(partition))
    };
    Some(Risk { severity: Severity::Lost, first: Some(commit.offset), diagnosis })
}
