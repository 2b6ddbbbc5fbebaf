//! A model of one partition that generates a history and tracks which records it actually lost.

use std::collections::BTreeSet;

use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value as Json, json};

const PARTITION: &str = "t-0";
/// Time between two events.
const TICK_MS: usize = 1_000;
const LIVE_CONSUMER: usize = 0;

/// A generated history, with the line indices at which the model lost records.
#[derive(Default)]
pub(crate) struct Case {
    pub(crate) lines: Vec<String>,
    pub(crate) acknowledged_at: Vec<usize>,
    /// One entry for each acknowledged record that was lost.
    pub(crate) lost_at: Vec<usize>,
    /// One entry for each time that the log dropped records other than by retention or
    /// `DeleteRecords`.
    pub(crate) damaged_at: Vec<usize>,
    /// The whole history has enough evidence to decide the state of every record.
    pub(crate) is_conclusive: bool,
    /// Some acknowledgement has no offset.
    pub(crate) lacks_an_offset: bool,
}

#[derive(Clone, Copy)]
struct Record {
    offset: usize,
    /// The index of the send's invocation, which also serves as the timestamp.
    value: usize,
}

struct Model<'a> {
    rng: &'a mut ChaCha8Rng,
    case: Case,
    /// True to generate a Highwater history, false to imitate another tool's, which has no observer
    /// events.
    is_native: bool,
    retention_ticks: Option<usize>,
    log: Vec<Record>,
    log_start: usize,
    log_end: usize,
    acknowledged: BTreeSet<usize>,
    /// Records that the live consumer has fetched but not yet returned.
    prefetched: Vec<Record>,
    position: usize,
    /// The offset after the highest one that was consumed, acknowledged or reported as committed.
    committed_end: usize,
}

pub(crate) fn generate(rng: &mut ChaCha8Rng) -> Case {
    let is_native = rng.random_bool(0.75);
    let is_faulty = rng.random_bool(0.5);
    let retention_ticks = (is_native && rng.random_bool(0.4)).then(|| rng.random_range(5..70));
    let mut model = Model {
        rng,
        case: Case { is_conclusive: is_native, ..Case::default() },
        is_native,
        retention_ticks,
        log: Vec::new(),
        log_start: 0,
        log_end: 0,
        acknowledged: BTreeSet::new(),
        prefetched: Vec::new(),
        position: 0,
        committed_end: 0,
    };
    let retention_ms = retention_ticks.map(|ticks| ticks * TICK_MS);
    model.observe("run-config", &json!({"acks": "all", "retention": {"ms": retention_ms}}));
    model.assign(LIVE_CONSUMER);
    let steps = model.rng.random_range(3..20);
    for step in 0..steps {
        match model.rng.random_range(0..10) {
            0..=4 => model.send(false),
            5..=6 => model.poll_live(),
            7 => model.trim(),
            // A step records at most 3 events, and the last phase at most 20.
            _ => model.fault(is_faulty, (steps - step) * 3 + 20),
        }
    }
    model.read_back();
    model.case
}

