//! An editable history. An event's position is its index.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs::File;
use std::io;
use std::ops::{Index, RangeBounds};
use std::sync::{Arc, OnceLock};

use checkers::Verdict;
use libtest_mimic::Failed;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value as Json, json};

/// An event without its index. Copies of a trace share the events that they do not change.
#[derive(Clone)]
struct Event {
    json: Json,
    /// The line after the index.
    text: OnceLock<String>,
}

#[derive(Clone)]
pub(crate) struct Trace {
    events: Vec<Arc<Event>>,
    rng: ChaCha8Rng,
}

/// A record in the completion of a poll, send or transaction.
#[derive(Clone, Debug)]
pub(crate) struct Record {
    pub(crate) event: usize,
    pub(crate) key: String,
    pub(crate) offset: i64,
    pub(crate) value: i64,
}

impl Record {
    pub(crate) const fn pair(&self) -> (i64, i64) {
        (self.offset, self.value)
    }

    pub(crate) fn is(&self, other: &Self) -> bool {
        self.pair() == other.pair() && self.key == other.key
    }
}

/// What one consumer read from one partition between two assignments or rebalances.
pub(crate) struct Pass {
    /// The assign, subscribe or poll that began it.
    pub(crate) start: usize,
    pub(crate) is_uncommitted: bool,
    pub(crate) records: Vec<Record>,
}

pub(crate) fn int(json: &Json) -> i64 {
    json.as_i64().unwrap_or_else(|| panic!("expected an integer, found {json}"))
}

pub(crate) fn list(json: &Json) -> &[Json] {
    json.as_array().map_or(&[], Vec::as_slice)
}

/// Adds or replaces the fields of `object`.
pub(crate) fn merge(object: &mut Json, fields: Json) {
    if let (Some(object), Json::Object(fields)) = (object.as_object_mut(), fields) {
        object.extend(fields);
    }
}

impl Index<usize> for Trace {
    type Output = Json;

    fn index(&self, event: usize) -> &Json {
        &self.events[event].json
    }
}

impl Trace {
    pub(crate) fn recorded(name: &str) -> Self {
        let path =
            crate::repository(&format!("checkers/tests/mutations/recorded/{name}.jsonl.zst"));
        let text = File::open(path)
            .and_then(history::decoded)
            .and_then(|(input, _)| io::read_to_string(input));
        let text = text.unwrap_or_else(|error| panic!("{name}: {error}"));
        let events = text.lines().filter_map(|line| line.split_once(',')).map(|(_, rest)| {
            let json = serde_json::from_str(&format!("{{{rest}"));
            let json = json.unwrap_or_else(|error| panic!("{name}: {error}"));
            Arc::new(Event { json, text: rest.to_owned().into() })
        });
        Self { events: events.collect(), rng: ChaCha8Rng::seed_from_u64(0) }
    }

    pub(crate) fn seeded(&self, seed: u64) -> Self {
        Self { events: self.events.clone(), rng: ChaCha8Rng::seed_from_u64(seed) }
    }

    pub(crate) fn text(&self) -> String {
        let mut text = String::new();
        for (index, event) in self.events.iter().enumerate() {
            let rest = event.text.get_or_init(|| event.json.to_string().split_off(1));
            let _ = writeln!(text, "{{\"index\":{index},{rest}");
        }
        text
    }

    pub(crate) fn verdict(&self) -> Result<Verdict, Failed> {
        Ok(diagnosis::judge(
            &history::History::read(self.text().as_bytes())?,
            &checkers::Options::default(),
        ))
    }

    pub(crate) const fn len(&self) -> usize {
        self.events.len()
    }

    pub(crate) fn time(&self, event: usize) -> i64 {
        int(&self[event]["time"])
    }

    pub(crate) fn value(&self, event: usize) -> &Json {
        &self[event]["value"]
    }

    pub(crate) fn pick<T>(&mut self, candidates: impl IntoIterator<Item = T>) -> Option<T> {
        let mut all: Vec<T> = candidates.into_iter().collect();
        (!all.is_empty()).then(|| all.swap_remove(self.rng.random_range(0..all.len())))
    }

    /// Picks one of the candidates that `accepts`.
    pub(crate) fn pick_if<T>(
        &mut self,
        mut candidates: Vec<T>,
        accepts: impl Fn(&Self, &T) -> bool,
    ) -> Option<T> {
        while !candidates.is_empty() {
            let candidate = candidates.swap_remove(self.rng.random_range(0..candidates.len()));
            if accepts(self, &candidate) {
                return Some(candidate);
            }
        }
        None
    }

