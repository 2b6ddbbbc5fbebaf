//! Checks the lifecycle of a two-member group, from the first `JoinGroup` to `DeleteGroups`.

use std::collections::BTreeMap;

use bytes::Bytes;
use kafka_protocol::ResponseError as Error;
use kafka_protocol::messages::describe_groups_response::DescribedGroup;
use kafka_protocol::messages::{
    DescribeGroupsRequest, JoinGroupRequest, JoinGroupResponse, ListGroupsRequest,
};
use kafka_protocol::protocol::StrBytes;
use wire::requests::{JoinOptions, Member};
use wire::versions::Versions;
use wire::{requests, versions};

use super::attempt::Attempt;
use super::commits;
use super::commits::{LEDGER, Offset};
use super::coordinator::{Group, find};
use super::defaults::{GROUP_CLEANUP, overridden};
use super::exchange::poll;
use super::observation::{Abort, require_success};

const JOIN_VERSIONS: Versions = 5..=9;
/// `DescribeGroups` versions that report an unknown group as `Dead`.
const DESCRIBE_VERSIONS: Versions = 0..=5;

/// Session and rebalance timeout. Members send no periodic heartbeats, so it must outlast an
/// attempt on an overloaded host.
pub(crate) const SESSION_MS: i32 = 600_000;
/// Protocol type. Not `consumer`, so that the coordinator does not parse member metadata.
const PROTOCOL_TYPE: &str = "highwater";

/// A member's supported protocols, as (name, metadata).
pub(crate) type Protocols = &'static [(&'static str, &'static str)];

const FIRST: Protocols = &[("x", "first x"), ("y", "first y")];
const SECOND: Protocols = &[("y", "second y")];

pub(crate) async fn run(attempt: &mut Attempt) -> Result<(), Abort> {
    let group = find(attempt).await?;
    let check = "coordinator-address";
    let is_known =
        attempt.brokers(check).await?.values().any(|address| *address == group.coordinator);
    attempt.compare(check, &group.coordinator, &true, &is_known);
    let alone = join_alone(attempt, &group).await?;
    let (first, second) = join_both(attempt, &group, &alone).await?;
    check_rejections(attempt, &group, &alone, &first).await?;
    commits::run(attempt, &group, &alone, &first).await?;
    let members = [("first y", "for the first"), ("second y", "for the second")];
    check_description(attempt, &group, "Stable", &members).await?;
    delete(attempt, &group, Some(Error::NonEmptyGroup)).await?;

    leave(attempt, &group, &second).await?;
    let check = "rejoin-after-leave";
    let again = rejoin(attempt, check, &group, &first).await?;
    attempt.code(check, &group.coordinator, None, again.error_code)?;
    let actual = (again.generation_id, again.members.len());
    attempt.compare(check, &group.coordinator, &(first.generation + 1, 1), &actual);
    leave(attempt, &group, &first).await?;
    check_description(attempt, &group, "Empty", &[]).await?;
    delete(attempt, &group, None).await?;
    check_description(attempt, &group, "Dead", &[]).await?;
    commits::committed(attempt, "deleted-group-offsets", &group, None).await
}

pub(crate) async fn join(
    attempt: &Attempt,
    check: &'static str,
    group: &Group,
    identity: &Member,
    protocols: Protocols,
) -> Result<JoinGroupResponse, Abort> {
    join_with_session_timeout(attempt, check, group, identity, SESSION_MS, protocols).await
}

/// Like [`join`], with a custom session timeout.
pub(crate) async fn join_with_session_timeout(
    attempt: &Attempt,
    check: &'static str,
    group: &Group,
    identity: &Member,
    session_ms: i32,
    protocols: Protocols,
) -> Result<JoinGroupResponse, Abort> {
    let request = join_request(group, identity, session_ms, protocols);
    send_join(attempt, check, group, request).await
}