impl Model<'_> {
    fn now(&self) -> usize {
        self.case.lines.len()
    }

    fn now_ns(&self) -> usize {
        self.now() * TICK_MS * 1_000_000
    }

    fn record(&mut self, process: impl Into<Json>, kind: &str, f: &str, value: &Json) {
        let (index, time, process) = (self.now(), self.now_ns(), process.into());
        let seek = if f == "assign" { r#","seek-to-beginning":true"# } else { "" };
        self.case.lines.push(format!(
            "{{\"index\":{index},\"time\":{time},\"process\":{process},\"type\":\"{kind}\",\
             \"f\":\"{f}\",\"value\":{value}{seek}}}\n"
        ));
    }

    fn observe(&mut self, f: &str, value: &Json) {
        if self.is_native {
            self.record("observer", "info", f, value);
        }
    }

    fn send(&mut self, must_succeed: bool) {
        let (value, offset) = (self.now(), self.log_end);
        let request = json!([["send", PARTITION, value]]);
        self.record(value, "invoke", "send", &request);
        let (outcome, is_appended) = match self.rng.random_range(0..12) {
            0 if !must_succeed => ("fail", false),
            1 if !must_succeed => ("info", self.rng.random()),
            _ => ("ok", true),
        };
        if is_appended {
            self.log.push(Record { offset, value });
            self.log_end += 1;
        }
        if outcome != "ok" {
            return self.record(value, outcome, "send", &request);
        }
        // The response to an idempotent retry may lack the offset.
        let offset = self.rng.random_bool(0.98).then_some(offset);
        self.case.is_conclusive &= offset.is_some();
        self.case.lacks_an_offset |= offset.is_none();
        self.acknowledged.insert(value);
        self.committed_end = self.committed_end.max(self.log_end);
        self.case.acknowledged_at.push(self.now());
        self.record(value, "ok", "send", &json!([["send", PARTITION, [offset, value]]]));
    }

    fn assign(&mut self, process: usize) {
        for kind in ["invoke", "ok"] {
            self.record(process, kind, "assign", &json!([PARTITION]));
        }
    }

    fn poll(&mut self, process: usize, records: &[Record]) {
        let pairs: Vec<_> = records.iter().map(|record| (record.offset, record.value)).collect();
        self.committed_end =
            records.iter().fold(self.committed_end, |end, it| end.max(it.offset + 1));
        let polled = if pairs.is_empty() { json!({}) } else { json!({ PARTITION: pairs }) };
        self.record(process, "invoke", "poll", &json!([["poll"]]));
        self.record(process, "ok", "poll", &json!([["poll", polled]]));
    }

    fn fetch(&self, from: usize) -> Vec<Record> {
        self.log.iter().copied().filter(|record| record.offset >= from).collect()
    }

    fn poll_live(&mut self) {
        self.prefetched.extend(self.fetch(self.position));
        self.position = self.position.max(self.log_end);
        let count = self.rng.random_range(0..8).min(self.prefetched.len());
        let records: Vec<_> = self.prefetched.drain(..count).collect();
        self.poll(LIVE_CONSUMER, &records);
    }

    /// Removes a prefix of the log on purpose.
    fn trim(&mut self) {
        // Do not trim after a loss: once the lost offset is legitimately deleted, no history can
        // show the loss.
        if !self.is_native || !self.case.damaged_at.is_empty() {
            return;
        }
        if let Some(ticks) = self.retention_ticks {
            let retained = self.log.iter().find(|record| record.value + ticks > self.now());
            self.log_start = retained.map_or(self.log_end, |record| record.offset);
        } else if self.rng.random_bool(0.3) {
            self.log_start = self.rng.random_range(self.log_start..=self.log_end);
            let request = json!({
                "did": "deleted", "partition": PARTITION, "asked_ns": self.now_ns(),
                "before": self.log_start,
            });
            self.observe("extra", &request);
        }
        self.log = self.fetch(self.log_start);
    }

    fn fault(&mut self, may_lose: bool, max_remaining_ticks: usize) {
        if may_lose && !self.log.is_empty() {
            self.lose(max_remaining_ticks);
            // Sometimes record no fault, as when a bug loses records. This is detectable only in
            // native histories, which mark the start of the final reads.
            if self.is_native && self.rng.random_bool(0.2) {
                return;
            }
        }
        self.record("nemesis", "info", "kill", &Json::Null);
        self.record("nemesis", "info", "start", &Json::Null);
    }

    /// Drops records at the head, in the middle or at the tail of the log.
    fn lose(&mut self, max_remaining_ticks: usize) {
        let index = self.rng.random_range(0..self.log.len());
        let offset = self.log[index].offset;
        let may_expire =
            self.retention_ticks.is_some_and(|ticks| ticks <= self.now() + max_remaining_ticks);
        self.case.is_conclusive &= !may_expire;
        let range = match self.rng.random_range(0..3) {
            // Drop the head only if it cannot expire before the final reads. Otherwise the loss
            // would be indistinguishable from retention.
            0 if !may_expire => {
                self.log_start = offset + 1;
                0..index + 1
            }
            1 if index + 1 < self.log.len() => index..index + 1,
            _ => {
                let kept = self.log[..index].last();
                self.log_end = kept.map_or(self.log_start, |record| record.offset + 1);
                index..self.log.len()
            }
        };
        let now = self.now();
        let lost = self.log.drain(range).filter(|record| self.acknowledged.contains(&record.value));
        self.case.lost_at.extend(lost.map(|_| now));
        self.case.damaged_at.push(now);
    }

    fn observe_bounds(&mut self) {
        let (log_end, unreachable): (_, &[&str]) = match self.rng.random_range(0..15) {
            0 => {
                self.case.is_conclusive = false;
                return;
            }
            // A deposed leader responds while its successor is unreachable.
            1 => (self.rng.random_range(self.log_start..=self.log_end), &["n2"]),
            _ => (self.log_end, &[]),
        };
        self.case.is_conclusive &= unreachable.is_empty();
        // The high watermark may lag, but not behind what clients know to be committed (KIP-207).
        let lowest = self.committed_end.clamp(self.log_start, log_end);
        let (leader, epoch, high_watermark) = if unreachable.is_empty() {
            self.committed_end = self.rng.random_range(lowest..=log_end);
            ("n2", 1, self.committed_end)
        } else {
            ("n1", 0, self.log_start)
        };
        let bounds = json!({
            "partition": PARTITION, "requested_ns": self.now_ns(), "leader": leader,
            "leader_epoch": epoch, "unreachable": unreachable, "log_start": self.log_start,
            "high_watermark": high_watermark, "log_end": log_end,
        });
        self.observe("log-bounds", &bounds);
    }

    fn read_back(&mut self) {
        self.poll_live();
        if self.rng.random_bool(0.7) {
            self.send(true);
            self.observe("closing", &json!({}));
        } else {
            let (process, request) = (self.now(), json!([["send", PARTITION, self.now()]]));
            self.record(process, "invoke", "send", &request);
            self.record(process, "fail", "send", &request);
            self.observe("closing", &json!({"errors": {PARTITION: "message-size-too-large"}}));
        }
        self.observe_bounds();
        let process = self.now();
        self.assign(process);
        let first = self.log[..self.rng.random_range(0..=self.log.len())].to_vec();
        self.poll(process, &first);
        self.trim();
        if self.rng.random_bool(0.8) {
            self.poll(process, &self.fetch(first.last().map_or(0, |record| record.offset + 1)));
        } else {
            self.case.is_conclusive = false;
        }
        self.observe_bounds();
    }
}
