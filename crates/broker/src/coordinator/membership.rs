//! JoinGroup, SyncGroup, Heartbeat and LeaveGroup, and the timer of sessions and rebalances.

use std::sync::Weak;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::join_group_response::JoinGroupResponseMember;
use kafka_protocol::messages::leave_group_response::MemberResponse;
use kafka_protocol::messages::{
    HeartbeatRequest, HeartbeatResponse, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest,
    LeaveGroupResponse, SyncGroupRequest, SyncGroupResponse,
};
use kafka_protocol::protocol::StrBytes;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until};
use uuid::Uuid;

use super::group::{Group, GroupState, Joined, NewMember};
use super::records::group_value;
use super::shard::{Change, Shard};
use super::{Caller, Coordinator, MAX_NAME_LEN, Written, text};
use crate::clock;

/// First version of `JoinGroup` in which a rejection has no protocol name.
const FIRST_WITH_NULL_PROTOCOL: i16 = 7;

/// First version in which a new member is assigned an ID and must rejoin with it (KIP-394).
const FIRST_WITH_GIVEN_IDS: i16 = 4;

fn optional(text: Option<&StrBytes>) -> Option<String> {
    text.map(ToString::to_string)
}

/// The immediate outcome of a `JoinGroup` request.
pub(super) enum Join {
    /// The response waits for the other members to join.
    Waits(String, oneshot::Receiver<Result<Joined, ResponseError>>),
    /// No rebalance is needed, so the member gets the current generation's result.
    Is(String, Joined),
    /// The new member was assigned this ID and must send `JoinGroup` again with it.
    IdGiven(String),
    /// A static member resumes its assignment once the group metadata is committed.
    Rejoined { member: String, joined: Joined, written: Written },
}

/// The immediate outcome of a `SyncGroup` request.
enum Assignment {
    Is(Bytes),
    Waits(oneshot::Receiver<Result<Bytes, ResponseError>>),
    /// The leader sent the assignment, which must be committed first.
    Leads {
        written: Written,
        waits: oneshot::Receiver<Result<Bytes, ResponseError>>,
    },
}

impl Coordinator {
    pub(crate) async fn join_group(
        &self,
        request: JoinGroupRequest,
        caller: &Caller,
    ) -> JoinGroupResponse {
        let rejected = |error: ResponseError, member: String| {
            JoinGroupResponse::default()
                .with_error_code(error.code())
                .with_generation_id(-1)
                .with_protocol_name(
                    (caller.api_version < FIRST_WITH_NULL_PROTOCOL).then(StrBytes::default),
                )
                .with_member_id(text(member))
        };
        let requested = request.member_id.to_string();
        let started = self.with_shard(&request.group_id, |partition, shard| {
            self.begin_join((partition, shard), &request, caller)
        });
        self.changed.notify_one();
        let (member, joined) = match started {
            Err(error) => return rejected(error, requested),
            Ok(Join::IdGiven(id)) => return rejected(ResponseError::MemberIdRequired, id),
            Ok(Join::Is(member, joined)) => (member, Ok(joined)),
            Ok(Join::Rejoined { member, joined, written }) => {
                (member, self.kept(written).await.map(|()| joined))
            }
            Ok(Join::Waits(member, response)) => {
                (member, response.await.unwrap_or(Err(ResponseError::NotCoordinator)))
            }
        };
        match joined {
            Err(error) => rejected(error, member),
            Ok(joined) => {
                let members = joined.members.into_iter().map(|(id, instance, metadata)| {
                    JoinGroupResponseMember::default()
                        .with_member_id(text(id))
                        .with_group_instance_id(instance.map(text))
                        .with_metadata(metadata)
                });
                JoinGroupResponse::default()
                    .with_generation_id(joined.generation)
                    .with_protocol_type(Some(request.protocol_type))
                    .with_protocol_name(Some(text(joined.protocol)))
                    .with_leader(text(joined.leader))
                    .with_skip_assignment(joined.skips_assignment)
                    .with_member_id(text(member))
                    .with_members(members.collect())
            }
        }
    }

