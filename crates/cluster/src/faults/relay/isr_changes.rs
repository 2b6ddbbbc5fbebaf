//! Records the `AlterPartition` requests and responses that pass through the proxies. This is the
//! only way to observe which requests a controller accepted.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::{Buf, Bytes};
use history::{IsrChangeValue, SERVED};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{
    AlterPartitionRequest, AlterPartitionResponse, ApiKey, BrokerHeartbeatRequest,
    BrokerHeartbeatResponse, BrokerRegistrationResponse, FetchRequest, RequestHeader,
    ResponseHeader,
};
use kafka_protocol::protocol::{Decodable, HeaderVersion};
use tokio::sync::mpsc::UnboundedSender;
use tracing::debug;
use wire::error_name;

use crate::nodes::node::NodeName;

/// An observer of broker epochs, controlled shutdowns and ISR changes.
#[derive(Debug, Default)]
pub(super) struct IsrChanges {
    /// Each broker's latest epoch, from a registration response or its own requests. The latter are
    /// needed because requests to a controller on the same node bypass the proxy.
    registered: Mutex<BTreeMap<i32, i64>>,
    /// Brokers whose controlled shutdown request a controller has acknowledged, and that have not
    /// re-registered.
    shutting_down: Mutex<BTreeSet<i32>>,
    /// The subscriber to ISR changes.
    subscriber: Mutex<Option<UnboundedSender<IsrChangeValue>>>,
}

/// An in-flight request whose response must be inspected.
#[derive(Debug)]
pub(super) enum TrackedRequest {
    Registration { broker: i32, version: i16 },
    Heartbeat { broker: i32, version: i16, wants_shutdown: bool },
    Isr { version: i16, proposals: Vec<IsrChangeValue> },
}

impl IsrChanges {
    /// Replaces the subscriber.
    pub(super) fn subscribe(&self, subscriber: UnboundedSender<IsrChangeValue>) {
        *self.subscriber.lock().unwrap_or_else(PoisonError::into_inner) = Some(subscriber);
    }

