//! A producer client that records sends and their delivery reports in the history.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use history::{Draft, Function, Kind, MicroOp, Process, Value};
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::message::{DeliveryResult, Message};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _, ProducerContext};
use rdkafka::{ClientConfig, ClientContext};

use super::in_flight::InFlight;
use crate::config::is_acknowledged;
use crate::context::Context;
use crate::journal::{Journal, ProcessPool, send_value};
use crate::logs;
use crate::outcome::{self, Outcome};
use crate::partitions::PartitionTable;
use crate::values::payload_of;

/// A send that has been invoked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OpenSend {
    pub(crate) process: u64,
    /// Index of the partition in the `PartitionTable`.
    pub(crate) key: usize,
    pub(crate) value: i64,
    /// Invocation time.
    pub(crate) since_ns: u64,
}

/// A completed send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EndedSend {
    pub(crate) send: OpenSend,
    /// The acknowledged offset, if known, or the error.
    pub(crate) result: Result<Option<i64>, String>,
}

/// State that the delivery callback needs to record the outcome of a send.
pub(crate) struct Completion {
    journal: Arc<Journal>,
    keys: Arc<PartitionTable>,
    pool: Arc<ProcessPool>,
    in_flight: Arc<InFlight>,
    /// Optional listener for completed sends.
    report: Option<mpsc::Sender<EndedSend>>,
    /// Minimum size of a record value.
    value_bytes: usize,
    /// False with acks=0.
    acknowledged: bool,
    /// In-flight sends, as (invocation time, process).
    open: Mutex<BTreeSet<(u64, u64)>>,
    /// Set when the client is abandoned because a send timed out.
    timed_out: AtomicBool,
    /// Whether `AllBrokersDown` was reported since the last acknowledgement.
    without_broker: AtomicBool,
}

impl Completion {
    pub(crate) fn new(
        journal: &Arc<Journal>,
        keys: &Arc<PartitionTable>,
        pool: &Arc<ProcessPool>,
        in_flight: &Arc<InFlight>,
        report: Option<mpsc::Sender<EndedSend>>,
    ) -> Self {
        Self {
            journal: Arc::clone(journal),
            keys: Arc::clone(keys),
            pool: Arc::clone(pool),
            in_flight: Arc::clone(in_flight),
            report,
            value_bytes: 0,
            acknowledged: true,
            open: Mutex::default(),
            timed_out: AtomicBool::new(false),
            without_broker: AtomicBool::new(false),
        }
    }

    /// Pads record values to at least `value_bytes`.
    pub(crate) const fn with_value_bytes(mut self, value_bytes: usize) -> Self {
        self.value_bytes = value_bytes;
        self
    }

    /// Creates the state for a client with its own process pool and no in-flight limit.
    pub(crate) fn alone(context: &Context, report: mpsc::Sender<EndedSend>) -> Self {
        let journal = &context.journal;
        let pool = Arc::new(ProcessPool::new(Arc::clone(journal)));
        let in_flight = Arc::new(InFlight::new(usize::MAX));
        Self::new(journal, &context.partitions, &pool, &in_flight, Some(report))
    }

    fn open(&self) -> MutexGuard<'_, BTreeSet<(u64, u64)>> {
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
            // The receiver is dropped when its phase ends. The event is already recorded.
            let _unheard = report.send(EndedSend { send, result });
        }
    }

    fn acknowledged(&self, send: OpenSend, offset: i64) {
        let Some(target) = self.keys.get(send.key) else {
            return;
        };
        if !self.acknowledged {
            let error = "not-acknowledged".to_owned();
            let value = send_value(&target.key, send.value);
            self.record(send, Kind::Info, value, Some(error.clone()));
            return self.report(send, Err(error));
        }
        self.without_broker.store(false, Ordering::Relaxed);
        // The offset is negative if the broker recognized a duplicate sequence number but did not
        // return the original offset.
        let offset = Some(offset).filter(|offset| *offset >= 0);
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

/// Producer context that handles delivery reports.
pub(crate) struct DeliveryContext(Completion);

impl ClientContext for DeliveryContext {
    fn log(&self, level: RDKafkaLogLevel, facility: &str, text: &str) {
        logs::line(level, facility, text);
    }

    fn error(&self, error: KafkaError, reason: &str) {
        if error.rdkafka_error_code() == Some(RDKafkaErrorCode::AllBrokersDown) {
            self.0.without_broker.store(true, Ordering::Relaxed);
        }
        logs::error(&error, reason);
    }
}

impl ProducerContext for DeliveryContext {
    type DeliveryOpaque = Box<OpenSend>;

    fn delivery(&self, result: &DeliveryResult<'_>, send: Box<OpenSend>) {
        match result {
            Ok(message) => self.0.acknowledged(*send, message.offset()),
            Err((error, _)) => self.0.failed(*send, outcome::of_delivery(error)),
        }
    }
}

/// Result of enqueueing a send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Queued {
    /// Enqueued. A delivery report will follow.
    Yes,
    /// Rejected and recorded as `fail`.
    Refused,
    /// Rejected with a fatal error and recorded as `fail`. The client must be replaced.
    Broken,
}

