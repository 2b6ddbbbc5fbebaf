//! Words the unhealthy periods and the unexplained log entries of an overview.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use checkers::internal::diagnosis::overview::{LogEntries, Overview, Unexplained};
use checkers::internal::diagnosis::{Condition, Period};
use chrono::DateTime;
use history::internal::LogLevel;

/// The number of names that are spelled out.
const MAX_NAMES: usize = 9;

pub(super) fn counted(count: usize, noun: &str) -> String {
    checkers::internal::counted(count as u64, noun)
}

pub(super) fn names(nodes: &BTreeSet<String>) -> String {
    if nodes.len() > MAX_NAMES {
        return counted(nodes.len(), "node");
    }
    nodes.iter().map(String::as_str).collect::<Vec<_>>().join(", ")
}

fn time(unix_ns: i64) -> String {
    DateTime::from_timestamp_nanos(unix_ns).format("%F %T").to_string()
}

/// Returns the parts of a headline for what is wrong with nodes, groups and log entries.
pub(super) fn alarms(overview: &Overview) -> Vec<String> {
    let (mut nodes, mut groups) = (BTreeSet::new(), BTreeSet::new());
    for period in overview.unhealthy.iter().filter(|it| it.is_alarm() && it.partition.is_none()) {
        match &period.group {
            Some(group) => groups.insert(Some(group)),
            None => nodes.insert(period.node.as_ref()),
        };
    }
    let entries = |is_error: bool| {
        let all = overview.log_entries.unexplained.iter();
        let matching = all.filter(|it| (it.level >= LogLevel::Error) == is_error);
        matching.fold(0, |sum: usize, it| sum.saturating_add(it.count.try_into().unwrap_or(0)))
    };
    let counts = [
        (nodes.len(), "unhealthy node"),
        (groups.len(), "affected consumer group"),
        (entries(true), "unexplained error"),
        (entries(false), "unexplained warning"),
    ];
    counts.into_iter().filter(|it| it.0 > 0).map(|(count, noun)| counted(count, noun)).collect()
}

/// Returns a sentence about the state at the end of the logs, unless it is healthy.
pub(super) fn outcome(overview: &Overview) -> Option<String> {
    let periods = || overview.unhealthy.iter();
    if periods().any(|it| it.is_alarm() && it.is_ongoing) {
        return Some("The files end without a full recovery.".to_owned());
    }
    let last = periods().filter(|it| it.condition == Condition::FinalShutdown);
    let nodes: BTreeSet<String> = last.filter_map(|it| it.node.clone()).collect();
    (!nodes.is_empty()).then(|| format!("The logs end with a shutdown of {}.", names(&nodes)))
}

fn cite(period: &Period) -> String {
    let place: Vec<_> =
        period.started_ns.map(time).into_iter().chain(period.source.clone()).collect();
    format!("{} ({})", period.summary, place.join(", "))
}

/// Describes the earliest sign of trouble, if there are several.
pub(super) fn first(overview: &Overview) -> Option<String> {
    let periods = overview.unhealthy.iter().filter(|it| it.is_alarm());
    let errors = overview.log_entries.unexplained.iter().filter(|it| it.is_alarm());
    if periods.clone().count() + errors.clone().count() < 2 {
        return None;
    }
    let period = periods.clone().next().and_then(|it| Some((it.started_ns?, cite(it))));
    let error = errors.filter_map(|it| Some((it.period_ns?.0, it))).min_by_key(|it| it.0);
    let error = error.map(|(time_ns, it)| (time_ns, unexplained(it)));
    Some(error.into_iter().chain(period).min_by_key(|it| it.0)?.1)
}

/// Describes the selected periods, worst first. The longest stands for those that are similar.
pub(super) fn periods(overview: &Overview, select: fn(&Period) -> bool) -> Vec<String> {
    let mut similar: BTreeMap<_, Vec<&Period>> = BTreeMap::new();
    for period in overview.unhealthy.iter().filter(|it| select(it)) {
        let is_of_node = period.is_alarm() && period.partition.is_none() && period.group.is_none();
        let node = period.node.as_ref().filter(|_| is_of_node);
        similar.entry((period.condition, node)).or_default().push(period);
    }
    let mut lists: Vec<_> = similar.into_values().collect();
    lists.sort_by_key(|list| (Reverse(list[0].severity), list[0].started_ns));
    let describe = |list: &Vec<&Period>| {
        let is_internal =
            |it: &Period| it.partition.as_ref().is_some_and(|it| it.starts_with("__"));
        let longest = list.iter().min_by_key(|it| (is_internal(it), Reverse(it.duration_ms)))?;
        let partitions: BTreeSet<_> = list.iter().filter_map(|it| it.partition.as_ref()).collect();
        Some(match (list.len(), partitions.len()) {
            (1, _) => cite(longest),
            (count, 0 | 1) => format!("{} One of {count} such cases.", cite(longest)),
            (count, all) => {
                format!("{} One of {count} such cases in {all} partitions.", cite(longest))
            }
        })
    };
    lists.iter().filter_map(describe).collect()
}

pub(super) fn unexplained(group: &Unexplained) -> String {
    let level = match group.level {
        LogLevel::Fatal => "FATAL",
        LogLevel::Error => "ERROR",
        _ => "WARN",
    };
    let such = if group.template.is_empty() { ", with various messages such as" } else { "" };
    let mut text =
        format!("{} x {level} from {}{such}: {}", group.count, names(&group.nodes), group.example);
    if let Some(class) = group.exception.as_ref().filter(|it| !group.example.contains(*it)) {
        let detail = group.detail.as_deref().unwrap_or_default();
        let _ =
            write!(text, " Caused by {class}{}{detail}", if detail.is_empty() { "" } else { ": " });
    }
    let times = group.period_ns.map(|(first, last)| match (time(first), time(last)) {
        (first, last) if first == last => first,
        (first, last) => format!("{first} to {last}"),
    });
    let place: Vec<_> = times.into_iter().chain(group.source.clone()).collect();
    format!("{text} ({})", place.join(", "))
}

/// Accounts for all warnings and errors, if there are any.
pub(super) fn accounting(entries: &LogEntries) -> Option<String> {
    let harmless = entries.harmless.values().copied().fold(0, u64::saturating_add);
    let unexplained = entries.unexplained.iter().map(|it| it.count).fold(0, u64::saturating_add);
    let reasons = entries.harmless.keys().map(String::as_str).collect::<Vec<_>>().join("; ");
    let reasons = if reasons.is_empty() { reasons } else { format!(" ({reasons})") };
    (*entries != LogEntries::default()).then(|| {
        format!(
            "Warnings and errors: {} explained, {unexplained} unexplained, {harmless} \
             harmless{reasons}.",
            entries.explained
        )
    })
}
