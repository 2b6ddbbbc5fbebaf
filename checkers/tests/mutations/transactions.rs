//! Violations of the transactional guarantees.

use serde_json::{Value as Json, json};

use crate::Expected::{Invalid, Unknown};
use crate::Violation;
use crate::consumers::{edit, skip, steps};
use crate::records::UNSENT;
use crate::trace::{Record, Trace, int, list, observer};

const TIMEOUT: &str = "operation-timed-out";

pub(crate) const VIOLATIONS: &[Violation] = &[
    ("aborted-transaction-visible", Invalid("G1a"), |trace| {
        let txn = trace.pick(trace.survivors("txn"))?.event;
        abort(trace, txn)
    }),
    ("aborted-record-in-final-read", Invalid("G1a"), |trace| {
        let aborted =
            trace.completions("txn", "fail").into_iter().flat_map(|txn| trace.sent_in(txn));
        let record = trace.pick(aborted.collect::<Vec<_>>())?;
        let next = trace
            .final_reads()
            .into_iter()
            .find(|it| it.key == record.key && it.offset > record.offset)?;
        edit(trace, &next, |pairs, at| pairs.insert(at, record.pair()))
    }),
    ("committed-transaction-invisible", Invalid("lost-write"), |trace| {
        let txn = trace.pick(trace.survivors("txn"))?.event;
        hide(trace, txn);
        Some(())
    }),
    ("indeterminate-transaction-partly-visible", Invalid("torn-txn"), |trace| {
        let record =
            trace.pick_if(trace.survivors("txn"), |trace, it| trace.sent_in(it.event).len() > 1)?;
        trace.hide(.., &record);
        trace.complete_as(record.event, "info", TIMEOUT)
    }),
    ("transactional-record-appended-again", Invalid("duplicate"), |trace| {
        let record = trace.pick(trace.survivors("txn"))?;
        trace.append(&record.key, record.value)
    }),
    ("read-before-commit-request", Invalid("read-beyond-lso"), |trace| {
        let record = trace.pick(trace.survivors("txn"))?;
        let read = trace.reads(..).into_iter().find(|read| read.is(&record))?;
        let request = end_request(trace, record.event)?;
        trace.detach(record.event)?;
        let to = read.event.max(record.event) + 1;
        trace.shift(record.event, to);
        trace.shift(request, to - 1);
        Some(())
    }),
    ("fenced-producer-commits", Invalid("zombie-write"), |trace| {
        let txn = trace.pick(trace.survivors("txn"))?.event;
        let request = end_request(trace, txn)?;
        let init = trace
            .find("txn-init", |it| it["producer"] == trace.value(request)["producer"])
            .pop()?;
        let id = &trace.value(init)["transactional_id"];
        let value = json!({"producer": 9_999, "transactional_id": id, "requested_ns": trace.time(request - 1)});
        trace.insert(request, observer("txn-init", value));
        Some(())
    }),
    ("lso-above-high-watermark", Invalid("lso-violation"), |trace| {
        trace.set_any("lso", |_| true, |it| json!({"last_stable": int(&it["high_watermark"]) + 1}))
    }),
    ("lso-decreases", Invalid("lso-regression"), |trace| lower_lso(trace, 0)),
    ("lso-decreases-across-an-election", Invalid("lso-regression"), |trace| lower_lso(trace, 1)),
    ("transaction-hangs", Invalid("hanging-txn"), |trace| {
        trace.set_any("lso-wait", |_| true, |it| {
            json!({"last_stable": int(&it["target"]) - 1, "expiry": "elapsed", "waited_ms": it["budget_ms"]})
        })
    }),
    ("closing-transaction-fails", Invalid("unavailable"), |trace| {
        trace.set_any("txn-closing", |_| true, |_| json!({"error": TIMEOUT, "expiry": "elapsed"}))
    }),
    ("closing-transaction-not-attempted", Unknown("did not attempt"), |trace| {
        let closing = trace.any("txn-closing", |_| true)?;
        trace.remove_all(&[closing])
    }),
    ("uncommitted-read-skips", Invalid("int-poll-skip"), |trace| skip(trace, true, true)),
    ("uncommitted-read-returns-record-twice", Invalid("duplicate"), |trace| {
        let [record, _] = marker_gap(trace)?;
        edit(trace, &record, |pairs, at| pairs.insert(at + 1, (record.offset + 1, record.value)))
    }),
    ("uncommitted-read-returns-unsent-value", Invalid("no-writer"), |trace| {
        let [record, _] = marker_gap(trace)?;
        edit(trace, &record, |pairs, at| pairs.insert(at + 1, (record.offset + 1, UNSENT)))
    }),
    ("uncommitted-read-returns-other-value", Invalid("inconsistent-offsets"), |trace| {
        let [first, second] = steps(trace, true, |_| true)?;
        edit(trace, &second, |pairs, at| pairs[at].1 = first.value)
    }),
    ("offsets-without-records", Invalid("torn-txn"), |trace| {
        let (txn, ..) = last_offsets(trace)?;
        hide(trace, txn);
        trace.complete_as(txn, "info", TIMEOUT)
    }),
    ("records-without-offsets", Invalid("offset-commit-lost"), |trace| {
        let (txn, fetch, key) = last_offsets(trace)?;
        trace.edit_value(fetch)["offsets"][key] = Json::Null;
        trace.complete_as(txn, "info", TIMEOUT)
    }),
    ("offsets-of-aborted-transaction", Invalid("offset-commit-ahead"), |trace| {
        let (txn, ..) = last_offsets(trace)?;
        hide(trace, txn);
        abort(trace, txn)
    }),
    ("input-processed-twice", Invalid("duplicate-output"), |trace| {
        let first = with_outputs(trace, None)?;
        let second = with_outputs(trace, Some(first))?;
        let input = trace.value(first)["outputs"][0].clone();
        let derived = &mut trace.edit_value(second)["outputs"][0];
        derived["input"] = input["input"].clone();
        derived["input_offset"] = input["input_offset"].clone();
        Some(())
    }),
    ("input-without-output", Invalid("missing-output"), |trace| {
        let offsets = with_outputs(trace, None)?;
        trace.edit_value(offsets)["outputs"].as_array_mut()?.pop().map(drop)
    }),
];

