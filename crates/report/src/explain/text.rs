//! Formats diagnoses and explanations for the terminal.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use checkers::internal::diagnosis::history_lines::cited_by_line;
use checkers::internal::diagnosis::{Basis, Diagnosis};
use chrono::DateTime;

use super::Explanation;
use crate::plain_text::{sanitized, wrapped};

/// The number of further ranges listed for one cause, unless all are requested.
const MAX_RANGES: usize = 8;

/// Formats one block for each cause, with the anomalies that follow from it underneath.
pub(crate) fn diagnosis_report(diagnoses: &[Diagnosis], all: bool) -> String {
    let mut text = String::new();
    for group in diagnoses.chunk_by(|a, b| a.cause == b.cause) {
        let Some((first, others)) = group.split_first().filter(|(it, _)| it.is_informative())
        else {
            continue;
        };
        let basis = if first.basis == Basis::Inferred { " (inferred)" } else { "" };
        let _ = writeln!(text, "\n  cause: {}{basis}", first.cause);
        let mut lines = vec![
            first.extent(),
            first.summary.clone(),
            format!("evidence: {}", distinct(&first.sources)),
        ];
        let shown = if all { others.len() } else { others.len().min(MAX_RANGES) };
        lines.extend(others[..shown].iter().map(|other| format!("also {}", other.extent())));
        if shown < others.len() {
            lines.push(format!("and {} more ranges", others.len() - shown));
        }
        let consequences: BTreeMap<_, _> = group.iter().flat_map(|it| &it.consequences).collect();
        if !consequences.is_empty() {
            let counts: Vec<_> =
                consequences.iter().map(|(name, count)| format!("{name} x {count}")).collect();
            lines.push(format!("consequences: {}", counts.join(", ")));
        }
        for line in lines {
            let _ = writeln!(text, "{}", wrapped(&line, 4));
        }
    }
    text
}

/// Joins `sources`. The events of a binary file all have the same one.
fn distinct(sources: &[String]) -> String {
    let mut sources = sources.to_vec();
    sources.dedup();
    sources.join(", ")
}

/// Formats explanations, omitting anomalies that follow from an earlier one. Anomalies of the same
/// record share a timeline. Times are in UTC if `started_ns` is given, and otherwise relative.
pub fn explanation_report(explanations: &[Explanation], started_ns: Option<i64>) -> String {
    let mut text = String::new();
    for (position, explanation) in explanations.iter().enumerate() {
        let Explanation { subject, cause, missing, .. } = explanation;
        let mut earlier = explanations[..position].iter().map(|it| &it.subject);
        let mut reported = earlier.clone().flat_map(|it| &it.diagnoses);
        if subject.anomaly.is_some() && reported.any(|it| subject.diagnoses.first() == Some(it)) {
            continue;
        }
        // Broker logs can show the same cause in thousands of partitions.
        let has_records = subject.diagnoses.iter().any(|it| it.ids.is_some());
        let findings = diagnosis_report(&subject.diagnoses, has_records);
        let sentence = cause.as_ref().map(|cause| &cause.sentence).or(missing.as_ref());
        if let Some(anomaly) = &subject.anomaly
            && (findings.is_empty() || subject.diagnoses[0].anomaly != *anomaly)
        {
            let _ = writeln!(
                text,
                "\n{}",
                wrapped(&format!("{anomaly}: {}", cited_by_line(&subject.text, &subject.cited)), 2)
            );
        }
        if let Some(sentence) = sentence.filter(|_| findings.is_empty()) {
            let _ = writeln!(text, "\n{}", wrapped(&format!("{sentence}."), 2));
        }
        text.push_str(&findings);
        if subject.record.is_none() || earlier.all(|it| it.record != subject.record) {
            text.push_str(&timeline_table(explanation, started_ns));
        }
    }
    text
}

fn timeline_table(explanation: &Explanation, started_ns: Option<i64>) -> String {
    let Explanation { subject, timeline, .. } = explanation;
    let Some(partition) = subject.partition.as_ref().filter(|_| !timeline.is_empty()) else {
        return String::new();
    };
    let record = subject.record.as_ref().map_or_else(String::new, |record| match &record.id {
        Some(id) => format!("@{}, id {id}", record.offset),
        None => format!("@{}", record.offset),
    });
    let mut text = format!(
        "\nTimeline of {} (* marks evidence)\n",
        sanitized(&format!("{partition}{record}"))
    );
    let location_width = timeline.iter().map(|it| it.location.len()).max().unwrap_or(0).min(200);
    let actor_width = timeline.iter().map(|it| it.actor.len()).max().unwrap_or(0).min(200);
    let mut day = None;
    for entry in timeline {
        let time = match started_ns
            .map(|start| DateTime::from_timestamp_nanos(start.saturating_add(entry.time_ns)))
        {
            _ if !entry.timed => "-".to_owned(),
            Some(time) => {
                if day.replace(time.date_naive()) != Some(time.date_naive()) {
                    let _ = writeln!(text, "  {} UTC", time.date_naive());
                }
                time.format("%H:%M:%S%.3f").to_string()
            }
            None => format!("{:.3} s", entry.time_ns as f64 / 1e9),
        };
        let line = format!(
            "{} {time:>12}  {:<location_width$}  {:<actor_width$}  {}",
            if entry.cited { '*' } else { ' ' },
            entry.location,
            entry.actor,
            entry.description
        );
        let _ = writeln!(text, "{}", sanitized(&line));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::super::subject::{Record, Subject};
    use super::super::timeline::Entry;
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
            }],
        };
        let all = [("a", Some(7)), ("b", None), ("c", Some(7)), ("d", None)].map(explanation);
        let text = explanation_report(&all, None);
        assert_eq!(text.matches("t-0@7").count(), 1, "{text}");
        assert_eq!(text.matches("n1").count(), 3, "{text}");
        assert!(text.contains("a: a (line 5)\n") && text.contains("c: c (line 5)\n"), "{text}");
        assert!(!text.contains('\x1b'));
    }
}
