//! One attempt at a suite: its requests and their observed outcomes.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use history::Expiry;
use history::conformance::{AttemptValue, Disturbance, Observation, Outcome};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::describe_configs_response::DescribeConfigsResult;
use kafka_protocol::messages::metadata_response::MetadataResponsePartition;
use kafka_protocol::messages::{ApiKey, DescribeConfigsRequest, MetadataResponse};
use rand::RngExt as _;
use wire::requests::LATEST;
use wire::versions::Versions;
use wire::{Api, Message, Pool, RawResponse, TopicPartition, broker_addresses, requests, versions};

use super::canary::Canary;
use super::exchange::{TIMEOUT_MS, bounded, poll, retry};
use super::observation::{Abort, error_code, first_attempt, observation, require_success, values};
use crate::shared::rng::Stream;

/// After this delay a broker may resend a request to the controller, which then applies it twice.
const STALL_THRESHOLD: Duration = Duration::from_secs(1);

/// Topic configs, and their names before Kafka 3.6 (KIP-937).
const FORMER_NAMES: [(&str, &str); 1] =
    [("message.timestamp.before.max.ms", "message.timestamp.difference.max.ms")];

/// Returns `configs` as an older broker names them, or `None` if no name differs.
fn with_former_names<'a>(configs: &[(&'a str, &'a str)]) -> Option<Vec<(&'a str, &'a str)>> {
    let former = |name| FORMER_NAMES.iter().find(|it| it.0 == name).map_or(name, |it| it.1);
    let renamed: Vec<_> = configs.iter().map(|(name, value)| (former(*name), *value)).collect();
    (renamed != configs).then_some(renamed)
}

/// One attempt at a suite.
pub(crate) struct Attempt {
    /// Name, or name prefix, of this attempt's topics and groups.
    pub(crate) name: String,
    /// Broker addresses.
    pub(crate) addresses: Vec<String>,
    /// Number of versions below the newest that this client uses for each API.
    older_by: u32,
    pub(crate) rng: Stream,
    observations: Vec<Observation>,
    canary: Option<Canary>,
    disturbance: OnceLock<Disturbance>,
}

/// A partition's leader address and leader epoch.
pub(crate) struct Leader {
    pub(crate) address: String,
    pub(crate) epoch: i32,
}

impl Attempt {
    /// Creates an attempt against `bootstrap`. `rng` selects the API versions.
    pub(crate) fn new(name: String, bootstrap: &str, mut rng: Stream) -> Self {
        Self {
            name,
            addresses: bootstrap.split(',').map(str::to_owned).collect(),
            older_by: if rng.random_bool(0.5) { 0 } else { rng.random() },
            rng,
            observations: Vec::new(),
            canary: None,
            disturbance: OnceLock::new(),
        }
    }

    /// Uses API versions `older_by` below the newest.
    pub(crate) const fn in_older_versions(mut self, older_by: u32) -> Self {
        self.older_by = older_by;
        self
    }

    /// Starts watching for fenced brokers and enables [`Attempt::await_metadata`].
    pub(crate) async fn watch_cluster(&mut self) {
        self.canary = Box::pin(Canary::start(&self.addresses)).await.ok();
    }

    /// Waits until every broker has current metadata. Without a canary it returns immediately, and
    /// the attempt ends as [`Disturbance::Unverified`].
    pub(crate) async fn await_metadata(&self) -> Result<(), Abort> {
        match &self.canary {
            Some(canary) => Box::pin(canary.barrier()).await,
            None => Ok(()),
        }
    }

    /// Records the attempt's first disturbance.
    pub(crate) fn disturb(&self, disturbance: Disturbance) {
        self.disturbance.get_or_init(|| disturbance);
    }

    /// Returns true if there has been no disturbance and no unexpected outcome.
    pub(crate) fn is_clean(&self) -> bool {
        self.disturbance.get().is_none()
            && !self.observations.iter().any(Observation::is_unexpected)
    }

    /// Checks whether the cluster was stable. Returns `None` if no broker has been fenced since
    /// [`Attempt::watch_cluster`].
    pub(crate) async fn cluster_disturbance(&self) -> Option<Disturbance> {
        match &self.canary {
            Some(canary) => Box::pin(canary.disturbance()).await,
            None => Some(Disturbance::Unverified),
        }
    }

