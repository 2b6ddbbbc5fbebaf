//! The model's steps, and the kinds by which a search limits them.

use std::fmt;
use std::sync::LazyLock;

use replication::types::NodeId;

use crate::cluster::{Cluster, NODES};
use crate::requests::{Level, Request};

/// A late message waits for [`Step::Deliver`], and is lost without it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Delivery {
    Now,
    LateRequest,
    LateResponse,
}

/// How a broker's process ends.
#[derive(Clone, Copy, Debug, PartialEq, Hash)]
pub(crate) enum Exit {
    Clean,
    Killed,
    /// A power loss that removes the last record.
    LostRecord,
    LostDisk,
}

impl Exit {
    pub(crate) fn loses_data(self) -> bool {
        matches!(self, Self::LostRecord | Self::LostDisk)
    }
}

/// A transition of the model. An `i32` is the ID of the broker that acts.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Step {
    Append(i32),
    Fetch(i32, Delivery),
    /// Sends or resends the leader's AlterPartition request.
    Alter(i32, Delivery),
    /// Delivers the delayed message with this index.
    Deliver(usize),
    /// Holds back the broker's metadata until `CatchUp`.
    Lag(i32),
    /// Applies this many of the held metadata entries, as one image.
    Metadata(i32, usize),
    CatchUp(i32),
    /// Lets `replica.lag.time.max.ms` pass on a leader.
    Elapse(i32),
    /// Checks for lagging followers.
    Tick(i32),
    Stop(i32, Exit),
    /// Starts and registers a broker, or registers one again that was unregistered.
    Start(i32),
    /// Edits the config file of a stopped broker.
    StaticMinIsr(i32, i16),
    Controller(Request),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Kind {
    /// What the cluster does by itself. No search limits it.
    Progress,
    Write,
    LateFetch,
    LateAlter,
    LateMetadata,
    Timeout,
    Fencing,
    CleanStop,
    Kill,
    DataLoss,
    Unregistration,
    TopicMinIsr,
    BrokerMinIsr,
    Reassignment,
    Election,
    OtherRequest,
}

const ASSIGNMENTS: [&[i32]; 8] =
    [&[0], &[1], &[2], &[0, 1], &[0, 2], &[2, 1], &[0, 1, 2], &[2, 1, 0]];

pub(crate) static STEPS: LazyLock<Vec<Step>> = LazyLock::new(|| {
    let mut steps: Vec<Step> = (0..3).map(Step::Deliver).collect();
    let mut requests = vec![
        Request::CancelReassignment,
        Request::ElectPreferred,
        Request::PreferredSweep,
        Request::AllowUnclean,
        Request::ElectUnclean,
        Request::UncleanSweep,
        Request::ControllerFailover,
        Request::CreateTopic,
        Request::DeleteTopic,
        Request::CreatePartitions,
        Request::AllocateProducerIds,
    ];
    requests.extend(ASSIGNMENTS.map(Request::Reassign));
    for level in [Level::Topic, Level::AllBrokers].into_iter().chain(NODES.map(Level::Broker)) {
        requests.extend((1..=3).map(|value| Request::SetMinIsr(level, value)));
        requests.push(Request::ResetConfigs(level));
    }
    for id in NODES {
        let plain = [Step::Append, Step::Lag, Step::CatchUp, Step::Elapse, Step::Tick, Step::Start];
        steps.extend(plain.map(|step| step(id)));
        for delivery in [Delivery::Now, Delivery::LateRequest, Delivery::LateResponse] {
            steps.extend([Step::Fetch(id, delivery), Step::Alter(id, delivery)]);
        }
        let exits = [Exit::Clean, Exit::Killed, Exit::LostRecord, Exit::LostDisk];
        steps.extend(exits.map(|exit| Step::Stop(id, exit)));
        steps.extend((1..=3).map(|count| Step::Metadata(id, count)));
        steps.extend((1..=3).map(|value| Step::StaticMinIsr(id, value)));
        let of_broker =
            [Request::Heartbeat, Request::Shutdown, Request::Fence, Request::Unregister];
        requests.extend(of_broker.map(|request| request(id)));
    }
    steps.extend(requests.into_iter().map(Step::Controller));
    steps
});

impl Step {
    pub(crate) fn kind(self, cluster: &Cluster) -> Kind {
        let is_leaving =
            |id| cluster.image.broker(NodeId(id)).is_some_and(|it| it.in_controlled_shutdown);
        match self {
            Self::Fetch(_, Delivery::Now)
            | Self::Alter(_, Delivery::Now)
            | Self::Deliver(_)
            | Self::Metadata(..)
            | Self::CatchUp(_)
            | Self::Tick(_)
            | Self::Start(_) => Kind::Progress,
            Self::Append(_) => Kind::Write,
            Self::Fetch(..) => Kind::LateFetch,
            Self::Alter(..) => Kind::LateAlter,
            Self::Lag(_) => Kind::LateMetadata,
            Self::Elapse(_) => Kind::Timeout,
            Self::Stop(id, Exit::Clean) if is_leaving(id) => Kind::Progress,
            Self::Stop(_, Exit::Clean) => Kind::CleanStop,
            Self::Stop(_, Exit::Killed) => Kind::Kill,
            Self::Stop(_, Exit::LostRecord | Exit::LostDisk) => Kind::DataLoss,
            Self::StaticMinIsr(..) => Kind::BrokerMinIsr,
            Self::Controller(request) => match request {
                Request::Fence(id) if cluster.node(id).is_up() => Kind::Fencing,
                Request::Fence(_) | Request::Heartbeat(_) => Kind::Progress,
                Request::Shutdown(_) => Kind::CleanStop,
                Request::Unregister(_) => Kind::Unregistration,
                Request::SetMinIsr(Level::Topic, _) | Request::ResetConfigs(Level::Topic) => {
                    Kind::TopicMinIsr
                }
                Request::SetMinIsr(..) | Request::ResetConfigs(_) => Kind::BrokerMinIsr,
                Request::Reassign(_) | Request::CancelReassignment => Kind::Reassignment,
                Request::ElectPreferred
                | Request::PreferredSweep
                | Request::AllowUnclean
                | Request::ElectUnclean
                | Request::UncleanSweep => Kind::Election,
                Request::ControllerFailover
                | Request::CreateTopic
                | Request::DeleteTopic
                | Request::CreatePartitions
                | Request::AllocateProducerIds => Kind::OtherRequest,
            },
        }
    }
}

/// Formats the step as a line of a script, such as `Fetch 1 Now`.
impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = match self {
            Self::Controller(request) => format!("{request:?}"),
            _ => format!("{self:?}"),
        };
        let words = text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
        f.write_str(&words.collect::<Vec<_>>().join(" "))
    }
}
