//! Closing writes: one acknowledged record per partition at the end of a run.

use std::collections::BTreeMap;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use cluster::deadline::Deadline;
use history::ObserverEvent;
use history::{ClosingValue, Key};

use super::clients::QueueClients;
use super::producer::{Completion, EndedSend, Producer};
use crate::clients::api::{DriverError, ProducerSpec, Queued};
use crate::shared::journal::millis;
use crate::shared::plan::{Acks, ProducerPlan};
use crate::shared::records::writer::Sizing;
use crate::shared::stop::Stop;
use crate::shared::thread::{ClientError, on_thread};
use crate::shared::values::NextValues;
use crate::workload::context::Context;

/// How long one attempt may take before a fresh value is tried.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
/// Backoff before retrying a partition after a failed attempt.
const RETRY_AFTER: Duration = Duration::from_millis(200);

/// The last acknowledged write to a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClosingWrite {
    /// Greater than all earlier values sent to the partition.
    pub value: i64,
    /// `None` if the broker acknowledged a duplicate retry without an offset.
    pub offset: Option<i64>,
}

/// The closing write of each partition, or why there is none.
pub(crate) type ClosingWrites = BTreeMap<Key, Result<ClosingWrite, String>>;

/// Retry state of a partition that has no closing write yet.
struct Pending {
    in_flight: bool,
    not_before: Instant,
    last_error: String,
}

impl QueueClients {
    /// Writes one closing value to each partition in `keys`, always with acks=all. Retries with a
    /// new value until a write is acknowledged, `limit` expires or `stop` is requested.
    ///
    /// # Errors
    /// Fails if the driver rejects the config, or a thread cannot be spawned or panics. Broker
    /// errors and timeouts are reported per partition.
    pub async fn closing_writes(
        &self,
        keys: &[Key],
        limit: Duration,
        stop: &Stop,
    ) -> Result<ClosingWrites, ClientError> {
        let context = self.context().with_own_client();
        let (keys, stop) = (keys.to_vec(), stop.clone());
        let writing = move || {
            let plan = safe(&context.plan.producer);
            let (results, outcome) = write(&context, plan, &keys, limit, &stop)?;
            context.journal.observe(ObserverEvent::Closing(outcome));
            Ok::<_, DriverError>(results)
        };
        on_thread("closing-writes", writing)?
            .joined()
            .await?
            .map_err(|reason| ClientError::Settings { client: "producer", reason: reason.message })
    }
}

/// Writes with the workload's library, and returns the last error of each partition without success.
pub(super) fn write_with_library(
    context: &Context,
    keys: &[Key],
    limit: Duration,
    stop: &Stop,
) -> BTreeMap<String, String> {
    // The library or the brokers may lack idempotence if the workload did without it.
    let own = &context.plan.producer;
    let plan = ProducerPlan { idempotence: Some(own.is_idempotent()), ..safe(own) };
    match write(context, plan, keys, limit, stop) {
        Ok((_, outcome)) => outcome.errors,
        Err(error) => keys.iter().map(|key| (key.to_string(), error.code.clone())).collect(),
    }
}

/// Returns `plan` with acks=all, one in-flight request, no linger and default retries. Idempotence
/// stays off if the run turned it off, because the broker may lack it.
fn safe(plan: &ProducerPlan) -> ProducerPlan {
    const PINNED: &[&str] = &[
        "acks",
        "request.required.acks",
        "enable.idempotence",
        "enable.gapless.guarantee",
        "message.timeout.ms",
        "delivery.timeout.ms",
        "message.send.max.retries",
        "retries",
        "max.in.flight",
        "max.in.flight.requests.per.connection",
        "linger.ms",
        "queue.buffering.max.ms",
    ];
    let mut extra = plan.extra.clone();
    extra.retain(|key, _| !PINNED.contains(&key.as_str()));
    ProducerPlan {
        acks: Acks::All,
        idempotence: plan.idempotence.filter(|is_on| !is_on),
        retries: None,
        max_in_flight: 1,
        linger_ms: 0,
        extra,
        ..plan.clone()
    }
}

/// State of the closing write phase.
struct Closer<'a> {
    context: &'a Context,
    values: &'a NextValues,
    config: ProducerSpec,
    report: mpsc::Sender<EndedSend>,
    pending: BTreeMap<usize, Pending>,
    results: ClosingWrites,
}

