//! The observer, which periodically probes each broker's replica state and records it. It keeps at
//! most two requests in flight per node, to limit its load.

use std::sync::Arc;
use std::time::Duration;

use cluster::probe::{FetchSession, LeadershipProbe, read_replicas};
use cluster::probe::{ProbeError, RawConsumer, Replica, replicas, replicas_by_protocol};
use cluster::{Cluster, NodeSpec};
use futures_util::future::OptionFuture;
use history::record_check::RecordReader;
use history::{BusyValue, Capability, FetchValue, Key, Record};
use history::{COORDINATOR_TOPICS, ObserverEvent};
use rand::RngExt as _;
use tokio::sync::{broadcast, mpsc};
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::{debug, trace, warn};
use workloads::RecordVerifier;
use workloads::rng::Stream;

use crate::plan::load::probing::{ProbeEvents, Probing};
use crate::run::existing::attachment::Assignment;

/// Probe timeout. A paused node never responds.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Leadership is sampled this many times per probe interval, because a controlled shutdown or a
/// reassignment can be over within one. Each sample is a single Metadata request.
const LEADERSHIP_SAMPLES: u32 = 5;
/// The number of partitions above which that would be too expensive.
const MAX_OFTEN_SAMPLED: usize = 100;
const MIN_LEADERSHIP_INTERVAL: Duration = Duration::from_millis(100);

/// Interval between CPU usage samples.
pub(super) const CPU_SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// Fraction of the host's CPU time used by other programs above which contention is recorded.
const MAX_EXTERNAL_CPU: f64 = 0.2;

/// Records CPU contention from other programs until dropped, so that the resulting delays are not
/// attributed to the cluster.
pub(crate) async fn watch_cpu_contention(cluster: Arc<Cluster>, recorder: Arc<dyn Record>) {
    // The processes of an existing cluster cannot be distinguished from others.
    let Ok(nodes) = cluster.backend().local_nodes() else { return };
    let (mut before, mut since_ns) = (nodes.cpu_times(), recorder.now_ns());
    loop {
        sleep(CPU_SAMPLE_INTERVAL).await;
        let now = nodes.cpu_times();
        let others =
            now.as_ref().zip(before.as_ref()).and_then(|(now, before)| now.taken_by_others(before));
        if let Some(others) = others.filter(|others| *others > MAX_EXTERNAL_CPU) {
            let value = BusyValue { since_ns, others };
            recorder.record(ObserverEvent::Busy(value).into());
        }
        (before, since_ns) = (now, recorder.now_ns());
    }
}

/// The interface used to probe a node.
#[derive(Clone)]
pub enum ProbeMethod {
    /// The status endpoint, which has the full state of every replica.
    StatusEndpoint,
    /// The Kafka protocol.
    Protocol,
    /// The system does not expose replica state. The observer only fetches as a consumer.
    FetchOnly,
}

impl ProbeMethod {
    /// Returns the most detailed interface among `capabilities`.
    pub fn of(capabilities: &[Capability]) -> Self {
        if capabilities.contains(&Capability::ReplicaStatusEndpoint) {
            Self::StatusEndpoint
        } else if capabilities.contains(&Capability::ReplicaProbes) {
            Self::Protocol
        } else {
            Self::FetchOnly
        }
    }

    /// Records the state of the node's replicas, except those that involve a node outside
    /// `assignment`. A node that is down has no state to record.
    pub(super) async fn record_replicas(
        &self,
        node: &NodeSpec,
        keys: &[Key],
        assignment: &Assignment,
        (events, recorder): (&ProbeEvents, &dyn Record),
    ) {
        let (asked_ns, own_id) = (recorder.now_ns(), node.name.id().cast_signed());
        let is_reassigned = |replica: &Replica| {
            assignment.get(&Key::from(&*replica.key)).is_some_and(|assigned| {
                replica.state.isr.iter().chain([&own_id]).any(|id| !assigned.contains(id))
            })
        };
        match self.read_replicas(node, keys).await {
            Ok(found) => {
                for replica in found.into_iter().filter(|it| !is_reassigned(it)) {
                    recorder.record(events.event(node, asked_ns, replica));
                }
            }
            Err(error) => debug!("replica probe of {} failed: {error}", node.name),
        }
    }

    async fn read_replicas(
        &self,
        node: &NodeSpec,
        keys: &[Key],
    ) -> Result<Vec<Replica>, ProbeError> {
        match self {
            Self::StatusEndpoint => replicas(node, PROBE_TIMEOUT).await,
            Self::Protocol => replicas_by_protocol(node, keys, PROBE_TIMEOUT).await,
            Self::FetchOnly => Ok(Vec::new()),
        }
    }
}