    /// Returns the events named `f` whose value `matches`.
    pub(crate) fn find(&self, f: &str, matches: impl Fn(&Json) -> bool) -> Vec<usize> {
        (0..self.len()).filter(|at| self[*at]["f"] == f && matches(self.value(*at))).collect()
    }

    pub(crate) fn all(&self, f: &str) -> Vec<usize> {
        self.find(f, |_| true)
    }

    /// Picks an event named `f` whose value `matches`.
    pub(crate) fn any(&mut self, f: &str, matches: impl Fn(&Json) -> bool) -> Option<usize> {
        self.pick(self.find(f, matches))
    }

    /// Returns the completions of `f` that have this `type`.
    pub(crate) fn completions(&self, f: &str, kind: &str) -> Vec<usize> {
        self.all(f).into_iter().filter(|at| self[*at]["type"] == kind).collect()
    }

    pub(crate) fn invocation(&self, completion: usize) -> Option<usize> {
        (0..completion).rfind(|at| self[*at]["process"] == self[completion]["process"])
    }

    /// Returns the last event before `event` that has the same name and the same `fields`.
    pub(crate) fn previous(&self, event: usize, fields: &[&str]) -> Option<usize> {
        (0..event).rfind(|other| self.is_like(*other, event, fields))
    }

    /// Like [`Self::previous`], for the first event after `event`.
    pub(crate) fn next(&self, event: usize, fields: &[&str]) -> Option<usize> {
        (event + 1..self.len()).find(|other| self.is_like(*other, event, fields))
    }

    fn is_like(&self, one: usize, other: usize, fields: &[&str]) -> bool {
        self[one]["f"] == self[other]["f"]
            && fields.iter().all(|field| self.value(one)[field] == self.value(other)[field])
    }

    /// Returns the event that the final reads follow.
    pub(crate) fn closing(&self) -> usize {
        (0..self.len()).rfind(|at| self[*at]["f"] == "closing").unwrap_or(self.len())
    }

    /// Returns the first invocation.
    pub(crate) fn workload_start(&self) -> usize {
        (0..self.len()).find(|at| self[*at]["type"] == "invoke").unwrap_or(self.len())
    }

    /// Returns the event that ends the workload.
    pub(crate) fn workload_end(&self) -> usize {
        (0..self.len()).find(|at| self[*at]["f"] == "wait").unwrap_or(self.len())
    }

    pub(crate) fn edit(&mut self, event: usize) -> &mut Json {
        let event = Arc::make_mut(&mut self.events[event]);
        event.text.take();
        &mut event.json
    }

    pub(crate) fn edit_value(&mut self, event: usize) -> &mut Json {
        &mut self.edit(event)["value"]
    }

    /// Adds or replaces fields of an event's value.
    pub(crate) fn set(&mut self, event: usize, fields: Json) {
        merge(self.edit_value(event), fields);
    }

    /// Replaces `fields` in one of the events named `f` whose value `matches`.
    pub(crate) fn set_any(
        &mut self,
        f: &str,
        matches: impl Fn(&Json) -> bool,
        fields: impl FnOnce(&Json) -> Json,
    ) -> Option<()> {
        let event = self.any(f, matches)?;
        self.set(event, fields(self.value(event)));
        Some(())
    }

    /// Inserts an event at `at`, with a time between those of its neighbours.
    pub(crate) fn insert(&mut self, at: usize, mut json: Json) {
        let before = self.time(at - 1);
        let room = if at < self.len() { self.time(at) - before } else { i64::MAX };
        json["time"] = json!(before + room.min(1));
        self.events.insert(at, Arc::new(Event { json, text: OnceLock::new() }));
    }

    pub(crate) fn insert_all(&mut self, at: usize, events: impl IntoIterator<Item = Json>) {
        (at..).zip(events).for_each(|(at, event)| self.insert(at, event));
    }

    pub(crate) fn remove(&mut self, event: usize) -> Json {
        self.events.remove(event).json.clone()
    }

    /// Removes events, given in ascending order. Returns `None` if there are none.
    pub(crate) fn remove_all(&mut self, events: &[usize]) -> Option<()> {
        events.iter().rev().for_each(|event| drop(self.events.remove(*event)));
        events.first().map(drop)
    }

    pub(crate) fn retain(&mut self, keeps: impl Fn(&Json) -> bool) {
        self.events.retain(|event| keeps(&event.json));
    }

    /// Returns true if the events named one of `names` are those of `other`.
    pub(crate) fn shares_all(&self, other: &Self, names: &[&str]) -> bool {
        let [own, others] = [self, other].map(|trace| {
            let found = trace.events.iter().filter(|it| names.iter().any(|f| it.json["f"] == *f));
            found.map(Arc::as_ptr).collect::<Vec<_>>()
        });
        own == others
    }