/// Returns the last event named `f` of the transaction that completes at `txn`.
fn within(trace: &Trace, txn: usize, f: &str) -> Option<usize> {
    let is_its =
        |at: &usize| trace[*at]["f"] == f && trace.value(*at)["process"] == trace[txn]["process"];
    (trace.invocation(txn)?..txn).rfind(is_its)
}

fn end_request(trace: &Trace, txn: usize) -> Option<usize> {
    within(trace, txn, "txn-end")
}

fn abort(trace: &mut Trace, txn: usize) -> Option<()> {
    trace.set(end_request(trace, txn)?, json!({"commit": false}));
    trace.complete_as(txn, "fail", "aborted")
}

fn hide(trace: &mut Trace, txn: usize) {
    for record in trace.sent_in(txn) {
        trace.hide(.., &record);
    }
}

/// Picks two consecutive records of a `read_uncommitted` consumer with a marker between them.
fn marker_gap(trace: &mut Trace) -> Option<[Record; 2]> {
    steps(trace, true, |[a, b]| a.offset + 1 < b.offset)
}

fn lower_lso(trace: &mut Trace, new_epochs: i64) -> Option<()> {
    let earlier = |trace: &Trace, sample| {
        trace.previous(sample, &["partition"]).map(|it| int(&trace.value(it)["last_stable"]))
    };
    let sample = trace.pick_if(trace.all("lso"), |trace, it| earlier(trace, *it) > Some(0))?;
    let epoch = int(&trace.value(sample)["leader_epoch"]) + new_epochs;
    trace.set(sample, json!({"last_stable": earlier(trace, sample)? - 1, "leader_epoch": epoch}));
    Some(())
}

/// Picks a committed transaction from which a group's final offset comes. Returns its completion,
/// the final fetch and the partition.
fn last_offsets(trace: &mut Trace) -> Option<(usize, usize, String)> {
    let candidates = trace.completions("txn", "ok").into_iter().filter_map(|txn| {
        let commit = trace.value(within(trace, txn, "txn-offsets")?);
        let fetch = trace.find("committed", |it| it["group"] == commit["group"]).pop()?;
        let mut offsets = commit["offsets"].as_object()?.iter();
        let (key, _) =
            offsets.find(|(key, offset)| trace.value(fetch)["offsets"][key] == **offset)?;
        Some((txn, fetch, key.clone()))
    });
    trace.pick(candidates.collect::<Vec<_>>())
}

/// Picks the `txn-offsets` event of a committed transaction that has outputs.
fn with_outputs(trace: &mut Trace, except: Option<usize>) -> Option<usize> {
    let txns = trace.completions("txn", "ok").into_iter();
    let events = txns.filter_map(|txn| within(trace, txn, "txn-offsets")).collect();
    trace.pick_if(events, |trace, event| {
        Some(*event) != except && !list(&trace.value(*event)["outputs"]).is_empty()
    })
}
