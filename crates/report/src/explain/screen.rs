//! Fits one finding on a screen: its cause, what it lost, and the events that led to it. Every other
//! cause and anomaly gets a line, or at least its name.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use checkers::Validity;
use checkers::{Verdict, clause_of};
use diagnosis::Diagnosis;
use diagnosis::anomaly_order::rank;
use diagnosis::history_lines::cited_by_line;
use history::head_if_longer;

use super::Explanation;
use super::cause_groups::{CauseGroup, cause_groups};
use super::text::{brief_report, clock, statement, timeline_table};
use super::timeline::{Entry, Role};
use crate::plain_text::{sanitized, wrapped};

const MAX_LINES: usize = 50;
const MAX_EVENTS: usize = 15;
/// The length at which the line of a symptom is cut.
const MAX_SYMPTOM_CHARS: usize = 110;
/// The lines that the names of the remaining symptoms may need.
const LINES_OF_NAMES: usize = 3;

/// The short form of an explanation.
pub struct Screenful<'a> {
    pub main: &'a Explanation,
    /// The verdict and all diagnoses, unless only `main` was requested.
    pub others: Option<(&'a Verdict, &'a [Diagnosis])>,
    pub started_ns: Option<i64>,
}

/// Another cause or anomaly.
struct Symptom {
    name: String,
    detail: String,
}

impl Screenful<'_> {
    /// Formats the screen, of which the caller needs `other_lines` itself.
    pub fn text(&self, other_lines: usize) -> String {
        let Explanation { subject, timeline, .. } = self.main;
        let events = key_events(timeline, self.started_ns);
        let group = self.main_group();
        let text = statement(self.main, &group.as_ref().map_or_default(brief_report))
            + &timeline_table(subject, &events, timeline.len(), self.started_ns);
        let room = MAX_LINES.saturating_sub(other_lines + text.lines().count());
        text + &symptom_lines(&self.symptoms(group.as_ref()), room)
    }

    /// Returns the subject's cause, with the ranges of its ancestors if the screen covers the run.
    fn main_group(&self) -> Option<CauseGroup<'_>> {
        let own = cause_groups(&self.main.subject.diagnoses).into_iter().next()?;
        let all = self.others.map_or_default(|(_, diagnoses)| cause_groups(diagnoses));
        all.into_iter().find(|it| it.lead == own.lead).or(Some(own))
    }

    fn symptoms(&self, main: Option<&CauseGroup<'_>>) -> Vec<Symptom> {
        let Some((verdict, diagnoses)) = self.others else { return Vec::new() };
        let subject = &self.main.subject;
        let is_main = |it: &Diagnosis| main.is_some_and(|main| main.lead.cause == it.cause);
        let groups = cause_groups(diagnoses).into_iter();
        let causes = groups.filter(|it| it.lead.is_informative() && !is_main(it.lead)).map(|it| {
            let more = it.further_ranges().map_or_default(|it| format!(", {it}"));
            Symptom { name: format!("cause {}", it.lead.cause), detail: it.lead.extent() + &more }
        });
        // The main anomaly gets no line of its own, but other rules may have reported it too.
        let is_other_rule = |it: &&Diagnosis| {
            !it.is_informative() && !is_main(it) && subject.anomaly.as_ref() == Some(&it.anomaly)
        };
        let rules = diagnoses.iter().filter(is_other_rule);
        let rules = rules.map(|it| Symptom { name: it.cause.clone(), detail: it.summary.clone() });
        let mut anomalies: Vec<_> = verdict.anomalies.iter().collect();
        anomalies.retain(|(name, it)| {
            it.valid == Validity::False && subject.anomaly.as_ref() != Some(name)
        });
        anomalies.sort_by_key(|(name, it)| rank(name, it));
        let anomalies = anomalies.into_iter().map(|(name, anomaly)| {
            let example = anomaly.examples.first().map(|it| cited_by_line(&it.text, &it.ops));
            // The example of a consequence would only repeat the timeline.
            let is_consequence = main.into_iter().flat_map(CauseGroup::members).any(|it| {
                it.consequences.contains_key(name) || (it.is_informative() && it.anomaly == *name)
            });
            let clause = clause_of(name).filter(|_| is_consequence).map(str::to_owned);
            Symptom {
                name: format!("{name} x {}", anomaly.count),
                detail: clause.or(example).unwrap_or_default(),
            }
        });
        causes.chain(rules).chain(anomalies).collect()
    }
}

