//! Randomizes the configs of topics, brokers and consumers.

use history::Capability;
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;

use super::choice::{Choice, Setting};
use super::draw::Draw;
use crate::plan::faults::schedule::FETCH_SIZE_CONFIGS;
use crate::plan::syntax::scope::Scope;

/// A config name and its candidate values.
pub(super) type Candidates = (&'static str, &'static [&'static str]);

/// There are many configs, so each run changes only a few.
const CONFIG_PROBABILITY: f64 = 0.25;

/// Topic configs for both systems.
pub(super) const TOPIC_CONFIGS: &[Candidates] = &[
    ("min.insync.replicas", &["1", "1", "3"]),
    ("index.interval.bytes", &["0", "100"]),
    ("segment.ms", &["500", "2000"]),
    ("compression.type", &["lz4", "gzip", "snappy", "uncompressed"]),
    ("message.timestamp.type", &["LogAppendTime"]),
    ("flush.messages", &["1"]),
];

/// Topic configs for the in-repo broker only. Kafka rejects values this small.
pub(super) const SMALL_SEGMENT_CONFIGS: &[Candidates] =
    &[("segment.bytes", &["1000", "5000", "100000"])];

/// Broker configs for both systems.
pub(super) const BROKER_CONFIGS: &[Candidates] = &[
    ("replica.fetch.max.bytes", &["1000", "50000"]),
    ("replica.fetch.response.max.bytes", &["2000", "100000"]),
    ("fetch.max.bytes", &["2000", "100000"]),
    ("replica.fetch.wait.max.ms", &["10", "400"]),
    ("num.io.threads", &["1", "8"]),
    ("offsets.topic.num.partitions", &["1", "5"]),
    ("replica.high.watermark.checkpoint.interval.ms", &["100"]),
    ("log.flush.offset.checkpoint.interval.ms", &["200"]),
];

/// Broker configs for the systems that list them in [`Tuning::extension_configs`].
pub(super) const EXTENSION_CONFIGS: &[Candidates] = &[("leader.elections.per.pass", &["1"])];
/// Disables ELR in half of the in-repo broker's runs, which changes how the last ISR member is
/// handled.
const NO_ELR: Setting = ("eligible.leader.replicas.enable", "false");

/// Probability that an episode run tests in-sync followers on high-latency links. Such a run omits
/// [`FETCH_SIZE_CONFIGS`] and [`LOW_LATENCY_CONFIGS`], so that one small Fetch response holds all new data.
const HIGH_LATENCY_PROBABILITY: f64 = 0.1;
const LOW_LATENCY_CONFIGS: [&str; 4] =
    ["segment.ms", "log.roll.ms", "replica.lag.time.max.ms", "preallocate"];
pub(super) const HIGH_LATENCY_LAG: Setting = ("replica.lag.time.max.ms", "2000");

pub(super) const MIN_ISR: &str = "min.insync.replicas";

/// Additional configs for both systems, covering full indexes and time-based behavior.
const TIMER_CONFIGS: &[(Scope, Candidates)] = &[
    (Scope::Topic, ("segment.index.bytes", &["100", "1000"])),
    (Scope::Topic, ("segment.jitter.ms", &["300"])),
    (Scope::Topic, ("flush.ms", &["100"])),
    (Scope::System, ("leader.imbalance.check.interval.seconds", &["1"])),
    (Scope::System, ("connections.max.idle.ms", &["3000"])),
    (Scope::System, ("replica.fetch.min.bytes", &["1000"])),
    (Scope::System, ("group.initial.rebalance.delay.ms", &["0", "300"])),
];
/// Segment preallocation for the in-repo broker. `segment.bytes` keeps the allocated files small.
const PREALLOCATED: [Setting; 2] = [("preallocate", "true"), ("segment.bytes", "100000")];

/// Consumer configs.
pub(super) const CONSUMER_CONFIGS: &[Candidates] = &[
    ("fetch.min.bytes", &["1", "100000"]),
    ("fetch.wait.max.ms", &["5", "300"]),
    ("fetch.message.max.bytes", &["1000", "30000"]),
    ("check.crcs", &["true"]),
];

impl Draw<'_> {
    pub(super) fn configs(&mut self) {
        for (scope, configs, is_known) in [
            (Scope::Topic, TOPIC_CONFIGS, true),
            (Scope::Topic, SMALL_SEGMENT_CONFIGS, self.system.supports(Capability::SmallSegments)),
            (Scope::System, BROKER_CONFIGS, true),
            (Scope::System, EXTENSION_CONFIGS, false),
            (Scope::Consumer, CONSUMER_CONFIGS, true),
        ] {
            for &(name, values) in configs {
                // Sample unsupported configs too, so that later choices do not depend on the system.
                if let Some(value) = self.maybe(CONFIG_PROBABILITY, values)
                    && (is_known || self.tuning.has_extension(name))
                {
                    self.add(Choice::Config(scope, (name, value)));
                }
            }
        }
    }

    pub(super) fn timer_configs(&mut self) {
        if self.tuning.has_extension(NO_ELR.0) && self.happens("eligible leader replicas", 0.5) {
            self.add_broker_config(NO_ELR);
        }
        let has_small_segments = self.system.supports(Capability::SmallSegments);
        let mut rng = self.stream("more settings");
        for &(scope, (name, values)) in TIMER_CONFIGS {
            let (is_drawn, value) = (rng.random_bool(0.2), values.choose(&mut rng));
            // Kafka's followers overflow a small index; see `docs/findings.md`.
            let is_safe = has_small_segments || name != "segment.index.bytes";
            if let Some(value) = value.filter(|_| is_drawn && is_safe) {
                self.add_default(Choice::Config(scope, (name, value)));
            }
        }
        if rng.random_bool(0.2)
            && has_small_segments
            && !self.has(|choice| choice.is_config(&["segment.bytes"]))
        {
            self.choices.extend(PREALLOCATED.map(|it| Choice::Config(Scope::Topic, it)));
        }
    }

    /// Configures some episode runs for high-latency followers. Returns true for those.
    pub(super) fn high_latency(&mut self) -> bool {
        if !self.chose_episodes() || !self.happens("afar", HIGH_LATENCY_PROBABILITY) {
            return false;
        }
        self.remove(|choice| {
            matches!(choice, Choice::ExtraTopics(_))
                || choice.is_config(&FETCH_SIZE_CONFIGS)
                || choice.is_config(&LOW_LATENCY_CONFIGS)
        });
        self.add_broker_config(HIGH_LATENCY_LAG);
        true
    }
}
