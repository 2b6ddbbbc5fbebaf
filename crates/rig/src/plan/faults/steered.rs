//! Decides whether a plan can have steered episodes, and derives the configs that they need.

use std::time::Duration;

use cluster::kafka::{ELR, apache_release};
use history::application::Guarantee;
use history::lane::MIX;
use history::{Capability, FlushPolicy, Key};
use nemesis::{APPLICATION_FAULTS, ApplicationConfig, STEERED_FAULTS, SteeredConfig};
use nemesis::{FaultKind, Needs};

use super::schedule::FETCH_SIZE_CONFIGS;
use crate::plan::{ClusterPlan, Plan};
use crate::systems::SystemKind;

/// A config with its value for fast nodes, and for those that can pause for a second.
type Timeout = (&'static str, &'static str, &'static str);

/// A session ends before a stalled follower leaves the ISR, so that it can be elected. A held
/// `AlterPartition` request does not time out. Each group lists the other configs that limit it.
const TIMEOUTS: [(&[Timeout], &[&str]); 3] = [
    (
        &[
            ("broker.session.timeout.ms", "2000", "3000"),
            ("broker.heartbeat.interval.ms", "200", "500"),
        ],
        &[],
    ),
    (&[("replica.lag.time.max.ms", "2500", "5000")], &["replica.fetch.wait.max.ms"]),
    (&[("controller.socket.timeout.ms", "15000", "30000")], &[]),
];
/// More partitions make frequent probes and elections too slow for short timeouts.
const MAX_PARTITIONS: usize = 200;
/// The highest rates that a follower is expected to gain on, on any host.
const MAX_LIGHT_SENDS_PER_S: f64 = 2_000.0;
const MAX_LIGHT_BYTES_PER_S: f64 = 250_000.0;
const FETCH_BYTES: &str = "replica.fetch.max.bytes";
/// A Fetch response holds the writes of this period, so that catching up takes several.
const FETCH_PERIOD: Duration = Duration::from_millis(750);
/// A follower whose responses have this delay still fetches three times as fast as clients write.
const FETCH_DELAY: Duration = Duration::from_millis(250);
const MIN_FETCH_BYTES: f64 = 1_024.0;
/// A power loss must meet a rolled segment before the kernel has written that back, after 30 s.
const SEGMENT_MS: (&str, &str) = ("segment.ms", "10000");

/// The longest that a run continues beyond its time limit to complete its cycle. A cycle ends by
/// itself, but the clients need a limit.
const MAX_OVERTIME_MS: u64 = 720_000;

impl ClusterPlan {
    /// Returns true if the cluster is known to have eligible leader replicas (KIP-966).
    pub(crate) fn has_elr(&self) -> bool {
        let is_default = match self.system {
            SystemKind::Kafka => self.formatted_release() >= Some((4, 1)),
            SystemKind::Highwater => true,
            SystemKind::Directory(_) => return false,
        };
        self.requested_elr().unwrap_or(is_default)
    }

    pub(crate) fn requested_elr(&self) -> Option<bool> {
        self.system_config.get(ELR)?.parse().ok()
    }

    /// Returns the Kafka release whose features the cluster starts with.
    pub(crate) fn formatted_release(&self) -> Option<(u32, u32)> {
        match self.system_config.get("metadata.version") {
            Some(level) => apache_release(level.split('-').next()?),
            None => apache_release(&self.version),
        }
    }
}

impl Plan {
    /// Lets a steered run without `--time-limit` last until its cycle is complete. An application has
    /// its own limit.
    pub(crate) fn extend_to_cycle(&mut self) {
        self.whole_cycle = self.is_steered() && self.cluster.app.is_none();
        if self.whole_cycle && self.is_black_box() {
            let extra = self.cluster.black_box_time().as_millis();
            self.time_limit_ms = self.time_limit_ms.saturating_add(extra.try_into().unwrap_or(0));
        }
    }

    /// Returns true if the run continues beyond its time limit until its cycle is complete.
    pub fn completes_cycle(&self) -> bool {
        self.whole_cycle && self.is_steered()
    }

    /// Returns the usual duration of the workload.
    pub fn expected_ms(&self) -> u64 {
        if !self.completes_cycle() || self.is_black_box() {
            return self.duration_ms();
        }
        let cycle_ms = self.cluster.system.tuning().all_episodes_ms;
        self.time_limit_ms.max(cycle_ms).saturating_add(self.warm_up_ms)
    }

    /// Returns the longest duration of the workload.
    pub fn longest_ms(&self) -> u64 {
        self.duration_ms().saturating_add(self.overtime_ms())
    }

    pub(crate) fn overtime_ms(&self) -> u64 {
        if self.completes_cycle() { MAX_OVERTIME_MS } else { 0 }
    }

    /// Returns true if one broker may lose its unsynced data. Without the ELR, a cluster promises to
    /// survive no such loss. With a flush config, the recovery point does not show what is unsynced.
    pub(crate) fn may_lose_unsynced(&self) -> bool {
        !self.keeps_unsynced && self.cluster.has_elr() && !self.flush_policy().may_sync()
    }

    /// Returns the policy with which the test topics start.
    pub(crate) fn flush_policy(&self) -> FlushPolicy {
        FlushPolicy::of(|name| self.config_override(name).map(String::as_str))
    }

    /// Returns true if the run's faults are steered episodes.
    pub fn is_steered(&self) -> bool {
        self.steered
            && self.has_episodes()
            && (self.supports_steering() || self.supports_black_box_steering())
    }

    /// Returns true if the run is steered, and not only by black-box risky states.
    pub(crate) fn is_steered_by_replicas(&self) -> bool {
        self.is_steered() && self.supports_steering()
    }

    /// Returns true if the run is steered only by black-box risky states.
    pub(crate) fn is_black_box(&self) -> bool {
        self.is_steered() && !self.supports_steering()
    }

    fn supports_steering(&self) -> bool {
        let has_partitions = self.cluster.varied_partitions || self.cluster.app.is_some();
        let has_faults = self.steered_faults().iter().all(|it| self.nemesis.faults.contains(it));
        has_partitions && has_faults && self.lacks_for_steering().is_none()
    }

    /// Returns a prerequisite of the episodes of replication that the cluster or the run lacks.
    pub(crate) fn lacks_for_steering(&self) -> Option<&'static str> {
        let cluster = &self.cluster;
        let partitions =
            self.queue.topics.len().saturating_mul(self.queue.partitions_per_topic as usize);
        let has_probes =
            cluster.system.supports(Capability::ReplicaProbes) && self.probing.interval_ms > 0;
        let prerequisites = [
            ((3..=cluster.brokers).contains(&self.replication_factor), "three replicas"),
            // Messages to a controller on the same node cannot be intercepted.
            (cluster.controllers > 0, "a dedicated controller"),
            (cluster.features.zones.is_none(), "a cluster without --zones"),
            (partitions <= MAX_PARTITIONS, "fewer partitions"),
            (has_probes, "replica probes"),
            (
                cluster.system.definition().lacks(Needs::Relays).is_none(),
                "an inter-broker listener",
            ),
            // Each of these needs periods without faults.
            (cluster.upgrade.is_none(), "a run without --upgrade-to"),
            (self.slos.is_empty(), "a run without --slo"),
        ];
        prerequisites.into_iter().find(|(is_met, _)| !is_met).map(|(_, what)| what)
    }

    pub(crate) const fn steered_faults(&self) -> &'static [FaultKind] {
        if self.cluster.app.is_some() { &APPLICATION_FAULTS } else { &STEERED_FAULTS }
    }

    /// Returns `None` unless the run's episodes aim at the risky states of an application.
    pub(crate) fn application_config(&self) -> Option<ApplicationConfig> {
        let app = self.cluster.app.as_ref().filter(|_| self.is_steered())?;
        let outputs = app
            .outputs
            .iter()
            .flat_map(|(topic, count)| (0..*count).map(|index| Key::new(topic, index)));
        Some(ApplicationConfig {
            instances: app.instances,
            outputs: outputs.collect(),
            stores: app.services.clone(),
            consumes: !app.inputs.is_empty(),
            reads_committed: app.guarantee == Some(Guarantee::ExactlyOnce)
                && self.cluster.system.supports(Capability::Transactions),
            has_fast_nodes: self.has_fast_nodes(),
            time_limit: Duration::from_millis(self.time_limit_ms),
            recovery_limit: Duration::from_millis(self.recovery_limit_ms),
        })
    }

    pub fn has_fast_nodes(&self) -> bool {
        self.cluster.system.tuning().tolerates_short_timeouts && !self.slow_nodes
    }

    /// Adds the configs of a steered run.
    pub(crate) fn add_steering_configs(&mut self) {
        self.add_short_timeouts();
        if let Some(bytes) = self.fetch_bytes() {
            self.cluster.add_default_config(FETCH_BYTES, &bytes.to_string());
        }
        let (name, value) = SEGMENT_MS;
        if self.may_lose_unsynced() && self.config_override(name).is_none() {
            self.topic_config.insert(name.to_owned(), value.to_owned());
        }
    }

    /// Adds the [`TIMEOUTS`]. Configs that constrain each other are left alone if the user has set
    /// one of them.
    pub(crate) fn add_short_timeouts(&mut self) {
        let is_fast = self.has_fast_nodes();
        for (timeouts, related) in TIMEOUTS {
            let mut names = timeouts.iter().map(|it| it.0).chain(related.iter().copied());
            let cluster = &mut self.cluster;
            if !cluster.stock_timeouts && names.all(|it| !cluster.system_config.contains_key(it)) {
                for (name, fast, slow) in timeouts {
                    cluster.add_default_config(name, if is_fast { fast } else { slow });
                }
            }
        }
    }

    /// Returns what a busy partition receives in [`FETCH_PERIOD`], if the load is light and even.
    fn fetch_bytes(&self) -> Option<f64> {
        let (rate, bytes) = (self.queue.send_rate_per_s(), self.record_bytes());
        let is_light = rate <= MAX_LIGHT_SENDS_PER_S && rate * bytes <= MAX_LIGHT_BYTES_PER_S;
        // The mix has topics of its own, and the limit applies to each partition.
        let is_even = self.workloads().iter().all(|it| it.name() == MIX)
            && self.queue.pipelined_producers == 0
            && self.vary_records.is_none();
        let records = (self.busy_rate_per_s() * FETCH_PERIOD.as_secs_f64()).ceil();
        (is_light && is_even).then(|| (records * bytes).max(MIN_FETCH_BYTES))
    }

    pub(crate) fn steered_config(&self) -> SteeredConfig {
        let number = |name: &str| self.config_override(name)?.trim().parse::<f64>().ok();
        let is_at_least = |name: &str, min: f64| number(name).is_none_or(|value| value >= min);
        // A read also ends with its segment, so other limits must be far higher.
        let has_room = self.fetch_bytes().is_some_and(|bytes| {
            let min = |name| if name == FETCH_BYTES { bytes } else { 50.0 * bytes };
            FETCH_SIZE_CONFIGS.into_iter().all(|name| is_at_least(name, min(name)))
        });
        let has_time = ["segment.ms", "replica.lag.time.max.ms", "replica.socket.timeout.ms"]
            .into_iter()
            .all(|name| is_at_least(name, 2_000.0));
        let fetches_promptly = ["replica.fetch.min.bytes", "replica.fetch.backoff.ms"]
            .into_iter()
            .all(|name| number(name).is_none());
        let is_tolerable = has_room && has_time && fetches_promptly && !self.cluster.stock_timeouts;
        SteeredConfig {
            focuses: self.focuses(),
            has_fast_nodes: self.has_fast_nodes(),
            loses_unsynced: self.may_lose_unsynced(),
            tolerable_delay: is_tolerable.then_some(FETCH_DELAY),
        }
    }
}