/// Selects the evidence, the faults that were in force during it, and then the faults and changes that are
/// closest to it. A fault's line says when it ended, so that no omitted heal leaves it looking active.
fn key_events(timeline: &[Entry], started_ns: Option<i64>) -> Vec<Entry> {
    if timeline.len() <= MAX_EVENTS {
        return timeline.to_vec();
    }
    let evidence: BTreeSet<i64> =
        timeline.iter().filter(|it| it.cited).map(|it| it.time_ns).collect();
    let distance = |time_ns: i64| {
        let nearest = [evidence.range(..time_ns).next_back(), evidence.range(time_ns..).next()];
        nearest.into_iter().flatten().map(|it| it.abs_diff(time_ns)).min().unwrap_or(0)
    };
    let covered = |from_ns: i64, end_ns: Option<i64>| {
        evidence.range(from_ns..).take_while(|it| end_ns.is_none_or(|end| **it <= end)).count()
    };
    let mut requests = BTreeSet::new();
    let ranked = timeline.iter().enumerate().filter_map(|(position, entry)| {
        let rank = match entry.role {
            // Too much evidence loses its middle.
            _ if entry.cited => (0, position.min(timeline.len() - position) as u64),
            // A retry with the same response adds nothing.
            Role::Request if !requests.insert(&entry.description) => return None,
            Role::Fault { end_ns, .. } if covered(entry.time_ns, end_ns) > 0 => {
                (1, (evidence.len() - covered(entry.time_ns, end_ns)) as u64)
            }
            Role::Request | Role::Replaced => (1, distance(entry.time_ns)),
            Role::Fault { .. } | Role::Change => (2, distance(entry.time_ns)),
            Role::Context => (3, distance(entry.time_ns)),
            Role::Detail => return None,
        };
        Some((rank, position))
    });
    let ranked: BTreeSet<_> = ranked.collect();
    let chosen: BTreeSet<_> = ranked.into_iter().take(MAX_EVENTS).map(|it| it.1).collect();
    let with_end = |entry: &Entry| match &entry.role {
        Role::Fault { label, end_ns } => {
            let until = end_ns.map(|it| format!(", until {}", clock(it, started_ns)));
            Entry { description: label.clone() + &until.unwrap_or_default(), ..entry.clone() }
        }
        _ => entry.clone(),
    };
    chosen.into_iter().map(|position| with_end(&timeline[position])).collect()
}

/// Gives each symptom a line while there is `room`, and only names the rest.
fn symptom_lines(symptoms: &[Symptom], room: usize) -> String {
    const HEADING: &str = "\nAlso found\n";
    if symptoms.is_empty() {
        return String::new();
    }
    let room = room.saturating_sub(HEADING.lines().count());
    let fitting = if symptoms.len() <= room { room } else { room.saturating_sub(LINES_OF_NAMES) };
    let (described, others) = symptoms.split_at(fitting.min(symptoms.len()));
    let mut text = HEADING.to_owned();
    for Symptom { name, detail } in described {
        let line = sanitized(&format!("{name}: {detail}"));
        let line = match head_if_longer(&line, MAX_SYMPTOM_CHARS) {
            // Half a number would be another number.
            Some(head) => format!("{} ...", head.rsplit_once(' ').map_or(head, |it| it.0)),
            None => line,
        };
        let _ = writeln!(text, "  {line}");
    }
    if !others.is_empty() {
        let names: Vec<_> = others.iter().map(|it| it.name.as_str()).collect();
        let _ = writeln!(text, "{}", wrapped(&names.join(", "), 2));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(time_s: i64, cited: bool, role: Role) -> Entry {
        Entry {
            time_ns: time_s * 1_000_000_000,
            timed: true,
            location: String::new(),
            actor: "".into(),
            description: time_s.to_string(),
            cited,
            role,
        }
    }

    #[test]
    fn long_timeline_keeps_its_evidence_and_the_nearest_causes() {
        let kill = Role::Fault { label: "kill n1".to_owned(), end_ns: Some(90_000_000_000) };
        let mut timeline: Vec<_> =
            (0..30).map(|time_s| entry(time_s, false, Role::Change)).collect();
        timeline.extend([entry(30, false, kill), entry(31, true, Role::Context)]);
        timeline.extend([entry(32, false, Role::Context), entry(33, false, Role::Detail)]);
        timeline.push(entry(99, true, Role::Detail));
        let shown: Vec<_> =
            key_events(&timeline, None).into_iter().map(|it| it.description).collect();
        assert_eq!((shown.len(), &*shown[0]), (MAX_EVENTS, "18"));
        assert_eq!(shown[12..], ["kill n1, until 90.000 s", "31", "99"]);
        assert_eq!(key_events(&timeline[20..], None), timeline[20..]);
    }

    #[test]
    fn long_fault_is_shown_only_if_it_was_in_force_during_the_evidence() {
        for (end_s, is_shown) in [(50, true), (49, false)] {
            let kill =
                Role::Fault { label: "kill".to_owned(), end_ns: Some(end_s * 1_000_000_000) };
            let mut timeline = vec![entry(0, false, kill)];
            timeline.extend((30..50).map(|time_s| entry(time_s, false, Role::Change)));
            timeline.push(entry(50, true, Role::Context));
            assert_eq!(key_events(&timeline, None)[0].description.starts_with("kill"), is_shown);
        }
    }

    #[test]
    fn retries_with_one_response_get_one_line() {
        let retry = |time_s| Entry {
            description: "aborts".to_owned(),
            ..entry(time_s, false, Role::Request)
        };
        let mut timeline: Vec<_> = (0..20).map(retry).collect();
        timeline.extend([entry(20, false, Role::Request), entry(21, true, Role::Request)]);
        let shown: Vec<_> =
            key_events(&timeline, None).into_iter().map(|it| it.description).collect();
        assert_eq!(shown, ["aborts", "20", "21"]);
    }

    #[test]
    fn symptoms_without_room_are_still_named() {
        let symptom = |number| Symptom { name: format!("s{number}"), detail: "1234 ".repeat(40) };
        let symptoms: Vec<_> = (0..9).map(symptom).collect();
        let text = symptom_lines(&symptoms, 7);
        let lines: Vec<_> = text.lines().collect();
        assert!(lines[2].starts_with("  s0: 1234") && lines[2].ends_with(" 1234 ..."), "{text}");
        assert_eq!(lines[4..], ["  s2, s3, s4, s5, s6, s7, s8"]);
        assert_eq!(symptom_lines(&symptoms, 11).matches(": 1234").count(), 9);
    }
}
