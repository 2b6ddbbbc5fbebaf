//! Compares the windowed verdict with the ordinary one, on histories of a simulated log.

use std::io::Cursor;

use history::Pair;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::{Windowing, check_in_windows};
use crate::verdict::{Validity, Verdict};

const KEY: &str = "t-0";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Incident {
    None,
    Outage,
    Rebalance,
    RetentionByAge,
    RetentionBySize,
    NoFinalRead,
    ForeignRecord,
    EarlyRecordLostLate,
    HeadLostLate,
    UnacknowledgedRecordLostLate,
    Truncation,
    LateDuplicate,
    LateFailedSend,
    ConsumerSkip,
    ConsumerRewind,
    OffsetBelowEarlierSend,
}

#[derive(Default)]
struct Model {
    lines: Vec<String>,
    log: Vec<Pair>,
    next_offset: i64,
    position: usize,
}

impl Model {
    fn event(&mut self, process: impl Into<Value>, kind: &str, f: &str, mut fields: Value) {
        fields["index"] = json!(self.lines.len());
        fields["time"] = json!(self.now_ns());
        (fields["process"], fields["type"], fields["f"]) = (process.into(), json!(kind), json!(f));
        self.lines.push(format!("{fields}\n"));
    }

    fn now_ns(&self) -> u64 {
        self.lines.len() as u64 * 100_000_000
    }

    fn observe(&mut self, f: &str, value: &Value) {
        self.event("observer", "info", f, json!({ "value": value }));
    }

    fn append(&mut self, value: i64) -> i64 {
        self.log.push((self.next_offset, value));
        self.next_offset += 1;
        self.next_offset - 1
    }

    fn send(&mut self, kind: &str, value: i64) {
        self.event(10 + value, kind, "send", json!({ "value": [["send", KEY, value]] }));
    }

    fn acknowledge(&mut self, offset: i64, value: i64) {
        self.event(10 + value, "ok", "send", json!({ "value": [["send", KEY, [offset, value]]] }));
    }

    fn poll(&mut self, process: i64, count: usize, rebalances: &Value) {
        let records: Vec<Pair> = self.log.iter().skip(self.position).take(count).copied().collect();
        self.position += records.len();
        self.event(process, "invoke", "poll", json!({ "value": [["poll"]] }));
        let fields = json!({ "value": [["poll", { KEY: records }]], "rebalance-log": rebalances });
        self.event(process, "ok", "poll", fields);
    }

    fn workload(&mut self, incident: Incident, sends: i64, rng: &mut ChaCha8Rng) {
        let rebalance = json!([{ "event": "assign", "keys": [KEY] }]);
        for kind in ["invoke", "ok"] {
            self.event(0, kind, "subscribe", json!({ "value": ["t"] }));
        }
        self.poll(0, 0, &rebalance);
        let at = rng.random_range(15..25);
        for value in 0..sends {
            self.send("invoke", value);
            if value == 4 || (incident == Incident::Outage && (10..30).contains(&value)) {
                self.send("fail", value);
                continue;
            }
            match incident {
                _ if value != at => {}
                Incident::Truncation => {
                    self.log.truncate(self.log.len() - 3);
                    self.next_offset -= 3;
                }
                Incident::Rebalance => {
                    self.poll(0, 1, &rebalance);
                    self.position = 2;
                }
                Incident::ConsumerSkip => self.position += 1,
                Incident::ConsumerRewind => self.position = 0,
                _ => {}
            }
            let mut offset = self.append(value);
            if incident == Incident::OffsetBelowEarlierSend && value >= at {
                // The consumer has stopped, so only the order of the sends reveals this.
                offset += i64::from(value == at) - i64::from(value == at + 1);
                *self.log.last_mut().unwrap() = (offset, value);
            } else if value == 9 || rng.random_bool(0.5) {
                self.poll(0, rng.random_range(1..8), &json!([]));
            }
            if value == 2 { self.send("info", value) } else { self.acknowledge(offset, value) }
        }
        self.log.sort_unstable();
    }

