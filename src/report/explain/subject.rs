//! Selects the record or anomaly to explain.

use std::convert::Infallible;
use std::ops::RangeInclusive;
use std::str::FromStr;

use checkers::{Example, FaultWindow, Validity, Verdict};
use history::{History, Sent};
use serde::Serialize;

use super::partition_events::time_of;
use super::record::Record;
use crate::report::anomaly_order::rank;
use crate::report::offset_events::log;

/// The user's selection on the command line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum What {
    /// `orders-0@123`.
    Offset(String, i64),
    /// `orders-0:17`.
    Value(String, i64),
    /// The first example of an anomaly.
    Anomaly(String),
}

impl FromStr for What {
    type Err = Infallible;

    fn from_str(text: &str) -> Result<Self, Infallible> {
        let text = text.trim();
        let pair = |separator: char| {
            let (key, number) = text.rsplit_once(separator)?;
            Some((key.to_owned(), number.parse().ok()?))
        };
        Ok(match (pair('@'), pair(':')) {
            (Some((key, offset)), _) => Self::Offset(key, offset),
            (None, Some((key, value))) => Self::Value(key, value),
            (None, None) => Self::Anomaly(text.to_owned()),
        })
    }
}

/// A record or anomaly example to explain.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Subject {
    /// Name of the anomaly.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) anomaly: Option<String>,
    /// Text of the anomaly example.
    pub(crate) text: String,
    /// The affected partition.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) key: Option<String>,
    /// History indices of the supporting events.
    #[serde(skip)]
    pub(crate) cited: Vec<u64>,
    /// Time range of the timeline. Set only if `record` is `None`.
    #[serde(skip)]
    pub(crate) time: Option<RangeInclusive<u64>>,
    /// The affected record.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) record: Option<Record>,
}

/// Resolves `what` to subjects. Defaults to the first example of each violation.
///
/// # Errors
/// Fails if the partition, record or anomaly is not in this run.
pub(crate) fn subjects(
    history: &History,
    verdict: &Verdict,
    what: Option<&What>,
) -> Result<Vec<Subject>, String> {
    let record = |key: &str, offset: i64, value: Option<i64>| {
        let key = key.to_owned();
        vec![Subject { record: Some(Record { key, offset, value }), ..Subject::default() }]
    };
    let faults = &verdict.stats.fault_windows;
    match what {
        Some(What::Offset(key, offset)) => {
            known(history, key)?;
            let end = end(history, key);
            if *offset >= end {
                return Err(format!(
                    "nobody saw an offset {offset} of {key}: its log ended at {end}"
                ));
            }
            Ok(record(key, *offset, value_at(history, key, *offset)))
        }
        Some(What::Value(key, value)) => {
            known(history, key)?;
            let offset = offset_of(history, key, *value).ok_or_else(|| {
                format!("nobody says at which offset of {key} the value {value} stood")
            })?;
            Ok(record(key, offset, Some(*value)))
        }
        Some(What::Anomaly(name)) => {
            let found =
                verdict.anomalies.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
            let found = found.and_then(|(name, found)| Some((name, found.examples.first()?)));
            let names: Vec<&str> = verdict.anomalies.keys().map(String::as_str).collect();
            let (name, found) = found.ok_or_else(|| match names.as_slice() {
                [] => format!("there is no `{name}`: nothing was found in this run"),
                names => format!("there is no `{name}` in this run; there is {}", names.join(", ")),
            })?;
            Ok(vec![of_example(history, faults, name, found)])
        }
        None => {
            let mut broken: Vec<_> = verdict
                .anomalies
                .iter()
                .filter(|(_, found)| found.valid == Validity::False)
                .collect();
            broken.sort_by_key(|(name, found)| rank(name, found));
            let examples = broken
                .into_iter()
                .filter_map(|(name, found)| Some((name, found.examples.first()?)));
            Ok(examples.map(|(name, example)| of_example(history, faults, name, example)).collect())
        }
    }
}

/// Returns the highest observed offset of partition `key` plus one.
fn end(history: &History, key: &str) -> i64 {
    let log = log(history, key);
    let sent = log.into_iter().flat_map(|log| &log.sends).filter_map(Sent::offset);
    let read = log.into_iter().flat_map(|log| &log.records).map(|(offset, _)| *offset);
    let probed = history.probed.find(key);
    let looks = history.probes.iter().filter(|look| Some(look.key) == probed);
    let ends = looks.map(|look| look.state.log_end);
    sent.chain(read).map(|offset| offset + 1).chain(ends).max().unwrap_or(0)
}

fn known(history: &History, key: &str) -> Result<(), String> {
    if history.names.find(key).is_some() || history.probed.find(key).is_some() {
        return Ok(());
    }
    Err(format!("the history knows no partition {key}"))
}

fn of_example(history: &History, faults: &[FaultWindow], name: &str, example: &Example) -> Subject {
    let record = example.key.as_ref().and_then(|key| {
        // The relevant value is last in examples that compare values, and first in examples of
        // loss.
        let values = example.values.iter().copied();
        let placed =
            values.clone().find_map(|value| Some((offset_of(history, key, value)?, Some(value))));
        let first =
            example.offsets.first().map(|offset| (*offset, value_at(history, key, *offset)));
        let (offset, value) = placed.or(first)?;
        Some(Record { key: key.clone(), offset, value })
    });
    // A record's timeline has all of its events, so it needs no time range.
    let time = if record.is_none() { time_of(history, example, faults) } else { None };
    Subject {
        anomaly: Some(name.to_owned()),
        text: example.text.clone(),
        key: example.key.clone().filter(|key| !key.is_empty()),
        cited: example.ops.clone(),
        time,
        record,
    }
}

fn offset_of(history: &History, key: &str, value: i64) -> Option<i64> {
    let log = log(history, key)?;
    let sent = log.sends.iter().filter(|sent| sent.value == value).find_map(Sent::offset);
    sent.or_else(|| log.records.iter().find(|(_, read)| *read == value).map(|(offset, _)| *offset))
}

fn value_at(history: &History, key: &str, offset: i64) -> Option<i64> {
    let log = log(history, key)?;
    let sent = log.sends.iter().find(|sent| sent.offset() == Some(offset)).map(|sent| sent.value);
    sent.or_else(|| log.records.iter().find(|(at, _)| *at == offset).map(|(_, value)| *value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selector_parses_as_offset_value_or_anomaly() {
        let what = |text: &str| text.parse::<What>().unwrap();
        assert_eq!(what("orders-0@12"), What::Offset("orders-0".into(), 12));
        assert_eq!(what(" a-b-1:7 "), What::Value("a-b-1".into(), 7));
        assert_eq!(what("Lost-Write"), What::Anomaly("Lost-Write".into()));
    }
}
