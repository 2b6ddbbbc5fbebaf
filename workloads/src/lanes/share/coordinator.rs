//! The membership, configs and start offsets of a share group.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use history::lane::ShareEvent;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use kafka_protocol::messages::delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic;
use kafka_protocol::messages::describe_share_group_offsets_request::{
    DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsRequestTopic,
};
use kafka_protocol::messages::{
    AlterShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsRequest, ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse,
};
use kafka_protocol::protocol::StrBytes;
use tokio::time::Instant;
use wire::requests::{self, config_op, resource, topic_name};
use wire::{Connection, WireError, check_code, error_name, versions};

use crate::clients::protocol::client::send;
use crate::lanes::brokers::Retry;
use crate::lanes::lane::{Lane, RETRY_TIMEOUT};
use crate::lanes::routes::Role;
use crate::lanes::share_state::{MEMBERS, ShareMember};
use crate::lanes::writes::first;

const COORDINATOR: Role = Role::ShareGroupCoordinator;
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);
const LEAVE_EPOCH: i32 = -1;
/// The errors after which a member joins again.
const FENCED: [ResponseError; 3] = [
    ResponseError::FencedMemberEpoch,
    ResponseError::GroupIdNotFound,
    ResponseError::UnknownMemberId,
];

/// The state that an operator discards.
#[derive(Clone, Copy)]
pub(super) enum Reset {
    Offset { partition: i32, offset: i64 },
    Topic,
    Group,
}

pub(super) fn member_id(member: u8) -> StrBytes {
    format!("member-{member}").into()
}

/// Converts an error code, or `None` for a missing response, to the `error` of an event.
pub(super) fn error_of(code: Option<i16>) -> Option<String> {
    code.map_or(Some("no response".to_owned()), |it| {
        ResponseError::try_from_code(it).map(error_name)
    })
}

impl Lane {
    pub(super) async fn configure_share_group(&mut self, name: String, value: Option<String>) {
        let brokers = Arc::clone(&self.brokers);
        let _turn = brokers.forwarding_turn().await;
        let Ok((mut connection, _)) = self.routes.connect(Role::AnyBroker).await else { return };
        let operation = if value.is_some() { config_op::SET } else { config_op::DELETE };
        let changes = vec![requests::config_change(&name, operation, value.as_deref())];
        let group = requests::config_changes(resource::GROUP, &self.names.share_group(), changes);
        let request = requests::alter_configs(vec![group]);
        let response = send(&mut connection, versions::INCREMENTAL_ALTER_CONFIGS, &request).await;
        let error = error_of(response.ok().and_then(|it| Some(it.responses.first()?.error_code)));
        self.share.configs.insert(name.clone());
        self.record_share(ShareEvent::Configured { name, value, error });
    }

    pub(super) fn assigned_partitions(&self, member: u8) -> Vec<i32> {
        let member = self.share.members.get(&member);
        let assigned = member.and_then(|it| it.assignment.get(&self.routes.topic_id));
        assigned.into_iter().flatten().copied().filter(|it| *it < self.topic.partitions).collect()
    }

    /// Sends heartbeats until the member has partitions. Without a coordinator, it keeps its last.
    pub(super) async fn share_assignment(&mut self, member: u8) -> Vec<i32> {
        let last = self.share.members.get(&member).and_then(|it| it.last_heartbeat);
        let mut is_due = last.is_none_or(|it| it.elapsed() >= HEARTBEAT_INTERVAL);
        let mut retry = Retry::within(RETRY_TIMEOUT);
        while (is_due || self.assigned_partitions(member).is_empty())
            && self.has_share_group()
            && !self.unavailable.contains(&COORDINATOR)
        {
            is_due = self.share_heartbeat(member).await.is_err();
            if (is_due || self.assigned_partitions(member).is_empty()) && !retry.again().await {
                self.unavailable.extend(is_due.then_some(COORDINATOR));
                break;
            }
        }
        self.assigned_partitions(member)
    }

    pub(super) async fn share_heartbeat(&mut self, member: u8) -> Result<(), WireError> {
        let epoch = self.share.members.entry(member).or_default().epoch;
        let response = self.send_share_heartbeat(member, epoch).await?;
        let state = self.share.members.entry(member).or_default();
        check_code("ShareGroupHeartbeat", response.error_code)
            .inspect_err(|_| *state = ShareMember::default())?;
        (state.epoch, state.last_heartbeat) = (response.member_epoch, Some(Instant::now()));
        if let Some(assignment) = response.assignment {
            let topics = assignment.topic_partitions.into_iter();
            state.assignment = topics.map(|it| (it.topic_id, it.partitions)).collect();
            state.assignment.values_mut().for_each(|it| it.sort_unstable());
        }
        Ok(())
    }

    pub(super) async fn leave_share_group(&mut self, member: u8) -> Result<(), WireError> {
        if let Some(state) = self.share.members.get_mut(&member) {
            *state = ShareMember::default();
            self.send_share_heartbeat(member, LEAVE_EPOCH).await?;
            self.share.members.remove(&member);
        }
        Ok(())
    }

