//! What all lanes share: the brokers' addresses, and a metadata barrier.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cluster::deadline::Deadline;
use futures_util::future::join_all;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::CreateTopicsRequest;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use tokio::sync::{Mutex, Semaphore, SemaphorePermit};
use uuid::Uuid;
use wire::versions::Versions;
use wire::{Connection, Lease, Pool, WireError, broker_addresses, error_name, requests, versions};

use super::echoes::compare;
use crate::clients::protocol::client::{REQUEST_TIMEOUT, request_timeout, send, send_to};
use crate::clients::protocol::marker::{Freshness, Marker};
use crate::clients::protocol::topic_admin::TIMEOUT_MS;
use crate::shared::clock::now_ms;
use crate::shared::journal::Journal;
use crate::shared::lane_support::LaneSupport;

/// The topic of the barrier. It has no override that the models depend on, so it also shows the
/// defaults of topic configs.
pub(super) const MARKER_TOPIC: &str = "lane-barrier";

/// The versions that have topic IDs.
pub(super) const METADATA: Versions = 10..=12;
/// Only version 7 returns the topic ID, which lanes need unless they are plain.
pub(super) const CREATE_TOPICS: Versions = 2..=7;
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(15);
/// Timeout for a connection to a suspected broker.
const SUSPECT_TIMEOUT: Duration = Duration::from_millis(300);
/// The most requests to the controller in flight. Brokers forward them one at a time, so further
/// ones would time out in a queue, and their retries would lengthen it.
const MAX_FORWARDED: usize = 6;
const FORWARDING_QUEUE_TIMEOUT: Duration = Duration::from_secs(3);
const MIN_BACKOFF: Duration = Duration::from_millis(20);
const MAX_BACKOFF: Duration = Duration::from_millis(500);

/// With the short-lived connections of the shared pool, a slow lane would reconnect for each request.
static POOL: Pool = Pool::new(Duration::from_secs(30));
static UNPOOLED: Pool = Pool::new(Duration::ZERO);

/// Exponential backoff until a deadline.
pub(super) struct Retry {
    pub(super) deadline: Deadline,
    backoff: Duration,
}

impl Retry {
    pub(super) fn within(budget: Duration) -> Self {
        Self::until(Deadline::for_attempt(budget))
    }

    pub(super) const fn until(deadline: Deadline) -> Self {
        Self { deadline, backoff: MIN_BACKOFF }
    }

    /// Waits before the next attempt. Returns false if the deadline has expired.
    pub(super) async fn again(&mut self) -> bool {
        if self.deadline.expiry().is_some() {
            return false;
        }
        tokio::time::sleep(self.backoff).await;
        self.backoff = MAX_BACKOFF.min(self.backoff * 2);
        true
    }
}

pub(super) struct Brokers {
    pub(super) journal: Arc<Journal>,
    pub(super) support: Arc<LaneSupport>,
    addresses: BTreeMap<i32, String>,
    /// The start of the run in epoch µs. The marker outlives a run on a shared cluster.
    origin_us: u64,
    /// Lets one lane at a time wait for each address, so that the others need no write of their own.
    turns: BTreeMap<String, Mutex<()>>,
    /// Whether each broker has failed to respond since its last survey. Without this shared
    /// knowledge, every lane would wait for each of its timeouts in turn.
    suspected: BTreeMap<i32, AtomicBool>,
    is_healed: AtomicBool,
    forwarding: Semaphore,
}

impl Brokers {
    /// Waits until as many addresses have been listed as `bootstrap` has, or for a timeout. Of the
    /// brokers that share an ID, the last one stands for all.
    pub(super) async fn discover(
        journal: Arc<Journal>,
        bootstrap: &str,
        support: Arc<LaneSupport>,
    ) -> Self {
        let mut listed = BTreeSet::new();
        let (mut addresses, mut retry) =
            (BTreeMap::<i32, String>::new(), Retry::within(DISCOVERY_TIMEOUT));
        let servers: Vec<&str> = bootstrap.split(',').collect();
        for server in servers.iter().cycle() {
            if let Ok(metadata) =
                send_to(server, versions::METADATA, &requests::metadata(&[])).await
            {
                addresses.extend(broker_addresses(&metadata));
                listed.extend(addresses.values().cloned());
            }
            if listed.len() >= servers.len() || !retry.again().await {
                break;
            }
        }
        let origin_us = (now_ms().unsigned_abs() * 1_000).saturating_sub(journal.now_ns() / 1_000);
        Self::new(journal, support, addresses, origin_us)
    }

