//! Words the overview of broker files, for a terminal and for the HTML page.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use chrono::DateTime;
use diagnosis::causes::Cause;
use diagnosis::overview::{Advice, AtRisk, Candidate, Examined, Overview, PartitionSummary};
use diagnosis::{
    Basis, Comparison, Condition, OpenTransaction, Period, Severity, duration, offset_range,
};
use history::source::printable;
use serde::Serialize;

use super::headline::{headline, in_headline};
use super::health::{self, counted, names};
use super::limits::limits;
use super::{clients, repeating};
use crate::plain_text::{sanitized, wrapped};
use crate::table::{Format, Table};

/// The width of a section's label in a terminal.
const LABEL_WIDTH: usize = 12;

/// The numbers of partitions, and of entries in each section, that are shown.
#[derive(Clone, Copy)]
pub(crate) struct Limits(usize, usize);

impl Limits {
    const TERMINAL: Self = Self(6, 2);
    pub(crate) const PAGE: Self = Self(1_000, 50);
}

/// The text of an overview.
#[derive(Debug, Serialize)]
pub(crate) struct Screen {
    severity: Option<Severity>,
    headline: String,
    columns: Vec<&'static str>,
    rows: Vec<Vec<String>>,
    /// Counts the rows that are not shown.
    more: Option<String>,
    sections: Vec<(&'static str, Vec<String>)>,
}

/// Formats `overview` for one screen of a terminal.
pub fn overview_report(overview: &Overview) -> String {
    let screen = Screen::new(overview, Limits::TERMINAL);
    let mut text = wrapped(&screen.headline, 0) + "\n\n";
    let mut table = Table::default().columns(screen.columns);
    screen.rows.into_iter().for_each(|row| table.row(row));
    if !table.is_empty() {
        for line in table.lines(Format::Terminal).iter().chain(&screen.more) {
            let _ = writeln!(text, "  {}", sanitized(line));
        }
        text.push('\n');
    }
    for (mut label, entries) in screen.sections {
        for entry in entries {
            let lines = wrapped(&entry, LABEL_WIDTH + 3);
            let _ = writeln!(
                text,
                "  {:<LABEL_WIDTH$} {}",
                std::mem::take(&mut label),
                lines.trim_start()
            );
        }
    }
    text
}

impl Screen {
    pub(crate) fn new(overview: &Overview, Limits(max_rows, max_entries): Limits) -> Self {
        let shown = &overview.partitions[..overview.partitions.len().min(max_rows)];
        let mut columns = vec!["partition", "offsets at risk", "cause", "events"];
        let mut rows: Vec<_> = shown.iter().map(row).collect();
        if shown.iter().all(|it| it.at_risk.is_empty()) {
            columns.drain(1..3);
            for row in &mut rows {
                row.drain(1..3);
            }
        }
        let up_to = |limit: usize, mut entries: Vec<String>| {
            if entries.len() > limit + 1 {
                let rest = entries.split_off(limit).len();
                entries.push(more(rest));
            }
            entries
        };
        let limited = |entries| up_to(max_entries, entries);
        let periods = |select| up_to(max_rows, health::periods(overview, select));
        let unexplained = |is_foreign| {
            let all = repeating::other_unexplained(overview);
            all.filter(|it| it.is_foreign == is_foreign).map(health::unexplained).collect()
        };
        let missing_offsets = overview.missing.iter().skip(in_headline(overview).iter().count());
        let routine = health::periods(overview, |it| {
            use Condition::{FinalShutdown, ForeignProtocol};
            !it.is_alarm()
                && !it.is_undecided()
                && ![FinalShutdown, ForeignProtocol].contains(&it.condition)
        });
        // If there is a finding, the other lines would only distract from it on one screen.
        let is_calm = overview.severity() <= Some(Severity::Changed);
        let others = clients::other_messages(overview);
        let others = others.take(if is_calm { max_rows } else { max_entries });
        let mut sections = vec![
            ("first sign", health::first(overview).into_iter().collect()),
            ("clients", up_to(max_rows, overview.clients.iter().map(clients::describe).collect())),
            ("at the end", periods(|it| it.is_alarm() && it.is_ongoing)),
            ("resolved", periods(|it| it.is_alarm() && !it.is_ongoing)),
            ("repeating", up_to(max_rows, repeating::describe(overview))),
            ("unexplained", up_to(max_rows, unexplained(false))),
            ("not Kafka", up_to(max_rows, unexplained(true))),
            ("undecided", periods(Period::is_undecided)),
            ("missing", limited(missing_offsets.map(|it| it.summary.clone()).collect())),
            ("connections", periods(|it| it.condition == Condition::ForeignProtocol)),
            ("minor", limited(routine)),
            ("replicas", limited(replicas(&overview.replicas))),
            ("transactions", limited(transactions(overview))),
            ("configs", limited(overview.configs.iter().map(advice).collect())),
            ("remedies", limited(remedies(overview))),
            ("known bugs", limited(overview.candidates.iter().map(candidate).collect())),
            ("limits", limits(overview)),
            ("examined", vec![examined(&overview.examined, overview.replicas.len())]),
            ("log entries", health::accounting(&overview.log_entries).into_iter().collect()),
            ("other lines", clients::coverage(overview).into_iter().chain(others).collect()),
            ("not examined", missing(overview).into_iter().collect()),
        ];
        sections.retain(|(_, entries)| !entries.is_empty());
        Self {
            severity: overview.severity(),
            headline: headline(overview),
            columns,
            rows,
            more: Some(overview.partitions.len() - shown.len()).filter(|it| *it > 0).map(more),
            sections,
        }
    }
}

fn more(count: usize) -> String {
    format!("and {count} more; `highwater explain --format json` lists all")
}

fn row(summary: &PartitionSummary) -> Vec<String> {
    let activity = &summary.activity;
    let routine = activity.truncations - activity.truncations_below_hw;
    let counts = [
        (activity.truncations_below_hw, "truncation", " below HW".to_owned()),
        (routine, "truncation", String::new()),
        (
            activity.early_deletions,
            "early deletion",
            activity.deleted_before.map_or_default(|it| format!(" before offset {it}")),
        ),
        (activity.elections, "election", String::new()),
        (activity.isr_shrinks, "ISR shrink", String::new()),
        (activity.failed_fetchers, "failed fetcher", String::new()),
        (activity.consumer_resets, "consumer reset", String::new()),
    ];
    let counts = counts.into_iter().filter(|(count, ..)| *count > 0);
    let mut events: Vec<_> =
        counts.map(|(count, noun, rest)| counted(count, noun) + &rest).collect();
    let ended = activity.offline_periods.saturating_sub(activity.is_offline.into());
    if ended > 0 {
        let periods = if ended > 1 { format!(" in {ended} periods") } else { String::new() };
        let text = match activity.offline_ms {
            _ if activity.offline_is_lower_bound => "offline for an unknown time".to_owned(),
            ms => format!("offline for {}", duration(ms)),
        };
        events.push(text + &periods);
    }
    events.extend(activity.is_offline.then(|| "offline at the end".to_owned()));
    events.extend(summary.conditions.iter().find_map(|it| label(*it)).map(str::to_owned));
    let (offsets, cause) =
        summary.at_risk.split_first().map_or_else(Default::default, |(worst, others)| {
            let others =
                if others.is_empty() { String::new() } else { format!(" (+{})", others.len()) };
            let basis = if worst.basis == Basis::Inferred { " (inferred)" } else { "" };
            (range(worst) + &others, format!("{}{basis}", worst.cause))
        });
    vec![summary.partition.clone(), offsets, cause, events.join(", ")]
}

const fn label(condition: Condition) -> Option<&'static str> {
    Some(match condition {
        Condition::UnderMinIsr => "below min ISR",
        Condition::UnderReplicated => "under-replicated",
        Condition::IsrChangeRejected => "ISR change rejected",
        Condition::FollowerStuck | Condition::CorruptFetch | Condition::FetchRejected => {
            "stuck follower"
        }
        Condition::ReplicaDamaged => "damaged replica",
        Condition::StrayLog => "stray log",
        Condition::Uncleanable => "not compacted",
        _ => return None,
    })
}

