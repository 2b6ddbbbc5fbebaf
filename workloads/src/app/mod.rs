//! The workload of `--app`: feeds a user's application and records what it delivers.
//!
//! The application has topics of its own, and the `queue` workload runs beside it. A run calls, in
//! this order:
//!
//! | method | purpose |
//! |---|---|
//! | [`Application::observe`] | samples outputs, printed ids and group offsets in the background |
//! | [`Application::start`] | starts the instances, and sends probes until they are processed |
//! | `send_inputs` | sends the inputs, whenever the other workloads run |
//! | [`Application::settle`] | waits after the faults while the application makes progress |
//! | [`Application::fail_over`] | observes a mirror whose source cluster is killed |
//! | [`Application::read_back`] | reads every input and output from its beginning |
//! | [`Application::replay`] | repeats those inputs on a new cluster, as a reference |
//!
//! Probes are left out of the history. A consumer with `auto.offset.reset=latest` rightly skips
//! those that precede its first assignment.
//!
//! All requests go to the brokers' observer listeners, so a fault on client traffic affects only the
//! application.

mod aborted;
mod activity;
mod encoding;
mod failover;
mod final_reads;
mod groups;
mod http;
mod inputs;
mod lag;
mod members;
mod outputs;
mod phases;
mod printed;
mod reader;
mod reference;
mod results;
mod row;
mod sender;
mod spec;
mod tally;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use cluster::AuxiliaryNode;
use cluster::Cluster;
use cluster::node::OBSERVER_PORT;
use history::ObserverEvent;
use history::Record;
use history::application::ApplicationValue;
use tokio::time::{Instant, sleep};
use wire::Router;

use self::activity::Activity;
pub use self::encoding::BUILT_IN_REGISTRY;
use self::encoding::Encodings;
use self::groups::Groups;
pub use self::inputs::{Destination, INPUT_PLACEHOLDERS, Input};
use self::outputs::Outputs;
use self::printed::Printed;
pub use self::reference::Replay;
pub(crate) use self::sender::Pace;
pub use self::spec::{
    AppSpec, Extract, Failover, IdRule, MAX_ID_BYTES, Output, RecordPart, Reference, Require,
    WHOLE_VALUE,
};
use self::tally::Tally;
use crate::clients::protocol::client::{REQUEST_TIMEOUT, request_timeout};
use crate::shared::rng::stream;

const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
/// Bounds of the time between two queries of a store while the faults run.
const MIN_QUERY_INTERVAL: Duration = Duration::from_secs(1);
const MAX_QUERY_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum number of ids in one event.
const MAX_EVENT_IDS: usize = 1_000;

/// A condition that a long operation checks between its steps.
pub type Interrupted<'a> = &'a (dyn Fn() -> bool + Sync);

/// The clients and observers of one application.
pub struct Application {
    spec: AppSpec,
    seed: u64,
    cluster: Arc<Cluster>,
    /// The observer listeners of the tested cluster.
    bootstrap: String,
    recorder: Arc<dyn Record>,
    /// The number of inputs that have been generated, including probes.
    generated: AtomicU64,
    /// The same for each input.
    indexes: Vec<AtomicU64>,
    http: reqwest::Client,
    encodings: Encodings,
    has_started: AtomicBool,
    /// Cleared while a phase takes its own samples, or must be the last to record any.
    is_observing: AtomicBool,
    is_evicting: AtomicBool,
    activity: Mutex<Activity>,
    tally: Mutex<Tally>,
    outputs: tokio::sync::Mutex<Outputs>,
    groups: tokio::sync::Mutex<Groups>,
    printed: Mutex<Printed>,
}

impl Application {
    /// Starts the built-in schema registry if the application has none, and registers the schemas.
    pub async fn new(
        spec: AppSpec,
        seed: u64,
        cluster: Arc<Cluster>,
        recorder: Arc<dyn Record>,
    ) -> anyhow::Result<Self> {
        let http = http::client()?;
        let encodings = Encodings::new(&spec, &cluster, http.clone()).await?;
        let required = if spec.require == Require::All { spec.outputs.len() } else { 1 };
        let brokers = cluster.nodes().iter().filter(|node| node.role.is_broker());
        let endpoints: Vec<String> = brokers.map(|node| node.endpoint(OBSERVER_PORT)).collect();
        Ok(Self {
            indexes: spec.inputs.iter().map(|_| AtomicU64::new(0)).collect(),
            http,
            encodings,
            spec,
            seed,
            cluster,
            bootstrap: endpoints.join(","),
            recorder,
            generated: AtomicU64::new(0),
            has_started: AtomicBool::new(false),
            is_observing: AtomicBool::new(false),
            is_evicting: AtomicBool::new(false),
            activity: Mutex::default(),
            tally: Mutex::new(Tally::requiring(required)),
            outputs: tokio::sync::Mutex::default(),
            groups: tokio::sync::Mutex::default(),
            printed: Mutex::default(),
        })
    }

    /// Samples the application between the phases that wait for it, until dropped.
    pub async fn observe(self: Arc<Self>) {
        let outputs = async {
            loop {
                let started = Instant::now();
                let mut outputs = self.outputs.lock().await;
                if self.is_observing() {
                    self.sample_printed();
                    self.sample_outputs(&mut outputs).await;
                }
                drop(outputs);
                // A query starts a process and prints the whole store, so limit its share of the CPU.
                let after_query =
                    (started.elapsed() * 10).clamp(MIN_QUERY_INTERVAL, MAX_QUERY_INTERVAL);
                sleep(if self.spec.has_store() { after_query } else { SAMPLE_INTERVAL }).await;
            }
        };
        let groups = async {
            loop {
                let mut groups = self.groups.lock().await;
                if self.is_observing() {
                    self.sample_groups(&mut groups).await;
                }
                drop(groups);
                sleep(SAMPLE_INTERVAL).await;
            }
        };
        tokio::join!(outputs, groups, self.commit_failover_offsets(), self.evict_exited());
    }

    fn is_observing(&self) -> bool {
        self.is_observing.load(Ordering::Relaxed)
    }

    fn set_observing(&self, is_observing: bool) {
        self.is_observing.store(is_observing, Ordering::Relaxed);
    }

    fn record(&self, value: ApplicationValue) {
        self.activity().observe(&value, Instant::now());
        self.recorder.record(ObserverEvent::Application(value).into());
    }

    fn tally(&self) -> MutexGuard<'_, Tally> {
        self.tally.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn instances(&self) -> impl Iterator<Item = &AuxiliaryNode> {
        self.cluster.auxiliary().iter().filter(|node| node.name.is_instance())
    }

    /// Returns the brokers that hold the output topics.
    fn output_bootstrap(&self) -> &str {
        self.spec.mirror.as_deref().unwrap_or(&self.bootstrap)
    }

    fn router(&self, bootstrap: &str, topic: &str) -> Router {
        let rng = stream(self.seed, &format!("application {topic}"));
        Router::new(bootstrap, &[topic], rng, request_timeout(REQUEST_TIMEOUT))
    }
}
