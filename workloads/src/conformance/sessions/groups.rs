//! Session steps for group membership and offsets.

use std::collections::BTreeMap;

use futures_util::future::try_join_all;
use kafka_protocol::messages::{
    FindCoordinatorRequest, GroupId, JoinGroupResponse, ListGroupsRequest,
};
use kafka_protocol::protocol::StrBytes;
use wire::requests::{Commit, Member, NO_EPOCH};
use wire::versions::Versions;
use wire::{requests, versions};

use super::player::{
    Members, Player, STEP, format_code, format_codes, format_result, format_sorted,
};
use super::step::{GroupStep, JoinDefect, Name};
use crate::conformance::commits;
use crate::conformance::commits::{COMMIT_VERSIONS, Offset};
use crate::conformance::coordinator::{Group, find_by_name};
use crate::conformance::groups::{
    Protocols, SESSION_MS, await_rebalance, describe, heartbeat, join, join_request, joined_member,
    leave, members, send_join, sync,
};
use crate::conformance::observation::{Abort, require_success};

/// Protocol lists for members. All support `common`, but not all prefer it.
pub(super) const PROTOCOLS: [Protocols; 4] = [
    &[("common", "the first")],
    &[("odd", "the second"), ("common", "the second")],
    &[("odd", "the third"), ("common", "the third")],
    &[("common", "the fourth"), ("third", "the fourth")],
];
const UNKNOWN_MEMBER: &str = "unknown-member";
/// The recording's text for a group without a leader.
const NO_LEADER: &str = "nobody";
const ASSIGNMENTS: [&str; 3] = ["a share", "another share", "a third share"];
/// `FindCoordinator` versions that support batching (KIP-699).
const BATCHED_FIND_VERSIONS: Versions = 4..=5;

