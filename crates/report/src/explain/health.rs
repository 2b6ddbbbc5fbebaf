//! Words the unhealthy periods and the unexplained log entries of an overview.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use diagnosis::overview::{LogEntries, Overview, Unexplained};
use diagnosis::{Condition, Period, Severity};

use super::citation::{place, with_cause};
use super::clients;

/// A sign that is this much older than a failure, and did not last, is taken to be unrelated.
const MAX_LEAD_NS: i64 = 3_600_000_000_000;
/// The number of names that are spelled out.
const MAX_NAMES: usize = 9;

pub(super) fn counted(count: usize, noun: &str) -> String {
    checkers::counted(count as u64, noun)
}

pub(super) fn names(nodes: &BTreeSet<String>) -> String {
    if nodes.len() > MAX_NAMES {
        return counted(nodes.len(), "node");
    }
    nodes.iter().map(String::as_str).collect::<Vec<_>>().join(", ")
}

/// Returns the parts of a headline for what is wrong with nodes and groups.
pub(super) fn alarms(overview: &Overview) -> Vec<String> {
    let (mut nodes, mut groups) = (BTreeSet::new(), BTreeSet::new());
    let mut others = BTreeSet::new();
    for period in overview.unhealthy.iter().filter(|it| it.is_alarm() && it.partition.is_none()) {
        match (&period.group, period.condition) {
            (Some(group), _) => groups.insert(Some(group)),
            (_, Condition::TooFewBrokers | Condition::TopicNotCreated) => {
                others.insert("a topic that was not created")
            }
            (_, Condition::TransactionTimedOut) => others.insert("a transaction that timed out"),
            (_, Condition::SecondProcess) => others.insert("a second process that could not start"),
            _ => nodes.insert(period.node.as_ref()),
        };
    }
    let counts = [(nodes.len(), "unhealthy node"), (groups.len(), "affected consumer group")];
    let counts = counts.into_iter().filter(|it| it.0 > 0).map(|(count, noun)| counted(count, noun));
    others.into_iter().map(str::to_owned).chain(counts).collect()
}

/// Returns a sentence about the state at the end of the logs, unless it is healthy.
pub(super) fn outcome(overview: &Overview) -> Option<String> {
    let periods = || overview.unhealthy.iter();
    if periods().any(|it| it.is_alarm() && it.is_ongoing)
        || overview.repeating.iter().any(|it| it.is_ongoing)
    {
        return Some("The files do not show a full recovery.".to_owned());
    }
    let last = periods().filter(|it| it.condition == Condition::FinalShutdown);
    let nodes: BTreeSet<String> = last.filter_map(|it| it.node.clone()).collect();
    (!nodes.is_empty()).then(|| format!("The logs end with a shutdown of {}.", names(&nodes)))
}

fn cite(period: &Period) -> String {
    let times = period.started_ns.map(|first| (first, period.last_seen_ns.unwrap_or(first)));
    // A duration says when it ended.
    let times =
        times.map(|(first, last)| (first, if period.is_lower_bound { last } else { first }));
    format!("{} ({})", period.summary, place(times, period.source.as_ref()))
}

/// Something that may be the first sign of a failure.
struct Sign {
    severity: Severity,
    start_ns: i64,
    /// The time until which it is known to have impaired the cluster.
    until_ns: i64,
    text: String,
}

/// Describes the earliest sign that leads up to the worst failure, if there are several of any kind.
pub(super) fn first(overview: &Overview) -> Option<String> {
    let instant = |severity, start_ns, text| Sign { severity, start_ns, until_ns: start_ns, text };
    let periods = overview.unhealthy.iter().filter(|it| it.is_alarm()).filter_map(|it| {
        let sign = instant(it.severity, it.started_ns?, cite(it));
        let until_ns = match it.condition {
            Condition::AuthenticationFailures | Condition::MisdirectedRequests => sign.start_ns,
            _ if it.is_ongoing => i64::MAX,
            _ => it.last_seen_ns.unwrap_or(sign.start_ns),
        };
        Some(Sign { until_ns, ..sign })
    });
    let mut signs: Vec<Sign> = periods.collect();
    // On its own, the list of client findings is short enough.
    if !signs.is_empty() {
        let findings = overview.clients.iter().filter(|it| it.is_alarm());
        signs.extend(
            findings.filter_map(|it| {
                Some(instant(it.severity, it.period_ns?.0, clients::describe(it)))
            }),
        );
    }
    let has_noise = overview.unhealthy.iter().any(|it| it.condition == Condition::ForeignProtocol);
    let worst = signs.iter().min_by_key(|it| (Reverse(it.severity), it.start_ns))?;
    let since_ns = worst.start_ns.saturating_sub(MAX_LEAD_NS);
    let is_needed = signs.len() + usize::from(has_noise) > 1;
    let related = signs.into_iter().filter(|it| is_needed && it.until_ns >= since_ns);
    related.min_by_key(|it| it.start_ns).map(|it| it.text)
}

/// Describes the selected periods, worst first. The longest stands for those that are similar.
pub(super) fn periods<'a>(overview: &'a Overview, select: fn(&Period) -> bool) -> Vec<String> {
    let mut similar: BTreeMap<_, Vec<&Period>> = BTreeMap::new();
    for period in overview.unhealthy.iter().filter(|it| select(it)) {
        let is_of_node = period.is_alarm() && period.partition.is_none() && period.group.is_none();
        let node = period.node.as_ref().filter(|_| is_of_node);
        similar.entry((period.condition, node)).or_default().push(period);
    }
    // Describing two takes little more room than counting them.
    let split = |list: &Vec<&'a Period>| match list[..] {
        [a, b]
            if (a.is_alarm() || a.is_undecided() || a.condition == Condition::ForeignProtocol)
                && a.partition == b.partition =>
        {
            vec![vec![a], vec![b]]
        }
        _ => vec![list.clone()],
    };
    let mut lists: Vec<_> = similar.values().flat_map(split).collect();
    lists.sort_by_key(|list| (Reverse(list[0].severity), list[0].started_ns));
    let describe = |list: &Vec<&Period>| {
        let is_internal =
            |it: &Period| it.partition.as_ref().is_some_and(|it| it.starts_with("__"));
        let longest = list.iter().min_by_key(|it| (is_internal(it), Reverse(it.seen_ns())))?;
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
    let level = group.level.name();
    let such = if group.template.is_empty() { ", with various messages such as" } else { "" };
    format!(
        "{} x {level} from {}{such}: {} ({})",
        group.count,
        names(&group.nodes),
        with_cause(&group.example, group.exception.as_deref(), group.detail.as_deref()),
        place(group.period_ns, group.source.as_ref())
    )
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
