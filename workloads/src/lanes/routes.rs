//! Finds the broker for a request, such that a lane never observes an older state than before.
//!
//! A deposed leader or coordinator may serve reads until it learns of its successor. A lane
//! therefore switches to another broker only after that broker has applied all metadata up to the
//! lane's last use of the previous one. A leader must also serve a Fetch with the topic's ID,
//! because requests that name the topic could otherwise reach a deleted topic's log.
//!
//! The barrier is a config, which shows that only if configs and leaders share one metadata log. A
//! plain lane cannot rely on that, as Kafka with ZooKeeper shows. It therefore also compares leader
//! epochs: those of its partition, or of a coordinator's whole topic.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use history::lane::{LanePlan, Step};
use history::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{GroupId, TransactionalId};
use uuid::Uuid;
use wire::requests::{self, FetchPosition, Target};
use wire::versions::{self, Versions};
use wire::{Connection, Lease, WireError, check_code};

use super::brokers::Brokers;
use super::transcript::{Mark, send};
use crate::clients::protocol::client;
use crate::clients::protocol::observe::omitted;

/// The versions that have topic IDs.
const FETCH: Versions = 13..=17;
/// The longest `max_wait_ms` that leaves time for the response within the timeout of a request.
const LONG_WAIT_MS: i32 = 1_500;
const MAX_TOPIC_LENGTH: usize = 249;

/// The names of a lane's resources. By default they are equal, to detect a broker that confuses
/// resource types.
#[derive(Clone, Debug)]
pub(super) struct Names {
    pub(super) lane: String,
    pub(super) topic: String,
    /// The group ID, transactional ID and user name.
    pub(super) id: String,
}

impl Names {
    pub(super) fn of(plan: &LanePlan) -> Self {
        let (lane, base) = (plan.name.clone(), format!("lane-{}", plan.name));
        let step = plan.phases.iter().flatten().find(|step| matches!(step, Step::Name { .. }));
        let Some(Step::Name { topic, ids, longest }) = step else {
            return Self { lane, topic: base.clone(), id: base };
        };
        let width = if *longest { MAX_TOPIC_LENGTH.saturating_sub(topic.len()) } else { 0 };
        Self { lane, topic: format!("{base:x<width$}{topic}"), id: format!("{base}{ids}") }
    }

    pub(super) fn group(&self) -> GroupId {
        GroupId(self.id.clone().into())
    }

    /// A group ID can have only one type of group.
    pub(super) fn share_group(&self) -> GroupId {
        GroupId(format!("share-{}", self.id).into())
    }

