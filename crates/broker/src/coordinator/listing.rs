//! DescribeGroups, ListGroups and DeleteGroups.

use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::delete_groups_response::DeletableGroupResult;
use kafka_protocol::messages::describe_groups_response::{DescribedGroup, DescribedGroupMember};
use kafka_protocol::messages::list_groups_response::ListedGroup;
use kafka_protocol::messages::{
    DeleteGroupsRequest, DeleteGroupsResponse, DescribeGroupsRequest, DescribeGroupsResponse,
    GroupId, ListGroupsRequest, ListGroupsResponse,
};
use kafka_protocol::protocol::StrBytes;

use super::group::{Group, GroupState};
use super::shard::{Change, Shard};
use super::{Caller, Coordinator, text};

/// First `DescribeGroups` version that returns an error for an unknown group (KIP-1043).
const FIRST_WITH_UNKNOWN: i16 = 6;

impl Coordinator {
    pub(crate) async fn describe_groups(
        &self,
        request: DescribeGroupsRequest,
        caller: &Caller,
    ) -> DescribeGroupsResponse {
        let groups = request.groups.iter().map(|name| {
            let response = DescribedGroup::default().with_group_id(name.clone());
            let found = self.with_shard(name, |_, shard| {
                let is_classic = !shard.consumer_groups.contains_key(name.as_str());
                let group = shard.groups.get(name.as_str()).filter(|_| is_classic);
                Ok(group.map(|group| described(response.clone(), group)))
            });
            match found {
                Ok(Some(group)) => group,
                Ok(None) if caller.api_version < FIRST_WITH_UNKNOWN => {
                    response.with_group_state(text("Dead"))
                }
                Ok(None) => response
                    .with_group_state(text("Dead"))
                    .with_error_code(ResponseError::GroupIdNotFound.code())
                    .with_error_message(Some(text(format!(
                        "classic group {} does not exist",
                        name.as_str()
                    )))),
                Err(error) => response.with_error_code(error.code()),
            }
        });
        DescribeGroupsResponse::default().with_groups(groups.collect())
    }

    /// Lists the groups that this node coordinates.
    pub(crate) async fn list_groups(
        &self,
        request: ListGroupsRequest,
        _caller: &Caller,
    ) -> ListGroupsResponse {
        let shards = self.lock();
        if shards.values().any(|shard| !shard.loaded) {
            let error = ResponseError::CoordinatorLoadInProgress.code();
            return ListGroupsResponse::default().with_error_code(error);
        }
        let requested = |filter: &[StrBytes], value: &str| {
            filter.is_empty() || filter.iter().any(|text| text.eq_ignore_ascii_case(value))
        };
        let groups = shards
            .values()
            .flat_map(|shard| shard.groups.iter().map(|(name, group)| listed(shard, name, group)))
            .filter(|group| requested(&request.states_filter, &group.group_state))
            .filter(|group| requested(&request.types_filter, &group.group_type));
        ListGroupsResponse::default().with_groups(groups.collect())
    }

    /// Deletes the requested groups and their offsets. Rejects non-empty groups.
    pub(crate) async fn delete_groups(
        &self,
        request: DeleteGroupsRequest,
        _caller: &Caller,
    ) -> DeleteGroupsResponse {
        let mut results = Vec::with_capacity(request.groups_names.len());
        for name in &request.groups_names {
            let error = self.delete_group(name).await.err();
            results.push(
                DeletableGroupResult::default()
                    .with_group_id(name.clone())
                    .with_error_code(error.map_or(0, |error| error.code())),
            );
        }
        DeleteGroupsResponse::default().with_results(results)
    }

    async fn delete_group(&self, name: &str) -> Result<(), ResponseError> {
        let written = self.with_shard(name, |partition, shard| {
            let group = shard.groups.get(name).ok_or(ResponseError::GroupIdNotFound)?;
            if group.state != GroupState::Empty || shard.has_consumers(name) {
                return Err(ResponseError::NonEmptyGroup);
            }
            let offset = |topic_partition| Change::Offset {
                group: name.to_owned(),
                topic_partition,
                committed: None,
            };
            let mut changes: Vec<Change> =
                shard.topic_partitions(name).into_iter().map(offset).collect();
            changes.push(Change::GroupGone(name.to_owned()));
            self.write_all(partition, shard, &changes)
        })?;
        match written {
            Some(written) => self.kept(written).await,
            None => Ok(()),
        }
    }
}

fn listed(shard: &Shard, name: &str, classic: &Group) -> ListedGroup {
    let (group_type, protocol_type, state) = match shard.consumer_groups.get(name) {
        Some(group) => ("consumer", "consumer", group.state()),
        None => ("classic", classic.protocol_type.as_str(), classic.state.name()),
    };
    ListedGroup::default()
        .with_group_id(GroupId(text(name)))
        .with_protocol_type(text(protocol_type))
        .with_group_state(text(state))
        .with_group_type(text(group_type))
}

fn described(response: DescribedGroup, group: &Group) -> DescribedGroup {
    // A rebalancing group reports no protocol, subscriptions or assignments.
    let is_stable = group.state == GroupState::Stable;
    let protocol = group.protocol.as_deref().filter(|_| is_stable);
    let shown = |bytes: Bytes| if is_stable { bytes } else { Bytes::new() };
    let members = group.members.values().map(|member| {
        DescribedGroupMember::default()
            .with_member_id(text(member.id.clone()))
            .with_group_instance_id(member.instance_id.clone().map(text))
            .with_client_id(text(member.client_id.clone()))
            .with_client_host(text(member.client_host.clone()))
            .with_member_metadata(shown(member.subscription(protocol)))
            .with_member_assignment(shown(member.assignment.clone()))
    });
    response
        .with_group_state(text(group.state.name()))
        .with_protocol_type(text(group.protocol_type.clone()))
        .with_protocol_data(text(protocol.unwrap_or_default()))
        .with_members(members.collect())
}
