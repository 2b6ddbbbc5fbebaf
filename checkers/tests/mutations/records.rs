//! Violations in what a partition's log contains.

use serde_json::{Value as Json, json};

use crate::Expected::{Invalid, Unknown};
use crate::Violation;
use crate::faults::Fault;
use crate::trace::{Record, Trace, observer};

/// A value that no workload sends.
pub(crate) const UNSENT: i64 = 777_777_777;

pub(crate) const VIOLATIONS: &[Violation] = &[
    ("record-never-returned", Invalid("lost-write"), |trace| {
        let record = trace.survivor()?;
        trace.hide(.., &record);
        Some(())
    }),
    ("hole-in-final-read", Invalid("lost-write"), |trace| {
        let record = trace.survivor()?;
        trace.hide(trace.closing().., &record);
        Some(())
    }),
    ("record-without-offset-lost", Invalid("lost-write"), |trace| {
        trace.retains_all()?;
        let record = trace.survivor()?;
        trace.edit_value(record.event)[0][2] = json!([null, record.value]);
        trace.hide(.., &record);
        Some(())
    }),
    ("indeterminate-record-read-then-lost", Invalid("read-uncommitted-hw"), |trace| {
        let read = trace.reads(..trace.workload_end());
        let record =
            trace.pick_if(trace.survivors("send"), |_, it| read.iter().any(|read| read.is(it)))?;
        trace.hide(trace.closing().., &record);
        trace.complete_as(record.event, "info", "message-timed-out")
    }),
    ("tail-truncated", Invalid("lost-write"), |trace| {
        let record = trace.survivor()?;
        end_final_read_at(trace, &record);
        trace.set_bounds(
            &record.key,
            &json!({"high_watermark": record.offset, "log_end": record.offset}),
        );
        Some(())
    }),
    ("head-deleted", Invalid("lost-write"), |trace| delete_head(trace).map(drop)),
    ("head-deleted-after-small-clock-skew", Invalid("lost-write"), |trace| {
        let key = delete_head(trace)?;
        skew_clocks(trace, &key, "retention")
    }),
    ("final-read-stops-early", Unknown("no final read returned"), |trace| {
        let record = trace.survivor()?;
        end_final_read_at(trace, &record);
        Some(())
    }),
    ("history-ends-before-final-reads", Unknown("no final read returned"), |trace| {
        trace.truncate(trace.closing());
        Some(())
    }),
    ("record-overwritten", Invalid("inconsistent-offsets"), |trace| {
        let (record, other) = two_survivors(trace)?;
        replace(trace, trace.closing(), &record, other.value);
        Some(())
    }),
    ("offset-acknowledged-twice", Invalid("inconsistent-offsets"), |trace| {
        let (record, other) = two_survivors(trace)?;
        trace.edit_value(other.event)[0][2][0] = json!(record.offset);
        Some(())
    }),
    ("acknowledged-at-unused-offset", Invalid("duplicate"), |trace| {
        let record = trace.survivor()?;
        trace.edit_value(record.event)[0][2][0] = json!(record.offset + 10_000);
        Some(())
    }),
    ("record-appended-again", Invalid("duplicate"), |trace| {
        let record = trace.survivor()?;
        trace.append(&record.key, record.value)
    }),
    ("record-appended-again-after-unrelated-epoch-bump", Invalid("duplicate"), |trace| {
        let record =
            trace.pick_if(trace.survivors("send"), |trace, it| it.event < trace.workload_end())?;
        let closing_write = trace.final_reads().into_iter().rfind(|it| it.key == record.key)?;
        for disk in trace.find("disk", |disk| disk["key"] == record.key) {
            trace.set(disk, json!({"renumbered": [closing_write.offset]}));
        }
        trace.append(&record.key, record.value)
    }),
    ("failed-send-read", Invalid("G1a"), |trace| {
        let record = trace.survivor()?;
        trace.complete_as(record.event, "fail", "message-size-too-large")
    }),
    ("value-never-sent", Invalid("no-writer"), |trace| {
        let record = trace.survivor()?;
        trace.append(&record.key, UNSENT)
    }),
    ("read-before-send", Invalid("read-before-send"), |trace| {
        let record = trace.survivor()?;
        let read = trace.reads(..).into_iter().find(|read| read.is(&record))?;
        let invocation = trace.detach(record.event)?;
        let to = read.event.max(record.event) + 1;
        trace.shift(record.event, to);
        trace.shift(invocation, to - 1);
        Some(())
    }),
    ("sequential-sends-swapped", Invalid("realtime-order"), |trace| {
        let (first, second) = two_survivors(trace)?;
        swap(trace, &first, &second);
        Some(())
    }),
    ("concurrent-sends-of-a-producer-swapped", Invalid("producer-reorder"), reorder_producer),
    ("wrong-value", Invalid("corrupt-record"), |trace| mismatch(trace, "value")),
    ("wrong-key", Invalid("corrupt-record"), |trace| mismatch(trace, "key")),
    ("wrong-headers", Invalid("corrupt-record"), |trace| mismatch(trace, "headers")),
    ("wrong-timestamp", Invalid("corrupt-record"), |trace| mismatch(trace, "timestamp")),
    ("undecodable-batch", Invalid("corrupt-record"), |trace| mismatch(trace, "batch")),
    ("unrecognized-record", Invalid("corrupt-record"), |trace| mismatch(trace, "unrecognized")),
    ("record-of-another-run", Invalid("foreign-record"), |trace| mismatch(trace, "other-run")),
    ("record-of-another-partition", Invalid("foreign-record"), |trace| {
        mismatch(trace, "other-partition")
    }),
    ("record-of-another-incarnation", Invalid("foreign-record"), |trace| {
        mismatch(trace, "other-incarnation")
    }),
    ("verification-never-finished", Unknown("verif"), |trace| {
        trace.remove_all(&trace.find("record-check", |value| value["phase"] == "finished"))
    }),
];

