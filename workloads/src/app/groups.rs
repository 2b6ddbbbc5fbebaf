//! Finds the application's consumer groups, and samples their offsets and members.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use history::Key;
use history::internal::application::ApplicationValue;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerProtocolAssignment, DescribeGroupsRequest,
    ListGroupsRequest,
};
use kafka_protocol::protocol::Decodable as _;
use tokio::time::Instant;
use wire::requests::{self, Commit, Member, NO_EPOCH};
use wire::versions::{self, Versions};
use wire::{Api, Coordinator, Router, WireError};

use super::Application;
use crate::protocol::client::{REQUEST_TIMEOUT, send_to};

const DISCOVERY_INTERVAL: Duration = Duration::from_secs(1);
/// Versions that can fetch all offsets of one group.
const OFFSET_FETCH: Versions = 2..=7;
const DESCRIBE_GROUPS: Versions = 0..=5;
const CONSUMER_GROUP_DESCRIBE: Versions = 0..=1;

/// Offsets by partition.
pub(super) type Offsets = BTreeMap<i32, i64>;
/// The address of each partition's consumer.
type Hosts = BTreeMap<i32, String>;

#[derive(Default)]
pub(super) struct Groups {
    /// The groups that consume the input, each with its last sample.
    known: BTreeMap<String, (Group, Option<ApplicationValue>)>,
    discovered_at: Option<Instant>,
}

/// A client for one group's position in one topic.
pub(super) struct Group {
    router: Router,
    coordinator: Coordinator,
    topic: String,
    /// True once the group was seen to consume another topic.
    has_other_topics: bool,
}

impl Application {
    pub(super) fn group(&self, bootstrap: &str, name: &str, topic: &str) -> Group {
        let coordinator = Coordinator::new(name.to_owned());
        let router = self.router(bootstrap, topic);
        Group { router, coordinator, topic: topic.to_owned(), has_other_topics: false }
    }

    /// Records the offsets and members of each group that has changed.
    pub(super) async fn sample_groups(&self, groups: &mut Groups) {
        let Some(input) = &self.spec.input else { return };
        // Stop looking once a group is known, because a paused broker would delay every sample.
        let is_due = groups.discovered_at.is_none_or(|at| at.elapsed() >= DISCOVERY_INTERVAL);
        if groups.known.is_empty() && is_due {
            self.discover(groups, &input.topic).await;
            groups.discovered_at = Some(Instant::now());
        }
        let key = |partition: i32| Key::new(&input.topic, partition).to_string();
        for (name, (group, last)) in &mut groups.known {
            let Ok(offsets) = group.offsets().await else { continue };
            let owners = group.hosts().await.into_iter().filter_map(|(partition, host)| {
                let owner = self.instances().find(|node| node.address.to_string() == host)?;
                Some((key(partition), owner.name.to_string()))
            });
            let sample = ApplicationValue::Offsets {
                group: name.clone(),
                offsets: offsets.iter().map(|(partition, it)| (key(*partition), *it)).collect(),
                owners: owners.collect(),
            };
            if last.as_ref() != Some(&sample) {
                self.record(last.insert(sample).clone());
            }
            let mut tally = self.tally();
            tally.committed.insert(name.clone(), offsets);
            tally.has_stages |= group.has_other_topics;
        }
    }

    /// Examines every group, at a time when only the application has any.
    pub(super) async fn survey_groups(&self) {
        let Some(input) = &self.spec.input else { return };
        let mut groups = self.groups.lock().await;
        self.discover(&mut groups, &input.topic).await;
        let names = list_groups(&self.bootstrap).await;
        self.tally().has_stages |= names.iter().any(|name| !self.is_known(&groups, name));
    }

    fn is_known(&self, groups: &Groups, name: &str) -> bool {
        groups.known.contains_key(name) || self.spec.failover_group() == Some(name)
    }

    /// Adds the groups that have offsets or assignments of `topic`.
    async fn discover(&self, groups: &mut Groups, topic: &str) {
        let names = match &self.spec.group {
            Some(name) => BTreeSet::from([name.clone()]),
            None => list_groups(&self.bootstrap).await,
        };
        for name in names {
            if self.is_known(groups, &name) {
                continue;
            }
            let mut group = self.group(&self.bootstrap, &name, topic);
            let Ok(offsets) = group.offsets().await else { continue };
            if !offsets.is_empty() || !group.hosts().await.is_empty() {
                groups.known.insert(name, (group, None));
            }
        }
    }
}

