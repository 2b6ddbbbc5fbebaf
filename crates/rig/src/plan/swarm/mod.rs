//! Randomizes a run's configs, clients and faults from its seed (swarm testing, Groce et al. 2012).
//!
//! The choices are options of `highwater test`, so a run can be repeated and modified without
//! `--swarm`. Each option keeps its default in many runs, because enabling everything at once hides
//! bugs. No generated combination permits data loss.

mod background;
mod clients;
mod features;
mod records;
mod support;
mod timeouts;

use std::collections::BTreeSet;

use history::Capability;
use nemesis::FaultKind;
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use workloads::rng::{Stream, stream};

use self::support::is_supported;
pub(super) use self::timeouts::{CLASSIC_CONFIGS, CONSUMER_PROTOCOL_CONFIGS};
use self::timeouts::{SHORT_JVM_TIMEOUTS, SHORT_SESSIONS, SHORT_TIMEOUTS};
use crate::plan::fault_schedule::FETCH_SIZE_CONFIGS;
use crate::plan::flag::GivenFlag;
use crate::plan::system::SystemKind;
use crate::systems::Tuning;

/// The inputs to randomization other than the seed.
#[derive(Clone, Debug)]
pub(crate) struct Environment {
    pub system: SystemKind,
    pub version: String,
    /// The broker count, if set explicitly.
    pub brokers: Option<u32>,
    /// Faults available on this host.
    pub faults: Vec<FaultKind>,
}

