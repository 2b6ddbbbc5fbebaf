//! Follows one broker's view of the partitions that it leads, and tests that it stops leading.
//!
//! Once the broker's metadata names another leader, it gets a `ListOffsets` request that only a
//! leader may serve. It may still be applying the election, so if it serves the request twice, the
//! probe writes a metadata record (the barrier), waits until the broker returns it, and asks again.
//!
//! The barrier is the quota of a client id that nobody uses, so no other check or client sees it.
//! Only a `KRaft` broker applies it in order with elections. With any other, the test ends there.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use history::Key;
use history::{AssignmentValue, DeposedLeaderValue, ObserverEvent};
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::describe_client_quotas_request::ComponentData;
use kafka_protocol::messages::{
    AlterClientQuotasRequest, ApiKey, ApiVersionsRequest, DescribeClientQuotasRequest,
};
use kafka_protocol::protocol::StrBytes;
use tokio::time::sleep;
use wire::requests::NO_EPOCH;
use wire::{Connection, Pool, WireError, versions};

use super::client::{observer_address, request_timeout};
use super::offsets::{self, LogOffset};
use super::view::{BrokerMetadata, PartitionView, metadata_request, read_metadata};
use crate::nodes::node::{NodeName, NodeSpec};

const BARRIER_POLL_INTERVAL: Duration = Duration::from_millis(20);
const QUOTA_ENTITY: StrBytes = StrBytes::from_static_str("client-id");
const QUOTA_NAME: StrBytes = StrBytes::from_static_str("producer_byte_rate");

/// The state of the probe of one broker.
#[derive(Debug, Default)]
pub struct LeadershipProbe {
    /// The last recorded state of each partition that the broker leads, or has not yet resigned.
    led: BTreeMap<Key, AssignmentValue>,
    /// True if the broker served a request for its successor in the previous sample.
    is_suspect: bool,
}

impl LeadershipProbe {
    /// Samples `node` once, and passes each change to `record`.
    ///
    /// # Errors
    /// Fails on a malformed response or after `timeout`.
    pub async fn sample(
        &mut self,
        node: &NodeSpec,
        keys: &[Key],
        timeout: Duration,
        record: &(dyn Fn(ObserverEvent) + Sync),
    ) -> Result<(), WireError> {
        let address = observer_address(node);
        let exchange = async {
            self.poll(&mut *Pool::shared().lease(&address).await?, node.name, keys, record).await
        };
        request_timeout(timeout).run(&address, exchange).await
    }

    async fn poll(
        &mut self,
        connection: &mut Connection,
        node: NodeName,
        keys: &[Key],
        record: &(dyn Fn(ObserverEvent) + Sync),
    ) -> Result<(), WireError> {
        let before = metadata(connection, keys).await?;
        let mut deposed: BTreeMap<&Key, (NodeName, i32)> = BTreeMap::new();
        for (key, view) in &before.keys {
            let Some(leader) = view.leader else { continue };
            if leader == node {
                let value = assignment(key, view, node, &before);
                if self.led.insert(key.clone(), value.clone()).as_ref() != Some(&value) {
                    record(ObserverEvent::Assignment(value));
                }
            } else if self.led.contains_key(key) {
                deposed.insert(key, (leader, view.leader_epoch));
            }
        }
        let is_repeated = std::mem::take(&mut self.is_suspect);
        if deposed.is_empty() {
            return Ok(());
        }
        let after_barrier = is_repeated && pass_barrier(connection, node).await?;
        let unfenced = deposed.keys().map(|key| (*key, NO_EPOCH));
        let request = offsets::request(unfenced, LogOffset::HighWatermark);
        let responses = offsets::read(&connection.send(versions::LIST_OFFSETS, &request).await?);
        let after = metadata(connection, keys).await?;
        for (key, (successor, leader_epoch)) in deposed {
            // The node may have been elected again in the meantime.
            let now = after.keys.get(key).map(|view| (view.leader, view.leader_epoch));
            let response =
                responses.get(key).filter(|_| now == Some((Some(successor), leader_epoch)));
            let Some(accepted) = response.map(Result::is_ok) else { continue };
            if accepted && !is_repeated {
                self.is_suspect = true;
                continue;
            }
            self.led.remove(key);
            record(ObserverEvent::DeposedLeader(DeposedLeaderValue {
                node: node.to_string(),
                partition: key.to_string(),
                successor: successor.to_string(),
                leader_epoch,
                after_barrier,
                accepted,
            }));
        }
        Ok(())
    }
}

async fn metadata(connection: &mut Connection, keys: &[Key]) -> Result<BrokerMetadata, WireError> {
    Ok(read_metadata(&connection.send(versions::METADATA, &metadata_request(keys)).await?))
}

fn assignment(
    key: &Key,
    view: &PartitionView,
    leader: NodeName,
    metadata: &BrokerMetadata,
) -> AssignmentValue {
    let fenced = view.replicas.iter().filter(|node| !metadata.brokers.contains(node));
    AssignmentValue {
        partition: key.to_string(),
        leader: leader.to_string(),
        leader_epoch: view.leader_epoch,
        replicas: view.replicas.iter().map(ToString::to_string).collect(),
        isr: view.isr.iter().map(ToString::to_string).collect(),
        fenced: fenced.map(ToString::to_string).collect(),
    }
}

