//! The local member of the metadata quorum.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{ClientWriteError, ForwardReason, InitializeError, RaftError};
use openraft::{BasicNode, ChangeMembers, Config, RaftMetrics, ServerState, SnapshotPolicy};
use replication::types::NodeId;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::info;

use super::contacts::{Contact, Contacts};
use super::elections::ElectionTiming;
use super::files::{Files, LOG, Loss};
use super::inbound::Inbound;
use super::incarnation::{Identity, Incarnation};
use super::messages::{Envelope, Message, Reply};
use super::network::Network;
use super::raft_timer::{RaftTimer, since_quorum_ack};
use super::rejoin::{Rejoin, Voter};
use super::standing::Standing;
use super::state_machine::{Machine, Raft};
use super::store::LogStore;
use super::types::{Proposal, Types};
use super::{Applied, Leadership, QuorumError, QuorumNode, QuorumView, Transport, WriteError};
use crate::fatal::Fatal;
use crate::quorum::entry::Entry;

#[derive(Clone, Debug)]
pub(crate) struct QuorumConfig {
    /// Directory of the metadata log.
    pub dir: PathBuf,
    pub me: NodeId,
    /// Voter addresses by node id.
    pub voters: BTreeMap<NodeId, String>,
    /// Minimum time without a leader before a voter starts an election.
    pub election_timeout_ms: u64,
    /// Entries between two snapshots.
    pub snapshot_after_entries: u64,
    pub cluster_id: String,
}

/// A cloneable handle to the local quorum member.
#[derive(Clone)]
pub struct Quorum {
    id: u64,
    identity: Identity,
    raft: Raft,
    machine: Machine,
    store: LogStore,
    rejoin: Rejoin,
    inbound: Arc<Inbound>,
    network: Network,
    /// Held while the observers change.
    observers: Arc<tokio::sync::Mutex<()>>,
    timing: ElectionTiming,
    contacts: Contacts,
    leadership: watch::Receiver<Leadership>,
    write_limit: Duration,
}

impl std::fmt::Debug for Quorum {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Quorum").field("leadership", &self.leadership).finish_non_exhaustive()
    }
}

fn raft_id(id: NodeId) -> u64 {
    u64::from(id.0.unsigned_abs())
}

fn node_id(id: u64) -> NodeId {
    NodeId(i32::try_from(id).unwrap_or(i32::MAX))
}

impl Quorum {
    /// Opens the log and starts Raft as a voter or observer.
    pub(crate) async fn open(
        config: QuorumConfig,
        transport: Arc<dyn Transport>,
    ) -> Result<Self, QuorumError> {
        let failed = |error: String| QuorumError::Raft(error);
        let election = Duration::from_millis(config.election_timeout_ms);
        let rank = config.voters.keys().position(|voter| *voter == config.me);
        let rank = rank.map(|rank| u32::try_from(rank).unwrap_or(u32::MAX));
        let timing = ElectionTiming::new(election, rank.unwrap_or(u32::MAX), config.voters.len());
        let raft_config = raft_config(&config, timing);
        let raft_config = raft_config.validate().map_err(|error| failed(error.to_string()))?;
        let dir = config.dir.clone();
        let has_peers = rank.is_some() && config.voters.len() > 1;
        let (id, is_sole_voter) = (raft_id(config.me), rank.is_some() && config.voters.len() == 1);
        let opened = crate::blocking::run(move || open_files(&dir, has_peers, is_sole_voter)).await;
        let (store, machine, rejoin, identity) = opened.map_err(|it| failed(it.to_string()))??;
        store.resign(id);
        let contacts = Contacts::new();
        let voters = config.voters.iter().map(|(id, at)| (raft_id(*id), at.clone())).collect();
        let network = Network {
            transport,
            cluster: config.cluster_id.into(),
            identity: identity.clone(),
            voters: Arc::new(voters),
            contacts: contacts.clone(),
        };
        let raft =
            Raft::new(id, Arc::new(raft_config), network.clone(), store.clone(), machine.clone())
                .await
                .map_err(|error| failed(error.to_string()))?;
        check_voters(&raft, &network.voters).await?;
        if let Some(rank) = rank {
            let voter = Voter {
                id,
                raft: raft.clone(),
                store: store.clone(),
                network: network.clone(),
                survey_timeout: timing.request_timeout(),
            };
            let found_at = Instant::now() + START_TOGETHER + election * rank;
            tokio::spawn(initialize(voter, rejoin.clone(), found_at));
            let raft_timer = RaftTimer {
                raft: raft.clone(),
                timing,
                contacts: contacts.clone(),
                network: network.clone(),
                store: store.clone(),
                rejoin: rejoin.clone(),
            };
            tokio::spawn(raft_timer.run());
        }
        let leadership =
            follow_leadership(&raft, timing, contacts.clone(), config.me, config.voters.clone());
        let inbound = Arc::new(Inbound::new(raft.clone(), store.clone(), contacts.clone(), timing));
        Ok(Self {
            id,
            identity,
            raft,
            machine,
            store,
            rejoin,
            inbound,
            network,
            observers: Arc::default(),
            timing,
            contacts,
            leadership,
            write_limit: election * 2,
        })
    }

