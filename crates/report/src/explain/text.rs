//! Formats diagnoses and explanations for the terminal.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use chrono::DateTime;
use diagnosis::history_lines::cited_by_line;
use diagnosis::{Basis, Diagnosis};
use history::source::printable;

use super::Explanation;
use super::cause_groups::{CauseGroup, cause_groups};
use super::subject::Subject;
use super::timeline::Entry;
use crate::plain_text::{sanitized, wrapped};
use crate::table::{Format, Table};

/// The number of further ranges listed for one cause, unless all are requested.
const MAX_RANGES: usize = 8;

/// Formats one block for each cause, with the anomalies that follow from it underneath.
pub(crate) fn diagnosis_report(diagnoses: &[Diagnosis], all: bool) -> String {
    let mut text = String::new();
    for group in cause_groups(diagnoses).iter().filter(|it| it.lead.is_informative()) {
        let CauseGroup { lead: first, others } = group;
        let basis = if first.basis == Basis::Inferred { " (inferred)" } else { "" };
        let _ = writeln!(text, "\n  cause: {}{basis}", first.cause);
        let mut lines =
            vec![first.extent(), first.summary.clone(), format!("evidence: {}", first.evidence())];
        let shown = if all { others.len() } else { others.len().min(MAX_RANGES) };
        lines.extend(others[..shown].iter().map(|other| group.line_of(other)));
        if shown < others.len() {
            lines.push(format!("and {} more ranges", others.len() - shown));
        }
        // The counts are those of the whole history, to which other causes may have contributed.
        let consequences: BTreeSet<_> =
            group.members().flat_map(|it| it.consequences.keys()).collect();
        if !consequences.is_empty() {
            let names: Vec<_> = consequences.into_iter().map(String::as_str).collect();
            lines.push(format!("consequences: {}", names.join(", ")));
        }
        for line in lines {
            let _ = writeln!(text, "{}", wrapped(&line, 4));
        }
    }
    text
}

/// Formats the first range of a cause, and counts the others.
pub(crate) fn brief_report(group: &CauseGroup<'_>) -> String {
    let (lead, lines) = group.abridged();
    let mut text = diagnosis_report(&[lead], false);
    for line in lines.iter().filter(|_| group.lead.is_informative()) {
        let _ = writeln!(text, "{}", wrapped(line, 4));
    }
    text
}

/// Formats explanations, omitting anomalies that follow from an earlier one. Anomalies of the same
/// record share a timeline. Times are in UTC if `started_ns` is given, and otherwise relative.
pub fn explanation_report(explanations: &[Explanation], started_ns: Option<i64>) -> String {
    let mut text = String::new();
    for (position, explanation) in explanations.iter().enumerate() {
        let Explanation { subject, timeline, .. } = explanation;
        let mut earlier = explanations[..position].iter().map(|it| &it.subject);
        let mut reported = earlier.clone().flat_map(|it| &it.diagnoses);
        if subject.anomaly.is_some() && reported.any(|it| subject.diagnoses.first() == Some(it)) {
            continue;
        }
        // Broker logs can show the same cause in thousands of partitions.
        let has_records = subject.diagnoses.iter().any(|it| it.ids.is_some());
        text += &statement(explanation, &diagnosis_report(&subject.diagnoses, has_records));
        if subject.record.is_none() || earlier.all(|it| it.record != subject.record) {
            text += &timeline_table(subject, timeline, timeline.len(), started_ns);
        }
    }
    text
}

/// Formats what happened to the subject. `findings` has its causes, if any is informative.
pub(super) fn statement(explanation: &Explanation, findings: &str) -> String {
    let Explanation { subject, cause, missing, .. } = explanation;
    let mut text = String::new();
    if let Some(anomaly) = &subject.anomaly
        && (findings.is_empty() || subject.diagnoses[0].anomaly != *anomaly)
    {
        let example = cited_by_line(&subject.text, &subject.cited);
        let _ = writeln!(text, "\n{}", wrapped(&format!("{anomaly}: {example}"), 2));
    }
    let sentence = cause.as_ref().map(|cause| &cause.sentence).or(missing.as_ref());
    if let Some(sentence) = sentence.filter(|_| findings.is_empty()) {
        let _ = writeln!(text, "\n{}", wrapped(&format!("{sentence}."), 2));
    }
    text + findings
}

