//! Selects the findings, record or partition to explain.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, bail, ensure};
use checkers::Example;
use checkers::{Verdict, is_of_commits};
use diagnosis::causes::Cause;
use diagnosis::transaction_log::samples;
use diagnosis::{Diagnosis, probes_of};
use history::{History, Sent};
use serde::Serialize;

use super::cause_groups::refines;
use crate::application_events::{id_at, position_of};
use crate::offset_events::{has_partition, log};

/// Timelines of whole partitions are shown without being selected only for input within these limits.
const MAX_PARTITIONS: usize = 5;
const MAX_EVENTS: usize = 200;

/// A record of a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Record {
    #[serde(rename = "key")]
    pub partition: String,
    pub offset: i64,
    pub value: Option<i64>,
    /// The value as it appears in the user's files.
    pub id: Option<String>,
}

/// A finding, record or partition to explain.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Subject {
    /// The findings about the subject. The timeline covers the first.
    pub diagnoses: Vec<Diagnosis>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub anomaly: Option<String>,
    /// Text of the anomaly example.
    pub text: String,
    #[serde(rename = "key", skip_serializing_if = "Option::is_none")]
    pub partition: Option<String>,
    /// History indices of the example's events.
    #[serde(skip)]
    pub(crate) cited: Vec<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub record: Option<Record>,
    /// The id of the subject, if it is a record of an application.
    #[serde(skip)]
    pub(crate) application_id: Option<String>,
}

/// Resolves an anomaly name, cause id, partition, `PARTITION@OFFSET`, `PARTITION:ID` or record id.
/// The default is one subject for each cause, followed by the anomalies that they explain.
///
/// # Errors
/// Fails if `selector` matches nothing in the history.
pub fn subjects(
    history: &History,
    verdict: &Verdict,
    diagnoses: &[Diagnosis],
    selector: Option<&str>,
) -> Result<Vec<Subject>> {
    let resolver = Resolver { history, verdict, diagnoses };
    selector.map_or_else(|| Ok(resolver.all()), |text| resolver.select(text.trim()))
}

struct Resolver<'a> {
    history: &'a History,
    verdict: &'a Verdict,
    diagnoses: &'a [Diagnosis],
}