    fn subscriber(&self) -> Option<UnboundedSender<IsrChangeValue>> {
        self.subscriber.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Inspects a request that is being forwarded from `by` to `controller`.
    pub(super) fn on_request(
        &self,
        api: i16,
        frame: &Bytes,
        by: NodeName,
        controller: NodeName,
    ) -> Option<TrackedRequest> {
        let version = frame.get(2..4).map(|mut version| version.get_i16())?;
        if api == ApiKey::BrokerRegistration as i16 {
            return Some(TrackedRequest::Registration {
                broker: i32::try_from(by.id()).ok()?,
                version,
            });
        }
        if api == ApiKey::BrokerHeartbeat as i16 {
            return read_heartbeat(frame.clone(), version);
        }
        if api != ApiKey::AlterPartition as i16 || self.subscriber().is_none() {
            return None;
        }
        match self.read_request(frame.clone(), version, by, controller) {
            Ok(proposals) => Some(TrackedRequest::Isr { version, proposals }),
            Err(error) => {
                debug!("failed to decode an AlterPartition request: {error:#}");
                None
            }
        }
    }

    /// Reads the broker epoch from a connection's first Fetch. That suffices, because a restarted
    /// follower opens new connections.
    pub(super) fn on_first_fetch(&self, mut frame: Bytes) {
        let Some(version) = frame.get(2..4).map(|mut version| version.get_i16()) else { return };
        let head = RequestHeader::decode(&mut frame, FetchRequest::header_version(version));
        if let Ok(request) = head.and_then(|_| FetchRequest::decode(&mut frame, version)) {
            let replica = request.replica_state;
            self.record_broker_epoch(replica.replica_id.0, replica.replica_epoch);
        }
    }

    fn record_broker_epoch(&self, broker: i32, epoch: i64) {
        let mut registered = self.registered();
        let is_new = registered.get(&broker).is_none_or(|known| epoch > *known);
        if broker >= 0 && epoch >= 0 && is_new {
            registered.insert(broker, epoch);
            self.shutting_down().remove(&broker);
        }
    }

    /// Inspects the response to a tracked request.
    pub(super) fn on_response(&self, tracked: TrackedRequest, frame: &Bytes) {
        let read = match tracked {
            TrackedRequest::Registration { broker, version } => {
                self.read_registration(frame.clone(), broker, version)
            }
            TrackedRequest::Heartbeat { broker, version, wants_shutdown } => {
                self.read_heartbeat_response(frame.clone(), broker, version, wants_shutdown)
            }
            TrackedRequest::Isr { version, proposals } => {
                self.read_response(frame.clone(), version, proposals)
            }
        };
        if let Err(error) = read {
            debug!("failed to decode a controller response: {error:#}");
        }
    }

    fn registered(&self) -> MutexGuard<'_, BTreeMap<i32, i64>> {
        self.registered.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn shutting_down(&self) -> MutexGuard<'_, BTreeSet<i32>> {
        self.shutting_down.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn read_registration(&self, mut frame: Bytes, broker: i32, version: i16) -> anyhow::Result<()> {
        ResponseHeader::decode(&mut frame, BrokerRegistrationResponse::header_version(version))?;
        let response = BrokerRegistrationResponse::decode(&mut frame, version)?;
        if response.error_code == 0 {
            self.registered().insert(broker, response.broker_epoch);
            self.shutting_down().remove(&broker);
        }
        Ok(())
    }

    fn read_heartbeat_response(
        &self,
        mut frame: Bytes,
        broker: i32,
        version: i16,
        wants_shutdown: bool,
    ) -> anyhow::Result<()> {
        ResponseHeader::decode(&mut frame, BrokerHeartbeatResponse::header_version(version))?;
        let response = BrokerHeartbeatResponse::decode(&mut frame, version)?;
        match (response.error_code, wants_shutdown && !response.is_fenced) {
            (0, true) => drop(self.shutting_down().insert(broker)),
            (0, false) => drop(self.shutting_down().remove(&broker)),
            _ => {}
        }
        Ok(())
    }

    fn read_request(
        &self,
        mut frame: Bytes,
        version: i16,
        by: NodeName,
        controller: NodeName,
    ) -> anyhow::Result<Vec<IsrChangeValue>> {
        RequestHeader::decode(&mut frame, AlterPartitionRequest::header_version(version))?;
        let request = AlterPartitionRequest::decode(&mut frame, version)?;
        self.record_broker_epoch(request.broker_id.0, request.broker_epoch);
        let (registered, shutting_down) = (self.registered(), self.shutting_down());
        let mut proposals = Vec::new();
        for topic in &request.topics {
            for partition in &topic.partitions {
                // Version 3 includes broker epochs. Earlier versions have only ids.
                let mut isr: Vec<(i32, i64)> = partition
                    .new_isr_with_epochs
                    .iter()
                    .map(|member| (member.broker_id.0, member.broker_epoch))
                    .collect();
                isr.extend(partition.new_isr.iter().map(|id| (id.0, -1)));
                let known = isr.iter().filter_map(|(id, _)| registered.get_key_value(id));
                let leaving = isr.iter().filter(|(id, _)| shutting_down.contains(id));
                proposals.push(IsrChangeValue {
                    by: by.to_string(),
                    controller: controller.to_string(),
                    topic_id: topic.topic_id.to_string(),
                    partition: partition.partition_index,
                    registered: known.map(|(id, epoch)| (*id, *epoch)).collect(),
                    shutting_down: leaving.map(|(id, _)| *id).collect(),
                    isr,
                    builds_on: partition.partition_epoch,
                    answer: String::new(),
                    partition_epoch: -1,
                });
            }
        }
        Ok(proposals)
    }

    fn read_response(
        &self,
        mut frame: Bytes,
        version: i16,
        proposals: Vec<IsrChangeValue>,
    ) -> anyhow::Result<()> {
        ResponseHeader::decode(&mut frame, AlterPartitionResponse::header_version(version))?;
        let response = AlterPartitionResponse::decode(&mut frame, version)?;
        let Some(subscriber) = self.subscriber() else { return Ok(()) };
        let name = |code: i16| match ResponseError::try_from_code(code) {
            None => SERVED.to_owned(),
            Some(error) => error_name(error),
        };
        for mut change in proposals {
            let mut partitions = response
                .topics
                .iter()
                .filter(|topic| topic.topic_id.to_string() == change.topic_id)
                .flat_map(|topic| &topic.partitions);
            let partition = partitions.find(|item| item.partition_index == change.partition);
            if response.error_code != 0 {
                change.answer = name(response.error_code);
            } else if let Some(partition) = partition {
                change.answer = name(partition.error_code);
                change.partition_epoch = partition.partition_epoch;
            } else {
                continue;
            }
            // Ignore a send error: the receiver is dropped when the run ends.
            let _ = subscriber.send(change);
        }
        Ok(())
    }
}

fn read_heartbeat(mut frame: Bytes, version: i16) -> Option<TrackedRequest> {
    RequestHeader::decode(&mut frame, BrokerHeartbeatRequest::header_version(version)).ok()?;
    let beat = BrokerHeartbeatRequest::decode(&mut frame, version).ok()?;
    let (broker, wants_shutdown) = (beat.broker_id.0, beat.want_shut_down);
    Some(TrackedRequest::Heartbeat { broker, version, wants_shutdown })
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use kafka_protocol::messages::alter_partition_request::{
        BrokerState, PartitionData, TopicData,
    };
    use kafka_protocol::messages::fetch_request::ReplicaState;
    use kafka_protocol::messages::{BrokerId, alter_partition_response as alter_response};
    use kafka_protocol::protocol::{Encodable, Request};
    use tokio::sync::mpsc;

    use super::*;

    const LEADER: NodeName = NodeName::new(1);
    const CONTROLLER: NodeName = NodeName::new(3);

    fn frame<R: Request>(request: &R, version: i16) -> Bytes {
        let mut bytes = BytesMut::new();
        RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version)
            .encode(&mut bytes, R::header_version(version))
            .unwrap();
        request.encode(&mut bytes, version).unwrap();
        bytes.freeze()
    }