/// Sends `JoinGroup`, and repeats it with the assigned member ID after `MEMBER_ID_REQUIRED`.
pub(crate) async fn send_join(
    attempt: &Attempt,
    check: &'static str,
    group: &Group,
    mut request: JoinGroupRequest,
) -> Result<JoinGroupResponse, Abort> {
    let response = attempt.send(check, &group.coordinator, JOIN_VERSIONS, &request).await?;
    if Error::try_from_code(response.error_code) != Some(Error::MemberIdRequired) {
        return Ok(response);
    }
    request.member_id = response.member_id;
    let response = attempt.send(check, &group.coordinator, JOIN_VERSIONS, &request).await?;
    // A group is still empty between the two requests, so the coordinator's cleanup may delete it.
    if response.error_code == Error::UnknownMemberId.code()
        && let Some(config) = Box::pin(overridden(attempt, check, GROUP_CLEANUP)).await?
    {
        let reason = format!("the new group may have been deleted, because {config} is set");
        return Err(Abort::skipped(check, reason));
    }
    Ok(response)
}

/// Builds a `JoinGroup` request.
pub(crate) fn join_request(
    group: &Group,
    identity: &Member,
    session_ms: i32,
    protocols: Protocols,
) -> JoinGroupRequest {
    let options = JoinOptions {
        protocol_type: PROTOCOL_TYPE,
        session_timeout_ms: session_ms,
        rebalance_timeout_ms: SESSION_MS,
    };
    requests::join_group(&group.id, identity, options, protocols)
}

/// Returns the sorted metadata of all members. Only the group leader's response contains it.
pub(crate) fn members(response: &JoinGroupResponse) -> Vec<Bytes> {
    let mut results: Vec<_> =
        response.members.iter().map(|member| member.metadata.clone()).collect();
    results.sort();
    results
}

pub(crate) fn joined_member(
    response: &JoinGroupResponse,
    instance: Option<&'static str>,
) -> Member {
    let instance = instance.map(StrBytes::from_static_str);
    Member { id: response.member_id.clone(), instance, generation: response.generation_id }
}

pub(crate) async fn sync(
    attempt: &Attempt,
    check: &'static str,
    group: &Group,
    identity: &Member,
    protocol: StrBytes,
    assignments: &BTreeMap<StrBytes, &'static str>,
) -> Result<(i16, Bytes), Abort> {
    let request = requests::sync_group(&group.id, identity, PROTOCOL_TYPE, &protocol, assignments);
    let response = attempt.send(check, &group.coordinator, versions::SYNC_GROUP, &request).await?;
    Ok((response.error_code, response.assignment))
}

/// Sends `SyncGroup` and checks the member's assignment. If `leads` is set, the request also
/// supplies that assignment.
pub(crate) async fn assignment(
    attempt: &mut Attempt,
    check: &'static str,
    group: &Group,
    identity: &Member,
    protocol: &'static str,
    expected: &'static str,
    leads: bool,
) -> Result<(), Abort> {
    let all = leads.then(|| (identity.id.clone(), expected)).into_iter().collect();
    let (code, given) =
        sync(attempt, check, group, identity, StrBytes::from_static_str(protocol), &all).await?;
    attempt.code(check, &group.coordinator, None, code)?;
    attempt.compare(check, &group.coordinator, &Bytes::from(expected), &given);
    Ok(())
}

pub(crate) async fn heartbeat(
    attempt: &Attempt,
    check: &'static str,
    group: &Group,
    identity: &Member,
) -> Result<i16, Abort> {
    let request = requests::heartbeat(&group.id, identity);
    Ok(attempt.send(check, &group.coordinator, versions::HEARTBEAT, &request).await?.error_code)
}

async fn join_alone(attempt: &mut Attempt, group: &Group) -> Result<Member, Abort> {
    let check = "join-first-member";
    let response = join(attempt, check, group, &Member::unjoined(), FIRST).await?;
    attempt.code(check, &group.coordinator, None, response.error_code)?;
    let expected = (Some(StrBytes::from_static_str("x")), true, vec![Bytes::from("first x")]);
    let actual =
        (response.protocol_name.clone(), response.leader == response.member_id, members(&response));
    attempt.compare(check, &group.coordinator, &expected, &actual);
    let identity = joined_member(&response, None);
    let check = "sync-single-member";
    assignment(attempt, check, group, &identity, "x", "for one", true).await?;
    Ok(identity)
}

