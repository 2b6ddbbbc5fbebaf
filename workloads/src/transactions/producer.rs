//! A transactional producer that records its transactions in the history.
//!
//! A transaction's outcome depends on the calls made, not on their errors: it is `fail` if no
//! commit was requested, and `info` if a commit returned any error.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use cluster::deadline::Deadline;
use history::ObserverEvent;
use history::{
    Derived, Draft, Function, Key, Kind, MicroOp, Process, TxnEndValue, TxnInitValue,
    TxnOffsetsValue, Value,
};

use crate::clients::api::{
    DeliveryReports, GroupMember, OpenSend, Outcome, Producer, ProducerRecord, ProducerSpec,
    TRANSACTION_CALL_TIMEOUT, TransactionCall,
};
use crate::shared::clock::now_ms;
use crate::shared::plan::{Acks, ProducerPlan};
use crate::shared::records::writer::{RecordKey, RecordWriter, Sizing};
use crate::workload::context::Context;

const DEADLINE_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The error of a deliberate abort.
const ABORTED: &str = "aborted";
/// The error of a transaction whose producer was dropped.
const CRASHED: &str = "crashed";

/// A send's value, and its offset or error.
type Delivery = (i64, Result<Option<i64>, String>);

struct Reports(mpsc::Sender<Delivery>);

impl DeliveryReports for Reports {
    // Ignore send errors: the transactions of a dropped producer are already recorded.
    fn acknowledged(&self, send: OpenSend, offset: Option<i64>) {
        let _ = self.0.send((send.value, Ok(offset)));
    }

    fn failed(&self, send: OpenSend, outcome: Outcome) {
        let _ = self.0.send((send.value, Err(outcome.error)));
    }

    fn all_brokers_down(&self) {}
}

/// An open transaction.
#[derive(Default)]
struct Transaction {
    /// The partition and acknowledged offset of each send, by value. Values increase.
    sends: BTreeMap<i64, (Key, Option<i64>)>,
    in_flight: usize,
    /// The first error, after which the transaction must not commit.
    error: Option<String>,
    is_commit_requested: bool,
}

impl Transaction {
    fn deliver(&mut self, (value, result): Delivery) {
        // An aborted transaction's reports may arrive during the next one.
        let Some((_, offset)) = self.sends.get_mut(&value) else { return };
        self.in_flight -= 1;
        match result {
            Ok(acknowledged) => *offset = acknowledged,
            Err(error) => self.fail(error),
        }
    }

    fn fail(&mut self, error: String) {
        self.error.get_or_insert(error);
    }
}

/// The offsets that a transaction commits for a group.
pub(super) struct Consumed<'a> {
    pub(super) group: &'a str,
    pub(super) member: &'a GroupMember,
    /// The next offset to read from each partition.
    pub(super) offsets: BTreeMap<Key, i64>,
    pub(super) outputs: Vec<Derived>,
}

/// One producer instance. Dropping it abandons its open transaction, as a crash does.
pub(super) struct TransactionalProducer {
    context: Context,
    /// Identifies this instance in the history. It is also its history process, which ends with
    /// the first indeterminate transaction, as the instance does.
    number: u64,
    /// `None` once the client's state is unknown.
    client: Option<Box<dyn Producer>>,
    writer: RecordWriter,
    deliveries: mpsc::Receiver<Delivery>,
    open: Option<Transaction>,
}

impl TransactionalProducer {
    /// Creates a producer, which fences the earlier ones with the transactional ID `id`.
    pub(super) fn start(context: &Context, id: &str) -> Result<Self, String> {
        let mut plan = ProducerPlan {
            acks: Acks::All,
            idempotence: Some(true),
            retries: None,
            max_in_flight: context.plan.producer.max_in_flight.min(5),
            ..context.plan.producer.clone()
        };
        plan.extra.retain(|name, _| !name.starts_with("max.in.flight"));
        let instance = context.journal.new_producer(plan.ordering());
        let number = context.journal.new_process_of(instance);
        let spec = ProducerSpec {
            transactional_id: Some(id.to_owned()),
            ..context.producer_spec(plan, &format!("highwater-transactional-{number}"))
        };
        let (sender, deliveries) = mpsc::channel();
        let requested_ns = context.journal.now_ns();
        let client = context.driver.producer(&spec, Arc::new(Reports(sender)));
        let client = Some(client.map_err(|error| error.to_string())?);
        let sizing = context.variety.map_or(Sizing::MINIMAL, Sizing::Varied);
        let writer = context.record_writer(instance, sizing);
        let producer =
            Self { context: context.clone(), number, client, writer, deliveries, open: None };
        producer.call(&TransactionCall::Init)?;
        let init = TxnInitValue { producer: number, transactional_id: id.to_owned(), requested_ns };
        context.journal.observe(ObserverEvent::TxnInit(init));
        Ok(producer)
    }

    /// Returns false if the producer must be replaced.
    pub(super) const fn is_usable(&self) -> bool {
        self.client.is_some()
    }