    /// Handles a peer's RPC and returns the encoded response.
    pub(crate) async fn handle(&self, message: Bytes) -> Bytes {
        let response = match serde_json::from_slice(&message) {
            Ok(envelope) => self.respond(envelope).await,
            Err(error) => Reply::Nonsense(error.to_string()),
        };
        response.encode()
    }

    async fn respond(&self, envelope: Envelope) -> Reply {
        if let Some(rejection) = self.misdirection(&envelope).await {
            return rejection;
        }
        if let Message::Vote(candidacy) = &envelope.message
            && candidacy.vote.0.is_none()
        {
            let is_complete = self.rejoin.standing() == Standing::Complete;
            let is_earlier_release = envelope.to.is_none();
            return if is_complete || is_earlier_release {
                Reply::Vote(Ok(self.inbound.position()))
            } else {
                Reply::PartialPosition(self.inbound.position())
            };
        }
        if !self.rejoin.admits(&envelope.message).await {
            return Reply::Nonsense(
                "this voter has not caught up with the metadata log".to_owned(),
            );
        }
        self.inbound.handle(envelope.message).await
    }

    /// Returns the response to a message that Raft must not see. Stops the node if the sender is its
    /// leader but does not continue its log. Other senders are only rejected.
    async fn misdirection(&self, envelope: &Envelope) -> Option<Reply> {
        let (ours, theirs) = (&*self.network.cluster, &envelope.cluster);
        if ours != theirs {
            let reason = format!("cluster ID mismatch: expected {ours}, got {theirs}");
            return Some(Reply::Nonsense(reason));
        }
        if let Some(to) = envelope.to.filter(|to| *to != self.id) {
            let reason = format!("expected node {to}, but this is node {}", self.id);
            return Some(Reply::Misdirected(reason));
        }
        let leader = envelope.message.leader();
        if let Some((own, other)) =
            Incarnation::conflict(self.identity.incarnation(), envelope.incarnation)
        {
            if let Some(id) = leader.map(|vote| vote.leader_id.voted_for) {
                let found = self.network.other_incarnation(id, self.timing.request_timeout()).await;
                self.identity.require_same(found.filter(|found| *found == other));
            }
            return Some(Reply::OtherIncarnation(own));
        }
        if let Some(vote) = leader {
            let applied = self.machine.last_applied();
            // A deposed leader may have entries that were never committed.
            if let Some(entry) = applied.and_then(|applied| envelope.message.contradiction(applied))
                && Some(vote) >= self.store.vote().0
            {
                self.identity.fatal.stop(format!(
                    "the quorum has lost committed entries: its leader has replaced entry {}, which \
                     this node has applied. Restore the voters' log directories",
                    entry.index
                ));
            }
        }
        self.identity.fatal.current().map(Reply::Misdirected)
    }

    /// Describes this node's log, with the applied entries from index `from` on.
    pub(crate) fn describe_log(&self, from: Option<i64>) -> serde_json::Value {
        let (applied_index, entries) = self.machine.applied_since(from);
        // The vote is read last, so no later leader can have truncated the log that is described.
        let last_index = self.store.last().and_then(|it| i64::try_from(it.index).ok());
        let term = self.store.vote().term();
        let leadership = self.leadership.borrow().clone();
        serde_json::json!({
            "term": term,
            "leads": leadership.i_lead && leadership.term == term,
            "last_index": last_index.unwrap_or(-1).max(applied_index),
            "applied_index": applied_index,
            "entries": entries.iter().map(Arc::as_ref).collect::<Vec<_>>(),
        })
    }

    pub(crate) fn identity(&self) -> Identity {
        self.identity.clone()
    }

