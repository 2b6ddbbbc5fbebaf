//! Checks access to the consumer groups of a run, and deletes them afterwards.

use std::time::Duration;

use futures_util::future::join_all;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{
    DescribeGroupsRequest, GroupId, LeaveGroupRequest, ListGroupsRequest,
};
use wire::requests::Member;
use wire::versions::{DELETE_GROUPS, FIND_COORDINATOR, LEAVE_GROUP};
use wire::{WireError, check_code, error_name, requests};

use crate::nodes::node::NodeSpec;
use crate::probe::client::send;
use crate::probe::retries::Retries;
use crate::probe::versions;
use crate::shared::not_done::NotDone;

const TIMEOUT: Duration = Duration::from_secs(10);

/// Waits until `group` has a coordinator. Fails unless this principal may join the group.
pub async fn await_coordinator(
    nodes: &[NodeSpec],
    group: &str,
    timeout: Duration,
) -> Result<(), NotDone> {
    let id = GroupId(group.to_owned().into());
    // Any broker authorizes a heartbeat first, and one without a member ID changes nothing.
    let heartbeat = requests::heartbeat(&id, &Member::unjoined());
    let lookup = requests::find_coordinator(&id);
    let mut retries = Retries::new(nodes, timeout);
    while let Some(node) = retries.next_broker().await {
        let codes = async {
            let access = send(node, versions::HEARTBEAT, &heartbeat, TIMEOUT).await?.error_code;
            let found = send(node, FIND_COORDINATOR, &lookup, TIMEOUT).await?.error_code;
            Ok::<_, WireError>([access, found].map(ResponseError::try_from_code))
        };
        retries.last_error = match codes.await {
            Ok([Some(ResponseError::GroupAuthorizationFailed), _]) => {
                return Err(NotDone::Refused(format!(
                    "no ACL grants this principal Read on group {group}; grant it, or choose a \
                     permitted --prefix"
                )));
            }
            Ok([_, None]) => return Ok(()),
            Ok([_, Some(error)]) => {
                format!("{}; check offsets.topic.replication.factor", error_name(error))
            }
            Err(error) => error.to_string(),
        };
    }
    Err(retries.timed_out("FindCoordinator"))
}

/// Deletes the groups whose IDs start with `prefix`. Returns the requests that failed.
pub async fn delete_groups(nodes: &[NodeSpec], prefix: &str) -> Vec<WireError> {
    let on_broker = |node| async move {
        let own = list_groups(node, prefix).await?;
        let deleted = join_all(own.iter().map(|group| delete_group(node, group))).await;
        deleted.into_iter().collect::<Result<(), WireError>>()
    };
    join_all(nodes.iter().map(on_broker)).await.into_iter().filter_map(Result::err).collect()
}

/// Returns the groups that `node` coordinates and whose IDs start with `prefix`.
pub async fn list_groups(node: &NodeSpec, prefix: &str) -> Result<Vec<GroupId>, WireError> {
    let listed = send(node, 0..=4, &ListGroupsRequest::default(), TIMEOUT).await?;
    check_code(&node.client_endpoint(), listed.error_code)?;
    let ids = listed.groups.into_iter().map(|group| group.group_id);
    Ok(ids.filter(|id| id.starts_with(prefix)).collect())
}

async fn delete_group(coordinator: &NodeSpec, group: &GroupId) -> Result<(), WireError> {
    let request = requests::delete_group(group);
    let mut retries = Retries::new(std::slice::from_ref(coordinator), TIMEOUT);
    let mut code = 0;
    while let Some(node) = retries.next_broker().await {
        let response = send(node, DELETE_GROUPS, &request, TIMEOUT).await?;
        code = response.results.first().map_or(0, |result| result.error_code);
        match ResponseError::try_from_code(code) {
            Some(ResponseError::GroupIdNotFound) => return Ok(()),
            Some(ResponseError::NonEmptyGroup) => remove_members(node, group).await?,
            _ => break,
        }
    }
    check_code(group, code)
}

/// Removes static members and those of a killed run, which otherwise stay until their sessions
/// expire.
async fn remove_members(coordinator: &NodeSpec, group: &GroupId) -> Result<(), WireError> {
    let request = DescribeGroupsRequest::default().with_groups(vec![group.clone()]);
    let described = send(coordinator, 0..=5, &request, TIMEOUT).await?;
    let members = described.groups.into_iter().flat_map(|group| group.members).map(|member| {
        Member { id: member.member_id, instance: member.group_instance_id, generation: -1 }
    });
    let members: Vec<Member> = members.collect();
    let request = requests::leave_group(group, members.clone());
    match send(coordinator, LEAVE_GROUP, &request, TIMEOUT).await {
        // Before Kafka 2.4, a request removes one member.
        Err(WireError::Unsupported { .. }) => {
            for member in members {
                let request = LeaveGroupRequest::default()
                    .with_group_id(group.clone())
                    .with_member_id(member.id);
                send(coordinator, 0..=2, &request, TIMEOUT).await?;
            }
            Ok(())
        }
        result => result.map(drop),
    }
}
