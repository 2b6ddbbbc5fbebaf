//! Broker connections and a cache of partition leaders.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use cluster::deadline;
use cluster::probe::{Dialogue as Connection, METADATA_VERSIONS, ProbeError, metadata_request};
use history::Key;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::MetadataRequest;
use kafka_protocol::protocol::Request;
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use tokio::time::timeout;

use super::messages::{INIT_PRODUCER_ID, ProducerId, init_producer_id};
use crate::rng::Stream;

/// Default timeout for requests that a broker does not delay on purpose.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// The factor by which CPU starvation may extend a request timeout. It is small because requests
/// to a paused or partitioned broker use all of it.
const MAX_TIMEOUT_FACTOR: u32 = 3;

/// A topic name and partition index.
pub type TopicPartition = (String, i32);

/// One client's connections, cached metadata and producer ID.
pub struct Brokers {
    bootstrap: Arc<str>,
    /// The request that refreshes `leaders`.
    metadata: MetadataRequest,
    rng: Stream,
    producer_id: Option<ProducerId>,
    /// Cached leader address of each partition.
    leaders: BTreeMap<TopicPartition, String>,
    /// Highest leader epoch that any broker has reported for each partition.
    epochs: BTreeMap<TopicPartition, i32>,
    connections: BTreeMap<String, Connection>,
}

impl Brokers {
    /// Creates a client for `bootstrap` (`host:port,…`) that tracks the leaders of the topics of
    /// `keys`.
    pub fn new(bootstrap: Arc<str>, keys: &[Key], rng: Stream) -> Self {
        Self {
            bootstrap,
            metadata: metadata_request(keys),
            rng,
            producer_id: None,
            leaders: BTreeMap::new(),
            epochs: BTreeMap::new(),
            connections: BTreeMap::new(),
        }
    }

    /// Returns the producer ID if one has been obtained.
    pub(crate) const fn known_producer_id(&self) -> Option<ProducerId> {
        self.producer_id
    }

    /// Returns the producer ID, sending `InitProducerId` on first use.
    pub(crate) async fn producer_id(&mut self) -> Result<ProducerId, ProbeError> {
        if let Some(known) = self.producer_id {
            return Ok(known);
        }
        let request = init_producer_id();
        let answer = self.ask_any(INIT_PRODUCER_ID, &request).await?;
        if answer.error_code != 0 {
            let reason = format!("no producer id: error {}", answer.error_code);
            return Err(ProbeError::Refused { address: self.bootstrap.to_string(), reason });
        }
        let id = ProducerId { id: answer.producer_id.0, epoch: answer.producer_epoch };
        Ok(*self.producer_id.insert(id))
    }

    /// Returns the leader addresses, fetching metadata if the cache is empty.
    pub async fn leaders(&mut self) -> Result<&BTreeMap<TopicPartition, String>, ProbeError> {
        if self.leaders.is_empty() {
            let request = self.metadata.clone();
            let seen = self.ask_any(METADATA_VERSIONS, &request).await?;
            let brokers = seen.brokers.iter();
            let brokers: BTreeMap<i32, String> =
                brokers.map(|one| (one.node_id.0, format!("{}:{}", one.host, one.port))).collect();
            for topic in &seen.topics {
                let Some(name) = &topic.name else { continue };
                for partition in &topic.partitions {
                    if let Some(leader) = brokers.get(&partition.leader_id.0) {
                        let place = (name.0.to_string(), partition.partition_index);
                        let epoch = self.epochs.entry(place.clone()).or_insert(-1);
                        *epoch = partition.leader_epoch.max(*epoch);
                        self.leaders.insert(place, leader.clone());
                    }
                }
            }
        }
        Ok(&self.leaders)
    }

    /// Returns a partition's cached leader address and highest known leader epoch.
    pub(crate) fn known_leader(&self, place: &TopicPartition) -> Option<(String, i32)> {
        Some((self.leaders.get(place)?.clone(), *self.epochs.get(place)?))
    }

    /// Returns a partition's leader and its highest known epoch, fetching metadata if necessary.
    pub(crate) async fn leader(
        &mut self,
        place: &TopicPartition,
    ) -> Result<(String, i32), ProbeError> {
        self.leaders().await?;
        self.known_leader(place).ok_or_else(|| {
            self.leaders.clear();
            let address = format!("{}-{}", place.0, place.1);
            ProbeError::Refused { address, reason: "it has no leader".to_owned() }
        })
    }