/// Picks two records of one partition, of which the second was sent after the first completed.
fn two_survivors(trace: &mut Trace) -> Option<(Record, Record)> {
    let all = trace.survivors("send");
    let later = |trace: &Trace, first: &Record| {
        let mut later = all.iter().filter(|it| it.key == first.key && it.offset > first.offset);
        later.find(|it| trace.invocation(it.event) > Some(first.event)).cloned()
    };
    let first = trace.pick_if(all.clone(), |trace, first| later(trace, first).is_some())?;
    later(trace, &first).map(|second| (first, second))
}

/// Makes the polls from the event `from` on return `value` instead of `record`.
pub(crate) fn replace(trace: &mut Trace, from: usize, record: &Record, value: i64) {
    trace.edit_polls(from.., &record.key, |pairs| {
        pairs.iter_mut().filter(|pair| **pair == record.pair()).for_each(|pair| pair.1 = value);
    });
}

/// Exchanges the offsets of two sends, in their acknowledgements and in every poll.
fn swap(trace: &mut Trace, first: &Record, second: &Record) {
    for (one, other) in [(first, second), (second, first)] {
        trace.edit_value(one.event)[0][2][0] = json!(other.offset);
        replace(trace, 0, one, other.value);
    }
}

/// Makes two sends of one producer concurrent, so that only the producer orders them.
fn reorder_producer(trace: &mut Trace) -> Option<()> {
    let producer = |trace: &Trace, send: &Record| {
        let mut events = trace.find("producer", |it| it["process"] == trace[send.event]["process"]);
        events.retain(|event| *event < send.event);
        events.pop().map(|event| trace.value(event).clone())
    };
    let all = trace.survivors("send");
    let next = |trace: &Trace, first: &Record| {
        let id = producer(trace, first)?["producer"].clone();
        let later = all.iter().filter(|it| it.key == first.key && it.offset > first.offset);
        later.take(3).find(|it| producer(trace, it).is_some_and(|it| it["producer"] == id)).cloned()
    };
    let first = trace.pick_if(all.clone(), |trace, first| next(trace, first).is_some())?;
    let second = next(trace, &first)?;
    let mut name = producer(trace, &second)?;
    swap(trace, &first, &second);
    let to = trace.invocation(first.event)? + 1;
    let invocation = trace.detach(second.event)?;
    name["process"] = trace[invocation]["process"].clone();
    trace.shift(invocation, to);
    trace.insert(to, observer("producer", name));
    Some(())
}

fn end_final_read_at(trace: &mut Trace, end: &Record) {
    trace.edit_polls(trace.closing().., &end.key, |pairs| pairs.retain(|it| it.0 < end.offset));
}

/// Raises the log start offset of a partition although retention does not permit it.
fn delete_head(trace: &mut Trace) -> Option<String> {
    trace.retains_all()?;
    let Record { key, offset, .. } = trace.survivor()?;
    trace.edit_polls(trace.closing().., &key, |pairs| pairs.retain(|it| it.0 > offset));
    trace.set_bounds(&key, &json!({"log_start": offset + 1}));
    Some(key)
}

/// Lowers the retention of records or of offsets to a day, and skews the clocks by seconds.
pub(crate) fn skew_clocks(trace: &mut Trace, key: &str, config: &str) -> Option<()> {
    const DAY_MS: u64 = 86_400_000;
    let day: Json = if config == "retention" { json!({"ms": DAY_MS}) } else { json!(DAY_MS) };
    trace.set_any("run-config", |_| true, |_| json!({config: day}))?;
    let fault = Fault::named("clock")?.aimed_at(key).with(&json!({"id": 999}));
    trace.insert_all(trace.workload_end(), fault.events);
    Some(())
}

/// Records that some reader found a `defect` in a record.
fn mismatch(trace: &mut Trace, defect: &str) -> Option<()> {
    let read = trace.pick(trace.reads(..))?;
    let reader =
        trace.pick(["consumer", "client-driver", "log-workload", "fetch-probe", "disk"])?;
    let at = json!({"partition": read.key, "offset": read.offset});
    let value = json!({
        "phase": "mismatch", "reader": reader, "at": at, "defect": defect,
        "expected": "`a`", "actual": "`b`",
    });
    trace.insert(read.event, observer("record-check", value));
    Some(())
}
