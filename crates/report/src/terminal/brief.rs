//! Summarizes a valid verdict in a limited number of lines.
//!
//! The summary is formatted with one [`Omission`] after another, each including those before it,
//! until it fits. After the last one, its length does not depend on the size of the run. Lines are
//! dropped or replaced by a count, and never cut short.

use std::fmt::Write as _;

use checkers::Class;
use checkers::Verdict;

use super::rows::{Named, coverage_rows, list_row, row};
use super::stats::{by_kind, fault_table, operation_table, stalls};
use crate::permissions::occurrences;
use crate::plain_text::wrapped;
use crate::verdict_summary::summary_rows;

/// What a summary leaves out, least important first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Omission {
    Nothing,
    /// The outcomes under each kind of fault. The kinds are still listed.
    FaultOutcomes,
    Operations,
    /// All but the first.
    Permissions,
    Stalls,
    /// All but the first.
    Warnings,
    /// The names of the faults, risky states and allowed anomalies, and the first warning.
    Names,
}

pub(super) fn brief_report(verdict: &Verdict, max_lines: usize) -> String {
    use Omission as O;
    [O::Nothing, O::FaultOutcomes, O::Operations, O::Permissions, O::Stalls, O::Warnings]
        .into_iter()
        .map(|omitted| summary(verdict, omitted))
        .find(|text| text.lines().count() <= max_lines)
        .unwrap_or_else(|| summary(verdict, O::Names))
}

fn summary(verdict: &Verdict, omitted: Omission) -> String {
    let stats = &verdict.stats;
    let mut text = rows(verdict, omitted);
    text +=
        &coverage_rows(verdict, if omitted < Omission::Names { Named::Fewer } else { Named::None });
    let list = |label: &str, counts: Vec<(&String, u64)>| match counts.len() {
        0 => String::new(),
        kinds if omitted >= Omission::Names => {
            let total: u64 = counts.iter().map(|(_, count)| count).sum();
            row(label, &format!("{total} (kinds: {kinds})"))
        }
        _ => list_row(label, counts.iter().map(|(name, count)| format!("{name} x {count}"))),
    };
    let allowed = verdict.anomalies.iter();
    let allowed = allowed.map(|(name, it)| (name, occurrences(name, it, &verdict.permissions)));
    text += &list("allowed", allowed.collect());
    let faults = by_kind(&stats.fault_windows);
    if omitted >= Omission::FaultOutcomes {
        text += &list("faults", faults.iter().map(|(kind, it)| (kind, it.len() as u64)).collect());
    }
    let max_warnings = match omitted {
        Omission::Names => 0,
        Omission::Warnings => 1,
        _ => usize::MAX,
    };
    for warning in verdict.warnings_with_lines().iter().take(max_warnings) {
        let _ = writeln!(text, "{}", wrapped(&format!("warning: {warning}"), 2));
    }
    if stats.warnings.len() > max_warnings {
        text += &row("warnings", &format!("{} not shown", stats.warnings.len() - max_warnings));
    }
    if omitted < Omission::Operations {
        text += &operation_table(stats, |f| matches!(f, "send" | "poll" | "txn"));
    }
    if omitted < Omission::FaultOutcomes {
        text += &fault_table(&faults);
    }
    if omitted < Omission::Stalls {
        text += &stalls(stats, false);
    }
    text
}

/// Formats the rows of the verdict, with one row for all classes without violations.
fn rows(verdict: &Verdict, omitted: Omission) -> String {
    let (clean, mut rows): (Vec<_>, Vec<_>) =
        summary_rows(verdict).into_iter().partition(|(label, text)| {
            text == "no violations" && Class::ALL.iter().any(|class| class.name() == *label)
        });
    // A valid verdict never hides that it lacks some episodes.
    let is_partial = verdict.episodes.values().any(|is_completed| !is_completed);
    rows.retain(|(label, _)| match *label {
        "elections" | "outputs" => omitted < Omission::Names,
        "episodes" => omitted < Omission::Names || is_partial,
        _ => true,
    });
    let is_permission = |(label, _): &(&str, String)| *label == "permitted";
    let permissions = rows.iter().filter(|it| is_permission(it)).count();
    if let Some(first) = rows.iter().position(is_permission)
        && omitted >= Omission::Permissions
        && permissions > 1
    {
        rows.drain(first + 1..first + permissions);
        let _ = write!(rows[first].1, "; {} more", permissions - 1);
    }
    if !clean.is_empty() {
        let classes: Vec<&str> = clean.iter().map(|(class, _)| *class).collect();
        let at = rows.iter().position(|(label, _)| *label == "checks").unwrap_or(rows.len());
        rows.insert(at, ("guarantees", format!("{}: no violations", classes.join(", "))));
    }
    rows.iter().map(|(label, text)| row(label, text)).collect()
}
