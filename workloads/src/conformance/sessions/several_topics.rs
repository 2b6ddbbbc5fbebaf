//! Requests that name several topics, resources or users.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use cluster::probe::{METADATA_VERSIONS, topic_name};
use kafka_protocol::messages::create_partitions_request::{
    CreatePartitionsAssignment, CreatePartitionsTopic,
};
use kafka_protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::describe_topic_partitions_request::{
    Cursor, TopicRequest as PartitionsOf,
};
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    AlterUserScramCredentialsRequest, BrokerId, CreatePartitionsRequest, CreateTopicsRequest,
    DeleteTopicsRequest, DescribeConfigsRequest, DescribeTopicPartitionsRequest,
    DescribeUserScramCredentialsRequest, ElectLeadersRequest, IncrementalAlterConfigsRequest,
    ListConfigResourcesRequest, MetadataRequest, UnregisterBrokerRequest,
};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use super::draw::SETTINGS;
use super::player::{Player, STEP, listed, said, with};
use super::question::{Broker, Change, Name, TopicsQuestion};
use crate::admin::scram_users::{SCRAM, change, describe};
use crate::conformance::attempt::{CREATE, configs};
use crate::conformance::descriptions::PARTITIONS;
use crate::conformance::exchange::TIMEOUT_MS;
use crate::conformance::observation::Abort;
use crate::conformance::topics::{ADD_PARTITIONS, CONFIGURE, ELECT, changed_resource};
use crate::protocol::topic_settings::{DESCRIBE, describe_resource};

/// Versions with topic ids.
const DELETE_BY_ID: RangeInclusive<i16> = 6..=6;
const METADATA_BY_ID: RangeInclusive<i16> = 12..=12;
const DELETE: RangeInclusive<i16> = 4..=6;
/// `ListConfigResources` versions that accept resource types (KIP-1142).
const LIST_RESOURCES: RangeInclusive<i16> = 1..=1;
const UNREGISTER: RangeInclusive<i16> = 0..=0;
/// A broker ID that no test cluster uses.
const UNKNOWN_BROKER: i32 = 1_000_000;
/// Config sources `DYNAMIC_TOPIC_CONFIG` and `DYNAMIC_GROUP_CONFIG`.
const OWN: [i8; 2] = [1, 8];
/// Pagination limit. Exceeds the partition count of any session.
const MOST_PAGES: usize = 50;

