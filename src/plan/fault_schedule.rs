//! Derives a run's fault schedule from its plan and seed.

use broker::topic_settings::find;
use nemesis::{Rhythm, Step};
use workloads::rng::stream;

use crate::plan::Plan;
use crate::scenario::{Ground, incidents};

/// The values of `--nemesis-trigger`, as [`history::NodeEvent`] serializes them.
pub(crate) const TRIGGERS: [&str; 4] = ["election", "isr-expansion", "truncation", "snapshot"];

/// Typical minimum duration of an incident.
const MIN_INCIDENT_MS: u64 = 500;

/// Byte configs that limit the size of a follower's Fetch response. Segment configs count because a
/// read stops at the end of a segment, and a segment rolls when its index is full.
pub(crate) const FETCH_SIZE_CONFIGS: [&str; 5] = [
    "fetch.max.bytes",
    "replica.fetch.max.bytes",
    "replica.fetch.response.max.bytes",
    "segment.bytes",
    "segment.index.bytes",
];
/// Overhead of a record that is alone in its batch.
const RECORD_AND_BATCH_BYTES: u32 = 80;
/// Typical size of a value without padding.
const MIN_VALUE_BYTES: u32 = 45;
/// Write rate that a high-latency link can sustain. TCP may never get past its initial congestion
/// window for each response, which gives 70 kB/s at a 200 ms round trip.
const LOW_RATE_BYTES_PER_S: f64 = 20_000.0;
/// Upper bound on the bytes written between two fetches in a run with incidents.
const MAX_BYTES_PER_FETCH: u64 = 50_000;

impl Plan {
    /// Generates the timed fault schedule.
    pub(crate) fn schedule(&self) -> Vec<Step> {
        let nodes = self.cluster.roles().len();
        let mut rng = stream(self.seed, "nemesis");
        let mut steps = nemesis::schedule(&self.nemesis, nodes, self.time_limit_ms, &mut rng);
        for step in &mut steps {
            step.at_ms = step.at_ms.saturating_add(self.warm_up_ms);
        }
        steps
    }

    /// Returns the steps of a run whose faults are driven by cluster state instead of time. These
    /// are a scenario's steps, or seeded incidents that run alongside the full workload. Generates
    /// more incidents than fit in the time limit.
    pub(crate) fn steps(&self) -> Option<String> {
        if let Some(scenario) = &self.scenario {
            return Some(scenario.steps.clone());
        }
        if self.nemesis.rhythm != Rhythm::Incidents || self.nemesis.faults.is_empty() {
            return None;
        }
        let ground = Ground {
            keys: self.queue.keys(),
            replicas: self.replication_factor,
            outsiders: self.cluster.brokers.saturating_sub(self.replication_factor),
            spare_controllers: match self.cluster.controllers {
                0 => (self.cluster.brokers.saturating_sub(1)) / 2,
                // Incidents target only brokers and the active controller.
                _ => u32::MAX,
            },
            min_isr: u32::try_from(self.setting("min.insync.replicas", 2)).unwrap_or(u32::MAX),
            controller_timeout_ms: self.setting("controller.socket.timeout.ms", 4_000),
            session_ms: self.setting("broker.session.timeout.ms", 9_000),
            lag_ms: self.setting("replica.lag.time.max.ms", 3_000),
            fetch_timeout_ms: self.setting("replica.socket.timeout.ms", 3_000),
            fetches_whole: self.has_low_write_rate()
                && self.config_override("segment.ms").is_none()
                && FETCH_SIZE_CONFIGS
                    .iter()
                    .all(|name| self.setting(name, MAX_BYTES_PER_FETCH) >= MAX_BYTES_PER_FETCH),
            recovery_limit_ms: self.recovery_limit_ms,
            faults: self.nemesis.faults.clone(),
        };
        let count = 1 + self.time_limit_ms / MIN_INCIDENT_MS;
        let steps = incidents(&ground, count, &mut stream(self.seed, "incidents"));
        Some(match self.warm_up_ms {
            0 => format!("load on\n{steps}"),
            ms => format!("load on\nsleep {ms}ms\n{steps}"),
        })
    }

    /// Returns true if the write rate is low enough for a follower to keep up over a high-latency
    /// link. Extra topics rule this out, because they have 1 MB records.
    fn has_low_write_rate(&self) -> bool {
        let value_bytes = self.vary_records.unwrap_or(self.queue.producer.value_bytes);
        let record_bytes = f64::from(value_bytes.max(MIN_VALUE_BYTES) + RECORD_AND_BATCH_BYTES);
        self.workload == workloads::registry::QUEUE
            && !self.queue.extra_topics
            && self.queue.rate_per_s * record_bytes <= LOW_RATE_BYTES_PER_S
    }

    /// Returns the topic override of a config, or else its broker override.
    fn config_override(&self, name: &str) -> Option<&String> {
        let broker_name = find(name).map_or(name, |setting| setting.broker_name);
        self.topic_config.get(name).or_else(|| self.cluster.system_config.get(broker_name))
    }

    /// Returns a numeric config override, or the rig's default `default`.
    fn setting(&self, name: &str, default: u64) -> u64 {
        self.config_override(name)
            .and_then(|config_override| config_override.parse().ok())
            .unwrap_or(default)
    }
}

#[cfg(test)]
mod tests {
    use crate::plan::patch::tests::plan;

    /// Returns true if a run with `flags` expects high-latency followers to stay in the ISR.
    fn expects_delayed_followers_in_isr(flags: &str) -> bool {
        let line = format!(
            "--seed 1 --nemesis-rhythm incidents --nemesis kill,impair --time-limit 60s --rate 100 \
             --value-bytes 100 --system-config replica.lag.time.max.ms=2000 {flags}"
        );
        let steps = plan(&line).map(|plan| plan.steps());
        steps.unwrap_or_else(|error| panic!("{error}")).unwrap().contains("expect isr of")
    }

    #[test]
    fn delayed_followers_are_expected_in_isr_only_without_small_fetch_limits() {
        assert!(expects_delayed_followers_in_isr(""));
        for limit in [
            "--topic-config segment.index.bytes=100",
            "--system-config log.index.size.max.bytes=100",
            "--topic-config segment.bytes=1000",
            "--system-config log.segment.bytes=1000",
            "--topic-config segment.ms=500",
            "--system-config log.roll.ms=500",
            "--system-config replica.fetch.max.bytes=1000",
            "--extra-topics",
        ] {
            assert!(!expects_delayed_followers_in_isr(limit), "{limit}");
        }
        assert!(expects_delayed_followers_in_isr("--topic-config segment.bytes=100000000"));
    }
}