    /// Returns an index that was the last committed one within the election timeout, as far as the
    /// leader knew. Returns `None` if this node has not heard from a leader for that long.
    pub(crate) fn recent_commit(&self) -> Option<i64> {
        if self.leadership.borrow().i_lead {
            return Some(self.identity.applied.borrow().index);
        }
        self.contacts.recent_commit(self.timing.lease())
    }

    /// Subscribes to the applied state.
    pub(crate) fn state(&self) -> watch::Receiver<Applied> {
        self.machine.watch()
    }

    /// Subscribes to leadership changes.
    pub(crate) fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.clone()
    }

    /// Appends an entry that was decided in `term`. Returns its index once it is committed and
    /// applied locally.
    pub(crate) async fn write(&self, entry: Entry, term: u64) -> Result<i64, WriteError> {
        let proposal = Proposal { term, entry };
        let written = self.append(|| self.raft.client_write(proposal.clone())).await?;
        if !written.data.0 {
            return Err(WriteError::NotLeader { leader: None });
        }
        Ok(i64::try_from(written.log_id.index).unwrap_or(i64::MAX))
    }

    /// Commits an empty entry as a barrier and returns the term. Afterwards all earlier entries are
    /// applied, including indeterminate writes from this term or from before a restart.
    ///
    /// Fails if this node is not the leader or the write times out.
    pub(crate) async fn await_ready_to_lead(&self) -> Result<u64, WriteError> {
        let term = self.raft.metrics().borrow_watched().current_term;
        self.write(Entry { records: Vec::new() }, term).await?;
        Ok(term)
    }

    /// Adds node `id` as a non-voting learner, or updates its address. Does nothing for voters.
    pub(crate) async fn ensure_learner(
        &self,
        id: NodeId,
        address: String,
    ) -> Result<(), WriteError> {
        let _observers = self.observers.lock().await;
        let (known, is_voter) = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            let membership = metrics.membership_config.membership();
            let known = membership.get_node(&raft_id(id)).map(|node| node.addr.clone());
            (known, membership.voter_ids().any(|voter| voter == raft_id(id)))
        };
        if is_voter || known.as_ref() == Some(&address) {
            return Ok(());
        }
        let node = BasicNode { addr: address };
        if known.is_some() {
            let moved = ChangeMembers::SetNodes(BTreeMap::from([(raft_id(id), node)]));
            self.append(|| self.raft.change_membership(moved.clone(), true)).await?;
        } else {
            self.append(|| self.raft.add_learner(raft_id(id), node.clone(), false)).await?;
        }
        info!(node = id.0, "added observer to the metadata quorum");
        Ok(())
    }

    /// Stops replicating to the observers that are not registered, whose addresses may be reused. A
    /// broker becomes an observer only after its registration.
    pub(crate) async fn remove_unregistered_observers(&self) -> Result<(), WriteError> {
        let _observers = self.observers.lock().await;
        let metadata = Arc::clone(&self.identity.applied.borrow().state);
        let membership = Arc::clone(&self.raft.metrics().borrow_watched().membership_config);
        let observers = membership.membership().non_write_voter_ids();
        let gone: BTreeSet<u64> =
            observers.filter(|id| metadata.0.broker(node_id(*id)).is_none()).collect();
        if !gone.is_empty() {
            let removal = ChangeMembers::RemoveNodes(gone.clone());
            self.append(|| self.raft.change_membership(removal.clone(), false)).await?;
            info!(nodes = ?gone, "removed observers from the metadata quorum");
        }
        Ok(())
    }

    /// Runs `write` within the write timeout. Openraft rejects it without effect while no majority has
    /// responded recently, such as just after an election or a pause, so it is then repeated.
    async fn append<T, F>(&self, write: impl Fn() -> F) -> Result<T, WriteError>
    where
        F: Future<Output = Result<T, RaftError<Types, ClientWriteError<Types>>>>,
    {
        let written = async {
            loop {
                match write().await {
                    Ok(written) => return Ok(written),
                    Err(RaftError::APIError(ClientWriteError::ForwardToLeader(to))) => {
                        if to.reason != ForwardReason::LeaseExpired {
                            return Err(WriteError::NotLeader {
                                leader: to.leader_id.map(node_id),
                            });
                        }
                    }
                    Err(RaftError::APIError(_)) => return Err(WriteError::Unknown),
                    Err(RaftError::Fatal(error)) => {
                        return Err(WriteError::Fatal(error.to_string()));
                    }
                }
                sleep(LEASE_POLL).await;
            }
        };
        timeout(self.write_limit, written).await.unwrap_or(Err(WriteError::Unknown))
    }

    /// Returns for how long node `id` has responded to none of this leader's requests.
    pub(crate) fn unanswered_for(&self, id: NodeId) -> Duration {
        self.contacts.unanswered_for(raft_id(id))
    }

    /// Returns this node's view of the quorum. Only the leader knows the replication progress.
    pub(crate) fn describe(&self) -> QuorumView {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let end = metrics.last_log_index.map_or(0, |index| index + 1);
        let membership = metrics.membership_config.membership();
        let voters: BTreeSet<u64> = membership.voter_ids().collect();
        let node = |id: u64| {
            let matched = match &metrics.replication {
                Some(_) if id == metrics.id => Some(end),
                Some(replication) => {
                    replication.get(&id).map(|log| log.map_or(0, |log| log.index + 1))
                }
                None => None,
            };
            let contact = if id == metrics.id { Contact::now() } else { self.contacts.of(id) };
            QuorumNode {
                id: node_id(id),
                log_end: matched.map_or(-1, |end| i64::try_from(end).unwrap_or(i64::MAX)),
                last_contact_ms: matched.and(contact.quorum_ack_ms),
                last_caught_up_ms: matched.and(contact.caught_up_ms),
            }
        };
        let ids: Vec<u64> = membership.nodes().map(|(id, _)| *id).collect();
        let (voting, reading): (Vec<u64>, Vec<u64>) =
            ids.into_iter().partition(|id| voters.contains(id));
        QuorumView {
            leader: self.leadership.borrow().leader.as_ref().map(|(id, _)| *id),
            leader_epoch: metrics.current_term,
            high_watermark: metrics
                .last_applied
                .map_or(-1, |log| i64::try_from(log.index).unwrap_or(i64::MAX)),
            voters: voting.into_iter().map(node).collect(),
            observers: reading.into_iter().map(node).collect(),
        }
    }

    /// Waits for a fatal error, such as a failure to persist an entry or vote, or a leader of
    /// another cluster, and returns its message. Do not call after [`Self::shutdown`].
    pub(crate) async fn broken(&self) -> String {
        tokio::select! {
            biased;
            reason = self.identity.fatal.reason() => reason,
            reason = self.raft_failure() => reason,
        }
    }

    async fn raft_failure(&self) -> String {
        let mut metrics = self.raft.metrics();
        loop {
            if let Err(error) = &metrics.borrow_and_update().running_state {
                return error.to_string();
            }
            if metrics.changed().await.is_err() {
                return "the Raft task exited unexpectedly".to_owned();
            }
        }
    }

    /// Stops Raft on this node.
    pub(crate) async fn shutdown(&self) {
        if let Err(error) = self.raft.shutdown().await {
            tracing::warn!(%error, "metadata quorum did not shut down cleanly");
        }
    }
}

