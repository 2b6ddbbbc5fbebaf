//! Checks that the coordinator forwards rebalance data unchanged when members join concurrently.
//! The group leader must receive every subscription, and each member the assignment that the leader
//! sent for it.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::join_all;
use history::observation::{Check, Observed, Participant};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::JoinGroupResponse;
use kafka_protocol::protocol::StrBytes;
use rand::RngExt as _;
use tokio::time::sleep;
use wire::requests::{JoinOptions, Member};
use wire::{Coordinator, Router, WireError, requests, versions};

use crate::context::Context;
use crate::protocol::client::new_router;
use crate::protocol::observe::{CheckLog, request_error};
use crate::rng::{Stream, stream};
use crate::stop::Stop;

const GROUP: &str = "highwater-relay";
const PROTOCOL: &str = "relay";
const MEMBERS: usize = 3;
const JOIN_OPTIONS: JoinOptions = JoinOptions {
    protocol_type: "highwater",
    session_timeout_ms: 6_000,
    rebalance_timeout_ms: 2_000,
};
/// `JoinGroup` and `SyncGroup` timeout. Allows for `group.initial.rebalance.delay.ms`.
const JOIN_TIMEOUT: Duration = Duration::from_secs(8);
const MAX_PAUSE_MS: u64 = 400;

struct Client {
    coordinator: Coordinator,
    router: Router,
    /// Member ID. Empty until the coordinator assigns one.
    id: StrBytes,
}

/// The client that drives all members of the group.
pub(crate) struct GroupAssignments {
    log: CheckLog,
    rng: Stream,
    members: Vec<Client>,
    round: u32,
}

impl GroupAssignments {
    pub(crate) fn new(context: &Context, seed: u64) -> Self {
        let member = |number| Client {
            coordinator: Coordinator::new(GROUP.to_owned()),
            router: new_router(
                &context.bootstrap,
                &[],
                stream(seed, &format!("group relay, member {number}")),
            ),
            id: StrBytes::default(),
        };
        Self {
            log: CheckLog::new(&context.journal, Check::Rebalance, GROUP),
            rng: stream(seed, "group relay"),
            members: (0..MEMBERS).map(member).collect(),
            round: 0,
        }
    }

    /// Rebalances repeatedly until `duration` has elapsed or `stop` is requested.
    pub(crate) async fn run(&mut self, duration: Duration, stop: &Stop) {
        let started = Instant::now();
        while started.elapsed() < duration && !stop.is_stopped() {
            self.join_once().await;
            sleep(Duration::from_millis(self.rng.random_range(1..=MAX_PAUSE_MS))).await;
        }
    }

    /// Runs and records one rebalance.
    async fn join_once(&mut self) {
        self.round += 1;
        let round = self.round;
        let joining = self.members.iter_mut().enumerate().map(|(number, member)| {
            member.participate(format!("subscription {number} of round {round}"))
        });
        let (mut participants, responses): (Vec<_>, Vec<_>) =
            join_all(joining).await.into_iter().unzip();
        let responses: Option<Vec<_>> = responses.into_iter().collect();
        // If a member missed this generation, the others rejoin without syncing.
        if let Some(leader) = responses.as_deref().and_then(leader_of_all) {
            self.sync_all(leader, &mut participants).await;
        }
        self.log.record(Observed::Rebalance(participants));
    }

