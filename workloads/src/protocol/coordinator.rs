//! Finds a group's coordinator and sends requests to it.

use std::ops::RangeInclusive;
use std::time::Duration;

use cluster::probe::{ProbeError, topic_name};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::{
    FindCoordinatorRequest, GroupId, JoinGroupRequest, JoinGroupResponse, OffsetCommitRequest,
    OffsetFetchRequest,
};
use kafka_protocol::protocol::{Request, StrBytes};

use super::brokers::{Brokers, ask_at, refused};
use crate::log::topics::LEDGER;

const FIND: RangeInclusive<i16> = 1..=3;
const JOIN: RangeInclusive<i16> = 5..=7;
pub(crate) const SYNC: RangeInclusive<i16> = 3..=5;
/// Versions that identify topics by name and cover one group per request.
pub(crate) const COMMIT: RangeInclusive<i16> = 7..=8;
pub(crate) const COMMITTED: RangeInclusive<i16> = 1..=7;

/// Commit metadata. Non-ASCII, so that its byte and character lengths differ.
const NOTE: &str = "größer";

/// A group and the cached address of its coordinator.
pub(crate) struct Coordinator {
    group: String,
    address: Option<String>,
}

impl Coordinator {
    pub(crate) const fn of(group: String) -> Self {
        Self { group, address: None }
    }

    pub(crate) fn group(&self) -> &str {
        &self.group
    }

    pub(crate) fn group_id(&self) -> GroupId {
        GroupId(StrBytes::from_string(self.group.clone()))
    }

    /// Returns the coordinator's `host:port`, if known.
    pub(crate) fn address(&self) -> Option<&str> {
        self.address.as_deref()
    }

    /// Invalidates the cached address.
    pub(crate) fn forget(&mut self) {
        self.address = None;
    }

    /// Sends a request to the coordinator, after `FindCoordinator` if necessary.
    pub(crate) async fn ask<R: Request>(
        &mut self,
        brokers: &mut Brokers,
        versions: RangeInclusive<i16>,
        request: &R,
        limit: Duration,
    ) -> Result<R::Response, ProbeError> {
        let address = if let Some(known) = &self.address {
            known.clone()
        } else {
            let request = FindCoordinatorRequest::default().with_key(self.group_id().0);
            let answer = brokers.ask_any(FIND, &request).await?;
            self.refused(answer.error_code)?;
            self.address.insert(format!("{}:{}", answer.host, answer.port)).clone()
        };
        ask_at(address, versions, request, limit).await
    }

    /// Sends `JoinGroup`, and repeats it with the assigned member ID after `MEMBER_ID_REQUIRED`.
    pub(crate) async fn join(
        &mut self,
        brokers: &mut Brokers,
        mut request: JoinGroupRequest,
        limit: Duration,
    ) -> Result<JoinGroupResponse, ProbeError> {
        let answer = self.ask(brokers, JOIN, &request, limit).await?;
        if ResponseError::try_from_code(answer.error_code) != Some(ResponseError::MemberIdRequired)
        {
            return Ok(answer);
        }
        request.member_id = answer.member_id;
        self.ask(brokers, JOIN, &request, limit).await
    }

    /// Builds an `OffsetCommit` request for a ledger partition. The caller sets the member and
    /// generation.
    pub(crate) fn commit(&self, partition: i32, offset: i64) -> OffsetCommitRequest {
        let partition = OffsetCommitRequestPartition::default()
            .with_partition_index(partition)
            .with_committed_offset(offset)
            .with_committed_metadata(Some(StrBytes::from_static_str(NOTE)));
        let topic = OffsetCommitRequestTopic::default()
            .with_name(topic_name(LEDGER))
            .with_partitions(vec![partition]);
        OffsetCommitRequest::default().with_group_id(self.group_id()).with_topics(vec![topic])
    }

    /// Builds an `OffsetFetch` request for ledger partitions.
    pub(crate) fn committed(&self, partitions: Vec<i32>) -> OffsetFetchRequest {
        let topic = OffsetFetchRequestTopic::default()
            .with_name(topic_name(LEDGER))
            .with_partition_indexes(partitions);
        OffsetFetchRequest::default().with_group_id(self.group_id()).with_topics(Some(vec![topic]))
    }

    /// Converts a nonzero error code to an error that names the group.
    pub(crate) fn refused(&self, code: i16) -> Result<(), ProbeError> {
        refused(&self.group, code)
    }
}
