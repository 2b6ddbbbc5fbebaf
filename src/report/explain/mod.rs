//! Explains a record or anomaly with a timeline of sends, replication and faults, and a root cause.
//!
//! | file | purpose | pure |
//! |---|---|---|
//! | `subject.rs` | selects the record or anomaly | yes |
//! | `cause.rs`, `divergence.rs` | root cause analysis | yes |
//! | `partition_events.rs` | timeline for an anomaly without a specific record | yes |
//! | `node_logs.rs` | relevant lines of the node logs | reads files |
//! | `mod.rs` | merges and formats the timeline | yes |

mod cause;
mod divergence;
mod node_logs;
mod partition_events;
mod record;
mod subject;

use std::fmt::Write as _;
use std::path::Path;

use history::History;
use serde::Serialize;

use crate::report::history_lines::by_line;
use crate::report::offset_events::{KeyOffset, events_at};
pub(crate) use cause::cause;
use partition_events::partition_events;
pub(crate) use record::Cause;
pub(crate) use subject::{Subject, What, subjects};

/// One timeline entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Moment {
    /// Nanoseconds since the run began.
    pub(crate) time_ns: i64,
    /// File and line relative to the run directory, such as `history.jsonl:12`.
    pub(crate) place: String,
    /// The actor, such as `process 17`, `n2` or `nemesis`.
    pub(crate) who: String,
    /// Description of the event.
    pub(crate) what: String,
}

/// The explanation of one record or anomaly.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Story {
    #[serde(flatten)]
    pub(crate) subject: Subject,
    /// The root cause, if it could be determined.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cause: Option<Cause>,
    /// The reason why the root cause is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) missing: Option<String>,
    /// The timeline, in chronological order.
    pub(crate) moments: Vec<Moment>,
}

/// Builds the explanation of `subject`. `begun_ns` is the run's start in Unix nanoseconds. Without
/// it, node log lines cannot be aligned with the history and are omitted.
pub(crate) fn story(
    history: &History,
    dir: &Path,
    begun_ns: Option<i64>,
    subject: Subject,
) -> Story {
    let (mut cause_found, mut missing) = (None, None);
    let mut moments = Vec::new();
    if let Some(record) = &subject.record {
        match cause(history, record) {
            Ok(found) => cause_found = Some(found),
            Err(reason) => missing = Some(reason),
        }
        let at = KeyOffset::new(&record.key, record.offset);
        moments.extend(events_at(history, &at).unwrap_or_default().into_iter().map(|event| {
            Moment {
                time_ns: i64::try_from(event.time_ns).unwrap_or(i64::MAX),
                place: format!("history.jsonl:{}", event.line),
                who: event.who,
                what: event.what,
            }
        }));
        if let Some(begun_ns) = begun_ns {
            moments.extend(node_logs::about(dir, &record.key, begun_ns));
        }
    } else if let Some((key, time)) = subject.key.as_ref().zip(subject.time.as_ref()) {
        let cited = subject.cited.iter().copied().collect();
        moments = partition_events(history, key, time, &cited);
        let lines = begun_ns.map(|begun_ns| node_logs::about(dir, key, begun_ns));
        let is_near =
            |moment: &Moment| u64::try_from(moment.time_ns).is_ok_and(|at| time.contains(&at));
        moments.extend(lines.into_iter().flatten().filter(is_near));
    }
    moments.sort_by_key(|moment| moment.time_ns);
    Story { subject, cause: cause_found, missing, moments }
}

/// Formats explanations as text. Anomalies of the same record share one timeline.
pub(crate) fn texts(stories: &[Story]) -> String {
    let mut groups: Vec<Vec<&Story>> = Vec::new();
    for story in stories {
        let same = |group: &&mut Vec<&Story>| {
            group.first().is_some_and(|first| {
                story.subject.record.is_some() && first.subject.record == story.subject.record
            })
        };
        match groups.iter_mut().find(same) {
            Some(group) => group.push(story),
            None => groups.push(vec![story]),
        }
    }
    groups.iter().map(|group| text(group)).collect::<Vec<_>>().join("\n\n")
}

fn text(group: &[&Story]) -> String {
    let mut text = String::new();
    let Some(Story { subject, cause, missing, moments }) = group.first() else { return text };
    match (cause, missing) {
        (Some(cause), _) => {
            let lines: Vec<String> = cause.lines.iter().map(u64::to_string).collect();
            let _ = writeln!(text, "{}. [history lines {}]", cause.sentence, lines.join(", "));
        }
        (None, Some(missing)) => {
            let _ = writeln!(text, "What decided it cannot be said: {missing}.");
        }
        (None, None) => {}
    }
    let named = group.iter().filter_map(|story| Some((story.subject.anomaly.as_ref()?, story)));
    for (number, (anomaly, story)) in named.enumerate() {
        let gap = if number > 0 || text.is_empty() { "" } else { "\n" };
        let _ = writeln!(text, "{gap}{anomaly}: {}", by_line(&story.subject.text));
    }
    if let Some(record) = &subject.record {
        let value = record.value.map_or_else(String::new, |value| format!(", value {value}"));
        let _ = writeln!(text, "\n{}@{}{value}\n", record.key, record.offset);
    }
    let width = moments.iter().map(|moment| moment.place.len()).max().unwrap_or(0);
    for Moment { time_ns, place, who, what } in moments {
        let seconds = *time_ns as f64 / 1e9;
        let _ = writeln!(text, "{seconds:>9.3} s  {place:<width$}  {who:<12} {what}");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn anomalies_of_the_same_record_share_one_timeline() {
        let story = |anomaly: &str, offset: Option<i64>| Story {
            subject: Subject {
                anomaly: Some(anomaly.to_owned()),
                text: format!("{anomaly} (index 4)"),
                record: offset.map(|offset| record::Record {
                    key: "t-0".into(),
                    offset,
                    value: None,
                }),
                ..Subject::default()
            },
            cause: None,
            missing: None,
            moments: vec![Moment {
                time_ns: 0,
                place: "p".into(),
                who: "n1".into(),
                what: "w".into(),
            }],
        };
        let told =
            texts(&[story("a", Some(7)), story("b", None), story("c", Some(7)), story("d", None)]);
        assert_eq!(told.matches("t-0@7").count(), 1, "{told}");
        assert_eq!(told.matches("n1").count(), 3, "{told}");
        assert!(told.starts_with("a: a (line 5)\nc: c (line 5)\n"), "{told}");
    }
}
