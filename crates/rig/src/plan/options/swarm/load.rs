//! Randomizes the size of the cluster and the load on it.

use std::time::Duration;

use cluster::NodeName;
use history::lane::Codec;
use nemesis::FaultKind;
use nemesis::NodeTarget;
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use workloads::ConsumerMode;

use super::choice::Choice;
use super::draw::Draw;

/// Probability that one of the [`options`] does not keep its default.
const OPTION_PROBABILITY: f64 = 0.4;
/// Probability of `--extra-topics`, whose checks no other workload covers.
const EXTRA_TOPICS_PROBABILITY: f64 = 0.7;
/// Record value sizes, each with a rate that is low enough for several concurrent runs.
const SIZES: [(u32, f64); 4] = [(100, 500.0), (1000, 300.0), (20_000, 80.0), (200_000, 15.0)];
/// Operations per second in episode runs. The rate is low to allow many concurrent runs: a write
/// costs the cluster about 1 ms of CPU, and a large write several ms.
const EPISODE_RATE: f64 = 100.0;
/// Probability that a run without episodes has [`MANY_PARTITIONS`] in each topic.
const MANY_PARTITIONS_PROBABILITY: f64 = 0.2;
const MANY_PARTITIONS: u32 = 250;
pub(super) const MAX_EPISODE_VALUE_BYTES: u32 = 1000;
/// A cold JVM on a small host needs seconds for a write. An overdue send replaces its producer, whose
/// successor must connect before it sends, so with a shorter timeout the workload may never catch up.
const COLD_DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the target of the runs that confine their faults to one node.
pub(super) fn single_node() -> NodeTarget {
    NodeTarget::Nodes([NodeName::new(2)].into())
}

/// Returns the candidates for each option that is randomized on every system.
pub(super) fn options() -> [Vec<Choice>; 12] {
    use NodeTarget::{All, Controller, Followers, Leader, Majority};
    let targets = [Leader(None), Followers(None), single_node(), All, Majority, Controller];
    [
        vec![Choice::Controllers(3)],
        [1, 2, 8].map(Choice::Partitions).into(),
        vec![Choice::Topics(&["orders"]), Choice::Topics(&["a", "b", "c"])],
        [1, 4].map(Choice::Producers).into(),
        [1, 2].map(Choice::PipelinedProducers).into(),
        [0, 1, 30, 100].map(Duration::from_millis).map(Choice::Linger).into(),
        [5, 10].map(Duration::from_secs).map(Choice::DeliveryTimeout).into(),
        [Codec::Gzip, Codec::Snappy, Codec::Lz4].map(Choice::Compression).into(),
        [ConsumerMode::Assign, ConsumerMode::Subscribe].map(Choice::ConsumerMode).into(),
        [0, 2].map(Duration::from_secs).map(Choice::ResubscribeEvery).into(),
        [0, 4].map(Duration::from_secs).map(Choice::CrashEvery).into(),
        targets.map(|target| Choice::Targets(vec![target])).into(),
    ]
}

/// Returns true for a record size that is too large for episode runs.
pub(super) const fn is_large(choice: &Choice) -> bool {
    matches!(choice, Choice::ValueBytes(bytes) if *bytes > MAX_EPISODE_VALUE_BYTES)
}

impl Draw<'_> {
    pub(super) fn topology_and_load(&mut self) {
        if let Some(&Some(count)) = [None, None, Some(4), Some(5)].choose(&mut self.rng) {
            self.add(Choice::Brokers(count));
        }
        for candidates in options() {
            let choice = self.maybe(OPTION_PROBABILITY, &candidates);
            self.choices.extend(choice);
        }
        if self.rng.random_bool(EXTRA_TOPICS_PROBABILITY) {
            self.add(Choice::ExtraTopics(true));
        }
        if self.rng.random_bool(0.5)
            && let Some(&(bytes, rate)) = SIZES.choose(&mut self.rng)
        {
            self.choices.extend([Choice::ValueBytes(bytes), Choice::Rate(rate)]);
        }
    }

    /// Spreads a light load over so many partitions that most are idle at any time. Half of these
    /// runs have graceful stops, by default of the active controller, which has many logs to close.
    pub(super) fn many_partitions(&mut self) {
        if self.chose_episodes() || !self.happens("many partitions", MANY_PARTITIONS_PROBABILITY) {
            return;
        }
        self.remove(|it| matches!(it, Choice::Partitions(_) | Choice::Rate(_)) || is_large(it));
        self.choices.extend([Choice::Partitions(MANY_PARTITIONS), Choice::Rate(EPISODE_RATE)]);
        if self.environment.faults.contains(&FaultKind::STOP)
            && self.happens("stops of the controller", 0.5)
        {
            // An earlier target can be what keeps a power loss within the failure bound.
            self.add_default(Choice::Targets(vec![NodeTarget::Controller]));
            for choice in &mut self.choices {
                match choice {
                    Choice::Faults(faults) if !faults.contains(&FaultKind::STOP) => {
                        faults.push(FaultKind::STOP);
                    }
                    _ => {}
                }
            }
        }
    }

    /// Lightens the load of nodes that are still slow, such as eight JVMs that have just started.
    pub(super) fn cold_load(&mut self) {
        if self.tuning.starts_slowly {
            self.remove(|choice| match choice {
                Choice::Rate(rate) => *rate > EPISODE_RATE,
                _ => matches!(choice, Choice::DeliveryTimeout(_)),
            });
            self.add_default(Choice::Rate(EPISODE_RATE));
            self.add(Choice::DeliveryTimeout(COLD_DELIVERY_TIMEOUT));
        }
    }

    /// Gives episodes a light load of small records. There are few partitions, so that each gets
    /// some writes between two steps.
    pub(super) fn episode_load(&mut self) {
        if self.chose_episodes() {
            self.add_default(Choice::Topics(&["orders"]));
            self.add_default(Choice::Partitions(2));
            self.remove(|choice| matches!(choice, Choice::Rate(_)) || is_large(choice));
            self.add(Choice::Rate(EPISODE_RATE));
        }
    }
}
