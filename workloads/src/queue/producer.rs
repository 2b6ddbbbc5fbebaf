//! A producer client that records sends and their delivery reports in the history.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::time::Duration;

use history::{Draft, Function, Kind, MicroOp, Process, Value};

use super::in_flight::InFlight;
use crate::clients::api::{
    self, DeliveryReports, DriverError, OpenSend, Outcome, ProducerRecord, ProducerSpec, Queued,
};
use crate::shared::clock::now_ms;
use crate::shared::journal::{Journal, ProcessPool, send_value};
use crate::shared::partitions::PartitionTable;
use crate::shared::records::writer::{RecordKey, RecordWriter, Sizing};
use crate::workload::context::Context;

/// A completed send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EndedSend {
    pub(crate) send: OpenSend,
    /// The acknowledged offset, if known, or the error.
    pub(crate) result: Result<Option<i64>, String>,
}

/// How a producer's sends are limited and reported.
pub(crate) struct Completion {
    pub(crate) in_flight: Arc<InFlight>,
    /// Optional listener for completed sends.
    pub(crate) report: Option<mpsc::Sender<EndedSend>>,
}

impl Completion {
    /// Reports to `report`, without an in-flight limit.
    pub(crate) fn alone(report: mpsc::Sender<EndedSend>) -> Self {
        Self { in_flight: Arc::new(InFlight::new(usize::MAX)), report: Some(report) }
    }
}

/// State that the delivery callback needs to record the outcome of a send.
struct Deliveries {
    journal: Arc<Journal>,
    keys: Arc<PartitionTable>,
    pool: ProcessPool,
    in_flight: Arc<InFlight>,
    report: Option<mpsc::Sender<EndedSend>>,
    /// In-flight sends, by (invocation time, process).
    open: Mutex<BTreeMap<(u64, u64), OpenSend>>,
    /// Set when the client is abandoned because a send timed out.
    timed_out: AtomicBool,
    /// Whether `AllBrokersDown` was reported since the last acknowledgement.
    without_broker: AtomicBool,
}

impl Deliveries {
    fn open(&self) -> MutexGuard<'_, BTreeMap<(u64, u64), OpenSend>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn record(&self, send: OpenSend, kind: Kind, value: Value, error: Option<String>) {
        let mut event = Draft::new(Process::Client(send.process), kind, Function::Send, value);
        event.error = error;
        self.open().remove(&(send.since_ns, send.process));
        self.journal.record(event);
        if kind != Kind::Info {
            self.pool.give_back(send.process);
        }
        self.in_flight.leave();
    }

    fn report(&self, send: OpenSend, result: Result<Option<i64>, String>) {
        if let Some(report) = &self.report {
            // Ignore a send error: the receiver is dropped when its phase ends, and the event is
            // already in the history.
            let _ignored = report.send(EndedSend { send, result });
        }
    }
}

impl Drop for Deliveries {
    /// Completes the sends that the client never reported. A closing librdkafka producer has only
    /// 500 ms for its reports, and a send that stayed open would count as a stall.
    fn drop(&mut self) {
        let unreported = std::mem::take(&mut *self.open());
        for send in unreported.into_values() {
            self.failed(send, Outcome { kind: Kind::Info, error: "purge-inflight".to_owned() });
        }
    }
}

impl DeliveryReports for Deliveries {
    fn all_brokers_down(&self) {
        self.without_broker.store(true, Ordering::Relaxed);
    }

    fn acknowledged(&self, send: OpenSend, offset: Option<i64>) {
        let Some(target) = self.keys.get(send.key) else {
            return;
        };
        self.without_broker.store(false, Ordering::Relaxed);
        let value =
            Value::Ops(vec![MicroOp::Sent { key: target.key.clone(), offset, value: send.value }]);
        self.record(send, Kind::Ok, value, None);
        self.report(send, Ok(offset));
    }

    fn failed(&self, send: OpenSend, mut outcome: Outcome) {
        if self.timed_out.load(Ordering::Acquire) && outcome.error.starts_with("purge-") {
            outcome.error = format!("message-timed-out: {}", outcome.error);
        }
        let Some(target) = self.keys.get(send.key) else {
            return;
        };
        let value = send_value(&target.key, send.value);
        self.record(send, outcome.kind, value, Some(outcome.error.clone()));
        self.report(send, Err(outcome.error));
    }
}

