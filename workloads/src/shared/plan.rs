//! Configuration of the `queue` workload.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use history::Key;
use history::lane::Codec;
use serde::{Deserialize, Serialize, Serializer};
use thiserror::Error;
use wire::security::is_secret;

/// The topics, clients, rate and client configs of the `queue` workload.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct QueuePlan {
    /// Topics. They must exist before the run. Default: `orders` and `payments`.
    pub topics: Vec<String>,
    /// Partitions of each topic. Default: 4.
    pub partitions_per_topic: u32,
    /// Producer clients. Each runs many logical processes. Default: 2.
    pub producers: u32,
    /// Wire-protocol producers that keep five batches in flight, in multi-partition Produce
    /// requests. Default: 0.
    pub pipelined_producers: u32,
    /// True if acknowledged records must survive all planned faults. Default: false.
    pub keeps_acknowledged: bool,
    /// Consumer clients; each is one process. Default: 4.
    pub consumers: u32,
    /// Total sends and polls per second, on an open-loop Poisson schedule. Default: 1000.
    pub rate_per_s: f64,
    /// The fraction of operations that are polls, at least 0 and less than 1. Default: 0.1.
    pub poll_share: f64,
    /// The duration of the schedule. Default: 60,000.
    pub time_limit_ms: u64,
    /// Maximum in-flight sends across all producers. Further sends are delayed, and the delays are
    /// counted. Default: 20,000.
    pub max_outstanding: u32,
    pub producer: ProducerPlan,
    pub consumer: ConsumerPlan,
}

impl Default for QueuePlan {
    fn default() -> Self {
        Self {
            topics: vec!["orders".to_owned(), "payments".to_owned()],
            partitions_per_topic: 4,
            producers: 2,
            pipelined_producers: 0,
            keeps_acknowledged: false,
            consumers: 4,
            rate_per_s: 1000.0,
            poll_share: 0.1,
            time_limit_ms: 60_000,
            max_outstanding: 20_000,
            producer: ProducerPlan::default(),
            consumer: ConsumerPlan::default(),
        }
    }
}

/// The producer's `acks` config.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Acks {
    /// No response. Sends complete as `info`.
    #[serde(rename = "0")]
    None,
    /// Acknowledged after the leader's append. The record may be lost if the leader fails.
    #[serde(rename = "1")]
    Leader,
    /// Acknowledged once all in-sync replicas have the record.
    #[default]
    #[serde(rename = "all")]
    All,
}

impl Acks {
    /// Returns the value of the `acks` config.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::None => "0",
            Self::Leader => "1",
            Self::All => "all",
        }
    }
}

/// Producer configuration. The defaults avoid loss and duplicates.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ProducerPlan {
    /// Default: all.
    pub acks: Acks,
    /// `enable.idempotence`. Default (`None`): enabled if the other configs allow it, which
    /// requires acks=all, at least one retry and at most five requests in flight.
    pub idempotence: Option<bool>,
    /// `linger.ms`. Default: 5, as in Kafka. librdkafka busy-waits for the last fraction of a
    /// millisecond, so small batches cost CPU. With one request in flight, batches grow under load.
    pub linger_ms: u32,
    /// Maximum batch size. Default: 1,000,000.
    pub batch_bytes: u32,
    /// Maximum records per batch. Default: 10,000.
    pub batch_records: u32,
    /// Maximum retries per send. Default (`None`): until the delivery timeout with idempotence, and
    /// otherwise 0, because a retry could write a duplicate.
    pub retries: Option<u32>,
    /// Maximum in-flight requests per broker. Default: 1; librdkafka uses 5 with idempotence.
    ///
    /// With more than one, a batch that overtakes a failed batch makes librdkafka bump its producer
    /// epoch. Its retries may then write duplicates through no fault of the cluster (librdkafka
    /// #4953).
    pub max_in_flight: u32,
    /// Time after which an unacknowledged send completes as `info`. An idempotent producer is then
    /// replaced, because continuing without the record may duplicate others. Default: 10,000; Kafka
    /// uses 120,000.
    pub delivery_timeout_ms: u32,
    /// Maximum time that the leader waits for replication before it responds. Default: 5,000; Kafka
    /// uses 30,000.
    pub request_timeout_ms: u32,
    /// Default: none.
    pub compression: Codec,
    /// Minimum size of a record value. Default: 0, for no padding.
    pub value_bytes: u32,
    /// Additional librdkafka configs, applied last. Secrets are not serialized.
    #[serde(serialize_with = "serialize_without_secrets")]
    pub extra: BTreeMap<String, String>,
}

