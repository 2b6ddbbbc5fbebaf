//! Requests that name several topics, resources or users.

use std::collections::BTreeSet;

use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    AlterUserScramCredentialsRequest, BrokerId, DescribeUserScramCredentialsRequest,
    ListConfigResourcesRequest, MetadataRequest, UnregisterBrokerRequest,
};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;
use wire::requests::topic_name;
use wire::versions::Versions;
use wire::{requests, versions};

use super::generator::TOPIC_CONFIGS;
use super::player::{Player, STEP, format_code, format_result, format_sorted, one_per_mention};
use super::step::{Broker, Change, Name, TopicsStep};
use crate::conformance::exchange::TIMEOUT_MS;
use crate::conformance::observation::Abort;
use crate::users::alter_credential;
use crate::users::query::describe_user;

const METADATA_BY_ID: Versions = 12..=12;
const DELETE_VERSIONS: Versions = 4..=6;
/// `ListConfigResources` versions that accept resource types (KIP-1142).
const LIST_RESOURCES: Versions = 1..=1;
const UNREGISTER: Versions = 0..=0;
/// A broker ID that no test cluster uses.
const UNKNOWN_BROKER: i32 = 1_000_000;
/// Config sources `DYNAMIC_TOPIC_CONFIG` and `DYNAMIC_GROUP_CONFIG`.
const OVERRIDE_SOURCES: [i8; 2] = [1, 8];
/// Pagination limit. Exceeds the partition count of any session.
const MAX_PAGES: usize = 50;