    pub(super) fn transactional_id(&self) -> TransactionalId {
        TransactionalId(self.id.clone().into())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Role {
    AnyBroker,
    Leader(i32),
    GroupCoordinator,
    TxnCoordinator,
    /// The group coordinator of the share group.
    ShareGroupCoordinator,
}

impl Role {
    const fn coordinator_topic(self) -> Option<&'static str> {
        match self {
            Self::GroupCoordinator | Self::ShareGroupCoordinator => Some(OFFSETS_TOPIC),
            Self::TxnCoordinator => Some(TRANSACTIONS_TOPIC),
            Self::AnyBroker | Self::Leader(_) => None,
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Route {
    pub(super) broker: i32,
    pub(super) leader_epoch: i32,
    /// For a plain lane, the sum of the leader epochs that decide the role, as its broker knew them.
    epochs: i64,
    /// When a request on this route failed, on the barrier's clock.
    failed_us: Option<u64>,
}

impl Route {
    /// Returns true if this route leads to a broker that has not learned of the tenure of `previous`.
    const fn precedes(&self, previous: &Self) -> bool {
        self.broker != previous.broker && self.epochs < previous.epochs
    }
}

pub(super) struct Routes {
    brokers: Arc<Brokers>,
    names: Names,
    pub(super) topic_id: Uuid,
    /// The index of the broker for [`Role::AnyBroker`].
    entry: usize,
    known: BTreeMap<Role, Route>,
    /// Set when a broker responds, but does not pass the barrier.
    pub(super) has_failed_barrier: bool,
}

impl Routes {
    pub(super) const fn new(brokers: Arc<Brokers>, names: Names, entry: usize) -> Self {
        let known = BTreeMap::new();
        Self { brokers, names, topic_id: Uuid::nil(), entry, known, has_failed_barrier: false }
    }

    pub(super) fn set_topic(&mut self, id: Uuid) {
        self.topic_id = id;
        self.known.retain(|role, _| !matches!(role, Role::Leader(_)));
    }

    /// Makes the next request look `role` up again, through another broker.
    pub(super) fn invalidate(&mut self, role: Role) {
        self.entry += 1;
        if let Some(route) = self.known.get_mut(&role) {
            route.failed_us.get_or_insert(self.brokers.now_us());
        }
    }

    pub(super) async fn connect(
        &mut self,
        role: Role,
    ) -> Result<(Lease<'static>, Route), WireError> {
        let result = match self.known.get(&role).copied() {
            Some(route) if route.failed_us.is_none() => {
                self.brokers.connect(route.broker).await.map(|connection| (connection, route))
            }
            previous => {
                let mark = Mark::now();
                let result = Box::pin(self.look_up(role, previous)).await;
                mark.rewind();
                result
            }
        };
        result.inspect_err(|_| self.invalidate(role))
    }

    async fn look_up(
        &mut self,
        role: Role,
        previous: Option<Route>,
    ) -> Result<(Lease<'static>, Route), WireError> {
        let broker = self.brokers.entry(self.entry);
        let mut route =
            Route { broker, leader_epoch: requests::NO_EPOCH, epochs: 0, failed_us: None };
        let mut connection = self.brokers.connect(broker).await?;
        route.broker = match role {
            Role::AnyBroker => return Ok((connection, route)),
            Role::Leader(partition) => self.leader(&mut connection, partition).await?.0,
            Role::GroupCoordinator | Role::TxnCoordinator | Role::ShareGroupCoordinator => {
                let is_share = role == Role::ShareGroupCoordinator;
                let key = if is_share { self.names.share_group() } else { self.names.group() };
                let request = requests::find_coordinator(&key)
                    .with_key_type((role == Role::TxnCoordinator).into());
                let response = send(&mut connection, versions::FIND_COORDINATOR, &request).await?;
                check_code("FindCoordinator", response.error_code)?;
                response.node_id.0
            }
        };
        drop(connection);
        let mut connection = self.brokers.connect(route.broker).await?;
        if let Some(time_us) =
            previous.filter(|it| it.broker != route.broker).and_then(|it| it.failed_us)
        {
            self.catch_up(&mut connection, time_us).await?;
        }
        if let Role::Leader(partition) = role {
            let (leader, leader_epoch) = self.leader(&mut connection, partition).await?;
            if leader != route.broker {
                return Err(WireError::rejected(&self.names.topic, &"the leader has changed"));
            }
            let position = Target { topic: &self.names.topic, partition, leader_epoch }.at(0);
            let code = self.fetch(&mut connection, position, false, 1).await?.error_code;
            if code != ResponseError::OffsetOutOfRange.code() {
                check_code("Fetch", code)?;
            }
            route.leader_epoch = leader_epoch;
        }
        if self.brokers.support.is_plain && self.brokers.ids().len() > 1 {
            route.epochs = known_epochs(&mut connection, role, route.leader_epoch).await?;
            if previous.is_some_and(|it| route.precedes(&it)) {
                return Err(WireError::rejected(&self.names.topic, &"the broker has been deposed"));
            }
        }
        self.known.insert(role, route);
        Ok((connection, route))
    }

    async fn catch_up(
        &mut self,
        connection: &mut Connection,
        required_us: u64,
    ) -> Result<(), WireError> {
        let result = self.brokers.catch_up(connection, required_us).await;
        self.has_failed_barrier |= matches!(result, Err(WireError::Refused { .. }));
        result
    }

    /// Returns the leader and leader epoch in the connected broker's metadata.
    async fn leader(
        &self,
        connection: &mut Connection,
        partition: i32,
    ) -> Result<(i32, i32), WireError> {
        let topic = self.metadata(connection).await?;
        let found = topic.partitions.iter().find(|it| it.partition_index == partition);
        let found = found.filter(|it| topic.topic_id == self.topic_id && it.leader_id.0 >= 0);
        found.map(|it| (it.leader_id.0, it.leader_epoch)).ok_or_else(|| {
            WireError::rejected(&format!("partition {partition}"), &"no leader is known")
        })
    }

    async fn metadata(
        &self,
        connection: &mut Connection,
    ) -> Result<MetadataResponseTopic, WireError> {
        let topic = self.brokers.describe(connection, &[&self.names.topic]).await?.pop();
        let topic = topic.ok_or_else(|| omitted("Metadata"))?;
        check_code("Metadata", topic.error_code).map(|()| topic)
    }

    /// Returns the topic's metadata as of `required_us` or later, from each broker in turn.
    pub(super) async fn describe(
        &mut self,
        required_us: u64,
    ) -> Result<MetadataResponseTopic, WireError> {
        let (mut connection, _) = self.connect(Role::AnyBroker).await?;
        self.entry += 1;
        if required_us > 0 {
            self.catch_up(&mut connection, required_us).await?;
        }
        self.metadata(&mut connection).await
    }

    /// Fetches by topic ID, unless the lane is plain. The caller checks the partition's error code.
    pub(super) async fn fetch(
        &self,
        connection: &mut Connection,
        position: FetchPosition<'_>,
        committed: bool,
        max_bytes: i32,
    ) -> Result<PartitionData, WireError> {
        let mut request =
            requests::fetch(&[position], max_bytes).with_isolation_level(committed.into());
        for topic in &mut request.topics {
            topic.topic_id = self.topic_id;
        }
        let versions = if self.brokers.support.is_plain { versions::FETCH } else { FETCH };
        loop {
            let mark = Mark::now();
            let mut response = send(connection, versions.clone(), &request).await?;
            check_code("Fetch", response.error_code)?;
            let data = response.responses.pop().and_then(|mut it| it.partitions.pop());
            // A discovered broker may need a longer wait than its trial has found.
            let has_short_wait =
                self.brokers.support.is_tried && request.max_wait_ms < LONG_WAIT_MS;
            if !has_short_wait || !lacks_records(data.as_ref(), position.offset, committed) {
                return data.ok_or_else(|| omitted("Fetch"));
            }
            (request.max_wait_ms, request.min_bytes) = (LONG_WAIT_MS, 1);
            mark.rewind();
        }
    }
}

/// Returns [`Route::epochs`]. That is 0 for a broker without leader epochs, or without topics for its coordinators.
async fn known_epochs(
    connection: &mut Connection,
    role: Role,
    leader_epoch: i32,
) -> Result<i64, WireError> {
    let Some(name) = role.coordinator_topic() else { return Ok(leader_epoch.max(0).into()) };
    // A lane's own `send` would report that the topic is internal, which no lane's may be.
    let request = requests::metadata(&[name]);
    let topics = client::send(connection, versions::METADATA, &request).await?.topics;
    let partitions = topics.iter().flat_map(|it| &it.partitions);
    Ok(partitions.map(|it| i64::from(it.leader_epoch.max(0))).sum())
}

/// Returns true if a response for `offset` has neither an error nor the records that it must have.
fn lacks_records(data: Option<&PartitionData>, offset: i64, committed: bool) -> bool {
    data.is_none_or(|it| {
        let end = if committed { it.last_stable_offset } else { it.high_watermark };
        it.error_code == 0 && offset < end && it.records.as_ref().is_none_or(Bytes::is_empty)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_empty_response_below_the_visible_end_lacks_records() {
        let empty = PartitionData::default().with_high_watermark(5).with_last_stable_offset(3);
        let full = empty.clone().with_records(Some(Bytes::from_static(b"batch")));
        let failed = empty.clone().with_error_code(1);
        for (data, offset, committed, expected) in [
            (None, 5, false, true),
            (Some(&empty), 4, false, true),
            (Some(&empty), 5, false, false),
            (Some(&empty), 2, true, true),
            (Some(&empty), 3, true, false),
            (Some(&full), 0, false, false),
            (Some(&failed), 0, false, false),
        ] {
            assert_eq!(lacks_records(data, offset, committed), expected, "{offset}: {data:?}");
        }
    }

    #[test]
    fn only_another_broker_with_older_epochs_is_deposed() {
        let route = |broker, epochs| Route { broker, leader_epoch: 0, epochs, failed_us: None };
        for (broker, epochs, expected) in
            [(1, 4, true), (1, 5, false), (1, 6, false), (2, 4, false)]
        {
            assert_eq!(
                route(broker, epochs).precedes(&route(2, 5)),
                expected,
                "{broker}, {epochs}"
            );
        }
    }
}
