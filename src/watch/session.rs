//! The phases of a watch: the workload until it is interrupted, then the final reads.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use chrono::{DateTime, Utc};
use cluster::deadline::timeout;
use cluster::{Cluster, external};
use history::ObserverEvent;
use history::{Key, Record, Retention, RetentionValue, SystemValue};
use nemesis::Program;
use rig::plan::Plan;
use rig::plan::guarantee::promise;
use rig::plan::run_config::{retention, run_config};
use rig::process::console::Console;
use rig::process::exit::Failure;
use rig::process::interrupt::Interrupts;
use rig::run::clients::records::start_verifying;
use rig::run::finish::read_back::ReadBack;
use rig::run::observe::observer::{Observer, ProbeMethod};
use rig::run::observe::starvation::watch_starvation;
use rig::run::record::recorder::Recorder;
use rig::store::RunDir;
use serde_json::json;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tracing::{info, warn};
use workloads::ClientSet;
use workloads::registry::with_queue;
use workloads::{QueueClients, Stop};

use super::monitor::Monitor;
use super::status::Status;
use super::{metrics, text};

const METADATA_INTERVAL: Duration = Duration::from_millis(500);
const CONFIG_INTERVAL: Duration = Duration::from_secs(5);
const REFRESH_INTERVAL: Duration = Duration::from_millis(250);
/// Interval between status lines when there is no terminal.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// Records per second of extra time that the final reads get, because a watch has any length.
const READ_RATE: u64 = 20_000;
/// The most by which a broker's clock is assumed to be ahead of the rig's.
const MAX_CLOCK_SKEW_MS: u64 = 60_000;

/// A watch whose topic is ready.
pub(crate) struct Session<'a> {
    pub(crate) plan: &'a Plan,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) console: &'a Console,
    pub(crate) interrupts: &'a Interrupts,
    pub(crate) min_outage_ms: u64,
}

/// A watch whose history is complete.
pub(crate) struct Recorded {
    pub(super) started_at: DateTime<Utc>,
    pub(super) status: Status,
    /// The index of the first event after the workload.
    pub(super) tail_index: u64,
}

