//! A model of a transactional cluster and its clients. It generates a history, knows the outcome of
//! every transaction, and can misbehave once.
#![allow(dead_code, reason = "the tests and the benchmark each use a part of it")]

mod cluster;
mod producers;

use std::collections::BTreeMap;

use history::{
    CLOSING, COMMITTED, CommittedValue, Draft, Event, Function, ISOLATION, Key, Kind, LSO,
    LSO_WAIT, MicroOp, Pair, Process, RUN_CONFIG, TXN_WORKLOAD, TxnWorkloadValue, Value,
};
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use serde::Serialize;
use serde_json::json;

use cluster::{Cluster, Log, signed};
use producers::Producer;

const TOPIC: &str = "t";
const GROUP: &str = "g";
/// The partition that the group transforms.
const INPUT: usize = 0;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Bug {
    CommitAborted,
    AbortCommitted,
    WrongMarker,
    DropMarker,
    NoFencing,
    IgnoreLastStable,
    RewindLastStable,
    LoseOffsets,
    KeepAbortedOffsets,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Shape {
    pub(crate) seed: u64,
    /// The number of transactions, each with one to three records.
    pub(crate) transactions: u64,
    pub(crate) partitions: i32,
    pub(crate) producers: usize,
    /// True if one producer consumes, transforms and produces.
    pub(crate) transforms: bool,
    /// On average, one in this many steps polls, samples the LSO or sends without a transaction.
    pub(crate) read_every: u32,
    /// On average, one in this many steps of a producer goes wrong.
    pub(crate) trouble_every: u32,
    pub(crate) bug: Option<Bug>,
}

/// The actual outcomes. The counts are exact only if no bug was triggered.
#[derive(Debug, Default)]
pub(crate) struct Truth {
    pub(crate) begun: u64,
    pub(crate) committed: u64,
    pub(crate) aborted: u64,
    pub(crate) indeterminate_committed: u64,
    pub(crate) indeterminate_aborted: u64,
    /// The number of events before the bug was triggered.
    pub(crate) triggered_at: Option<u64>,
    pub(crate) transformed_any: bool,
}

struct Consumer {
    process: u64,
    reads_uncommitted: bool,
    positions: Vec<usize>,
}

struct Model<'a> {
    shape: Shape,
    rng: ChaCha8Rng,
    sink: &'a mut dyn FnMut(&Event),
    index: u64,
    time_ns: u64,
    processes: u64,
    keys: Vec<Key>,
    next_values: Vec<i64>,
    /// The last reported LSO of each partition.
    sampled: Vec<usize>,
    cluster: Cluster,
    producers: Vec<Producer>,
    truth: Truth,
}

/// Generates a history and passes each event to `sink`.
pub(crate) fn simulate(shape: Shape, sink: &mut dyn FnMut(&Event)) -> Truth {
    let keys: Vec<Key> = (0..shape.partitions).map(|index| Key::new(TOPIC, index)).collect();
    let logs = keys.iter().map(|_| Log::default()).collect();
    let mut model = Model {
        shape,
        rng: ChaCha8Rng::seed_from_u64(shape.seed),
        sink,
        index: 0,
        time_ns: 0,
        processes: 0,
        next_values: vec![0; keys.len()],
        sampled: vec![0; keys.len()],
        keys,
        cluster: Cluster { logs, ..Cluster::default() },
        producers: Vec::new(),
        truth: Truth::default(),
    };
    model.run();
    model.read_back();
    model.truth
}

