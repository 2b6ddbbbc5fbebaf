//! Lists the cells for which a night has no verdict.

use serde::Serialize;

use super::cell::CellInfo;
use super::entry::Entry;
use crate::result::Outcome;

const NOT_RUN: &str = "not-run";

/// A cell without a judged run.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Untested<'a> {
    #[serde(flatten)]
    pub(super) cell: &'a CellInfo,
    /// `not-run`, `unsupported`, `unavailable` or `unknown`.
    pub(super) status: &'static str,
    pub(super) reason: &'a str,
    last_result: Option<LastResult>,
}

/// The result of a cell in the latest night that had a verdict for it.
#[derive(Clone, Copy, Debug, Serialize)]
struct LastResult {
    outcome: Outcome,
    /// The previous night is 1.
    nights_ago: usize,
}

impl Untested<'_> {
    pub(super) fn describe(&self) -> String {
        format!("{}: {}", self.status_text(), self.reason)
    }

    pub(super) fn status_text(&self) -> String {
        // The end of the night may have cut off a run that had started.
        if self.status == NOT_RUN { "not completed" } else { self.status }.to_owned()
    }

    pub(super) fn label(&self) -> String {
        format!("{} ({})", self.cell.name, self.last_result())
    }

    pub(super) fn last_result(&self) -> String {
        match self.last_result {
            None => "no recent result".to_owned(),
            Some(LastResult { outcome, nights_ago: 1 }) => format!("{} last night", outcome.name()),
            Some(LastResult { outcome, nights_ago }) => {
                format!("{} {nights_ago} nights ago", outcome.name())
            }
        }
    }
}

/// Returns the untested cells, required ones first. `not_run` is the reason for those that have no
/// finished run.
pub(super) fn untested<'a>(
    cells: &'a [CellInfo],
    tonight: &'a [Entry],
    nights: &[Vec<Entry>],
    not_run: &'static str,
) -> Vec<Untested<'a>> {
    let describe = |cell: &'a CellInfo| {
        let runs = tonight.iter().filter(|entry| entry.cell == cell.name);
        let (status, reason) = match (runs.min_by_key(|it| it.precedence()), &cell.unsupported) {
            (Some(worst), _) => (worst.outcome.name(), worst.detail.as_str()),
            (None, Some(reason)) => ("unsupported", reason.as_str()),
            (None, None) => (NOT_RUN, not_run),
        };
        let last_result = (1..).zip(nights).find_map(|(nights_ago, night)| {
            Some(LastResult { outcome: verdict(cell, night)?, nights_ago })
        });
        Untested { cell, status, reason, last_result }
    };
    let mut untested: Vec<_> =
        cells.iter().filter(|cell| verdict(cell, tonight).is_none()).map(describe).collect();
    untested.sort_by_key(|it| (it.cell.optional, it.status, it.reason));
    untested
}

/// Returns the worst outcome among the judged runs of `cell`.
pub(super) fn verdict(cell: &CellInfo, night: &[Entry]) -> Option<Outcome> {
    let judged = night.iter().filter(|entry| entry.cell == cell.name && entry.outcome.is_judged());
    judged.min_by_key(|entry| entry.precedence()).map(|entry| entry.outcome)
}