/// Returns the remedies for the losses, and for what is still unhealthy.
fn remedies(overview: &Overview) -> Vec<String> {
    let risks = overview.partitions.iter().flat_map(|it| &it.at_risk);
    let ongoing = || overview.unhealthy.iter().filter(|it| it.is_ongoing && it.is_alarm());
    // An exception that rules out the disk does so for all that its node logged about the directory.
    let specific: BTreeSet<_> = ongoing().filter_map(|it| Some((it.remedy?, &it.node))).collect();
    let general = ongoing().filter(|it| {
        it.condition != Condition::LogDirFailed
            || specific.iter().all(|(_, node)| **node != it.node)
    });
    let causes: BTreeSet<Cause> = (risks.filter_map(|it| Cause::from_id(&it.cause)))
        .chain(general.filter_map(|it| it.condition.cause()))
        .collect();
    let texts: BTreeSet<String> = specific.iter().map(|it| it.0.to_owned()).collect();
    let of_causes =
        causes.into_iter().filter_map(|it| Some(format!("{it}: {}", it.spec().remedy?)));
    texts.into_iter().chain(of_causes).collect()
}

fn range(risk: &AtRisk) -> String {
    match (risk.first_offset, risk.last_offset) {
        (Some(first), Some(last)) if risk.is_lower_bound => format!("at least {first}-{last}"),
        (Some(first), Some(last)) if first == last => first.to_string(),
        (Some(first), Some(last)) => format!("{first}-{last}"),
        (Some(first), None) => format!("from {first}"),
        (None, _) => "unknown".to_owned(),
    }
}