fn serialize_without_secrets<S: Serializer>(
    configs: &BTreeMap<String, String>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.collect_map(configs.iter().filter(|(name, _)| !is_secret(name)))
}

impl fmt::Debug for ProducerPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ProducerPlan {}", serde_json::json!(self))
    }
}

impl Default for ProducerPlan {
    fn default() -> Self {
        Self {
            acks: Acks::All,
            idempotence: None,
            linger_ms: 5,
            batch_bytes: 1_000_000,
            batch_records: 10_000,
            retries: None,
            max_in_flight: 1,
            delivery_timeout_ms: 10_000,
            request_timeout_ms: 5_000,
            compression: Codec::None,
            value_bytes: 0,
            extra: BTreeMap::new(),
        }
    }
}

/// The effective configs that determine whether a producer's sends keep their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SendOrdering {
    pub(crate) idempotent: bool,
    pub(crate) max_in_flight: u32,
    pub(crate) retries: bool,
}

impl ProducerPlan {
    pub(crate) fn ordering(&self) -> SendOrdering {
        let plan = self.clone().settled();
        let overrides = ["max.in.flight", "max.in.flight.requests.per.connection"]
            .into_iter()
            .filter_map(|name| Some(plan.extra.get(name)?.trim().parse().unwrap_or(u32::MAX)));
        let idempotent = plan.is_idempotent();
        SendOrdering {
            idempotent,
            // Which of two aliases takes precedence depends on the library.
            max_in_flight: overrides.max().unwrap_or(plan.max_in_flight),
            retries: plan.retries.map_or(idempotent, |retries| retries > 0),
        }
    }

    /// Returns true if the other configs are compatible with idempotence.
    const fn allows_idempotence(&self) -> bool {
        matches!(self.acks, Acks::All)
            && !matches!(self.retries, Some(0))
            && self.max_in_flight <= 5
    }

    /// Returns the effective value of `enable.idempotence`.
    pub fn is_idempotent(&self) -> bool {
        self.idempotence.unwrap_or(self.allows_idempotence())
    }

    /// Moves entries of `extra` into the corresponding typed fields, from which other configs are
    /// derived. For example, an idempotent librdkafka producer can write duplicates if its own
    /// delivery timeout expires a record.
    #[must_use]
    pub fn settled(mut self) -> Self {
        let mut extra = std::mem::take(&mut self.extra);
        extra.retain(|name, value| !self.settle(name, value));
        self.extra = extra;
        self
    }

    /// Stores a config in its typed field. Returns false if there is no such field or the value is
    /// invalid.
    fn settle(&mut self, name: &str, value: &str) -> bool {
        let number = || value.trim().parse::<u32>();
        match name {
            "delivery.timeout.ms" | "message.timeout.ms" => {
                number().map(|limit_ms| self.delivery_timeout_ms = limit_ms).is_ok()
            }
            "retries" | "message.send.max.retries" => {
                number().map(|retries| self.retries = Some(retries)).is_ok()
            }
            "enable.idempotence" => {
                value.trim().parse().map(|is_on| self.idempotence = Some(is_on)).is_ok()
            }
            "compression.type" | "compression.codec" => {
                let codec = Codec::ALL.into_iter().find(|codec| codec.as_str() == value.trim());
                codec.map(|codec| self.compression = codec).is_some()
            }
            "acks" | "request.required.acks" => {
                self.acks = match value.trim() {
                    "all" | "-1" => Acks::All,
                    "1" => Acks::Leader,
                    "0" => Acks::None,
                    _ => return false,
                };
                true
            }
            _ => false,
        }
    }
}

/// The way in which consumers obtain partitions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ConsumerMode {
    /// Every consumer uses manual assignment.
    Assign,
    /// All consumers join one group.
    Subscribe,
    /// Even-numbered consumers use manual assignment, and the others join one group.
    #[default]
    Mixed,
}

/// The consumer's `isolation.level`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Isolation {
    #[default]
    ReadCommitted,
    ReadUncommitted,
}

