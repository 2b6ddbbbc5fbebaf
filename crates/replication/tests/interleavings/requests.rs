//! Every request and timer that makes the controller write metadata.

use std::collections::BTreeMap;
use std::fs;
use std::sync::LazyLock;

use replication::controller::alter_partition::{self, IsrChangeRequest};
use replication::controller::configs::{self, Operation};
use replication::controller::heartbeat::{self, Heartbeat};
use replication::controller::sessions::Sessions;
use replication::controller::topics::{self, Layout, NewTopic};
use replication::controller::{self as min_isr, MIN_ISR};
use replication::controller::{
    ClusterState, ErrorKind, election, features, fencing, producer_ids, reassignment, registration,
};
use replication::metadata::settings::Defaults;
use replication::metadata::{BrokerRegistration, Image, Record, Resource};
use replication::partition::{AlterPartitionError, AlterPartitionOk, IsrProposal};
use replication::types::{BrokerEpoch, Millis, NodeId, PartitionId, TopicId};
use uuid::Uuid;

use crate::cluster::{Cluster, Setup};
use crate::node::{AlterResponse, Node};
use crate::steps::Exit;

pub(crate) const TOPIC: &str = "t";
pub(crate) const PARTITION: PartitionId =
    PartitionId { topic: TopicId(Uuid::from_u128(1)), index: 0 };
pub(crate) const UNCLEAN: &str = "unclean.leader.election.enable";
/// A topic without records. Deleting the modeled topic would end its guarantees.
const OTHER_TOPIC: TopicId = TopicId(Uuid::from_u128(2));

/// The resource of a dynamic config.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Level {
    Topic,
    AllBrokers,
    Broker(i32),
}

/// A request whose response does not matter. The others are [`register`] and [`alter_isr`].
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Request {
    Heartbeat(i32),
    /// A heartbeat that requests a controlled shutdown.
    Shutdown(i32),
    /// The broker's session expires.
    Fence(i32),
    Unregister(i32),
    SetMinIsr(Level, i16),
    /// `AlterConfigs` without any config.
    ResetConfigs(Level),
    Reassign(&'static [i32]),
    CancelReassignment,
    ElectPreferred,
    PreferredSweep,
    AllowUnclean,
    ElectUnclean,
    UncleanSweep,
    ControllerFailover,
    CreateTopic,
    DeleteTopic,
    CreatePartitions,
    AllocateProducerIds,
}

impl From<Level> for Resource {
    fn from(level: Level) -> Self {
        match level {
            Level::Topic => Self::Topic(TOPIC.to_owned()),
            Level::AllBrokers => Self::AllBrokers,
            Level::Broker(id) => Self::Broker(NodeId(id)),
        }
    }
}

fn controller(image: &Image) -> ClusterState<'_> {
    static DEFAULTS: LazyLock<Defaults> =
        LazyLock::new(|| [(MIN_ISR.to_owned(), "2".to_owned())].into());
    ClusterState { image, defaults: &DEFAULTS, most_replicas: usize::MAX }
}