impl Resolver<'_> {
    fn all(&self) -> Vec<Subject> {
        let causes = self.diagnoses.chunk_by(|a, b| a.cause == b.cause);
        let mut subjects: Vec<_> = causes.map(|group| self.of_cause(group)).collect();
        for name in self.verdict.broken() {
            if subjects.iter().all(|subject| subject.anomaly.as_deref() != Some(name)) {
                subjects.extend(self.of_anomaly(name));
            }
        }
        // The overview has all that clients logged, unless brokers logged something to compare it to.
        let logged =
            self.history.broker_events.iter().filter(|it| it.value.change.is_from_cluster());
        let partitions: BTreeSet<_> =
            logged.filter_map(|it| it.value.partition.as_deref()).collect();
        if subjects.is_empty()
            && self.history.operations.is_empty()
            && partitions.len() <= MAX_PARTITIONS
            && self.history.broker_events.len() <= MAX_EVENTS
        {
            subjects.extend(partitions.into_iter().map(|name| self.of_partition(name)));
        }
        subjects
    }

    fn select(&self, text: &str) -> Result<Vec<Subject>> {
        let history = self.history;
        let split =
            |separator| text.split_once(separator).filter(|(name, _)| has_partition(history, name));
        if let Some((partition, offset)) = split('@') {
            let offset: i64 =
                offset.parse().with_context(|| format!("invalid offset in `{text}`"))?;
            let end = observed_end(history, partition).unwrap_or(i64::MAX);
            ensure!(offset < end, "offset {offset} is beyond the end of {partition} ({end})");
            return Ok(vec![self.of_offset(partition, offset)]);
        }
        if let Some((partition, id)) = split(':') {
            let subjects = self.of_id(partition, id);
            ensure!(!subjects.is_empty(), "no offset is known for record {id} of {partition}");
            return Ok(subjects);
        }
        if has_partition(history, text) {
            return Ok(vec![self.of_partition(text)]);
        }
        if let Some(subject) = self.of_anomaly(text) {
            return Ok(vec![subject]);
        }
        // The rig's own workload may have a value that reads the same.
        if let Some(subject) = self.of_application_id(text) {
            return Ok(vec![subject]);
        }
        let general = Cause::from_id(text);
        let causes = self.diagnoses.chunks(1).filter(|one| {
            one[0].cause == text || general.is_some_and(|general| one[0].is_within(general))
        });

        let records = history.names.iter().flat_map(|partition| self.of_id(partition, text));
        let subjects: Vec<_> = causes.map(|one| self.of_cause(one)).chain(records).collect();
        if subjects.is_empty() {
            let names: Vec<&str> = self.verdict.anomalies.keys().map(String::as_str).collect();
            let names = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
            let causes: BTreeSet<_> = self.diagnoses.iter().map(|it| it.cause.as_str()).collect();
            let causes = Vec::from_iter(causes).join(", ");
            let label = if causes.is_empty() { "" } else { "; causes found: " };
            bail!(
                "`{text}` matches no file, anomaly, partition or record; anomalies found: \
                 {names}{label}{causes}"
            );
        }
        Ok(subjects)
    }

    fn of_cause(&self, group: &[Diagnosis]) -> Subject {
        let first = &group[0];
        let anomaly = self.verdict.anomalies.get(&first.anomaly);
        let example =
            anomaly.into_iter().flat_map(|it| &it.examples).find(|example| {
                match example.key.as_ref().zip(example.offsets.first()) {
                    Some((partition, offset)) if first.offsets.is_some() => {
                        first.covers(partition, *offset)
                    }
                    _ => example.ops.iter().all(|index| first.events.contains(index)),
                }
            });
        let subject = match (example, first.partition.as_ref().zip(first.offsets)) {
            // An example may be any record of the range, and cites events that its cause does not need.
            (_, Some((partition, _)))
                if first.lane.is_some() || (first.ids.is_some() && !first.facts.is_empty()) =>
            {
                let text = example.map_or_default(|it| it.text.clone());
                Subject { text, ..self.of_first_record(partition, first) }
            }
            (Some(example), _) => self.of_example(&first.anomaly, example),
            (None, Some((partition, (offset, _)))) if first.ids.is_some() => {
                self.of_offset(partition, offset)
            }
            // A verdict stores only some of the examples.
            (None, _) => {
                let (text, partition) = (first.summary.clone(), first.partition.clone());
                let text = if first.is_informative() { String::new() } else { text };
                Subject { text, partition, ..Subject::default() }
            }
        };
        Subject { diagnoses: group.to_vec(), anomaly: Some(first.anomaly.clone()), ..subject }
    }

    fn of_first_record(&self, partition: &str, loss: &Diagnosis) -> Subject {
        let values = loss.ids.iter().flat_map(|(id, _)| self.history.source.values_of(id));
        let values: Vec<_> = values.collect();
        let mut all = records(self.history, partition);
        match all.find(|(offset, value)| values.contains(value) && loss.covers(partition, *offset))
        {
            Some((offset, value)) => self.of_record(partition, offset, Some(value)),
            None => Subject { partition: Some(partition.to_owned()), ..Subject::default() },
        }
    }

    fn of_anomaly(&self, name: &str) -> Option<Subject> {
        let (name, anomaly) =
            self.verdict.anomalies.iter().find(|(it, _)| it.eq_ignore_ascii_case(name))?;
        let mut causes = self.diagnoses.chunk_by(|a, b| a.cause == b.cause);
        if let Some(group) = causes.find(|group| group[0].anomaly == *name) {
            return Some(self.of_cause(group));
        }
        // One cause can have a diagnosis for each of several anomalies.
        let own = self.matching(|it| it.anomaly == *name && it.is_informative());
        if let Some(group) = own.chunk_by(|a, b| a.cause == b.cause).next() {
            return Some(self.of_cause(group));
        }
        let direct = self.matching(|it| it.consequences.contains_key(name));
        let diagnoses = self.matching(|it| {
            it.consequences.contains_key(name) || direct.iter().any(|general| refines(it, general))
        });
        Some(Subject {
            diagnoses,
            anomaly: Some(name.clone()),
            ..self.of_example(name, anomaly.examples.first()?)
        })
    }

    fn of_example(&self, anomaly: &str, example: &Example) -> Subject {
        let partition = example.key.clone().filter(|name| !name.is_empty());
        let record = partition.as_ref().filter(|_| !is_of_commits(anomaly)).and_then(|partition| {
            // A value can be at several offsets, of which the example means one.
            let named = records(self.history, partition).find(|(offset, value)| {
                example.values.first() == Some(value) && example.offsets.first() == Some(offset)
            });
            let named = named.map(|(offset, value)| self.of_record(partition, offset, Some(value)));
            let by_value = || example.values.iter().find_map(|it| self.of_value(partition, *it));
            let by_offset = || {
                let offset = *example.offsets.first()?;
                let since = example.ops.iter().min();
                let held = since.and_then(|it| value_by(self.history, partition, offset, *it));
                let held = held.map(|value| self.of_record(partition, offset, Some(value)));
                held.or_else(|| Some(self.of_offset(partition, offset)))
            };
            named.or_else(by_value).or_else(by_offset)
        });
        Subject {
            text: example.text.clone(),
            partition,
            cited: example.ops.clone(),
            ..record.unwrap_or_default()
        }
    }

    fn of_partition(&self, name: &str) -> Subject {
        let diagnoses = self.matching(|it| it.partition.as_deref() == Some(name));
        Subject { diagnoses, partition: Some(name.to_owned()), ..Subject::default() }
    }

    fn of_id(&self, partition: &str, id: &str) -> Vec<Subject> {
        let values = self.history.source.values_of(id).into_iter();
        let input =
            self.of_application_id(id).filter(|it| it.partition.as_deref() == Some(partition));
        values.filter_map(|value| self.of_value(partition, value)).chain(input).collect()
    }

    fn of_application_id(&self, id: &str) -> Option<Subject> {
        let (partition, offset) = position_of(self.history, id)?;
        let is_named = |it: &Diagnosis| {
            it.partition.as_deref() == Some(partition)
                && it.ids.as_ref().is_some_and(|(first, last)| first == id || last == id)
        };
        let covers = |it: &Diagnosis| offset.is_some_and(|offset| it.covers(partition, offset));
        let (name, id) = (partition.to_owned(), Some(id.to_owned()));
        let record =
            |offset| Record { partition: name.clone(), offset, value: None, id: id.clone() };
        Some(Subject {
            diagnoses: self.matching(|it| is_named(it) || covers(it)),
            record: offset.map(record),
            partition: Some(name),
            application_id: id,
            ..Subject::default()
        })
    }

    fn of_value(&self, partition: &str, value: i64) -> Option<Subject> {
        let (offset, _) = records(self.history, partition).find(|(_, other)| *other == value)?;
        Some(self.of_record(partition, offset, Some(value)))
    }

    fn of_offset(&self, partition: &str, offset: i64) -> Subject {
        let input = id_at(self.history, partition, offset);
        if let Some(subject) = input.and_then(|id| self.of_application_id(id)) {
            return subject;
        }
        let record = records(self.history, partition).find(|(other, _)| *other == offset);
        self.of_record(partition, offset, record.map(|(_, value)| value))
    }

    fn of_record(&self, partition: &str, offset: i64, value: Option<i64>) -> Subject {
        let id = value.map(|value| self.history.source.id(value).into_owned());
        Subject {
            diagnoses: self.matching(|it| it.covers(partition, offset)),
            partition: Some(partition.to_owned()),
            record: Some(Record { partition: partition.to_owned(), offset, value, id }),
            ..Subject::default()
        }
    }

    fn matching(&self, predicate: impl Fn(&Diagnosis) -> bool) -> Vec<Diagnosis> {
        self.diagnoses.iter().filter(|it| predicate(it)).cloned().collect()
    }
}

