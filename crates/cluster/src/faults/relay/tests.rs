use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    AlterPartitionRequest, AlterPartitionResponse, ApiKey, EndTxnRequest, OffsetCommitRequest,
    OffsetCommitResponse, ProduceRequest, ProduceResponse, RequestHeader, ResponseHeader,
    TopicName, TransactionalId, alter_partition_request,
};
use kafka_protocol::protocol::{Decodable as _, Encodable as _, Request, StrBytes};
use tokio::io::{AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use wire::frame;

use super::api::Api;
use super::connection::Connection;
use super::isr_changes::IsrChanges;
use super::produce_errors::ProduceErrors;
use super::request::RawRequest;
use super::rule_set::Released;
use super::{ClientAction, ClientRule, ClientRules, ProxyRule, Side, Stopped, error_response};
use crate::faults::network::Endpoint;
use crate::nodes::node::{BROKER_PORT, CLIENT_PORT, CONTROLLER_PORT, NodeName};

const OTHER_NODE: NodeName = NodeName::new(2);
const BROKER: NodeName = NodeName::new(1);

struct Peer(BufReader<TcpStream>);

impl Peer {
    async fn send(&mut self, payload: &[u8]) {
        self.0.write_all(&frame::encode(payload).unwrap()).await.unwrap();
    }

    async fn receive(&mut self) -> Option<Bytes> {
        let read = frame::read(&mut self.0, u32::MAX);
        tokio::time::timeout(Duration::from_secs(60), read).await.unwrap().unwrap()
    }
}

/// Proxies the next connection to the returned address. Also returns the broker's side of it.
async fn proxy(rules: &Arc<ClientRules>, peer: Endpoint, port: u16) -> (String, Peer) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let server = TcpStream::connect(address).await.unwrap();
    let broker = Peer(BufReader::new(listener.accept().await.unwrap().0));
    let rules = Arc::clone(rules);
    tokio::spawn(async move {
        let client = listener.accept().await.unwrap().0;
        let (isr_changes, produce_errors) = (&IsrChanges::default(), &ProduceErrors::default());
        Connection {
            rules: &rules,
            isr_changes,
            produce_errors,
            peer,
            node: BROKER,
            port,
            instance: None,
        }
        .run(client, server)
        .await
    });
    (address.to_string(), broker)
}

async fn connect(rules: &Arc<ClientRules>) -> (Peer, Peer) {
    connect_from(rules, Endpoint::Clients, CLIENT_PORT).await
}

async fn connect_from(rules: &Arc<ClientRules>, peer: Endpoint, port: u16) -> (Peer, Peer) {
    let (address, broker) = proxy(rules, peer, port).await;
    (Peer(BufReader::new(TcpStream::connect(address).await.unwrap())), broker)
}

/// Returns one rule, with ID 1, that intercepts one message after `skip`.
fn rules(action: ClientAction, side: Side, api: &str, skip: u64) -> Arc<ClientRules> {
    let (api, brokers, limit) = (api.parse().unwrap(), [BROKER].into(), NonZeroU64::new(1));
    let rules = ClientRules::default();
    rules.insert(1, ClientRule { action, side, api, brokers, skip, limit }.into());
    Arc::new(rules)
}

fn encode<R: Request>(request: &R, version: i16) -> Bytes {
    let mut bytes = BytesMut::new();
    let header = RequestHeader::default().with_request_api_key(R::KEY).with_correlation_id(9);
    header
        .with_request_api_version(version)
        .encode(&mut bytes, R::header_version(version))
        .unwrap();
    request.encode(&mut bytes, version).unwrap();
    bytes.freeze()
}

fn produce(acks: i16) -> Bytes {
    let partitions = vec![PartitionProduceData::default().with_index(4)];
    let topics = vec![TopicProduceData::default().with_partition_data(partitions)];
    encode(&ProduceRequest::default().with_acks(acks).with_topic_data(topics), 9)
}

fn timed_out() -> ClientAction {
    ClientAction::Reject("REQUEST_TIMED_OUT".parse().unwrap())
}

fn assert_timed_out(mut response: Bytes) {
    assert_eq!(ResponseHeader::decode(&mut response, 1).unwrap().correlation_id, 9);
    let response = ProduceResponse::decode(&mut response, 9).unwrap();
    let partition = &response.responses[0].partition_responses[0];
    assert_eq!((partition.index, partition.error_code), (4, 7));
}

