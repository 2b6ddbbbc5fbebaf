//! The queries whose responses only a comparison can judge: the step `inspect`, and the API versions.

use history::lane::{ApiVersions, LaneEvent};
use kafka_protocol::messages::describe_user_scram_credentials_request::UserName;
use kafka_protocol::messages::list_partition_reassignments_request::ListPartitionReassignmentsTopics;
use kafka_protocol::messages::{
    DescribeGroupsRequest, DescribeUserScramCredentialsRequest, ListPartitionReassignmentsRequest,
};
use wire::requests::{self, Target, topic_name};
use wire::versions::Versions;
use wire::{WireError, versions};

use super::brokers::METADATA;
use super::echoes::{Echo, api_name};
use super::fields::Fields;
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

    /// Sends a query for the transcript. Whatever its response, the next one gets a usable connection.
    async fn query<R: Echo<Response: Fields>>(
        &mut self,
        role: Role,
        versions: Versions,
        request: &R,
    ) -> Result<(), WireError> {
        let (mut connection, _) = self.routes.connect(role).await?;
        let _ = send(&mut connection, versions, request).await;
        Ok(())
    }

    async fn inspect_metadata(&mut self) -> Result<(), WireError> {
        let (any, topic) = (Role::AnyBroker, &*self.names.topic.clone());
        self.query(any, METADATA, &requests::metadata(&[topic])).await?;
        let request = requests::describe_topic_configs(topic, None).with_include_synonyms(true);
        self.query(any, versions::DESCRIBE_CONFIGS, &request).await?;
        let own = ListPartitionReassignmentsTopics::default()
            .with_name(topic_name(topic))
            .with_partition_indexes(vec![0]);
        let request = ListPartitionReassignmentsRequest::default()
            .with_timeout_ms(TIMEOUT_MS)
            .with_topics(Some(vec![own]));
        self.query(any, versions::LIST_REASSIGNMENTS, &request).await?;
        let user = UserName::default().with_name(self.names.id.clone().into());
        let request = DescribeUserScramCredentialsRequest::default().with_users(Some(vec![user]));
        self.query(any, versions::SCRAM_CREDENTIALS, &request).await?;
        let request = requests::find_coordinator(&self.names.group());
        self.query(any, versions::FIND_COORDINATOR, &request).await?;
        let request = requests::describe_topic_partitions([topic], PAGE_SIZE);
        self.query(any, versions::DESCRIBE_TOPIC_PARTITIONS, &request).await
    }

    async fn inspect_group(&mut self) -> Result<(), WireError> {
        let request = DescribeGroupsRequest::default().with_groups(vec![self.names.group()]);
        self.query(Role::GroupCoordinator, 4..=5, &request).await?;
        let request = requests::offset_fetch(&self.names.group(), None);
        self.query(Role::GroupCoordinator, 7..=7, &request).await
    }

    async fn inspect_epochs(&mut self, partition: i32) -> Result<(), WireError> {
        let (role, topic) = (Role::Leader(partition), self.names.topic.clone());
        let leader_epoch = self.routes.connect(role).await?.1.leader_epoch;
        let target = Target { topic: &topic, partition, leader_epoch };
        for epoch in [0, leader_epoch, leader_epoch.saturating_add(1)] {
            let request = requests::offset_for_leader_epoch(&[(target, epoch)]);
            self.query(role, versions::OFFSET_FOR_LEADER_EPOCH, &request).await?;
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