    fn tail(&mut self, incident: Incident, closing: i64) {
        let retention = match incident {
            Incident::RetentionByAge => json!({ "ms": 1000 }),
            Incident::RetentionBySize => json!({ "bytes": 1000 }),
            _ => json!({}),
        };
        self.observe("retention", &json!({ "topic": "t", "retention": retention }));
        match incident {
            Incident::EarlyRecordLostLate => drop(self.log.remove(5)),
            Incident::UnacknowledgedRecordLostLate => drop(self.log.remove(2)),
            Incident::HeadLostLate | Incident::RetentionByAge | Incident::RetentionBySize => {
                self.log.drain(..20);
            }
            Incident::ForeignRecord => drop(self.append(999)),
            Incident::LateDuplicate => drop(self.append(3)),
            Incident::LateFailedSend => drop(self.append(4)),
            _ => {}
        }
        self.send("invoke", closing);
        let offset = self.append(closing);
        self.acknowledge(offset, closing);
        self.observe("closing", &json!({}));
        let bounds = json!({
            "partition": KEY, "requested_ns": self.now_ns(), "leader": "n1", "leader_epoch": 0,
            "log_start": self.log[0].0, "high_watermark": offset + 1, "log_end": offset + 1,
        });
        self.observe("log-bounds", &bounds);
        for kind in ["invoke", "ok"] {
            self.event(1, kind, "assign", json!({ "value": [KEY], "seek-to-beginning": true }));
        }
        self.position = 0;
        while self.position < self.log.len() && incident != Incident::NoFinalRead {
            self.poll(1, 7, &json!([]));
        }
    }
}

/// Returns the ordinary verdict, the windowed one, and the size of the largest window.
fn verdicts(
    incident: Incident,
    sends: i64,
    seed: u64,
    window_bytes: u64,
) -> (Verdict, Verdict, usize) {
    let mut model = Model::default();
    model.observe("run-config", &json!({ "acks": "all", "max_record_bytes": 100 }));
    model.workload(incident, sends, &mut ChaCha8Rng::seed_from_u64(seed));
    let windowing = Windowing { tail_index: model.lines.len() as u64, window_bytes };
    model.tail(incident, sends);
    let (text, mut largest) = (model.lines.concat(), 0);
    let windowed = check_in_windows(Cursor::new(&text), windowing, |window| {
        largest = largest.max(window.text.len());
        Ok(())
    });
    (
        crate::judge(&history::History::read(text.as_bytes()).unwrap(), &crate::Options::default()),
        windowed.unwrap(),
        largest,
    )
}

#[test]
fn windows_give_same_result_and_ledger_as_whole_history() {
    let cases = [
        (Incident::None, None),
        (Incident::Outage, None),
        (Incident::Rebalance, None),
        (Incident::RetentionByAge, None),
        (Incident::RetentionBySize, None),
        (Incident::NoFinalRead, None),
        (Incident::ForeignRecord, Some("no-writer")),
        (Incident::EarlyRecordLostLate, Some("lost-write")),
        (Incident::HeadLostLate, Some("lost-write")),
        (Incident::UnacknowledgedRecordLostLate, Some("read-uncommitted-hw")),
        (Incident::Truncation, Some("lost-write")),
        (Incident::LateDuplicate, Some("duplicate")),
        (Incident::LateFailedSend, Some("G1a")),
        (Incident::ConsumerSkip, Some("poll-skip")),
        (Incident::ConsumerRewind, Some("nonmonotonic-poll")),
        (Incident::OffsetBelowEarlierSend, Some("realtime-order")),
    ];
    for (incident, anomaly) in cases {
        let expected = match anomaly {
            Some(_) => Validity::False,
            None if incident == Incident::NoFinalRead => Validity::Unknown,
            None => Validity::True,
        };
        for (seed, bytes) in (0..).zip([1, 400, 900, 1_700, 3_000, 5_000, u64::MAX]) {
            let (whole, windowed, _) = verdicts(incident, 40, seed, bytes);
            let case = format!("{incident:?} in {bytes} bytes: {:?}", windowed.anomalies);
            assert_eq!((whole.valid, windowed.valid), (expected, expected), "{case}");
            assert!(anomaly.is_none_or(|name| windowed.broken().any(|it| it == name)), "{case}");
            assert_eq!(windowed.ledger, whole.ledger, "{case}");
            assert_eq!(windowed.classes, whole.classes, "{case}");
            assert_eq!(windowed.stats.by_f["send"].latency, whole.stats.by_f["send"].latency);
            assert_eq!(windowed.stats.partition_availability, whole.stats.partition_availability);
        }
    }
}