    fn begin_join(
        &self,
        (partition, shard): (i32, &mut Shard),
        request: &JoinGroupRequest,
        caller: &Caller,
    ) -> Result<Join, ResponseError> {
        let now = Instant::now();
        let millis = |ms: i32| Duration::from_millis(u64::try_from(ms).unwrap_or(0));
        let session = millis(request.session_timeout_ms);
        if session < self.settings.min_session || session > self.settings.max_session {
            return Err(ResponseError::InvalidSessionTimeout);
        }
        let requested = request.member_id.to_string();
        let instance = optional(request.group_instance_id.as_ref());
        if requested.len() > MAX_NAME_LEN
            || instance.as_ref().is_some_and(|i| i.len() > MAX_NAME_LEN)
        {
            return Err(ResponseError::InvalidRequest);
        }
        let name = request.group_id.to_string();
        if !requested.is_empty() && !shard.groups.contains_key(&name) {
            return Err(ResponseError::UnknownMemberId);
        }
        self.convert_to_classic((partition, shard), &name)?;
        let group = shard.groups.entry(name.clone()).or_default();
        let protocols: Vec<(String, Bytes)> = request
            .protocols
            .iter()
            .map(|protocol| (protocol.name.to_string(), protocol.metadata.clone()))
            .collect();
        if !group.fits(&request.protocol_type, &protocols) {
            return Err(ResponseError::InconsistentGroupProtocol);
        }
        let (id, old) =
            match self.identify(group, &requested, instance.as_deref(), caller, now, session)? {
                Identity::Given(id) => return Ok(Join::IdGiven(id)),
                Identity::Member(id) => (id, None),
                Identity::Rejoined { id, old } => (id, Some(old)),
            };
        if let Some(joined) = unchanged(group, &id, &protocols) {
            group.heard(&id, now);
            return Ok(Join::Is(id, joined));
        }
        let new = NewMember {
            id: id.clone(),
            instance_id: instance,
            client_id: caller.client_id.clone(),
            client_host: caller.client_host.clone(),
            session_timeout: session,
            rebalance_timeout: match request.rebalance_timeout_ms {
                ms if ms > 0 => millis(ms),
                _ => session,
            },
            protocols,
        };
        if let Some(old) = old {
            return self.rejoin((partition, shard), &name, &old, new, caller.api_version);
        }
        let (response, waits) = oneshot::channel();
        let delay = self.settings.initial_rebalance_delay;
        group.join(new, &request.protocol_type, response, delay, now);
        Ok(Join::Waits(id, waits))
    }

    /// Resolves the joining member's ID, or assigns a new one.
    fn identify(
        &self,
        group: &mut Group,
        requested: &str,
        instance: Option<&str>,
        caller: &Caller,
        now: Instant,
        session: Duration,
    ) -> Result<Identity, ResponseError> {
        let full = group.members.len() + group.given_ids.len() >= self.settings.max_size;
        let known = instance.and_then(|instance| group.by_instance(instance)).map(|m| m.id.clone());
        if requested.is_empty() {
            let prefix = instance.unwrap_or(&caller.client_id);
            let id = format!("{prefix}-{}", Uuid::new_v4());
            if let Some(old) = known {
                return Ok(Identity::Rejoined { id, old });
            }
            if full {
                return Err(ResponseError::GroupMaxSizeReached);
            }
            if instance.is_none() && caller.api_version >= FIRST_WITH_GIVEN_IDS {
                group.given_ids.insert(id.clone(), now + session);
                return Ok(Identity::Given(id));
            }
            return Ok(Identity::Member(id));
        }
        if instance.is_some() && known.as_deref().is_some_and(|known| known != requested) {
            return Err(ResponseError::FencedInstanceId);
        }
        if group.members.contains_key(requested) || group.given_ids.contains_key(requested) {
            return Ok(Identity::Member(requested.to_owned()));
        }
        Err(ResponseError::UnknownMemberId)
    }

    pub(crate) async fn sync_group(
        &self,
        request: SyncGroupRequest,
        _caller: &Caller,
    ) -> SyncGroupResponse {
        let started = self.with_shard(&request.group_id, |partition, shard| {
            self.begin_sync(partition, shard, &request)
        });
        let assignment = match started {
            Err(error) => Err(error),
            Ok(Assignment::Is(assignment)) => Ok(assignment),
            Ok(Assignment::Waits(waits)) => {
                waits.await.unwrap_or(Err(ResponseError::NotCoordinator))
            }
            Ok(Assignment::Leads { written, waits }) => {
                if let Err(error) = self.kept(written).await {
                    self.on_store_failure(&request, error);
                }
                self.changed.notify_one();
                waits.await.unwrap_or(Err(ResponseError::NotCoordinator))
            }
        };
        match assignment {
            Ok(assignment) => SyncGroupResponse::default()
                .with_protocol_type(request.protocol_type)
                .with_protocol_name(request.protocol_name)
                .with_assignment(assignment),
            Err(error) => SyncGroupResponse::default().with_error_code(error.code()),
        }
    }