    pub(super) const fn is_in_transaction(&self) -> bool {
        self.open.is_some()
    }

    fn call(&self, call: &TransactionCall<'_>) -> Result<(), String> {
        self.client.as_ref().ok_or("producer-closed")?.transact(call).map_err(|error| error.code)
    }

    /// Begins a transaction. None may be open.
    pub(super) fn begin(&mut self) -> Result<(), String> {
        self.context.journal.invoke(self.number, Function::Txn, Value::Ops(Vec::new()), None);
        self.open = Some(Transaction::default());
        self.call(&TransactionCall::Begin).inspect_err(|error| {
            self.complete(Kind::Fail, Some(error.clone()));
            self.close();
        })
    }

    /// Enqueues a new value for the partition with index `key`, and returns it. Returns `None` if
    /// no transaction is open.
    pub(super) fn send(&mut self, key: usize) -> Option<i64> {
        self.send_with_key(key, None)
    }

    /// Like [`Self::send`], with the record key of a scenario step.
    pub(super) fn send_with_key(
        &mut self,
        key: usize,
        record_key: Option<&RecordKey>,
    ) -> Option<i64> {
        let (client, open) = (self.client.as_ref()?, self.open.as_mut()?);
        let target = self.context.partitions.get(key)?;
        let value = self.context.next_transactional_value.fetch_add(1, Ordering::Relaxed);
        open.sends.insert(value, (target.key.clone(), None));
        open.in_flight += 1;
        if let Some(record_key) = record_key {
            self.context.journal.observe(record_key.event(&target.key, vec![value]));
        }
        let time_ms = client.sets_timestamps().then(now_ms);
        let content = self.writer.encode(target.origin(), value, time_ms, record_key);
        let record = ProducerRecord { topic: &target.topic, partition: target.partition, content };
        // A rejected send gets a delivery report too.
        client.send(OpenSend { process: self.number, key, value, since_ns: 0 }, record);
        Some(value)
    }

    /// Waits until every send is acknowledged. After an error, the transaction can only abort.
    pub(super) fn flush(&mut self) -> Result<(), String> {
        let open = self.open.as_mut().ok_or("no-open-transaction")?;
        let deadline = Deadline::for_attempt(TRANSACTION_CALL_TIMEOUT);
        while open.in_flight > 0 && open.error.is_none() {
            match self.deliveries.recv_timeout(DEADLINE_CHECK_INTERVAL) {
                Ok(delivery) => open.deliver(delivery),
                Err(mpsc::RecvTimeoutError::Timeout) if deadline.expiry().is_none() => {}
                Err(_) => open.fail("message-timed-out".to_owned()),
            }
        }
        open.error.clone().map_or(Ok(()), Err)
    }

    /// Adds offsets to the transaction. After an error, the transaction can only abort.
    pub(super) fn send_offsets(&mut self, consumed: Consumed<'_>) {
        if self.flush().is_err() {
            return;
        }
        let Consumed { group, member, offsets, outputs } = consumed;
        let table = &self.context.partitions;
        let by_partition = offsets.iter().filter_map(|(key, offset)| {
            Some((table.get(table.index_in_history(key)?)?.topic_partition(), *offset))
        });
        let by_partition: Vec<_> = by_partition.collect();
        let value = TxnOffsetsValue {
            process: self.number,
            group: group.to_owned(),
            offsets: offsets.iter().map(|(key, offset)| (key.to_string(), *offset)).collect(),
            outputs,
        };
        self.context.journal.observe(ObserverEvent::TxnOffsets(value));
        let sent = self.call(&TransactionCall::SendOffsets { offsets: &by_partition, member });
        if let (Err(error), Some(open)) = (sent, &mut self.open) {
            open.fail(error);
        }
    }

    /// Commits the transaction, or aborts it if any part of it has failed.
    pub(super) fn commit(&mut self) -> Result<(), String> {
        if let Err(error) = self.flush() {
            // The abort's own error matters less than its cause.
            let _ = self.abort();
            return Err(error);
        }
        let result = self.end(true);
        self.complete(if result.is_ok() { Kind::Ok } else { Kind::Info }, result.clone().err());
        result
    }

    /// Aborts the transaction without waiting for its sends.
    pub(super) fn abort(&mut self) -> Result<(), String> {
        let cause = self.open.as_ref().ok_or("no-open-transaction")?.error.clone();
        let result = self.end(false);
        self.complete(Kind::Fail, Some(cause.unwrap_or_else(|| ABORTED.to_owned())));
        result
    }

    fn end(&mut self, commit: bool) -> Result<(), String> {
        if let Some(open) = &mut self.open {
            open.is_commit_requested = commit;
        }
        let end = TxnEndValue { process: self.number, producer: self.number, commit };
        self.context.journal.observe(ObserverEvent::TxnEnd(end));
        let call = if commit { TransactionCall::Commit } else { TransactionCall::Abort };
        self.call(&call).inspect_err(|_| self.close())
    }

