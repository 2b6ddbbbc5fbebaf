//! Routes requests to partition leaders and bootstrap brokers.

use std::collections::BTreeMap;
use std::time::Duration;

use kafka_protocol::messages::{MetadataRequest, MetadataResponse};
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use rand_chacha::ChaCha8Rng;

use crate::api::{Api, Call, Exchange, Message};
use crate::connection::Connection;
use crate::error::{WireError, check_code};
use crate::pool::Pool;
use crate::records::ProducerId;
use crate::timeout::Timeout;
use crate::transport::endpoint;
use crate::versions::{self, Versions};
use crate::{TopicPartition, requests};

/// The Metadata versions that report leader epochs.
const METADATA: Versions = 7..=12;

/// Returns each broker's `host:port` by ID.
pub fn broker_addresses(metadata: &MetadataResponse) -> BTreeMap<i32, String> {
    let brokers = metadata.brokers.iter();
    brokers.map(|broker| (broker.node_id.0, endpoint(&broker.host, broker.port))).collect()
}

/// One client's leader cache, leader connections and producer ID.
pub struct Router {
    bootstrap: Vec<String>,
    /// The request that refreshes `leaders`.
    metadata: MetadataRequest,
    rng: ChaCha8Rng,
    pub(crate) timeout: Timeout,
    producer_id: Option<ProducerId>,
    leaders: BTreeMap<TopicPartition, String>,
    /// Highest leader epoch that any broker has reported for each partition.
    epochs: BTreeMap<TopicPartition, i32>,
    /// Connections to leaders, by address. They bypass the shared pool so that, like a real
    /// producer's, they stay open until they fail.
    connections: BTreeMap<String, Connection>,
}

impl Router {
    /// Creates a client for `bootstrap` (`host:port,…`) that tracks the leaders of `topics`.
    /// `rng` picks brokers and API versions. `timeout` is the default for requests.
    pub fn new(bootstrap: &str, topics: &[&str], rng: ChaCha8Rng, timeout: Timeout) -> Self {
        Self {
            bootstrap: bootstrap.split(',').map(str::to_owned).collect(),
            metadata: requests::metadata(topics),
            rng,
            timeout,
            producer_id: None,
            leaders: BTreeMap::new(),
            epochs: BTreeMap::new(),
            connections: BTreeMap::new(),
        }
    }

    /// Returns the producer ID if one has been obtained.
    pub const fn known_producer_id(&self) -> Option<ProducerId> {
        self.producer_id
    }

    /// Returns the producer ID, sending `InitProducerId` on first use.
    pub async fn producer_id(&mut self) -> Result<ProducerId, WireError> {
        if let Some(id) = self.producer_id {
            return Ok(id);
        }
        let response =
            self.send_to_any(versions::INIT_PRODUCER_ID, &requests::init_producer_id()).await?;
        check_code("InitProducerId", response.error_code)?;
        let id = ProducerId { id: response.producer_id.0, epoch: response.producer_epoch };
        Ok(*self.producer_id.insert(id))
    }

    /// Returns the leader addresses, fetching metadata if the cache is empty.
    pub async fn leaders(&mut self) -> Result<&BTreeMap<TopicPartition, String>, WireError> {
        if self.leaders.is_empty() {
            let request = self.metadata.clone();
            let response = self.send_to_any(METADATA, &request).await?;
            self.cache_leaders(&response);
        }
        Ok(&self.leaders)
    }

    fn cache_leaders(&mut self, metadata: &MetadataResponse) {
        let brokers = broker_addresses(metadata);
        for topic in &metadata.topics {
            let Some(name) = &topic.name else { continue };
            for partition in &topic.partitions {
                let Some(leader) = brokers.get(&partition.leader_id.0) else { continue };
                let tp = (name.0.to_string(), partition.partition_index);
                let epoch = self.epochs.entry(tp.clone()).or_insert(-1);
                *epoch = partition.leader_epoch.max(*epoch);
                self.leaders.insert(tp, leader.clone());
            }
        }
    }

    /// Returns a partition's cached leader address and highest known leader epoch.
    pub(crate) fn known_leader(&self, tp: &TopicPartition) -> Option<(String, i32)> {
        Some((self.leaders.get(tp)?.clone(), *self.epochs.get(tp)?))
    }

    /// Like [`Self::known_leader`], fetching metadata if necessary.
    pub async fn leader(&mut self, tp: &TopicPartition) -> Result<(String, i32), WireError> {
        self.leaders().await?;
        self.known_leader(tp).ok_or_else(|| {
            self.invalidate_leaders();
            WireError::rejected(&format!("{}-{}", tp.0, tp.1), &"the partition has no leader")
        })
    }

    pub fn invalidate_leaders(&mut self) {
        self.leaders.clear();
    }