    fn begin_sync(
        &self,
        partition: i32,
        shard: &mut Shard,
        request: &SyncGroupRequest,
    ) -> Result<Assignment, ResponseError> {
        let member = request.member_id.as_str();
        let group = known_member(
            shard,
            &request.group_id,
            member,
            request.group_instance_id.as_deref(),
            Some(request.generation_id),
        )?;
        let leads = group.leader.as_deref() == Some(member);
        let assignment = group.members.get(member).map(|member| member.assignment.clone());
        let assignment = assignment.unwrap_or_default();
        match group.state {
            GroupState::Empty => return Err(ResponseError::UnknownMemberId),
            GroupState::PreparingRebalance => return Err(ResponseError::RebalanceInProgress),
            GroupState::Stable => return Ok(Assignment::Is(assignment)),
            GroupState::CompletingRebalance => {}
        }
        let (response, waits) = oneshot::channel();
        group.wait_for_assignment(member, response);
        if !leads {
            return Ok(Assignment::Waits(waits));
        }
        let assignments = assignments(request);
        let stored = group_value(group, &assignments, clock::wall_ms());
        let change = Change::Assigned {
            group: request.group_id.to_string(),
            generation: group.generation,
            assignments,
        };
        let record = change.record(Some(&stored));
        match self.write(partition, shard, vec![record], vec![change]) {
            Ok(written) => Ok(Assignment::Leads { written, waits }),
            Err(error) => {
                not_assigned(shard, request, error);
                Ok(Assignment::Waits(waits))
            }
        }
    }

    fn on_store_failure(&self, request: &SyncGroupRequest, error: ResponseError) {
        // Ignore the error: if the shard has moved to another node, its pending requests have
        // already failed.
        let _ = self.with_shard(&request.group_id, |_, shard| {
            not_assigned(shard, request, error);
            Ok(())
        });
    }

    pub(crate) async fn heartbeat(
        &self,
        request: HeartbeatRequest,
        _caller: &Caller,
    ) -> HeartbeatResponse {
        let heard = self.with_shard(&request.group_id, |_, shard| {
            let group = known_member(
                shard,
                &request.group_id,
                &request.member_id,
                request.group_instance_id.as_deref(),
                Some(request.generation_id),
            )?;
            group.heard(&request.member_id, Instant::now());
            match group.state {
                GroupState::PreparingRebalance => Err(ResponseError::RebalanceInProgress),
                GroupState::Empty => Err(ResponseError::UnknownMemberId),
                _ => Ok(()),
            }
        });
        HeartbeatResponse::default().with_error_code(heard.err().map_or(0, |error| error.code()))
    }

    pub(crate) async fn leave_group(
        &self,
        request: LeaveGroupRequest,
        caller: &Caller,
    ) -> LeaveGroupResponse {
        let one = caller.api_version < 3;
        let identities: Vec<(String, Option<String>)> = if one {
            vec![(request.member_id.to_string(), None)]
        } else {
            let of = |member: &kafka_protocol::messages::leave_group_request::MemberIdentity| {
                (member.member_id.to_string(), optional(member.group_instance_id.as_ref()))
            };
            request.members.iter().map(of).collect()
        };
        let left = self.with_shard(&request.group_id, |partition, shard| {
            let Some(group) = shard.groups.get_mut(request.group_id.as_str()) else {
                return Ok(vec![ResponseError::UnknownMemberId.code(); identities.len()]);
            };
            let now = Instant::now();
            let codes: Vec<i16> = identities
                .iter()
                .map(|(id, instance)| leave(group, id, instance.as_deref(), now))
                .collect();
            self.persist_if_emptied(partition, shard, &request.group_id);
            Ok(codes)
        });
        self.changed.notify_one();
        let response = LeaveGroupResponse::default();
        match left {
            Err(error) => response.with_error_code(error.code()),
            Ok(codes) if one => response.with_error_code(codes.first().copied().unwrap_or(0)),
            Ok(codes) => {
                let members = identities.into_iter().zip(codes).map(|((id, instance), code)| {
                    MemberResponse::default()
                        .with_member_id(text(id))
                        .with_group_instance_id(instance.map(text))
                        .with_error_code(code)
                });
                response.with_members(members.collect())
            }
        }
    }
}

enum Identity {
    Member(String),
    Given(String),
    /// A static member has rejoined, and member ID `id` replaces `old`.
    Rejoined {
        id: String,
        old: String,
    },
}

