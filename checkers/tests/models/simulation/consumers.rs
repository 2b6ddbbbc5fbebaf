//! Simulated consumers: manually assigned, group members, and transactional.

use std::collections::BTreeMap;

use history::{
    Draft, Function, Key, Kind, MicroOp, Pair, Process, Rebalance, RebalanceKind, Value,
};
use rand::RngExt;

use super::World;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Assigning,
    Member,
    Transactor,
}

/// A simulated consumer. It gets a new process number after each `info` completion.
#[derive(Debug)]
pub(super) struct Consumer {
    role: Role,
    process: u64,
    /// The index of the next record to read, by partition.
    positions: BTreeMap<usize, usize>,
    /// True once the process has assigned or subscribed.
    ready: bool,
    /// Assignment changes to report with the next poll.
    rebalances: Vec<Rebalance>,
    open: Option<Open>,
}

/// A poll or transaction that has been invoked.
#[derive(Debug)]
struct Open {
    function: Function,
    invoked: Vec<MicroOp>,
}

impl Consumer {
    fn new(role: Role, process: u64) -> Self {
        Self {
            role,
            process,
            positions: BTreeMap::new(),
            ready: false,
            rebalances: Vec::new(),
            open: None,
        }
    }

    pub(super) fn assigning(process: u64) -> Self {
        Self::new(Role::Assigning, process)
    }

    pub(super) fn member(process: u64) -> Self {
        Self::new(Role::Member, process)
    }

    pub(super) fn transactor(process: u64) -> Self {
        Self::new(Role::Transactor, process)
    }
}