fn write(
    context: &Context,
    plan: ProducerPlan,
    keys: &[Key],
    limit: Duration,
    stop: &Stop,
) -> Result<(ClosingWrites, ClosingValue), DriverError> {
    let deadline = Deadline::after(limit);
    let (report, reports) = mpsc::channel();
    let mut closer = Closer {
        context,
        values: &context.values,
        config: context.producer_spec(plan, "highwater-closing"),
        report,
        pending: BTreeMap::new(),
        results: ClosingWrites::new(),
    };
    closer.take_on(keys);
    let mut producer = closer.start()?;
    while !closer.pending.is_empty() && deadline.expiry().is_none() && !stop.is_stopped() {
        if closer.attempt(&producer) == Queued::Broken || producer.is_overdue(ATTEMPT_TIMEOUT) {
            // Dropping the old producer records its in-flight sends as `info`.
            producer = closer.start()?;
        }
        if let Ok(ended) = reports.recv_timeout(Duration::from_millis(20)) {
            closer.settle(&ended);
        }
        for ended in reports.try_iter() {
            closer.settle(&ended);
        }
    }
    let expiry = deadline.expiry();
    // Abandons in-flight sends. Their reports arrive during the drop.
    drop(producer);
    // An abandoned attempt must not replace the error that the broker returned before.
    for ended in reports.try_iter().filter(|ended| ended.result.is_ok()) {
        closer.settle(&ended);
    }
    let errors = closer.pending.iter().filter_map(|(index, pending)| {
        Some((context.partitions.get(*index)?.key.to_string(), pending.last_error.clone()))
    });
    let outcome =
        ClosingValue { errors: errors.collect(), expiry, waited_ms: millis(deadline.elapsed()) };
    Ok((closer.finish(), outcome))
}

impl Closer<'_> {
    fn take_on(&mut self, keys: &[Key]) {
        for key in keys {
            if let Some(index) = self.context.partitions.index_of(key) {
                let pending = Pending {
                    in_flight: false,
                    not_before: Instant::now(),
                    last_error: "no-response".to_owned(),
                };
                self.pending.insert(index, pending);
            } else {
                let error = format!("unknown-key: `{key}` is not a partition of this run");
                self.results.insert(key.clone(), Err(error));
            }
        }
    }

    fn start(&self) -> Result<Producer, DriverError> {
        let completion = Completion::alone(self.report.clone());
        Producer::start(self.context, &self.config, Sizing::MINIMAL, completion)
    }

    /// Sends a new value to each pending partition that has no send in flight and is not backing
    /// off.
    fn attempt(&mut self, producer: &Producer) -> Queued {
        let now = Instant::now();
        for (index, key) in &mut self.pending {
            if key.in_flight || now < key.not_before {
                continue;
            }
            key.in_flight = true;
            // Enqueue failures arrive on the report channel too.
            let queued = producer.send(*index, self.values.fresh(*index), None);
            if queued == Queued::Broken {
                return Queued::Broken;
            }
        }
        Queued::Yes
    }

    fn settle(&mut self, ended: &EndedSend) {
        let index = ended.send.key;
        match &ended.result {
            Ok(offset) => {
                if self.pending.remove(&index).is_some()
                    && let Some(target) = self.context.partitions.get(index)
                {
                    let write = ClosingWrite { value: ended.send.value, offset: *offset };
                    self.results.insert(Key::new(&target.topic, target.partition), Ok(write));
                }
            }
            Err(error) => {
                if let Some(key) = self.pending.get_mut(&index) {
                    key.in_flight = false;
                    key.not_before = Instant::now() + RETRY_AFTER;
                    key.last_error.clone_from(error);
                }
            }
        }
    }

    fn finish(mut self) -> ClosingWrites {
        for (index, key) in self.pending {
            if let Some(target) = self.context.partitions.get(index) {
                let partition = Key::new(&target.topic, target.partition);
                self.results.insert(partition, Err(key.last_error));
            }
        }
        self.results
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn closing_writes_are_idempotent_unless_the_run_turned_that_off() {
        for (idempotence, expected) in [(None, true), (Some(true), true), (Some(false), false)] {
            let plan = ProducerPlan { acks: Acks::Leader, idempotence, ..ProducerPlan::default() };
            assert_eq!(safe(&plan).is_idempotent(), expected);
        }
    }
}