/// A flag or config name and its candidate values.
type Choice = (&'static str, &'static [&'static str]);

/// Flags that are randomized for every system.
const CHOICES: &[Choice] = &[
    ("controllers", &["3"]),
    ("partitions", &["1", "2", "8"]),
    ("topics", &["orders", "a,b,c"]),
    ("producers", &["1", "4"]),
    ("pipelined-producers", &["1", "2"]),
    ("linger", &["0ms", "1ms", "30ms", "100ms"]),
    ("delivery-timeout", &["5s", "10s"]),
    ("compression", &["gzip", "snappy", "lz4"]),
    ("consumer-mode", &["assign", "subscribe"]),
    ("resubscribe-every", &["0s", "2s"]),
    ("crash-every", &["0s", "4s"]),
    ("target", &["leader", "followers", "n2", "all", "majority", "controller"]),
];

/// Probability of `--extra-topics`, whose checks no other workload covers.
const EXTRA_TOPICS: f64 = 0.7;

/// Weighted choices for `--nemesis-rhythm`. Incidents find the most bugs, and the other patterns
/// find unanticipated ones.
const RHYTHMS: &[&str] = &[
    "incidents",
    "incidents",
    "incidents",
    "incidents",
    "incidents",
    "incidents",
    "bursts",
    "steady",
];

/// The faults that incidents rely on most.
const INCIDENT_FAULTS: &[&str] = &["kill", "stop", "partition", "intercept", "impair", "reassign"];

/// Record value sizes, each with a rate that is low enough for several concurrent runs.
const SIZES: &[(&str, &str)] =
    &[("100", "500"), ("1000", "300"), ("20000", "80"), ("200000", "15")];

/// Topic configs for both systems.
const TOPIC_CONFIGS: &[Choice] = &[
    ("min.insync.replicas", &["1", "1", "3"]),
    ("index.interval.bytes", &["0", "100"]),
    ("segment.ms", &["500", "2000"]),
    ("compression.type", &["lz4", "gzip", "snappy", "uncompressed"]),
    ("message.timestamp.type", &["LogAppendTime"]),
    ("flush.messages", &["1"]),
];

/// Topic configs for the in-repo broker only. Kafka rejects values this small.
const SMALL_SEGMENT_CONFIGS: &[Choice] = &[("segment.bytes", &["1000", "5000", "100000"])];

/// Broker configs for both systems.
const BROKER_CONFIGS: &[Choice] = &[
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
const EXTENSION_CONFIGS: &[Choice] = &[("leader.elections.per.pass", &["1"])];
/// Disables ELR in half of the in-repo broker's runs, which changes how the last ISR member is
/// handled.
const NO_ELR: &str = "eligible.leader.replicas.enable=false";

/// Snapshot intervals small enough for several metadata snapshots per run.
const SNAPSHOTS_AFTER: [&str; 2] =
    ["metadata.log.entries.between.snapshots=10", "metadata.log.entries.between.snapshots=40"];

/// Defaults for incident runs, so that each partition gets a few writes between two steps.
const INCIDENT_DEFAULTS: &[(&str, &str)] = &[("topics", "orders"), ("partitions", "2")];
/// Operations per second in incident runs. The rate is low to allow many concurrent runs: a write
/// costs the cluster about 1 ms of CPU, and a large write several ms.
const INCIDENT_RATE: &str = "100";
const MAX_INCIDENT_VALUE_BYTES: u32 = 1000;

/// Probability that an incident run tests in-sync followers on high-latency links. Such a run omits
/// [`FETCH_SIZE_CONFIGS`] and [`LOW_LATENCY_CONFIGS`], so that one small Fetch response holds all new data.
const HIGH_LATENCY_PROBABILITY: f64 = 0.1;
const LOW_LATENCY_CONFIGS: [&str; 4] =
    ["segment.ms", "log.roll.ms", "replica.lag.time.max.ms", "preallocate"];
const HIGH_LATENCY_LAG: &str = "replica.lag.time.max.ms=2000";

const MIN_ISR: &str = "min.insync.replicas";

/// Additional configs for both systems, covering full indexes and time-based behavior.
const TIMER_CONFIGS: &[(&str, Choice)] = &[
    ("topic-config", ("segment.index.bytes", &["100", "1000"])),
    ("topic-config", ("segment.jitter.ms", &["300"])),
    ("topic-config", ("flush.ms", &["100"])),
    ("system-config", ("leader.imbalance.check.interval.seconds", &["1"])),
    ("system-config", ("connections.max.idle.ms", &["3000"])),
    ("system-config", ("replica.fetch.min.bytes", &["1000"])),
    ("system-config", ("group.initial.rebalance.delay.ms", &["0", "300"])),
];
/// Segment preallocation for the in-repo broker. `segment.bytes` keeps the allocated files small.
const PREALLOCATED: [&str; 2] = ["preallocate=true", "segment.bytes=100000"];

/// Consumer configs.
const CONSUMER_CONFIGS: &[Choice] = &[
    ("fetch.min.bytes", &["1", "100000"]),
    ("fetch.wait.max.ms", &["5", "300"]),
    ("fetch.message.max.bytes", &["1000", "30000"]),
    ("check.crcs", &["true"]),
];

/// Generates the flags for `seed`, omitting those that `given` already sets.
pub(crate) fn draw(seed: u64, environment: &Environment, given: &[GivenFlag]) -> Vec<GivenFlag> {
    draw_with(seed, environment, given, clients::has_java)
}

/// `has_java` starts a JVM, and so is called only if the seed chooses the Java client.
fn draw_with(
    seed: u64,
    environment: &Environment,
    given: &[GivenFlag],
    has_java: fn() -> bool,
) -> Vec<GivenFlag> {
    let (system, tuning) = (environment.system, environment.system.tuning());
    let capabilities = system.definition().capabilities_of(&environment.version);
    let mut draw =
        Draw { system, capabilities, tuning, rng: stream(seed, "swarm"), drawn: Vec::new() };
    let interval = *["1500ms", "2500ms", "4s"].choose(&mut draw.rng).unwrap_or(&"3s");
    draw.flag("nemesis-interval", interval);
    let brokers = *[3, 3, 4, 5].choose(&mut draw.rng).unwrap_or(&3);
    if brokers != 3 {
        draw.flag("brokers", &brokers.to_string());
    }
    draw.clients();
    if draw.rng.random_bool(0.5)
        && let Some((bytes, rate)) = SIZES.choose(&mut draw.rng)
    {
        draw.flag("value-bytes", bytes);
        draw.flag("rate", rate);
    }
    let rhythm = *RHYTHMS.choose(&mut draw.rng).unwrap_or(&"steady");
    let schedule_flags = ["upgrade-to", "nemesis-trigger", "target", "network-partition"];
    let needs_schedule = schedule_flags.iter().any(|name| has_flag(given, name));
    let rhythm = if needs_schedule && rhythm == "incidents" { "steady" } else { rhythm };
    if rhythm != "steady" {
        draw.flag("nemesis-rhythm", rhythm);
    }
    let incidents = rhythm == "incidents";
    if incidents {
        draw.incident_load();
    }
    let is_fast = tuning.tolerates_short_timeouts;
    for (share, settings) in if is_fast { SHORT_TIMEOUTS } else { SHORT_JVM_TIMEOUTS } {
        let is_drawn = draw.rng.random_bool(*share);
        // Always shorten the broker session in incident runs, because incidents wait for dead
        // brokers to be fenced.
        if is_drawn || (incidents && settings[0].starts_with("broker.session")) {
            draw.settings(settings);
        }
    }
    for (flag, setting) in SHORT_SESSIONS.iter().filter(|_| is_fast) {
        draw.flag(flag, setting);
    }
    for (flag, choices, is_known) in [
        ("topic-config", TOPIC_CONFIGS, true),
        ("topic-config", SMALL_SEGMENT_CONFIGS, system.supports(Capability::SmallSegments)),
        ("system-config", BROKER_CONFIGS, true),
        ("system-config", EXTENSION_CONFIGS, false),
        ("consumer-config", CONSUMER_CONFIGS, true),
    ] {
        for choice in choices {
            // Sample unsupported configs too, so that later choices do not depend on the system.
            let before = draw.drawn.len();
            draw.maybe(choice, Some(flag));
            if !is_known && !tuning.has_extension(choice.0) {
                draw.drawn.truncate(before);
            }
        }
    }
    draw.groups(seed, given);
    draw.restart(seed);
    draw.election(seed);
    draw.comparison(seed);
    draw.timer_configs(seed);
    draw.background_work(seed);
    let has_high_latency = draw.high_latency(seed, incidents);
    let possible = draw.possible_faults(&environment.faults, given);
    let faults = draw.faults(&possible, if incidents { INCIDENT_FAULTS } else { &[] });
    draw.fsync(seed, incidents, &faults, given);
    draw.features(seed, incidents, &faults, given);
    draw.records(seed, incidents, given);
    if !has_high_latency {
        draw.transactions(seed, given);
    }
    draw.client_library(seed, &environment.version, given, has_java);
    let mut drawn = draw.drawn;
    if drawn.iter().any(is_large) {
        // Drop the small segment size: each large record would roll a segment, which makes crash
        // recovery slow.
        drawn.retain(|flag| !flag.values.iter().any(|value| value.starts_with("segment.bytes=")));
    }
    drawn.retain(|flag| !is_given(flag, given) && is_supported(flag, system));
    if drawn.iter().chain(given).any(|it| it.name == "nemesis-rhythm" && it.values == ["incidents"])
    {
        // Incidents choose their own nodes.
        drawn.retain(|flag| flag.name != "target");
    }
    if environment.brokers.is_some_and(|brokers| brokers < 3) {
        drawn.retain(|flag| !flag.values.iter().any(|value| value == "min.insync.replicas=3"));
    }
    drawn
}

fn has_flag(flags: &[GivenFlag], name: &str) -> bool {
    flags.iter().any(|flag| flag.name == name)
}

/// Returns true if the given faults, or else the generated ones, include `fault`.
fn may_inject(fault: &str, drawn: &[String], given: &[GivenFlag]) -> bool {
    if let Some(script) = given.iter().find(|flag| flag.name == "nemesis-script") {
        // Steps spell `power-off` as `power off`, and a script in a file may contain any fault.
        let keyword = fault.split('-').next().unwrap_or(fault);
        return script.values.iter().any(|text| text.starts_with('@') || text.contains(keyword));
    }
    let given = given.iter().find(|flag| flag.name == "nemesis").map(|flag| &flag.values);
    let mut faults = given.map_or(drawn, Vec::as_slice).iter().flat_map(|value| value.split(','));
    faults.any(|name| name == fault || name == "all")
}

/// Returns true if `flag` sets a record size that is too large for incident runs.
fn is_large(flag: &GivenFlag) -> bool {
    let large =
        |bytes: &String| bytes.parse().is_ok_and(|bytes: u32| bytes > MAX_INCIDENT_VALUE_BYTES);
    flag.name == "value-bytes" && flag.values.iter().any(large)
}

/// Returns true if `given` overrides `drawn`. Configs match by name, and `--nemesis-script`
/// overrides all nemesis flags.
fn is_given(drawn: &GivenFlag, given: &[GivenFlag]) -> bool {
    let setting = |value: &String| value.split('=').next().map(str::to_owned);
    let names: BTreeSet<_> = drawn.values.iter().map(setting).collect();
    given.iter().any(|given| {
        let of_nemesis =
            ["nemesis", "nemesis-interval", "nemesis-rhythm", "target", "network-partition"];
        if given.name == "nemesis-script" && of_nemesis.contains(&drawn.name.as_str()) {
            return true;
        }
        if given.name == "vary-records" && drawn.name == "value-bytes" {
            return true;
        }
        given.name == drawn.name
            && (!drawn.name.ends_with("-config")
                || given.values.iter().any(|value| names.contains(&setting(value))))
    })
}

struct Draw {
    system: SystemKind,
    capabilities: &'static [Capability],
    tuning: Tuning,
    rng: Stream,
    drawn: Vec<GivenFlag>,
}

impl Draw {
    fn flag(&mut self, name: &str, value: &str) {
        self.drawn.push(GivenFlag::new(name, value));
    }

    fn has_setting(&self, name: &str) -> bool {
        let mut values = self.drawn.iter().flat_map(|flag| &flag.values);
        values.any(|value| value.split_once('=').is_some_and(|(known, _)| known == name))
    }

    /// Samples the options that apply to every run.
    fn clients(&mut self) {
        for choice in CHOICES {
            self.maybe(choice, None);
        }
        if self.rng.random_bool(EXTRA_TOPICS) {
            self.flag("extra-topics", "true");
        }
    }

    /// Selects a light load of small records on few partitions.
    fn incident_load(&mut self) {
        for (name, value) in INCIDENT_DEFAULTS {
            if !self.drawn.iter().any(|flag| flag.name == *name) {
                self.flag(name, value);
            }
        }
        self.drawn.retain(|flag| flag.name != "rate" && !is_large(flag));
        self.flag("rate", INCIDENT_RATE);
    }

    /// Configures some incident runs for high-latency followers. Returns true for those.
    fn high_latency(&mut self, seed: u64, incidents: bool) -> bool {
        if !incidents || !stream(seed, "swarm, afar").random_bool(HIGH_LATENCY_PROBABILITY) {
            return false;
        }
        let conflicts = |value: &String| {
            let name = value.split('=').next().unwrap_or_default();
            FETCH_SIZE_CONFIGS.contains(&name) || LOW_LATENCY_CONFIGS.contains(&name)
        };
        self.drawn.retain(|flag| flag.name != "extra-topics" && !flag.values.iter().any(conflicts));
        self.settings(&[HIGH_LATENCY_LAG]);
        true
    }

    /// Samples `--final-restart` and frequent metadata snapshots, to test recovery of state that
    /// exists only in a snapshot.
    fn restart(&mut self, seed: u64) {
        let mut rng = stream(seed, "swarm, restart");
        if rng.random_bool(0.6) && !self.is_rejected_after_restart() {
            self.flag("final-restart", "true");
        }
        if let Some(entries) = SNAPSHOTS_AFTER.choose(&mut rng)
            && self.tuning.has_extension(entries)
            && rng.random_bool(0.7)
        {
            self.settings(&[entries]);
        }
    }

    /// Returns true for Kafka with pipelined producers, which it rejects after a full restart. See
    /// `docs/findings.md`.
    fn is_rejected_after_restart(&self) -> bool {
        !self.tuning.resumes_pipelined_producers
            && self.drawn.iter().any(|flag| flag.name == "pipelined-producers")
    }

    /// Samples `--final-election`, which checks that returning leaders have the complete log.
    fn election(&mut self, seed: u64) {
        if stream(seed, "swarm, election").random_bool(0.5) {
            self.flag("final-election", "true");
        }
    }

    /// Samples `--compare-after-restart`, which reveals state that was never persisted.
    fn comparison(&mut self, seed: u64) {
        if stream(seed, "swarm, comparison").random_bool(0.5) && !self.is_rejected_after_restart() {
            self.flag("compare-after-restart", "true");
        }
    }

    /// Samples more configs from separate random streams, so that existing seeds keep their other
    /// choices.
    fn timer_configs(&mut self, seed: u64) {
        if self.tuning.has_extension(NO_ELR)
            && stream(seed, "swarm, eligible leader replicas").random_bool(0.5)
        {
            self.settings(&[NO_ELR]);
        }
        let mut rng = stream(seed, "swarm, more settings");
        for (flag, (name, values)) in TIMER_CONFIGS {
            let (is_drawn, value) = (rng.random_bool(0.2), values.choose(&mut rng));
            // Kafka's followers overflow a small index; see `docs/findings.md`.
            if *name == "segment.index.bytes" && !self.system.supports(Capability::SmallSegments) {
                continue;
            }
            if let Some(value) = value.filter(|_| is_drawn && !self.has_setting(name)) {
                self.flag(flag, &format!("{name}={value}"));
            }
        }
        if rng.random_bool(0.2)
            && self.system.supports(Capability::SmallSegments)
            && !self.has_setting("segment.bytes")
        {
            for setting in PREALLOCATED {
                self.flag("topic-config", setting);
            }
        }
    }

    /// Samples static membership and the group protocol.
    fn groups(&mut self, seed: u64, given: &[GivenFlag]) {
        let mut rng = stream(seed, "swarm, groups");
        if rng.random_bool(0.5) {
            self.flag("static-members", "false");
        }
        let sets = |flag: &GivenFlag, matches: fn((&str, &str)) -> bool| {
            let mut configs = flag.values.iter().filter_map(|value| value.split_once('='));
            flag.name == "consumer-config" && configs.any(matches)
        };
        let is_classic = |flag: &GivenFlag| sets(flag, |(name, _)| CLASSIC_CONFIGS.contains(&name));
        if rng.random_bool(0.3)
            && self.capabilities.contains(&Capability::ConsumerGroupProtocol)
            && !given.iter().any(is_classic)
        {
            for (flag, setting) in CONSUMER_PROTOCOL_CONFIGS {
                self.flag(flag, setting);
            }
        }
        let mut flags = given.iter().chain(&self.drawn);
        if flags.any(|flag| sets(flag, |config| config == ("group.protocol", "consumer"))) {
            self.drawn.retain(|flag| !is_classic(flag));
        }
    }

    /// Keeps acknowledged writes durable under `power-off`, which discards the page cache. Also
    /// enables fsync in some other runs.
    fn fsync(&mut self, seed: u64, incidents: bool, faults: &[String], given: &[GivenFlag]) {
        let samples_fsync = self.rng.random_bool(0.15);
        let may_be_lost = may_inject("power-off", faults, given);
        let moves = may_inject("reassign", faults, given);
        if may_be_lost
            && self.tuning.tolerates_unsynced_power_off
            && !incidents
            && !moves
            && self.target_single_node(seed, given)
        {
            return;
        }
        if may_be_lost || samples_fsync {
            self.flag("system-config", self.tuning.fsync_config);
        }
    }

    /// Randomly decides whether to confine all faults to one node, and returns true if so. Another
    /// replica then has every acknowledged record, so fsync can stay off. This tests recovery from
    /// partially written logs, which runs with fsync never produce.
    fn target_single_node(&mut self, seed: u64, given: &[GivenFlag]) -> bool {
        let is_set = |flag: &GivenFlag| {
            matches!(flag.name.as_str(), "target" | "nemesis-script")
                || flag.values.iter().any(|value| value.starts_with(MIN_ISR))
        };
        if given.iter().any(is_set) || !stream(seed, "swarm, power of one").random_bool(0.8) {
            return false;
        }
        self.drawn.retain(|flag| !is_set(flag));
        self.flag("target", "n2");
        for flag in ["topic-config", "system-config"] {
            self.flag(flag, &format!("{MIN_ISR}=2"));
        }
        true
    }

    /// Adds the broker configs that have not been chosen yet.
    fn settings(&mut self, settings: &[&str]) {
        for setting in settings {
            if !self.has_setting(setting.split('=').next().unwrap_or_default()) {
                self.flag("system-config", setting);
            }
        }
    }

    /// Picks one of the values or keeps the default. If `flag` is given, the choice is a config
    /// that is passed with that flag.
    fn maybe(&mut self, (name, values): &Choice, flag: Option<&str>) {
        // There are many configs, so change only a few per run.
        let share = if flag.is_some() { 0.25 } else { 0.4 };
        let (is_drawn, value) = (self.rng.random_bool(share), values.choose(&mut self.rng));
        let Some(value) = value.filter(|_| is_drawn) else { return };
        match flag {
            None => self.flag(name, value),
            Some(flag) => self.flag(flag, &format!("{name}={value}")),
        }
    }

    /// Samples a subset of the `possible` faults, with a higher probability for the `favoured`
    /// ones.
    fn faults(&mut self, possible: &[FaultKind], favoured: &[&str]) -> Vec<String> {
        let share = *[0.2, 0.4, 0.7].choose(&mut self.rng).unwrap_or(&0.4);
        let mut drawn = Vec::new();
        // Iterate over the whole catalog, so that an unavailable fault does not shift the other
        // choices.
        for fault in FaultKind::scheduled().filter(|fault| !fault.changes_topics()) {
            let name = fault.to_string();
            let share = if favoured.contains(&name.as_str()) { 0.85 } else { share };
            if self.rng.random_bool(share)
                && possible.contains(&fault)
                && support::may_inject(fault, self.system)
            {
                drawn.push(name);
            }
        }
        if drawn.is_empty() {
            drawn.push("kill".to_owned());
        }
        self.flag("nemesis", &drawn.join(","));
        drawn
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SYNCED: &str = "log.durability=fsync";
    const SYNCED_BY_KAFKA: &str = "log.flush.interval.messages=1";

    fn draw(seed: u64, environment: &Environment, given: &[GivenFlag]) -> Vec<GivenFlag> {
        draw_with(seed, environment, given, || true)
    }

    fn environment() -> Environment {
        Environment {
            system: SystemKind::Highwater,
            version: String::new(),
            brokers: None,
            faults: FaultKind::scheduled().collect(),
        }
    }

    fn words(flags: &[GivenFlag]) -> String {
        flags.iter().flat_map(GivenFlag::words).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn small_indexes_are_not_chosen_for_kafka() {
        for (system, expected) in [(SystemKind::Highwater, true), (SystemKind::Kafka, false)] {
            let environment = Environment { system, ..environment() };
            let flags = (0..50).flat_map(|seed| draw(seed, &environment, &[]));
            let mut values = flags.flat_map(|flag| flag.values);
            assert_eq!(values.any(|value| value.starts_with("segment.index.bytes=")), expected);
        }
    }

    #[test]
    fn generated_flags_are_deterministic_and_vary_by_seed() {
        assert_eq!(draw(7, &environment(), &[]), draw(7, &environment(), &[]));
        let all: BTreeSet<String> =
            (0..100).map(|seed| words(&draw(seed, &environment(), &[]))).collect();
        assert!(all.len() > 95, "{}", all.len());
    }

    #[test]
    fn power_off_is_generated_only_with_fsync_or_a_single_target() {
        for system in [SystemKind::Highwater, SystemKind::Kafka] {
            let drawn = (0..300)
                .map(|seed| words(&draw(seed, &Environment { system, ..environment() }, &[])));
            let (lost, _): (Vec<_>, Vec<_>) = drawn.partition(|drawn| drawn.contains("power-off"));
            assert!(lost.len() > 50);
            let synced =
                |drawn: &&String| drawn.contains(SYNCED) || drawn.contains(SYNCED_BY_KAFKA);
            let (synced, others): (Vec<_>, Vec<_>) = lost.iter().partition(synced);
            assert!(synced.len() > 30);
            assert_eq!(others.len() > 3, system == SystemKind::Highwater);
            for drawn in others {
                let faults = drawn.split(' ').find(|word| word.starts_with("--nemesis="));
                assert!(faults.is_some_and(|faults| !faults.contains("reassign")), "{drawn}");
                assert!(drawn.contains("--target=n2"), "{drawn}");
                assert_eq!(drawn.matches("min.insync.replicas=2").count(), 2, "{drawn}");
                assert_eq!(drawn.matches("min.insync.replicas").count(), 2, "{drawn}");
            }
        }
    }

    #[test]
    fn given_power_off_with_reassignment_always_enables_fsync() {
        for faults in ["reassign,power-off", "all"] {
            let given = [GivenFlag { name: "nemesis".to_owned(), values: vec![faults.to_owned()] }];
            for seed in 0..50 {
                let drawn = words(&draw(seed, &environment(), &given));
                assert!(drawn.contains(SYNCED), "seed {seed}: {drawn}");
            }
        }
    }

    #[test]
    fn scripted_power_off_always_enables_fsync() {
        for script in ["5s power-off all", "@steps.txt"] {
            let given = [GivenFlag { name: "nemesis-script".into(), values: vec![script.into()] }];
            for seed in 0..50 {
                assert!(words(&draw(seed, &environment(), &given)).contains(SYNCED), "seed {seed}");
            }
        }
    }

    #[test]
    fn explicit_flags_are_not_randomized() {
        let given = |name: &str, value: &str| GivenFlag {
            name: name.to_owned(),
            values: vec![value.to_owned()],
        };
        let mine = [given("linger", "5ms"), given("topic-config", "segment.bytes=9999")];
        let script = [given("nemesis-script", "5s kill n1")];
        for seed in 0..200 {
            let drawn = words(&draw(seed, &environment(), &mine));
            assert!(!drawn.contains("--linger") && !drawn.contains("segment.bytes"), "{drawn}");
            let drawn = words(&draw(seed, &environment(), &script));
            assert!(!drawn.contains("nemesis") && !drawn.contains("--target"), "{drawn}");
        }
    }

    #[test]
    fn all_choices_occur_and_kafka_gets_only_supported_configs() {
        let kafka = Environment { system: SystemKind::Kafka, ..environment() };
        let all: String = (0..300).map(|seed| words(&draw(seed, &kafka, &[]))).collect();
        assert!(all.contains("nemesis-rhythm=incidents") && all.contains("nemesis-rhythm=bursts"));
        for (name, values) in
            CHOICES.iter().chain(TOPIC_CONFIGS).chain(BROKER_CONFIGS).chain(CONSUMER_CONFIGS)
        {
            for value in *values {
                assert!(all.contains(&format!("{name}={value}")), "{name}={value}");
            }
        }
        for (name, _) in SMALL_SEGMENT_CONFIGS.iter().chain(EXTENSION_CONFIGS) {
            assert!(!all.contains(name), "{name}");
        }
    }

    #[test]
    fn records_vary_in_codec_and_shape_and_are_large_only_where_they_fit() {
        let runs: Vec<String> =
            (0..200).map(|seed| words(&draw(seed, &environment(), &[]))).collect();
        for expected in ["compression=zstd", "type=zstd", "records=1000", "records=990000"] {
            assert!(runs.iter().any(|run| run.contains(expected)), "{expected}");
        }
        for run in runs.iter().filter(|run| run.contains("vary-records")) {
            assert!(!run.contains("value-bytes"), "{run}");
            let is_limited = run.contains("incidents") || run.contains("segment.bytes");
            assert_eq!(run.contains("records=1000"), is_limited, "{run}");
        }
    }

    #[test]
    fn transactions_and_the_java_client_are_chosen_where_they_can_run() {
        let all = |environment: &Environment, given: &[GivenFlag]| -> String {
            (0..60).map(|seed| words(&draw(seed, environment, given)) + " ").collect()
        };
        let (system, version) = (SystemKind::Kafka, "3.9.1".to_owned());
        let drawn = all(&Environment { system, version, ..environment() }, &[]);
        for expected in ["queue,txn", "queue,eos", "txn-coordinator", "--client=java:3.9.1"] {
            assert!(drawn.contains(expected), "{expected}");
        }
        assert!(all(&environment(), &[]).contains("--client=java "));
        let mut without_java = (0..60).map(|seed| draw_with(seed, &environment(), &[], || false));
        assert!(without_java.all(|flags| !has_flag(&flags, "client")));
        let retention = GivenFlag::new("topic-config", "retention.ms=5000");
        assert!(!all(&environment(), &[retention]).contains("--workload"));
        let drawn = all(&environment(), &[GivenFlag::new("client", "exec:driver")]);
        assert!(!drawn.contains("--workload") && !drawn.contains("--client"));
    }

    #[test]
    fn consumer_group_protocol_is_not_chosen_before_kafka_4() {
        for (version, expected) in [("3.9.1", false), ("7.6.1-ccs", false), ("4.0.0", true)] {
            let (system, version) = (SystemKind::Kafka, version.to_owned());
            let kafka = Environment { system, version, ..environment() };
            let all: String = (0..50).map(|seed| words(&draw(seed, &kafka, &[]))).collect();
            assert_eq!(all.contains("group.protocol=consumer"), expected, "{}", kafka.version);
        }
    }
}