    /// Records the completion of the open transaction, if there is one.
    fn complete(&mut self, kind: Kind, error: Option<String>) {
        let Some(mut open) = self.open.take() else { return };
        self.deliveries.try_iter().for_each(|delivery| open.deliver(delivery));
        let sends = open.sends.into_iter();
        let sends = sends.map(|(value, (key, offset))| MicroOp::Sent { key, offset, value });
        let value = Value::Ops(sends.collect());
        let event = Draft::new(Process::Client(self.number), kind, Function::Txn, value);
        self.context.journal.record(Draft { error, ..event });
    }

    fn close(&mut self) {
        if let Some(client) = self.client.take() {
            self.context.closing.close(client);
        }
    }
}

impl Drop for TransactionalProducer {
    fn drop(&mut self) {
        // A panic can unwind from a commit.
        let may_commit = self.open.as_ref().is_some_and(|open| open.is_commit_requested);
        self.complete(if may_commit { Kind::Info } else { Kind::Fail }, Some(CRASHED.to_owned()));
        self.close();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;
    use crate::clients::api::{Consumer, ConsumerSpec, Driver, DriverError, Queued};
    use crate::queue::clients::QueueClients;
    use crate::shared::journal::tests::Events;
    use crate::shared::plan::QueuePlan;

    /// A library in which one kind of call fails.
    struct FakeLibrary {
        failing: &'static str,
        calls: Arc<Mutex<Vec<&'static str>>>,
        reports: Option<Arc<dyn DeliveryReports>>,
    }

    impl Driver for FakeLibrary {
        fn producer(
            &self,
            _: &ProducerSpec,
            reports: Arc<dyn DeliveryReports>,
        ) -> Result<Box<dyn Producer>, DriverError> {
            Ok(Box::new(Self { calls: self.calls.clone(), reports: Some(reports), ..*self }))
        }

        fn consumer(&self, _: &ConsumerSpec<'_>) -> Result<Box<dyn Consumer>, DriverError> {
            Err(DriverError::new("unsupported".into()))
        }
    }

    impl Producer for FakeLibrary {
        fn send(&self, send: OpenSend, _: ProducerRecord<'_>) -> Queued {
            let reports = self.reports.as_ref().unwrap();
            if self.failing == "send" {
                reports.failed(send, Outcome { kind: Kind::Info, error: "send".into() });
            } else {
                reports.acknowledged(send, Some(7));
            }
            Queued::Yes
        }

        fn transact(&self, call: &TransactionCall<'_>) -> Result<(), DriverError> {
            let name = match call {
                TransactionCall::Init | TransactionCall::Begin => return Ok(()),
                TransactionCall::SendOffsets { .. } => "offsets",
                TransactionCall::Commit => "commit",
                TransactionCall::Abort => "abort",
            };
            self.calls.lock().unwrap().push(name);
            if name == self.failing { Err(DriverError::new(name.into())) } else { Ok(()) }
        }
    }

    #[test]
    fn transaction_is_indeterminate_only_if_its_commit_returned_an_error() {
        type End = fn(&mut TransactionalProducer);
        let commit: End = |producer| drop(producer.commit());
        let abort: End = |producer| drop(producer.abort());
        for (failing, end, kind, error, expected_calls, is_usable) in [
            ("", commit, Kind::Ok, None, "offsets commit", true),
            ("commit", commit, Kind::Info, Some("commit"), "offsets commit", false),
            ("send", commit, Kind::Fail, Some("send"), "abort", true),
            ("offsets", commit, Kind::Fail, Some("offsets"), "offsets abort", true),
            ("abort", abort, Kind::Fail, Some(ABORTED), "offsets abort", false),
            ("", |_| {}, Kind::Fail, Some(CRASHED), "offsets", true),
        ] {
            let (events, calls) = (Arc::new(Events::default()), Arc::new(Mutex::default()));
            let clients = QueueClients::new(QueuePlan::default(), "", events.clone()).unwrap();
            let driver = Arc::new(FakeLibrary { failing, calls: calls.clone(), reports: None });
            let context = Context { driver, ..clients.context() };
            let mut producer = TransactionalProducer::start(&context, "id").unwrap();
            producer.begin().unwrap();
            let value = producer.send(0).unwrap();
            let (member, offsets) = (&GroupMember { number: 1, _kept: None }, BTreeMap::new());
            producer.send_offsets(Consumed { group: "g", member, offsets, outputs: Vec::new() });
            end(&mut producer);
            assert_eq!(producer.is_usable(), is_usable, "{failing}");
            drop(producer);
            let last = events.0.lock().unwrap().pop().unwrap();
            assert_eq!((last.kind, last.error.as_deref()), (kind, error), "{failing}");
            let (key, offset) = (Key::new("orders", 0), (failing != "send").then_some(7));
            assert_eq!(last.value, Value::Ops(vec![MicroOp::Sent { key, offset, value }]));
            assert_eq!(calls.lock().unwrap().join(" "), expected_calls, "{failing}");
        }
    }
}