/// Sends heartbeats until the coordinator returns `REBALANCE_IN_PROGRESS`.
pub(crate) async fn await_rebalance(
    attempt: &Attempt,
    check: &'static str,
    group: &Group,
    identity: &Member,
) -> Result<(), Abort> {
    let state = async || {
        let code = heartbeat(attempt, check, group, identity).await?;
        if code == Error::RebalanceInProgress.code() {
            return Ok("rebalancing");
        }
        require_success(check, &group.coordinator, code).map(|()| "stable")
    };
    poll(check, &group.coordinator, &"rebalancing", state).await.map(drop)
}

/// Waits for a rebalance that another member triggers, then rejoins.
async fn rejoin(
    attempt: &Attempt,
    check: &'static str,
    group: &Group,
    identity: &Member,
) -> Result<JoinGroupResponse, Abort> {
    await_rebalance(attempt, check, group, identity).await?;
    // A commit must still succeed, because the partitions have not been reassigned yet.
    let offset = Offset { topic: LEDGER, next: 7, note: "a note" };
    for code in commits::codes(attempt, check, group, identity, &[offset]).await? {
        require_success(check, &group.coordinator, code)?;
    }
    join(attempt, check, group, identity, FIRST).await
}

async fn join_both(
    attempt: &mut Attempt,
    group: &Group,
    alone: &Member,
) -> Result<(Member, Member), Abort> {
    let check = "join-second-member";
    let new_member = Member::unjoined();
    let (first, second) = tokio::try_join!(
        rejoin(attempt, check, group, alone),
        join(attempt, check, group, &new_member, SECOND)
    )?;
    attempt.code(check, &group.coordinator, None, first.error_code)?;
    attempt.code(check, &group.coordinator, None, second.error_code)?;
    for response in [&first, &second] {
        // `y` is the only protocol that both members support.
        let expected = (alone.generation + 1, Some(StrBytes::from_static_str("y")));
        attempt.compare(
            check,
            &group.coordinator,
            &expected,
            &(response.generation_id, response.protocol_name.clone()),
        );
        attempt.compare(check, &group.coordinator, &first.leader, &response.leader);
    }
    let leader = if first.leader == first.member_id { &first } else { &second };
    let actual = members(leader);
    attempt.compare(
        check,
        &group.coordinator,
        &vec![Bytes::from("first y"), Bytes::from("second y")],
        &actual,
    );

    let check = "sync-all-members";
    let leads = leader.member_id == first.member_id;
    let (first, second) = (joined_member(&first, None), joined_member(&second, None));
    let all = [(first.id.clone(), "for the first"), (second.id.clone(), "for the second")];
    let (all, nothing) = (all.into(), BTreeMap::new());
    let (of_first, of_second) = if leads { (&all, &nothing) } else { (&nothing, &all) };
    let y = || StrBytes::from_static_str("y");
    let given = tokio::try_join!(
        sync(attempt, check, group, &first, y(), of_first),
        sync(attempt, check, group, &second, y(), of_second)
    )?;
    for ((code, given), expected) in [(given.0, "for the first"), (given.1, "for the second")] {
        attempt.code(check, &group.coordinator, None, code)?;
        attempt.compare(check, &group.coordinator, &Bytes::from(expected), &given);
    }
    Ok((first, second))
}

/// Checks that the coordinator rejects stale generations, unknown members and inconsistent
/// protocols.
async fn check_rejections(
    attempt: &mut Attempt,
    group: &Group,
    alone: &Member,
    first: &Member,
) -> Result<(), Abort> {
    let unknown_member = Member { id: "unknown-member".into(), instance: None, ..*first };
    for (check, identity, expected) in [
        ("heartbeat", first, None),
        ("heartbeat-stale-generation", alone, Some(Error::IllegalGeneration)),
        ("heartbeat-unknown-member", &unknown_member, Some(Error::UnknownMemberId)),
    ] {
        let code = heartbeat(attempt, check, group, identity).await?;
        attempt.code(check, &group.coordinator, expected, code)?;
    }
    let check = "join-inconsistent-protocol";
    let response = join(attempt, check, group, &Member::unjoined(), &[("z", "third z")]).await?;
    attempt.code(
        check,
        &group.coordinator,
        Some(Error::InconsistentGroupProtocol),
        response.error_code,
    )
}