    /// Invalidates the leader cache.
    pub(crate) fn forget_leaders(&mut self) {
        self.leaders.clear();
    }

    /// Takes a pooled connection or opens a new one. Return it with `give_back` if it is still
    /// usable.
    pub(crate) async fn take(&mut self, address: &str) -> Result<Connection, ProbeError> {
        if let Some(connection) = self.connections.remove(address) {
            return Ok(connection);
        }
        let opened = connect(address).await;
        let older_by = self.older_by();
        opened
            .map(|connection| connection.in_older_versions(older_by))
            .inspect_err(|_| self.leaders.clear())
    }

    pub(crate) fn give_back(&mut self, address: String, connection: Connection) {
        self.connections.insert(address, connection);
    }

    /// Sends a request to a partition's leader.
    pub(crate) async fn ask_leader<R: Request>(
        &mut self,
        place: &TopicPartition,
        versions: RangeInclusive<i16>,
        request: &R,
        limit: Duration,
    ) -> Result<R::Response, ProbeError> {
        let (address, _) = self.leader(place).await?;
        let mut connection = self.take(&address).await?;
        let answer = within(limit, connection.ask(versions, request)).await;
        match &answer {
            Ok(_) => self.give_back(address, connection),
            Err(_) => self.leaders.clear(),
        }
        answer
    }

    /// Returns the bootstrap addresses.
    pub(crate) fn addresses(&self) -> Vec<String> {
        self.bootstrap.split(',').map(str::to_owned).collect()
    }

    /// Returns a random bootstrap address.
    pub(crate) fn any_address(&mut self) -> String {
        self.addresses().choose(&mut self.rng).cloned().unwrap_or_default()
    }

    /// Sends a request to a random bootstrap broker over a new connection.
    pub(crate) async fn ask_any<R: Request>(
        &mut self,
        versions: RangeInclusive<i16>,
        request: &R,
    ) -> Result<R::Response, ProbeError> {
        let address = self.any_address();
        let older_by = self.older_by();
        within(REQUEST_TIMEOUT, async {
            let connection = Connection::open_at(address).await?;
            connection.in_older_versions(older_by).ask(versions, request).await
        })
        .await
    }

    /// Picks how far below the newest API versions a connection stays, to cover older clients.
    fn older_by(&mut self) -> u32 {
        if self.rng.random_bool(0.5) { 0 } else { self.rng.random() }
    }
}

/// Sends a request to `address` over a new connection.
pub(crate) async fn ask_at<R: Request>(
    address: String,
    versions: RangeInclusive<i16>,
    request: &R,
    limit: Duration,
) -> Result<R::Response, ProbeError> {
    within(limit, async { Connection::open_at(address).await?.ask(versions, request).await }).await
}

/// Converts a nonzero error code to an error. `subject` names the broker, topic or group.
pub fn refused(subject: &str, code: i16) -> Result<(), ProbeError> {
    match ResponseError::try_from_code(code) {
        None => Ok(()),
        Some(error) => {
            Err(ProbeError::Refused { address: subject.to_owned(), reason: error.to_string() })
        }
    }
}

/// Connects to a broker with the default timeout.
pub(crate) async fn connect(address: &str) -> Result<Connection, ProbeError> {
    within(REQUEST_TIMEOUT, Connection::open_at(address.to_owned())).await
}

/// Sends a request on an open connection with the default timeout.
pub(crate) async fn send<R: Request>(
    connection: &mut Connection,
    versions: RangeInclusive<i16>,
    request: &R,
) -> Result<R::Response, ProbeError> {
    within(REQUEST_TIMEOUT, connection.ask(versions, request)).await
}

/// Runs `exchange` with a timeout that CPU starvation extends.
pub(crate) async fn within<T>(
    limit: Duration,
    exchange: impl Future<Output = Result<T, ProbeError>>,
) -> Result<T, ProbeError> {
    let late =
        || ProbeError::Deadline { address: "a broker".to_owned(), waited_ms: limit.as_millis() };
    let exchange = deadline::timeout(limit, Box::pin(exchange));
    let result = timeout(limit.saturating_mul(MAX_TIMEOUT_FACTOR), exchange).await;
    result.ok().and_then(Result::ok).unwrap_or_else(|| Err(late()))
}
