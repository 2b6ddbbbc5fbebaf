//! Checks that the coordinator forwards rebalance data unchanged when members join concurrently.
//! The group leader must receive every subscription, and each member the assignment that the leader
//! sent for it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use cluster::probe::ProbeError;
use futures_util::future::join_all;
use history::observation::{Check, Observed, Participant};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{JoinGroupRequest, JoinGroupResponse, SyncGroupRequest};
use kafka_protocol::protocol::StrBytes;
use rand::RngExt as _;
use tokio::time::sleep;

use crate::context::Context;
use crate::protocol::brokers::Brokers;
use crate::protocol::coordinator::{Coordinator, SYNC};
use crate::protocol::observe::{CheckLog, request_error};
use crate::rng::{Stream, stream};
use crate::stop::Stop;

const GROUP: &str = "highwater-relay";
const PROTOCOL: &str = "relay";
const MEMBERS: usize = 3;
const SESSION_MS: i32 = 6_000;
/// Rebalance timeout.
const REBALANCE_MS: i32 = 2_000;
/// `JoinGroup` and `SyncGroup` timeout. Allows for `group.initial.rebalance.delay.ms`.
const LIMIT: Duration = Duration::from_secs(8);
const MOST_PAUSE_MS: u64 = 400;

struct Member {
    coordinator: Coordinator,
    brokers: Brokers,
    /// Member ID. Empty until the coordinator assigns one.
    id: StrBytes,
}

/// The client that drives all members of the group.
pub(crate) struct GroupAssignments {
    log: CheckLog,
    rng: Stream,
    members: Vec<Member>,
    round: u32,
}

impl GroupAssignments {
    pub(crate) fn new(context: &Context, seed: u64) -> Self {
        let member = |number| Member {
            coordinator: Coordinator::of(GROUP.to_owned()),
            brokers: Brokers::new(
                Arc::clone(&context.bootstrap),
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

    /// Rebalances repeatedly until `limit` has elapsed or `stop` is requested.
    pub(crate) async fn run(&mut self, limit: Duration, stop: &Stop) {
        let begun = Instant::now();
        while begun.elapsed() < limit && !stop.is_stopped() {
            self.join_once().await;
            sleep(Duration::from_millis(self.rng.random_range(1..=MOST_PAUSE_MS))).await;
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

impl Member {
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
            self.coordinator.forget();
        }
        (participant, result.ok())
    }

    async fn join(&mut self, subscription: Bytes) -> Result<JoinGroupResponse, ProbeError> {
        let protocol = JoinGroupRequestProtocol::default()
            .with_name(StrBytes::from_static_str(PROTOCOL))
            .with_metadata(subscription);
        let request = JoinGroupRequest::default()
            .with_group_id(self.coordinator.group_id())
            .with_session_timeout_ms(SESSION_MS)
            .with_rebalance_timeout_ms(REBALANCE_MS)
            .with_member_id(self.id.clone())
            .with_protocol_type(StrBytes::from_static_str("highwater"))
            .with_protocols(vec![protocol]);
        let answer = self.coordinator.join(&mut self.brokers, request, LIMIT).await?;
        if ResponseError::try_from_code(answer.error_code) == Some(ResponseError::UnknownMemberId) {
            self.id = StrBytes::default();
        }
        self.coordinator.refused(answer.error_code)?;
        self.id.clone_from(&answer.member_id);
        Ok(answer)
    }

    /// Sends `SyncGroup` and returns this member's assignment. The leader passes all assignments in
    /// `whole`.
    async fn sync(
        &mut self,
        generation: i32,
        whole: Option<&BTreeMap<StrBytes, Bytes>>,
    ) -> Result<Bytes, ProbeError> {
        let assignments = whole.into_iter().flatten().map(|(id, assignment)| {
            SyncGroupRequestAssignment::default()
                .with_member_id(id.clone())
                .with_assignment(assignment.clone())
        });
        let request = SyncGroupRequest::default()
            .with_group_id(self.coordinator.group_id())
            .with_generation_id(generation)
            .with_member_id(self.id.clone())
            .with_protocol_type(Some(StrBytes::from_static_str("highwater")))
            .with_protocol_name(Some(StrBytes::from_static_str(PROTOCOL)))
            .with_assignments(assignments.collect());
        let answer = self.coordinator.ask(&mut self.brokers, SYNC, &request, LIMIT).await?;
        self.coordinator.refused(answer.error_code)?;
        Ok(answer.assignment)
    }
}

/// Returns the group leader's response if all members joined the same generation under that leader.
/// During a coordinator change, the old and new coordinators may each start a first generation with
/// some of the members.
fn leader_of_all(answers: &[JoinGroupResponse]) -> Option<&JoinGroupResponse> {
    let leader = answers.iter().find(|one| one.leader == one.member_id)?;
    let follows = |one: &JoinGroupResponse| {
        one.generation_id == leader.generation_id
            && one.leader == leader.member_id
            && leader.members.iter().any(|member| member.member_id == one.member_id)
    };
    answers.iter().all(follows).then_some(leader)
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::join_group_response::JoinGroupResponseMember;

    use super::*;

    fn answer(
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
        let one_group = [answer("a", "b", &[]), answer("b", "b", &["a", "b"])];
        assert_eq!(leader_of_all(&one_group).map(|one| one.member_id.as_str()), Some("b"));
        let two_coordinators = [answer("a", "a", &["a"]), answer("b", "b", &["b"])];
        assert_eq!(leader_of_all(&two_coordinators), None);
        let of_an_old_one = [answer("a", "b", &[]), answer("b", "b", &["b"])];
        assert_eq!(leader_of_all(&of_an_old_one), None);
    }
}
