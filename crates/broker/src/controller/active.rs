//! The active controller's event loop. Commands run sequentially, each against an image that
//! includes all earlier results, and are batched into log entries.

use std::sync::Arc;
use std::time::Duration;

use replication::controller::clear_stale_elrs;
use replication::controller::sessions::Sessions;
use replication::controller::{ClusterState, election, fencing};
use replication::metadata::settings::Defaults;
use replication::metadata::{Image, Record};
use tokio::sync::mpsc;
use tokio::time::{Instant, interval_at, sleep};
use tracing::{debug, info, warn};

use crate::clock;
use crate::controller::session_clock::SessionClock;
use crate::controller::{Command, Complete, DecisionContext, DecisionError, VolatileState};
use crate::quorum::entry::{Entry, Metadata};
use crate::quorum::incarnation::Incarnation;
use crate::quorum::{Quorum, WriteError};

/// Maximum number of commands per log entry.
const MAX_PER_ENTRY: usize = 256;
/// Interval between checks for expired sessions.
const SESSION_TICK: Duration = Duration::from_millis(100);

#[derive(Clone, Debug)]
pub struct ActiveSettings {
    /// `broker.session.timeout.ms`.
    pub session: Duration,
    /// `leader.imbalance.check.interval.seconds`, or `None` if automatic leader rebalancing is off.
    pub imbalance_check: Option<Duration>,
    /// `unclean.leader.election.interval.ms`.
    pub leaderless_check: Duration,
    /// Maximum number of elections per sweep (R29).
    pub elections: usize,
    /// Whether to enable KIP-966 if the cluster has not set the feature yet.
    pub eligible_leader_replicas: bool,
    /// Topic defaults from the static config.
    pub topic_defaults: Defaults,
    /// Maximum replicas per broker, estimated from this node's open file limit.
    pub most_replicas: usize,
    /// Seed for replica placement.
    pub seed: u64,
}

impl ActiveSettings {
    const fn cluster_state<'a>(&'a self, image: &'a Image) -> ClusterState<'a> {
        ClusterState { image, defaults: &self.topic_defaults, most_replicas: self.most_replicas }
    }
}

/// Runs until `commands` closes. Executes commands while this node leads the quorum and rejects
/// them otherwise.
pub async fn run(quorum: Quorum, mut commands: mpsc::Receiver<Command>, settings: ActiveSettings) {
    let mut leadership = quorum.leadership();
    loop {
        while !leadership.borrow_and_update().i_lead {
            tokio::select! {
                biased;
                changed = leadership.changed() => if changed.is_err() { return },
                command = commands.recv() => match command {
                    Some(command) => reject(command),
                    None => return,
                },
            }
        }
        let term = match quorum.await_ready_to_lead().await {
            Ok(term) => term,
            Err(error) => {
                warn!(%error, "elected as quorum leader, but cannot become the active controller yet");
                sleep(SESSION_TICK).await;
                continue;
            }
        };
        info!(term, "became the active controller");
        let image = Arc::clone(&quorum.state().borrow().state);
        let mut active = Active::new(quorum.clone(), term, settings.clone(), &image.0);
        let lost = active.lead(&mut commands).await;
        info!(term, reason = ?lost, "no longer the active controller");
        if lost == Lost::Stopping {
            return;
        }
    }
}

