//! The queries whose responses only a comparison can judge: the step `inspect`, and the API versions.

use history::internal::lane::{ApiVersions, LaneEvent};
use kafka_protocol::messages::describe_user_scram_credentials_request::UserName;
use kafka_protocol::messages::list_partition_reassignments_request::ListPartitionReassignmentsTopics;
use kafka_protocol::messages::{
    DescribeGroupsRequest, DescribeUserScramCredentialsRequest, ListPartitionReassignmentsRequest,
};
use wire::requests::{self, Target, topic_name};
use wire::{WireError, versions};

use super::brokers::METADATA;
use super::echoes::api_name;
use super::lane::Lane;
use super::reads::Query;
use super::routes::Role;
use super::transcript::send;
use crate::clients::protocol::topic_admin::TIMEOUT_MS;

/// Exceeds the key of every API.
const MAX_API_KEY: i16 = 1_000;
const PAGE_SIZE: i32 = 100;

impl Lane {
    /// Queries all of the lane's state. A failed query does not prevent the others.
    pub(super) async fn inspect(&mut self) {
        let _ = self.inspect_metadata().await;
        let _ = self.query_coordinators().await;
        let _ = self.inspect_group().await;
        for partition in 0..self.topic.partitions {
            let _ = self.read(partition, Query { lookups: true, ..Query::ALL }).await;
            let _ = self.read(partition, Query { committed: true, ..Query::ALL }).await;
            let _ = self.inspect_epochs(partition).await;
        }
    }

    async fn inspect_metadata(&mut self) -> Result<(), WireError> {
        let (mut lease, _) = self.routes.connect(Role::AnyBroker).await?;
        let (connection, topic) = (&mut *lease, self.names.topic.as_str());
        send(connection, METADATA, &requests::metadata(&[topic])).await?;
        let request = requests::describe_topic_configs(topic, None).with_include_synonyms(true);
        send(connection, versions::DESCRIBE_CONFIGS, &request).await?;
        let own = ListPartitionReassignmentsTopics::default()
            .with_name(topic_name(topic))
            .with_partition_indexes(vec![0]);
        let request = ListPartitionReassignmentsRequest::default()
            .with_timeout_ms(TIMEOUT_MS)
            .with_topics(Some(vec![own]));
        send(connection, versions::LIST_REASSIGNMENTS, &request).await?;
        let user = UserName::default().with_name(self.names.id.clone().into());
        let request = DescribeUserScramCredentialsRequest::default().with_users(Some(vec![user]));
        send(connection, versions::SCRAM_CREDENTIALS, &request).await?;
        let request = requests::find_coordinator(&self.names.group());
        send(connection, versions::FIND_COORDINATOR, &request).await?;
        let request = requests::describe_topic_partitions([topic], PAGE_SIZE);
        send(connection, versions::DESCRIBE_TOPIC_PARTITIONS, &request).await.map(drop)
    }

    async fn inspect_group(&mut self) -> Result<(), WireError> {
        let (mut connection, _) = self.routes.connect(Role::GroupCoordinator).await?;
        let request = DescribeGroupsRequest::default().with_groups(vec![self.names.group()]);
        send(&mut connection, 4..=5, &request).await?;
        let request = requests::offset_fetch(&self.names.group(), None);
        send(&mut connection, 7..=7, &request).await.map(drop)
    }

    async fn inspect_epochs(&mut self, partition: i32) -> Result<(), WireError> {
        let (mut connection, route) = self.routes.connect(Role::Leader(partition)).await?;
        let leader_epoch = route.leader_epoch;
        let target = Target { topic: &self.names.topic, partition, leader_epoch };
        for epoch in [0, leader_epoch, leader_epoch.saturating_add(1)] {
            let request = requests::offset_for_leader_epoch(&[(target, epoch)]);
            send(&mut connection, versions::OFFSET_FOR_LEADER_EPOCH, &request).await?;
        }
        Ok(())
    }

    /// Records the APIs of one broker.
    pub(super) async fn record_api_versions(&mut self) -> Result<(), WireError> {
        let (connection, _) = self.routes.connect(Role::AnyBroker).await?;
        let advertised = (0..MAX_API_KEY).filter_map(|key| {
            Some((api_name(key), connection.supported_versions(key)?.into_inner()))
        });
        self.record(LaneEvent::ApiVersions(advertised.collect::<ApiVersions>()));
        Ok(())
    }
}