fn node_ids(ids: &[i32]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

fn new_topic(name: &str, id: TopicId, replicas: &[i32]) -> NewTopic {
    let layout = Layout::Explicit([(0, node_ids(replicas))].into());
    NewTopic { name: name.to_owned(), id, layout, settings: BTreeMap::new() }
}

/// Returns the records that set the features and create the modeled topic.
pub(crate) fn bootstrap(image: &Image, setup: Setup) -> Vec<Record> {
    let topic = new_topic(TOPIC, PARTITION.topic, setup.replicas);
    [features::first(image, setup.elr), topics::create(controller(image), &topic, 0).unwrap()]
        .concat()
}

impl Request {
    /// Returns the controller's records, which are none if it rejects the request.
    pub(crate) fn decide(self, cluster: &Cluster) -> Vec<Record> {
        let state = controller(&cluster.image);
        let set = |level: Level, name: &str, value| {
            configs::alter(state, &level.into(), &[(name.to_owned(), Operation::Set(value))])
        };
        let reassign = |target: Option<&[NodeId]>| {
            reassignment::reassign(state, PARTITION, target).map(Vec::from_iter)
        };
        let elect = |unclean| election::elect(state, PARTITION, unclean).map(|record| vec![record]);
        let result = match self {
            Self::Heartbeat(id) | Self::Shutdown(id) => {
                let node = cluster.node(id);
                let beat = Heartbeat {
                    broker: node.id,
                    epoch: node.broker_epoch,
                    metadata_offset: node.image.broker(node.id).map_or(-1, |own| own.epoch.0),
                    want_fence: false,
                    want_shut_down: self == Self::Shutdown(id),
                };
                heartbeat::decide(state, &mut Sessions::default(), &beat, Millis(0)).map(|it| it.0)
            }
            Self::Fence(id) => Ok(fencing::fence(state, NodeId(id))),
            Self::Unregister(id) => registration::unregister(state, NodeId(id)),
            Self::SetMinIsr(level, value) => set(level, MIN_ISR, value.to_string()),
            Self::ResetConfigs(level) => configs::replace(state, &level.into(), &BTreeMap::new()),
            Self::Reassign(target) => reassign(Some(&node_ids(target))),
            Self::CancelReassignment => reassign(None),
            Self::ElectPreferred => elect(false),
            Self::PreferredSweep => Ok(election::preferred_sweep(state, usize::MAX).0),
            Self::AllowUnclean => set(Level::Topic, UNCLEAN, "true".to_owned()),
            Self::ElectUnclean => elect(true),
            Self::UncleanSweep => Ok(election::unclean_sweep(state, usize::MAX).0),
            Self::ControllerFailover => Ok(min_isr::clear_stale_elrs(state)),
            Self::CreateTopic => topics::create(state, &new_topic("other", OTHER_TOPIC, &[0]), 0),
            Self::DeleteTopic => topics::delete(state, OTHER_TOPIC).map(|record| vec![record]),
            Self::CreatePartitions => topics::grow(state, TOPIC, 2, None, 0),
            Self::AllocateProducerIds => {
                producer_ids::allocate(state, NodeId(0), cluster.node(0).broker_epoch)
                    .map(|it| it.0)
            }
        };
        result.unwrap_or_default()
    }
}

/// Registers a new process of the broker, or a running one that was unregistered.
pub(crate) fn register(image: &Image, node: &Node) -> Vec<Record> {
    let requested = BrokerRegistration {
        id: node.id,
        incarnation: Uuid::from_u128(node.broker_epoch.0.try_into().unwrap()),
        listeners: Vec::new(),
        log_dirs: Vec::new(),
        rack: None,
    };
    let previous =
        if node.exit == Some(Exit::Clean) { node.broker_epoch } else { BrokerEpoch::BYPASS };
    let state = controller(image);
    let records =
        registration::register(state, &Sessions::default(), requested, previous, Millis(0));
    min_isr::with_static_min_isr(state, node.id, Some(node.static_min_isr), records.unwrap())
}

pub(crate) fn alter_isr(
    image: &Image,
    from: NodeId,
    epoch: BrokerEpoch,
    proposal: &IsrProposal,
) -> (Vec<Record>, AlterResponse) {
    let requested = [IsrChangeRequest {
        id: PARTITION,
        leader_epoch: proposal.leader_epoch,
        partition_epoch: proposal.partition_epoch,
        isr: proposal.isr.clone(),
        recovery: proposal.recovery,
    }];
    let Ok((records, mut outcomes)) =
        alter_partition::alter(controller(image), from, epoch, &requested, 3)
    else {
        return (Vec::new(), Err(AlterPartitionError::Other));
    };
    let response = match outcomes.remove(0).1 {
        Ok(state) => Ok(AlterPartitionOk {
            leader_epoch: state.leader_epoch,
            partition_epoch: state.partition_epoch,
            isr: state.isr,
            recovery: state.recovery,
        }),
        Err(error) => Err(match error.kind {
            ErrorKind::IneligibleReplica => AlterPartitionError::IneligibleReplica,
            ErrorKind::InvalidUpdateVersion => AlterPartitionError::InvalidUpdateVersion,
            ErrorKind::FencedLeaderEpoch => AlterPartitionError::FencedLeaderEpoch,
            ErrorKind::InvalidRequest => AlterPartitionError::InvalidRequest,
            _ => AlterPartitionError::Other,
        }),
    };
    (records, response)
}

/// A new decision is a new function, which the matches on [`Request`] alone would not notice.
#[test]
fn model_calls_every_public_function_that_returns_records() {
    let mut uncalled = Vec::new();
    for file in fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/src/controller")).unwrap() {
        let path = file.unwrap().path();
        for function in fs::read_to_string(&path).unwrap().split("\npub fn ").skip(1) {
            let signature = function.split('{').next().unwrap();
            let name = signature.split(['(', '<']).next().unwrap();
            let name = format!("{}::{name}", path.file_stem().unwrap().display());
            if signature.contains("Record")
                && !include_str!("requests.rs").contains(&format!("{name}("))
            {
                uncalled.push(name);
            }
        }
    }
    uncalled.sort();
    let called_by_heartbeats =
        ["fencing::leave_isrs", "fencing::unfence", "shutdown::begin", "shutdown::go_on"];
    assert_eq!(uncalled, called_by_heartbeats, "add a `Request` for the new function");
}
