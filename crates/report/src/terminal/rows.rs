//! The labelled rows of a terminal report.

use checkers::{Pairs, Verdict};

use crate::plain_text::sanitized;

/// The column at which a list continues on the next line.
const MAX_LIST_WIDTH: usize = 100;

pub(super) fn row(label: &str, text: &str) -> String {
    format!("  {label:<12} {text}\n")
}

/// Formats a row of comma-separated items, which is wrapped only between them.
pub(super) fn list_row(label: &str, items: impl Iterator<Item = String>) -> String {
    let mut lines: Vec<String> = Vec::new();
    for item in items.map(|item| sanitized(&item)) {
        let fits = |line: &str| row(label, line).len() + ", ".len() + item.len() <= MAX_LIST_WIDTH;
        match lines.last_mut() {
            Some(line) if fits(line) => *line = format!("{line}, {item}"),
            Some(line) => {
                line.push(',');
                lines.push(item);
            }
            None => lines.push(item),
        }
    }
    let labels = [label].into_iter().chain(std::iter::repeat(""));
    labels.zip(&lines).map(|(label, line)| row(label, line)).collect()
}

/// Which risky states a report names.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Named {
    None,
    /// The reached ones or the others, whichever are fewer.
    Fewer,
    All,
}

/// Formats the risky states that a run reached. A run without faults is not expected to reach any.
pub(super) fn risky_state_rows(verdict: &Verdict, named: Named) -> String {
    let all = &verdict.situations;
    let (reached, missed): (Vec<_>, Vec<_>) = all.keys().partition(|name| all[*name].reached);
    if all.is_empty() || (reached.is_empty() && verdict.stats.fault_windows.is_empty()) {
        return String::new();
    }
    let count = format!("{} of {} reached", reached.len(), all.len());
    let list = |separator: &str, names: &[&String]| {
        let first = names.first().map_or_default(|name| format!("{separator}{name}"));
        let rest = names.iter().skip(1).copied().cloned();
        list_row("risky states", [format!("{count}{first}")].into_iter().chain(rest))
    };
    match named {
        Named::None => list("", &[]),
        Named::Fewer if missed.len() <= reached.len() => list("; not reached: ", &missed),
        Named::Fewer => list(": ", &reached),
        Named::All => {
            let pairs = Pairs::of(all);
            let share =
                if pairs.is_empty() { String::new() } else { row("traffic", &pairs.to_string()) };
            let lacking =
                pairs.describe_missing().into_iter().map(|it| list_row("", it.into_iter()));
            let missed = list_row("not reached", missed.into_iter().cloned());
            list(": ", &reached) + &missed + &share + &lacking.collect::<String>()
        }
    }
}
