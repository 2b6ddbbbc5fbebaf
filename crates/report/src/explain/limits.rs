//! States what the files of an overview cannot show, as conditions, and only where one applies.

use diagnosis::overview::{Impact, Overview};

pub(super) fn limits(overview: &Overview) -> Vec<String> {
    let has = |impact| overview.clients.iter().any(|it| it.impact == impact);
    let has_producer = overview.examined.has_producer || has(Impact::RetriedWrites);
    let has_known_line = overview.other_lines.as_ref().is_none_or(|it| it.recognized > 0);
    let limits = [
        (
            has_producer && !has(Impact::FailedWrites),
            "If the application does not log the results of its sends, these logs do not show them.",
        ),
        (
            !has_known_line,
            "If the program reports trouble in other words, it is among the other lines.",
        ),
        (
            !overview.examined.skipped_text.is_empty(),
            "If a file that was not read is a log, pass it with --from client-log or --from broker-log.",
        ),
    ];
    limits.into_iter().filter(|it| it.0).map(|it| it.1.to_owned()).collect()
}
