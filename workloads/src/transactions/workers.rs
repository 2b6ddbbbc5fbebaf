//! Runs the threads of a transactional workload.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use cluster::deadline::Deadline;
use futures_util::future::{BoxFuture, join_all};
use history::ObserverEvent;
use history::{TxnClosingValue, TxnWorkloadValue};

use super::producer::TransactionalProducer;
use crate::shared::rng::{Stream, stream};
use crate::shared::stop::Stop;
use crate::shared::thread::on_thread;
use crate::workload::Clients;
use crate::workload::context::Context;

pub(super) const WORKERS: usize = 3;

/// Makes the coordinator abort a transaction soon after its timeout.
pub(super) const BROKER_CONFIGS: &[(&str, &str)] =
    &[("transaction.abort.timed.out.transaction.cleanup.interval.ms", "1000")];

/// The default `transaction.timeout.ms`. It is short enough to expire during a fault.
const TRANSACTION_TIMEOUT_MS: &str = "5000";
/// Backoff after a client failed to start.
const RESTART_BACKOFF: Duration = Duration::from_millis(300);

/// Returns a worker's transactional ID.
pub(super) fn worker_id(workload: &str, number: usize) -> String {
    format!("highwater-{workload}-{number}")
}

pub(super) fn worker_ids(workload: &str) -> Vec<String> {
    (0..WORKERS).map(|number| worker_id(workload, number)).collect()
}

/// The state of one thread, which outlives the clients that it uses.
pub(super) struct Worker {
    pub(super) context: Context,
    pub(super) number: usize,
    pub(super) id: String,
    pub(super) rng: Stream,
    stop: Stop,
    end: Instant,
}

impl Worker {
    /// Sleeps for `time`, and while writes or transactions are paused. Returns false if the workload
    /// has ended.
    pub(super) fn sleep(&self, mut time: Duration) -> bool {
        loop {
            let left = self.end.saturating_duration_since(Instant::now());
            if self.stop.wait(time.min(left)) || time >= left {
                return false;
            }
            let Context { writes_paused, transactions_paused, .. } = &self.context;
            if ![writes_paused, transactions_paused].iter().any(|it| it.load(Ordering::Relaxed)) {
                return true;
            }
            time = RESTART_BACKOFF;
        }
    }

    /// Starts a producer with the worker's transactional ID.
    pub(super) fn start_producer(&self) -> Option<TransactionalProducer> {
        self.started(TransactionalProducer::start(&self.context, &self.id))
    }

    /// Returns the client, or logs the error and backs off.
    pub(super) fn started<T>(&self, client: Result<T, String>) -> Option<T> {
        if let Err(error) = &client {
            tracing::info!("{}: cannot start a client: {error}", self.id);
            self.sleep(RESTART_BACKOFF);
        }
        client.ok()
    }
}

/// The clients of a transactional workload.
pub(super) struct Workers {
    pub(super) context: Context,
    pub(super) seed: u64,
    pub(super) name: &'static str,
    /// The group whose inputs must be processed exactly once.
    pub(super) group: Option<&'static str>,
    pub(super) work: fn(Worker),
}

#[async_trait(?Send)]
impl Clients for Workers {
    fn run<'a>(&'a mut self, duration: Duration, stop: &'a Stop) -> BoxFuture<'a, ()> {
        let (name, work, end) = (self.name, self.work, Instant::now() + duration);
        let plan = Arc::make_mut(&mut self.context.plan);
        let timeout = plan.producer.extra.entry("transaction.timeout.ms".to_owned());
        timeout.or_insert_with(|| TRANSACTION_TIMEOUT_MS.to_owned());
        let value = TxnWorkloadValue {
            name: name.to_owned(),
            topics: plan.topics.clone(),
            group: self.group.map(str::to_owned),
            transactional_ids: worker_ids(name),
        };
        self.context.journal.observe(ObserverEvent::TxnWorkload(value));
        let threads =
            (0..WORKERS).map(|number| {
                let id = worker_id(name, number);
                let (context, rng) = (self.context.clone(), stream(self.seed, &id));
                let worker = Worker { context, number, id, rng, stop: stop.clone(), end };
                async move {
                    on_thread(&format!("{name}-{number}"), move || work(worker))?.joined().await
                }
            });
        let threads = join_all(threads);
        Box::pin(async move {
            if let Some(error) = threads.await.into_iter().find_map(Result::err) {
                *self.context.failure.lock().await = Some(error);
            }
        })
    }

    async fn write_closing(&mut self, timeout: Duration) {
        let threads = worker_ids(self.name).into_iter().enumerate().map(|(number, id)| {
            let context = self.context.clone();
            let work = move || commit_closing(&context, id, number, timeout);
            async move { on_thread("closing-txn", work)?.joined().await }
        });
        // The checkers report an id without a closing event.
        for error in join_all(threads).await.into_iter().filter_map(Result::err) {
            tracing::warn!("cannot run a closing transaction: {error}");
        }
    }
}

/// Commits one record as `id`, which shows that its coordinator is available.
fn commit_closing(context: &Context, id: String, number: usize, timeout: Duration) {
    let (requested_ns, deadline) = (context.journal.now_ns(), Deadline::after(timeout));
    let attempt = || {
        let mut producer = TransactionalProducer::start(context, &id)?;
        producer.begin()?;
        producer.send(number % context.partitions.all().len().max(1));
        producer.commit()
    };
    let (error, expiry) = loop {
        let error = attempt().err();
        let expiry = error.as_ref().and_then(|_| deadline.expiry());
        if error.is_none() || expiry.is_some() {
            break (error, expiry);
        }
        std::thread::sleep(RESTART_BACKOFF);
    };
    let timing = deadline.timing(expiry);
    let value = TxnClosingValue { transactional_id: id, requested_ns, error, timing };
    context.journal.observe(ObserverEvent::TxnClosing(value));
}
