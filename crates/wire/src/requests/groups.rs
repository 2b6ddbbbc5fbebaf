//! Requests of the classic group protocol, and for committed offsets.

use bytes::Bytes;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_delete_request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{
    DeleteGroupsRequest, FindCoordinatorRequest, GroupId, HeartbeatRequest, JoinGroupRequest,
    LeaveGroupRequest, OffsetCommitRequest, OffsetDeleteRequest, OffsetFetchRequest,
    SyncGroupRequest,
};
use kafka_protocol::protocol::StrBytes;

use super::names::{string, topic_name};

/// A group member and the generation that it joined.
#[derive(Clone, Debug)]
pub struct Member {
    /// Empty until the coordinator assigns an ID.
    pub id: StrBytes,
    /// The `group.instance.id` of a static member.
    pub instance: Option<StrBytes>,
    pub generation: i32,
}

impl Member {
    /// Returns the identity of a standalone consumer, or of one that has not joined yet.
    pub fn unjoined() -> Self {
        Self { id: StrBytes::default(), instance: None, generation: -1 }
    }
}

/// The parameters that a member joins with.
#[derive(Clone, Copy, Debug)]
pub struct JoinOptions {
    pub protocol_type: &'static str,
    pub session_timeout_ms: i32,
    pub rebalance_timeout_ms: i32,
}

/// An offset to commit.
#[derive(Clone, Copy, Debug)]
pub struct Commit<'a> {
    pub topic: &'a str,
    pub partition: i32,
    pub offset: i64,
    pub leader_epoch: i32,
    pub metadata: &'a str,
}

pub fn find_coordinator(group: &GroupId) -> FindCoordinatorRequest {
    FindCoordinatorRequest::default().with_key(group.0.clone())
}

/// Builds a `JoinGroup` request. `protocols` holds (name, metadata) in order of preference.
pub fn join_group(
    group: &GroupId,
    member: &Member,
    options: JoinOptions,
    protocols: &[(&str, impl AsRef<[u8]>)],
) -> JoinGroupRequest {
    let protocols = protocols.iter().map(|(name, metadata)| {
        JoinGroupRequestProtocol::default()
            .with_name(string(name))
            .with_metadata(Bytes::copy_from_slice(metadata.as_ref()))
    });
    JoinGroupRequest::default()
        .with_group_id(group.clone())
        .with_session_timeout_ms(options.session_timeout_ms)
        .with_rebalance_timeout_ms(options.rebalance_timeout_ms)
        .with_member_id(member.id.clone())
        .with_group_instance_id(member.instance.clone())
        .with_protocol_type(options.protocol_type.into())
        .with_protocols(protocols.collect())
}

/// Builds a `SyncGroup` request. Only the group leader passes `assignments`, by member ID.
pub fn sync_group<'a>(
    group: &GroupId,
    member: &Member,
    protocol_type: &str,
    protocol: &str,
    assignments: impl IntoIterator<Item = (&'a StrBytes, impl AsRef<[u8]>)>,
) -> SyncGroupRequest {
    let assignments = assignments.into_iter().map(|(id, assignment)| {
        SyncGroupRequestAssignment::default()
            .with_member_id(id.clone())
            .with_assignment(Bytes::copy_from_slice(assignment.as_ref()))
    });
    SyncGroupRequest::default()
        .with_group_id(group.clone())
        .with_generation_id(member.generation)
        .with_member_id(member.id.clone())
        .with_group_instance_id(member.instance.clone())
        .with_protocol_type(Some(string(protocol_type)))
        .with_protocol_name(Some(string(protocol)))
        .with_assignments(assignments.collect())
}

pub fn heartbeat(group: &GroupId, member: &Member) -> HeartbeatRequest {
    HeartbeatRequest::default()
        .with_group_id(group.clone())
        .with_generation_id(member.generation)
        .with_member_id(member.id.clone())
        .with_group_instance_id(member.instance.clone())
}

pub fn leave_group(group: &GroupId, members: Vec<Member>) -> LeaveGroupRequest {
    let members = members.into_iter().map(|member| {
        MemberIdentity::default().with_member_id(member.id).with_group_instance_id(member.instance)
    });
    LeaveGroupRequest::default().with_group_id(group.clone()).with_members(members.collect())
}

pub fn delete_group(group: &GroupId) -> DeleteGroupsRequest {
    DeleteGroupsRequest::default().with_groups_names(vec![group.clone()])
}

/// Builds an `OffsetCommit` request with one topic entry per commit, in order.
pub fn offset_commit(
    group: &GroupId,
    member: &Member,
    commits: &[Commit<'_>],
) -> OffsetCommitRequest {
    let topics = commits.iter().map(|commit| {
        let partition = OffsetCommitRequestPartition::default()
            .with_partition_index(commit.partition)
            .with_committed_offset(commit.offset)
            .with_committed_leader_epoch(commit.leader_epoch)
            .with_committed_metadata(Some(string(commit.metadata)));
        OffsetCommitRequestTopic::default()
            .with_name(topic_name(commit.topic))
            .with_partitions(vec![partition])
    });
    OffsetCommitRequest::default()
        .with_group_id(group.clone())
        .with_generation_id_or_member_epoch(member.generation)
        .with_member_id(member.id.clone())
        .with_group_instance_id(member.instance.clone())
        .with_topics(topics.collect())
}

/// Builds an `OffsetFetch` request for some partitions of a topic, or for all offsets if `None`.
pub fn offset_fetch(group: &GroupId, filter: Option<(&str, &[i32])>) -> OffsetFetchRequest {
    let topic = filter.map(|(topic, partitions)| {
        OffsetFetchRequestTopic::default()
            .with_name(topic_name(topic))
            .with_partition_indexes(partitions.to_vec())
    });
    OffsetFetchRequest::default()
        .with_group_id(group.clone())
        .with_topics(topic.map(|topic| vec![topic]))
}

pub fn offset_delete(group: &GroupId, topic: &str, partition: i32) -> OffsetDeleteRequest {
    let partition = OffsetDeleteRequestPartition::default().with_partition_index(partition);
    let topic = OffsetDeleteRequestTopic::default()
        .with_name(topic_name(topic))
        .with_partitions(vec![partition]);
    OffsetDeleteRequest::default().with_group_id(group.clone()).with_topics(vec![topic])
}