/// Stops Raft and fails if the log has other voters than the config. Raft would keep using them.
async fn check_voters(raft: &Raft, configured: &BTreeMap<u64, String>) -> Result<(), QuorumError> {
    let stored = raft.with_raft_state(|it| it.membership_state.effective().voter_ids().collect());
    let stored: Vec<u64> = stored.await.map_err(|error| QuorumError::Raft(error.to_string()))?;
    let configured: Vec<u64> = configured.keys().copied().collect();
    if stored.is_empty() || stored == configured {
        return Ok(());
    }
    // The mismatch is the error to report.
    let _ = raft.shutdown().await;
    Err(QuorumError::Raft(format!(
        "controller.quorum.voters has the IDs {configured:?}, but the cluster was formed with \
         {stored:?}. Voters cannot be added or removed; restore the config"
    )))
}

/// Opens and repairs the files in `dir`. Blocks on disk I/O.
fn open_files(
    dir: &Path,
    has_peers: bool,
    is_sole_voter: bool,
) -> Result<(LogStore, Machine, Rejoin, Identity), QuorumError> {
    let (machine, files) = (Machine::open(dir)?, Files::read(dir)?);
    let loss = files.loss(machine.last_applied());
    if is_sole_voter && loss == Some(Loss::LogFile) {
        let reason = "the log of the only voter is missing. Restore it, or empty the log \
                      directories of all nodes to form a new cluster";
        return Err(QuorumError::Disk { path: dir.join(LOG), reason: reason.to_owned() });
    }
    let rejoin = Rejoin::open(dir, loss, has_peers)
        .map_err(|error| QuorumError::Disk { path: dir.to_owned(), reason: error.to_string() })?;
    let at_start = Incarnation::of_log(files.lines.entries.iter().map(|(_, entry)| entry));
    let identity = Identity { at_start, applied: machine.watch(), fatal: Fatal::default() };
    Ok((LogStore::open(files, machine.in_snapshot())?, machine, rejoin, identity))
}

