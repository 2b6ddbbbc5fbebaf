//! Session steps for group membership and offsets.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use cluster::probe::topic_name;
use futures_util::future::try_join_all;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_delete_request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use kafka_protocol::messages::{
    DeleteGroupsRequest, FindCoordinatorRequest, GroupId, JoinGroupResponse, LeaveGroupRequest,
    ListGroupsRequest, OffsetCommitRequest, OffsetDeleteRequest,
};
use kafka_protocol::protocol::StrBytes;

use super::player::{Members, Player, STEP, all_said, listed, said, with};
use super::question::{GroupQuestion, JoinMistake, Name};
use crate::conformance::commits::{self, COMMIT, Offset};
use crate::conformance::groups::{
    DELETE, LEAVE, LIST, Protocols, SESSION_MS, ask_to_join, await_rebalance, describe, heartbeat,
    join, leave, members, place, sync, wish_to_join,
};
use crate::conformance::membership::{Group, Membership, OUTSIDE, Who, find_by_name};
use crate::conformance::observation::{Abort, require_success};

/// Protocol lists for members. All support `common`, but not all prefer it.
pub(super) const PROTOCOLS: [Protocols; 4] = [
    &[("common", "the first")],
    &[("odd", "the second"), ("common", "the second")],
    &[("odd", "the third"), ("common", "the third")],
    &[("common", "the fourth"), ("third", "the fourth")],
];
const SHARES: [&str; 3] = ["a share", "another share", "a third share"];
/// `FindCoordinator` versions that support batching (KIP-699).
const FIND_SEVERAL: RangeInclusive<i16> = 4..=5;
const OFFSET_DELETE: RangeInclusive<i16> = 0..=0;