#[tokio::test]
async fn detached_request_is_delivered_after_its_retry() {
    let rules = rules(ClientAction::Detach, Side::Requests, "EndTxn", 0);
    let request = encode(&EndTxnRequest::default(), 3);
    let (mut client, mut first) = connect(&rules).await;
    client.send(&request).await;
    assert_eq!(client.receive().await, None);
    drop(client);

    let (mut client, mut second) = connect(&rules).await;
    client.send(&request).await;
    assert_eq!(second.receive().await.unwrap(), request);
    assert!(first.0.get_ref().try_read(&mut [0]).is_err(), "the original is still held");

    let (released, ()) = tokio::join!(rules.release(1), async {
        assert_eq!(first.receive().await.unwrap(), request);
        first.send(b"late").await;
    });
    assert_eq!(released, Released { intercepted: 1, pending: 0 });
    assert_eq!(first.receive().await, None);
}

#[tokio::test]
async fn delayed_request_is_delivered_after_client_disconnects() {
    let rules = rules(ClientAction::Delay(Duration::from_millis(20)), Side::Requests, "any", 0);
    let (mut client, mut broker) = connect(&rules).await;
    client.send(&produce(1)).await;
    drop(client);
    assert_eq!(broker.receive().await, Some(produce(1)));
    assert_eq!(rules.intercepted(1), Some(1));
}

#[tokio::test]
async fn rejection_follows_earlier_responses_and_skips_acks_zero() {
    let (mut client, mut broker) = connect(&rules(timed_out(), Side::Requests, "Produce", 2)).await;
    for acks in [0, 1, -1, 0] {
        client.send(&produce(acks)).await;
    }
    for acks in [0, 1, 0] {
        assert_eq!(broker.receive().await, Some(produce(acks)));
    }
    broker.send(b"earlier").await;
    assert_eq!(client.receive().await.unwrap(), "earlier");
    assert_timed_out(client.receive().await.unwrap());
}

#[tokio::test]
async fn response_is_replaced_or_dropped_after_broker_handled_request() {
    for action in [timed_out(), ClientAction::Drop] {
        let (mut client, mut broker) = connect(&rules(action, Side::Answers, "Produce", 0)).await;
        client.send(&produce(1)).await;
        assert_eq!(broker.receive().await, Some(produce(1)));
        broker.send(b"written").await;
        match client.receive().await {
            Some(response) => assert_timed_out(response),
            None => assert_eq!(action, ClientAction::Drop),
        }
    }
}

#[tokio::test]
async fn wire_client_is_exempt() {
    let rules = rules(ClientAction::Drop, Side::Requests, "any", 0);
    let (address, mut broker) = proxy(&rules, Endpoint::Clients, CLIENT_PORT).await;
    tokio::spawn(async move { wire::Connection::open(&address).await.map(drop) });
    assert!(broker.receive().await.is_some());
    assert_eq!(rules.intercepted(1), Some(0));
}

#[test]
fn offset_commit_v10_is_rejected_by_topic_id() {
    // With its length, a name of 15 bytes takes the place of a topic ID.
    let topic = OffsetCommitRequestTopic::default()
        .with_name(TopicName("fifteen-letters".into()))
        .with_partitions(vec![OffsetCommitRequestPartition::default().with_partition_index(4)]);
    let commit =
        OffsetCommitRequest::default().with_member_id("m".into()).with_topics(vec![topic; 2]);
    let request = RawRequest { version: 10, ..RawRequest::parse(encode(&commit, 9)).unwrap() };
    let mut response = error_response::build(&request, 16).unwrap();
    ResponseHeader::decode(&mut response, 1).unwrap();
    let topic = &OffsetCommitResponse::decode(&mut response, 10).unwrap().topics[1];
    assert_eq!(topic.topic_id.as_bytes(), b"\x10fifteen-letters");
    assert_eq!((topic.partitions[0].partition_index, topic.partitions[0].error_code), (4, 16));
}

#[test]
fn acks_is_found_after_any_transactional_id() {
    for version in 3..=13 {
        for length in [None, Some(0), Some(5), Some(300)] {
            for acks in [-1, 0, 1] {
                let id = length.map(|n| TransactionalId(StrBytes::from_string("x".repeat(n))));
                let request = ProduceRequest::default().with_transactional_id(id).with_acks(acks);
                let parsed = RawRequest::parse(encode(&request, version)).unwrap();
                assert_eq!(parsed.expects_response(), acks != 0, "v{version}, {length:?}");
            }
        }
    }
}

#[test]
fn holding_produce_or_fetch_reorders_no_commits() {
    for (api, expected) in
        [("Produce", false), ("Fetch", false), ("OffsetCommit", true), ("any", true)]
    {
        let (action, side, api) = (ClientAction::Hold, Side::Requests, api.parse().unwrap());
        let rule = ClientRule { action, side, api, brokers: [].into(), skip: 0, limit: None };
        assert_eq!(rule.reorders_commits(), expected, "{api}");
    }
}

fn node_rule(action: ClientAction, message: &str) -> ProxyRule {
    let (message, from, to) = (message.parse().unwrap(), [OTHER_NODE].into(), [BROKER].into());
    ProxyRule::between_nodes(action, Side::Requests, message, [from, to])
}