impl Player<'_> {
    pub(super) async fn run_topics_step(&mut self, step: &TopicsStep) -> Result<String, Abort> {
        let broker = self.attempt.any_broker();
        match step {
            TopicsStep::CreateTopics { topics, only_validate } => {
                self.create_topics(topics, *only_validate).await
            }
            TopicsStep::AddPartitionsOn { topics } => self.add_partitions(topics).await,
            TopicsStep::DeleteTopics { topics, by_id } => self.delete_topics(topics, *by_id).await,
            TopicsStep::DescribeTopics { topics, by_id } => {
                self.describe_topics(topics, *by_id).await
            }
            TopicsStep::ListPartitions { topics, page, from } => {
                self.list_partitions(topics, *page, from.as_ref()).await
            }
            TopicsStep::ChangeSettings { kind, changes, only_validate } => {
                self.alter_configs(*kind, changes, *only_validate).await
            }
            TopicsStep::DescribeSettings { kind, names, settings } => {
                self.describe_configs(*kind, names, settings).await
            }
            TopicsStep::ListResources { kinds } => {
                let request =
                    ListConfigResourcesRequest::default().with_resource_types(kinds.clone());
                let response = self.attempt.send(STEP, &broker, LIST_RESOURCES, &request).await?;
                let own = response.config_resources.iter();
                let own = own.filter(|entry| entry.resource_name.starts_with(&self.qualify("")));
                let own = own.map(|entry| (entry.resource_name.to_string(), entry.resource_type));
                Ok(format_result(response.error_code, format_sorted(own)))
            }
            TopicsStep::ElectLeaders { partitions } => self.elect_leaders(partitions).await,
            TopicsStep::SetUsers { changes } => {
                let mut request = AlterUserScramCredentialsRequest::default();
                for (user, mechanism, iterations) in changes {
                    let entry = alter_credential(&self.qualify(user), *mechanism, *iterations);
                    request.upsertions.extend(entry.upsertions);
                    request.deletions.extend(entry.deletions);
                }
                let response =
                    self.attempt.send(STEP, &broker, versions::SCRAM_CREDENTIALS, &request).await?;
                let actual = response.results.iter();
                Ok(format_sorted(
                    actual.map(|entry| (entry.user.to_string(), format_code(entry.error_code))),
                ))
            }
            TopicsStep::DescribeUsers { users } => self.describe_users(users).await,
            TopicsStep::UnregisterUnknown => {
                let request =
                    UnregisterBrokerRequest::default().with_broker_id(BrokerId(UNKNOWN_BROKER));
                Ok(format_code(
                    self.attempt.send(STEP, &broker, UNREGISTER, &request).await?.error_code,
                ))
            }
        }
    }

    async fn elect_leaders(&self, partitions: &[(Name, i32)]) -> Result<String, Abort> {
        let broker = self.attempt.any_broker();
        let partitions: Vec<_> =
            partitions.iter().map(|(topic, partition)| (self.qualify(topic), *partition)).collect();
        let request = requests::elect_leaders(Some(&partitions), TIMEOUT_MS);
        let response = self.attempt.send(STEP, &broker, versions::ELECT_LEADERS, &request).await?;
        let actual = response.replica_election_results.iter().flat_map(|topic| {
            let partitions = topic.partition_result.iter();
            partitions.map(|entry| {
                (topic.topic.0.to_string(), entry.partition_id, format_code(entry.error_code))
            })
        });
        Ok(format_result(response.error_code, format_sorted(actual)))
    }

    async fn alter_configs(
        &self,
        kind: i8,
        changes: &[(Name, Vec<Change>)],
        only_validate: bool,
    ) -> Result<String, Abort> {
        let broker = self.attempt.any_broker();
        let changes = changes.iter().map(|(name, changes)| {
            let changes = changes.iter().map(|(key, operation, value)| {
                requests::config_change(key, *operation, value.as_deref())
            });
            requests::config_changes(kind, &self.qualify(name), changes.collect())
        });
        let request = requests::alter_configs(changes.collect()).with_validate_only(only_validate);
        let response =
            self.attempt.send(STEP, &broker, versions::INCREMENTAL_ALTER_CONFIGS, &request).await?;
        let actual = response.responses.iter();
        Ok(format_sorted(
            actual.map(|entry| (entry.resource_name.to_string(), format_code(entry.error_code))),
        ))
    }

    /// Converts broker indexes to broker IDs.
    pub(super) async fn ids(&self, of: &[Vec<Broker>]) -> Result<Vec<Vec<i32>>, Abort> {
        let brokers: Vec<i32> = self.attempt.brokers(STEP).await?.into_keys().collect();
        let id = |index: &Broker| {
            let id = brokers.get(usize::from(*index)).copied();
            id.unwrap_or(UNKNOWN_BROKER + i32::from(*index))
        };
        Ok(of.iter().map(|broker_indexes| broker_indexes.iter().map(id).collect()).collect())
    }

    async fn create_topics(
        &mut self,
        topics: &[(Name, Vec<Vec<Broker>>)],
        only_validate: bool,
    ) -> Result<String, Abort> {
        let mut new = Vec::new();
        for (topic, partitions) in topics {
            let topic =
                requests::new_assigned_topic(&self.qualify(topic), &self.ids(partitions).await?)
                    .with_configs(requests::topic_configs(&TOPIC_CONFIGS));
            new.push(topic);
        }
        let request = requests::create_topics(new, TIMEOUT_MS).with_validate_only(only_validate);
        let broker = self.attempt.any_broker();
        let response = self.attempt.send(STEP, &broker, versions::CREATE_TOPICS, &request).await?;
        for (topic, partitions) in topics {
            let topic = self.qualify(topic);
            let created = response.topics.iter().find(|created| created.name.0.as_str() == topic);
            if !only_validate && created.is_some_and(|created| created.error_code == 0) {
                let count = i32::try_from(partitions.len()).unwrap_or(i32::MAX);
                self.attempt.leaders(&topic, count).await?;
            }
        }
        let actual = response.topics.iter();
        Ok(format_sorted(
            actual.map(|entry| (entry.name.0.to_string(), format_code(entry.error_code))),
        ))
    }

    async fn add_partitions(
        &mut self,
        topics: &[(Name, i32, Vec<Vec<Broker>>)],
    ) -> Result<String, Abort> {
        let mut grown = Vec::new();
        for (topic, count, partitions) in topics {
            let replicas = self.ids(partitions).await?;
            grown.push(requests::new_partitions(&self.qualify(topic), *count, Some(&replicas)));
        }
        let request = requests::create_partitions(grown, TIMEOUT_MS);
        let broker = self.attempt.any_broker();
        let response =
            self.attempt.send(STEP, &broker, versions::CREATE_PARTITIONS, &request).await?;
        for (topic, count, _) in topics {
            let topic = self.qualify(topic);
            let created = response.results.iter().find(|created| created.name.0.as_str() == topic);
            if created.is_some_and(|created| created.error_code == 0) {
                self.attempt.leaders(&topic, *count).await?;
            }
        }
        let actual = response.results.iter();
        Ok(format_sorted(
            actual.map(|entry| (entry.name.0.to_string(), format_code(entry.error_code))),
        ))
    }

    /// Returns the topic IDs, with an unused ID for each nonexistent topic.
    async fn topic_ids(&self, topics: &[Name]) -> Result<Vec<Uuid>, Abort> {
        let names = topics.iter().map(|topic| {
            MetadataRequestTopic::default().with_name(Some(topic_name(&self.qualify(topic))))
        });
        let request = MetadataRequest::default()
            .with_topics(Some(names.collect()))
            .with_allow_auto_topic_creation(false);
        let broker = self.attempt.any_broker();
        let response = self.attempt.send(STEP, &broker, METADATA_BY_ID, &request).await?;
        let id = |topic: &Name| {
            let name = topic_name(&self.qualify(topic));
            let known = response.topics.iter().find(|known| known.name.as_ref() == Some(&name));
            known.map(|known| known.topic_id).filter(|id| !id.is_nil())
        };
        Ok(topics.iter().map(|topic| id(topic).unwrap_or_else(|| Uuid::from_u128(1))).collect())
    }

    async fn delete_topics(&mut self, topics: &[Name], by_id: bool) -> Result<String, Abort> {
        let broker = self.attempt.any_broker();
        let (versions, request) = if by_id {
            let ids = self.topic_ids(topics).await?;
            (versions::DELETE_TOPICS_BY_ID, requests::delete_topics_by_id(&ids, TIMEOUT_MS))
        } else {
            let names: Vec<_> = topics.iter().map(|topic| self.qualify(topic)).collect();
            (DELETE_VERSIONS, requests::delete_topics_by_name(&names, TIMEOUT_MS))
        };
        let response = self.attempt.send(STEP, &broker, versions, &request).await?;
        let actual = response.responses.iter().map(|entry| {
            let name = entry.name.as_ref().map(|name| name.0.to_string());
            (name, format_code(entry.error_code))
        });
        Ok(format_sorted(actual))
    }

    async fn describe_topics(&self, topics: &[Name], by_id: bool) -> Result<String, Abort> {
        let ids = if by_id { self.topic_ids(topics).await? } else { Vec::new() };
        let by_id =
            ids.iter().map(|id| MetadataRequestTopic::default().with_name(None).with_topic_id(*id));
        let by_name = topics.iter().map(|topic| {
            MetadataRequestTopic::default().with_name(Some(topic_name(&self.qualify(topic))))
        });
        let requested = if ids.is_empty() { by_name.collect::<Vec<_>>() } else { by_id.collect() };
        let request = MetadataRequest::default()
            .with_topics((!topics.is_empty()).then_some(requested))
            .with_allow_auto_topic_creation(false);
        let versions = if ids.is_empty() { versions::METADATA } else { METADATA_BY_ID };
        let brokers: Vec<i32> = self.attempt.brokers(STEP).await?.into_keys().collect();
        self.query_all_brokers(async |broker| {
            let response = self.attempt.send(STEP, broker, versions.clone(), &request).await?;
            let all = response.topics.iter().map(|entry| {
                let name = entry.name.as_ref().map(|name| name.0.to_string());
                let mut partitions: Vec<_> = entry
                    .partitions
                    .iter()
                    .map(|entry| {
                        (entry.partition_index, broker_indexes(&brokers, &entry.replica_nodes))
                    })
                    .collect();
                partitions.sort();
                (name, format_code(entry.error_code), partitions)
            });
            let in_session = |name: &Option<String>| {
                name.as_ref().is_none_or(|name| name.starts_with(&self.qualify("")))
            };
            Ok(format_sorted(all.filter(|(name, ..)| in_session(name))))
        })
        .await
    }

    async fn list_partitions(
        &self,
        topics: &[Name],
        page: i32,
        from: Option<&(Name, i32)>,
    ) -> Result<String, Abort> {
        let broker = self.attempt.any_broker();
        let brokers: Vec<i32> = self.attempt.brokers(STEP).await?.into_keys().collect();
        let cursor =
            from.map(|(topic, partition)| requests::cursor(&self.qualify(topic), *partition));
        let topics = topics.iter().map(|topic| self.qualify(topic));
        let mut request = requests::describe_topic_partitions(topics, page).with_cursor(cursor);
        let mut pages = Vec::new();
        while pages.len() < MAX_PAGES {
            let response = self
                .attempt
                .send(STEP, &broker, versions::DESCRIBE_TOPIC_PARTITIONS, &request)
                .await?;
            let actual = response.topics.iter().map(|entry| {
                let partitions = entry.partitions.iter();
                let partitions = partitions.map(|entry| {
                    (entry.partition_index, broker_indexes(&brokers, &entry.replica_nodes))
                });
                let name = entry.name.as_ref().map(|name| name.0.to_string());
                (name, format_code(entry.error_code), partitions.collect::<Vec<_>>())
            });
            pages.push(format!("{:?}", actual.collect::<Vec<_>>()));
            let Some(next) = response.next_cursor else { break };
            request.cursor = Some(requests::cursor(&next.topic_name, next.partition_index));
        }
        Ok(pages.join(", then "))
    }

    async fn describe_configs(
        &self,
        kind: i8,
        names: &[Name],
        settings: &[String],
    ) -> Result<String, Abort> {
        let keys = settings.iter().cloned().map(StrBytes::from_string).collect::<Vec<_>>();
        let keys = Some(keys).filter(|keys| !keys.is_empty());
        let resources = names
            .iter()
            .map(|name| requests::config_resource(kind, &self.qualify(name), keys.clone()));
        let request = requests::describe_configs(resources.collect());
        self.query_all_brokers(async |broker| {
            let response =
                self.attempt.send(STEP, broker, versions::DESCRIBE_CONFIGS, &request).await?;
            let actual = response.results.iter().map(|entry| {
                let is_override = |source: i8| OVERRIDE_SOURCES.contains(&source);
                // The full set of configs varies between releases.
                let settings = entry
                    .configs
                    .iter()
                    .filter(|entry| keys.is_some() || is_override(entry.config_source));
                let mut settings: Vec<_> = settings
                    .map(|entry| {
                        let value =
                            entry.value.as_ref().filter(|_| is_override(entry.config_source));
                        (entry.name.to_string(), value.map(ToString::to_string))
                    })
                    .collect();
                settings.sort();
                (entry.resource_name.to_string(), format_code(entry.error_code), settings)
            });
            let mentions = request.resources.iter().map(|it| it.resource_name.as_str());
            Ok(format_sorted(one_per_mention(actual.collect(), mentions, |it| &it.0).into_iter()))
        })
        .await
    }

    async fn describe_users(&self, users: &[Name]) -> Result<String, Abort> {
        let named = users.iter().filter_map(|user| describe_user(&self.qualify(user)).users);
        let named: Vec<_> = named.flatten().collect();
        let request = DescribeUserScramCredentialsRequest::default()
            .with_users(Some(named).filter(|named| !named.is_empty()));
        self.query_all_brokers(async |broker| {
            let response =
                self.attempt.send(STEP, broker, versions::SCRAM_CREDENTIALS, &request).await?;
            let own =
                response.results.iter().filter(|entry| entry.user.starts_with(&self.qualify("")));
            let actual = own.map(|entry| {
                let known = entry.credential_infos.iter();
                let known: BTreeSet<_> =
                    known.map(|entry| (entry.mechanism, entry.iterations)).collect();
                (entry.user.to_string(), format_code(entry.error_code), known)
            });
            Ok(format_result(response.error_code, format_sorted(actual)))
        })
        .await
    }
}

/// Converts broker IDs to indexes into `brokers`.
fn broker_indexes(brokers: &[i32], of: &[BrokerId]) -> Vec<Option<usize>> {
    of.iter().map(|id| brokers.iter().position(|broker| *broker == id.0)).collect()
}
