//! Checks the lifecycle of a two-member group, from the first `JoinGroup` to `DeleteGroups`.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use bytes::Bytes;
use kafka_protocol::ResponseError as Error;
use kafka_protocol::messages::describe_groups_response::DescribedGroup;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{
    DeleteGroupsRequest, DescribeGroupsRequest, HeartbeatRequest, JoinGroupRequest,
    JoinGroupResponse, LeaveGroupRequest, ListGroupsRequest, SyncGroupRequest,
};
use kafka_protocol::protocol::StrBytes;

use super::attempt::Attempt;
use super::commits::{self, Offset};
use super::exchange::poll;
use super::membership::{Group, Membership, Who, find};
use super::observation::{Abort, require_success};
use crate::log::topics::LEDGER;

const JOIN: RangeInclusive<i16> = 5..=9;
const SYNC: RangeInclusive<i16> = 3..=5;
/// Heartbeat versions that carry the group instance ID.
const HEARTBEAT: RangeInclusive<i16> = 3..=4;
pub(crate) const LEAVE: RangeInclusive<i16> = 3..=5;
/// `DescribeGroups` versions that report an unknown group as `Dead`.
const DESCRIBE: RangeInclusive<i16> = 0..=5;
/// `ListGroups` versions that report the group state.
pub(crate) const LIST: RangeInclusive<i16> = 4..=5;
pub(crate) const DELETE: RangeInclusive<i16> = 0..=2;

/// Session and rebalance timeout. Members send no periodic heartbeats, so it must outlast an
/// attempt on an overloaded host.
pub(crate) const SESSION_MS: i32 = 600_000;
/// Protocol type. Not `consumer`, so that the coordinator does not parse member metadata.
const KIND: &str = "highwater";

/// A member's supported protocols, as (name, metadata).
pub(crate) type Protocols = &'static [(&'static str, &'static str)];

const FIRST: Protocols = &[("x", "first x"), ("y", "first y")];
const SECOND: Protocols = &[("y", "second y")];

pub(crate) async fn ask(attempt: &mut Attempt) -> Result<(), Abort> {
    let group = find(attempt).await?;
    let check = "coordinator-address";
    let is_known = attempt.brokers(check).await?.values().any(|address| *address == group.at);
    attempt.compare(check, &group.at, &true, &is_known);
    let alone = join_alone(attempt, &group).await?;
    let (first, second) = join_both(attempt, &group, &alone).await?;
    refuse(attempt, &group, &alone, &first).await?;
    commits::ask(attempt, &group, &alone, &first).await?;
    let members = [("first y", "for the first"), ("second y", "for the second")];
    look(attempt, &group, "Stable", &members).await?;
    delete(attempt, &group, Some(Error::NonEmptyGroup)).await?;

    leave(attempt, &group, &second).await?;
    let check = "rejoin-after-leave";
    let again = join_again(attempt, check, &group, &first).await?;
    attempt.code(check, &group.at, None, again.error_code)?;
    let actual = (again.generation_id, again.members.len());
    attempt.compare(check, &group.at, &(first.generation + 1, 1), &actual);
    leave(attempt, &group, &first).await?;
    look(attempt, &group, "Empty", &[]).await?;
    delete(attempt, &group, None).await?;
    look(attempt, &group, "Dead", &[]).await?;
    commits::committed(attempt, "deleted-group-offsets", &group, None).await
}

pub(crate) async fn join(
    attempt: &Attempt,
    check: &'static str,
    group: &Group,
    who: &Who,
    protocols: Protocols,
) -> Result<JoinGroupResponse, Abort> {
    join_within(attempt, check, group, who, (SESSION_MS, protocols)).await
}

/// Like [`join`], with a custom session timeout.
pub(crate) async fn join_within(
    attempt: &Attempt,
    check: &'static str,
    group: &Group,
    who: &Who,
    (session_ms, protocols): (i32, Protocols),
) -> Result<JoinGroupResponse, Abort> {
    let request = wish_to_join(group, who, (session_ms, protocols));
    ask_to_join(attempt, check, group, request).await
}