#[test]
fn each_window_has_its_producers_and_each_altered_record_counts_once() {
    let mut model = Model::default();
    let altered = |model: &mut Model, offset: i64| {
        let mismatch = json!({
            "phase": "mismatch", "reader": "consumer", "at": { "partition": KEY, "offset": offset },
            "defect": "key", "expected": "null", "actual": "`k`",
        });
        model.observe("record-check", &mismatch);
    };
    model.observe("record-check", &json!({ "phase": "started" }));
    let producer = json!({
        "process": 10 + 30, "producer": 0, "idempotent": true, "max_in_flight": 1, "retries": true,
    });
    model.observe("producer", &producer);
    model.workload(Incident::None, 40, &mut ChaCha8Rng::seed_from_u64(0));
    altered(&mut model, 1);
    let windowing = Windowing { tail_index: model.lines.len() as u64, window_bytes: 900 };
    model.tail(Incident::None, 40);
    altered(&mut model, 2);
    model.observe("record-check", &json!({ "phase": "finished", "readers": {} }));
    let verdict = check_in_windows(Cursor::new(model.lines.concat()), windowing, |window| {
        let text = String::from_utf8_lossy(&window.text);
        assert!(text.contains(r#""phase":"started""#));
        assert_eq!(
            text.contains(r#""f":"producer""#),
            text.contains(r#""process":40,"type":"ok""#)
        );
        Ok(())
    });
    assert_eq!(verdict.unwrap().anomalies["corrupt-record"].count, 2);
}

#[test]
fn examples_cite_indices_of_whole_history() {
    let (whole, windowed, _) = verdicts(Incident::LateDuplicate, 40, 0, 3_000);
    assert_eq!(windowed.anomalies["duplicate"], whole.anomalies["duplicate"]);
}

#[test]
fn window_size_does_not_depend_on_history_length() {
    let [short, long] = [200, 2_000].map(|sends| verdicts(Incident::None, sends, 0, 10_000).2);
    assert!(long < short * 5 / 4, "{short} and {long} bytes");
}

/// Returns every copy of `value` in which one number differs, or one record is missing, repeated
/// or out of order.
fn variants(value: &Value) -> Vec<Value> {
    let mut all = Vec::new();
    let mut push = |edit: &dyn Fn(&mut Value)| {
        let mut copy = value.clone();
        edit(&mut copy);
        all.push(copy);
    };
    match value {
        Value::Number(number) => {
            for delta in [-1, 1, 100] {
                push(&|copy| *copy = json!(number.as_i64().unwrap() + delta));
            }
        }
        Value::Object(fields) => {
            for (name, field) in fields {
                for variant in variants(field) {
                    push(&|copy| copy[name] = variant.clone());
                }
            }
        }
        Value::Array(items) => {
            for (at, item) in items.iter().enumerate() {
                for variant in variants(item) {
                    push(&|copy| copy[at] = variant.clone());
                }
                if item[0].is_number() {
                    push(&|copy| drop(copy.as_array_mut().unwrap().remove(at)));
                    push(&|copy| copy.as_array_mut().unwrap().insert(at, item.clone()));
                    push(&|copy| copy.as_array_mut().unwrap().swap(at, (at + 1) % items.len()));
                }
            }
        }
        _ => {}
    }
    all
}

/// Returns the mutants of the completion or observation at `at`. Each is a list of events that
/// replace those with the same index.
fn mutants(events: &[Value], at: usize) -> Vec<Vec<Value>> {
    let with = |at: usize, fields: Value| {
        let mut event = events[at].clone();
        event.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        event
    };
    let remove = |at| with(at, json!({ "process": "observer", "type": "info", "f": "custom.x" }));
    let values = variants(&events[at]["value"]).into_iter();
    let mut all: Vec<_> = values.map(|value| vec![with(at, json!({ "value": value }))]).collect();
    let is_invocation =
        |it: &Value| it["process"] == events[at]["process"] && it["type"] == "invoke";
    let Some(invoked) = events[..at].iter().rposition(is_invocation) else {
        all.push(vec![remove(at)]);
        return all;
    };
    all.extend([vec![remove(invoked), remove(at)], vec![remove(at)]]);
    for error in ["timed-out", "bad-message", "offset-out-of-range", "from-a-later-release"] {
        let value = &events[invoked]["value"];
        let failure =
            |kind| vec![with(at, json!({ "type": kind, "error": error, "value": value }))];
        all.extend(["fail", "info"].map(failure));
    }
    all
}

#[test]
fn windowed_and_whole_verdicts_agree_on_every_mutant() {
    let mut model = Model::default();
    model.observe("run-config", &json!({ "acks": "all" }));
    model.workload(Incident::None, 13, &mut ChaCha8Rng::seed_from_u64(0));
    let tail_index = model.lines.len() as u64;
    model.tail(Incident::None, 13);
    model.poll(1, 0, &json!([]));
    let events: Vec<Value> = model.lines.iter().map(|line| line.parse().unwrap()).collect();
    let positions = (1..events.len()).filter(|at| events[*at]["type"] != "invoke");
    let (mut invalid, mut disagreements) = (0, Vec::new());
    let sizes = [700, 1_500, 2_500].into_iter().cycle();
    for (mutant, window_bytes) in positions.flat_map(|at| mutants(&events, at)).zip(sizes) {
        let mut lines = model.lines.clone();
        for event in &mutant {
            lines[usize::try_from(event["index"].as_u64().unwrap()).unwrap()] =
                format!("{event}\n");
        }
        let text = lines.concat();
        // Some mutants are malformed.
        let Ok(whole) = history::History::read(text.as_bytes())
            .map(|it| crate::judge(&it, &crate::Options::default()))
        else {
            continue;
        };
        invalid += usize::from(whole.valid == Validity::False);
        let windowing = Windowing { tail_index, window_bytes };
        let windowed = check_in_windows(Cursor::new(&text), windowing, |_| Ok(())).unwrap();
        if windowed.valid != whole.valid {
            let [whole, windowed] = [&whole, &windowed].map(Verdict::headline);
            let mutant = json!(mutant);
            disagreements.push(format!("{whole}; in {window_bytes} bytes {windowed}: {mutant}"));
        }
    }
    assert!(disagreements.is_empty(), "{}", disagreements.join("\n"));
    assert!(invalid > 200, "only {invalid} mutants are invalid");
}

#[test]
fn every_window_of_a_watch_has_its_header_and_the_events_that_it_requires() {
    let mut model = Model::default();
    model.observe("header", &json!({ "format": 2, "kind": "watch" }));
    model.observe("system", &json!({ "name": "a", "version": "1", "capabilities": [] }));
    model.observe("run-config", &json!({ "format": 2, "acks": "all" }));
    model.observe("promise", &json!({ "topics": {} }));
    model.observe("record-check", &json!({ "phase": "started" }));
    model.workload(Incident::None, 10, &mut ChaCha8Rng::seed_from_u64(0));
    let windowing = Windowing { tail_index: model.lines.len() as u64, window_bytes: 1 };
    model.tail(Incident::None, 10);
    let verdict = check_in_windows(Cursor::new(model.lines.concat()), windowing, |window| {
        assert!(window.history.has_header);
        Ok(())
    });
    let ledger = verdict.unwrap().ledger.unwrap();
    assert!(ledger.acknowledged > 0 && ledger.read_back == ledger.acknowledged, "{ledger:?}");
}
