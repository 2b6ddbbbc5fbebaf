//! Violations in what consumers receive, and in their groups' offsets.

use serde_json::{Value as Json, json};

use crate::Expected::{Either, Invalid, Unknown};
use crate::Violation;
use crate::records::skew_clocks;
use crate::trace::{Pass, Record, Trace, int, list, observer};

pub(crate) const VIOLATIONS: &[Violation] = &[
    ("skip-between-polls", Invalid("poll-skip"), |trace| skip(trace, false, false)),
    ("skip-within-poll", Invalid("int-poll-skip"), |trace| skip(trace, false, true)),
    ("record-repeated-by-next-poll", Invalid("nonmonotonic-poll"), |trace| {
        let [first, second] = steps(trace, false, |[a, b]| a.event != b.event)?;
        edit(trace, &second, |pairs, at| pairs.insert(at, first.pair()))
    }),
    ("record-repeated-within-poll", Invalid("int-nonmonotonic-poll"), |trace| {
        let [record] = steps(trace, false, |_| true)?;
        edit(trace, &record, |pairs, at| pairs.insert(at, record.pair()))
    }),
    ("records-swapped-within-poll", Invalid("int-nonmonotonic-poll"), |trace| {
        let [first, _] = steps(trace, false, |[a, b]| a.event == b.event)?;
        edit(trace, &first, |pairs, at| pairs.swap(at, at + 1))
    }),
    ("record-returned-at-wrong-offset", Invalid("duplicate"), |trace| {
        let [record] = steps(trace, false, |_| true)?;
        edit(trace, &record, |pairs, at| pairs[at].0 += 10_000)
    }),
    ("head-skipped-after-seek", Invalid("poll-skip"), |trace| {
        skip_first(trace, |start| start["f"] == "assign" && start["seek-to-beginning"] == true)
    }),
    ("skip-after-assign", Invalid("poll-skip"), |trace| {
        skip_first(trace, |start| start["f"] == "assign" && start["seek-to-beginning"] != true)
    }),
    ("skip-after-rebalance", Invalid("poll-skip"), |trace| skip_first(trace, is_assignment)),
    ("rewind-after-rebalance", Invalid("nonmonotonic-poll"), rewind),
    ("garbage-in-poll", Invalid("corrupt-record"), |trace| {
        let Record { event, key, offset, .. } = last_poll(trace)?;
        fail_after(
            trace,
            event,
            &format!("bad-payload: {key} at offset {offset} is not an integer"),
        )
    }),
    ("out-of-range-inside-log", Either("false-out-of-range", "lost its position"), |trace| {
        trace.retains_all()?;
        // After a fault, a deposed leader may reject a position that no read has confirmed.
        let reads = trace.reads(..trace.closing());
        let read = trace.pick_if(reads.clone(), |trace, it| {
            has_read_every_partition(trace, &reads, it.event)
        })?;
        fail_after(trace, read.event, "offset-out-of-range")
    }),
    ("unclassified-poll-error", Unknown("never-seen-before"), |trace| {
        let Record { event, .. } = last_poll(trace)?;
        fail_after(trace, event, "never-seen-before")
    }),
    ("unclassified-send-error", Unknown("never-seen-before"), |trace| {
        let record = trace.survivor()?;
        trace.complete_as(record.event, "info", "never-seen-before")
    }),
    ("commit-rolled-back", Invalid("offset-commit-lost"), |trace| {
        set_final_offset(trace, |offset| json!(offset - 1)).map(drop)
    }),
    ("commit-deleted", Invalid("offset-commit-lost"), |trace| {
        set_final_offset(trace, |_| Json::Null).map(drop)
    }),
    ("commit-deleted-after-small-clock-skew", Invalid("offset-commit-lost"), |trace| {
        let key = set_final_offset(trace, |_| Json::Null)?;
        skew_clocks(trace, &key, "offsets_retention_ms")
    }),
    ("commit-invented", Invalid("offset-commit-ahead"), |trace| {
        set_final_offset(trace, |offset| json!(offset + 10_000)).map(drop)
    }),
    ("final-offsets-never-fetched", Unknown("was not read back"), |trace| {
        let (fetch, ..) = final_offset(trace)?;
        trace.remove_all(&trace.find("committed", |it| it["group"] == trace.value(fetch)["group"]))
    }),
    ("final-offsets-lack-a-partition", Unknown("was not read back"), |trace| {
        let (_, key, _) = final_offset(trace)?;
        for fetch in trace.all("committed") {
            trace.edit_value(fetch)["offsets"].as_object_mut()?.remove(&key);
        }
        Some(())
    }),
    ("final-offsets-unreadable", Invalid("unavailable"), |trace| {
        let (fetch, ..) = final_offset(trace)?;
        let value = json!({
            "group": trace.remove(fetch)["value"]["group"], "error": "not-coordinator",
            "budget_ms": 60_000, "waited_ms": 60_000, "expiry": "elapsed",
        });
        trace.insert(fetch, observer("committed-unread", value));
        Some(())
    }),
];

