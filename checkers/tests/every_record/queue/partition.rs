//! The history of one partition, slices of it, and edited copies of those.
//!
//! A slice has a few consecutive records and the last one. The checkers compare only the offsets that a
//! history shows, so the other records can be omitted from every send and poll.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::ops::Range;
use std::rc::Rc;

use checkers::Verdict;
use diagnosis::judge;
use history::History;
use serde_json::{Value as Json, json};

/// The events that describe replicas during the run.
const SAMPLES: [&str; 7] =
    ["probe", "fetch", "follower-fetch", "assignment", "deposed-leader", "node-log", "log"];

/// The observer's events that a slice has besides the leaders' offsets and the disks.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum View {
    Records,
    Replicas,
    Offsets,
}

/// An event, and its line without the opening brace and the index.
struct Event {
    json: Json,
    line: OnceCell<String>,
}

impl Event {
    fn new(json: Json) -> Rc<Self> {
        Rc::new(Self { json, line: OnceCell::new() })
    }
}

/// An acknowledged record. Its events are positions in its partition.
pub(super) struct Record {
    pub(super) offset: i64,
    pub(super) value: i64,
    pub(super) invoked: usize,
    pub(super) completed: usize,
    /// The `producer` event of its send.
    pub(super) producer: Option<usize>,
    /// The polls that returned it, in order.
    pub(super) polls: Vec<usize>,
}

/// A request to commit an offset.
pub(super) struct Commit {
    pub(super) group: String,
    pub(super) offset: i64,
    pub(super) requested: usize,
    pub(super) acknowledged: Option<usize>,
}

pub(super) struct Partition {
    pub(super) key: String,
    events: Vec<Rc<Event>>,
    /// The events that do not belong to a record, each with the only view that needs it.
    general: Vec<(usize, Option<View>)>,
    /// The invocation of each poll.
    invocations: BTreeMap<usize, usize>,
    /// By offset.
    pub(super) records: Vec<Record>,
    /// In the order of their requests.
    pub(super) commits: Vec<Commit>,
    /// The polls with records.
    pub(super) polls: Vec<usize>,
    /// The event that the final reads follow.
    pub(super) closing: usize,
}

pub(super) fn int(json: &Json) -> i64 {
    json.as_i64().unwrap_or_else(|| panic!("expected an integer, found {json}"))
}

pub(super) fn list(json: &Json) -> &[Json] {
    json.as_array().map_or(&[], Vec::as_slice)
}

fn is_write(event: &Json) -> bool {
    event["f"] == "send" || event["f"] == "txn"
}

fn line(event: &Json) -> String {
    event.to_string().split_off(1)
}

impl Partition {
    pub(super) fn new(events: Vec<Json>, key: &str) -> Self {
        Self::index(events.into_iter().map(Event::new).collect(), key)
    }

    fn index(events: Vec<Rc<Event>>, key: &str) -> Self {
        let (mut general, mut polls, mut closing) = (Vec::new(), Vec::new(), events.len());
        let (mut pending, mut invocations) = (BTreeMap::new(), BTreeMap::new());
        for (at, event) in events.iter().map(|it| &it.json).enumerate() {
            match event["f"].as_str().unwrap_or_default() {
                "send" | "producer" => {}
                "poll" if event["type"] == "invoke" => {
                    pending.insert(int(&event["process"]), at);
                }
                "poll" => {
                    invocations.insert(at, pending[&int(&event["process"])]);
                    polls.extend(event["value"][0][1].get(key).map(|_| at));
                    general.extend(event.get("rebalance-log").map(|_| (at, None)));
                }
                "commit" | "committed" => general.push((at, Some(View::Offsets))),
                f => {
                    closing = if f == "closing" { at } else { closing };
                    general.push((at, SAMPLES.contains(&f).then_some(View::Replicas)));
                }
            }
        }
        let (key, records, commits) = (key.to_owned(), Vec::new(), Vec::new());
        let partition =
            Self { key, events, general, invocations, records, commits, polls, closing };
        Self { records: partition.find_records(), commits: partition.find_commits(), ..partition }
    }