/// Returns the (offset, value) pairs of a partition's acknowledgements, then those of its reads.
fn records<'a>(
    history: &'a History,
    partition: &str,
) -> impl Iterator<Item = (i64, i64)> + use<'a> {
    log(history, partition).into_iter().flat_map(|log| {
        let sent = log.sends.iter().filter_map(|sent: &Sent| Some((sent.offset()?, sent.value)));
        sent.chain(log.records.iter().copied())
    })
}

/// Returns the last record at a reused `offset` that was sent before the event at `index`.
fn value_by(history: &History, partition: &str, offset: i64, index: u64) -> Option<i64> {
    let at_offset = records(history, partition).filter(|(other, _)| *other == offset);
    let values: BTreeSet<i64> = at_offset.map(|(_, value)| value).collect();
    let sends = log(history, partition).filter(|_| values.len() > 1)?.sends.iter();
    let sends = sends.filter(|it| values.contains(&it.value));
    let invoked = sends.map(|it| (u64::from(history.op(it.op).invoked), it.value));
    invoked.filter(|(invoked, _)| *invoked < index).max().map(|(_, value)| value)
}

/// Returns the highest offset that clients or samples saw, plus one.
fn observed_end(history: &History, partition: &str) -> Option<i64> {
    let sampled = probes_of(history, partition).into_iter().map(|probe| probe.state.log_end);
    let sampled = sampled.chain(samples(history, partition).map(|it| it.value.high_watermark));
    records(history, partition).map(|(offset, _)| offset.saturating_add(1)).chain(sampled).max()
}