impl World<'_> {
    /// Advances a consumer by one step. Returns the number of operations started.
    pub(super) fn step_consumer(&mut self, reader: usize) -> usize {
        if self.consumers[reader].open.is_some() {
            self.complete(reader);
            return 0;
        }
        if !self.consumers[reader].ready || self.once_in(self.shape.set_up_every) {
            self.set_up(reader);
        } else if self.trouble() && self.once_in(3) {
            self.crash(reader);
        } else {
            self.begin_read(reader);
        }
        1
    }

    /// Completes the consumer's in-flight operation, if any.
    pub(super) fn end_consumer(&mut self, reader: usize) {
        if self.consumers[reader].open.is_some() {
            self.complete(reader);
        }
    }

    fn set_up(&mut self, reader: usize) {
        let process = self.consumers[reader].process;
        if self.consumers[reader].role == Role::Member {
            let value = Value::Names(vec!["orders".into()]);
            self.client(process, Kind::Invoke, Function::Subscribe, value.clone());
            self.client(process, Kind::Ok, Function::Subscribe, value);
            self.consumers[reader].ready = true;
            self.rebalance();
            return;
        }
        let keys: Vec<usize> = match self.shape.keys_each {
            Some(count) => {
                let first = self.below(self.keys.len() - count + 1);
                (first..first + count).collect()
            }
            None => (0..self.keys.len()).filter(|_| self.rng.random_bool(0.7)).collect(),
        };
        let seek = self.once_in(self.shape.replay_every);
        let value = self.names(&keys);
        let mut event = Draft::new(Process::Client(process), Kind::Invoke, Function::Assign, value);
        event.seek_to_beginning = seek;
        self.record(event.clone());
        event.kind = Kind::Ok;
        self.record(event);
        let old = std::mem::take(&mut self.consumers[reader].positions);
        for key in keys {
            let end = self.logs[key].records.len();
            let replays = self.once_in(self.shape.replay_every);
            let fresh = if replays { 0 } else { end };
            let kept = old.get(&key).copied().unwrap_or(fresh);
            let position = if seek { 0 } else { kept };
            self.consumers[reader].positions.insert(key, position);
        }
        self.consumers[reader].ready = true;
    }

    /// Reassigns every partition to a random subscribed member.
    fn rebalance(&mut self) {
        let members: Vec<usize> = (0..self.consumers.len())
            .filter(|m| self.consumers[*m].role == Role::Member && self.consumers[*m].ready)
            .collect();
        for member in &members {
            let lost = std::mem::take(&mut self.consumers[*member].positions);
            let keys = lost.keys().map(|key| self.keys[*key].clone()).collect();
            let event = RebalanceKind::Revoke;
            self.consumers[*member].rebalances.push(Rebalance { event, keys });
        }
        if members.is_empty() {
            return;
        }
        for key in 0..self.keys.len() {
            let member = members[self.below(members.len())];
            let committed = self.committed[key];
            let keys = vec![self.keys[key].clone()];
            let event = RebalanceKind::Assign;
            self.consumers[member].positions.insert(key, committed);
            self.consumers[member].rebalances.push(Rebalance { event, keys });
        }
    }

    /// Replaces the consumer's process with a new one.
    fn retire(&mut self, reader: usize) {
        let member = self.consumers[reader].role == Role::Member;
        let process = self.fresh_process();
        let consumer = &mut self.consumers[reader];
        consumer.process = process;
        consumer.positions.clear();
        consumer.rebalances.clear();
        consumer.ready = false;
        if member {
            self.rebalance();
        }
    }

    fn crash(&mut self, reader: usize) {
        let process = self.consumers[reader].process;
        self.client(process, Kind::Invoke, Function::Crash, Value::Null);
        self.client(process, Kind::Info, Function::Crash, Value::Null);
        self.retire(reader);
    }

    fn begin_read(&mut self, reader: usize) {
        let consumer = &self.consumers[reader];
        let (process, role) = (consumer.process, consumer.role);
        let (function, invoked) = if role == Role::Transactor {
            (Function::Txn, self.transaction())
        } else {
            (Function::Poll, vec![MicroOp::Poll])
        };
        let value = Value::Ops(invoked.clone());
        self.client(process, Kind::Invoke, function.clone(), value);
        self.consumers[reader].open = Some(Open { function, invoked });
    }

    fn transaction(&mut self) -> Vec<MicroOp> {
        let length = self.rng.random_range(1..5);
        let mut ops = Vec::new();
        for _ in 0..length {
            if self.rng.random_bool(0.4) {
                ops.push(MicroOp::Poll);
            } else {
                let key = self.below(self.keys.len());
                let value = self.fresh_value(key);
                let key = self.keys[key].clone();
                ops.push(MicroOp::Send { key, value });
            }
        }
        ops
    }

    fn complete(&mut self, reader: usize) {
        let Some(Open { function, invoked }) = self.consumers[reader].open.take() else {
            return;
        };
        let trouble = self.trouble().then(|| self.below(3));
        let process = self.consumers[reader].process;
        let value = match trouble {
            // Rejected or aborted: positions are unchanged.
            Some(0) => Value::Ops(invoked),
            // Indeterminate: the operation may have taken effect.
            Some(landed) => {
                if landed == 1 {
                    self.perform(reader, &invoked);
                }
                Value::Ops(invoked)
            }
            None => Value::Ops(self.perform(reader, &invoked)),
        };
        let kind = match trouble {
            None => Kind::Ok,
            Some(0) => Kind::Fail,
            Some(_) => Kind::Info,
        };
        let mut event = Draft::new(Process::Client(process), kind, function, value);
        event.error = trouble.map(|_| "poll-failed: whatever".to_owned());
        event.rebalance_log = std::mem::take(&mut self.consumers[reader].rebalances);
        self.record(event);
        if kind == Kind::Info {
            self.retire(reader);
        }
    }

    /// Atomically applies the reads and then the writes.
    fn perform(&mut self, reader: usize, invoked: &[MicroOp]) -> Vec<MicroOp> {
        let mut done: Vec<MicroOp> = Vec::new();
        for op in invoked {
            done.push(match op {
                MicroOp::Poll => MicroOp::Polled(self.read(reader)),
                other => other.clone(),
            });
        }
        for op in &mut done {
            if let MicroOp::Send { key, value } = op
                && let Some(index) = self.keys.iter().position(|known| known == key)
            {
                let offset = Some(self.append(index, *value));
                *op = MicroOp::Sent { key: key.clone(), offset, value: *value };
            }
        }
        done
    }

    fn read(&mut self, reader: usize) -> BTreeMap<Key, Vec<Pair>> {
        let mut records = BTreeMap::new();
        let most = self.shape.poll_records;
        let commits = self.rng.random_bool(0.7);
        let keys: Vec<usize> = self.consumers[reader].positions.keys().copied().collect();
        for key in keys {
            let Some(position) = self.consumers[reader].positions.get(&key).copied() else {
                continue;
            };
            let end = (position + self.below(most + 1)).min(self.logs[key].records.len());
            if end > position {
                let pairs = self.logs[key].records[position..end].to_vec();
                records.insert(self.keys[key].clone(), pairs);
            }
            self.consumers[reader].positions.insert(key, end);
            if self.consumers[reader].role == Role::Member && commits {
                self.committed[key] = end;
            }
        }
        records
    }

    /// Reads every partition in full with a new process.
    pub(super) fn final_read(&mut self) {
        let process = self.fresh_process();
        let reader = self.consumers.len();
        self.consumers.push(Consumer::assigning(process));
        let keys: Vec<usize> = (0..self.keys.len()).collect();
        let value = self.names(&keys);
        let mut event = Draft::new(Process::Client(process), Kind::Invoke, Function::Assign, value);
        event.seek_to_beginning = true;
        self.record(event.clone());
        event.kind = Kind::Ok;
        self.record(event);
        self.consumers[reader].positions = keys.into_iter().map(|key| (key, 0)).collect();
        loop {
            let invoked = Value::Ops(vec![MicroOp::Poll]);
            self.client(process, Kind::Invoke, Function::Poll, invoked);
            let records = self.read(reader);
            let read = Value::Ops(vec![MicroOp::Polled(records)]);
            self.client(process, Kind::Ok, Function::Poll, read);
            let positions = &self.consumers[reader].positions;
            let at_end = |(key, index): (&usize, &usize)| self.logs[*key].records.len() == *index;
            if positions.iter().all(at_end) {
                return;
            }
        }
    }
}