/// Picks `N` records that one consumer read consecutively.
pub(crate) fn steps<const N: usize>(
    trace: &mut Trace,
    is_uncommitted: bool,
    accepts: impl Fn(&[Record; N]) -> bool,
) -> Option<[Record; N]> {
    let passes = trace.passes();
    let passes = passes.iter().filter(|pass| pass.is_uncommitted == is_uncommitted);
    let windows = passes.flat_map(|pass| pass.records.windows(N));
    let windows = windows.filter_map(|window| <&[Record; N]>::try_from(window).ok());
    trace.pick(windows.filter(|window| accepts(window))).cloned()
}

/// Changes the poll that returned `record`, given the record's position in it.
pub(crate) fn edit(
    trace: &mut Trace,
    record: &Record,
    change: impl Fn(&mut Vec<(i64, i64)>, usize),
) -> Option<()> {
    let mut found = None;
    trace.edit_polls(record.event..=record.event, &record.key, |pairs| {
        found = pairs.iter().position(|pair| *pair == record.pair()).map(|at| change(pairs, at));
    });
    found
}

/// Omits a record that the final read returns.
pub(crate) fn skip(trace: &mut Trace, is_uncommitted: bool, within_poll: bool) -> Option<()> {
    let survivors = trace.final_reads();
    let [_, record, _] = steps(trace, is_uncommitted, |[a, b, c]| {
        (a.event == c.event) == within_poll && survivors.iter().any(|it| it.is(b))
    })?;
    edit(trace, &record, |pairs, at| drop(pairs.drain(at..=at)))
}

fn is_assignment(poll: &Json) -> bool {
    poll["rebalance-log"]
        .as_array()
        .and_then(|log| log.last())
        .is_some_and(|it| it["event"] == "assign")
        && poll["value"][0][1] == json!({})
}

/// Returns true if a commit before `record` was read has an offset in `offsets` of its partition.
fn was_committed(trace: &Trace, record: &Record, offsets: impl Fn(i64) -> bool) -> bool {
    let has = |value: &Json| value["offsets"][&record.key].as_i64().is_some_and(&offsets);
    ["commit", "txn-offsets"]
        .iter()
        .flat_map(|f| trace.find(f, has))
        .any(|event| event < record.event)
}

/// Omits the first record of a pass. The second must not be at a committed offset, where the
/// consumer might have started.
fn skip_first(trace: &mut Trace, begins: impl Fn(&Json) -> bool) -> Option<()> {
    let survivors = trace.final_reads();
    let pass = trace.pick_if(trace.passes(), |trace, Pass { start, records, .. }| {
        let [first, second, ..] = &records[..] else { return false };
        let is_second = |offset| first.offset < offset && offset <= second.offset;
        begins(&trace[*start])
            && trace.retains_all_at(second.event)
            && survivors.iter().any(|it| it.is(first))
            && (trace[*start]["seek-to-beginning"] == true
                || !was_committed(trace, second, is_second))
    })?;
    edit(trace, &pass.records[0], |pairs, at| drop(pairs.drain(at..=at)))
}

