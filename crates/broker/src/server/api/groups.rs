//! Group and offset APIs, delegated to the coordinator.

use std::sync::Arc;

use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse, DeleteGroupsRequest, DeleteGroupsResponse,
    DescribeGroupsRequest, DescribeGroupsResponse, HeartbeatRequest, HeartbeatResponse,
    JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, LeaveGroupResponse, ListGroupsRequest,
    ListGroupsResponse, OffsetCommitRequest, OffsetCommitResponse, OffsetDeleteRequest,
    OffsetDeleteResponse, OffsetFetchRequest, OffsetFetchResponse, SyncGroupRequest,
    SyncGroupResponse, consumer_group_heartbeat_request, join_group_request, leave_group_request,
    offset_commit_request, offset_delete_request, offset_fetch_request, sync_group_request,
};

use super::authorized;
use crate::coordinator::Caller;
use crate::server::request::IncomingRequest;
use crate::server::served_api::{ServedApi, handled_by};
use crate::server::services::NodeServices;
use crate::wire::field::{
    Request, array, boolean, bytes, int32, int32s, int64, string, strings, uuid,
};

fn caller(incoming: &IncomingRequest) -> Caller {
    Caller {
        api_version: incoming.header.api_version,
        client_id: incoming.header.client_id.as_ref().map_or_else(String::new, ToString::to_string),
        client_host: format!("/{}", incoming.origin.peer.ip()),
    }
}

pub(in crate::server) static OFFSET_COMMIT: ServedApi = ServedApi::by_brokers(
    (2, 9),
    Request::of::<OffsetCommitRequest>(&[
        string("group_id"),
        int32("generation_id_or_member_epoch"),
        string("member_id"),
        string("group_instance_id").since(7).nullable(),
        int64("retention_time_ms").until(4),
        array("topics").of::<offset_commit_request::OffsetCommitRequestTopic>(&[
            string("name").until(9),
            uuid("topic_id").since(10),
            array("partitions").of::<offset_commit_request::OffsetCommitRequestPartition>(&[
                int32("partition_index"),
                int64("committed_offset"),
                int32("committed_leader_epoch").since(6),
                string("committed_metadata").nullable(),
            ]),
        ]),
    ]),
    handled_by!(offset_commit),
);

pub(in crate::server) static OFFSET_FETCH: ServedApi = ServedApi::by_brokers(
    (1, 9),
    Request::of::<OffsetFetchRequest>(&[
        string("group_id").until(7),
        array("topics")
            .until(7)
            .nullable_since(2)
            .of::<offset_fetch_request::OffsetFetchRequestTopic>(&[
                string("name").key(),
                int32s("partition_indexes").distinct(),
            ]),
        array("groups").since(8).distinct().of::<offset_fetch_request::OffsetFetchRequestGroup>(&[
            string("group_id").key(),
            string("member_id").since(9).nullable(),
            int32("member_epoch").since(9),
            array("topics").nullable().of::<offset_fetch_request::OffsetFetchRequestTopics>(&[
                string("name").until(9).key(),
                uuid("topic_id").since(10).key(),
                int32s("partition_indexes").distinct(),
            ]),
        ]),
        boolean("require_stable").since(7),
    ]),
    handled_by!(offset_fetch),
);

pub(in crate::server) static JOIN_GROUP: ServedApi = ServedApi::by_brokers(
    (0, 9),
    Request::of::<JoinGroupRequest>(&[
        string("group_id"),
        int32("session_timeout_ms"),
        int32("rebalance_timeout_ms").since(1),
        string("member_id"),
        string("group_instance_id").since(5).nullable(),
        string("protocol_type"),
        array("protocols").of::<join_group_request::JoinGroupRequestProtocol>(&[
            string("name"),
            bytes("metadata"),
        ]),
        string("reason").since(8).nullable(),
    ]),
    handled_by!(join),
);

pub(in crate::server) static HEARTBEAT: ServedApi = ServedApi::by_brokers(
    (0, 4),
    Request::of::<HeartbeatRequest>(&[
        string("group_id"),
        int32("generation_id"),
        string("member_id"),
        string("group_instance_id").since(3).nullable(),
    ]),
    handled_by!(heartbeat),
);

pub(in crate::server) static LEAVE_GROUP: ServedApi = ServedApi::by_brokers(
    (0, 5),
    Request::of::<LeaveGroupRequest>(&[
        string("group_id"),
        string("member_id").until(2),
        array("members").since(3).of::<leave_group_request::MemberIdentity>(&[
            string("member_id"),
            string("group_instance_id").nullable(),
            string("reason").since(5).nullable(),
        ]),
    ]),
    handled_by!(leave),
);

pub(in crate::server) static SYNC_GROUP: ServedApi = ServedApi::by_brokers(
    (0, 5),
    Request::of::<SyncGroupRequest>(&[
        string("group_id"),
        int32("generation_id"),
        string("member_id"),
        string("group_instance_id").since(3).nullable(),
        string("protocol_type").since(5).nullable(),
        string("protocol_name").since(5).nullable(),
        array("assignments").of::<sync_group_request::SyncGroupRequestAssignment>(&[
            string("member_id"),
            bytes("assignment"),
        ]),
    ]),
    handled_by!(sync),
);