    /// Takes this client's connection to `address`, or opens one. Pass it to [`Self::release`] if
    /// it is still usable afterwards.
    pub async fn acquire(&mut self, address: &str) -> Result<Connection, WireError> {
        if let Some(connection) = self.connections.remove(address) {
            return Ok(connection);
        }
        let older_by = self.older_by();
        let opened = self.timeout.run(address, Connection::open(address)).await;
        Ok(opened.inspect_err(|_| self.invalidate_leaders())?.in_older_versions(older_by))
    }

    pub fn release(&mut self, connection: Connection) {
        self.connections.insert(connection.address().to_owned(), connection);
    }

    /// Sends a request to a partition's leader. A connection error or timeout invalidates the
    /// leader cache; error codes in the response are left to the caller.
    pub fn send_to_leader<'a, R: Api>(
        &'a mut self,
        tp: &'a TopicPartition,
        versions: Versions,
        request: &'a R,
        timeout: Duration,
    ) -> Call<'a, R::Response> {
        Call {
            exchange: self.exchange_with_leader(tp, versions, request, timeout),
            decode: R::decode_response,
        }
    }

    fn exchange_with_leader<'a>(
        &'a mut self,
        tp: &'a TopicPartition,
        versions: Versions,
        request: &'a dyn Message,
        timeout: Duration,
    ) -> Exchange<'a> {
        Box::pin(async move {
            let (address, _) = self.leader(tp).await?;
            let mut connection = self.acquire(&address).await?;
            let exchange = connection.exchange(versions, request);
            let result = self.timeout.with_duration(timeout).bound(&address, exchange).await;
            match result {
                Ok(_) => self.release(connection),
                Err(_) => self.invalidate_leaders(),
            }
            result
        })
    }

    /// Returns the bootstrap addresses.
    pub fn addresses(&self) -> Vec<String> {
        self.bootstrap.clone()
    }

    /// Returns a random bootstrap address.
    pub(crate) fn any_address(&mut self) -> String {
        self.bootstrap.choose(&mut self.rng).cloned().unwrap_or_default()
    }

    /// Sends a request to a random bootstrap broker.
    pub fn send_to_any<'a, R: Api>(
        &mut self,
        versions: Versions,
        request: &'a R,
    ) -> Call<'a, R::Response> {
        let address = self.any_address();
        let exchange = Pool::shared().exchange(&address, versions, self.older_by(), request);
        Call { exchange: self.timeout.bound(&address, exchange), decode: R::decode_response }
    }

    /// Randomly picks how many versions below the newest to send requests in, so that the versions
    /// of older clients are also tested.
    fn older_by(&mut self) -> u32 {
        if self.rng.random_bool(0.5) { 0 } else { self.rng.random() }
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use kafka_protocol::messages::InitProducerIdResponse;
    use kafka_protocol::messages::metadata_response::{
        MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
    };
    use rand::SeedableRng as _;

    use super::*;
    use crate::mock::{MockBroker, Reply};

    fn led_by(leader: &MockBroker, epoch: i32) -> MetadataResponse {
        let port = leader.address().parse::<SocketAddr>().unwrap().port();
        let broker =
            MetadataResponseBroker::default().with_host("127.0.0.1".into()).with_port(port.into());
        let topic = MetadataResponseTopic::default()
            .with_name(Some(requests::topic_name("t")))
            .with_partitions(vec![MetadataResponsePartition::default().with_leader_epoch(epoch)]);
        MetadataResponse::default().with_brokers(vec![broker]).with_topics(vec![topic])
    }

    #[tokio::test]
    async fn disconnect_refreshes_the_leader_without_resending_or_lowering_the_epoch() {
        let failing = MockBroker::start(|_| Ok(Reply::Disconnect)).await.unwrap();
        let working =
            MockBroker::start(|request| request.reply(&InitProducerIdResponse::default()))
                .await
                .unwrap();
        let views = [led_by(&failing, 5), led_by(&working, 4)];
        let bootstrap = MockBroker::start(move |request| request.reply(&views[request.number - 1]))
            .await
            .unwrap();
        let (rng, timeout) = (ChaCha8Rng::seed_from_u64(1), Timeout::wall_clock(Duration::MAX));
        let mut router = Router::new(bootstrap.address(), &["t"], rng, timeout);
        let (tp, request) = (("t".to_owned(), 0), requests::init_producer_id());
        for succeeds in [false, true, true] {
            let result = router.send_to_leader(&tp, 0..=4, &request, Duration::MAX).await;
            assert_eq!(result.is_ok(), succeeds, "{result:?}");
        }
        assert_eq!((bootstrap.requests(), failing.requests(), working.connections()), (2, 1, 1));
        assert_eq!(router.known_leader(&tp), Some((working.address().to_owned(), 5)));
    }
}
