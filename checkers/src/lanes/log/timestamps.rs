//! Compares the timestamps in Produce and Fetch responses with each other, and with the topic's
//! `message.timestamp.type`.
//!
//! Only the first attempt of a batch counts. Kafka responds to a retry with a timestamp from its
//! producer state, even for `CreateTime`, and a retry may replace a copy that was lost.

use std::collections::BTreeMap;

use history::lane::{Batch, LogRead, Outcome, Write};

use crate::lanes::rules::broken::{Now, Subject};
use crate::lanes::rules::rule::Rule;

#[derive(Debug, Default)]
pub(crate) struct Timestamps {
    /// The highest record ID that was sent. IDs increase, so a batch above it is a first attempt.
    last_id: u32,
    /// By record ID, the `LogAppendTime` of its acknowledgement, and that event's index.
    acknowledged: BTreeMap<u32, (i64, u64)>,
}

const fn type_name(is_append_time: bool) -> &'static str {
    if is_append_time { "LogAppendTime" } else { "CreateTime" }
}

impl Timestamps {
    /// `is_append_time` is the topic's type, if it has only ever had one.
    pub(crate) fn produce(
        &mut self,
        batch: &Batch,
        write: &Write,
        is_append_time: Option<bool>,
        now: &mut Now,
    ) {
        let ids = || batch.records.iter().map(|it| it.id);
        let is_first = ids().all(|id| id > self.last_id);
        self.last_id = ids().fold(self.last_id, u32::max);
        if !is_first {
            return ids().for_each(|id| _ = self.acknowledged.remove(&id));
        }
        if !matches!(write.outcome, Outcome::Ok(_)) {
            return;
        }
        if let Some(ms) = write.append_time_ms {
            self.acknowledged.extend(ids().map(|id| (id, (ms, now.index))));
        }
        if let Some(expected) = is_append_time.filter(|it| *it != write.append_time_ms.is_some()) {
            let text = format!(
                "partition {} acknowledged a batch with {}, but its topic has {}",
                batch.partition,
                type_name(!expected),
                type_name(expected)
            );
            now.report(Rule::WrongTimestamp, None, text);
        }
    }

    pub(crate) fn read(&self, read: &LogRead, is_append_time: Option<bool>, now: &mut Now) {
        for record in &read.records {
            let (problem, earlier) = match self.acknowledged.get(&record.id) {
                _ if is_append_time == Some(!record.append_time) => {
                    (format!("{}, unlike its topic", type_name(record.append_time)), None)
                }
                Some(&(ms, index)) if record.append_time && record.time_ms != ms => (
                    format!("the time {}, but was acknowledged with {ms}", record.time_ms),
                    Some(index),
                ),
                _ => continue,
            };
            let (id, offset, partition) = (record.id, record.offset, read.partition);
            let text =
                format!("record {id} at offset {offset} of partition {partition} has {problem}");
            now.report_on(Subject::record(id, offset), Rule::WrongTimestamp, earlier, text);
        }
    }
}
