//! The labelled rows of a terminal report.

use checkers::{Pairs, Verdict};
use history::combination::{Combination, FollowerState, PartitionEvent};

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

/// Formats what a run has tested. Its combinations replace risky states that were all reached.
pub(super) fn coverage_rows(verdict: &Verdict, named: Named) -> String {
    let (all, is_full) = (&verdict.combinations, verdict.situations.values().all(|it| it.reached));
    let covered = all.values().filter(|it| it.reached).count();
    let of_states = risky_state_rows(verdict, named);
    if covered == 0 {
        return of_states;
    }
    let count = format!("{covered} of {} covered (a follower's state, and an event)", all.len());
    let count = row("combinations", &count);
    match named {
        Named::All => of_states + &count + &combination_table(verdict),
        Named::Fewer | Named::None if is_full => count,
        Named::Fewer => of_states + &count,
        Named::None => of_states,
    }
}

/// Marks each combination as covered or not, with one row for each state.
fn combination_table(verdict: &Verdict) -> String {
    let width = FollowerState::ALL.iter().map(|it| it.name().len()).max().unwrap_or(0);
    let line = |label: &str, cell: &dyn Fn(PartitionEvent) -> &'static str| {
        let cells =
            PartitionEvent::ALL.iter().map(|it| format!("{:1$}", cell(*it), it.name().len()));
        format!("    {label:width$}  {}\n", cells.collect::<Vec<_>>().join(" ").trim_end())
    };
    let rows = FollowerState::ALL.iter().map(|&state| {
        line(state.name(), &|event| {
            let report = verdict.combinations.get(&Combination { state, event }.to_string());
            report.map_or("", |it| if it.reached { "yes" } else { "-" })
        })
    });
    line("", &PartitionEvent::name) + &rows.collect::<String>()
}

/// Formats the risky states that a run reached. A run without faults is not expected to reach any.
fn risky_state_rows(verdict: &Verdict, named: Named) -> String {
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