/// Sends `JoinGroup`, and repeats it with the assigned member ID after `MEMBER_ID_REQUIRED`.
pub(crate) async fn ask_to_join(
    attempt: &Attempt,
    check: &'static str,
    group: &Group,
    mut request: JoinGroupRequest,
) -> Result<JoinGroupResponse, Abort> {
    let response = attempt.send(check, &group.at, JOIN, &request).await?;
    if Error::try_from_code(response.error_code) != Some(Error::MemberIdRequired) {
        return Ok(response);
    }
    request.member_id = response.member_id;
    attempt.send(check, &group.at, JOIN, &request).await
}

/// Builds a `JoinGroup` request.
pub(crate) fn wish_to_join(
    group: &Group,
    who: &Who,
    (session_ms, protocols): (i32, Protocols),
) -> JoinGroupRequest {
    let protocols = protocols.iter().map(|(name, said)| {
        JoinGroupRequestProtocol::default()
            .with_name(StrBytes::from_static_str(name))
            .with_metadata(Bytes::from_static(said.as_bytes()))
    });
    JoinGroupRequest::default()
        .with_group_id(group.id.clone())
        .with_session_timeout_ms(session_ms)
        .with_rebalance_timeout_ms(SESSION_MS)
        .with_member_id(who.member.clone())
        .with_group_instance_id(who.instance.clone())
        .with_protocol_type(StrBytes::from_static_str(KIND))
        .with_protocols(protocols.collect())
}

/// Returns the sorted metadata of all members. Only the group leader's response contains it.
pub(crate) fn members(response: &JoinGroupResponse) -> Vec<Bytes> {
    let mut said: Vec<_> = response.members.iter().map(|member| member.metadata.clone()).collect();
    said.sort();
    said
}

pub(crate) fn place(response: &JoinGroupResponse, instance: Option<&'static str>) -> Membership {
    let instance = instance.map(StrBytes::from_static_str);
    let who = Who { member: response.member_id.clone(), instance };
    Membership { who, generation: response.generation_id }
}

pub(crate) async fn sync(
    attempt: &Attempt,
    check: &'static str,
    group: &Group,
    (place, protocol): (&Membership, StrBytes),
    assignments: &BTreeMap<StrBytes, &'static str>,
) -> Result<(i16, Bytes), Abort> {
    let assignments = assignments.iter().map(|(member, assignment)| {
        SyncGroupRequestAssignment::default()
            .with_member_id(member.clone())
            .with_assignment(Bytes::from_static(assignment.as_bytes()))
    });
    let request = SyncGroupRequest::default()
        .with_group_id(group.id.clone())
        .with_generation_id(place.generation)
        .with_member_id(place.who.member.clone())
        .with_group_instance_id(place.who.instance.clone())
        .with_protocol_type(Some(StrBytes::from_static_str(KIND)))
        .with_protocol_name(Some(protocol))
        .with_assignments(assignments.collect());
    let response = attempt.send(check, &group.at, SYNC, &request).await?;
    Ok((response.error_code, response.assignment))
}