pub(in crate::server) static LIST_GROUPS: ServedApi = ServedApi::by_brokers(
    (0, 5),
    Request::of::<ListGroupsRequest>(&[
        strings("states_filter").since(4),
        strings("types_filter").since(5),
    ]),
    handled_by!(list),
);

pub(in crate::server) static DELETE_GROUPS: ServedApi = ServedApi::by_brokers(
    (0, 2),
    Request::of::<DeleteGroupsRequest>(&[strings("groups_names")]),
    handled_by!(delete),
);

pub(in crate::server) static OFFSET_DELETE: ServedApi = ServedApi::by_brokers(
    (0, 0),
    Request::of::<OffsetDeleteRequest>(&[
        string("group_id"),
        array("topics").of::<offset_delete_request::OffsetDeleteRequestTopic>(&[
            string("name"),
            array("partitions").of::<offset_delete_request::OffsetDeleteRequestPartition>(&[
                int32("partition_index"),
            ]),
        ]),
    ]),
    handled_by!(offset_delete),
);

/// Defines handlers that delegate to the coordinator.
macro_rules! delegate {
    ($($(#[$doc:meta])* $name:ident($request:ty) -> $response:ty = $method:ident;)*) => {$(
        $(#[$doc])*
        pub(in crate::server) async fn $name(
            request: $request,
            incoming: &IncomingRequest,
            services: &Arc<NodeServices>,
        ) -> $response {
            services.coordinator.$method(request, &caller(incoming)).await
        }
    )*};
}

pub(in crate::server) static DESCRIBE_GROUPS: ServedApi = ServedApi::by_brokers(
    (0, 6),
    Request::of::<DescribeGroupsRequest>(&[
        strings("groups").distinct(),
        boolean("include_authorized_operations").since(3),
    ]),
    handled_by!(describe),
);

async fn describe(
    request: DescribeGroupsRequest,
    incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> DescribeGroupsResponse {
    let may =
        authorized::if_requested(request.include_authorized_operations, authorized::ON_GROUPS);
    let mut response = services.coordinator.describe_groups(request, &caller(incoming)).await;
    for group in &mut response.groups {
        group.authorized_operations = may;
    }
    response
}

pub(in crate::server) static CONSUMER_GROUP_HEARTBEAT: ServedApi = ServedApi::by_brokers(
    (0, 1),
    Request::of::<ConsumerGroupHeartbeatRequest>(&[
        string("group_id"),
        string("member_id"),
        int32("member_epoch"),
        string("instance_id").nullable(),
        string("rack_id").nullable(),
        int32("rebalance_timeout_ms"),
        strings("subscribed_topic_names").nullable(),
        string("subscribed_topic_regex").since(1).nullable(),
        string("server_assignor").nullable(),
        array("topic_partitions")
            .nullable()
            .of::<consumer_group_heartbeat_request::TopicPartitions>(&[
                uuid("topic_id"),
                int32s("partitions"),
            ]),
    ]),
    handled_by!(consumer_heartbeat),
);

pub(in crate::server) static CONSUMER_GROUP_DESCRIBE: ServedApi = ServedApi::by_brokers(
    (0, 1),
    Request::of::<ConsumerGroupDescribeRequest>(&[
        strings("group_ids").distinct(),
        boolean("include_authorized_operations"),
    ]),
    handled_by!(consumer_describe),
);

async fn consumer_describe(
    request: ConsumerGroupDescribeRequest,
    _incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> ConsumerGroupDescribeResponse {
    let operations =
        authorized::if_requested(request.include_authorized_operations, authorized::ON_GROUPS);
    let mut response = services.coordinator.consumer_group_describe(&request).await;
    for group in &mut response.groups {
        group.authorized_operations = operations;
    }
    response
}

delegate! {
    join(JoinGroupRequest) -> JoinGroupResponse = join_group;
    sync(SyncGroupRequest) -> SyncGroupResponse = sync_group;
    heartbeat(HeartbeatRequest) -> HeartbeatResponse = heartbeat;
    consumer_heartbeat(ConsumerGroupHeartbeatRequest) -> ConsumerGroupHeartbeatResponse =
        consumer_group_heartbeat;
    leave(LeaveGroupRequest) -> LeaveGroupResponse = leave_group;
    offset_commit(OffsetCommitRequest) -> OffsetCommitResponse = offset_commit;
    offset_fetch(OffsetFetchRequest) -> OffsetFetchResponse = offset_fetch;
    offset_delete(OffsetDeleteRequest) -> OffsetDeleteResponse = offset_delete;
    list(ListGroupsRequest) -> ListGroupsResponse = list_groups;
    delete(DeleteGroupsRequest) -> DeleteGroupsResponse = delete_groups;
}