/// Consumer configuration, and the frequency of commits, assignment changes and crashes.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ConsumerPlan {
    /// Default: mixed.
    pub mode: ConsumerMode,
    /// Commits offsets asynchronously after polls. Default: true.
    pub commits: bool,
    /// Minimum interval between a consumer's commits. 0 commits after every poll, at the cost of
    /// one replicated write each. Default: 500.
    pub commit_every_ms: u64,
    /// The group id. Each manually assigned consumer commits to its own group, which has this
    /// prefix. Default: `highwater`.
    pub group: String,
    /// Uses static membership, so that a dropped consumer stays in the group until its session
    /// expires, as after a real crash. Otherwise it sends `LeaveGroup`. Default: true.
    pub static_membership: bool,
    /// `session.timeout.ms`. Default: 6,000; Kafka uses 45,000.
    pub session_timeout_ms: u32,
    /// Default: `read_committed`.
    pub isolation: Isolation,
    /// Maximum records per poll. Default: 500.
    pub max_poll_records: u32,
    /// Maximum time that a poll waits for its first record. Default: 5.
    pub max_poll_wait_ms: u32,
    /// `fetch.min.bytes`. Default: 16,384; Kafka uses 1, which costs a request for every few
    /// records.
    pub fetch_min_bytes: u32,
    /// Maximum time that a broker waits for `fetch_min_bytes`. Default: 50.
    pub fetch_wait_ms: u32,
    /// Mean interval between a consumer's assign or subscribe operations. 0 disables all but the
    /// initial one. Default: 10,000.
    pub reassign_every_ms: u64,
    /// The probability that an assign operation seeks to the beginning. Default: 0.25.
    pub seek_to_beginning_probability: f64,
    /// Mean interval between a consumer's crashes. 0 disables them. A subscribed client crashes
    /// only after its first record. Default: 30,000.
    pub crash_every_ms: u64,
    /// Additional librdkafka configs, applied last. Secrets are not serialized.
    #[serde(serialize_with = "serialize_without_secrets")]
    pub extra: BTreeMap<String, String>,
}

impl fmt::Debug for ConsumerPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ConsumerPlan {}", serde_json::json!(self))
    }
}

impl Default for ConsumerPlan {
    fn default() -> Self {
        Self {
            mode: ConsumerMode::Mixed,
            commits: true,
            commit_every_ms: 500,
            group: "highwater".to_owned(),
            static_membership: true,
            session_timeout_ms: 6_000,
            isolation: Isolation::ReadCommitted,
            max_poll_records: 500,
            max_poll_wait_ms: 5,
            fetch_min_bytes: 16_384,
            fetch_wait_ms: 50,
            reassign_every_ms: 10_000,
            seek_to_beginning_probability: 0.25,
            crash_every_ms: 30_000,
            extra: BTreeMap::new(),
        }
    }
}

impl ConsumerPlan {
    /// Returns the group id for the consumer with 0-based index `number`.
    pub fn group_of(&self, number: u32) -> String {
        if self.subscribes(number) {
            self.group.clone()
        } else {
            format!("{}-assign-{number}", self.group)
        }
    }

    /// Returns the plan of consumer `number` if `client.rack` lists several racks, which consumers
    /// then take in turn. `None` selects no rack, so that the consumer reads from leaders.
    pub(crate) fn in_rack(&self, number: Option<u64>) -> Self {
        let mut plan = self.clone();
        if let Some(racks) = self.extra.get("client.rack").filter(|racks| racks.contains(',')) {
            let count = racks.split(',').count() as u64;
            let index = number.and_then(|number| usize::try_from(number % count).ok());
            match index.and_then(|index| racks.split(',').nth(index)) {
                Some(rack) => plan.extra.insert("client.rack".to_owned(), rack.to_owned()),
                None => plan.extra.remove("client.rack"),
            };
        }
        plan
    }

    /// Returns true if `group.protocol` selects the consumer group protocol of KIP-848.
    pub fn uses_consumer_protocol(&self) -> bool {
        self.extra.get("group.protocol").is_some_and(|name| name.eq_ignore_ascii_case("consumer"))
    }

    /// Returns true if the consumer with 0-based index `number` joins the shared group.
    pub(crate) const fn subscribes(&self, number: u32) -> bool {
        match self.mode {
            ConsumerMode::Assign => false,
            ConsumerMode::Subscribe => true,
            ConsumerMode::Mixed => number % 2 == 1,
        }
    }
}

/// A validation error in a plan.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{setting}: {reason}")]
pub struct PlanError {
    /// The name of the invalid field.
    pub setting: &'static str,
    /// A description of the problem and the allowed values.
    pub reason: String,
}

impl PlanError {
    fn new(setting: &'static str, reason: impl Into<String>) -> Self {
        Self { setting, reason: reason.into() }
    }
}