/// Bootstrap delay that lets the other nodes of a new cluster start.
const START_TOGETHER: Duration = Duration::from_millis(100);
/// How often a write is repeated while the leader awaits a majority.
const LEASE_POLL: Duration = Duration::from_millis(5);

fn raft_config(config: &QuorumConfig, timing: ElectionTiming) -> Config {
    Config {
        cluster_name: config.cluster_id.clone(),
        // `raft_timer` drives elections and heartbeats, so `heartbeat_interval` is only the RPC
        // timeout.
        enable_tick: false,
        enable_elect: false,
        heartbeat_interval: millis(timing.request_timeout()),
        election_timeout_min: config.election_timeout_ms,
        // How long after its last leader contact a voter rejects other candidates.
        election_timeout_max: config.election_timeout_ms + 1,
        install_snapshot_timeout: config.election_timeout_ms * 2,
        // Lets a leader replicate to a node whose disk was replaced. `standing` makes that safe.
        allow_log_reversion: Some(true),
        snapshot_policy: SnapshotPolicy::LogsSinceLast(config.snapshot_after_entries),
        max_in_snapshot_log_to_keep: config.snapshot_after_entries / 10,
        ..Config::default()
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Writes the initial membership, identical on all voters, if the cluster is new. `found_at` grows
/// with rank, so the first voter is normally elected at once and the others are fallbacks.
async fn initialize(voter: Voter, rejoin: Rejoin, found_at: Instant) {
    rejoin.run(&voter, found_at).await;
    sleep_until(found_at).await;
    let Voter { raft, network, .. } = voter;
    let members: BTreeMap<u64, BasicNode> =
        network.voters.iter().map(|(id, addr)| (*id, BasicNode { addr: addr.clone() })).collect();
    match raft.is_initialized().await {
        Ok(false) => {}
        // `Quorum::broken` reports a failure.
        Ok(true) | Err(_) => return,
    }
    match raft.initialize(members).await {
        Ok(()) => info!("initialized the metadata quorum of a new cluster"),
        // Another voter initialized the cluster first.
        Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {}
        Err(error) => tracing::error!(%error, "cannot initialize the metadata quorum"),
    }
}

/// Publishes leadership changes until Raft stops. A leader that has lost its majority reports no
/// leader.
fn follow_leadership(
    raft: &Raft,
    timing: ElectionTiming,
    contacts: Contacts,
    me: NodeId,
    voters: BTreeMap<NodeId, String>,
) -> watch::Receiver<Leadership> {
    let mut metrics = raft.metrics();
    let of = move |metrics: &RaftMetrics<Types>| {
        let leader = metrics.current_leader.map(node_id);
        let is_followed = leader != Some(me) || timing.leads(since_quorum_ack(metrics));
        let leader = leader.filter(|_| is_followed);
        Leadership {
            i_lead: metrics.state == ServerState::Leader && leader == Some(me),
            leader: leader.and_then(|id| Some((id, voters.get(&id)?.clone()))),
            term: metrics.current_term,
        }
    };
    let (sender, leadership) = watch::channel(of(&metrics.borrow_and_update()));
    tokio::spawn(async move {
        // The loss of a majority is no event, so time alone can end the leadership.
        while !matches!(timeout(timing.heartbeat_interval(), metrics.changed()).await, Ok(Err(_))) {
            let now = {
                let metrics = metrics.borrow_and_update();
                note_caught_up(&metrics, &contacts);
                of(&metrics)
            };
            sender.send_if_modified(|leadership| {
                let changed = *leadership != now;
                if changed {
                    contacts.forget_requests();
                }
                if changed && leadership.leader != now.leader {
                    let leader = now.leader.as_ref().map(|(id, _)| id.0);
                    info!(leader, term = now.term, "quorum leader changed");
                }
                *leadership = now;
                changed
            });
        }
    });
    leadership
}

fn note_caught_up(metrics: &RaftMetrics<Types>, contacts: &Contacts) {
    for (id, matched) in metrics.replication.iter().flatten() {
        if matched.map(|matched| matched.index) == metrics.last_log_index {
            contacts.caught_up(*id);
        }
    }
}
