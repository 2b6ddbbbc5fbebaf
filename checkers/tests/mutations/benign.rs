//! Changes after which a correct cluster could still have produced the history.

use serde_json::json;

use crate::Mutate;
use crate::consumers::{final_offset, steps};
use crate::faults::{FAULTS, Placement, Site};
use crate::lanes::{fetch_with_older_high_watermark, lose_tail_in_power_loss};
use crate::records::UNSENT;
use crate::trace::{Trace, merge, observer, operation};

pub(crate) const MUTATIONS: &[(&str, Mutate)] = &[
    ("acknowledgement-lost", |trace| {
        let send = trace.pick(trace.acknowledged("send"))?;
        trace.complete_as(send.event, "info", "message-timed-out")
    }),
    ("acknowledgement-without-offset", |trace| {
        let send = trace.pick(trace.acknowledged("send"))?;
        trace.edit_value(send.event)[0][2] = json!([null, send.value]);
        Some(())
    }),
    ("acknowledgement-delayed", |trace| {
        let (send, end) = (trace.pick(trace.acknowledged("send"))?, trace.closing());
        trace.detach(send.event)?;
        let to = trace.pick(send.event + 1..=end)?;
        trace.shift(send.event, to);
        Some(())
    }),
    ("send-fails", |trace| unwritten_send(trace, "fail", "message-size-too-large")),
    ("send-times-out", |trace| unwritten_send(trace, "info", "message-timed-out")),
    ("transaction-commit-response-lost", |trace| {
        let txn = trace.pick(trace.completions("txn", "ok"))?;
        trace.complete_as(txn, "info", "operation-timed-out")
    }),
    ("offset-commit-response-lost", |trace| {
        trace.set_any("commit", |it| it["phase"] == "acknowledged", |_| json!({"phase": "unknown"}))
    }),
    // Before Kafka 4.0, a new coordinator also loads commits that are not yet replicated.
    ("indeterminate-commit-fetched-then-rolled-back", |trace| {
        let (fetch, key, offset) = final_offset(trace)?;
        let (group, offsets) = (trace.value(fetch)["group"].clone(), json!({key: offset + 1}));
        let commit =
            |phase| json!({"id": 9_999, "group": group, "phase": phase, "offsets": offsets});
        let at = trace.workload_end();
        let fetched = json!({"group": group, "asked_ns": trace.time(at - 1), "offsets": offsets});
        let [asked, unknown] = ["asked", "unknown"].map(|phase| observer("commit", commit(phase)));
        trace.insert_all(at, [asked, unknown, observer("committed", fetched)]);
        Some(())
    }),
    ("offset-fetches-not-recorded", |trace| {
        let end = trace.workload_end();
        trace.remove_all(
            &trace.all("committed").into_iter().filter(|it| *it < end).collect::<Vec<_>>(),
        )
    }),
    ("recorded-by-an-earlier-release", |trace| {
        ["consumer-group", "producer", "record-check"]
            .iter()
            .try_for_each(|f| trace.remove_all(&trace.all(f)))
    }),
    ("poll-split", |trace| {
        let [_, second] = steps(trace, false, |[a, b]| a.event == b.event)?;
        let (event, key) = (second.event, &second.key);
        let invocation = trace[trace.invocation(event)?].clone();
        trace.insert_all(event + 1, [invocation, trace[event].clone()]);
        trace.edit_polls(event..=event, key, |pairs| pairs.retain(|it| it.0 < second.offset));
        let rest = trace
            .polled_in(event + 2)
            .into_iter()
            .filter(|it| it.key == *key && it.offset >= second.offset);
        let rest: Vec<_> = rest.map(|record| record.pair()).collect();
        trace.edit_value(event + 2)[0][1] = json!({key: rest});
        Some(())
    }),
    ("consumer-stops-early", |trace| {
        let poll = trace.pick(trace.reads(..trace.workload_end()))?.event;
        let later =
            (poll + 1..trace.len()).filter(|it| trace[*it]["process"] == trace[poll]["process"]);
        trace.remove_all(&later.collect::<Vec<_>>())
    }),
    ("another-consumer-reads-a-prefix", |trace| {
        let (last, process) = (trace.survivor()?, trace.unused_process());
        let prefix = trace
            .final_reads()
            .into_iter()
            .filter(|it| it.key == last.key && it.offset <= last.offset);
        let polled = json!([["poll", {&last.key: prefix.map(|it| it.pair()).collect::<Vec<_>>()}]]);
        let mut assign = operation(process, "assign", json!([last.key]), json!([last.key]));
        for event in &mut assign {
            event["seek-to-beginning"] = json!(true);
        }
        let poll = operation(process, "poll", json!([["poll"]]), polled);
        trace.insert_all(trace.len(), assign.into_iter().chain(poll));
        Some(())
    }),
    ("samples-missed", |trace| {
        let samples = ["probe", "fetch", "follower-fetch", "lso"].map(|f| trace.all(f)).concat();
        let mut missed: Vec<usize> =
            samples.into_iter().filter(|_| trace.pick([false, true]) == Some(true)).collect();
        missed.sort_unstable();
        trace.remove_all(&missed)
    }),
    ("history-cut-off", |trace| {
        let end = trace.pick(1..trace.len())?;
        trace.truncate(end);
        Some(())
    }),
    ("custom-event", |trace| {
        let at = trace.pick(1..trace.len())?;
        trace.insert(at, observer("custom.note", json!({})));
        Some(())
    }),
    ("faults-skipped", |trace| add_faults(trace, Placement::Skipped, None)),
    ("faults-elsewhere", |trace| add_faults(trace, Placement::Elsewhere, None)),
    ("faults-without-consequences", |trace| {
        let after = trace.pick(1..trace.workload_end());
        add_faults(trace, Placement::Later, after)
    }),
    // These show that no placement is itself the anomaly that a test expects.
    ("faults-earlier", |trace| add_earlier_faults(trace, Placement::Earlier)),
    ("faults-before-kill", |trace| add_earlier_faults(trace, Placement::BeforeKill)),
    ("faults-throughout", |trace| add_faults(trace, Placement::Beside, None)),
    ("faults-on-one-broker", |trace| add_faults(trace, Placement::OneBroker, None)),
    ("lane-fetch-with-older-high-watermark", fetch_with_older_high_watermark),
    ("weaker-lane-loses-its-tail-in-power-loss-of-all-replicas", lose_tail_in_power_loss),
];

fn unwritten_send(trace: &mut Trace, kind: &str, error: &str) -> Option<()> {
    let other = trace.pick(trace.acknowledged("send"))?;
    let value = json!([["send", other.key, UNSENT]]);
    let mut events = operation(trace.unused_process(), "send", value.clone(), value);
    merge(&mut events[1], json!({"type": kind, "error": error}));
    trace.insert_all(other.event, events);
    Some(())
}

fn add_earlier_faults(trace: &mut Trace, placement: Placement) -> Option<()> {
    *trace = Placement::make_room(trace);
    add_faults(trace, placement, None)
}

fn add_faults(trace: &mut Trace, placement: Placement, after: Option<usize>) -> Option<()> {
    *trace = placement.insert(trace, &Site::new(trace, None, after), &FAULTS);
    FAULTS.first().map(drop)
}