/// Makes a new member of a group start at the log start, although it fetched a committed offset.
fn rewind(trace: &mut Trace) -> Option<()> {
    trace.retains_all()?;
    let reads = trace.reads(..);
    let pass = trace.pick_if(trace.passes(), |trace, Pass { start, records, .. }| {
        let is_own = |read: &&Record| trace[read.event]["process"] == trace[*start]["process"];
        is_assignment(&trace[*start])
            && reads.iter().filter(is_own).all(|read| read.event > *start)
            && reads.iter().any(|it| it.key == records[0].key && it.offset < records[0].offset)
    })?;
    let first = &pass.records[0];
    let head = trace
        .final_reads()
        .into_iter()
        .filter(|it| it.key == first.key && it.offset < first.offset);
    let head: Vec<_> = head.map(|record| record.pair()).collect();
    edit(trace, first, |pairs, _| drop(pairs.splice(..0, head.clone())))
}

/// Picks the last record that some consumer of the workload received.
fn last_poll(trace: &mut Trace) -> Option<Record> {
    let mut reads = trace.reads(..trace.closing());
    reads.reverse();
    let mut processes = std::collections::BTreeSet::new();
    reads.retain(|read| processes.insert(int(&trace[read.event]["process"])));
    trace.pick_if(reads, |trace, read| trace[read.event].get("rebalance-log").is_none())
}

/// Returns true if, by the end of `poll`, its consumer has read from each partition of its only
/// assignment.
fn has_read_every_partition(trace: &Trace, reads: &[Record], poll: usize) -> bool {
    let is_own = |event: usize| event <= poll && trace[event]["process"] == trace[poll]["process"];
    let assigns: Vec<_> =
        trace.completions("assign", "ok").into_iter().filter(|it| is_own(*it)).collect();
    let [assign] = assigns[..] else { return false };
    list(trace.value(assign))
        .iter()
        .all(|key| reads.iter().any(|it| *key == it.key && is_own(it.event)))
}

/// Makes the next poll after `poll` its consumer's last, and ends it with `error`.
fn fail_after(trace: &mut Trace, poll: usize, error: &str) -> Option<()> {
    let process = trace[poll]["process"].clone();
    let later = (poll + 1..trace.len()).filter(|event| trace[*event]["process"] == process);
    trace.remove_all(&later.collect::<Vec<_>>());
    let invocation = trace[trace.invocation(poll)?].clone();
    let failure = json!({"process": process, "type": "info", "f": "poll", "value": [["poll"]], "error": error});
    trace.insert_all(poll + 1, [invocation, failure]);
    Some(())
}

/// Picks a final offset of a group, all of whose commits for that partition were acknowledged.
/// Returns the fetch, the partition and the offset.
pub(crate) fn final_offset(trace: &mut Trace) -> Option<(usize, String, i64)> {
    let fetches = trace.all("committed").into_iter();
    let offsets = fetches.filter(|it| trace.next(*it, &["group"]).is_none()).flat_map(|fetch| {
        let offsets = trace.value(fetch)["offsets"].as_object().into_iter().flatten();
        offsets.filter_map(move |(key, offset)| Some((fetch, key.clone(), offset.as_i64()?)))
    });
    trace.pick_if(offsets.collect(), |trace, (fetch, key, _)| {
        let count = |phase: &str| {
            let group = &trace.value(*fetch)["group"];
            let matches = |it: &Json| {
                it["group"] == *group && it["phase"] == phase && it["offsets"][key].is_i64()
            };
            trace.find("commit", matches).len()
        };
        count("asked") > 0 && count("asked") == count("acknowledged")
    })
}

fn set_final_offset(trace: &mut Trace, change: impl FnOnce(i64) -> Json) -> Option<String> {
    let (fetch, key, offset) = final_offset(trace)?;
    trace.edit_value(fetch)["offsets"][&key] = change(offset);
    Some(key)
}
