//! Finds the application's consumer groups, and samples their offsets and members.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use cluster::deadline::Deadline;
use futures_util::future::join_all;
use history::Key;
use history::application::ApplicationValue;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerProtocolAssignment, DescribeGroupsRequest,
    ListGroupsRequest,
};
use kafka_protocol::protocol::Decodable as _;
use tokio::time::{Instant, sleep};
use wire::requests::{self, Commit, Member, NO_EPOCH};
use wire::versions::{self, Versions};
use wire::{Api, Coordinator, Router, TopicPartition, WireError};

use super::{Application, SAMPLE_INTERVAL};
use crate::clients::protocol::client::{REQUEST_TIMEOUT, request_timeout, send_to};
use crate::shared::rng::stream;

const DISCOVERY_INTERVAL: Duration = Duration::from_secs(1);
/// Versions that can fetch all offsets of one group.
const OFFSET_FETCH: Versions = 2..=7;
pub(super) const DESCRIBE_GROUPS: Versions = 0..=5;
pub(super) const CONSUMER_GROUP_DESCRIBE: Versions = 0..=1;

/// Offsets by partition.
pub(super) type Offsets = BTreeMap<TopicPartition, i64>;
/// The client host of each partition's consumer.
type Hosts = BTreeMap<TopicPartition, String>;

#[derive(Default)]
pub(super) struct Groups {
    /// The groups that consume the input, each with its last sample.
    known: BTreeMap<String, (Group, Option<ApplicationValue>)>,
    /// The application's other groups.
    others: BTreeSet<String>,
    discovered_at: Option<Instant>,
}

/// A client for one group's position.
pub(super) struct Group {
    router: Router,
    coordinator: Coordinator,
}

impl Groups {
    /// Returns true if an instance was assigned an input partition at the last sample.
    pub(super) fn has_owners(&self) -> bool {
        self.known.values().any(|(_, last)| {
            matches!(last, Some(ApplicationValue::Offsets { owners, .. }) if !owners.is_empty())
        })
    }

    /// Returns the groups that are known to belong to the application.
    pub(super) fn names(&self) -> BTreeSet<String> {
        self.known.keys().chain(&self.others).cloned().collect()
    }
}

impl Application {
    pub(super) fn group(&self, bootstrap: &str, name: &str) -> Group {
        let rng = stream(self.seed, &format!("application group {name}"));
        let router = Router::new(bootstrap, &[], rng, request_timeout(REQUEST_TIMEOUT));
        Group { router, coordinator: Coordinator::new(name.to_owned()) }
    }

    /// Records the input offsets and members of each group that has changed.
    pub(super) async fn sample_groups(&self, groups: &mut Groups) {
        // Stop looking once a group is known, because a paused broker would delay every sample.
        let is_due = groups.discovered_at.is_none_or(|at| at.elapsed() >= DISCOVERY_INTERVAL);
        if (groups.known.is_empty() || !self.has_started()) && is_due {
            self.discover(groups).await;
            groups.discovered_at = Some(Instant::now());
        }
        let key = |tp: &TopicPartition| Key::new(&tp.0, tp.1).to_string();
        let is_input = |tp: &TopicPartition| self.spec.is_input(&tp.0);
        for (name, (group, last)) in &mut groups.known {
            let Ok(mut offsets) = group.offsets().await else { continue };
            let hosts = group.hosts().await;
            self.tally().has_stages |= !offsets.keys().chain(hosts.keys()).all(is_input);
            offsets.retain(|tp, _| is_input(tp));
            let owners = hosts.iter().filter(|(tp, _)| is_input(tp)).filter_map(|(tp, host)| {
                let owner = self.instances().find(|node| node.is_client_host(host))?;
                Some((key(tp), owner.name.to_string()))
            });
            let sample = ApplicationValue::Offsets {
                group: name.clone(),
                offsets: offsets.iter().map(|(tp, offset)| (key(tp), *offset)).collect(),
                owners: owners.collect(),
            };
            if last.as_ref() != Some(&sample) {
                self.record(last.insert(sample).clone());
            }
            self.tally().committed.insert(name.clone(), offsets);
        }
    }

    /// Examines every group. Before the workloads start, all are the application's. Later, only
    /// those that consume one of its topics are.
    pub(super) async fn survey_groups(&self, groups: &mut Groups, is_alone: bool) {
        self.discover(groups).await;
        for name in list_groups(&self.bootstrap).await {
            if self.is_known(groups, &name) || groups.others.contains(&name) {
                continue;
            }
            let topics = self.group(&self.bootstrap, &name).topics().await;
            if is_alone || self.spec.other_topics.iter().any(|topic| topics.contains(topic)) {
                self.tally().has_stages = true;
                groups.others.insert(name);
            }
        }
    }