impl Player<'_> {
    pub(super) async fn ask_group(&mut self, question: &GroupQuestion) -> Result<String, Abort> {
        match question {
            GroupQuestion::Members { group, protocols } => self.members(group, protocols).await,
            GroupQuestion::Heartbeat { group, member, late_by } => {
                let place = self.place(group, Some(*member), *late_by);
                let group = self.group(group).await?;
                Ok(said(heartbeat(self.attempt, STEP, &group, &place).await?))
            }
            GroupQuestion::Commit { group, member, late_by, topic, offset, note } => {
                let place = self.place(group, *member, *late_by);
                let topic = self.full(topic);
                let group = self.group(group).await?;
                let offset = Offset { topic: &topic, next: *offset, note };
                Ok(all_said(commits::codes(self.attempt, STEP, (&group, &place), &[offset]).await?))
            }
            GroupQuestion::Committed { group } => {
                let group = self.group(group).await?;
                Ok(format!("{:?}", commits::fetched(self.attempt, STEP, &group, None).await?))
            }
            GroupQuestion::CommittedOf { group, topic, partitions } => {
                let (group, topic) = (self.group(group).await?, self.full(topic));
                let of = Some((topic.as_str(), partitions.as_slice()));
                Ok(format!("{:?}", commits::fetched(self.attempt, STEP, &group, of).await?))
            }
            GroupQuestion::ListGroups { states } => self.list(states).await,
            GroupQuestion::DeleteOffset { group, topic } => self.delete_offset(group, topic).await,
            GroupQuestion::DeleteGroup { group } => {
                let group = self.group(group).await?;
                let request =
                    DeleteGroupsRequest::default().with_groups_names(vec![group.id.clone()]);
                let response = self.attempt.send(STEP, &group.at, DELETE, &request).await?;
                Ok(all_said(response.results.iter().map(|one| one.error_code)))
            }
            GroupQuestion::DescribeGroup { group } => {
                let group = self.group(group).await?;
                let actual = describe(self.attempt, STEP, &group).await?;
                let actual = actual.into_iter().map(|one| {
                    let members = one.members.into_iter();
                    let mut members: Vec<_> =
                        members.map(|one| (one.member_metadata, one.member_assignment)).collect();
                    members.sort();
                    let state = (one.group_state, one.protocol_type, one.protocol_data);
                    with(one.error_code, (state, members))
                });
                Ok(actual.collect())
            }
            GroupQuestion::JoinWrongly { group, mistake } => {
                self.join_wrongly(group, *mistake).await
            }
            GroupQuestion::Leave { group, members } => self.leave_together(group, members).await,
            GroupQuestion::CommitAll { group, offsets } => self.commit_all(group, offsets).await,
            GroupQuestion::FindCoordinators { names, kind } => {
                self.find_coordinators(names, *kind).await
            }
        }
    }

    async fn delete_offset(&mut self, group: &str, topic: &str) -> Result<String, Abort> {
        let partition = OffsetDeleteRequestPartition::default();
        let topic = OffsetDeleteRequestTopic::default()
            .with_name(topic_name(&self.full(topic)))
            .with_partitions(vec![partition]);
        let group = self.group(group).await?;
        let request =
            OffsetDeleteRequest::default().with_group_id(group.id.clone()).with_topics(vec![topic]);
        let response = self.attempt.send(STEP, &group.at, OFFSET_DELETE, &request).await?;
        let deleted = response.topics.iter().flat_map(|topic| &topic.partitions);
        let codes = deleted.map(|one| one.error_code);
        Ok(with(response.error_code, all_said(codes)))
    }

    async fn find_coordinators(&self, names: &[Name], kind: i8) -> Result<String, Abort> {
        let keys = names.iter().map(|name| StrBytes::from_string(self.full(name)));
        let request = FindCoordinatorRequest::default()
            .with_key_type(kind)
            .with_coordinator_keys(keys.collect());
        let by = self.attempt.anybody();
        let response = self.attempt.send(STEP, &by, FIND_SEVERAL, &request).await?;
        let actual = response.coordinators.iter();
        let actual = listed(actual.map(|one| (one.key.to_string(), said(one.error_code))));
        Ok(with(response.error_code, actual))
    }

    /// Lists this session's groups across all brokers. Only its coordinator should report a group.
    async fn list(&self, states: &[String]) -> Result<String, Abort> {
        let states = states.iter().cloned().map(StrBytes::from_string).collect();
        let request = ListGroupsRequest::default().with_states_filter(states);
        let mut listed = Vec::new();
        for by in &self.attempt.addresses {
            let response = self.attempt.send(STEP, by, LIST, &request).await?;
            if response.error_code != 0 {
                return Ok(said(response.error_code));
            }
            let own = response.groups.into_iter();
            let own = own.filter(|one| one.group_id.starts_with(&self.full("")));
            listed.extend(own.map(|one| (one.group_id.0, one.group_state, one.protocol_type)));
        }
        listed.sort();
        Ok(format!("{listed:?}"))
    }

    /// Finds the group's coordinator, waiting until one is available.
    async fn group(&mut self, name: &str) -> Result<Group, Abort> {
        let name = self.full(name);
        find_by_name(self.attempt, &name).await
    }

    /// Returns the identity of `member` with its generation reduced by `late_by`. An index out of
    /// range gives an unknown member, and `None` a standalone consumer.
    fn place(&self, group: &str, member: Option<u8>, late_by: i32) -> Membership {
        let Some(number) = member else { return OUTSIDE };
        let stranger = Who { member: StrBytes::from_static_str("nobody"), instance: None };
        let stranger = Membership { who: stranger, generation: 1 };
        let members = self.known.groups.get(group);
        let place = members.and_then(|members| members.get(usize::from(number))).cloned();
        let place = place.unwrap_or(stranger);
        Membership { generation: place.generation - late_by, ..place }
    }

    /// Replaces the group's members: the current ones leave, then the new ones join one at a time.
    async fn members(&mut self, name: &str, protocols: &[u8]) -> Result<String, Abort> {
        let group = self.group(name).await?;
        for place in self.known.groups.remove(name).unwrap_or_default() {
            leave(self.attempt, &group, &place).await?;
        }
        let protocols: Vec<_> =
            protocols.iter().map(|one| PROTOCOLS[usize::from(*one) % PROTOCOLS.len()]).collect();
        let mut joined: Vec<JoinGroupResponse> = Vec::new();
        for count in 1..=protocols.len() {
            let known: Vec<Membership> =
                joined.iter().map(|response| place(response, None)).collect();
            let all = protocols[..count].iter().enumerate();
            let all = all.map(|(number, can)| self.join(&group, known.get(number), can));
            joined = try_join_all(all).await?;
            if joined.iter().any(|response| response.error_code != 0) {
                return Ok(all_said(joined.iter().map(|response| response.error_code)));
            }
        }
        let places: Members = joined.iter().map(|response| place(response, None)).collect();
        self.known.groups.insert(name.to_owned(), places.clone());
        let Some(leader) = joined.iter().find(|one| one.leader == one.member_id) else {
            return Ok("nobody".to_owned());
        };
        let protocol = leader.protocol_name.clone().unwrap_or_default();
        let shares: BTreeMap<_, _> =
            places.iter().map(|place| place.who.member.clone()).zip(SHARES).collect();
        let nothing = BTreeMap::new();
        let given = places.iter().map(|place| {
            let leads = place.who.member == leader.member_id;
            let shares = if leads { &shares } else { &nothing };
            sync(self.attempt, STEP, &group, (place, protocol.clone()), shares)
        });
        let given = try_join_all(given).await?;
        given.iter().try_for_each(|(code, _)| require_success(STEP, &group.at, *code))?;
        Ok(format!("{protocol}: {:?}, {given:?}", members(leader)))
    }

    /// Removes several members with one `LeaveGroup`. An index out of range is sent as an unknown
    /// member.
    async fn leave_together(&mut self, name: &str, numbers: &[u8]) -> Result<String, Abort> {
        let group = self.group(name).await?;
        let members = numbers.iter().map(|number| {
            let who = self.place(name, Some(*number), 0).who;
            MemberIdentity::default()
                .with_member_id(who.member)
                .with_group_instance_id(who.instance)
        });
        let request = LeaveGroupRequest::default()
            .with_group_id(group.id.clone())
            .with_members(members.collect());
        let response = self.attempt.send(STEP, &group.at, LEAVE, &request).await?;
        let left = response.members.iter().filter(|one| one.error_code == 0);
        let left: Vec<_> = left.map(|one| one.member_id.clone()).collect();
        if let Some(places) = self.known.groups.get_mut(name) {
            places.retain(|place| !left.contains(&place.who.member));
        }
        let codes = response.members.iter().map(|one| one.error_code);
        Ok(with(response.error_code, all_said(codes)))
    }

    async fn commit_all(
        &mut self,
        name: &str,
        offsets: &[(Name, i32, i64)],
    ) -> Result<String, Abort> {
        let group = self.group(name).await?;
        let topics = offsets.iter().map(|(topic, partition, offset)| {
            let partition = OffsetCommitRequestPartition::default()
                .with_partition_index(*partition)
                .with_committed_offset(*offset)
                .with_committed_leader_epoch(-1)
                .with_committed_metadata(Some(StrBytes::from_static_str("")));
            OffsetCommitRequestTopic::default()
                .with_name(topic_name(&self.full(topic)))
                .with_partitions(vec![partition])
        });
        let request = OffsetCommitRequest::default()
            .with_group_id(group.id.clone())
            .with_generation_id_or_member_epoch(OUTSIDE.generation)
            .with_topics(topics.collect());
        let response = self.attempt.send(STEP, &group.at, COMMIT, &request).await?;
        let actual = response.topics.iter().flat_map(|topic| {
            let partitions = topic.partitions.iter();
            partitions
                .map(|one| (topic.name.0.to_string(), one.partition_index, said(one.error_code)))
        });
        Ok(listed(actual))
    }

    /// Sends an invalid `JoinGroup`, and leaves the group if it is accepted.
    async fn join_wrongly(&mut self, name: &str, mistake: JoinMistake) -> Result<String, Abort> {
        let group = self.group(name).await?;
        let right = (SESSION_MS, PROTOCOLS[0]);
        let mut request = wish_to_join(&group, &Who::default(), right);
        match mistake {
            JoinMistake::NoGroup => request.group_id = GroupId::default(),
            JoinMistake::NoProtocols => request.protocols.clear(),
            JoinMistake::NoKind => request.protocol_type = StrBytes::default(),
            JoinMistake::OtherKind => request.protocol_type = StrBytes::from_static_str("other"),
            JoinMistake::OtherProtocol => {
                for protocol in &mut request.protocols {
                    protocol.name = StrBytes::from_static_str("other");
                }
            }
            JoinMistake::ShortSession => request.session_timeout_ms = 1,
            JoinMistake::LongSession => request.session_timeout_ms = i32::MAX,
            JoinMistake::Stranger => request.member_id = StrBytes::from_static_str("nobody"),
        }
        let response = ask_to_join(self.attempt, STEP, &group, request).await?;
        if response.error_code == 0 {
            leave(self.attempt, &group, &place(&response, None)).await?;
        }
        Ok(said(response.error_code))
    }

    /// Joins as a new member, or waits for the rebalance and rejoins as `known`.
    async fn join(
        &self,
        group: &Group,
        known: Option<&Membership>,
        protocols: Protocols,
    ) -> Result<JoinGroupResponse, Abort> {
        let Some(place) = known else {
            return join(self.attempt, STEP, group, &Who::default(), protocols).await;
        };
        await_rebalance(self.attempt, STEP, group, place).await?;
        join(self.attempt, STEP, group, &place.who, protocols).await
    }
}