    /// Ends the attempt and returns its history event.
    pub(crate) async fn finish(mut self, suite: &str, result: Result<(), Abort>) -> AttemptValue {
        if let Err(Abort(observation)) = result {
            self.observe(*observation);
        }
        let mut disturbance = self.disturbance.take();
        if disturbance.is_none() && !self.is_clean() {
            disturbance = self.cluster_disturbance().await;
        }
        AttemptValue { disturbance, ..first_attempt(suite, self.observations) }
    }

    /// Returns the first broker's address, for requests that any broker can serve.
    pub(crate) fn any_broker(&self) -> String {
        self.addresses.first().cloned().unwrap_or_default()
    }

    /// Sends a request to `broker` over a pooled connection.
    pub(crate) async fn send<R: Api>(
        &self,
        check: &'static str,
        broker: &str,
        versions: Versions,
        request: &R,
    ) -> Result<R::Response, Abort> {
        let response = Box::pin(self.exchange(check, broker, versions, request)).await?;
        R::decode_response(response).map_err(|error| Abort::from_error(check, broker, error))
    }

    async fn exchange(
        &self,
        check: &str,
        broker: &str,
        versions: Versions,
        request: &dyn Message,
    ) -> Result<RawResponse, Abort> {
        let started = Instant::now();
        let exchange = Pool::shared().exchange(broker, versions, self.older_by, request);
        let response = bounded(check, broker, exchange).await?;
        let is_long_poll =
            [ApiKey::Fetch as i16, ApiKey::JoinGroup as i16].contains(&request.api_key());
        if !is_long_poll && started.elapsed() >= STALL_THRESHOLD {
            self.disturb(Disturbance::Stall);
        }
        Ok(response)
    }

    /// Records an observation. Only the first expected outcome of each check is kept.
    pub(crate) fn observe(&mut self, observation: Observation) {
        let is_match = |seen: &Observation| seen.actual == seen.expected;
        let is_redundant = self.observations.iter().any(|known| {
            *known == observation
                || known.check == observation.check && is_match(known) && is_match(&observation)
        });
        if !is_redundant {
            self.observations.push(observation);
        }
    }

    /// Records that a check does not apply, without ending the attempt.
    pub(crate) fn skip(&mut self, check: &str, reason: &str) {
        self.observe(*Abort::skipped(check, reason).0);
    }

    /// Records a value. The checker compares the `Debug` representations.
    pub(crate) fn compare<T: Debug>(
        &mut self,
        check: &str,
        broker: &str,
        expected: &T,
        actual: &T,
    ) {
        self.observe(values(check, broker, &format!("{expected:?}"), &format!("{actual:?}")));
    }

    /// Records an error code, and aborts if it is unexpected.
    pub(crate) fn code(
        &mut self,
        check: &str,
        broker: &str,
        expected: Option<ResponseError>,
        code: i16,
    ) -> Result<(), Abort> {
        let expected = error_code(expected.map_or(0, |error| error.code()));
        let seen = observation(check, broker, expected, error_code(code));
        if seen.is_unexpected() {
            return Err(seen.into());
        }
        self.observe(seen);
        Ok(())
    }

    /// Waits until `read` returns `expected`, a value derived from committed metadata. A mismatch
    /// counts as a wrong response only if it persists after a metadata barrier.
    pub(crate) async fn eventually<T: PartialEq + Debug>(
        &mut self,
        check: &str,
        broker: &str,
        expected: &T,
        read: impl AsyncFn(&Self) -> Result<T, Abort>,
    ) -> Result<(), Abort> {
        let Err(abort) = self.await_state(check, broker, expected, &read).await else {
            return Ok(());
        };
        if !matches!(abort.0.actual, Outcome::Pending { expiry: Expiry::Elapsed, .. }) {
            return Err(abort);
        }
        self.await_metadata().await?;
        let actual = read(self).await?;
        if actual != *expected {
            return Err(
                values(check, broker, &format!("{expected:?}"), &format!("{actual:?}")).into()
            );
        }
        self.compare(check, broker, expected, &actual);
        Ok(())
    }

    /// Waits for the result of background work, such as a reassignment. A mismatch is recorded as
    /// still pending, never as a wrong response.
    pub(crate) async fn await_state<T: Debug>(
        &mut self,
        check: &str,
        broker: &str,
        expected: &T,
        read: impl AsyncFn(&Self) -> Result<T, Abort>,
    ) -> Result<(), Abort> {
        let seen = Box::pin(poll(check, broker, expected, async || read(self).await)).await?;
        self.observe(seen);
        Ok(())
    }