    /// Returns the same brokers with another `support`.
    pub(super) fn with_support(&self, support: LaneSupport) -> Self {
        let (journal, addresses) = (Arc::clone(&self.journal), self.addresses.clone());
        let is_healed = self.is_healed.load(Ordering::Relaxed).into();
        Self { is_healed, ..Self::new(journal, support.into(), addresses, self.origin_us) }
    }

    fn new(
        journal: Arc<Journal>,
        support: Arc<LaneSupport>,
        addresses: BTreeMap<i32, String>,
        origin_us: u64,
    ) -> Self {
        let turns = addresses.values().map(|address| (address.clone(), Mutex::new(()))).collect();
        let suspected = addresses.keys().map(|id| (*id, AtomicBool::new(false))).collect();
        Self {
            journal,
            support,
            addresses,
            origin_us,
            turns,
            suspected,
            is_healed: AtomicBool::new(false),
            forwarding: Semaphore::new(MAX_FORWARDED),
        }
    }

    pub(super) fn ids(&self) -> Vec<i32> {
        self.addresses.keys().copied().collect()
    }

    /// Returns the broker at `index` modulo their count, or -1 if none is known.
    pub(super) fn nth(&self, index: usize) -> i32 {
        let index = index.checked_rem(self.addresses.len());
        index.and_then(|index| self.addresses.keys().nth(index)).copied().unwrap_or(-1)
    }

    /// Returns a broker for a request that any can serve: the first from `index` on that is not
    /// suspected, or else the one at `index`.
    pub(super) fn entry(&self, index: usize) -> i32 {
        let mut candidates = (0..self.addresses.len()).map(|it| self.nth(index + it));
        candidates.find(|id| !self.is_suspected(*id)).unwrap_or(self.nth(index))
    }

    pub(super) fn is_suspected(&self, broker: i32) -> bool {
        !self.is_healed.load(Ordering::Relaxed)
            && self.suspected.get(&broker).is_some_and(|it| it.load(Ordering::Relaxed))
    }

    pub(super) fn set_suspected(&self, broker: i32, is_suspected: bool) {
        if let Some(flag) = self.suspected.get(&broker) {
            flag.store(is_suspected, Ordering::Relaxed);
        }
    }

    /// Clears each suspected broker that has current metadata again.
    pub(super) async fn clear_recovered(&self) {
        let suspected = self.ids().into_iter().filter(|id| self.is_suspected(*id));
        let probes = suspected.map(|id| async move {
            let probe = async { self.catch_up(&mut *self.connect(id).await?, self.now_us()).await };
            let result = Deadline::for_attempt(SUSPECT_TIMEOUT).run(probe).await;
            self.set_suspected(id, !matches!(result, Ok(Ok(()))));
        });
        join_all(probes).await;
    }