    async fn sync_all(&mut self, leader: &JoinGroupResponse, participants: &mut [Participant]) {
        let mut assignments = BTreeMap::new();
        for (member, participant) in self.members.iter().zip(&mut *participants) {
            let assignment = format!("assignment for {}", participant.subscription);
            assignments.insert(member.id.clone(), Bytes::from(assignment.clone()));
            participant.assigned = Some(assignment);
        }
        let syncing = self.members.iter_mut().map(|member| {
            let assignments = (member.id == leader.member_id).then_some(&assignments);
            member.sync(leader.generation_id, assignments)
        });
        for (result, participant) in join_all(syncing).await.into_iter().zip(participants) {
            participant.received = result.as_deref().ok().map(text);
            participant.error = result.as_ref().err().map(request_error);
        }
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

impl Client {
    /// Joins the group. Returns the record for the history, and the response if it succeeded.
    async fn participate(
        &mut self,
        subscription: String,
    ) -> (Participant, Option<JoinGroupResponse>) {
        let result = self.join(Bytes::from(subscription.clone())).await;
        let members = result.iter().flat_map(|response| &response.members);
        let participant = Participant {
            member: self.id.to_string(),
            coordinator: self.coordinator.address().unwrap_or_default().to_owned(),
            subscription,
            generation: result.as_ref().ok().map(|response| response.generation_id),
            subscriptions: members
                .map(|member| (member.member_id.to_string(), text(&member.metadata)))
                .collect(),
            error: result.as_ref().err().map(request_error),
            ..Participant::default()
        };
        if result.is_err() {
            self.coordinator.invalidate();
        }
        (participant, result.ok())
    }

    async fn join(&mut self, subscription: Bytes) -> Result<JoinGroupResponse, WireError> {
        let member = Member { id: self.id.clone(), ..Member::unjoined() };
        let request = requests::join_group(
            self.coordinator.group(),
            &member,
            JOIN_OPTIONS,
            &[(PROTOCOL, subscription)],
        );
        let response = self.coordinator.join(&mut self.router, request, JOIN_TIMEOUT).await?;
        if ResponseError::try_from_code(response.error_code) == Some(ResponseError::UnknownMemberId)
        {
            self.id = StrBytes::default();
        }
        self.coordinator.check_code(response.error_code)?;
        self.id.clone_from(&response.member_id);
        Ok(response)
    }

    /// Sends `SyncGroup` and returns this member's assignment. The leader passes all assignments in
    /// `assignments`.
    async fn sync(
        &mut self,
        generation: i32,
        assignments: Option<&BTreeMap<StrBytes, Bytes>>,
    ) -> Result<Bytes, WireError> {
        let member = Member { id: self.id.clone(), instance: None, generation };
        let request = requests::sync_group(
            self.coordinator.group(),
            &member,
            JOIN_OPTIONS.protocol_type,
            PROTOCOL,
            assignments.into_iter().flatten(),
        );
        let response = self
            .coordinator
            .send(&mut self.router, versions::SYNC_GROUP, &request, JOIN_TIMEOUT)
            .await?;
        self.coordinator.check_code(response.error_code)?;
        Ok(response.assignment)
    }
}

/// Returns the group leader's response if all members joined the same generation under that leader.
/// During a coordinator change, the old and new coordinators may each start a first generation with
/// some of the members.
fn leader_of_all(responses: &[JoinGroupResponse]) -> Option<&JoinGroupResponse> {
    let leader = responses.iter().find(|entry| entry.leader == entry.member_id)?;
    let follows = |entry: &JoinGroupResponse| {
        entry.generation_id == leader.generation_id
            && entry.leader == leader.member_id
            && leader.members.iter().any(|member| member.member_id == entry.member_id)
    };
    responses.iter().all(follows).then_some(leader)
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::join_group_response::JoinGroupResponseMember;

    use super::*;

    fn response(
        id: &'static str,
        leader: &'static str,
        members: &[&'static str],
    ) -> JoinGroupResponse {
        let member = |id: &&'static str| {
            JoinGroupResponseMember::default().with_member_id(StrBytes::from_static_str(id))
        };
        JoinGroupResponse::default()
            .with_generation_id(1)
            .with_member_id(StrBytes::from_static_str(id))
            .with_leader(StrBytes::from_static_str(leader))
            .with_members(members.iter().map(member).collect())
    }

    #[test]
    fn leader_is_found_only_if_all_members_joined_under_it() {
        let one_group = [response("a", "b", &[]), response("b", "b", &["a", "b"])];
        assert_eq!(leader_of_all(&one_group).map(|entry| entry.member_id.as_str()), Some("b"));
        let two_coordinators = [response("a", "a", &["a"]), response("b", "b", &["b"])];
        assert_eq!(leader_of_all(&two_coordinators), None);
        let stale_member = [response("a", "b", &[]), response("b", "b", &["b"])];
        assert_eq!(leader_of_all(&stale_member), None);
    }
}
