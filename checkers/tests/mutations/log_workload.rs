//! Violations in the reads and writes of the log workload.

use serde_json::{Value as Json, json};

use crate::Expected::{Invalid, Unknown};
use crate::Violation;
use crate::records::UNSENT;
use crate::trace::{Trace, int, list, observer};

const COMPACTED: &str = "highwater-compacted";
const LEDGER: &str = "highwater-ledger";

pub(crate) const VIOLATIONS: &[Violation] = &[
    ("log-record-lost", Invalid("lost-write"), |trace| {
        edit_read(trace, |records, at| drop(records.remove(at)))
    }),
    ("log-value-changed", Invalid("wrong-lookup"), |trace| {
        edit_read(trace, |records, at| records[at]["value"] = json!(UNSENT))
    }),
    ("log-timestamp-changed", Invalid("wrong-lookup"), |trace| {
        edit_read(trace, |records, at| records[at]["time_ms"] = json!(0))
    }),
    ("log-read-repeats-offset", Invalid("int-nonmonotonic-poll"), |trace| {
        edit_read(trace, |records, at| records.insert(at, records[at].clone()))
    }),
    ("log-read-out-of-order", Invalid("int-nonmonotonic-poll"), |trace| {
        edit_read(trace, |records, at| records.swap(at - 1, at))
    }),
    ("log-record-appended-again", Invalid("duplicate"), |trace| {
        edit_read(trace, |records, at| records.push(at_unused_offset(&records[at])))
    }),
    ("log-value-never-sent", Invalid("no-writer"), |trace| {
        edit_read(trace, |records, at| {
            records.push(json!({"offset": 10_000, "value": -1, "time_ms": records[at]["time_ms"]}));
        })
    }),
    ("log-record-in-another-partition", Invalid("misplaced-record"), |trace| {
        let write = trace
            .any("extra", |it| it["partition"] == "highwater-expiring-0" && is_first_attempt(it))?;
        let record = at_unused_offset(&trace.value(write)["records"][0]);
        edit_read(trace, |records, _| records.push(record))
    }),
    ("log-offset-reused", Invalid("inconsistent-offsets"), |trace| {
        let write = later_write(trace)?;
        trace.edit_value(write)["records"][0]["offset"] = json!(0);
        Some(())
    }),
    ("log-never-read-back", Unknown("no final read returned"), |trace| {
        trace.remove_all(
            &trace.find("extra", |it| it["from"] == "beginning" && is_of(it, COMPACTED)),
        )
    }),
    ("latest-offset-too-low", Invalid("wrong-lookup"), |trace| {
        after_write(trace, |offset| json!({"did": "end", "end": offset}))
    }),
    ("acknowledged-offset-out-of-range", Invalid("wrong-lookup"), |trace| {
        after_write(trace, |offset| json!({"did": "out-of-range", "offset": offset + 1}))
    }),
    ("lookup-by-offset-skips", Invalid("wrong-lookup"), |trace| {
        look_up(trace, |records, at| (json!({"offset": records[at - 1]["offset"]}), at))
    }),
    ("lookup-by-offset-returns-lower-offset", Invalid("wrong-lookup"), |trace| {
        look_up(trace, |records, at| (json!({"offset": records[at]["offset"]}), at - 1))
    }),
    ("lookup-by-time-skips", Invalid("wrong-lookup"), |trace| {
        look_up(trace, |_, at| (json!({"time": 0}), at))
    }),
    ("lookup-by-time-returns-older-record", Invalid("wrong-lookup"), |trace| {
        look_up(trace, |records, at| (json!({"time": int(&records[at]["time_ms"]) + 1}), at))
    }),
    ("log-start-too-high", Invalid("wrong-deletion"), |trace| {
        let read = full_read(trace, LEDGER)?;
        trace.set(read, json!({"log_start": trace.value(read)["high_watermark"]}));
        Some(())
    }),
    ("record-expires-early", Invalid("wrong-deletion"), |trace| {
        let write = trace.any("extra", |it| it["expires_ns"].is_i64())?;
        trace.set(write, json!({"expires_ns": trace.time(write) + 60_000_000_000}));
        let end = int(&list(&trace.value(write)["records"]).last()?["offset"]) + 1;
        let read = json!({"did": "read", "from": {"offset": end}, "log_start": end, "high_watermark": end, "records": []});
        follow(trace, write, read);
        Some(())
    }),
    ("latest-value-of-key-compacted", Invalid("wrong-compaction"), |trace| {
        let read = full_read(trace, COMPACTED)?;
        let all = list(&trace.value(read)["records"]).to_vec();
        let is_latest =
            |it: &&Json| all.iter().rfind(|other| other["key"] == it["key"]) == Some(it);
        let latest = trace.pick(all.iter().filter(is_latest).filter(|it| it["value"].is_i64()))?;
        trace.edit_value(read)["records"].as_array_mut()?.retain(|record| record != latest);
        Some(())
    }),
];

fn is_first_attempt(value: &Json) -> bool {
    value["did"] == "wrote" && value["resent"] != true
}

fn is_of(value: &Json, topic: &str) -> bool {
    value["partition"].as_str().is_some_and(|partition| partition.starts_with(topic))
}

fn at_unused_offset(record: &Json) -> Json {
    json!({"offset": 10_000, "value": record["value"], "time_ms": record["time_ms"]})
}

fn full_read(trace: &mut Trace, topic: &str) -> Option<usize> {
    trace.any("extra", |it| {
        it["from"] == "beginning" && is_of(it, topic) && it["records"][2].is_object()
    })
}

/// Picks a full read of the ledger, and a position in its second half, which is never deleted.
fn position(trace: &mut Trace) -> Option<(usize, usize)> {
    let read = full_read(trace, LEDGER)?;
    let count = list(&trace.value(read)["records"]).len();
    Some((read, trace.pick(count / 2 + 1..count)?))
}

fn edit_read(trace: &mut Trace, change: impl FnOnce(&mut Vec<Json>, usize)) -> Option<()> {
    let (read, at) = position(trace)?;
    change(trace.edit_value(read)["records"].as_array_mut()?, at);
    Some(())
}

/// Inserts a request for the partition of `event` just after it.
fn follow(trace: &mut Trace, event: usize, mut value: Json) {
    value["partition"] = trace.value(event)["partition"].clone();
    trace.insert(event + 1, observer("extra", value));
    trace.set(event + 1, json!({"asked_ns": trace.time(event + 1)}));
}

/// Adds a lookup after a full read. `choose` returns its target and the position of its result.
fn look_up(trace: &mut Trace, choose: impl FnOnce(&[Json], usize) -> (Json, usize)) -> Option<()> {
    let (read, at) = position(trace)?;
    let mut value = trace.value(read).clone();
    let (from, result) = choose(list(&value["records"]), at);
    (value["from"], value["records"]) = (from, json!([value["records"][result]]));
    follow(trace, read, value);
    Some(())
}

/// Picks a write to the ledger that is not its partition's first.
fn later_write(trace: &mut Trace) -> Option<usize> {
    trace.any("extra", |it| {
        it["did"] == "wrote" && is_of(it, LEDGER) && it["records"][0]["offset"] != 0
    })
}

/// Adds a response after a write, given the offset of its first record.
fn after_write(trace: &mut Trace, response: impl FnOnce(i64) -> Json) -> Option<()> {
    let write = later_write(trace)?;
    follow(trace, write, response(int(&trace.value(write)["records"][0]["offset"])));
    Some(())
}
