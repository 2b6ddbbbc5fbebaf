//! Scripted sends and reads for scenarios, with or without a background workload.

use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use cluster::deadline::Deadline;
use history::ObserverEvent;
use history::{ExemptValue, Key};

use super::clients::QueueClients;
use super::closing::ClosingWrites;
use super::producer::{Completion, EndedSend, Producer};
use crate::clients::api::{OpenSend, Queued};
use crate::shared::plan::{Acks, ProducerPlan};
use crate::shared::records::writer::{RecordKey, Sizing};
use crate::shared::stop::Stop;
use crate::shared::thread::{ClientError, on_thread};
use crate::workload::context::Context;

/// First value of scripted sends. Far above the values that a workload sends to the same partition.
const FIRST_VALUE: i64 = 1_000_000;

const OUT_OF_SEQUENCE: &str = "out-of-order-sequence-number";

/// A client that has lost all brokers for this long is assumed never to reconnect.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(4);
/// Interval between checks of whether the client has lost all brokers.
const CONNECTION_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Outcomes of a group of scripted sends.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sent {
    pub acknowledged: usize,
    /// The error of each failed send.
    pub refused: Vec<String>,
    /// Sends still in flight at the timeout. They may yet succeed.
    pub unanswered: usize,
}

/// Performs scripted sends. Keeps one producer per `acks` value from first use, so that cached
/// metadata carries over between sends.
pub struct ScriptedClient {
    context: Context,
    producers: Vec<(Acks, ScriptedProducer)>,
    record_key: Option<RecordKey>,
}

struct ScriptedProducer {
    producer: Producer,
    reports: Receiver<EndedSend>,
}

impl QueueClients {
    /// Returns a handle for scripted sends. Dropping it records its in-flight sends as `info`.
    pub fn by_hand(&self) -> ScriptedClient {
        ScriptedClient { context: self.context(), producers: Vec::new(), record_key: None }
    }

    /// Reads partition `key` from the beginning to its current end.
    ///
    /// # Errors
    /// Fails if the driver rejects the config, or a thread cannot be spawned or panics.
    pub async fn read_once(
        &self,
        key: &Key,
        limit: Duration,
        stop: &Stop,
    ) -> Result<(), ClientError> {
        let keys = std::slice::from_ref(key);
        // No expected end is passed, so the partition is always reported as unread. Ignore that.
        self.final_reads(keys, &ClosingWrites::new(), limit, stop).await.map(drop)
    }
}

impl ScriptedClient {
    /// The `client.id` of its producers.
    pub const CLIENT_ID: &str = "highwater-scripted";

    /// Sets the record key of the following sends.
    pub fn set_record_key(&mut self, key: Option<RecordKey>) {
        self.record_key = key;
    }

    /// Sends `count` new values to partition `key` and waits up to `limit` for the outcomes. If
    /// `must` is set, a client that has permanently lost its brokers or its sequence is replaced
    /// once, and the replacement sends new values.
    ///
    /// # Errors
    /// Fails if the driver rejects the config, or a thread cannot be spawned or panics. Broker
    /// errors are reported in [`Sent`].
    pub async fn send(
        &mut self,
        key: &Key,
        count: usize,
        acks: Acks,
        limit: Duration,
        must: bool,
    ) -> Result<Sent, ClientError> {
        let Some(index) = self.context.partitions.index_of(key) else {
            let refused =
                vec![format!("unknown-key: `{key}` is not a partition of this run"); count];
            return Ok(Sent { refused, ..Sent::default() });
        };
        // Extend the deadline for CPU starvation only if the sends must succeed. Other sends are
        // timed relative to the brokers' timers, which keep running.
        let until = Arc::new(if must {
            Deadline::after(limit)
        } else {
            Deadline::with_hard_limit(limit, limit)
        });
        let mut sent = self.send_once(index, count, acks, Arc::clone(&until), must).await?;
        let mut missing = sent.unanswered;
        // After its acknowledged records were lost, librdkafka's producer fails every send.
        if must
            && until.expiry().is_none()
            && sent.refused.iter().any(|error| error == OUT_OF_SEQUENCE)
        {
            let failed = self.producers.pop_if(|(its, _)| *its == acks);
            on_thread("scripted-close", move || drop(failed))?.joined().await?;
            missing += sent.refused.drain(..).count();
        }
        if missing > 0 && until.expiry().is_none() {
            let again = self.send_once(index, missing, acks, until, false).await?;
            sent.acknowledged += again.acknowledged;
            sent.refused.extend(again.refused);
            sent.unanswered = again.unanswered;
        }
        Ok(sent)
    }

