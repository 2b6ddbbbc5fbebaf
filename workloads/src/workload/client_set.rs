//! Runs each phase on the clients of all workloads. The caller decides the order of the phases.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use tokio::sync::Mutex;

use crate::app::{Application, Pace};
use crate::shared::stop::Stop;
use crate::shared::summary::QueueSummary;
use crate::shared::thread::{ClientError, on_thread};
use crate::workload::context::Context;
use crate::workload::{Clients, ClusterControl, Recovered, Workload};

/// Maximum wait for dropped clients to close.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The clients of a run. A phase waits until the one in progress has ended.
pub struct ClientSet {
    workloads: Vec<&'static dyn Workload>,
    clients: Mutex<Vec<Box<dyn Clients>>>,
    /// Whether any consumer failed to close and may still be a group member.
    has_stuck_consumers: AtomicBool,
    application: Option<Arc<Application>>,
}

impl ClientSet {
    pub fn new(workloads: Vec<&'static dyn Workload>) -> Self {
        let (clients, has_stuck_consumers) = (Mutex::default(), false.into());
        Self { workloads, clients, has_stuck_consumers, application: None }
    }

    /// Makes each [`run`](Self::run) also send the inputs of `application`.
    #[must_use]
    pub fn with_application(self, application: Option<Arc<Application>>) -> Self {
        Self { application, ..self }
    }

    /// Returns the groups in which the workloads commit offsets of the `queue` topics.
    pub fn groups(&self) -> impl Iterator<Item = String> {
        self.workloads.iter().flat_map(|workload| workload.groups())
    }

    /// Creates clients and runs them until the time limit or `stop`. Later calls do that only for
    /// the workloads that [repeat](Workload::repeats).
    ///
    /// # Errors
    /// Fails if the driver rejects a config, or a thread cannot be spawned or panics.
    pub async fn run(
        &self,
        context: &Context,
        seed: u64,
        stop: &Stop,
    ) -> Result<QueueSummary, ClientError> {
        context.driver.stop_on_failure(stop);
        let mut clients = self.clients.lock().await;
        let earlier = clients.len();
        let starting = self.workloads.iter().filter(|it| earlier == 0 || it.repeats());
        clients.extend(starting.map(|workload| workload.clients(context, seed)));
        let duration = Duration::from_millis(context.plan.time_limit_ms);
        let running = join_all(clients[earlier..].iter_mut().map(|it| it.run(duration, stop)));
        tokio::join!(running, Box::pin(self.send_inputs(context, duration, stop)));
        context.failure.lock().await.take().map_or(Ok(()), Err)?;
        let summary = *context.summary.lock().await;
        let closing = context.closing.clone();
        let unclosed = on_thread("closing", move || closing.wait(CLOSE_TIMEOUT))?.joined().await?;
        if unclosed > 0 {
            tracing::debug!(clients = unclosed, "some clients are still closing; not waiting");
        }
        let is_stuck = unclosed > 0 || summary.lost_consumers > 0;
        self.has_stuck_consumers.fetch_or(is_stuck, Ordering::Relaxed);
        Ok(summary)
    }

    pub fn application(&self) -> Option<&Application> {
        self.application.as_deref()
    }

    async fn send_inputs(&self, context: &Context, duration: Duration, stop: &Stop) {
        let Some(application) = &self.application else { return };
        let started = Instant::now();
        let pace = || match context.writes_paused.load(Ordering::Relaxed) {
            _ if stop.is_stopped() || started.elapsed() >= duration => Pace::Stop,
            true => Pace::Skip,
            false if application.is_throttled(started.elapsed()) => Pace::Skip,
            false => Pace::Send,
        };
        application.send_inputs(&pace).await;
    }

    /// Adds clients that ran on their own, after the last call to [`run`](Self::run).
    pub async fn add(&self, clients: Box<dyn Clients>) {
        self.clients.lock().await.push(clients);
    }

    pub async fn finish(&self, timeout: Duration, retention_timeout: Option<Duration>) {
        let has_stuck_consumers = self.has_stuck_consumers.load(Ordering::Relaxed);
        let precedes_restart = self.restarts_nodes().await;
        let recovered =
            Recovered { timeout, retention_timeout, has_stuck_consumers, precedes_restart };
        join_all(self.clients.lock().await.iter_mut().map(|it| it.finish(recovered))).await;
    }

    pub async fn restarts_nodes(&self) -> bool {
        self.clients.lock().await.iter().any(|clients| clients.restarts_nodes())
    }

    /// Lets each workload in turn restart nodes.
    pub async fn restart(&self, control: &mut dyn ClusterControl) {
        for clients in self.clients.lock().await.iter_mut() {
            clients.restart(control).await;
        }
    }

    pub async fn settle(&self, timeout: Duration) {
        join_all(self.clients.lock().await.iter_mut().map(|it| it.settle(timeout))).await;
    }

    pub async fn write_closing(&self, timeout: Duration) {
        join_all(self.clients.lock().await.iter_mut().map(|it| it.write_closing(timeout))).await;
    }

    pub async fn read_back(&self, timeout: Duration) {
        join_all(self.clients.lock().await.iter_mut().map(|it| it.read_back(timeout))).await;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicU32;

    use super::*;
    use crate::queue::clients::QueueClients;
    use crate::shared::journal::tests::Deaf;
    use crate::shared::plan::QueuePlan;

    struct Idle;

    impl Clients for Idle {}

    /// Counts how often its clients are created.
    struct Counted {
        repeats: bool,
        created: AtomicU32,
    }

    impl Workload for Counted {
        fn name(&self) -> &'static str {
            "counted"
        }

        fn summary(&self) -> &'static str {
            ""
        }

        fn repeats(&self) -> bool {
            self.repeats
        }

        fn clients(&self, _: &Context, _: u64) -> Box<dyn Clients> {
            self.created.fetch_add(1, Ordering::Relaxed);
            Box::new(Idle)
        }
    }

    #[tokio::test]
    async fn second_run_starts_only_the_workloads_that_repeat() {
        static ONCE: Counted = Counted { repeats: false, created: AtomicU32::new(0) };
        static AGAIN: Counted = Counted { repeats: true, created: AtomicU32::new(0) };
        let queue = QueueClients::new(QueuePlan::default(), "", Arc::new(Deaf)).unwrap();
        let set = ClientSet::new(vec![&ONCE, &AGAIN]);
        for _ in 0..2 {
            set.run(&queue.context(), 1, &Stop::new()).await.unwrap();
        }
        assert_eq!([&ONCE, &AGAIN].map(|it| it.created.load(Ordering::Relaxed)), [1, 2]);
    }
}