/// Describes the defects, and then the partitions whose replicas agree or cannot be compared.
fn replicas(comparisons: &[Comparison]) -> Vec<String> {
    let mut entries = Vec::new();
    for Comparison { partition, diverge_at, .. } in comparisons {
        entries
            .extend(diverge_at.map(|offset| format!("{partition} diverges at offset {offset}.")));
    }
    for Comparison { partition, replicas, differing_keys, .. } in comparisons {
        entries.extend(differing_keys.first().map(|it| {
            let (key, others) = (printable(&it.key), differing_keys.len() > 1);
            format!(
                "{partition} differs in key `{key}`: its value is offset {} in {}, but not in {}.{}",
                it.offset,
                it.replica,
                it.other,
                if others { " Other keys differ too." } else { "" }
            )
        }));
        for files in replicas {
            let replica = &files.replica;
            if let Some((hole, others)) = files.holes.split_first() {
                let others = if others.is_empty() { "" } else { " and later ones" };
                entries.push(format!(
                    "{partition} lacks {}{others} in {replica}.",
                    offset_range(*hole)
                ));
            }
            let damaged = files.damaged.first();
            entries.extend(
                damaged.map(|at| format!("{partition} has a bad CRC at offset {at} in {replica}.")),
            );
        }
    }
    let with = |agree| comparisons.iter().filter(move |it| it.agree == agree);
    let subject = |agree| {
        let mut found = with(agree);
        match (found.next()?, found.count()) {
            (only, 0) => Some(only.partition.clone()),
            (_, others) => Some(counted(others + 1, "partition")),
        }
    };
    entries.extend(subject(Some(true)).map(|subject| {
        let lagging = with(Some(true)).find_map(|it| {
            let ends =
                it.replicas.iter().filter_map(|files| Some((files.offsets?.1, &files.replica)));
            let ((low, short), (high, long)) = ends.clone().min().zip(ends.max())?;
            let partition = &it.partition;
            (low < high).then(|| {
                format!(" {partition} ends at offset {low} in {short}, and at {high} in {long}.")
            })
        });
        let unread = with(Some(true)).find(|it| it.has_unread_keys).map_or_default(|it| {
            format!(
                " The keys of {} were not compared, which needs intact dumps with --print-data-log, \
                 and keys that are text.",
                it.partition
            )
        });
        format!(
            "The replicas of {subject} agree on all common offsets.{}{unread}",
            lagging.unwrap_or_default()
        )
    }));
    entries.extend(subject(None).map(|it| format!("No two replicas of {it} could be compared.")));
    entries
}

