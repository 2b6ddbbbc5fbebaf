//! The active controller: the decisions of `replication::controller` on a metadata log in memory.

use std::sync::Arc;

use anyhow::{Result, ensure};
use kafka_protocol::messages::alter_partition_response::PartitionData;
use replication::controller::alter_partition::{self, IsrChangeRequest};
use replication::controller::configs::{self, Operation};
use replication::controller::heartbeat::{self, Heartbeat, Reply};
use replication::controller::sessions::Sessions;
use replication::controller::topics::{self, Layout, NewTopic};
use replication::controller::{
    ClusterState, ControllerError, election, features, fencing, reassignment, registration,
};
use replication::controller::{MIN_ISR, clear_stale_elrs, with_static_min_isr};
use replication::metadata::settings::Defaults;
use replication::metadata::{BrokerRegistration, Image, PartitionState, Record, Resource};
use replication::partition::IsrProposal;
use replication::types::{BrokerEpoch, NodeId, PartitionId, TopicId};
use uuid::Uuid;

use super::steps::{Id, Setup, Step};
use crate::clock::{self, SIMULATED_MS};
use crate::controller::session_clock::SessionClock;
use crate::quorum::entry::{Entry, Metadata};

pub(super) const TOPIC: &str = "t";
pub(super) const PARTITION: PartitionId =
    PartitionId { topic: TopicId(Uuid::from_u128(1)), index: 0 };
const SESSION_MS: u64 = 9_000;
const SESSION_TICK_MS: u64 = 100;
static DEFAULTS: Defaults = Defaults::new();

pub(super) fn node_id(id: Id) -> NodeId {
    NodeId(id.try_into().unwrap())
}

pub(super) fn id_of(node: NodeId) -> Id {
    node.0.try_into().unwrap()
}

/// Returns a config of the topic, if it is set.
pub(super) fn topic_config<'a>(image: &'a Image, name: &str) -> Option<&'a str> {
    image.setting(&Resource::Topic(TOPIC.to_owned()), name)
}

pub(super) struct Controller {
    /// The image after each entry of the metadata log.
    pub(super) images: Vec<Arc<Metadata>>,
    sessions: Sessions,
}

impl Controller {
    pub(super) fn new(has_elr: bool) -> Self {
        let sessions = Sessions::begin(SESSION_MS, &Image::default(), clock::now());
        let mut controller = Self { images: vec![Arc::default()], sessions };
        controller.commit(features::first(controller.image(), has_elr));
        controller
    }

    pub(super) fn image(&self) -> &Image {
        &self.images.last().unwrap().0
    }

    pub(super) fn index(&self) -> usize {
        self.images.len() - 1
    }

    pub(super) fn partition(&self) -> &PartitionState {
        self.image().partition(PARTITION).unwrap()
    }

    pub(super) fn min_isr(&self) -> usize {
        topic_config(self.image(), MIN_ISR).map_or(1, |value| value.parse().unwrap())
    }

