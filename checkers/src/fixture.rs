//! Builds small histories for tests: of partition `t-0`, and of an application from `in-0` to
//! `out-0`.

use std::ops::Range;

use history::History;
use serde_json::{Value, json};

#[derive(Default)]
pub(crate) struct Fixture {
    events: Vec<Value>,
    time_ns: u64,
    faults: u64,
    /// The ids in `in-0` and in `out-0`, by offset.
    pub(crate) inputs: Vec<i64>,
    pub(crate) outputs: Vec<i64>,
}

impl Fixture {
    pub(crate) fn push(
        &mut self,
        process: impl Into<Value>,
        kind: &str,
        f: &str,
        value: Value,
    ) -> &mut Self {
        self.wait_ms(1);
        let mut event =
            json!({ "index": self.events.len(), "time": self.time_ns, "type": kind, "f": f });
        (event["process"], event["value"]) = (process.into(), value);
        self.events.push(event);
        self
    }

    pub(crate) const fn wait_ms(&mut self, ms: u64) -> &mut Self {
        self.time_ns += ms * 1_000_000;
        self
    }

    pub(crate) fn observe(&mut self, f: &str, value: Value) -> &mut Self {
        self.push("observer", "info", f, value)
    }

    pub(crate) fn nemesis(&mut self, f: &str, value: Value) -> &mut Self {
        self.push("nemesis", "info", f, value)
    }

    /// Sets a field in the value of the last event.
    pub(crate) fn with(&mut self, field: &str, value: Value) -> &mut Self {
        self.events.last_mut().unwrap()["value"][field] = value;
        self
    }

    /// Installs a fault on a node or on a link such as `n1->n2`.
    pub(crate) fn fault(&mut self, f: &str, target: &str) -> &mut Self {
        self.faults += 1;
        self.nemesis(f, json!({ "id": self.faults, "phase": "done", "outcome": "installed" }))
            .with(if target.contains("->") { "links" } else { "nodes" }, json!([target]))
    }

    /// Applies `action` to the clients' requests of `api`.
    pub(crate) fn intercept(&mut self, action: &str, api: &str) -> &mut Self {
        let rule = json!({
            "action": action, "side": "requests", "api": api, "from": ["clients"], "to": ["n1"],
        });
        self.fault("intercept-clients", "n1").with("rule", rule)
    }

    pub(crate) fn heal(&mut self) -> &mut Self {
        self.nemesis("heal", json!({ "id": self.faults, "phase": "done", "outcome": "healed" }))
    }

    pub(crate) fn send(&mut self, offset: i64, value: i64) -> &mut Self {
        self.push(value, "invoke", "send", json!([["send", "t-0", value]]));
        self.push(value, "ok", "send", json!([["send", "t-0", [offset, value]]]))
    }

    /// Reads `values` from offset 0.
    pub(crate) fn read(&mut self, values: &[i64]) -> &mut Self {
        self.read_at(&(0..).zip(values.iter().copied()).collect::<Vec<_>>())
    }

    /// Like [`Self::read`], after a seek that shows that the consumer has skipped nothing.
    pub(crate) fn read_from_start(&mut self, values: &[i64]) -> &mut Self {
        self.seek_to_start().read(values)
    }

    /// Records a seek to the beginning by the consumer of the next read.
    pub(crate) fn seek_to_start(&mut self) -> &mut Self {
        // The process that `read_at` chooses, two events later.
        let process = 1002 + self.events.len();
        for kind in ["invoke", "ok"] {
            self.push(process, kind, "assign", json!(["t-0"]));
            self.events.last_mut().unwrap()["seek-to-beginning"] = json!(true);
        }
        self
    }

    /// Reads (offset, value) pairs from the beginning.
    pub(crate) fn read_at(&mut self, records: &[(i64, i64)]) -> &mut Self {
        let process = 1000 + self.events.len();
        self.push(process, "invoke", "poll", json!([["poll"]]));
        self.push(process, "ok", "poll", json!([["poll", { "t-0": records }]]))
    }

    /// Initializes a producer. All have the same transactional id, and producer 1 runs the
    /// transactions.
    pub(crate) fn init(&mut self, producer: u64) -> &mut Self {
        let init = json!({ "producer": producer, "transactional_id": "a", "requested_ns": self.time_ns + 1 });
        self.observe("txn-init", init)
    }

    pub(crate) fn begin(&mut self) -> &mut Self {
        self.push(1, "invoke", "txn", json!([]))
    }

    pub(crate) fn end(&mut self, commit: bool) -> &mut Self {
        self.observe("txn-end", json!({ "process": 1, "producer": 1, "commit": commit }))
    }

