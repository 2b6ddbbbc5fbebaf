//! The API versions that each part of a run needs, and those that the brokers offer.

use std::collections::BTreeMap;

use kafka_protocol::messages::ApiKey;
use wire::versions::{FIND_COORDINATOR, INIT_PRODUCER_ID, PRODUCE, Versions};

use crate::nodes::node::NodeName;
use crate::probe::versions;

/// A part of a run that not every cluster supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature {
    /// What every run needs.
    Basics,
    LeaderEpochs,
    /// Log bounds that a deposed leader cannot report.
    FencedOffsets,
    /// Fetch probes whose results belong to one leader epoch.
    FencedFetches,
    EpochCaches,
    TopicCreation,
    TopicDeletion,
    Idempotence,
    Zstd,
    PipelinedProducers,
    StaticMembers,
    /// What every consumer of librdkafka 2.12 needs, even one that joins no group.
    Librdkafka,
    /// The consumer group protocol of KIP-848.
    ConsumerProtocol,
    /// What no lane can do without. A trial shows what else they can use.
    PlainLanes,
    /// What lanes need beyond that, in order to recreate topics and to move replicas.
    FullLanes,
}

impl Feature {
    fn requirements(self) -> Vec<(ApiKey, Versions)> {
        // Client libraries choose their own versions.
        let since = |version| version..=i16::MAX;
        match self {
            Self::Basics => vec![
                (ApiKey::Metadata, versions::METADATA),
                (ApiKey::Produce, since(3)),
                (ApiKey::Fetch, versions::FETCH),
                (ApiKey::ListOffsets, versions::LIST_OFFSETS),
                (ApiKey::FindCoordinator, FIND_COORDINATOR),
                (ApiKey::JoinGroup, since(0)),
                (ApiKey::SyncGroup, since(0)),
                (ApiKey::Heartbeat, versions::HEARTBEAT),
                (ApiKey::OffsetCommit, since(1)),
                (ApiKey::OffsetFetch, since(1)),
            ],
            Self::LeaderEpochs => vec![(ApiKey::Metadata, versions::METADATA_WITH_EPOCHS)],
            Self::FencedOffsets => vec![(ApiKey::ListOffsets, versions::FENCED_LIST_OFFSETS)],
            Self::FencedFetches => vec![(ApiKey::Fetch, versions::FENCED_FETCH)],
            Self::EpochCaches => vec![(ApiKey::Fetch, versions::DIVERGING_FETCH)],
            Self::TopicCreation => vec![(ApiKey::CreateTopics, versions::CREATE_TOPICS)],
            Self::TopicDeletion => {
                let (oldest, newest) = (
                    *versions::DELETE_TOPICS_BY_NAME.start(),
                    *versions::DELETE_TOPICS_BY_ID.end(),
                );
                vec![(ApiKey::DeleteTopics, oldest..=newest)]
            }
            Self::Idempotence => vec![(ApiKey::InitProducerId, since(0))],
            Self::Zstd => vec![(ApiKey::Produce, since(7)), (ApiKey::Fetch, since(10))],
            Self::PipelinedProducers => vec![
                (ApiKey::Metadata, versions::METADATA_WITH_EPOCHS),
                (ApiKey::Produce, PRODUCE),
                (ApiKey::InitProducerId, INIT_PRODUCER_ID),
            ],
            Self::StaticMembers => vec![(ApiKey::JoinGroup, since(5))],
            Self::Librdkafka => vec![(ApiKey::FindCoordinator, 0..=2)],
            Self::ConsumerProtocol => vec![(ApiKey::ConsumerGroupHeartbeat, since(0))],
            Self::PlainLanes => vec![
                (ApiKey::Metadata, 9..=12),
                (ApiKey::CreateTopics, versions::CREATE_TOPICS),
                (ApiKey::Produce, PRODUCE),
                (ApiKey::Fetch, 11..=12),
                (ApiKey::ListOffsets, 5..=7),
            ],
            Self::FullLanes => vec![
                (ApiKey::Metadata, 10..=12),
                (ApiKey::CreateTopics, 7..=7),
                (ApiKey::DeleteTopics, versions::DELETE_TOPICS_BY_ID),
                (ApiKey::Fetch, 13..=17),
                (ApiKey::ListOffsets, 7..=7),
                (ApiKey::ListPartitionReassignments, 0..=0),
            ],
        }
    }
}

/// What the brokers that the rig has started say about themselves.
#[derive(Clone, Debug, Default)]
pub struct Discovery {
    pub apis: SupportedApis,
    pub ids: BTreeMap<NodeName, i32>,
}

/// The versions that each broker supports, by API key.
#[derive(Clone, Debug, Default)]
pub struct SupportedApis(BTreeMap<NodeName, BTreeMap<i16, Versions>>);

impl SupportedApis {
    /// Describes the first requirement of `feature` that any broker does not meet. During an
    /// upgrade, the brokers differ.
    pub fn missing(&self, feature: Feature) -> Option<String> {
        feature.requirements().into_iter().find_map(|(api, needed)| {
            let (oldest, newest) = needed.into_inner();
            self.0.iter().find_map(|(broker, apis)| {
                let problem = match apis.get(&(api as i16)).cloned().map(Versions::into_inner) {
                    // Some brokers list the APIs that they lack, with the version -1.
                    None | Some((_, ..0)) => format!("does not support {api:?}"),
                    Some((_, max_version)) if max_version < oldest => {
                        format!("supports {api:?} up to version {max_version}, not {oldest}")
                    }
                    Some((min_version, _)) if min_version > newest => {
                        format!("supports {api:?} from version {min_version}, not {newest}")
                    }
                    Some(_) => return None,
                };
                Some(format!("broker {} {problem}", broker.id()))
            })
        })
    }
}

impl FromIterator<(NodeName, Vec<(i16, Versions)>)> for SupportedApis {
    /// Collects each broker's pairs of API key and versions.
    fn from_iter<I: IntoIterator<Item = (NodeName, Vec<(i16, Versions)>)>>(brokers: I) -> Self {
        Self(
            brokers
                .into_iter()
                .map(|(broker, apis)| (broker, apis.into_iter().collect()))
                .collect(),
        )
    }
}
