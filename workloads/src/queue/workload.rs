//! Runs the scheduled sends and polls, and the pipelined producers.

use std::sync::atomic::Ordering;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::{BoxFuture, join_all};

use super::consumer::Consumer;
use super::pipelined::PipelinedProducer;
use super::sender::Sender;
use crate::queue::schedule::{ConsumerSchedule, PlannedSend, SendSchedule};
use crate::shared::stop::Stop;
use crate::shared::summary::QueueSummary;
use crate::shared::thread::{ClientError, on_thread};
use crate::workload::context::Context;
use crate::workload::{Clients, Workload};

/// Timeout for consumers to finish their current operation. Longer than an assign that fetches
/// committed offsets can take.
const CONSUMER_STOP_TIMEOUT: Duration = Duration::from_secs(20);

/// The base workload. It is part of every run, because the ledger needs its acknowledged writes.
pub const QUEUE: &str = "queue";
pub(crate) const QUEUE_SUMMARY: &str =
    "Producers send unique values while assigned and subscribed consumers read them. Always runs.";

pub(crate) struct Queue;

impl Workload for Queue {
    fn name(&self) -> &'static str {
        QUEUE
    }

    fn summary(&self) -> &'static str {
        QUEUE_SUMMARY
    }

    fn repeats(&self) -> bool {
        true
    }

    fn clients(&self, context: &Context, seed: u64) -> Box<dyn Clients> {
        let number = context.queue_runs.fetch_add(1, Ordering::Relaxed);
        let seed = seed.wrapping_add(number.into());
        Box::new(QueueRun { context: context.clone(), seed, number, pipelined: Vec::new() })
    }
}

/// The clients between one `load on` and its end.
struct QueueRun {
    context: Context,
    seed: u64,
    /// The number of earlier runs.
    number: u32,
    /// Pipelined producers that may still have unacknowledged batches.
    pipelined: Vec<PipelinedProducer>,
}

#[async_trait(?Send)]
impl Clients for QueueRun {
    fn run<'a>(&'a mut self, duration: Duration, stop: &'a Stop) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            match self.run_schedules(duration, stop).await {
                Ok(summary) => *self.context.summary.lock().await = summary,
                Err(error) => {
                    *self.context.failure.lock().await = Some(error);
                    stop.stop();
                }
            }
        })
    }

    /// Retries the pending batches. Those still unacknowledged at the end are recorded as `info`.
    async fn settle(&mut self, timeout: Duration) {
        let pipelined = self.pipelined.drain(..);
        join_all(pipelined.map(|mut producer| async move { producer.settle(timeout).await })).await;
    }
}

impl QueueRun {
    /// Runs the schedules, then waits for in-flight sends for the delivery timeout plus a few
    /// seconds. An unreachable cluster is recorded in the history and is not an error.
    async fn run_schedules(
        &mut self,
        duration: Duration,
        stop: &Stop,
    ) -> Result<QueueSummary, ClientError> {
        let (context, seed, run) = (&self.context, self.seed, self.number);
        let (plan, starting) = (&context.plan, context.clone());
        let (sender, consumers) =
            on_thread("queue-start", move || start_clients(&starting))?.joined().await??;
        let start_ns = context.journal.now_ns();
        let sending = on_thread("queue-sender", {
            let (schedule, stop) =
                (SendSchedule::new(plan, seed).weighted(&context.traffic), stop.clone());
            let values = context.values.clone();
            // Later runs allocate new values, because the first run already used those in the
            // schedule.
            let unused = move |send: PlannedSend| match run {
                0 => send,
                _ => PlannedSend { value: values.fresh(send.key), ..send },
            };
            move || sender.run(schedule.map(unused), start_ns, &stop)
        })?;
        let mut consuming = Vec::new();
        for (number, consumer) in (0..).zip(consumers) {
            let (schedule, stop) = (ConsumerSchedule::new(plan, seed, number), stop.clone());
            consuming.push(on_thread(&format!("queue-consumer-{number}"), move || {
                consumer.run(schedule, start_ns, &stop);
            })?);
        }
        let numbers = run * plan.pipelined_producers..(run + 1) * plan.pipelined_producers;
        self.pipelined = numbers.map(|it| PipelinedProducer::new(context, seed, it)).collect();
        let pipelined = join_all(self.pipelined.iter_mut().map(|it| it.run(duration, stop)));
        let given_up_sends = tokio::join!(sending.joined(), pipelined).0?;
        let mut lost_consumers = 0;
        let until = tokio::time::Instant::now() + CONSUMER_STOP_TIMEOUT;
        for consumer in consuming {
            match tokio::time::timeout_at(until, consumer.joined()).await {
                Ok(ended) => ended?,
                Err(_) => lost_consumers += 1,
            }
        }
        Ok(QueueSummary { given_up_sends, lost_consumers })
    }
}

fn start_clients(context: &Context) -> Result<(Sender, Vec<Consumer>), ClientError> {
    let sender = Sender::start(context)
        .map_err(|reason| ClientError::Settings { client: "producer", reason: reason.message })?;
    // Without polls a consumer has nothing to do.
    let consumers = if context.plan.poll_rate_per_s() > 0.0 { context.plan.consumers } else { 0 };
    let consumers = (0..consumers)
        .map(|number| Consumer::start(context.clone(), number))
        .collect::<Result<_, _>>()
        .map_err(|reason| ClientError::Settings { client: "consumer", reason: reason.message })?;
    Ok((sender, consumers))
}