    fn request() -> Bytes {
        let member = |id, epoch| {
            BrokerState::default().with_broker_id(BrokerId(id)).with_broker_epoch(epoch)
        };
        let partition = PartitionData::default()
            .with_partition_index(4)
            .with_partition_epoch(7)
            .with_new_isr_with_epochs(vec![member(1, 10), member(2, 11)]);
        let topic = TopicData::default().with_partitions(vec![partition]);
        frame(&AlterPartitionRequest::default().with_topics(vec![topic]), 3)
    }

    fn response<A: Encodable + HeaderVersion>(response: &A, version: i16) -> Bytes {
        let mut bytes = BytesMut::new();
        ResponseHeader::default().encode(&mut bytes, A::header_version(version)).unwrap();
        response.encode(&mut bytes, version).unwrap();
        bytes.freeze()
    }

    /// Encodes a Fetch from broker 2 with this broker epoch.
    fn fetch(epoch: i64) -> Bytes {
        let replica =
            ReplicaState::default().with_replica_id(BrokerId(2)).with_replica_epoch(epoch);
        frame(&FetchRequest::default().with_replica_state(replica), 17)
    }

    #[test]
    fn isr_change_includes_response_and_registered_broker_epochs() {
        let changes = IsrChanges::default();
        let api = ApiKey::AlterPartition as i16;
        assert!(changes.on_request(api, &request(), LEADER, CONTROLLER).is_none(), "no subscriber");
        let (subscriber, mut receiver) = mpsc::unbounded_channel();
        changes.subscribe(subscriber);

        let registration = TrackedRequest::Registration { broker: 2, version: 4 };
        let registered = BrokerRegistrationResponse::default().with_broker_epoch(30);
        changes.on_response(registration, &response(&registered, 4));
        let tracked = changes.on_request(api, &request(), LEADER, CONTROLLER).unwrap();
        let partition = alter_response::PartitionData::default()
            .with_partition_index(4)
            .with_partition_epoch(8);
        let topic = alter_response::TopicData::default().with_partitions(vec![partition]);
        let accepted = AlterPartitionResponse::default().with_topics(vec![topic]);
        changes.on_response(tracked, &response(&accepted, 3));
        let change = receiver.try_recv().unwrap();
        assert_eq!((change.by.as_str(), change.controller.as_str()), ("n1", "n3"));
        assert_eq!((change.partition, change.builds_on, change.partition_epoch), (4, 7, 8));
        assert_eq!(change.isr, [(1, 10), (2, 11)]);
        assert_eq!(change.registered, BTreeMap::from([(2, 30)]));
        assert_eq!(change.answer, SERVED);

        let tracked = changes.on_request(api, &request(), LEADER, CONTROLLER).unwrap();
        let rejected = AlterPartitionResponse::default().with_error_code(77);
        changes.on_response(tracked, &response(&rejected, 3));
        assert_eq!(receiver.try_recv().unwrap().answer, "STALE_BROKER_EPOCH");
    }