    /// Waits for a turn to send a request to the controller. The wait is bounded, because without
    /// a controller each earlier request takes its whole timeout.
    pub(super) async fn forwarding_turn(&self) -> Option<SemaphorePermit<'_>> {
        Deadline::for_attempt(FORWARDING_QUEUE_TIMEOUT)
            .run(self.forwarding.acquire())
            .await
            .ok()?
            .ok()
    }

    /// Ends all suspicion, because a timeout on the healed cluster can be an anomaly.
    pub(super) fn set_healed(&self) {
        self.is_healed.store(true, Ordering::Relaxed);
    }

    /// Converts a step's indexes to distinct IDs. The next free broker replaces a repeated one.
    pub(super) fn assign(&self, indexes: &[u8]) -> Vec<i32> {
        let mut ids = Vec::new();
        for &index in indexes {
            let mut candidates =
                (0..self.addresses.len()).map(|it| self.nth(usize::from(index) + it));
            ids.extend(candidates.find(|id| !ids.contains(id)));
        }
        ids
    }

    pub(super) async fn connect(&self, broker: i32) -> Result<Lease<'static>, WireError> {
        let unknown =
            || WireError::rejected(&format!("broker {broker}"), &"no such broker is known");
        let address = self.addresses.get(&broker).ok_or_else(unknown)?;
        let lease = if self.is_suspected(broker) {
            // A pooled connection would not show that its broker is paused.
            request_timeout(SUSPECT_TIMEOUT).run(address, UNPOOLED.lease(address)).await
        } else {
            request_timeout(REQUEST_TIMEOUT).run(address, POOL.lease(address)).await
        };
        lease.inspect_err(|_| self.set_suspected(broker, true))
    }

    /// Returns the ID by which lanes know a topic that a broker has reported with `id`.
    pub(super) fn topic_id(&self, id: Uuid) -> Uuid {
        if self.support.is_plain { Uuid::nil() } else { id }
    }

    /// Requests the metadata of `topics`, with the IDs by which lanes know them.
    pub(super) async fn describe(
        &self,
        connection: &mut Connection,
        topics: &[&str],
    ) -> Result<Vec<MetadataResponseTopic>, WireError> {
        let versions = if self.support.is_plain { versions::METADATA } else { METADATA };
        let request = requests::metadata(topics);
        let response = send(connection, versions, &request).await?;
        compare(&request, &response);
        let mut topics = response.topics;
        for topic in &mut topics {
            topic.topic_id = self.topic_id(topic.topic_id);
        }
        Ok(topics)
    }

    /// Returns the time on the barrier's clock.
    pub(super) fn now_us(&self) -> u64 {
        self.origin_us + self.journal.now_ns() / 1_000
    }

    /// Waits until the connected broker has applied all metadata from before `required_us`, if there
    /// is a barrier.
    pub(super) async fn catch_up(
        &self,
        connection: &mut Connection,
        required_us: u64,
    ) -> Result<(), WireError> {
        let Ok(config) = self.support.barrier else { return Ok(()) };
        self.await_marker(config, connection, required_us).await
    }

    /// Waits until the connected broker reports at least `required_us` in the marker's `config`.
    pub(super) async fn await_marker(
        &self,
        config: &'static str,
        connection: &mut Connection,
        required_us: u64,
    ) -> Result<(), WireError> {
        let (address, mut retry) =
            (connection.address().to_owned(), Retry::within(REQUEST_TIMEOUT));
        let _turn = match self.turns.get(&address) {
            Some(turn) => retry.deadline.run(turn.lock()).await.ok(),
            None => None,
        };
        let marker = Marker { topic: MARKER_TOPIC, config };
        loop {
            let poll = marker.poll(connection, required_us, self.now_us());
            let freshness = request_timeout(REQUEST_TIMEOUT).run(&address, poll).await?;
            let Freshness::Stale { write_error_code } = freshness else { return Ok(()) };
            let error = ResponseError::try_from_code(write_error_code);
            if error == Some(ResponseError::UnknownTopicOrPartition) {
                // The next poll shows whether the topic exists.
                send(connection, CREATE_TOPICS, &self.marker_creation()).await?;
            }
            if !retry.again().await {
                let cause = match error.map(error_name) {
                    Some(error) => format!("IncrementalAlterConfigs of {config} got {error}"),
                    None => format!("DescribeConfigs does not return the new value of {config}"),
                };
                let reason = format!("the broker's metadata is outdated: {cause}");
                return Err(WireError::rejected(&address, &reason));
            }
        }
    }

    pub(super) fn marker_creation(&self) -> CreateTopicsRequest {
        let topic = requests::new_assigned_topic(MARKER_TOPIC, &[self.ids()]);
        requests::create_topics(vec![topic], TIMEOUT_MS)
    }
}