    fn is_known(&self, groups: &Groups, name: &str) -> bool {
        groups.known.contains_key(name) || self.spec.failover_group() == Some(name)
    }

    /// Adds the groups that have offsets or assignments of an input.
    async fn discover(&self, groups: &mut Groups) {
        let names = match &self.spec.group {
            Some(name) => BTreeSet::from([name.clone()]),
            None if self.spec.input_topics().is_empty() => return,
            None => list_groups(&self.bootstrap).await,
        };
        for name in names {
            if self.is_known(groups, &name) {
                continue;
            }
            let mut group = self.group(&self.bootstrap, &name);
            if group.topics().await.iter().any(|topic| self.spec.is_input(topic)) {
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
    /// Returns the topics of which the group has offsets or assignments, or none after an error.
    async fn topics(&mut self) -> BTreeSet<String> {
        let Ok(offsets) = self.offsets().await else { return BTreeSet::new() };
        let hosts = self.hosts().await;
        offsets.into_keys().chain(hosts.into_keys()).map(|(topic, _)| topic).collect()
    }

    /// Commits offset 0 of each partition, and retries until the coordinator is ready.
    pub(super) async fn rewind(
        &mut self,
        partitions: Vec<TopicPartition>,
        timeout: Duration,
    ) -> Result<(), WireError> {
        let offsets: Offsets = partitions.into_iter().map(|tp| (tp, 0)).collect();
        let deadline = Deadline::after(timeout);
        loop {
            let result = self.commit(&offsets).await;
            if result.is_ok() || deadline.expiry().is_some() {
                return result;
            }
            sleep(SAMPLE_INTERVAL).await;
        }
    }

    /// Returns the committed offsets.
    pub(super) async fn offsets(&mut self) -> Result<Offsets, WireError> {
        let request = requests::offset_fetch(self.coordinator.group(), None);
        let response = self.send(OFFSET_FETCH, &request).await?;
        self.check_code(response.error_code)?;
        let mut offsets = Offsets::new();
        for topic in response.topics {
            for partition in topic.partitions {
                self.check_code(partition.error_code)?;
                let tp = (topic.name.0.to_string(), partition.partition_index);
                offsets.insert(tp, partition.committed_offset);
            }
        }
        offsets.retain(|_, offset| *offset >= 0);
        Ok(offsets)
    }

    /// Commits `offsets` as a standalone consumer.
    pub(super) async fn commit(&mut self, offsets: &Offsets) -> Result<(), WireError> {
        let mut commits = Vec::new();
        for (&(ref topic, partition), &offset) in offsets {
            commits.push(Commit { topic, partition, offset, leader_epoch: NO_EPOCH, metadata: "" });
        }
        let request =
            requests::offset_commit(self.coordinator.group(), &Member::unjoined(), &commits);
        let response = self.send(versions::OFFSET_COMMIT, &request).await?;
        let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.try_for_each(|partition| self.check_code(partition.error_code))
    }

    /// Returns the current assignment, which is empty during a rebalance and after an error.
    pub(super) async fn hosts(&mut self) -> Hosts {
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
        let mut hosts = Hosts::new();
        for (topic, partitions, host) in assigned {
            hosts
                .extend(partitions.iter().map(|it| ((topic.0.to_string(), *it), host.to_string())));
        }
        hosts
    }

    pub(super) async fn send<R: Api>(
        &mut self,
        versions: Versions,
        request: &R,
    ) -> Result<R::Response, WireError> {
        let sent =
            self.coordinator.send(&mut self.router, versions, request, REQUEST_TIMEOUT).await;
        sent.inspect_err(|_| self.coordinator.invalidate())
    }

    pub(super) fn check_code(&mut self, code: i16) -> Result<(), WireError> {
        self.coordinator.check_code(code).inspect_err(|_| self.coordinator.invalidate())
    }
}

/// Decodes a member's assignment. Every version starts with the fields of version 0.
fn decode_assignment(bytes: &Bytes) -> ConsumerProtocolAssignment {
    let mut fields = bytes.slice(bytes.len().min(2)..);
    ConsumerProtocolAssignment::decode(&mut fields, 0).unwrap_or_default()
}