    /// Completes a transaction that sent the (offset, value) pairs in `records`.
    pub(crate) fn complete(&mut self, kind: &str, records: &[(i64, i64)]) -> &mut Self {
        self.push(1, kind, "txn", records.iter().map(|it| json!(["send", "t-0", it])).collect())
    }

    pub(crate) fn last_stable(
        &mut self,
        epoch: i32,
        offset: i64,
        high_watermark: i64,
    ) -> &mut Self {
        let sample = json!({
            "partition": "t-0", "node": "n1", "leader_epoch": epoch, "last_stable": offset,
            "high_watermark": high_watermark, "requested_ns": self.time_ns + 1,
        });
        self.observe("lso", sample)
    }

    pub(crate) fn markers(&mut self, batches: Value) -> &mut Self {
        self.observe("txn-log", json!({ "partition": "t-0" })).with("batches", batches)
    }

    /// Samples a leader with high watermark 1. Every epoch but 0 starts at offset 1.
    pub(crate) fn leader(&mut self, id: i32, epoch: i32, log_end: i64, isr: &[i32]) -> &mut Self {
        let epochs = if epoch == 0 { json!([[0, 0]]) } else { json!([[0, 0], [epoch, 1]]) };
        let probe = json!({
            "node": format!("n{id}"), "id": id, "key": "t-0", "asked_ns": self.time_ns,
            "leads": true, "leader_epoch": epoch, "partition_epoch": self.events.len(), "isr": isr,
            "high_watermark": 1, "log_end": log_end, "log_start": 0, "epochs": epochs,
        });
        self.observe("probe", probe)
    }

    pub(crate) fn follower(&mut self, id: i32, epoch: i32, log_end: i64, isr: &[i32]) -> &mut Self {
        self.leader(id, epoch, log_end, isr)
            .with("leads", json!(false))
            .with("epochs", json!([[0, 0]]))
    }

    pub(crate) fn application(&mut self, did: &str, value: Value) -> &mut Self {
        self.observe("application", value).with("did", json!(did))
    }

    pub(crate) fn declare(&mut self, mode: &str, guarantee: &str) -> &mut Self {
        let declaration = json!({
            "mode": mode, "guarantee": guarantee, "outputs": ["out-0"],
            "instances": ["app1", "app2"], "services": ["service-db"],
        });
        self.send(0, 0).application("declared", declaration)
    }

    /// Appends acknowledged inputs with the same key.
    pub(crate) fn inputs(&mut self, ids: Range<i64>) -> &mut Self {
        for id in ids {
            let (name, offset) = (id.to_string(), self.inputs.len());
            self.inputs.push(id);
            self.application("sending", json!({ "id": name, "key": "k", "partition": "in-0" }));
            self.application("sent", json!({ "id": name, "result": { "ok": offset } }));
        }
        self
    }

    /// Appends outputs, which the observer sees at once.
    pub(crate) fn outputs(&mut self, ids: &[i64]) -> &mut Self {
        let start = self.outputs.len();
        self.outputs.extend(ids);
        self.records(&json!({ "output": "out-0" }), start, ids)
    }

    fn records(&mut self, location: &Value, start: usize, ids: &[i64]) -> &mut Self {
        let records: Vec<_> = (start..).zip(ids.iter().map(i64::to_string)).collect();
        self.application("records", json!({ "location": location, "records": records }))
    }

    pub(crate) fn offsets(&mut self, committed: i64, owner: &str) -> &mut Self {
        let sample =
            json!({ "group": "g", "offsets": { "in-0": committed }, "owners": { "in-0": owner } });
        self.application("offsets", sample)
    }

    /// Ends the wait for an application that was idle.
    pub(crate) fn idle(&mut self) -> &mut Self {
        self.application("settled", json!({ "budget_ms": 30_000, "expiry": "elapsed" }))
    }

    /// Adds the application's final reads, and reads back the write that `declare` made.
    pub(crate) fn read_application(&mut self) -> &mut Self {
        let input = (json!({ "input": "in-0" }), self.inputs.clone());
        for (location, ids) in [input, (json!({ "output": "out-0" }), self.outputs.clone())] {
            self.records(&location, 0, &ids).with("is_final", json!(true));
            self.application("read", json!({ "location": location }));
        }
        self.read(&[0])
    }

    pub(crate) fn text(&self) -> String {
        self.events.iter().map(|event| event.to_string() + "\n").collect()
    }

    pub(crate) fn history(&self) -> History {
        History::read(self.text().as_bytes()).unwrap()
    }
}