fn transactions(overview: &Overview) -> Vec<String> {
    let describe = |open: &OpenTransaction| {
        let age = open.age_ms.filter(|_| open.is_hanging).map(|ms| duration(ms.unsigned_abs()));
        let state = match age {
            age if open.is_reported => format!(
                "It is hanging{}; see kafka-transactions.sh abort.",
                age.map_or_default(|it| format!(", and had no write for {it}"))
            ),
            Some(age) => format!("It is {age} old; see kafka-transactions.sh find-hanging."),
            None => "It may still be in progress.".to_owned(),
        };
        format!(
            "{}: producer {} (epoch {}) has an open transaction from offset {}. The last stable \
             offset is held at {}. {}",
            open.partition,
            open.producer_id,
            open.producer_epoch,
            open.first_offset,
            open.last_stable_offset,
            state
        )
    };
    // A row that was not understood may be a transaction.
    let is_understood = overview.log_entries.unexplained.is_empty();
    let results = [
        (!overview.replicas.is_empty(), "None is open."),
        (
            overview.examined.has_transaction_search && is_understood,
            "kafka-transactions lists none as hanging.",
        ),
    ];
    let none = results.into_iter().find(|it| it.0 && overview.open_transactions.is_empty());
    let none = none.map(|it| it.1.to_owned());
    overview.open_transactions.iter().map(describe).chain(none).collect()
}

fn advice(advice: &Advice) -> String {
    let Advice { name, change, .. } = advice;
    match (&advice.value, &advice.source) {
        (Some(value), Some(source)) => format!("{name}={value} ({source}). {change}"),
        _ => format!("The logs do not show the config {name}. {change}"),
    }
}

fn candidate(candidate: &Candidate) -> String {
    let Candidate { cause, link, seen_in, .. } = candidate;
    let title = candidate.title.as_ref().map_or(String::new(), |title| format!("{title}, "));
    let fixed = candidate.fixed.as_ref().map_or(String::new(), |it| format!("; fixed in {it}"));
    let release = match candidate.release.as_deref() {
        // Confluent's versions determine only the branch.
        Some(branch) if branch.split('.').count() < 3 => format!("{branch} (patch level unknown)"),
        release => release.unwrap_or("an unknown release").to_owned(),
    };
    format!("Candidate for {cause} on {release}: {title}{link} (reproduced on {seen_in}{fixed}).")
}

fn examined(examined: &Examined, compared: usize) -> String {
    let mut parts = vec![counted(examined.partitions, "partition")];
    parts.extend((examined.client_logs > 0).then(|| counted(examined.client_logs, "client log")));
    let others = examined.other_products.len();
    parts.extend((others > 0).then(|| format!("{} of another product", counted(others, "log"))));
    if examined.events > 0 {
        let mut text =
            format!("{} from {}", counted(examined.events, "event"), names(&examined.nodes));
        if !examined.releases.is_empty() {
            let _ = write!(text, " (Kafka {})", names(&examined.releases));
        }
        if let Some((first, last)) = examined.period_ns {
            let [first, last] =
                [first, last].map(|ns| DateTime::from_timestamp_nanos(ns).format("%F %T"));
            let _ = write!(text, ", {first} to {last} UTC");
        }
        let counts = [
            (examined.crashes, "unclean start"),
            (examined.failed_log_dirs, "log directory failure"),
        ];
        for (count, noun) in counts.into_iter().filter(|(count, _)| *count > 0) {
            let _ = write!(text, ", with {}", counted(count, noun));
        }
        parts.push(text);
    } else if examined.has_logs {
        parts.push("broker logs without any event about replication".to_owned());
    }
    parts.extend((compared > 0).then(|| counted(examined.batches, "batch")));
    parts.join("; ") + "."
}

fn missing(overview: &Overview) -> Option<String> {
    let Examined { has_logs, missing_nodes, has_role_changes, .. } = &overview.examined;
    let parts = [
        (!has_logs).then(|| "Broker logs".to_owned()),
        (*has_logs && !has_role_changes).then(|| "Leader changes (state-change.log)".to_owned()),
        (*has_logs && !missing_nodes.is_empty())
            .then(|| format!("The logs of {}", names(missing_nodes))),
        overview.replicas.is_empty().then(|| {
            let has_search = overview.examined.has_transaction_search;
            let transactions = if has_search { "" } else { " and transactions" };
            format!("Replica contents{transactions} (segments or dumps)")
        }),
    ];
    let parts: Vec<_> = parts.into_iter().flatten().collect();
    (!parts.is_empty()).then(|| parts.join(". ") + ".")
}