    /// Lets the events from `first` on occur later, with all the times that they contain.
    pub(crate) fn postpone(&mut self, first: usize, by_ns: i64) {
        for event in first..self.len() {
            let json = self.edit(event);
            for name in ["time", "scheduled"] {
                if let Some(time) = json.get_mut(name) {
                    *time = json!(int(time) + by_ns);
                }
            }
            postpone(json, by_ns);
        }
    }

    pub(crate) fn truncate(&mut self, len: usize) {
        self.events.truncate(len);
    }

    /// Moves an event to just before the one that is now at `to`.
    pub(crate) fn shift(&mut self, event: usize, to: usize) {
        let mut json = self.remove(event);
        json.as_object_mut().map(|fields| fields.remove("scheduled"));
        self.insert(if to > event { to - 1 } else { to }, json);
    }

    pub(crate) fn unused_process(&self) -> i64 {
        (0..self.len()).filter_map(|at| self[at]["process"].as_i64()).max().unwrap_or(0) + 1
    }

    /// Gives an operation a process of its own, so that it may be moved or made indeterminate.
    /// Returns its invocation.
    pub(crate) fn detach(&mut self, completion: usize) -> Option<usize> {
        let (invocation, old) = (self.invocation(completion)?, self[completion]["process"].clone());
        let process = json!(self.unused_process());
        for event in invocation..=completion {
            if self[event]["process"] == old {
                self.edit(event)["process"] = process.clone();
            } else if self.value(event)["process"] == old {
                self.set(event, json!({"process": process}));
            }
        }
        Some(invocation)
    }

    /// Changes the outcome of an operation.
    pub(crate) fn complete_as(&mut self, completion: usize, kind: &str, error: &str) -> Option<()> {
        let invocation = self.detach(completion)?;
        if self[completion]["f"] != "txn" {
            *self.edit_value(completion) = self.value(invocation).clone();
        }
        merge(self.edit(completion), json!({"type": kind, "error": error}));
        Some(())
    }

    /// Returns the records with a known offset in the completion of a send or transaction.
    pub(crate) fn sent_in(&self, event: usize) -> Vec<Record> {
        let records = list(self.value(event)).iter().filter_map(|send| {
            let (key, offset) = (send[1].as_str()?.to_owned(), send[2][0].as_i64()?);
            Some(Record { event, key, offset, value: int(&send[2][1]) })
        });
        records.collect()
    }

    /// Returns the acknowledged records of the operations named `f`.
    pub(crate) fn acknowledged(&self, f: &str) -> Vec<Record> {
        self.completions(f, "ok").into_iter().flat_map(|event| self.sent_in(event)).collect()
    }

    pub(crate) fn polled_in(&self, event: usize) -> Vec<Record> {
        let partitions = self.value(event)[0][1].as_object().into_iter().flatten();
        let records = partitions.flat_map(|(key, pairs)| {
            let record = move |it: &Json| Record {
                event,
                key: key.clone(),
                offset: int(&it[0]),
                value: int(&it[1]),
            };
            list(pairs).iter().map(record)
        });
        records.collect()
    }

    fn uncommitted_processes(&self) -> BTreeSet<i64> {
        let events = self.find("isolation", |value| value["level"] == "read_uncommitted");
        events.into_iter().map(|event| int(&self.value(event)["process"])).collect()
    }

    /// Returns the records that `read_committed` consumers received in a range of events.
    pub(crate) fn reads(&self, range: impl RangeBounds<usize>) -> Vec<Record> {
        let uncommitted = self.uncommitted_processes();
        let polls = self.completions("poll", "ok").into_iter().filter(|event| {
            range.contains(event) && !uncommitted.contains(&int(&self[*event]["process"]))
        });
        polls.flat_map(|event| self.polled_in(event)).collect()
    }

    pub(crate) fn final_reads(&self) -> Vec<Record> {
        self.reads(self.closing()..)
    }

    /// Returns the acknowledged records of `f` that lie between two others in the final read, so
    /// that retention cannot have removed them.
    pub(crate) fn survivors(&self, f: &str) -> Vec<Record> {
        let mut read = self.final_reads();
        read.sort_by(|a, b| (&a.key, a.offset).cmp(&(&b.key, b.offset)));
        let inner: BTreeSet<_> = (read.windows(3).filter(|it| it[0].key == it[2].key))
            .map(|it| (&it[1].key, it[1].offset))
            .collect();
        let mut records = self.acknowledged(f);
        records.retain(|record| inner.contains(&(&record.key, record.offset)));
        records
    }