    fn state(&self) -> ClusterState<'_> {
        cluster_state(self.image())
    }

    /// Appends an entry, unless it is empty. Returns true if it did.
    fn commit(&mut self, records: Vec<Record>) -> bool {
        if records.is_empty() {
            return false;
        }
        let mut metadata = Metadata(self.image().clone());
        metadata.apply(self.images.len().try_into().unwrap(), &Entry { records });
        self.images.push(Arc::new(metadata));
        true
    }

    /// Commits the records of a decision. Returns false if it is rejected or changes nothing.
    pub(super) fn change(
        &mut self,
        decide: impl FnOnce(ClusterState<'_>) -> Result<Vec<Record>, ControllerError>,
    ) -> bool {
        let records = decide(self.state()).unwrap_or_default();
        self.commit(records)
    }

    pub(super) fn create_topic(&mut self, setup: &Setup) {
        let layout = Layout::Explicit([(0, (0..setup.replicas).map(node_id).collect())].into());
        let settings = setup.configs.iter().map(|&(name, value)| (name.into(), value.into()));
        let (name, settings) = (TOPIC.to_owned(), settings.collect());
        let topic = NewTopic { name, id: PARTITION.topic, layout, settings };
        self.commit(topics::create(self.state(), &topic, 0).unwrap());
    }

    /// Runs a step that concerns only the controller. Returns false if it changes nothing.
    pub(super) fn decide(&mut self, step: Step) -> bool {
        let state = self.state();
        let elect = |unclean| election::elect(state, PARTITION, unclean).map(|record| vec![record]);
        let reassign = |to| reassignment::reassign(state, PARTITION, to).map(Vec::from_iter);
        let records = match step {
            Step::Fence(id) => Ok(fencing::fence(state, node_id(id))),
            Step::Unregister(id) => registration::unregister(state, node_id(id)),
            Step::ElectPreferred => elect(false),
            Step::ElectUnclean => elect(true),
            Step::Reassign(ids, count) => {
                let target = ids.map(node_id);
                reassignment::reassign(state, PARTITION, Some(&target[..count])).map(Vec::from_iter)
            }
            Step::CancelReassignment => reassign(None),
            Step::Configure(name, value) => {
                let change = (name.to_owned(), Operation::Set(value.to_owned()));
                configs::alter(state, &Resource::Topic(TOPIC.to_owned()), &[change])
            }
            Step::ControllerFailover => {
                let records = clear_stale_elrs(state);
                self.sessions = Sessions::begin(SESSION_MS, self.image(), clock::now());
                self.commit(records);
                return true;
            }
            _ => unreachable!("{step:?} is not a step of the controller"),
        };
        self.commit(records.unwrap_or_default())
    }

    /// Runs [`Step::ControllerStalls`], while the `live` brokers send heartbeats. It must fence all
    /// others, and none of them.
    pub(super) fn stall(
        &mut self,
        stalled_ms: u64,
        running_ms: u64,
        live: &[NodeId],
    ) -> Result<()> {
        let mut real = clock::now();
        let mut clock = SessionClock::new(SESSION_TICK_MS, real);
        for ran_ms in (0..=SESSION_MS).step_by(SESSION_TICK_MS.try_into()?) {
            let now = clock.read(real);
            for id in live {
                self.sessions.contact(*id, now);
            }
            real = real + SESSION_TICK_MS + if ran_ms % running_ms == 0 { stalled_ms } else { 0 };
            // After a stall, the check precedes the heartbeats that have queued up.
            let now = clock.read(real);
            while let Some(id) = self.sessions.stale(self.image(), now) {
                ensure!(!live.contains(&id), "the controller fences the live broker {id}");
                self.commit(fencing::fence(self.state(), id));
            }
        }
        SIMULATED_MS.set(Some(real.0.try_into()?));
        for broker in self.image().brokers().filter(|it| !live.contains(&it.id)) {
            ensure!(broker.fenced, "the dead broker {} is not fenced after a session", broker.id);
        }
        Ok(())
    }

    /// Returns the broker's epoch, or `None` if the registration is rejected.
    pub(super) fn register(
        &mut self,
        id: NodeId,
        incarnation: Uuid,
        previous: BrokerEpoch,
    ) -> Option<BrokerEpoch> {
        let (listeners, log_dirs, state, now) =
            (Vec::new(), Vec::new(), self.state(), clock::now());
        let requested = BrokerRegistration { id, incarnation, listeners, log_dirs, rack: None };
        let records =
            registration::register(state, &self.sessions, requested, previous, now).ok()?;
        self.commit(with_static_min_isr(state, id, Some(1), records));
        self.sessions.contact(id, now);
        Some(self.image().broker(id)?.epoch)
    }

    /// Returns `None` if the broker must register again.
    pub(super) fn heartbeat(&mut self, beat: &Heartbeat) -> Option<Reply> {
        let state = cluster_state(&self.images.last()?.0);
        let (records, reply) =
            heartbeat::decide(state, &mut self.sessions, beat, clock::now()).ok()?;
        self.commit(records);
        Some(reply)
    }

    pub(super) fn disconnected(&mut self, id: NodeId) {
        self.sessions.lost(id, clock::now(), SESSION_MS);
    }

    /// Returns the partition's response, or `None` if the whole request is rejected.
    pub(super) fn alter_partition(
        &mut self,
        (from, epoch): (NodeId, BrokerEpoch),
        id: PartitionId,
        proposal: &IsrProposal,
    ) -> Option<PartitionData> {
        let IsrProposal { leader_epoch, partition_epoch, isr, recovery, .. } = proposal.clone();
        let request = IsrChangeRequest { id, leader_epoch, partition_epoch, isr, recovery };
        let (records, mut outcomes) =
            alter_partition::alter(self.state(), from, epoch, &[request], 3).ok()?;
        self.commit(records);
        Some(match outcomes.remove(0).1 {
            Ok(state) => PartitionData::default()
                .with_leader_epoch(state.leader_epoch.0)
                .with_partition_epoch(state.partition_epoch.0)
                .with_isr(state.isr.iter().map(|id| id.0.into()).collect()),
            Err(error) => PartitionData::default().with_error_code(error.code()),
        })
    }
}

fn cluster_state(image: &Image) -> ClusterState<'_> {
    ClusterState { image, defaults: &DEFAULTS, most_replicas: usize::MAX }
}