/// Formats a time of a timeline, without its date.
pub(super) fn clock(time_ns: i64, started_ns: Option<i64>) -> String {
    match started_ns.map(|start| DateTime::from_timestamp_nanos(start.saturating_add(time_ns))) {
        Some(time) => time.format("%H:%M:%S%.3f").to_string(),
        None => format!("{:.3} s", time_ns as f64 / 1e9),
    }
}

/// Formats `timeline`, which is a selection from `total` events.
pub(super) fn timeline_table(
    subject: &Subject,
    timeline: &[Entry],
    total: usize,
    started_ns: Option<i64>,
) -> String {
    let Some(partition) = subject.partition.as_ref().filter(|_| !timeline.is_empty()) else {
        return String::new();
    };
    let record = subject.record.as_ref().map_or_else(String::new, |record| match &record.id {
        Some(id) => format!("@{}, id {id}", record.offset),
        None => format!("@{}", record.offset),
    });
    let shown = timeline.len();
    let share = if shown < total { format!("{shown} of {total} events; ") } else { String::new() };
    let mut text = format!(
        "\nTimeline of {} ({share}* marks evidence)\n",
        sanitized(&format!("{partition}{record}"))
    );
    let mut table = Table::default().columns([""; 4]);
    for entry in timeline {
        let time = if entry.timed { clock(entry.time_ns, started_ns) } else { "-".to_owned() };
        let time = format!("{} {time:>12}", if entry.cited { '*' } else { ' ' });
        let [location, actor] = [&entry.location, &entry.actor.to_string()].map(|it| printable(it));
        table.row([&time, &location, &actor, &entry.description]);
    }
    let mut day = None;
    for (entry, line) in timeline.iter().zip(&table.lines(Format::Terminal)[1..]) {
        let date = started_ns.filter(|_| entry.timed).map(|start| {
            DateTime::from_timestamp_nanos(start.saturating_add(entry.time_ns)).date_naive()
        });
        if let Some(date) = date.filter(|date| day.replace(*date) != Some(*date)) {
            let _ = writeln!(text, "  {date} UTC");
        }
        let _ = writeln!(text, "{line}");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::super::subject::Record;
    use super::super::timeline::Role;
    use super::*;

    #[test]
    fn anomalies_of_the_same_record_share_one_timeline() {
        let explanation = |(anomaly, offset): (&str, Option<i64>)| Explanation {
            subject: Subject {
                anomaly: Some(anomaly.to_owned()),
                text: format!("{anomaly} (index 4)"),
                cited: vec![4],
                partition: Some("t-0".into()),
                record: offset.map(|offset| Record {
                    partition: "t-0".into(),
                    offset,
                    value: None,
                    id: None,
                }),
                ..Subject::default()
            },
            cause: None,
            missing: None,
            timeline: vec![Entry {
                time_ns: 0,
                timed: true,
                location: "p".into(),
                actor: "n1".into(),
                description: "\x1b[2J".into(),
                cited: false,
                role: Role::Detail,
            }],
        };
        let all = [("a", Some(7)), ("b", None), ("c", Some(7)), ("d", None)].map(explanation);
        let text = explanation_report(&all, None);
        assert_eq!(text.matches("t-0@7").count(), 1, "{text}");
        assert_eq!(text.matches("n1").count(), 3, "{text}");
        assert!(text.contains("a: a (line 5)\n") && text.contains("c: c (line 5)\n"), "{text}");
        assert!(!text.contains('\x1b'));
    }

    #[test]
    fn evidence_says_which_lines_are_those_of_the_history() {
        let report = |sources: &[&str]| {
            let diagnosis = Diagnosis {
                offsets: Some((1, 2)),
                events: (4..).take(sources.len()).collect(),
                sources: sources.iter().map(|it| (*it).to_owned()).collect(),
                ..Diagnosis::default()
            };
            diagnosis_report(&[diagnosis], false)
        };
        for (sources, expected) in [
            (&["line 5"][..], "history line 5"),
            (&["line 5", "server.log:9", "line 7"], "server.log:9, history lines 5, 7"),
            (&["0.log", "0.log"], "0.log"),
        ] {
            let text = report(sources);
            assert!(text.contains(&format!("evidence: {expected}\n")), "{text}");
        }
    }
}