    /// Sends with one client. Returns before `until` only if all sends complete or the client is
    /// abandoned.
    async fn send_once(
        &mut self,
        key: usize,
        count: usize,
        acks: Acks,
        until: Arc<Deadline>,
        may_give_up: bool,
    ) -> Result<Sent, ClientError> {
        let known = self.producers.iter().position(|(its, _)| *its == acks);
        let mut producer = match known {
            Some(place) => self.producers.swap_remove(place).1,
            None => self.start(acks)?,
        };
        self.context.values.used(key, FIRST_VALUE - 1);
        let values: Vec<i64> = (0..count).map(|_| self.context.values.fresh(key)).collect();
        if acks != Acks::All
            && let (Some(first), Some(last)) = (values.first(), values.last())
            && let Some(target) = self.context.partitions.get(key)
        {
            let value = ExemptValue { key: target.key.to_string(), first: *first, last: *last };
            self.context.journal.observe(ObserverEvent::Exempt(value));
        }
        let record_key = self.record_key.clone();
        if let (Some(record_key), Some(target)) = (&record_key, self.context.partitions.get(key)) {
            self.context.journal.observe(record_key.event(&target.key, values.clone()));
        }
        let sending = on_thread("scripted-send", move || {
            let (sent, is_usable) =
                producer.send(key, &values, record_key.as_ref(), &until, may_give_up);
            // Drop an unusable producer on this thread: completing its in-flight sends blocks.
            (is_usable.then_some(producer), sent)
        })?;
        let (producer, sent) = sending.joined().await?;
        self.producers.extend(producer.map(|producer| (acks, producer)));
        Ok(sent)
    }

    fn start(&self, acks: Acks) -> Result<ScriptedProducer, ClientError> {
        let plan = ProducerPlan { acks, ..self.context.plan.producer.clone() };
        let config = self.context.producer_spec(plan, Self::CLIENT_ID);
        let (report, reports) = mpsc::channel();
        let completion = Completion::alone(report);
        let sizing = Sizing::AtLeast(self.context.plan.producer.value_bytes);
        let producer =
            Producer::start(&self.context, &config, sizing, completion).map_err(|reason| {
                ClientError::Settings { client: "producer", reason: reason.message }
            })?;
        Ok(ScriptedProducer { producer, reports })
    }
}

impl ScriptedProducer {
    /// Sends `values`. Returns the outcomes and whether the client is still usable.
    fn send(
        &mut self,
        key: usize,
        values: &[i64],
        record_key: Option<&RecordKey>,
        until: &Deadline,
        may_give_up: bool,
    ) -> (Sent, bool) {
        let mut sent = Sent::default();
        // Enqueue failures arrive on `reports` too. Stop at a fatal error, after which every send
        // would fail.
        let is_broken = values.iter().any(|value| {
            self.producer.send_with_key(key, *value, None, record_key) == Queued::Broken
        });
        let is_ours = |send: &OpenSend| values.contains(&send.value);
        let mut without_broker_since = None;
        sent.unanswered = values.len();
        while sent.unanswered > 0 && until.expiry().is_none() {
            let left = until.remaining().max(Duration::from_millis(5));
            match self.reports.recv_timeout(left.min(CONNECTION_CHECK_INTERVAL)) {
                // A late report from an earlier call.
                Ok(ended) if !is_ours(&ended.send) => {}
                Ok(ended) => {
                    sent.unanswered -= 1;
                    match ended.result {
                        Ok(_) => sent.acknowledged += 1,
                        Err(error) => sent.refused.push(error),
                    }
                }
                Err(RecvTimeoutError::Timeout) if self.producer.is_without_broker() => {
                    let since = *without_broker_since.get_or_insert_with(Instant::now);
                    if may_give_up && since.elapsed() > RECONNECT_TIMEOUT {
                        tracing::debug!("client cannot reconnect to the brokers; replacing it");
                        return (sent, false);
                    }
                }
                Err(RecvTimeoutError::Timeout) => without_broker_since = None,
                Err(RecvTimeoutError::Disconnected) => break,
            }
        }
        (sent, !is_broken)
    }
}
