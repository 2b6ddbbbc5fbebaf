//! The model's transactional producers. Each call advances one of them by one step.

use history::{
    Derived, Function, Kind, MicroOp, TXN_END, TXN_INIT, TXN_OFFSETS, TxnEndValue, TxnInitValue,
    TxnOffsetsValue, Value,
};
use rand::RngExt as _;

use super::cluster::{Txn, TxnId, signed};
use super::{Bug, GROUP, INPUT, Model};

/// The producer in this slot transforms the input partition.
const TRANSFORMER: usize = 0;

#[derive(Default)]
pub(super) struct Producer {
    id: u64,
    process: u64,
    open: Option<OpenTxn>,
    /// A transaction that outlived its operation. True if its commit request is still in flight.
    abandoned: Option<(TxnId, bool)>,
}

struct OpenTxn {
    id: TxnId,
    sends: Vec<MicroOp>,
    remaining: usize,
    is_commit_requested: bool,
}

impl Model<'_> {
    pub(super) fn init_producer(&mut self, slot: usize) -> Producer {
        let (id, process, requested_ns) =
            (self.new_process(), self.new_process(), self.time_ns + 1);
        let transactional_id = format!("id-{slot}");
        self.observe(TXN_INIT, TxnInitValue { producer: id, transactional_id, requested_ns });
        Producer { id, process, ..Producer::default() }
    }

    pub(super) fn step_producer(&mut self, slot: usize) {
        let mut producer = std::mem::take(&mut self.producers[slot]);
        if producer.abandoned.is_some() {
            self.resolve(&mut producer);
            producer = self.init_producer(slot);
        } else if let Some(txn) = producer.open.take() {
            producer = self.continue_txn(slot, producer, txn);
        } else {
            producer.open = self.begin(slot, producer.process);
        }
        self.producers[slot] = producer;
    }

    /// Crashes a producer at the end of the run, and lets its transaction time out.
    pub(super) fn close_producer(&mut self, slot: usize) {
        let mut producer = std::mem::take(&mut self.producers[slot]);
        if let Some(txn) = producer.open.take() {
            self.abandon(&mut producer, txn);
        }
        self.resolve(&mut producer);
    }

    fn begin(&mut self, slot: usize, process: u64) -> Option<OpenTxn> {
        let transforms = self.shape.transforms && slot == TRANSFORMER;
        let inputs = if transforms { self.poll_input() } else { Vec::new() };
        if transforms && inputs.is_empty() {
            return None;
        }
        self.client(process, Kind::Invoke, Function::Txn, Value::Ops(Vec::new()));
        self.truth.begun += 1;
        let id = self.cluster.txns.len();
        self.cluster.txns.push(Txn::default());
        let remaining = if transforms { 0 } else { self.rng.random_range(0..3) };
        let mut txn = OpenTxn { id, sends: Vec::new(), remaining, is_commit_requested: false };
        let Some((last, _)) = inputs.last() else {
            self.send(&mut txn);
            return Some(txn);
        };
        let input = self.keys[INPUT].to_string();
        let outputs = inputs.iter().map(|(input_offset, _)| {
            let (output, output_value) = self.send(&mut txn);
            let output = self.keys[output].to_string();
            Derived { input: input.clone(), input_offset: *input_offset, output, output_value }
        });
        let outputs = outputs.collect();
        let (group, offsets) = (GROUP.to_owned(), [(input, last + 1)].into());
        self.observe(TXN_OFFSETS, TxnOffsetsValue { process, group, offsets, outputs });
        self.cluster.txns[id].group_offset = usize::try_from(last + 1).ok();
        Some(txn)
    }

    fn send(&mut self, txn: &mut OpenTxn) -> (usize, i64) {
        let partition = self.rng.random_range(usize::from(self.shape.transforms)..self.keys.len());
        let value = self.new_value(partition);
        let offset = signed(self.cluster.logs[partition].append(value, Some(txn.id)));
        self.cluster.txns[txn.id].partitions.insert(partition);
        // The response to a retry may lack the offset.
        let offset = (!self.trouble()).then_some(offset);
        txn.sends.push(MicroOp::Sent { key: self.keys[partition].clone(), offset, value });
        (partition, value)
    }

    fn continue_txn(&mut self, slot: usize, mut producer: Producer, mut txn: OpenTxn) -> Producer {
        let crashes = self.trouble();
        if crashes {
            self.abandon(&mut producer, txn);
        } else if txn.is_commit_requested {
            self.commit(txn.id);
            self.complete(producer.process, Kind::Ok, txn);
            self.truth.committed += 1;
        } else if txn.remaining > 0 {
            txn.remaining -= 1;
            self.send(&mut txn);
            producer.open = Some(txn);
        } else if self.trouble() {
            return self.take_over(slot, &producer, txn);
        } else if self.rng.random_bool(0.1) {
            self.request_end(&producer, false);
            self.abort(txn.id);
            self.complete(producer.process, Kind::Fail, txn);
            self.truth.aborted += 1;
        } else {
            self.read_past(txn.id);
            self.request_end(&producer, true);
            producer.open = Some(OpenTxn { is_commit_requested: true, ..txn });
        }
        producer
    }

    /// Starts a successor, and then lets `zombie` request a commit.
    fn take_over(&mut self, slot: usize, zombie: &Producer, txn: OpenTxn) -> Producer {
        let is_fenced = !self.trigger(Bug::NoFencing);
        self.cluster.decide(txn.id, !is_fenced);
        let successor = self.init_producer(slot);
        self.request_end(zombie, true);
        let kind = if is_fenced || self.rng.random() { Kind::Info } else { Kind::Ok };
        self.complete(zombie.process, kind, txn);
        self.truth.indeterminate_aborted += 1;
        successor
    }

    fn abandon(&mut self, producer: &mut Producer, txn: OpenTxn) {
        producer.abandoned = Some((txn.id, txn.is_commit_requested));
        let kind = if txn.is_commit_requested { Kind::Info } else { Kind::Fail };
        self.complete(producer.process, kind, txn);
    }

    fn resolve(&mut self, producer: &mut Producer) {
        let Some((id, is_commit_requested)) = producer.abandoned.take() else { return };
        if is_commit_requested && self.rng.random() {
            self.tear(id);
            self.truth.indeterminate_committed += 1;
        } else if is_commit_requested {
            self.cluster.decide(id, false);
            self.truth.indeterminate_aborted += 1;
        } else {
            self.abort(id);
            self.truth.aborted += 1;
        }
    }

    fn commit(&mut self, id: TxnId) {
        if self.cluster.txns[id].group_offset.is_some() && self.trigger(Bug::LoseOffsets) {
            self.cluster.txns[id].group_offset = None;
        }
        if self.trigger(Bug::AbortCommitted) {
            self.cluster.decide(id, false);
        } else {
            self.tear(id);
        }
    }

    /// Commits, but with [`Bug::WrongMarker`] not in the last partition.
    fn tear(&mut self, id: TxnId) {
        let is_torn = self.cluster.txns[id].partitions.len() > 1 && self.trigger(Bug::WrongMarker);
        self.cluster.decide(id, true);
        if let Some((.., commit)) = self.cluster.markers.back_mut().filter(|_| is_torn) {
            *commit = false;
        }
    }

    fn abort(&mut self, id: TxnId) {
        let commit = self.trigger(Bug::CommitAborted);
        self.cluster.decide(id, commit);
        if self.trigger(Bug::DropMarker) {
            self.cluster.markers.pop_back();
        }
        if let Some(offset) = self.cluster.txns[id].group_offset
            && self.trigger(Bug::KeepAbortedOffsets)
        {
            self.cluster.group_offset = offset;
        }
    }

    /// With [`Bug::IgnoreLastStable`], serves an open transaction that then commits.
    fn read_past(&mut self, id: TxnId) {
        let blocked = self.cluster.logs.iter().position(|log| log.oldest_open() == Some(id));
        if let Some(partition) = blocked
            && self.trigger(Bug::IgnoreLastStable)
        {
            self.read_from_start(partition, self.cluster.logs[partition].high_watermark());
            self.cluster.decide(id, true);
        }
    }

    fn request_end(&mut self, producer: &Producer, commit: bool) {
        let Producer { id, process, .. } = *producer;
        self.observe(TXN_END, TxnEndValue { process, producer: id, commit });
    }

    fn complete(&mut self, process: u64, kind: Kind, txn: OpenTxn) {
        self.client(process, kind, Function::Txn, Value::Ops(txn.sends));
    }
}