    #[test]
    fn broker_epoch_is_learned_from_follower_fetch() {
        let changes = IsrChanges::default();
        let (subscriber, mut receiver) = mpsc::unbounded_channel();
        changes.subscribe(subscriber);
        changes.on_first_fetch(fetch(40));
        changes.on_first_fetch(fetch(-1));
        let tracked = changes
            .on_request(ApiKey::AlterPartition as i16, &request(), LEADER, CONTROLLER)
            .unwrap();
        let rejected = AlterPartitionResponse::default().with_error_code(77);
        changes.on_response(tracked, &response(&rejected, 3));
        assert_eq!(receiver.try_recv().unwrap().registered, BTreeMap::from([(2, 40)]));
    }

    #[test]
    fn isr_change_lists_brokers_in_controlled_shutdown() {
        let changes = IsrChanges::default();
        let (subscriber, mut receiver) = mpsc::unbounded_channel();
        changes.subscribe(subscriber);
        let beat = |wants_shutdown| {
            let tracked = TrackedRequest::Heartbeat { broker: 2, version: 1, wants_shutdown };
            changes.on_response(
                tracked,
                &response(&BrokerHeartbeatResponse::default().with_is_fenced(false), 1),
            );
        };
        let mut leaving = || {
            let tracked = changes
                .on_request(ApiKey::AlterPartition as i16, &request(), LEADER, CONTROLLER)
                .unwrap();
            let rejected = AlterPartitionResponse::default().with_error_code(77);
            changes.on_response(tracked, &response(&rejected, 3));
            receiver.try_recv().unwrap().shutting_down
        };
        beat(false);
        assert!(leaving().is_empty());
        beat(true);
        assert_eq!(leaving(), [2]);
        let registration = TrackedRequest::Registration { broker: 2, version: 4 };
        changes.on_response(registration, &response(&BrokerRegistrationResponse::default(), 4));
        assert!(leaving().is_empty(), "the broker has re-registered");
        beat(true);
        changes.on_first_fetch(fetch(40));
        assert!(leaving().is_empty(), "a Fetch with a new broker epoch also shows a restart");
    }

    #[test]
    fn malformed_messages_are_ignored() {
        let changes = IsrChanges::default();
        let (subscriber, mut receiver) = mpsc::unbounded_channel();
        changes.subscribe(subscriber);
        let truncated = request().slice(..30);
        assert!(
            changes
                .on_request(ApiKey::AlterPartition as i16, &truncated, LEADER, CONTROLLER)
                .is_none()
        );
        let tracked = changes
            .on_request(ApiKey::AlterPartition as i16, &request(), LEADER, CONTROLLER)
            .unwrap();
        changes.on_response(tracked, &Bytes::from_static(b"\0\0"));
        assert!(receiver.try_recv().is_err());
    }
}
