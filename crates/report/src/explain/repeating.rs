//! Words the unrecognized messages that nodes kept logging.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use diagnosis::duration;
use diagnosis::overview::{Overview, Repeating, Unexplained};
use history::{LogLevel, Recurrence};

use super::citation::{place, with_cause};
use super::health::counted;

/// The number of partitions that are spelled out.
const MAX_NAMED: usize = 3;

const fn noun(level: LogLevel) -> &'static str {
    match level {
        LogLevel::Debug | LogLevel::Info => "waiting message",
        LogLevel::Warn => "warning",
        LogLevel::Error | LogLevel::Fatal => "error",
    }
}

fn length(it: &Repeating) -> String {
    duration(it.entries.span_ns / 1_000_000)
}

/// Returns ` about t-0, t-1`, with the most frequent first, or nothing if no partition is named.
fn about(entries: &Recurrence) -> String {
    let mut all: Vec<_> = entries.partitions.iter().collect();
    all.sort_by_key(|(_, count)| Reverse(**count));
    let named: Vec<_> = all.iter().take(MAX_NAMED).map(|(name, _)| name.as_str()).collect();
    let others = if all.len() > MAX_NAMED { " and others" } else { "" };
    if all.is_empty() { String::new() } else { format!(" about {}{others}", named.join(", ")) }
}

/// Groups the runs of each message. The longest of a group is its first.
fn by_message(overview: &Overview) -> Vec<Vec<&Repeating>> {
    let (mut groups, mut positions) = (Vec::<Vec<_>>::new(), BTreeMap::new());
    for it in &overview.repeating {
        let key = (it.entries.level, &it.entries.template, &it.entries.exception);
        let position = *positions.entry(key).or_insert(groups.len());
        groups.resize_with(groups.len().max(position + 1), Vec::new);
        groups[position].push(it);
    }
    groups
}

/// Returns the part of a headline.
pub(super) fn alarm(overview: &Overview) -> Option<String> {
    let worst = overview.repeating.first()?;
    let others = match by_message(overview).len() - 1 {
        0 => String::new(),
        count => format!(", and {}", counted(count, "other repeating message")),
    };
    Some(format!(
        "an unrecognized {}{} that kept repeating for {}{others}",
        noun(worst.entries.level),
        about(&worst.entries),
        length(worst)
    ))
}

/// Describes the longest run of each message.
pub(super) fn describe(overview: &Overview) -> Vec<String> {
    let describe = |runs: Vec<&Repeating>| {
        let (longest, entries) = (runs[0], &runs[0].entries);
        let cases = match runs.len() {
            1 => String::new(),
            count => format!(" One of {count} such cases."),
        };
        format!(
            "{} logged this {}{} {} times in {}{}: {} ({}){cases}",
            longest.node,
            noun(entries.level),
            about(entries),
            entries.count,
            length(longest),
            if longest.is_ongoing { ", until its log ends" } else { "" },
            with_cause(&entries.example, entries.exception.as_deref(), entries.detail.as_deref()),
            place(Some(longest.period_ns), longest.source.as_ref())
        )
    };
    by_message(overview).into_iter().map(describe).collect()
}

/// Returns the unexplained groups that have entries outside the runs.
pub(super) fn other_unexplained(overview: &Overview) -> impl Iterator<Item = &Unexplained> {
    let mut counts = BTreeMap::new();
    for Repeating { entries, .. } in &overview.repeating {
        let count = counts.entry((entries.level, &entries.template, &entries.exception));
        let count: &mut u64 = count.or_default();
        *count = count.saturating_add(entries.count);
    }
    let all = overview.log_entries.unexplained.iter();
    all.filter(move |it| counts.get(&(it.level, &it.template, &it.exception)) < Some(&it.count))
}