    /// Returns the history of the `records` at these positions, the next one and the last one.
    pub(super) fn slice(&self, records: Range<usize>, view: View) -> Self {
        if self.general.iter().any(|(at, _)| self.event(*at)["f"] == "txn-workload") {
            return Self::index(self.events.clone(), &self.key);
        }
        let records = &self.records[records.start..self.records.len().min(records.end + 1)];
        let general = self.general.iter().filter(|(_, only)| only.is_none_or(|it| it == view));
        let mut kept: BTreeSet<usize> = general.map(|(at, _)| *at).collect();
        let mut polled: BTreeMap<usize, BTreeSet<(i64, i64)>> = BTreeMap::new();
        for record in records.iter().chain(self.records.last()) {
            kept.extend(
                [record.invoked, record.completed]
                    .iter()
                    .chain(&record.producer)
                    .chain(&record.polls),
            );
            for poll in &record.polls {
                polled.entry(*poll).or_default().insert((record.offset, record.value));
            }
        }
        kept.extend(kept.iter().filter_map(|at| self.invocations.get(at)).collect::<Vec<_>>());
        let events = kept.into_iter().map(|at| {
            let event = self.event(at);
            if !self.invocations.contains_key(&at) || event["type"] != "ok" {
                return Rc::clone(&self.events[at]);
            }
            let fields =
                event.as_object().into_iter().flatten().filter(|(name, _)| *name != "value");
            let mut poll: Json = fields.map(|(name, it)| (name.clone(), it.clone())).collect();
            let own = polled.get(&at).map_or_else(|| json!({}), |pairs| json!({&self.key: pairs}));
            poll["value"] = json!([["poll", own]]);
            Event::new(poll)
        });
        Self::index(events.collect(), &self.key)
    }

    fn find_records(&self) -> Vec<Record> {
        let mut reads: BTreeMap<i64, (i64, Vec<usize>)> = BTreeMap::new();
        for &poll in &self.polls {
            for (offset, value) in self.pairs(poll) {
                reads.entry(value).or_insert((offset, Vec::new())).1.push(poll);
            }
        }
        let (mut invocations, mut producers) = (BTreeMap::new(), BTreeMap::new());
        let mut records = Vec::new();
        for (at, event) in self.events.iter().map(|it| &it.json).enumerate() {
            let process = event["process"].as_i64();
            if event["f"] == "producer" {
                producers.insert(event["value"]["process"].as_i64(), at);
            } else if event["type"] == "invoke" {
                invocations.insert(process, at);
            } else if is_write(event) && event["type"] == "ok" {
                for send in list(&event["value"]).iter().filter(|it| it[1] == *self.key) {
                    let value = int(&send[2][1]);
                    let (read_at, polls) = reads.remove(&value).unzip();
                    records.extend(send[2][0].as_i64().or(read_at).map(|offset| Record {
                        offset,
                        value,
                        invoked: invocations[&process],
                        completed: at,
                        producer: producers.get(&process).copied(),
                        polls: polls.unwrap_or_default(),
                    }));
                }
            }
        }
        records.sort_by_key(|record| record.offset);
        records
    }

    fn find_commits(&self) -> Vec<Commit> {
        let (mut commits, mut by_id) = (Vec::<Commit>::new(), BTreeMap::new());
        for at in self.all("commit") {
            let value = self.value(at);
            let Some(offset) = value["offsets"][&self.key].as_i64() else { continue };
            if value["phase"] == "asked" {
                by_id.insert(int(&value["id"]), commits.len());
                let group = value["group"].as_str().unwrap_or_default().to_owned();
                commits.push(Commit { group, offset, requested: at, acknowledged: None });
            } else if value["phase"] == "acknowledged" {
                commits[by_id[&int(&value["id"])]].acknowledged = Some(at);
            }
        }
        commits
    }

    /// Iterates over the observer's events named `f`.
    pub(super) fn all<'a>(&'a self, f: &'a str) -> impl DoubleEndedIterator<Item = usize> + 'a {
        self.general.iter().map(|(at, _)| *at).filter(move |at| self.event(*at)["f"] == f)
    }

    /// Like [`Self::all`], for the events about this partition.
    pub(super) fn own<'a>(&'a self, f: &'a str) -> impl DoubleEndedIterator<Item = usize> + 'a {
        self.all(f)
            .filter(|at| ["key", "partition"].iter().any(|it| self.value(*at)[it] == *self.key))
    }