/// A producer client and the thread that serves its delivery reports.
pub(crate) struct Producer {
    client: Arc<BaseProducer<DeliveryContext>>,
    over: Arc<AtomicBool>,
    poller: Option<JoinHandle<()>>,
}

impl Producer {
    /// Creates the client and its polling thread. No broker needs to be reachable.
    ///
    /// # Errors
    /// Fails if the config is inconsistent, or the system is out of threads or file descriptors.
    pub(crate) fn start(
        config: &ClientConfig,
        mut completion: Completion,
    ) -> Result<Self, KafkaError> {
        completion.acknowledged = is_acknowledged(config);
        let client: BaseProducer<DeliveryContext> =
            config.create_with_context(DeliveryContext(completion))?;
        let client = Arc::new(client);
        let over = Arc::new(AtomicBool::new(false));
        let poller = thread::Builder::new()
            .name("producer-reports".to_owned())
            .spawn({
                let (client, over) = (Arc::clone(&client), Arc::clone(&over));
                move || {
                    while !over.load(Ordering::Acquire) {
                        client.poll(Duration::from_millis(100));
                    }
                }
            })
            .map_err(|error| KafkaError::ClientCreation(error.to_string()))?;
        Ok(Self { client, over, poller: Some(poller) })
    }

    /// Records and enqueues a send of `value` to the partition with index `key`. The caller must
    /// hold an `in_flight` slot.
    pub(crate) fn send(&self, key: usize, value: i64, scheduled_ns: Option<u64>) -> Queued {
        let completion = &self.client.context().0;
        let Some(target) = completion.keys.get(key) else {
            completion.in_flight.leave();
            return Queued::Refused;
        };
        let process = completion.pool.take();
        let since_ns = completion.journal.now_ns();
        completion.open().insert((since_ns, process));
        completion.journal.invoke(
            process,
            Function::Send,
            send_value(&target.key, value),
            scheduled_ns,
        );
        let send = OpenSend { process, key, value, since_ns };
        let payload = payload_of(value, completion.value_bytes);
        let record: BaseRecord<'_, (), String, Box<OpenSend>> =
            BaseRecord::with_opaque_to(&target.topic, Box::new(send))
                .partition(target.partition)
                .payload(&payload);
        let Err((error, _)) = self.client.send(record) else {
            return Queued::Yes;
        };
        completion.failed(send, outcome::of_enqueue(&error));
        if error.rdkafka_error_code() == Some(RDKafkaErrorCode::Fatal) {
            Queued::Broken
        } else {
            Queued::Refused
        }
    }
}

impl Producer {
    /// Returns true if all brokers were down at any time since the last acknowledgement.
    ///
    /// librdkafka 2.12 permanently forgets all brokers if a Metadata response lists a topic but no
    /// brokers (librdkafka issue 5301), which happens while all brokers are fenced.
    pub(crate) fn is_without_broker(&self) -> bool {
        self.client.context().0.without_broker.load(Ordering::Relaxed)
    }

    /// Returns true, and marks the producer as timed out, if its oldest in-flight send is older
    /// than `limit`. Dropping it then records pending sends as `info`.
    pub(crate) fn is_overdue(&self, limit: Duration) -> bool {
        let completion = &self.client.context().0;
        let limit_ns = u64::try_from(limit.as_nanos()).unwrap_or(u64::MAX);
        let oldest_ns = completion.open().first().map(|(since_ns, _)| *since_ns);
        let overdue = oldest_ns.is_some_and(|since_ns| {
            completion.journal.now_ns().saturating_sub(since_ns) > limit_ns
        });
        if overdue {
            completion.timed_out.store(true, Ordering::Release);
        }
        overdue
    }
}

impl Drop for Producer {
    /// Abandons in-flight sends, which are recorded as `info`.
    fn drop(&mut self) {
        self.over.store(true, Ordering::Release);
        if let Some(poller) = self.poller.take()
            && poller.join().is_err()
        {
            tracing::error!("the thread that serves delivery reports has panicked");
        }
    }
}