    /// Sends a `DescribeConfigs` request and aborts on any error code.
    pub(crate) async fn describe_configs(
        &self,
        check: &'static str,
        broker: &str,
        request: &DescribeConfigsRequest,
    ) -> Result<Vec<DescribeConfigsResult>, Abort> {
        let results = self.send(check, broker, versions::DESCRIBE_CONFIGS, request).await?.results;
        results.iter().try_for_each(|result| require_success(check, broker, result.error_code))?;
        Ok(results)
    }

    /// Returns a topic's partition metadata from `broker`, sorted by index, or `None` if the
    /// topic is unknown.
    pub(crate) async fn partitions(
        &self,
        check: &'static str,
        broker: &str,
        topic: &str,
    ) -> Result<Option<Vec<MetadataResponsePartition>>, Abort> {
        let request = requests::metadata(&[topic]);
        let mut seen = self.send(check, broker, versions::METADATA, &request).await?;
        let Some(topic) = seen.topics.pop() else { return Ok(None) };
        if topic.error_code == ResponseError::UnknownTopicOrPartition.code() {
            return Ok(None);
        }
        require_success(check, broker, topic.error_code)?;
        let mut partitions = topic.partitions;
        partitions.sort_by_key(|partition| partition.partition_index);
        Ok(Some(partitions))
    }

    /// Returns one partition's metadata from `broker`, or `None` if it is unknown.
    pub(crate) async fn partition(
        &self,
        check: &'static str,
        broker: &str,
        topic: &str,
        partition: i32,
    ) -> Result<Option<MetadataResponsePartition>, Abort> {
        let known = self.partitions(check, broker, topic).await?.unwrap_or_default();
        Ok(known.into_iter().find(|entry| entry.partition_index == partition))
    }

    /// Returns each broker's `host:port` by id, waiting until none is fenced.
    pub(crate) async fn brokers(
        &self,
        check: &'static str,
    ) -> Result<BTreeMap<i32, String>, Abort> {
        Ok(broker_addresses(&self.broker_metadata(check).await?))
    }

    /// Returns a Metadata response that lists at least as many brokers as the suite knows.
    pub(crate) async fn broker_metadata(
        &self,
        check: &'static str,
    ) -> Result<MetadataResponse, Abort> {
        let request = requests::metadata(&[]);
        let broker = self.any_broker();
        let unfenced = async || {
            let seen = self.send(check, &broker, versions::METADATA, &request).await?;
            if seen.brokers.len() < self.addresses.len() {
                let listed = format!("Metadata with only {} brokers", seen.brokers.len());
                return Err(Abort::new(check, &broker, Outcome::Retriable(listed)));
            }
            Ok(seen)
        };
        Box::pin(retry(unfenced)).await
    }

    /// Creates a topic, and waits until every broker knows its leaders.
    pub(crate) async fn prepare_topic(
        &mut self,
        topic: &str,
        partitions: i32,
        configs: &[(&'static str, &'static str)],
    ) -> Result<Vec<Leader>, Abort> {
        let check = "create-topic";
        let mut code = self.create_topic(check, topic, partitions, configs).await?;
        if code == ResponseError::InvalidConfig.code()
            && let Some(configs) = with_former_names(configs)
        {
            code = self.create_topic(check, topic, partitions, &configs).await?;
        }
        self.code(check, &self.any_broker(), None, code)?;
        self.leaders(topic, partitions).await
    }

    /// Sends `CreateTopics` and returns the error code.
    pub(crate) async fn create_topic(
        &self,
        check: &'static str,
        topic: &str,
        partitions: i32,
        configs: &[(&'static str, &'static str)],
    ) -> Result<i16, Abort> {
        let new = requests::new_topic(topic, partitions, -1)
            .with_configs(requests::topic_configs(configs));
        let request = requests::create_topics(vec![new], TIMEOUT_MS);
        let response =
            self.send(check, &self.any_broker(), versions::CREATE_TOPICS, &request).await?;
        Ok(response.topics.first().map_or(0, |created| created.error_code))
    }