impl Session<'_> {
    pub(crate) async fn run(
        &self,
        run: &RunDir,
        listener: Option<TcpListener>,
    ) -> Result<Recorded, Failure> {
        let recorder = Recorder::create(run.path(), history::Header::Watch);
        let recorder = Arc::new(recorder.map_err(anyhow::Error::from)?);
        let status = Status::new(self.cluster.keys(), self.min_outage_ms * 1_000_000);
        let monitor = Arc::new(Monitor::new(recorder.clone(), status));
        let mut server = JoinSet::new();
        if let Some(listener) = listener {
            server.spawn(metrics::serve(listener, Arc::clone(&monitor)));
        }
        let stop = Stop::new();
        let result = tokio::select! {
            result = Box::pin(self.record(&monitor, &stop)) => result,
            () = self.interrupts.aborted() => Err(Failure::aborted(run.path())),
            trouble = recorder.failed() => Err(Failure::internal(trouble)),
        };
        stop.stop();
        recorder.close().map_err(Failure::internal).and(result)
    }

    async fn record(&self, monitor: &Arc<Monitor>, stop: &Stop) -> Result<Recorded, Failure> {
        let (plan, cluster, started_at) = (self.plan, &self.cluster, Utc::now());
        let note = |event: ObserverEvent| monitor.record(event.into());
        // The replica checkers must know of every replaced disk and reassignment, but the history
        // does not show what the operator does. The probes still serve to explain a loss.
        let mut system = SystemValue { capabilities: Vec::new(), ..cluster.system().describe() };
        let reason = "a watch does not check offset commits";
        system.unobserved.insert("offset-commit".to_owned(), reason.to_owned());
        note(ObserverEvent::System(system));
        let no_steps = Program::default();
        let config = run_config(plan, &no_steps);
        note(ObserverEvent::RunConfig(config.clone()));
        note(ObserverEvent::Promise(promise(plan, cluster, &[]).unwrap_or_default()));
        // The user's servers may outlive the current brokers.
        let servers = plan.cluster.existing.iter().map(|existing| existing.bootstrap.clone());
        let servers = servers.chain([cluster.bootstrap()]).collect::<Vec<_>>().join(",");
        let clients = QueueClients::new(plan.queue.clone(), &servers, monitor.clone())?;
        let verifier = start_verifying(plan, &no_steps, &clients);
        let mut retention = config.retention;
        let workloads = ClientSet::new(with_queue(&[]));
        self.run_workload(monitor, &clients, &workloads, &mut retention, stop).await?;
        let status = monitor.snapshot();
        let tail_index = note(ObserverEvent::WorkloadStopped(json!({})));
        self.read_back(monitor, &clients, status.total(|it| it.sends.ok)).await?;
        verifier.finish();
        self.shorten_retention(&mut retention).await;
        // Brokers compare the rig's timestamps with their own clocks.
        retention.ms = retention.ms.map(|ms| ms - (ms / 10).min(MAX_CLOCK_SKEW_MS));
        for topic in plan.queue.topics.iter().cloned() {
            note(ObserverEvent::Retention(RetentionValue { topic, retention }));
        }
        Ok(Recorded { started_at, status, tail_index })
    }

    async fn run_workload(
        &self,
        monitor: &Arc<Monitor>,
        clients: &QueueClients,
        workloads: &ClientSet,
        retention: &mut Retention,
        stop: &Stop,
    ) -> Result<(), Failure> {
        monitor.sample(&self.cluster.view().await);
        let mut tasks = self.observe(monitor, clients);
        let (panel, shown) = watch::channel(String::new());
        let _progress = self.console.show(shown);
        tasks.spawn(display(Arc::clone(monitor), self.console.has_panel().then_some(panel)));
        info!("watching {}; press Ctrl-C for the verdict", self.plan.queue.topics.join(", "));
        let interruption = async {
            self.interrupts.stopped().await;
            self.await_recovery(monitor).await;
            stop.stop();
        };
        let configs = async {
            loop {
                sleep(CONFIG_INTERVAL).await;
                self.shorten_retention(retention).await;
            }
        };
        let context = clients.context();
        tokio::select! {
            summary = workloads.run(&context, self.plan.seed, stop) => drop(summary?),
            ((), ()) = futures_util::future::join(interruption, configs) => {}
        }
        tasks.shutdown().await;
        Ok(())
    }

    fn observe(&self, monitor: &Arc<Monitor>, clients: &QueueClients) -> JoinSet<()> {
        let (plan, cluster, mut tasks) = (self.plan, Arc::clone(&self.cluster), JoinSet::new());
        tasks.spawn(watch_starvation(monitor.clone()));
        let keys: Arc<[Key]> = cluster.keys().into();
        for node in cluster.nodes().iter().filter(|_| plan.probing.interval_ms > 0).cloned() {
            let method = ProbeMethod::of(cluster.system().capabilities());
            let observer = Observer::new(
                node,
                plan.probing.clone(),
                method,
                keys.clone(),
                clients.verifier(),
                plan.seed,
            );
            tasks.spawn(observer.observe(monitor.clone()));
        }
        let monitor = Arc::clone(monitor);
        tasks.spawn(async move {
            loop {
                sleep(METADATA_INTERVAL).await;
                monitor.sample(&cluster.view().await);
            }
        });
        tasks
    }

    /// Lets the workload continue until the last restart has had its effect.
    async fn await_recovery(&self, monitor: &Monitor) {
        let is_recovered = || {
            let status = monitor.snapshot();
            status.unavailable().count() + status.metadata.under_replicated() == 0
        };
        if is_recovered() {
            return;
        }
        let budget = Duration::from_millis(self.plan.recovery_limit_ms);
        info!("waiting up to {budget:?} for every partition to be available and fully replicated");
        let recovery = async {
            while !is_recovered() {
                sleep(REFRESH_INTERVAL).await;
            }
        };
        if timeout(budget, recovery).await.is_err() {
            warn!("the cluster has not recovered: {}", text::summary(&monitor.snapshot()));
        }
    }

    async fn read_back(
        &self,
        monitor: &Monitor,
        clients: &QueueClients,
        records: u64,
    ) -> Result<(), Failure> {
        info!("reading back {records} acknowledged records");
        let budget = Duration::from_millis(self.plan.recovery_limit_ms);
        // Stop the closing writes before their deadline, which would prove a liveness violation.
        // The operator may have stopped brokers or controllers on purpose.
        let (stop_writes, mut timer) = (Stop::new(), JoinSet::new());
        let stop = stop_writes.clone();
        timer.spawn(async move {
            let _ = timeout(budget, std::future::pending::<()>()).await;
            stop.stop();
        });
        let read_back = ReadBack {
            other_groups: &[],
            clients,
            cluster: &self.cluster,
            recorder: monitor,
            write_timeout: budget + Duration::from_secs(5),
            read_timeout: budget + Duration::from_secs(records / READ_RATE),
        };
        read_back.run_with(&stop_writes).await
    }

    /// Lowers `shortest` to the topic's current retention, which the operator may change.
    async fn shorten_retention(&self, shortest: &mut Retention) {
        for topic in &self.plan.queue.topics {
            if let Ok(Some(configs)) = external::topic_configs(self.cluster.nodes(), topic).await {
                let current = retention(|name| configs.get(name).map(String::as_str), None);
                let lowered = shortest.shortest(current);
                if std::mem::replace(shortest, lowered) != lowered {
                    warn!("the retention of {topic} was lowered to {}", json!(lowered));
                }
            }
        }
    }
}

/// Logs the start and end of each outage, and shows the status in `panel` or else in the log.
async fn display(monitor: Arc<Monitor>, panel: Option<watch::Sender<String>>) {
    let (mut unavailable, mut logged_at) = (BTreeSet::new(), Instant::now());
    loop {
        sleep(REFRESH_INTERVAL).await;
        for outage in monitor.take_ended() {
            unavailable.remove(&outage.partition);
            info!("{}: outage ended after {}", outage.partition, text::seconds(outage.duration_ns));
        }
        let status = monitor.snapshot();
        for key in status.unavailable().filter(|key| unavailable.insert(Key::clone(key))) {
            warn!("{key}: outage; sends are not acknowledged");
        }
        if let Some(panel) = &panel {
            panel.send_replace(text::panel(&status));
        } else if logged_at.elapsed() >= LOG_INTERVAL {
            logged_at = Instant::now();
            info!("{}", text::summary(&status));
        }
    }
}