/// Fails with `reason` unless `holds`.
fn require(
    holds: bool,
    setting: &'static str,
    reason: impl FnOnce() -> String,
) -> Result<(), PlanError> {
    if holds { Ok(()) } else { Err(PlanError::new(setting, reason())) }
}

/// The maximum number of clients of each kind. Each client needs several threads.
const MAX_CLIENTS: u32 = 256;
/// The maximum number of partitions across all topics.
const MAX_KEYS: u64 = 10_000;

impl QueuePlan {
    /// Returns all partitions, grouped by topic.
    pub fn keys(&self) -> Vec<Key> {
        self.topics
            .iter()
            .flat_map(|topic| {
                (0..self.partitions_per_topic)
                    .filter_map(|partition| i32::try_from(partition).ok())
                    .map(|partition| Key::new(topic, partition))
            })
            .collect()
    }

    pub fn send_rate_per_s(&self) -> f64 {
        self.rate_per_s * (1.0 - self.poll_share)
    }

    /// Polls per second of one consumer; 0 without consumers.
    pub fn poll_rate_per_s(&self) -> f64 {
        if self.consumers == 0 {
            0.0
        } else {
            self.rate_per_s * self.poll_share / f64::from(self.consumers)
        }
    }

    /// Checks that the plan can be run.
    ///
    /// # Errors
    /// The first setting that is out of range or contradicts another.
    pub fn validate(&self) -> Result<(), PlanError> {
        self.validate_topics()?;
        self.validate_load()?;
        self.producer.validate()?;
        self.consumer.validate()
    }

    fn validate_topics(&self) -> Result<(), PlanError> {
        require(!self.topics.is_empty(), "topics", || "at least one is needed".to_owned())?;
        let mut seen = BTreeSet::new();
        for topic in &self.topics {
            let legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
            require(
                (1..=249).contains(&topic.len())
                    && topic.chars().all(legal)
                    && topic != "."
                    && topic != "..",
                "topics",
                || {
                    format!(
                        "`{topic}` is not a topic name; 1 to 249 letters, digits, `.`, `_` and `-`"
                    )
                },
            )?;
            require(seen.insert(topic), "topics", || format!("`{topic}` is named twice"))?;
        }
        let keys = self.topics.len() as u64 * u64::from(self.partitions_per_topic);
        require((1..=MAX_KEYS).contains(&keys), "partitions_per_topic", || {
            format!("the total number of partitions must be from 1 to {MAX_KEYS}, not {keys}")
        })
    }

    fn validate_load(&self) -> Result<(), PlanError> {
        require(
            self.rate_per_s.is_finite() && self.rate_per_s > 0.0 && self.rate_per_s <= 1e6,
            "rate_per_s",
            || format!("must be above 0 and at most 1,000,000, not {}", self.rate_per_s),
        )?;
        require((0.0..1.0).contains(&self.poll_share), "poll_share", || {
            format!("must be from 0 to below 1, not {}", self.poll_share)
        })?;
        require((1..=MAX_CLIENTS).contains(&self.producers), "producers", || {
            format!("must be from 1 to {MAX_CLIENTS}, not {}", self.producers)
        })?;
        require(self.pipelined_producers <= MAX_CLIENTS, "pipelined_producers", || {
            format!("must be at most {MAX_CLIENTS}, not {}", self.pipelined_producers)
        })?;
        require(self.consumers <= MAX_CLIENTS, "consumers", || {
            format!("must be at most {MAX_CLIENTS}, not {}", self.consumers)
        })?;
        require(self.time_limit_ms > 0, "time_limit_ms", || "must be above 0".to_owned())?;
        require((1..=100_000).contains(&self.max_outstanding), "max_outstanding", || {
            format!(
                "must be from 1 to 100,000 (one client's queue capacity), not {}",
                self.max_outstanding
            )
        })
    }
}

impl ProducerPlan {
    fn validate(&self) -> Result<(), PlanError> {
        require(
            self.idempotence != Some(true) || self.allows_idempotence(),
            "producer.idempotence",
            || {
                "needs acks=all, at least one retry and at most 5 requests in flight; change \
                 these, or switch idempotence off"
                    .to_owned()
            },
        )?;
        require((1..=1_000_000).contains(&self.max_in_flight), "producer.max_in_flight", || {
            format!("must be from 1 to 1,000,000, not {}", self.max_in_flight)
        })?;
        require(self.linger_ms < self.delivery_timeout_ms, "producer.delivery_timeout_ms", || {
            format!(
                "must be longer than linger_ms ({}), not {}",
                self.linger_ms, self.delivery_timeout_ms
            )
        })?;
        require(
            (1..=900_000).contains(&self.request_timeout_ms),
            "producer.request_timeout_ms",
            || format!("must be from 1 to 900,000, not {}", self.request_timeout_ms),
        )
    }
}

