use std::net::SocketAddr;

use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::{ApiKey, FetchResponse, ListOffsetsResponse, MetadataResponse};
use wire::mock::MockBroker;
use wire::requests::topic_name;

use super::*;
use crate::journal::tests::Events;
use crate::live::LiveStats;

/// Fetches from a broker that has a high watermark of 9, but returns no records.
async fn fetch_nothing(from: i64, list_offsets_error: i16) -> Result<FetchedPartition, WireError> {
    let broker = MockBroker::start(move |request| {
        if request.api == ApiKey::Fetch {
            let data = vec![PartitionData::default().with_high_watermark(9)];
            let topic = FetchableTopicResponse::default().with_topic(topic_name("t"));
            let topics = vec![topic.with_partitions(data)];
            return request.reply(&FetchResponse::default().with_responses(topics));
        }
        let result = ListOffsetsPartitionResponse::default().with_error_code(list_offsets_error);
        let topic = ListOffsetsTopicResponse::default().with_partitions(vec![result]);
        request.reply(&ListOffsetsResponse::default().with_topics(vec![topic]))
    });
    let broker = broker.await.unwrap();
    let port = broker.address().parse::<SocketAddr>().unwrap().port();
    let leader =
        MetadataResponseBroker::default().with_host("127.0.0.1".into()).with_port(port.into());
    let topic = MetadataResponseTopic::default()
        .with_name(Some(topic_name("t")))
        .with_partitions(vec![MetadataResponsePartition::default()]);
    let metadata = MetadataResponse::default().with_brokers(vec![leader]).with_topics(vec![topic]);
    let bootstrap = MockBroker::start(move |request| request.reply(&metadata)).await.unwrap();
    let journal =
        Arc::new(Journal::new(Arc::new(Events::default()), Arc::new(LiveStats::new(&[]))));
    let mut topics = LogTopics {
        verifier: Arc::new(RecordVerifier::new(Codec { start_ms: 0 }, Arc::clone(&journal))),
        journal,
        number: None,
        router: new_router(bootstrap.address(), &[Key::new("t", 0)], stream(1, "brokers")),
        rng: stream(1, "topics"),
        partitions: BTreeMap::new(),
        next_value: 0,
        deletion_allowed: false,
        keeps_deletions: false,
        compacts_expiring: false,
    };
    topics.fetch(&("t".to_owned(), 0), from).await
}

#[tokio::test]
async fn empty_fetch_below_the_high_watermark_counts_only_from_the_leader() {
    let not_leader = ResponseError::NotLeaderOrFollower.code();
    assert!(fetch_nothing(4, not_leader).await.is_err());
    assert_eq!(fetch_nothing(4, 0).await.unwrap().next, 4);
    assert_eq!(fetch_nothing(9, not_leader).await.unwrap().next, 9);
}