/// Returns the current `JoinGroup` result if the rejoin needs no rebalance.
fn unchanged(group: &Group, id: &str, protocols: &[(String, Bytes)]) -> Option<Joined> {
    let member = group.members.get(id)?;
    let same = member.protocols == protocols;
    let leads = group.leader.as_deref() == Some(id);
    match group.state {
        GroupState::CompletingRebalance if same => Some(group.joined(id)),
        // Exclude the group leader, which rejoins in order to trigger a rebalance.
        GroupState::Stable if same && !leads => Some(group.joined(id)),
        _ => None,
    }
}

fn leave(group: &mut Group, id: &str, instance: Option<&str>, now: Instant) -> i16 {
    let member = match instance {
        Some(instance) => match group.by_instance(instance).map(|member| member.id.clone()) {
            Some(known) if id.is_empty() || id == known => known,
            Some(_) => return ResponseError::FencedInstanceId.code(),
            None => return ResponseError::UnknownMemberId.code(),
        },
        None => id.to_owned(),
    };
    if group.given_ids.remove(&member).is_some() {
        group.complete_join_if_ready(now);
        return 0;
    }
    if !group.members.contains_key(&member) {
        return ResponseError::UnknownMemberId.code();
    }
    group.remove(&member, now);
    0
}

/// Validates a member's identity and generation, and returns its group.
pub(super) fn known_member<'a>(
    shard: &'a mut Shard,
    group: &str,
    member: &str,
    instance: Option<&str>,
    generation: Option<i32>,
) -> Result<&'a mut Group, ResponseError> {
    let group = shard.groups.get_mut(group).ok_or(ResponseError::UnknownMemberId)?;
    if let Some(instance) = instance {
        match group.by_instance(instance) {
            None => return Err(ResponseError::UnknownMemberId),
            Some(known) if known.id != member => return Err(ResponseError::FencedInstanceId),
            Some(_) => {}
        }
    }
    if !group.members.contains_key(member) {
        return Err(ResponseError::UnknownMemberId);
    }
    if generation.is_some_and(|generation| generation != group.generation) {
        return Err(ResponseError::IllegalGeneration);
    }
    Ok(group)
}

fn assignments(request: &SyncGroupRequest) -> Vec<(String, Bytes)> {
    request
        .assignments
        .iter()
        .map(|given| (given.member_id.to_string(), given.assignment.clone()))
        .collect()
}

/// Fails the pending `SyncGroup` requests of the request's generation.
fn not_assigned(shard: &mut Shard, request: &SyncGroupRequest, error: ResponseError) {
    if let Some(group) = shard.groups.get_mut(request.group_id.as_str())
        && group.state == GroupState::CompletingRebalance
        && group.generation == request.generation_id
    {
        group.not_assigned(error, Instant::now());
    }
}

/// Expires sessions and rebalances at their deadlines. Visits only the groups that are due or that
/// a request has touched.
pub(super) async fn watch_deadlines(coordinator: Weak<Coordinator>) {
    loop {
        let Some(this) = coordinator.upgrade() else { return };
        let now = Instant::now();
        let mut next: Option<Instant> = None;
        for (partition, shard) in this.lock().iter_mut() {
            // Apply committed changes that no request awaits. Ignore the error: it means that the
            // shard has moved to another node and will be unloaded soon.
            let _ = this.settle(*partition, shard);
            let mut names = std::mem::take(&mut shard.touched);
            names.extend(shard.deadlines.due(now));
            for name in names {
                let mut deadline = None;
                if let Some(group) = shard.groups.get_mut(&name) {
                    if group.next_deadline().is_some_and(|deadline| deadline <= now) {
                        group.tick(now);
                    }
                    deadline = group.next_deadline();
                }
                this.persist_if_emptied(*partition, shard, &name);
                let of_consumers = this.expire_consumers((*partition, shard), &name, now);
                shard.deadlines.set(&name, deadline.into_iter().chain(of_consumers).min());
            }
            next = next.into_iter().chain(shard.deadlines.next()).min();
        }
        // Bound the sleep, so that the task notices when the coordinator is dropped.
        let until = next.unwrap_or(now + IDLE).clamp(now + MIN_SLEEP, now + IDLE);
        tokio::select! {
            biased;
            () = this.changed.notified() => {}
            () = sleep_until(until) => {}
        }
        drop(this);
    }
}

const IDLE: Duration = Duration::from_secs(1);
/// Minimum sleep, which coalesces nearby deadlines.
const MIN_SLEEP: Duration = Duration::from_millis(5);