    /// Returns a response without an error, or with one of [`FENCED`].
    async fn send_share_heartbeat(
        &mut self,
        member: u8,
        epoch: i32,
    ) -> Result<ShareGroupHeartbeatResponse, WireError> {
        let (mut connection, _) = self.routes.connect(COORDINATOR).await?;
        // A request with the subscription gets the whole assignment, even after a lost response.
        let topics = (epoch != LEAVE_EPOCH).then(|| vec![topic_name(&self.names.topic)]);
        let request = ShareGroupHeartbeatRequest::default()
            .with_group_id(self.names.share_group())
            .with_member_id(member_id(member))
            .with_member_epoch(epoch)
            .with_subscribed_topic_names(topics);
        let result = send(&mut connection, 1..=1, &request).await;
        let error = result.as_ref().map(|it| ResponseError::try_from_code(it.error_code));
        match error {
            Ok(Some(error)) if FENCED.contains(&error) => return result,
            Ok(Some(ResponseError::UnsupportedVersion)) | Err(WireError::Unsupported { .. }) => {
                self.share.is_unsupported = true;
                self.record_share(ShareEvent::Unsupported);
            }
            _ => {}
        }
        result
            .and_then(|it| check_code("ShareGroupHeartbeat", it.error_code).map(|()| it))
            .inspect_err(|_| self.routes.invalidate(COORDINATOR))
    }

    /// Stops all members, which these requests require, and discards state.
    pub(super) async fn reset_share_group(&mut self, reset: Reset) -> Result<(), WireError> {
        for member in 0..=MEMBERS {
            self.stop_member(member).await?;
        }
        // This checks the state before it is discarded, and that both coordinators are available.
        let offsets = self.describe_start_offsets().await?;
        // The error for a topic without state can also mean that a deletion failed halfway.
        if matches!(reset, Reset::Topic) && offsets.values().all(|offset| *offset < 0) {
            return Ok(());
        }
        let (mut connection, _) = self.routes.connect(COORDINATOR).await?;
        // The requests name the topic, so the coordinator must know its current ID.
        self.brokers.catch_up(&mut connection, self.brokers.now_us()).await?;
        let error = error_of(self.send_reset(&mut connection, reset).await.ok());
        let start = match reset {
            Reset::Offset { partition, offset } => Some((partition, offset)),
            Reset::Topic | Reset::Group => None,
        };
        self.record_share(ShareEvent::Reset { start, error });
        Ok(())
    }

    async fn send_reset(
        &self,
        connection: &mut Connection,
        reset: Reset,
    ) -> Result<i16, WireError> {
        let (group, name) = (self.names.share_group(), topic_name(&self.names.topic));
        Ok(match reset {
            Reset::Offset { partition, offset } => {
                let partition = AlterShareGroupOffsetsRequestPartition::default()
                    .with_partition_index(partition)
                    .with_start_offset(offset);
                let topic = AlterShareGroupOffsetsRequestTopic::default()
                    .with_topic_name(name)
                    .with_partitions(vec![partition]);
                let request = AlterShareGroupOffsetsRequest::default()
                    .with_group_id(group)
                    .with_topics(vec![topic]);
                let response = send(connection, 0..=0, &request).await?;
                match response.error_code {
                    0 => first(&first(&response.responses)?.partitions)?.error_code,
                    code => code,
                }
            }
            Reset::Topic => {
                let topic = DeleteShareGroupOffsetsRequestTopic::default().with_topic_name(name);
                let request = DeleteShareGroupOffsetsRequest::default()
                    .with_group_id(group)
                    .with_topics(vec![topic]);
                let response = send(connection, 0..=0, &request).await?;
                match response.error_code {
                    0 => first(&response.responses)?.error_code,
                    code => code,
                }
            }
            Reset::Group => {
                let request = requests::delete_group(&group);
                let response = send(connection, versions::DELETE_GROUPS, &request).await?;
                first(&response.results)?.error_code
            }
        })
    }

    /// Records and returns the start offset of each partition. Fails if one is unavailable.
    pub(in crate::lanes) async fn describe_start_offsets(
        &mut self,
    ) -> Result<BTreeMap<i32, i64>, WireError> {
        const API: &str = "DescribeShareGroupOffsets";
        let mut offsets = BTreeMap::new();
        if !self.has_share_group() || self.topic.partitions == 0 {
            return Ok(offsets);
        }
        let topic = DescribeShareGroupOffsetsRequestTopic::default()
            .with_topic_name(topic_name(&self.names.topic))
            .with_partitions((0..self.topic.partitions).collect());
        let group = DescribeShareGroupOffsetsRequestGroup::default()
            .with_group_id(self.names.share_group())
            .with_topics(Some(vec![topic]));
        let request = DescribeShareGroupOffsetsRequest::default().with_groups(vec![group]);
        let (mut connection, _) = self.routes.connect(COORDINATOR).await?;
        let response = send(&mut connection, 0..=0, &request)
            .await
            .and_then(|it| check_code(API, first(&it.groups)?.error_code).map(|()| it))
            .inspect_err(|_| self.routes.invalidate(COORDINATOR))?;
        let topics = first(&response.groups)?.topics.iter();
        let current = topics.filter(|it| it.topic_id == self.routes.topic_id);
        for found in current.flat_map(|it| &it.partitions) {
            check_code(API, found.error_code)?;
            let (partition, offset) = (found.partition_index, found.start_offset);
            self.record_share(ShareEvent::StartOffset { partition, offset });
            offsets.insert(partition, offset);
        }
        Ok(offsets)
    }
}