impl Player<'_> {
    pub(super) async fn run_group_step(&mut self, step: &GroupStep) -> Result<String, Abort> {
        match step {
            GroupStep::Members { group, protocols } => self.members(group, protocols).await,
            GroupStep::Heartbeat { group, member, late_by } => {
                let identity = self.identity(group, Some(*member), *late_by);
                let group = self.group(group).await?;
                Ok(format_code(heartbeat(self.attempt, STEP, &group, &identity).await?))
            }
            GroupStep::Commit { group, member, late_by, topic, offset, note } => {
                let identity = self.identity(group, *member, *late_by);
                let topic = self.qualify(topic);
                let group = self.group(group).await?;
                let offset = Offset { topic: &topic, next: *offset, note };
                Ok(format_codes(
                    commits::codes(self.attempt, STEP, &group, &identity, &[offset]).await?,
                ))
            }
            GroupStep::Committed { group } => {
                let group = self.group(group).await?;
                Ok(format!("{:?}", commits::fetched(self.attempt, STEP, &group, None).await?))
            }
            GroupStep::CommittedOf { group, topic, partitions } => {
                let (group, topic) = (self.group(group).await?, self.qualify(topic));
                let of = Some((topic.as_str(), partitions.as_slice()));
                Ok(format!("{:?}", commits::fetched(self.attempt, STEP, &group, of).await?))
            }
            GroupStep::ListGroups { states } => self.list(states).await,
            GroupStep::DeleteOffset { group, topic } => self.delete_offset(group, topic).await,
            GroupStep::DeleteGroup { group } => {
                let group = self.group(group).await?;
                let request = requests::delete_group(&group.id);
                let response = self
                    .attempt
                    .send(STEP, &group.coordinator, versions::DELETE_GROUPS, &request)
                    .await?;
                Ok(format_codes(response.results.iter().map(|entry| entry.error_code)))
            }
            GroupStep::DescribeGroup { group } => {
                let group = self.group(group).await?;
                let actual = describe(self.attempt, STEP, &group).await?;
                let actual = actual.into_iter().map(|entry| {
                    let members = entry.members.into_iter();
                    let mut members: Vec<_> = members
                        .map(|entry| (entry.member_metadata, entry.member_assignment))
                        .collect();
                    members.sort();
                    let state = (entry.group_state, entry.protocol_type, entry.protocol_data);
                    format_result(entry.error_code, (state, members))
                });
                Ok(actual.collect())
            }
            GroupStep::JoinWrongly { group, mistake } => self.join_invalid(group, *mistake).await,
            GroupStep::Leave { group, members } => self.leave_together(group, members).await,
            GroupStep::CommitAll { group, offsets } => self.commit_all(group, offsets).await,
            GroupStep::FindCoordinators { names, kind } => {
                self.find_coordinators(names, *kind).await
            }
        }
    }

    async fn delete_offset(&mut self, group: &str, topic: &str) -> Result<String, Abort> {
        let group = self.group(group).await?;
        let request = requests::offset_delete(&group.id, &self.qualify(topic), 0);
        let response =
            self.attempt.send(STEP, &group.coordinator, versions::OFFSET_DELETE, &request).await?;
        let deleted = response.topics.iter().flat_map(|topic| &topic.partitions);
        let codes = deleted.map(|entry| entry.error_code);
        Ok(format_result(response.error_code, format_codes(codes)))
    }

    async fn find_coordinators(&self, names: &[Name], kind: i8) -> Result<String, Abort> {
        let keys = names.iter().map(|name| StrBytes::from_string(self.qualify(name)));
        let request = FindCoordinatorRequest::default()
            .with_key_type(kind)
            .with_coordinator_keys(keys.collect());
        let broker = self.attempt.any_broker();
        let response = self.attempt.send(STEP, &broker, BATCHED_FIND_VERSIONS, &request).await?;
        let actual = response.coordinators.iter();
        let actual = format_sorted(
            actual.map(|entry| (entry.key.to_string(), format_code(entry.error_code))),
        );
        Ok(format_result(response.error_code, actual))
    }

    /// Lists this session's groups across all brokers. Only its coordinator should report a group.
    async fn list(&self, states: &[String]) -> Result<String, Abort> {
        let states = states.iter().cloned().map(StrBytes::from_string).collect();
        let request = ListGroupsRequest::default().with_states_filter(states);
        let mut listed = Vec::new();
        for broker in &self.attempt.addresses {
            let response = self.attempt.send(STEP, broker, versions::LIST_GROUPS, &request).await?;
            if response.error_code != 0 {
                return Ok(format_code(response.error_code));
            }
            let own = response.groups.into_iter();
            let own = own.filter(|entry| entry.group_id.starts_with(&self.qualify("")));
            listed.extend(
                own.map(|entry| (entry.group_id.0, entry.group_state, entry.protocol_type)),
            );
        }
        listed.sort();
        Ok(format!("{listed:?}"))
    }

    /// Finds the group's coordinator, waiting until one is available.
    async fn group(&mut self, name: &str) -> Result<Group, Abort> {
        let name = self.qualify(name);
        find_by_name(self.attempt, &name).await
    }

    /// Returns the identity of `member` with its generation reduced by `late_by`. An index out of
    /// range gives an unknown member, and `None` a standalone consumer.
    fn identity(&self, group: &str, member: Option<u8>, late_by: i32) -> Member {
        let Some(number) = member else { return Member::unjoined() };
        let unknown_member = Member { id: UNKNOWN_MEMBER.into(), instance: None, generation: 1 };
        let members = self.known.groups.get(group);
        let identity = members.and_then(|members| members.get(usize::from(number))).cloned();
        let identity = identity.unwrap_or(unknown_member);
        Member { generation: identity.generation - late_by, ..identity }
    }

    /// Replaces the group's members: the current ones leave, then the new ones join one at a time.
    async fn members(&mut self, name: &str, protocols: &[u8]) -> Result<String, Abort> {
        let group = self.group(name).await?;
        for identity in self.known.groups.remove(name).unwrap_or_default() {
            leave(self.attempt, &group, &identity).await?;
        }
        let protocols: Vec<_> = protocols
            .iter()
            .map(|entry| PROTOCOLS[usize::from(*entry) % PROTOCOLS.len()])
            .collect();
        let mut joined: Vec<JoinGroupResponse> = Vec::new();
        for count in 1..=protocols.len() {
            let known: Vec<Member> =
                joined.iter().map(|response| joined_member(response, None)).collect();
            let all = protocols[..count].iter().enumerate();
            let all =
                all.map(|(number, supported)| self.join(&group, known.get(number), supported));
            joined = try_join_all(all).await?;
            if joined.iter().any(|response| response.error_code != 0) {
                return Ok(format_codes(joined.iter().map(|response| response.error_code)));
            }
        }
        let identities: Members =
            joined.iter().map(|response| joined_member(response, None)).collect();
        self.known.groups.insert(name.to_owned(), identities.clone());
        let Some(leader) = joined.iter().find(|entry| entry.leader == entry.member_id) else {
            return Ok(NO_LEADER.to_owned());
        };
        let protocol = leader.protocol_name.clone().unwrap_or_default();
        let assignments: BTreeMap<_, _> =
            identities.iter().map(|identity| identity.id.clone()).zip(ASSIGNMENTS).collect();
        let nothing = BTreeMap::new();
        let given = identities.iter().map(|identity| {
            let leads = identity.id == leader.member_id;
            let assignments = if leads { &assignments } else { &nothing };
            sync(self.attempt, STEP, &group, identity, protocol.clone(), assignments)
        });
        let given = try_join_all(given).await?;
        given.iter().try_for_each(|(code, _)| require_success(STEP, &group.coordinator, *code))?;
        Ok(format!("{protocol}: {:?}, {given:?}", members(leader)))
    }

    /// Removes several members with one `LeaveGroup`. An index out of range is sent as an unknown
    /// member.
    async fn leave_together(&mut self, name: &str, numbers: &[u8]) -> Result<String, Abort> {
        let group = self.group(name).await?;
        let members = numbers.iter().map(|number| self.identity(name, Some(*number), 0));
        let request = requests::leave_group(&group.id, members.collect());
        let response =
            self.attempt.send(STEP, &group.coordinator, versions::LEAVE_GROUP, &request).await?;
        let left = response.members.iter().filter(|entry| entry.error_code == 0);
        let left: Vec<_> = left.map(|entry| entry.member_id.clone()).collect();
        if let Some(identities) = self.known.groups.get_mut(name) {
            identities.retain(|identity| !left.contains(&identity.id));
        }
        let codes = response.members.iter().map(|entry| entry.error_code);
        Ok(format_result(response.error_code, format_codes(codes)))
    }

    async fn commit_all(
        &mut self,
        name: &str,
        offsets: &[(Name, i32, i64)],
    ) -> Result<String, Abort> {
        let group = self.group(name).await?;
        let topics: Vec<_> = offsets.iter().map(|(topic, ..)| self.qualify(topic)).collect();
        let commits: Vec<_> = topics
            .iter()
            .zip(offsets)
            .map(|(topic, &(_, partition, offset))| Commit {
                topic,
                partition,
                offset,
                leader_epoch: NO_EPOCH,
                metadata: "",
            })
            .collect();
        let request = requests::offset_commit(&group.id, &Member::unjoined(), &commits);
        let response =
            self.attempt.send(STEP, &group.coordinator, COMMIT_VERSIONS, &request).await?;
        let actual = response.topics.iter().flat_map(|topic| {
            let partitions = topic.partitions.iter();
            partitions.map(|entry| {
                (topic.name.0.to_string(), entry.partition_index, format_code(entry.error_code))
            })
        });
        Ok(format_sorted(actual))
    }

    /// Sends an invalid `JoinGroup`, and leaves the group if it is accepted.
    async fn join_invalid(&mut self, name: &str, mistake: JoinDefect) -> Result<String, Abort> {
        let group = self.group(name).await?;

        let mut request = join_request(&group, &Member::unjoined(), SESSION_MS, PROTOCOLS[0]);
        match mistake {
            JoinDefect::NoGroup => request.group_id = GroupId::default(),
            JoinDefect::NoProtocols => request.protocols.clear(),
            JoinDefect::NoKind => request.protocol_type = StrBytes::default(),
            JoinDefect::OtherKind => request.protocol_type = StrBytes::from_static_str("other"),
            JoinDefect::OtherProtocol => {
                for protocol in &mut request.protocols {
                    protocol.name = StrBytes::from_static_str("other");
                }
            }
            JoinDefect::ShortSession => request.session_timeout_ms = 1,
            JoinDefect::LongSession => request.session_timeout_ms = i32::MAX,
            JoinDefect::Stranger => request.member_id = UNKNOWN_MEMBER.into(),
        }
        let response = send_join(self.attempt, STEP, &group, request).await?;
        if response.error_code == 0 {
            leave(self.attempt, &group, &joined_member(&response, None)).await?;
        }
        Ok(format_code(response.error_code))
    }

    /// Joins as a new member, or waits for the rebalance and rejoins as `known`.
    async fn join(
        &self,
        group: &Group,
        known: Option<&Member>,
        protocols: Protocols,
    ) -> Result<JoinGroupResponse, Abort> {
        let Some(identity) = known else {
            return join(self.attempt, STEP, group, &Member::unjoined(), protocols).await;
        };
        await_rebalance(self.attempt, STEP, group, identity).await?;
        join(self.attempt, STEP, group, identity, protocols).await
    }
}