/// Returns the group state from `DescribeGroups`.
pub(crate) async fn state(
    attempt: &Attempt,
    check: &'static str,
    group: &Group,
) -> Result<String, Abort> {
    let results = describe(attempt, check, group).await?;
    results
        .iter()
        .try_for_each(|entry| require_success(check, &group.coordinator, entry.error_code))?;
    Ok(results.first().map_or_default(|result| result.group_state.to_string()))
}

pub(crate) async fn describe(
    attempt: &Attempt,
    check: &'static str,
    group: &Group,
) -> Result<Vec<DescribedGroup>, Abort> {
    let request = DescribeGroupsRequest::default().with_groups(vec![group.id.clone()]);
    Ok(attempt.send(check, &group.coordinator, DESCRIBE_VERSIONS, &request).await?.groups)
}

/// Checks `DescribeGroups` on the coordinator and `ListGroups` across all brokers. `expected` holds
/// each member's metadata and assignment.
async fn check_description(
    attempt: &mut Attempt,
    group: &Group,
    state: &'static str,
    expected: &[(&'static str, &'static str)],
) -> Result<(), Abort> {
    let check = "describe-group";
    // The coordinator may respond to LeaveGroup before the new state is committed and visible.
    let current = async |attempt: &Attempt| self::state(attempt, check, group).await;
    attempt.await_state(check, &group.coordinator, &state.to_owned(), current).await?;
    for result in describe(attempt, check, group).await? {
        attempt.code(check, &group.coordinator, None, result.error_code)?;
        let mut members: Vec<_> = result
            .members
            .into_iter()
            .map(|member| (member.member_metadata, member.member_assignment))
            .collect();
        members.sort();
        let expected =
            expected.iter().map(|(metadata, given)| (Bytes::from(*metadata), Bytes::from(*given)));
        let actual = (result.group_state.to_string(), members);
        attempt.compare(
            check,
            &group.coordinator,
            &(state.to_owned(), expected.collect()),
            &actual,
        );
    }
    let check = "list-groups";
    let mut listed = Vec::new();
    for broker in &attempt.addresses {
        let response = attempt
            .send(check, broker, versions::LIST_GROUPS, &ListGroupsRequest::default())
            .await?;
        require_success(check, broker, response.error_code)?;
        let of_group = response.groups.iter().filter(|entry| entry.group_id == group.id);
        listed.extend(of_group.map(|entry| entry.group_state.to_string()));
    }
    let expected = (state != "Dead").then(|| state.to_owned());
    attempt.compare(check, &group.coordinator, &Vec::from_iter(expected), &listed);
    Ok(())
}

pub(crate) async fn leave(
    attempt: &mut Attempt,
    group: &Group,
    identity: &Member,
) -> Result<(), Abort> {
    let check = "leave-group";
    let request = requests::leave_group(&group.id, vec![identity.clone()]);
    let response = attempt.send(check, &group.coordinator, versions::LEAVE_GROUP, &request).await?;
    attempt.code(check, &group.coordinator, None, response.error_code)?;
    for left in &response.members {
        attempt.code(check, &group.coordinator, None, left.error_code)?;
    }
    Ok(())
}

async fn delete(
    attempt: &mut Attempt,
    group: &Group,
    expected: Option<Error>,
) -> Result<(), Abort> {
    let check = if expected.is_some() { "delete-non-empty-group" } else { "delete-group" };
    let request = requests::delete_group(&group.id);
    let response =
        attempt.send(check, &group.coordinator, versions::DELETE_GROUPS, &request).await?;
    for deleted in &response.results {
        attempt.code(check, &group.coordinator, expected, deleted.error_code)?;
    }
    Ok(())
}