/// Makes observers probe at once. Each holds a copy of the sender in a request until it has finished.
pub(crate) struct ProbeRequests(broadcast::Sender<mpsc::Sender<()>>);

impl ProbeRequests {
    pub(crate) fn new() -> Self {
        Self(broadcast::Sender::new(1))
    }

    /// Returns once every observer has completed probes that began after this call.
    pub(crate) async fn probe_all(&self) {
        let (request, mut finished) = mpsc::channel(1);
        drop(self.0.send(request));
        finished.recv().await;
    }
}

/// The Fetch probes that need Kafka's replication.
struct FetchProbes {
    follower_consumer: RawConsumer,
    session: FetchSession,
    follower_reads: bool,
}

/// The prober of one node.
pub struct Observer {
    node: NodeSpec,
    probing: Probing,
    method: ProbeMethod,
    events: ProbeEvents,
    keys: Arc<[Key]>,
    /// `keys`, and the partitions of which only the replicas are probed.
    probed_keys: Arc<[Key]>,
    /// Topics of lanes, of which only the replicas are probed.
    lane_topics: Vec<String>,
    consumer: RawConsumer,
    fetches: Option<FetchProbes>,
    /// True if the cluster is the run's, so that probes may write to it and read its other topics.
    owns_cluster: bool,
    probe_requests: Option<broadcast::Receiver<mpsc::Sender<()>>>,
    verifier: Arc<RecordVerifier>,
    rng: Stream,
    assignment: Assignment,
}

impl Observer {
    /// Creates an observer of the partitions `keys` on `node`. `seed` determines the probe jitter.
    pub fn new(
        node: NodeSpec,
        probing: Probing,
        method: ProbeMethod,
        keys: Arc<[Key]>,
        verifier: Arc<RecordVerifier>,
        seed: u64,
    ) -> Self {
        let rng = workloads::rng::stream(seed, &format!("observer of {}", node.name));
        Self {
            node,
            probing,
            method,
            events: ProbeEvents::default(),
            probed_keys: Arc::clone(&keys),
            keys,
            lane_topics: Vec::new(),
            consumer: RawConsumer::default(),
            fetches: None,
            owns_cluster: false,
            probe_requests: None,
            verifier,
            rng,
            assignment: Assignment::new(),
        }
    }

    /// Omits the probes that involve replicas outside `assignment`. The history does not show an
    /// operator's reassignments, so a new replica would appear to lack acknowledged records.
    pub(crate) fn with_assignment(self, assignment: Assignment) -> Self {
        Self { assignment, ..self }
    }

    /// Also fetches in a session, and from the partitions that the node follows. With `follower_reads`,
    /// also fetches from other racks (KIP-392).
    pub(crate) fn with_fetch_probes(self, follower_reads: bool) -> Self {
        let (follower_consumer, session) = (RawConsumer::of_followers(), FetchSession::default());
        Self { fetches: Some(FetchProbes { follower_consumer, session, follower_reads }), ..self }
    }

    /// Like [`Self::with_fetch_probes`]. Also follows the node's leadership, which writes a quota, and
    /// probes the coordinators' topics.
    pub(crate) fn with_all_probes(self, follower_reads: bool) -> Self {
        Self { owns_cluster: true, ..self.with_fetch_probes(follower_reads) }
    }

    pub(crate) fn with_probed_keys(self, keys: Vec<Key>) -> Self {
        Self { probed_keys: keys.into(), ..self }
    }

    pub(crate) fn with_lane_topics(self, lane_topics: Vec<String>) -> Self {
        Self { lane_topics, ..self }
    }

    pub(crate) fn with_probe_requests(self, probe_requests: &ProbeRequests) -> Self {
        Self { probe_requests: Some(probe_requests.0.subscribe()), ..self }
    }