/// Returns the groups of the brokers that respond.
async fn list_groups(bootstrap: &str) -> BTreeSet<String> {
    let request = ListGroupsRequest::default();
    let mut calls = Vec::new();
    for address in bootstrap.split(',') {
        calls.push(send_to(address, 0..=5, &request));
    }
    let responses = join_all(calls).await.into_iter().flatten();
    responses.flat_map(|response| response.groups).map(|it| it.group_id.0.to_string()).collect()
}

impl Group {
    /// Returns the committed offsets.
    pub(super) async fn offsets(&mut self) -> Result<Offsets, WireError> {
        let request = requests::offset_fetch(self.coordinator.group(), None);
        let response = self.send(OFFSET_FETCH, &request).await?;
        self.check_code(response.error_code)?;
        let mut offsets = Offsets::new();
        for topic in response.topics {
            if topic.name.0.as_str() != self.topic {
                self.has_other_topics = true;
                continue;
            }
            for partition in topic.partitions {
                self.check_code(partition.error_code)?;
                offsets.insert(partition.partition_index, partition.committed_offset);
            }
        }
        offsets.retain(|_, offset| *offset >= 0);
        Ok(offsets)
    }

    /// Commits `offsets` as a standalone consumer.
    pub(super) async fn commit(&mut self, offsets: &Offsets) -> Result<(), WireError> {
        let mut commits = Vec::new();
        for (&partition, &offset) in offsets {
            let topic = &self.topic;
            commits.push(Commit { topic, partition, offset, leader_epoch: NO_EPOCH, metadata: "" });
        }
        let request =
            requests::offset_commit(self.coordinator.group(), &Member::unjoined(), &commits);
        let response = self.send(versions::OFFSET_COMMIT, &request).await?;
        let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.try_for_each(|partition| self.check_code(partition.error_code))
    }

    /// Returns the current assignment, which is empty during a rebalance and after an error.
    async fn hosts(&mut self) -> Hosts {
        let ids = vec![self.coordinator.group().clone()];
        let mut assigned = Vec::new();
        let request = DescribeGroupsRequest::default().with_groups(ids.clone());
        let Ok(response) = self.send(DESCRIBE_GROUPS, &request).await else { return Hosts::new() };
        let classic =
            response.groups.into_iter().find(|it| it.protocol_type.as_str() == "consumer");
        if let Some(group) = classic {
            for member in group.members {
                let topics = decode_assignment(&member.member_assignment).assigned_partitions;
                let host = member.client_host;
                assigned
                    .extend(topics.into_iter().map(|it| (it.topic, it.partitions, host.clone())));
            }
        } else {
            let request = ConsumerGroupDescribeRequest::default().with_group_ids(ids);
            let response = self.send(CONSUMER_GROUP_DESCRIBE, &request).await.unwrap_or_default();
            for member in response.groups.into_iter().flat_map(|group| group.members) {
                let (topics, host) = (member.assignment.topic_partitions, member.client_host);
                let topics = topics.into_iter();
                assigned.extend(topics.map(|it| (it.topic_name, it.partitions, host.clone())));
            }
        }
        self.has_other_topics |= assigned.iter().any(|it| it.0.0.as_str() != self.topic);
        let mut hosts = Hosts::new();
        for (_, partitions, host) in assigned.iter().filter(|it| it.0.0.as_str() == self.topic) {
            // Kafka formats an address as `NAME/ADDRESS`, usually without the name.
            let address = host.rsplit('/').next().unwrap_or_default();
            hosts.extend(partitions.iter().map(|partition| (*partition, address.to_owned())));
        }
        hosts
    }

    async fn send<R: Api>(
        &mut self,
        versions: Versions,
        request: &R,
    ) -> Result<R::Response, WireError> {
        let sent =
            self.coordinator.send(&mut self.router, versions, request, REQUEST_TIMEOUT).await;
        sent.inspect_err(|_| self.coordinator.invalidate())
    }

    fn check_code(&mut self, code: i16) -> Result<(), WireError> {
        self.coordinator.check_code(code).inspect_err(|_| self.coordinator.invalidate())
    }
}

/// Decodes a member's assignment. Every version starts with the fields of version 0.
fn decode_assignment(bytes: &Bytes) -> ConsumerProtocolAssignment {
    let mut fields = bytes.slice(bytes.len().min(2)..);
    ConsumerProtocolAssignment::decode(&mut fields, 0).unwrap_or_default()
}