    pub(crate) fn survivor(&mut self) -> Option<Record> {
        self.pick(self.survivors("send"))
    }

    /// Returns the passes before the final reads, without the polls that include a rebalance.
    pub(crate) fn passes(&self) -> Vec<Pass> {
        let uncommitted = self.uncommitted_processes();
        let (mut starts, mut passes) = (BTreeMap::new(), BTreeMap::new());
        for event in 0..self.closing() {
            let (json, Some(process)) = (&self[event], self[event]["process"].as_i64()) else {
                continue;
            };
            if json["f"] != "poll" || json.get("rebalance-log").is_some() {
                starts.insert(process, event);
            } else if let Some(&start) = starts.get(&process) {
                let is_uncommitted = uncommitted.contains(&process);
                for record in self.polled_in(event) {
                    let new = Pass { start, is_uncommitted, records: Vec::new() };
                    passes.entry((start, record.key.clone())).or_insert(new).records.push(record);
                }
            }
        }
        passes.into_values().collect()
    }

    /// Applies `change` to the records of `key` in each poll in a range of events.
    pub(crate) fn edit_polls(
        &mut self,
        range: impl RangeBounds<usize>,
        key: &str,
        mut change: impl FnMut(&mut Vec<(i64, i64)>),
    ) {
        for event in self.completions("poll", "ok").into_iter().filter(|it| range.contains(it)) {
            let old = list(&self.value(event)[0][1][key]).iter();
            let old: Vec<_> = old.map(|pair| (int(&pair[0]), int(&pair[1]))).collect();
            let mut new = old.clone();
            if !old.is_empty() {
                change(&mut new);
            }
            if new != old
                && let Some(partitions) = self.edit_value(event)[0][1].as_object_mut()
            {
                partitions.remove(key);
                partitions.extend((!new.is_empty()).then(|| (key.to_owned(), json!(new))));
            }
        }
    }

    /// Removes `record` from the polls in a range of events.
    pub(crate) fn hide(&mut self, range: impl RangeBounds<usize>, record: &Record) {
        self.edit_polls(range, &record.key, |pairs| pairs.retain(|pair| *pair != record.pair()));
    }

    /// Replaces `fields` in each `log-bounds` event of `key`.
    pub(crate) fn set_bounds(&mut self, key: &str, fields: &Json) {
        for event in self.find("log-bounds", |value| value["partition"] == key) {
            self.set(event, fields.clone());
        }
    }

    /// Appends `value` to the log that the final read returns.
    pub(crate) fn append(&mut self, key: &str, value: i64) -> Option<()> {
        let last = self.final_reads().into_iter().rfind(|record| record.key == key)?;
        let bounds = self.find("log-bounds", |value| value["partition"] == key).pop()?;
        let end = int(&self.value(bounds)["log_end"]);
        self.edit_polls(last.event..=last.event, key, |pairs| pairs.push((end, value)));
        self.set_bounds(key, &json!({"high_watermark": end + 1, "log_end": end + 1}));
        Some(())
    }

    /// Returns true if retention cannot have removed any record by the time of `event`.
    pub(crate) fn retains_all_at(&self, event: usize) -> bool {
        let config = self.all("run-config")[0];
        self.time(event) / 1_000_000 < int(&self.value(config)["retention"]["ms"])
    }

    pub(crate) fn retains_all(&self) -> Option<()> {
        self.retains_all_at(self.len() - 1).then_some(())
    }
}

/// Increases the fields of `json`, at any depth, whose names end with `_ns`.
fn postpone(json: &mut Json, by_ns: i64) {
    match json {
        Json::Array(items) => items.iter_mut().for_each(|item| postpone(item, by_ns)),
        Json::Object(fields) => {
            for (name, value) in fields {
                match value.as_i64() {
                    Some(time_ns) if name.ends_with("_ns") => *value = json!(time_ns + by_ns),
                    _ => postpone(value, by_ns),
                }
            }
        }
        _ => {}
    }
}

pub(crate) fn observer(f: &str, value: Json) -> Json {
    note("observer", f, value)
}

pub(crate) fn note(process: &str, f: &str, value: Json) -> Json {
    let mut event = json!({"process": process, "type": "info", "f": f});
    event["value"] = value;
    event
}

/// Returns the invocation and the successful completion of an operation.
pub(crate) fn operation(process: i64, f: &str, request: Json, response: Json) -> [Json; 2] {
    [("invoke", request), ("ok", response)]
        .map(|(kind, value)| json!({"process": process, "type": kind, "f": f, "value": value}))
}