fn reject(command: Command) {
    // Run the command against an empty image only to obtain its completion callback.
    let image = Image::default();
    let mut volatile = VolatileState { sessions: Sessions::default(), placement_seed: 0 };
    let defaults = Defaults::new();
    let cluster = ClusterState { image: &image, defaults: &defaults, most_replicas: usize::MAX };
    let mut deciding =
        DecisionContext { cluster, volatile: &mut volatile, now: clock::now(), index: -1 };
    let (_, complete) = (command.0)(&mut deciding);
    complete(Err(DecisionError::NotActive));
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lost {
    /// This node is no longer the quorum leader.
    Leadership,
    /// The node is shutting down.
    Stopping,
}

struct Active {
    quorum: Quorum,
    term: u64,
    settings: ActiveSettings,
    volatile: VolatileState,
    clock: SessionClock,
}

/// Returns a bounded number of records, and true if it should be called again immediately.
type Sweep = fn(ClusterState<'_>, usize) -> (Vec<Record>, bool);

/// Records and completion callbacks for one log entry.
#[derive(Default)]
struct Batch {
    records: Vec<Record>,
    complete: Vec<Complete>,
}

impl Active {
    fn new(quorum: Quorum, term: u64, settings: ActiveSettings, image: &Image) -> Self {
        let session_ms = u64::try_from(settings.session.as_millis()).unwrap_or(u64::MAX);
        // Sessions do not survive failover, so unfenced brokers get new ones.
        let now = clock::now();
        let sessions = Sessions::begin(session_ms, image, now);
        let volatile = VolatileState { sessions, placement_seed: settings.seed ^ term };
        let tick_ms = u64::try_from(SESSION_TICK.as_millis()).unwrap_or(u64::MAX);
        Self { quorum, term, settings, volatile, clock: SessionClock::new(tick_ms, now) }
    }

    async fn lead(&mut self, commands: &mut mpsc::Receiver<Command>) -> Lost {
        let mut leadership = self.quorum.leadership();
        let mut sessions = interval_at(Instant::now() + SESSION_TICK, SESSION_TICK);
        let check = self.settings.imbalance_check.unwrap_or(Duration::from_hours(24));
        let mut imbalance = interval_at(Instant::now() + check, check);
        let leaderless_check = self.settings.leaderless_check;
        let mut leaderless = interval_at(Instant::now() + leaderless_check, leaderless_check);
        if !self.activate().await {
            return Lost::Leadership;
        }
        loop {
            let still = tokio::select! {
                biased;
                changed = leadership.changed() => {
                    if changed.is_err() {
                        return Lost::Stopping;
                    }
                    let now = leadership.borrow_and_update();
                    now.i_lead && now.term == self.term
                }
                _ = sessions.tick() => self.check_broker_sessions().await,
                _ = leaderless.tick() => {
                    let what = "unclean leader election";
                    self.write_all(what, election::unclean_sweep).await
                },
                _ = imbalance.tick(), if self.settings.imbalance_check.is_some() => {
                    let what = "preferred leader election";
                    self.write_all(what, election::preferred_sweep).await
                },
                command = commands.recv() => match command {
                    Some(first) => self.decide(first, commands).await,
                    None => return Lost::Stopping,
                },
            };
            if !still {
                return Lost::Leadership;
            }
        }
    }

    fn cluster_state<'a>(&'a self, image: &'a Image) -> ClusterState<'a> {
        self.settings.cluster_state(image)
    }

    /// Writes the feature records and the incarnation that the cluster lacks, and clears stale ELRs
    /// and observers. Returns false if the write fails.
    async fn activate(&mut self) -> bool {
        let image = self.image();
        let mut records = replication::controller::features::first(
            &image.0,
            self.settings.eligible_leader_replicas,
        );
        if Incarnation::of_image(&image.0).is_none() {
            records.extend(Incarnation::random().records());
        }
        records.extend(clear_stale_elrs(self.cluster_state(&image.0)));
        if let Err(error) = self.quorum.remove_unregistered_observers().await {
            warn!(%error, "cannot remove unregistered observers from the metadata quorum");
        }
        self.write(Batch { records, complete: Vec::new() }).await
    }

    /// Returns the applied image, which is current because this node is the only writer.
    fn image(&self) -> Arc<Metadata> {
        Arc::clone(&self.quorum.state().borrow().state)
    }

    /// Executes `first` and queued commands as one batch. Returns false if the write fails.
    async fn decide(&mut self, first: Command, commands: &mut mpsc::Receiver<Command>) -> bool {
        let applied = self.quorum.state().borrow().clone();
        let mut scratch: Option<Image> = None;
        let mut batch = Batch::default();
        let mut next = Some(first);
        while let Some(command) = next {
            let image = scratch.as_ref().unwrap_or(&applied.state.0);
            let mut deciding = DecisionContext {
                cluster: self.settings.cluster_state(image),
                volatile: &mut self.volatile,
                now: self.clock.read(clock::now()),
                index: applied.index,
            };
            let (records, complete) = (command.0)(&mut deciding);
            batch.complete.push(complete);
            // End the batch at a registration: its broker epoch is the entry's index, which is not
            // final yet.
            let ends = records.iter().any(Record::is_registration);
            if !records.is_empty() {
                let image = scratch.get_or_insert_with(|| applied.state.0.clone());
                for record in &records {
                    if let Err(rejected) = image.apply(applied.index + 1, record) {
                        warn!(%rejected, "new metadata record does not apply to the image");
                    }
                }
                batch.records.extend(records);
            }
            let full = batch.complete.len() >= MAX_PER_ENTRY;
            next = if ends || full { None } else { commands.try_recv().ok() };
        }
        self.write(batch).await
    }

    /// Commits the batch and runs its callbacks. Returns false if the write fails.
    async fn write(&mut self, batch: Batch) -> bool {
        let Batch { records, complete } = batch;
        if records.is_empty() {
            let index = self.quorum.state().borrow().index;
            for complete in complete {
                complete(Ok(index));
            }
            return true;
        }
        debug!(?records, "appending to the metadata log");
        let outcome = self.quorum.write(Entry { records }, self.term).await;
        let result = match &outcome {
            Ok(index) => Ok(*index),
            Err(WriteError::NotLeader { .. }) => Err(DecisionError::NotActive),
            Err(_) => Err(DecisionError::Unknown),
        };
        for complete in complete {
            complete(result);
        }
        if let Err(error) = outcome {
            // The entry may still commit, making this image stale. Deactivate and catch up with the
            // log before handling more commands.
            warn!(%error, "append to the metadata log failed");
            return false;
        }
        true
    }

    /// Fences brokers with expired sessions, one per log entry (R27).
    async fn check_broker_sessions(&mut self) -> bool {
        loop {
            let (image, now) = (self.image(), self.clock.read(clock::now()));
            let Some(broker) = self.volatile.sessions.stale(&image.0, now) else {
                return true;
            };
            info!(broker = broker.0, "broker session expired; fencing it");
            let records = fencing::fence(self.cluster_state(&image.0), broker);
            if records.is_empty() {
                self.volatile.sessions.forget(broker);
                continue;
            }
            if !self.write(Batch { records, complete: Vec::new() }).await {
                return false;
            }
        }
    }

    /// Runs `sweep` and commits its records until it is done.
    async fn write_all(&mut self, what: &str, sweep: Sweep) -> bool {
        loop {
            let (records, again) =
                sweep(self.cluster_state(&self.image().0), self.settings.elections);
            if !records.is_empty() {
                info!(records = records.len(), "{what}");
                if !self.write(Batch { records, complete: Vec::new() }).await {
                    return false;
                }
            }
            if !again {
                return true;
            }
        }
    }
}