/// Writes a metadata record and waits until the broker returns it. Returns false if the broker
/// offers no such proof.
async fn pass_barrier(connection: &mut Connection, node: NodeName) -> Result<bool, WireError> {
    let served = connection.send(0..=2, &ApiVersionsRequest::default()).await?.api_keys;
    let needed = [ApiKey::DescribeQuorum, ApiKey::AlterClientQuotas, ApiKey::DescribeClientQuotas];
    if !needed.iter().all(|api| served.iter().any(|it| it.api_key == *api as i16)) {
        return Ok(false);
    }
    let client_id = Some(StrBytes::from(format!("highwater-barrier-{node}")));
    // The time differs from the value of any earlier barrier.
    let token = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as f64;
    let entity =
        EntityData::default().with_entity_type(QUOTA_ENTITY).with_entity_name(client_id.clone());
    let change = OpData::default().with_key(QUOTA_NAME).with_value(token);
    let entry = EntryData::default().with_entity(vec![entity]).with_ops(vec![change]);
    let write = AlterClientQuotasRequest::default().with_entries(vec![entry]);
    if connection.send_generic(0..=1, &write).await?.entries.iter().any(|it| it.error_code != 0) {
        return Ok(false);
    }
    let filter = ComponentData::default().with_entity_type(QUOTA_ENTITY).with_match(client_id);
    let read = DescribeClientQuotasRequest::default().with_components(vec![filter]);
    loop {
        let entries = connection.send_generic(0..=1, &read).await?.entries.unwrap_or_default();
        if entries.iter().flat_map(|it| &it.values).any(|it| it.value.to_bits() == token.to_bits())
        {
            return Ok(true);
        }
        sleep(BARRIER_POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicI32, Ordering::Relaxed};
    use std::sync::{Arc, Mutex};

    use kafka_protocol::messages::describe_client_quotas_response::{self as quotas, ValueData};
    use kafka_protocol::messages::list_offsets_response::{
        ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
    };
    use kafka_protocol::messages::metadata_response::{
        MetadataResponsePartition, MetadataResponseTopic,
    };
    use kafka_protocol::messages::{
        AlterClientQuotasResponse, DescribeClientQuotasResponse, ListOffsetsResponse,
        MetadataResponse,
    };
    use wire::mock::MockBroker;
    use wire::requests::topic_name;

    use super::*;

    /// Probes n1 before and after it loses `t-0` to n2. It serves the first `served` requests for
    /// the leader. Returns `after_barrier` and `accepted` of each event.
    async fn depose(served: i32) -> Vec<(bool, bool)> {
        let (leader, served) = (Arc::new(AtomicI32::new(1)), AtomicI32::new(served));
        let (elected, quota) = (Arc::clone(&leader), Mutex::new(0.0));
        let broker = MockBroker::start(move |request| match request.api {
            ApiKey::Metadata => {
                let partition = MetadataResponsePartition::default()
                    .with_leader_id(elected.load(Relaxed).into());
                let topic = MetadataResponseTopic::default()
                    .with_name(Some(topic_name("t")))
                    .with_partitions(vec![partition]);
                request.reply(&MetadataResponse::default().with_topics(vec![topic]))
            }
            ApiKey::ListOffsets => {
                let code = if served.fetch_sub(1, Relaxed) > 0 { 0 } else { 6 };
                let partition = ListOffsetsPartitionResponse::default().with_error_code(code);
                let topic = ListOffsetsTopicResponse::default()
                    .with_name(topic_name("t"))
                    .with_partitions(vec![partition]);
                request.reply(&ListOffsetsResponse::default().with_topics(vec![topic]))
            }
            ApiKey::AlterClientQuotas => {
                let write = request.decode::<AlterClientQuotasRequest>()?;
                *quota.lock().unwrap() = write.entries[0].ops[0].value;
                request.reply(&AlterClientQuotasResponse::default())
            }
            _ => {
                let value = ValueData::default().with_value(*quota.lock().unwrap());
                let entries = vec![quotas::EntryData::default().with_values(vec![value])];
                request.reply(&DescribeClientQuotasResponse::default().with_entries(Some(entries)))
            }
        });
        let broker = broker.await.unwrap();
        let mut connection = Connection::open(broker.address()).await.unwrap();
        let (mut probe, events) = (LeadershipProbe::default(), Mutex::new(Vec::new()));
        let (keys, record) = ([Key::from("t-0")], |event| events.lock().unwrap().push(event));
        for id in [1, 1, 2, 2, 2] {
            leader.store(id, Relaxed);
            probe.poll(&mut connection, NodeName::new(1), &keys, &record).await.unwrap();
        }
        let events = events.into_inner().unwrap();
        assert!(matches!(events[..], [ObserverEvent::Assignment(_), _]), "{events:?}");
        let results = events.into_iter().filter_map(|event| match event {
            ObserverEvent::DeposedLeader(value) => Some((value.after_barrier, value.accepted)),
            _ => None,
        });
        results.collect()
    }

    #[tokio::test]
    async fn deposed_leader_that_accepts_is_asked_again_after_a_barrier() {
        assert_eq!(depose(0).await, [(false, false)]);
        assert_eq!(depose(1).await, [(true, false)]);
        assert_eq!(depose(2).await, [(true, true)]);
    }
}