    /// Fetches from the partitions that the node leads, or else follows, and records the responses.
    async fn fetch(&mut self, recorder: &dyn Record, leads: bool) -> Vec<FetchValue> {
        let (consumer, event): (_, fn(_) -> _) = match &mut self.fetches {
            _ if leads => (&mut self.consumer, ObserverEvent::Fetch),
            Some(own) => (&mut own.follower_consumer, ObserverEvent::FollowerFetch),
            None => return Vec::new(),
        };
        let asked_ns = recorder.now_ns();
        let fetched = match consumer.fetch_with_records(&self.node, &self.keys, PROBE_TIMEOUT).await
        {
            Ok(fetched) => fetched,
            Err(error) => {
                debug!("Fetch probe of {} failed: {error}", self.node.name);
                return Vec::new();
            }
        };
        let served: Vec<_> =
            fetched.iter().map(|(one, _)| FetchValue { asked_ns, ..one.clone() }).collect();
        for one in served.iter().filter(|one| leads || !one.batches.is_empty()) {
            recorder.record(event(one.clone()).into());
        }
        // Decompression can take long, so it must delay neither these events nor other tasks.
        let verifier = Arc::clone(&self.verifier);
        let verifying = spawn_blocking(move || {
            for (one, records) in fetched {
                let (reader, key) = (RecordReader::FetchProbe, Key::from(&*one.key));
                verifier.verify_batches(reader, &one.node, &key, one.from, &records);
            }
        });
        if let Err(error) = verifying.await {
            warn!("cannot verify the records from {}: {error}", self.node.name);
        }
        served
    }

    /// Repeats the leader's `plain` fetches with the features of real consumers.
    async fn repeat_fetches(
        &mut self,
        plain: &[FetchValue],
        recorder: &dyn Record,
    ) -> Result<(), ProbeError> {
        let Some(own) = &mut self.fetches else { return Ok(()) };
        if let Some(value) = own.session.repeat(&self.node, plain, PROBE_TIMEOUT).await? {
            recorder.record(ObserverEvent::SessionFetch(value).into());
        }
        if own.follower_reads {
            for value in read_replicas(&self.node, plain, PROBE_TIMEOUT).await? {
                recorder.record(ObserverEvent::ReadReplica(value).into());
            }
        }
        Ok(())
    }

    /// Returns the partitions whose replicas are probed.
    fn replica_keys(&self) -> Vec<Key> {
        // One partition selects its whole topic.
        let topics =
            COORDINATOR_TOPICS.into_iter().chain(self.lane_topics.iter().map(String::as_str));
        let others = topics.filter(|_| self.owns_cluster).map(|topic| Key::new(topic, 0));
        self.probed_keys.iter().cloned().chain(others).collect()
    }

    async fn probe(&mut self, replica_keys: &[Key], recorder: &dyn Record) {
        let output = (&self.events, recorder);
        self.method.record_replicas(&self.node, replica_keys, &self.assignment, output).await;
        let mut served = self.fetch(recorder, true).await;
        // Repeat a suspicious fetch immediately, so that a second response can confirm it.
        if served.iter().any(FetchValue::is_suspicious) {
            served = self.fetch(recorder, true).await;
        }
        if let Err(error) = self.repeat_fetches(&served, recorder).await {
            debug!("repeated Fetch probe of {} failed: {error}", self.node.name);
        }
        self.fetch(recorder, false).await;
    }

    /// Probes the node and records the results until dropped.
    pub async fn observe(mut self, recorder: Arc<dyn Record>) {
        let (node, keys) = (self.node.clone(), Arc::clone(&self.probed_keys));
        let samples = if keys.len() > MAX_OFTEN_SAMPLED { 1 } else { LEADERSHIP_SAMPLES };
        let interval = Duration::from_millis(self.probing.interval_ms) / samples;
        let leadership = self.owns_cluster.then(|| {
            follow_leadership(&node, &keys, interval.max(MIN_LEADERSHIP_INTERVAL), &*recorder)
        });
        let replica_keys = self.replica_keys();
        let probes = async {
            loop {
                let requested = async { self.probe_requests.as_mut()?.recv().await.ok() };
                let request = tokio::select! {
                    () = sleep(self.probing.next(self.rng.random())) => None,
                    Some(request) = requested => Some(request),
                };
                self.probe(&replica_keys, &*recorder).await;
                drop(request);
            }
        };
        tokio::join!(OptionFuture::from(leadership), probes);
    }
}

async fn follow_leadership(
    node: &NodeSpec,
    keys: &[Key],
    interval: Duration,
    recorder: &dyn Record,
) {
    let (mut probe, record) = (LeadershipProbe::default(), |event: ObserverEvent| {
        recorder.record(event.into());
    });
    loop {
        if let Err(error) = probe.sample(node, keys, PROBE_TIMEOUT, &record).await {
            trace!("leadership probe of {} failed: {error}", node.name);
        }
        sleep(interval).await;
    }
}