    /// Iterates over the completions of all polls.
    pub(super) fn all_polls(&self) -> impl Iterator<Item = usize> {
        self.invocations.keys().copied()
    }

    /// Returns true if a fault was active at some time of the inclusive interval.
    pub(super) fn has_fault(&self, from_ns: i64, to_ns: i64) -> bool {
        let mut active = BTreeSet::new();
        for at in self.general.iter().map(|(at, _)| *at).take_while(|at| self.time(*at) <= to_ns) {
            let value = self.value(at);
            let Some(id) = value["id"].as_i64().filter(|_| self.event(at)["process"] == "nemesis")
            else {
                continue;
            };
            if self.time(at) >= from_ns {
                return true;
            } else if value["outcome"] == "installed" {
                active.insert(id);
            } else if value["outcome"] == "healed" {
                active.remove(&id);
            }
        }
        !active.is_empty()
    }

    pub(super) fn event(&self, at: usize) -> &Json {
        &self.events[at].json
    }

    pub(super) fn value(&self, at: usize) -> &Json {
        &self.event(at)["value"]
    }

    pub(super) fn time(&self, at: usize) -> i64 {
        int(&self.event(at)["time"])
    }

    /// Returns the offsets and values that a poll returned.
    pub(super) fn pairs(&self, poll: usize) -> Vec<(i64, i64)> {
        list(&self.value(poll)[0][1][&self.key])
            .iter()
            .map(|it| (int(&it[0]), int(&it[1])))
            .collect()
    }

    pub(super) const fn copy(&self) -> Mutant<'_> {
        Mutant { original: self, changed: BTreeMap::new(), inserted: BTreeMap::new() }
    }
}

/// The differences from a partition's history.
pub(super) struct Mutant<'a> {
    original: &'a Partition,
    changed: BTreeMap<usize, Json>,
    /// By the event that they follow.
    inserted: BTreeMap<usize, Vec<Json>>,
}

impl Mutant<'_> {
    pub(super) fn event(&mut self, at: usize) -> &mut Json {
        self.changed.entry(at).or_insert_with(|| self.original.event(at).clone())
    }

    pub(super) fn value(&mut self, at: usize) -> &mut Json {
        &mut self.event(at)["value"]
    }

    /// Inserts `events` after the event `at`, with the same time.
    pub(super) fn insert_after(&mut self, at: usize, mut events: Vec<Json>) {
        for event in &mut events {
            event["time"] = json!(self.original.time(at));
        }
        self.inserted.insert(at, events);
    }

    /// Applies `change` to the original records of each of the `polls`.
    pub(super) fn edit_polls<'p>(
        &mut self,
        polls: impl IntoIterator<Item = &'p usize>,
        change: impl Fn(&mut Vec<(i64, i64)>),
    ) {
        let partition = self.original;
        for &poll in polls {
            let old = partition.pairs(poll);
            let mut new = old.clone();
            change(&mut new);
            if new != old
                && let Some(partitions) = self.value(poll)[0][1].as_object_mut()
            {
                partitions.remove(&partition.key);
                partitions.extend((!new.is_empty()).then(|| (partition.key.clone(), json!(new))));
            }
        }
    }

    /// Changes the offset in the acknowledgement of `record`, if that has one.
    pub(super) fn acknowledge_at(&mut self, record: &Record, offset: i64) {
        let old = json!(["send", self.original.key, [record.offset, record.value]]);
        let sends = self.value(record.completed).as_array_mut().into_iter().flatten();
        sends.filter(|send| **send == old).for_each(|send| send[2][0] = json!(offset));
    }

    pub(super) fn verdict(&self) -> Verdict {
        let (mut text, mut index) = (String::new(), 0);
        let mut push = |line: &str| {
            let _ = writeln!(text, "{{\"index\":{index},{line}");
            index += 1;
        };
        for (at, original) in self.original.events.iter().enumerate() {
            let original = original.line.get_or_init(|| line(&original.json));
            push(self.changed.get(&at).map(line).as_ref().unwrap_or(original));
            self.inserted.get(&at).into_iter().flatten().for_each(|event| push(&line(event)));
        }
        judge(
            &History::read(text.as_bytes()).unwrap_or_else(|error| panic!("{error}")),
            &checkers::Detail::FindingsOnly.into(),
        )
    }
}