/// A producer whose sends are recorded.
pub(crate) struct Producer {
    client: Box<dyn api::Producer>,
    completion: Arc<Deliveries>,
    writer: RecordWriter,
}

impl Producer {
    /// Starts a producer. Fails if the config is inconsistent, or the system is out of threads or
    /// file descriptors.
    pub(crate) fn start(
        context: &Context,
        spec: &ProducerSpec,
        sizing: Sizing,
        completion: Completion,
    ) -> Result<Self, DriverError> {
        let Completion { in_flight, report } = completion;
        let completion = Arc::new(Deliveries {
            journal: Arc::clone(&context.journal),
            keys: Arc::clone(&context.partitions),
            pool: ProcessPool::new(Arc::clone(&context.journal), spec.plan.ordering()),
            in_flight,
            report,
            open: Mutex::default(),
            timed_out: AtomicBool::new(false),
            without_broker: AtomicBool::new(false),
        });
        let client = context.driver.producer(spec, completion.clone())?;
        let writer = context.record_writer(completion.pool.producer, sizing);
        Ok(Self { client, completion, writer })
    }

    /// Records and enqueues a send of `value` to the partition with index `key`. The caller must
    /// hold an `in_flight` slot.
    pub(crate) fn send(&self, key: usize, value: i64, scheduled_ns: Option<u64>) -> Queued {
        self.send_with_key(key, value, scheduled_ns, None)
    }

    pub(crate) fn send_with_key(
        &self,
        key: usize,
        value: i64,
        scheduled_ns: Option<u64>,
        record_key: Option<&RecordKey>,
    ) -> Queued {
        let completion = &self.completion;
        let Some(target) = completion.keys.get(key) else {
            completion.in_flight.leave();
            return Queued::Refused;
        };
        let process = completion.pool.take();
        let since_ns = completion.journal.now_ns();
        let send = OpenSend { process, key, value, since_ns };
        completion.open().insert((since_ns, process), send);
        completion.journal.invoke(
            process,
            Function::Send,
            send_value(&target.key, value),
            scheduled_ns,
        );
        let time_ms = self.client.sets_timestamps().then(now_ms);
        let content = self.writer.encode(target.origin(), value, time_ms, record_key);
        let record = ProducerRecord { topic: &target.topic, partition: target.partition, content };
        self.client.send(send, record)
    }

    /// Returns true if all brokers were down at any time since the last acknowledgement.
    ///
    /// librdkafka 2.12 permanently forgets all brokers if a Metadata response lists a topic but no
    /// brokers (librdkafka issue 5301), which happens while all brokers are fenced.
    pub(crate) fn is_without_broker(&self) -> bool {
        self.completion.without_broker.load(Ordering::Relaxed)
    }

    /// Returns true if the oldest in-flight send is older than `limit`.
    pub(crate) fn has_waited(&self, limit: Duration) -> bool {
        let completion = &self.completion;
        let limit_ns = u64::try_from(limit.as_nanos()).unwrap_or(u64::MAX);
        let oldest_ns = completion.open().keys().next().map(|(since_ns, _)| *since_ns);
        oldest_ns
            .is_some_and(|since_ns| completion.journal.now_ns().saturating_sub(since_ns) > limit_ns)
    }

    /// Returns true, and marks the producer as timed out, if it [has waited](Self::has_waited) for
    /// `limit`. Dropping it then records pending sends as `info`.
    pub(crate) fn is_overdue(&self, limit: Duration) -> bool {
        let overdue = self.has_waited(limit);
        if overdue {
            self.completion.timed_out.store(true, Ordering::Release);
        }
        overdue
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queue::clients::QueueClients;
    use crate::shared::journal::tests::Deaf;
    use crate::shared::plan::QueuePlan;

    #[test]
    fn send_without_a_delivery_report_ends_with_its_client() {
        let context =
            QueueClients::new(QueuePlan::default(), "", Arc::new(Deaf)).unwrap().context();
        let spec = context.producer_spec(context.plan.producer.clone(), "test");
        let (report, ended) = mpsc::channel();
        let completion = Completion::alone(report);
        completion.in_flight.enter();
        let producer =
            Producer::start(&context, &spec, context.planned_sizing(), completion).unwrap();
        let send = OpenSend { process: 0, key: 0, value: 1, since_ns: 0 };
        producer.completion.open().insert((0, 0), send);
        drop(producer);
        assert_eq!(ended.try_recv(), Ok(EndedSend { send, result: Err("purge-inflight".into()) }));
    }
}