/// Sends `SyncGroup` and checks the member's assignment. If `leads` is set, the request also
/// supplies that assignment.
pub(crate) async fn assignment(
    attempt: &mut Attempt,
    check: &'static str,
    group: &Group,
    (place, protocol): (&Membership, &'static str),
    (expected, leads): (&'static str, bool),
) -> Result<(), Abort> {
    let all = leads.then(|| (place.who.member.clone(), expected)).into_iter().collect();
    let (code, given) =
        sync(attempt, check, group, (place, StrBytes::from_static_str(protocol)), &all).await?;
    attempt.code(check, &group.at, None, code)?;
    attempt.compare(check, &group.at, &Bytes::from(expected), &given);
    Ok(())
}

pub(crate) async fn heartbeat(
    attempt: &Attempt,
    check: &'static str,
    group: &Group,
    place: &Membership,
) -> Result<i16, Abort> {
    let request = HeartbeatRequest::default()
        .with_group_id(group.id.clone())
        .with_generation_id(place.generation)
        .with_member_id(place.who.member.clone())
        .with_group_instance_id(place.who.instance.clone());
    Ok(attempt.send(check, &group.at, HEARTBEAT, &request).await?.error_code)
}

async fn join_alone(attempt: &mut Attempt, group: &Group) -> Result<Membership, Abort> {
    let check = "join-first-member";
    let response = join(attempt, check, group, &Who::default(), FIRST).await?;
    attempt.code(check, &group.at, None, response.error_code)?;
    let expected = (Some(StrBytes::from_static_str("x")), true, vec![Bytes::from("first x")]);
    let actual =
        (response.protocol_name.clone(), response.leader == response.member_id, members(&response));
    attempt.compare(check, &group.at, &expected, &actual);
    let place = place(&response, None);
    let check = "sync-single-member";
    assignment(attempt, check, group, (&place, "x"), ("for one", true)).await?;
    Ok(place)
}

/// Sends heartbeats until the coordinator returns `REBALANCE_IN_PROGRESS`.
pub(crate) async fn await_rebalance(
    attempt: &Attempt,
    check: &'static str,
    group: &Group,
    place: &Membership,
) -> Result<(), Abort> {
    let state = async || {
        let code = heartbeat(attempt, check, group, place).await?;
        if code == Error::RebalanceInProgress.code() {
            return Ok("rebalancing");
        }
        require_success(check, &group.at, code).map(|()| "stable")
    };
    poll(check, &group.at, &"rebalancing", state).await.map(drop)
}

/// Waits for a rebalance that another member triggers, then rejoins.
async fn join_again(
    attempt: &Attempt,
    check: &'static str,
    group: &Group,
    place: &Membership,
) -> Result<JoinGroupResponse, Abort> {
    await_rebalance(attempt, check, group, place).await?;
    // A commit must still succeed, because the partitions have not been reassigned yet.
    let offset = Offset { topic: LEDGER, next: 7, note: "a note" };
    for code in commits::codes(attempt, check, (group, place), &[offset]).await? {
        require_success(check, &group.at, code)?;
    }
    join(attempt, check, group, &place.who, FIRST).await
}

async fn join_both(
    attempt: &mut Attempt,
    group: &Group,
    alone: &Membership,
) -> Result<(Membership, Membership), Abort> {
    let check = "join-second-member";
    let nobody = Who::default();
    let (first, second) = tokio::try_join!(
        join_again(attempt, check, group, alone),
        join(attempt, check, group, &nobody, SECOND)
    )?;
    attempt.code(check, &group.at, None, first.error_code)?;
    attempt.code(check, &group.at, None, second.error_code)?;
    for response in [&first, &second] {
        // `y` is the only protocol that both members support.
        let expected = (alone.generation + 1, Some(StrBytes::from_static_str("y")));
        attempt.compare(
            check,
            &group.at,
            &expected,
            &(response.generation_id, response.protocol_name.clone()),
        );
        attempt.compare(check, &group.at, &first.leader, &response.leader);
    }
    let leader = if first.leader == first.member_id { &first } else { &second };
    let actual = members(leader);
    attempt.compare(
        check,
        &group.at,
        &vec![Bytes::from("first y"), Bytes::from("second y")],
        &actual,
    );

    let check = "sync-all-members";
    let leads = leader.member_id == first.member_id;
    let (first, second) = (place(&first, None), place(&second, None));
    let all = [
        (first.who.member.clone(), "for the first"),
        (second.who.member.clone(), "for the second"),
    ];
    let (all, nothing) = (all.into(), BTreeMap::new());
    let (of_first, of_second) = if leads { (&all, &nothing) } else { (&nothing, &all) };
    let y = || StrBytes::from_static_str("y");
    let given = tokio::try_join!(
        sync(attempt, check, group, (&first, y()), of_first),
        sync(attempt, check, group, (&second, y()), of_second)
    )?;
    for ((code, given), expected) in [(given.0, "for the first"), (given.1, "for the second")] {
        attempt.code(check, &group.at, None, code)?;
        attempt.compare(check, &group.at, &Bytes::from(expected), &given);
    }
    Ok((first, second))
}

/// Checks that the coordinator rejects stale generations, unknown members and inconsistent
/// protocols.
async fn refuse(
    attempt: &mut Attempt,
    group: &Group,
    alone: &Membership,
    first: &Membership,
) -> Result<(), Abort> {
    let who = Who { member: StrBytes::from_static_str("nobody"), instance: None };
    let stranger = Membership { who, ..*first };
    for (check, place, expected) in [
        ("heartbeat", first, None),
        ("heartbeat-stale-generation", alone, Some(Error::IllegalGeneration)),
        ("heartbeat-unknown-member", &stranger, Some(Error::UnknownMemberId)),
    ] {
        let code = heartbeat(attempt, check, group, place).await?;
        attempt.code(check, &group.at, expected, code)?;
    }
    let check = "join-inconsistent-protocol";
    let response = join(attempt, check, group, &Who::default(), &[("z", "third z")]).await?;
    attempt.code(check, &group.at, Some(Error::InconsistentGroupProtocol), response.error_code)
}

/// Returns the group state from `DescribeGroups`.
pub(crate) async fn state(
    attempt: &Attempt,
    check: &'static str,
    group: &Group,
) -> Result<String, Abort> {
    let said = describe(attempt, check, group).await?;
    said.iter().try_for_each(|one| require_success(check, &group.at, one.error_code))?;
    Ok(said.first().map(|said| said.group_state.to_string()).unwrap_or_default())
}

pub(crate) async fn describe(
    attempt: &Attempt,
    check: &'static str,
    group: &Group,
) -> Result<Vec<DescribedGroup>, Abort> {
    let request = DescribeGroupsRequest::default().with_groups(vec![group.id.clone()]);
    Ok(attempt.send(check, &group.at, DESCRIBE, &request).await?.groups)
}

/// Checks `DescribeGroups` on the coordinator and `ListGroups` across all brokers. `expected` holds
/// each member's metadata and assignment.
async fn look(
    attempt: &mut Attempt,
    group: &Group,
    state: &'static str,
    expected: &[(&'static str, &'static str)],
) -> Result<(), Abort> {
    let check = "describe-group";
    // The coordinator may respond to LeaveGroup before the new state is committed and visible.
    let current = async |attempt: &Attempt| self::state(attempt, check, group).await;
    attempt.await_state(check, &group.at, &state.to_owned(), current).await?;
    for said in describe(attempt, check, group).await? {
        attempt.code(check, &group.at, None, said.error_code)?;
        let mut members: Vec<_> = said
            .members
            .into_iter()
            .map(|member| (member.member_metadata, member.member_assignment))
            .collect();
        members.sort();
        let expected =
            expected.iter().map(|(said, given)| (Bytes::from(*said), Bytes::from(*given)));
        let actual = (said.group_state.to_string(), members);
        attempt.compare(check, &group.at, &(state.to_owned(), expected.collect()), &actual);
    }
    let check = "list-groups";
    let mut listed = Vec::new();
    for by in &attempt.addresses {
        let response = attempt.send(check, by, LIST, &ListGroupsRequest::default()).await?;
        require_success(check, by, response.error_code)?;
        let of_group = response.groups.iter().filter(|one| one.group_id == group.id);
        listed.extend(of_group.map(|one| one.group_state.to_string()));
    }
    let expected = (state != "Dead").then(|| state.to_owned());
    attempt.compare(check, &group.at, &Vec::from_iter(expected), &listed);
    Ok(())
}

pub(crate) async fn leave(
    attempt: &mut Attempt,
    group: &Group,
    place: &Membership,
) -> Result<(), Abort> {
    let check = "leave-group";
    let member = MemberIdentity::default()
        .with_member_id(place.who.member.clone())
        .with_group_instance_id(place.who.instance.clone());
    let request =
        LeaveGroupRequest::default().with_group_id(group.id.clone()).with_members(vec![member]);
    let response = attempt.send(check, &group.at, LEAVE, &request).await?;
    attempt.code(check, &group.at, None, response.error_code)?;
    for left in &response.members {
        attempt.code(check, &group.at, None, left.error_code)?;
    }
    Ok(())
}

async fn delete(
    attempt: &mut Attempt,
    group: &Group,
    expected: Option<Error>,
) -> Result<(), Abort> {
    let check = if expected.is_some() { "delete-non-empty-group" } else { "delete-group" };
    let request = DeleteGroupsRequest::default().with_groups_names(vec![group.id.clone()]);
    let response = attempt.send(check, &group.at, DELETE, &request).await?;
    for deleted in &response.results {
        attempt.code(check, &group.at, expected, deleted.error_code)?;
    }
    Ok(())
}