#[tokio::test]
async fn rejected_alter_partition_counts_as_repeated_only_on_the_same_connection() {
    let rules = Arc::new(ClientRules::default());
    let reject = ClientAction::Reject("INELIGIBLE_REPLICA".parse().unwrap());
    rules.insert(1, node_rule(reject, "AlterPartition"));
    let partition = alter_partition_request::PartitionData::default().with_partition_index(4);
    let topic = alter_partition_request::TopicData::default().with_partitions(vec![partition]);
    let request = encode(&AlterPartitionRequest::default().with_topics(vec![topic]), 3);
    for attempts in [1, 2] {
        let (mut node, _controller) =
            connect_from(&rules, Endpoint::Node(OTHER_NODE), CONTROLLER_PORT).await;
        for _ in 0..attempts {
            node.send(&request).await;
            let mut response = node.receive().await.unwrap();
            assert_eq!(ResponseHeader::decode(&mut response, 1).unwrap().correlation_id, 9);
            let response = AlterPartitionResponse::decode(&mut response, 3).unwrap();
            let result = &response.topics[0].partitions[0];
            assert_eq!((result.partition_index, result.error_code), (4, 107));
        }
    }
    rules.deactivate(1);
    assert_eq!(rules.counters(1), Stopped { stopped: 3, repeated: 1 });
}

#[tokio::test]
async fn nodes_message_passes_through_every_rule_that_lets_it_go() {
    let rules = Arc::new(ClientRules::default());
    let actions = [ClientAction::Observe, ClientAction::Delay(Duration::ZERO), ClientAction::Drop];
    for (id, action) in (1..).zip(actions) {
        rules.insert(id, node_rule(action, "quorum"));
    }
    // The in-repo broker's quorum messages have no client ID.
    let message = b"\x70\0\0\0\0\0\0\x09{}";
    let (mut client, mut broker) = connect(&rules).await;
    client.send(message).await;
    assert!(broker.receive().await.is_some(), "the rules do not select clients");
    let (mut node, _voter) =
        connect_from(&rules, Endpoint::Node(OTHER_NODE), CONTROLLER_PORT).await;
    node.send(message).await;
    assert_eq!(node.receive().await, None);
    assert_eq!([1, 2, 3].map(|id| rules.intercepted(id)), [Some(1); 3]);
}

#[test]
fn rejections_decode_in_each_version() {
    use kafka_protocol::messages as m;
    fn check<R: Request + Default>() {
        for version in R::VERSIONS.min..=R::VERSIONS.max {
            let request = RawRequest::parse(encode(&R::default(), version)).unwrap();
            let mut response = error_response::build(&request, 41).unwrap();
            let header = <R::Response as kafka_protocol::protocol::HeaderVersion>::header_version;
            ResponseHeader::decode(&mut response, header(version)).unwrap();
            R::Response::decode(&mut response, version).unwrap();
        }
    }
    check::<m::AddPartitionsToTxnRequest>();
    check::<m::BrokerHeartbeatRequest>();
    check::<m::JoinGroupRequest>();
    check::<OffsetCommitRequest>();
    check::<m::OffsetForLeaderEpochRequest>();
    check::<m::TxnOffsetCommitRequest>();
    check::<m::VoteRequest>();
}

#[test]
fn rejected_markers_report_the_error_for_each_partition() {
    use kafka_protocol::messages::write_txn_markers_request::{
        WritableTxnMarker, WritableTxnMarkerTopic,
    };
    use kafka_protocol::messages::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};
    let topic = WritableTxnMarkerTopic::default().with_partition_indexes(vec![2, 4]);
    let marker = WritableTxnMarker::default().with_producer_id(7.into()).with_topics(vec![topic]);
    let request = encode(&WriteTxnMarkersRequest::default().with_markers(vec![marker]), 1);
    let mut response = error_response::build(&RawRequest::parse(request).unwrap(), 6).unwrap();
    ResponseHeader::decode(&mut response, 1).unwrap();
    let marker = &WriteTxnMarkersResponse::decode(&mut response, 1).unwrap().markers[0];
    let partition = &marker.topics[0].partitions[1];
    assert_eq!((marker.producer_id.0, partition.partition_index, partition.error_code), (7, 4, 6));
}

#[test]
fn quorum_selects_only_the_fetches_of_the_metadata_log() {
    assert!(Api::Quorum.matches(ApiKey::Fetch as i16, CONTROLLER_PORT));
    assert!(!Api::Quorum.matches(ApiKey::Fetch as i16, BROKER_PORT));
    assert!(!Api::Quorum.matches(ApiKey::BrokerHeartbeat as i16, CONTROLLER_PORT));
}