impl Player<'_> {
    pub(super) async fn ask_topics(&mut self, question: &TopicsQuestion) -> Result<String, Abort> {
        let by = self.attempt.anybody();
        match question {
            TopicsQuestion::CreateTopics { topics, only_validate } => {
                self.create_topics(topics, *only_validate).await
            }
            TopicsQuestion::AddPartitionsOn { topics } => self.add_partitions(topics).await,
            TopicsQuestion::DeleteTopics { topics, by_id } => {
                self.delete_topics(topics, *by_id).await
            }
            TopicsQuestion::DescribeTopics { topics, by_id } => {
                self.describe_topics(topics, *by_id).await
            }
            TopicsQuestion::ListPartitions { topics, page, from } => {
                self.list_partitions(topics, *page, from.as_ref()).await
            }
            TopicsQuestion::ChangeSettings { kind, changes, only_validate } => {
                self.change_settings(*kind, changes, *only_validate).await
            }
            TopicsQuestion::DescribeSettings { kind, names, settings } => {
                self.describe_settings(*kind, names, settings).await
            }
            TopicsQuestion::ListResources { kinds } => {
                let request =
                    ListConfigResourcesRequest::default().with_resource_types(kinds.clone());
                let response = self.attempt.send(STEP, &by, LIST_RESOURCES, &request).await?;
                let own = response.config_resources.iter();
                let own = own.filter(|one| one.resource_name.starts_with(&self.full("")));
                let own = own.map(|one| (one.resource_name.to_string(), one.resource_type));
                Ok(with(response.error_code, listed(own)))
            }
            TopicsQuestion::ElectLeaders { partitions } => self.elect_leaders(partitions).await,
            TopicsQuestion::SetUsers { changes } => {
                let mut request = AlterUserScramCredentialsRequest::default();
                for (user, mechanism, iterations) in changes {
                    let one = change(&self.full(user), *mechanism, *iterations);
                    request.upsertions.extend(one.upsertions);
                    request.deletions.extend(one.deletions);
                }
                let response = self.attempt.send(STEP, &by, SCRAM, &request).await?;
                let actual = response.results.iter();
                Ok(listed(actual.map(|one| (one.user.to_string(), said(one.error_code)))))
            }
            TopicsQuestion::DescribeUsers { users } => self.describe_users(users).await,
            TopicsQuestion::UnregisterUnknown => {
                let request =
                    UnregisterBrokerRequest::default().with_broker_id(BrokerId(UNKNOWN_BROKER));
                Ok(said(self.attempt.send(STEP, &by, UNREGISTER, &request).await?.error_code))
            }
        }
    }

    async fn elect_leaders(&self, partitions: &[(Name, i32)]) -> Result<String, Abort> {
        let by = self.attempt.anybody();
        let partitions = partitions.iter().map(|(topic, partition)| {
            TopicPartitions::default()
                .with_topic(topic_name(&self.full(topic)))
                .with_partitions(vec![*partition])
        });
        let request = ElectLeadersRequest::default()
            .with_topic_partitions(Some(partitions.collect()))
            .with_timeout_ms(TIMEOUT_MS);
        let response = self.attempt.send(STEP, &by, ELECT, &request).await?;
        let actual = response.replica_election_results.iter().flat_map(|topic| {
            let partitions = topic.partition_result.iter();
            partitions
                .map(|one| (topic.topic.0.to_string(), one.partition_id, said(one.error_code)))
        });
        Ok(with(response.error_code, listed(actual)))
    }

    async fn change_settings(
        &self,
        kind: i8,
        changes: &[(Name, Vec<Change>)],
        only_validate: bool,
    ) -> Result<String, Abort> {
        let by = self.attempt.anybody();
        let changes = changes.iter().map(|(name, changes)| {
            let changes = changes.iter().map(|(setting, operation, value): &Change| {
                (setting.as_str(), *operation, value.clone())
            });
            changed_resource(kind, &self.full(name), changes)
        });
        let request = IncrementalAlterConfigsRequest::default()
            .with_resources(changes.collect())
            .with_validate_only(only_validate);
        let response = self.attempt.send(STEP, &by, CONFIGURE, &request).await?;
        let actual = response.responses.iter();
        Ok(listed(actual.map(|one| (one.resource_name.to_string(), said(one.error_code)))))
    }

    /// Converts broker indexes to broker IDs.
    pub(super) async fn ids(&self, of: &[Vec<Broker>]) -> Result<Vec<Vec<i32>>, Abort> {
        let brokers: Vec<i32> = self.attempt.brokers(STEP).await?.into_keys().collect();
        let id = |place: &Broker| {
            let id = brokers.get(usize::from(*place)).copied();
            id.unwrap_or(UNKNOWN_BROKER + i32::from(*place))
        };
        Ok(of.iter().map(|places| places.iter().map(id).collect()).collect())
    }

    async fn create_topics(
        &mut self,
        topics: &[(Name, Vec<Vec<Broker>>)],
        only_validate: bool,
    ) -> Result<String, Abort> {
        let mut new = Vec::new();
        for (topic, partitions) in topics {
            let assignments = (0..).zip(self.ids(partitions).await?).map(|(partition, ids)| {
                CreatableReplicaAssignment::default()
                    .with_partition_index(partition)
                    .with_broker_ids(ids.into_iter().map(BrokerId).collect())
            });
            let topic = CreatableTopic::default()
                .with_name(topic_name(&self.full(topic)))
                .with_num_partitions(-1)
                .with_replication_factor(-1)
                .with_assignments(assignments.collect())
                .with_configs(configs(&SETTINGS));
            new.push(topic);
        }
        let request = CreateTopicsRequest::default()
            .with_topics(new)
            .with_timeout_ms(TIMEOUT_MS)
            .with_validate_only(only_validate);
        let by = self.attempt.anybody();
        let response = self.attempt.send(STEP, &by, CREATE, &request).await?;
        for (topic, partitions) in topics {
            let topic = self.full(topic);
            let made = response.topics.iter().find(|made| made.name.0.as_str() == topic);
            if !only_validate && made.is_some_and(|made| made.error_code == 0) {
                let count = i32::try_from(partitions.len()).unwrap_or(i32::MAX);
                self.attempt.leaders(&topic, count).await?;
            }
        }
        let actual = response.topics.iter();
        Ok(listed(actual.map(|one| (one.name.0.to_string(), said(one.error_code)))))
    }

    async fn add_partitions(
        &mut self,
        topics: &[(Name, i32, Vec<Vec<Broker>>)],
    ) -> Result<String, Abort> {
        let mut grown = Vec::new();
        for (topic, count, partitions) in topics {
            let assignments = self.ids(partitions).await?.into_iter().map(|ids| {
                let ids = ids.into_iter().map(BrokerId).collect();
                CreatePartitionsAssignment::default().with_broker_ids(ids)
            });
            let topic = CreatePartitionsTopic::default()
                .with_name(topic_name(&self.full(topic)))
                .with_count(*count)
                .with_assignments(Some(assignments.collect()));
            grown.push(topic);
        }
        let request =
            CreatePartitionsRequest::default().with_topics(grown).with_timeout_ms(TIMEOUT_MS);
        let by = self.attempt.anybody();
        let response = self.attempt.send(STEP, &by, ADD_PARTITIONS, &request).await?;
        for (topic, count, _) in topics {
            let topic = self.full(topic);
            let made = response.results.iter().find(|made| made.name.0.as_str() == topic);
            if made.is_some_and(|made| made.error_code == 0) {
                self.attempt.leaders(&topic, *count).await?;
            }
        }
        let actual = response.results.iter();
        Ok(listed(actual.map(|one| (one.name.0.to_string(), said(one.error_code)))))
    }

    /// Returns the topic IDs, with an unused ID for each nonexistent topic.
    async fn topic_ids(&self, topics: &[Name]) -> Result<Vec<Uuid>, Abort> {
        let names = topics.iter().map(|topic| {
            MetadataRequestTopic::default().with_name(Some(topic_name(&self.full(topic))))
        });
        let request = MetadataRequest::default()
            .with_topics(Some(names.collect()))
            .with_allow_auto_topic_creation(false);
        let by = self.attempt.anybody();
        let response = self.attempt.send(STEP, &by, METADATA_BY_ID, &request).await?;
        let id = |topic: &Name| {
            let name = topic_name(&self.full(topic));
            let known = response.topics.iter().find(|known| known.name.as_ref() == Some(&name));
            known.map(|known| known.topic_id).filter(|id| !id.is_nil())
        };
        Ok(topics.iter().map(|topic| id(topic).unwrap_or_else(|| Uuid::from_u128(1))).collect())
    }

    async fn delete_topics(&mut self, topics: &[Name], by_id: bool) -> Result<String, Abort> {
        let names = topics.iter().map(|topic| topic_name(&self.full(topic)));
        let mut request = DeleteTopicsRequest::default().with_timeout_ms(TIMEOUT_MS);
        let by = self.attempt.anybody();
        let versions = if by_id {
            let ids = self.topic_ids(topics).await?.into_iter();
            let topics =
                ids.map(|id| DeleteTopicState::default().with_name(None).with_topic_id(id));
            request.topics = topics.collect();
            DELETE_BY_ID
        } else {
            request.topic_names = names.collect();
            DELETE
        };
        let response = self.attempt.send(STEP, &by, versions, &request).await?;
        let actual = response.responses.iter().map(|one| {
            let name = one.name.as_ref().map(|name| name.0.to_string());
            (name, said(one.error_code))
        });
        Ok(listed(actual))
    }

    async fn describe_topics(&self, topics: &[Name], by_id: bool) -> Result<String, Abort> {
        let ids = if by_id { self.topic_ids(topics).await? } else { Vec::new() };
        let by_id =
            ids.iter().map(|id| MetadataRequestTopic::default().with_name(None).with_topic_id(*id));
        let by_name = topics.iter().map(|topic| {
            MetadataRequestTopic::default().with_name(Some(topic_name(&self.full(topic))))
        });
        let asked = if ids.is_empty() { by_name.collect::<Vec<_>>() } else { by_id.collect() };
        let request = MetadataRequest::default()
            .with_topics(Some(asked).filter(|_| !topics.is_empty()))
            .with_allow_auto_topic_creation(false);
        let versions = if ids.is_empty() { METADATA_VERSIONS } else { METADATA_BY_ID };
        let brokers: Vec<i32> = self.attempt.brokers(STEP).await?.into_keys().collect();
        self.of_everybody(async |by| {
            let response = self.attempt.send(STEP, by, versions.clone(), &request).await?;
            let all = response.topics.iter().map(|one| {
                let name = one.name.as_ref().map(|name| name.0.to_string());
                let mut partitions: Vec<_> = one
                    .partitions
                    .iter()
                    .map(|one| (one.partition_index, places(&brokers, &one.replica_nodes)))
                    .collect();
                partitions.sort();
                (name, said(one.error_code), partitions)
            });
            let own = |name: &Option<String>| {
                name.as_ref().is_none_or(|name| name.starts_with(&self.full("")))
            };
            Ok(listed(all.filter(|(name, ..)| own(name))))
        })
        .await
    }

    async fn list_partitions(
        &self,
        topics: &[Name],
        page: i32,
        from: Option<&(Name, i32)>,
    ) -> Result<String, Abort> {
        let by = self.attempt.anybody();
        let brokers: Vec<i32> = self.attempt.brokers(STEP).await?.into_keys().collect();
        let cursor = |(topic, partition): &(Name, i32)| {
            let name = topic_name(&self.full(topic));
            Cursor::default().with_topic_name(name).with_partition_index(*partition)
        };
        let topics = topics.iter();
        let topics =
            topics.map(|topic| PartitionsOf::default().with_name(topic_name(&self.full(topic))));
        let mut request = DescribeTopicPartitionsRequest::default()
            .with_topics(topics.collect())
            .with_response_partition_limit(page)
            .with_cursor(from.map(cursor));
        let mut pages = Vec::new();
        while pages.len() < MOST_PAGES {
            let response = self.attempt.send(STEP, &by, PARTITIONS, &request).await?;
            let actual = response.topics.iter().map(|one| {
                let partitions = one.partitions.iter();
                let partitions = partitions
                    .map(|one| (one.partition_index, places(&brokers, &one.replica_nodes)));
                let name = one.name.as_ref().map(|name| name.0.to_string());
                (name, said(one.error_code), partitions.collect::<Vec<_>>())
            });
            pages.push(format!("{:?}", actual.collect::<Vec<_>>()));
            let Some(next) = response.next_cursor else { break };
            request.cursor = Some(
                Cursor::default()
                    .with_topic_name(next.topic_name)
                    .with_partition_index(next.partition_index),
            );
        }
        Ok(pages.join(", then "))
    }

    async fn describe_settings(
        &self,
        kind: i8,
        names: &[Name],
        settings: &[String],
    ) -> Result<String, Abort> {
        let keys = settings.iter().cloned().map(StrBytes::from_string).collect::<Vec<_>>();
        let keys = Some(keys).filter(|keys| !keys.is_empty());
        let resources =
            names.iter().map(|name| describe_resource(kind, &self.full(name), keys.clone()));
        let request = DescribeConfigsRequest::default().with_resources(resources.collect());
        self.of_everybody(async |by| {
            let response = self.attempt.send(STEP, by, DESCRIBE, &request).await?;
            let actual = response.results.iter().map(|one| {
                let own = |source: i8| OWN.contains(&source);
                // The full set of configs varies between releases.
                let settings =
                    one.configs.iter().filter(|one| keys.is_some() || own(one.config_source));
                let mut settings: Vec<_> = settings
                    .map(|one| {
                        let value = one.value.as_ref().filter(|_| own(one.config_source));
                        (one.name.to_string(), value.map(ToString::to_string))
                    })
                    .collect();
                settings.sort();
                (one.resource_name.to_string(), said(one.error_code), settings)
            });
            Ok(listed(actual))
        })
        .await
    }

    async fn describe_users(&self, users: &[Name]) -> Result<String, Abort> {
        let named = users.iter().filter_map(|user| describe(&self.full(user)).users);
        let named: Vec<_> = named.flatten().collect();
        let request = DescribeUserScramCredentialsRequest::default()
            .with_users(Some(named).filter(|named| !named.is_empty()));
        self.of_everybody(async |by| {
            let response = self.attempt.send(STEP, by, SCRAM, &request).await?;
            let own = response.results.iter().filter(|one| one.user.starts_with(&self.full("")));
            let actual = own.map(|one| {
                let known = one.credential_infos.iter();
                let known: BTreeSet<_> = known.map(|one| (one.mechanism, one.iterations)).collect();
                (one.user.to_string(), said(one.error_code), known)
            });
            Ok(with(response.error_code, listed(actual)))
        })
        .await
    }
}

/// Converts broker IDs to indexes into `brokers`.
fn places(brokers: &[i32], of: &[BrokerId]) -> Vec<Option<usize>> {
    of.iter().map(|id| brokers.iter().position(|broker| *broker == id.0)).collect()
}