    /// Creates a topic with small segments, or skips the suite: Kafka 4 requires at least 1 MiB.
    pub(crate) async fn prepare_small_segment_topic(
        &mut self,
        topic: &str,
        partitions: i32,
        configs: &[(&'static str, &'static str)],
    ) -> Result<Vec<Leader>, Abort> {
        let check = "create-small-segment-topic";
        let code = self.create_topic(check, topic, partitions, configs).await?;
        if ResponseError::try_from_code(code) == Some(ResponseError::InvalidConfig) {
            return Err(Abort::skipped(check, "the broker rejects a small segment.bytes"));
        }
        self.code(check, &self.any_broker(), None, code)?;
        self.leaders(topic, partitions).await
    }

    /// Waits until every broker reports a leader for each partition and the leaders are serving.
    /// Returns the leaders.
    pub(crate) async fn leaders(
        &mut self,
        topic: &str,
        partitions: i32,
    ) -> Result<Vec<Leader>, Abort> {
        let check = "leaders-elected";
        let expected = usize::try_from(partitions).unwrap_or(0);
        let brokers = self.brokers(check).await?;
        for broker in self.addresses.clone() {
            let leaders = async |attempt: &Self| {
                let known = attempt.partitions(check, &broker, topic).await?.unwrap_or_default();
                Ok(known.iter().filter(|entry| entry.leader_id.0 >= 0).count())
            };
            self.await_state(check, &broker, &expected, leaders).await?;
        }
        let known = self.partitions(check, &self.any_broker(), topic).await?.unwrap_or_default();
        let led = known.iter().filter_map(|entry| {
            let address = brokers.get(&entry.leader_id.0)?.clone();
            Some(Leader { address, epoch: entry.leader_epoch })
        });
        let led: Vec<Leader> = led.collect();
        if led.len() < expected {
            return Err(Abort::no_leader(check, &self.any_broker()));
        }
        for (partition, Leader { address, .. }) in (0..).zip(&led) {
            self.await_serving(address, &(topic.to_owned(), partition)).await?;
        }
        Ok(led)
    }

    /// Waits until the leader at `address` serves the partition. Metadata names it as leader before
    /// it has opened the log, which can be slow on a busy disk.
    pub(crate) async fn await_serving(
        &mut self,
        address: &str,
        tp: &TopicPartition,
    ) -> Result<(), Abort> {
        let check = "leader-serves";
        let leads = async |attempt: &Self| {
            let request = requests::list_offset(tp, LATEST);
            let response = attempt.send(check, address, versions::LIST_OFFSETS, &request).await?;
            let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
            partitions.try_for_each(|entry| require_success(check, address, entry.error_code))
        };
        self.await_state(check, address, &(), leads).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn attempt() -> Attempt {
        Attempt::new("t".to_owned(), "a:1", crate::shared::rng::stream(1, "attempt"))
    }

    #[test]
    fn only_renamed_configs_are_retried_under_their_former_names() {
        let (unchanged, renamed) =
            (("retention.ms", "1"), ("message.timestamp.before.max.ms", "2"));
        assert_eq!(with_former_names(&[unchanged]), None);
        let expected = vec![unchanged, ("message.timestamp.difference.max.ms", "2")];
        assert_eq!(with_former_names(&[unchanged, renamed]), Some(expected));
    }

    #[test]
    fn only_retriable_error_codes_are_transient() {
        let unknown = ResponseError::UnknownTopicOrPartition;
        let see = |code| attempt().code("c", "a:1", Some(unknown), code);
        see(unknown.code()).unwrap();
        assert!(see(ResponseError::RequestTimedOut.code()).unwrap_err().is_transient());
        assert!(!see(ResponseError::CorruptMessage.code()).unwrap_err().is_transient());
        assert!(!see(0).unwrap_err().is_transient());
    }

    #[test]
    fn repeated_matches_are_dropped_and_mismatches_kept() {
        let mut attempt = attempt();
        for (expected, actual) in [(1, 1), (2, 2), (3, 4), (3, 5)] {
            attempt.compare("c", "a:1", &expected, &actual);
        }
        let kept: Vec<_> =
            attempt.observations.iter().map(|entry| entry.actual.to_string()).collect();
        assert_eq!(kept, ["1", "4", "5"]);
    }

    #[tokio::test]
    async fn mismatch_without_canary_is_unverified() {
        let mut attempt = attempt();
        attempt.compare("c", "a:1", &1, &2);
        assert_eq!(attempt.finish("s", Ok(())).await.disturbance, Some(Disturbance::Unverified));
    }
}