impl Model<'_> {
    fn run(&mut self) {
        self.observe(RUN_CONFIG, json!({"acks": "all"}));
        let (name, topics) = ("txn".to_owned(), vec![TOPIC.to_owned()]);
        let group = self.shape.transforms.then(|| GROUP.to_owned());
        self.observe(
            TXN_WORKLOAD,
            TxnWorkloadValue { name, topics, group, transactional_ids: vec![] },
        );
        self.producers = (0..self.shape.producers).map(|slot| self.init_producer(slot)).collect();
        let mut consumers = [false, false, true].map(|uncommitted| self.consumer(uncommitted));
        while self.truth.begun < self.shape.transactions {
            if self.rng.random() {
                self.cluster.write_marker();
            }
            if !self.rng.random_ratio(1, self.shape.read_every) {
                let slot = self.rng.random_range(0..self.producers.len());
                self.step_producer(slot);
                continue;
            }
            let partition = self.rng.random_range(0..self.keys.len());
            match self.rng.random_range(0..6) {
                0 => self.sample_last_stable(partition),
                1 => self.send_plain(partition),
                2 => self.send_plain(INPUT),
                number => self.poll(&mut consumers[number - 3]),
            }
        }
    }

    fn read_back(&mut self) {
        (0..self.producers.len()).for_each(|slot| self.close_producer(slot));
        while self.cluster.write_marker() {}
        for partition in 0..self.keys.len() {
            let log = &self.cluster.logs[partition];
            let (target, last_stable) = (log.high_watermark(), log.last_stable());
            let wait = json!({
                "partition": self.keys[partition], "target": target, "last_stable": last_stable,
                "transaction_timeout_ms": 5, "budget_ms": 9,
                "expiry": (last_stable < target).then_some("elapsed"),
            });
            self.observe(LSO_WAIT, wait);
            self.send_plain(partition);
        }
        let offset = Some(signed(self.cluster.group_offset)).filter(|offset| *offset > 0);
        self.truth.transformed_any = offset.is_some();
        let offsets = [(self.keys[INPUT].to_string(), offset)].into();
        let (group, asked_ns) = (GROUP.to_owned(), self.time_ns);
        self.observe(COMMITTED, CommittedValue { group, asked_ns, offsets });
        self.observe(CLOSING, json!({}));
        let mut consumer = self.consumer(false);
        let is_behind = |consumer: &Consumer, logs: &[Log]| {
            consumer.positions.iter().zip(logs).any(|(position, log)| *position < log.last_stable())
        };
        while is_behind(&consumer, &self.cluster.logs) {
            self.poll(&mut consumer);
        }
    }

    fn record(&mut self, body: Draft) {
        self.time_ns += 50_000;
        (self.sink)(&Event { index: self.index, time_ns: self.time_ns, body });
        self.index += 1;
    }

    fn observe(&mut self, function: &str, value: impl Serialize) {
        self.record(Draft::note(Process::Observer, function, json!(value)));
    }

    fn client(&mut self, process: u64, kind: Kind, function: Function, value: Value) {
        let seek_to_beginning = function == Function::Assign;
        let draft = Draft::new(Process::Client(process), kind, function, value);
        self.record(Draft { seek_to_beginning, ..draft });
    }

    const fn new_process(&mut self) -> u64 {
        self.processes += 1;
        self.processes
    }

    fn new_value(&mut self, partition: usize) -> i64 {
        self.next_values[partition] += 1;
        self.next_values[partition]
    }

    fn trouble(&mut self) -> bool {
        self.rng.random_ratio(1, self.shape.trouble_every)
    }

    /// Returns true, at most once, if the cluster must now exhibit `bug`.
    fn trigger(&mut self, bug: Bug) -> bool {
        let is_due =
            self.shape.bug == Some(bug) && self.truth.triggered_at.is_none() && self.rng.random();
        if is_due {
            self.truth.triggered_at = Some(self.index);
        }
        is_due
    }

    fn send_plain(&mut self, partition: usize) {
        let (process, value) = (self.new_process(), self.new_value(partition));
        let key = self.keys[partition].clone();
        let request = MicroOp::Send { key: key.clone(), value };
        self.client(process, Kind::Invoke, Function::Send, Value::Ops(vec![request]));
        let offset = Some(signed(self.cluster.logs[partition].append(value, None)));
        let response = MicroOp::Sent { key, offset, value };
        self.client(process, Kind::Ok, Function::Send, Value::Ops(vec![response]));
    }

    fn sample_last_stable(&mut self, partition: usize) {
        let log = &self.cluster.logs[partition];
        let (mut last_stable, high_watermark) = (log.last_stable(), log.high_watermark());
        if self.sampled[partition] > 0 && self.trigger(Bug::RewindLastStable) {
            last_stable = self.sampled[partition] - 1;
        }
        self.sampled[partition] = last_stable;
        let sample = json!({
            "partition": self.keys[partition], "node": "n1", "leader_epoch": self.index / 100,
            "requested_ns": self.time_ns + 1, "last_stable": last_stable,
            "high_watermark": high_watermark,
        });
        self.observe(LSO, sample);
    }

    fn consumer(&mut self, reads_uncommitted: bool) -> Consumer {
        let process = self.new_process();
        if reads_uncommitted {
            self.observe(ISOLATION, json!({"process": process, "level": "read_uncommitted"}));
        }
        let names = Value::Names(self.keys.iter().map(|key| key.as_str().into()).collect());
        self.client(process, Kind::Invoke, Function::Assign, names.clone());
        self.client(process, Kind::Ok, Function::Assign, names);
        Consumer { process, reads_uncommitted, positions: vec![0; self.keys.len()] }
    }

    fn poll(&mut self, consumer: &mut Consumer) {
        const MAX_OFFSETS: usize = 200;
        let mut records = BTreeMap::new();
        for (partition, position) in consumer.positions.iter_mut().enumerate() {
            let log = &self.cluster.logs[partition];
            let end =
                if consumer.reads_uncommitted { log.high_watermark() } else { log.last_stable() };
            let end = end.min(*position + MAX_OFFSETS);
            let pairs = log.read(*position, end, consumer.reads_uncommitted);
            *position = end;
            if !pairs.is_empty() {
                records.insert(self.keys[partition].clone(), pairs);
            }
        }
        self.record_poll(consumer.process, records);
    }

    fn record_poll(&mut self, process: u64, records: BTreeMap<Key, Vec<Pair>>) {
        self.client(process, Kind::Invoke, Function::Poll, Value::Ops(vec![MicroOp::Poll]));
        self.client(process, Kind::Ok, Function::Poll, Value::Ops(vec![MicroOp::Polled(records)]));
    }

    fn read_from_start(&mut self, partition: usize, end: usize) {
        let process = self.consumer(false).process;
        let pairs = self.cluster.logs[partition].read(0, end, false);
        self.record_poll(process, [(self.keys[partition].clone(), pairs)].into());
    }

    /// Polls the input from the group's offset, as a new member.
    fn poll_input(&mut self) -> Vec<Pair> {
        let log = &self.cluster.logs[INPUT];
        let mut pairs = log.read(self.cluster.group_offset, log.last_stable(), false);
        pairs.truncate(3);
        if !pairs.is_empty() {
            let (process, topics) = (self.new_process(), Value::Names(vec![TOPIC.into()]));
            self.client(process, Kind::Invoke, Function::Subscribe, topics.clone());
            self.client(process, Kind::Ok, Function::Subscribe, topics);
            self.record_poll(process, [(self.keys[INPUT].clone(), pairs.clone())].into());
        }
        pairs
    }
}