impl ConsumerPlan {
    fn validate(&self) -> Result<(), PlanError> {
        require(!self.group.is_empty(), "consumer.group", || "must not be empty".to_owned())?;
        require(
            (0.0..=1.0).contains(&self.seek_to_beginning_probability),
            "consumer.seek_to_beginning_probability",
            || format!("must be from 0 to 1, not {}", self.seek_to_beginning_probability),
        )?;
        require(
            (1..=1_000_000).contains(&self.max_poll_records),
            "consumer.max_poll_records",
            || format!("must be from 1 to 1,000,000, not {}", self.max_poll_records),
        )?;
        require((1..=60_000).contains(&self.max_poll_wait_ms), "consumer.max_poll_wait_ms", || {
            format!("must be from 1 to 60,000, not {}", self.max_poll_wait_ms)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_plan_is_valid_and_round_trips_through_json() {
        let plan = QueuePlan::default();
        plan.validate().unwrap();
        assert!(plan.producer.is_idempotent());
        let json = serde_json::to_string(&plan).unwrap();
        assert_eq!(serde_json::from_str::<QueuePlan>(&json).unwrap(), plan);
        assert_eq!(serde_json::from_str::<QueuePlan>("{}").unwrap(), plan);
    }

    #[test]
    fn idempotence_is_derived_from_other_configs_unless_set() {
        let mut producer = ProducerPlan { acks: Acks::Leader, ..ProducerPlan::default() };
        assert!(!producer.is_idempotent());
        producer.validate().unwrap();
        producer.idempotence = Some(true);
        assert_eq!(producer.validate().unwrap_err().setting, "producer.idempotence");
    }

    #[test]
    fn ordering_includes_config_overrides() {
        let ordering = |configs: &[(&str, &str)]| {
            let extra = configs.iter().map(|(name, value)| ((*name).into(), (*value).into()));
            let it = ProducerPlan { extra: extra.collect(), ..ProducerPlan::default() }.ordering();
            (it.idempotent, it.max_in_flight, it.retries)
        };
        assert_eq!(ordering(&[]), (true, 1, true));
        assert_eq!(ordering(&[("acks", "1"), ("max.in.flight", "4")]), (false, 4, false));
        assert_eq!(ordering(&[("acks", "1"), ("retries", "2")]), (false, 1, true));
    }

    #[test]
    fn validation_error_names_invalid_field() {
        let refused = |change: fn(&mut QueuePlan)| {
            let mut plan = QueuePlan::default();
            change(&mut plan);
            plan.validate().unwrap_err().setting
        };
        assert_eq!(refused(|p| p.topics.clear()), "topics");
        assert_eq!(refused(|p| p.topics = vec!["a b".into()]), "topics");
        assert_eq!(refused(|p| p.topics = vec!["a".into(), "a".into()]), "topics");
        assert_eq!(refused(|p| p.partitions_per_topic = 0), "partitions_per_topic");
        assert_eq!(refused(|p| p.rate_per_s = 0.0), "rate_per_s");
        assert_eq!(refused(|p| p.rate_per_s = f64::NAN), "rate_per_s");
        assert_eq!(refused(|p| p.poll_share = 1.0), "poll_share");
        assert_eq!(refused(|p| p.producers = 0), "producers");
        assert_eq!(refused(|p| p.consumers = 9999), "consumers");
        assert_eq!(refused(|p| p.time_limit_ms = 0), "time_limit_ms");
        assert_eq!(refused(|p| p.max_outstanding = 0), "max_outstanding");
        assert_eq!(refused(|p| p.producer.linger_ms = 10_000), "producer.delivery_timeout_ms");
        assert_eq!(refused(|p| p.consumer.group.clear()), "consumer.group");
    }

    #[test]
    fn keys_lists_every_partition_of_every_topic() {
        let plan = QueuePlan {
            topics: vec!["a".into(), "b-c".into()],
            partitions_per_topic: 2,
            ..QueuePlan::default()
        };
        let keys: Vec<String> = plan.keys().iter().map(ToString::to_string).collect();
        assert_eq!(keys, ["a-0", "a-1", "b-c-0", "b-c-1"]);
    }
}
