//! Schedules of the `queue` workload. They are open-loop, so a slow cluster does not reduce the
//! load.

use std::iter;

use rand::RngExt;
use rand::distr::weighted::WeightedIndex;
use rand::seq::SliceRandom;

use crate::shared::plan::QueuePlan;
use crate::shared::rng::{Stream, stream};

const NS_PER_S: f64 = 1e9;
const NS_PER_MS: u64 = 1_000_000;

/// One send of the schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlannedSend {
    /// Scheduled time, in nanoseconds since the workload started.
    pub time_ns: u64,
    /// The 0-based index of the producer.
    pub producer: usize,
    /// The partition, as an index into [`QueuePlan::keys`].
    pub key: usize,
    /// The record value, counting from 0 within each partition.
    pub value: i64,
}

/// Times of a Poisson process, in nanoseconds.
struct Poisson {
    rng: Stream,
    rate_per_s: f64,
    now_ns: f64,
}

impl Poisson {
    const fn new(rng: Stream, rate_per_s: f64) -> Self {
        Self { rng, rate_per_s, now_ns: 0.0 }
    }

    fn every_ms(rng: Stream, mean_ms: u64) -> Self {
        let rate = if mean_ms == 0 { 0.0 } else { 1e3 / mean_ms as f64 };
        Self::new(rng, rate)
    }
}

impl Iterator for Poisson {
    type Item = u64;

    fn next(&mut self) -> Option<u64> {
        if self.rate_per_s <= 0.0 {
            return None;
        }
        // 1 - u lies in (0, 1], so the logarithm is finite.
        let u: f64 = self.rng.random();
        self.now_ns += -(1.0 - u).ln() / self.rate_per_s * NS_PER_S;
        #[allow(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "positive, and below 2^63 ns (292 years) in any run"
        )]
        Some(self.now_ns as u64)
    }
}

/// The sends of a run, in time order, up to its time limit.
pub struct SendSchedule {
    times: Poisson,
    producer_rng: Stream,
    key_rng: Stream,
    weights: Option<WeightedIndex<u32>>,
    producers: usize,
    next_value: Vec<i64>,
    limit_ns: u64,
}

impl SendSchedule {
    /// Creates the schedule for `seed`. `plan` must be valid.
    pub(crate) fn new(plan: &QueuePlan, seed: u64) -> Self {
        Self {
            times: Poisson::new(stream(seed, "queue/send/time"), plan.send_rate_per_s()),
            producer_rng: stream(seed, "queue/send/producer"),
            key_rng: stream(seed, "queue/send/key"),
            weights: None,
            producers: plan.producers as usize,
            next_value: vec![0; plan.keys().len()],
            limit_ns: plan.time_limit_ms.saturating_mul(NS_PER_MS),
        }
    }

    /// Chooses partitions in proportion to `weights`, unless there are none.
    pub(crate) fn weighted(self, weights: &[u32]) -> Self {
        Self {
            weights: WeightedIndex::new(weights.iter().take(self.next_value.len())).ok(),
            ..self
        }
    }
}

impl Iterator for SendSchedule {
    type Item = PlannedSend;

    fn next(&mut self) -> Option<PlannedSend> {
        let time_ns = self.times.next().filter(|t| *t < self.limit_ns)?;
        let producer = self.producer_rng.random_range(0..self.producers);
        let key = match &self.weights {
            Some(weights) => self.key_rng.sample(weights),
            None => self.key_rng.random_range(0..self.next_value.len()),
        };
        let value = self.next_value[key];
        self.next_value[key] += 1;
        Some(PlannedSend { time_ns, producer, key, value })
    }
}

/// A scheduled consumer operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConsumerAction {
    Poll,
    /// Replaces the partition assignment.
    Assign {
        /// Indices into [`QueuePlan::keys`], ascending, at least one.
        keys: Vec<usize>,
        seek_to_beginning: bool,
    },
    /// Replaces the topic subscription.
    Subscribe {
        /// Indices into [`QueuePlan::topics`], ascending, at least one.
        topics: Vec<usize>,
    },
    /// Replaces the client with a new one, which gets a new process number.
    Crash,
}

/// One step of a consumer's schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedStep {
    /// Scheduled time, in nanoseconds since the workload started.
    pub time_ns: u64,
    pub action: ConsumerAction,
}

/// After this time, seeks to the beginning become rarer as the logs grow, so that every minute rereads
/// about as many records.
const FULL_REREADS_NS: f64 = 120e9;

/// The steps of one consumer, in time order, up to the run's time limit. The first, and each
/// that follows a crash, is an assign or a subscribe.
pub struct ConsumerSchedule {
    polls: iter::Peekable<Poisson>,
    reassigns: iter::Peekable<Poisson>,
    crashes: iter::Peekable<Poisson>,
    choice_rng: Stream,
    /// The number of topics (if subscribing) or partitions to choose from.
    choices: usize,
    subscribes: bool,
    seek_to_beginning_probability: f64,
    limit_ns: u64,
    /// The time of a pending assign or subscribe that must precede all other steps.
    setup_at_ns: Option<u64>,
}

impl ConsumerSchedule {
    /// Creates the schedule for the consumer with 0-based index `number`. `plan` must be valid.
    pub(crate) fn new(plan: &QueuePlan, seed: u64, number: u32) -> Self {
        let named = |what: &str| stream(seed, &format!("queue/consumer/{number}/{what}"));
        let consumer = &plan.consumer;
        let subscribes = consumer.subscribes(number);
        let reassigns = Poisson::every_ms(named("reassign"), consumer.reassign_every_ms);
        Self {
            polls: Poisson::new(named("poll"), plan.poll_rate_per_s()).peekable(),
            reassigns: reassigns.peekable(),
            crashes: Poisson::every_ms(named("crash"), consumer.crash_every_ms).peekable(),
            choice_rng: named("choice"),
            choices: if subscribes { plan.topics.len() } else { plan.keys().len() },
            subscribes,
            seek_to_beginning_probability: consumer.seek_to_beginning_probability,
            limit_ns: plan.time_limit_ms.saturating_mul(NS_PER_MS),
            setup_at_ns: Some(0),
        }
    }

    /// Samples a non-empty subset, choosing first its size and then its members uniformly.
    fn subset(&mut self) -> Vec<usize> {
        let mut all: Vec<usize> = (0..self.choices).collect();
        let size = self.choice_rng.random_range(1..=self.choices);
        all.shuffle(&mut self.choice_rng);
        all.truncate(size);
        all.sort_unstable();
        all
    }

    fn setup(&mut self, time_ns: u64) -> ConsumerAction {
        let chosen = self.subset();
        if self.subscribes {
            ConsumerAction::Subscribe { topics: chosen }
        } else {
            let growth = (time_ns as f64 / FULL_REREADS_NS).max(1.0);
            let p = self.seek_to_beginning_probability / growth;
            ConsumerAction::Assign {
                keys: chosen,
                seek_to_beginning: self.choice_rng.random_bool(p),
            }
        }
    }
}

impl Iterator for ConsumerSchedule {
    type Item = PlannedStep;

    fn next(&mut self) -> Option<PlannedStep> {
        if let Some(time_ns) = self.setup_at_ns.take() {
            let action = self.setup(time_ns);
            return Some(PlannedStep { time_ns, action });
        }
        let at = |times: &mut iter::Peekable<Poisson>| times.peek().copied().unwrap_or(u64::MAX);
        let (poll, reassign, crash) =
            (at(&mut self.polls), at(&mut self.reassigns), at(&mut self.crashes));
        let time_ns = poll.min(reassign).min(crash);
        // A consumer that never polls has no observable effect.
        if time_ns >= self.limit_ns || poll == u64::MAX {
            return None;
        }
        let action = if time_ns == crash {
            self.crashes.next();
            self.setup_at_ns = Some(time_ns);
            ConsumerAction::Crash
        } else if time_ns == reassign {
            self.reassigns.next();
            self.setup(time_ns)
        } else {
            self.polls.next();
            ConsumerAction::Poll
        };
        Some(PlannedStep { time_ns, action })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;
    use crate::shared::plan::{ConsumerMode, ConsumerPlan};

    #[test]
    fn late_hour_rereads_no_more_than_an_early_one() {
        const HOUR_NS: u64 = 3_600_000 * NS_PER_MS;
        let mut plan = QueuePlan { time_limit_ms: 4 * 3_600_000, ..QueuePlan::default() };
        plan.consumer.reassign_every_ms = 100;
        let number = (0..8).find(|it| !plan.consumer.subscribes(*it)).unwrap();
        let mut reread_ns = [0_u64; 4];
        for PlannedStep { time_ns, action } in ConsumerSchedule::new(&plan, 1, number) {
            if matches!(action, ConsumerAction::Assign { seek_to_beginning: true, .. }) {
                reread_ns[usize::try_from(time_ns / HOUR_NS).unwrap()] += time_ns;
            }
        }
        assert!((reread_ns[0] / 2..2 * reread_ns[0]).contains(&reread_ns[3]), "{reread_ns:?}");
    }

    fn plans() -> impl Strategy<Value = QueuePlan> {
        (1..4_usize, 1..5_u32, 1..6_u32, 1..5_u32, 10.0..3000.0_f64, 0.05..0.9_f64).prop_map(
            |(topics, partitions, producers, consumers, rate, share)| QueuePlan {
                topics: (0..topics).map(|t| format!("t{t}")).collect(),
                partitions_per_topic: partitions,
                producers,
                consumers,
                rate_per_s: rate,
                poll_share: share,
                time_limit_ms: 3_000,
                consumer: ConsumerPlan {
                    reassign_every_ms: 300,
                    crash_every_ms: 700,
                    ..ConsumerPlan::default()
                },
                ..QueuePlan::default()
            },
        )
    }

    proptest! {
        #[test]
        fn same_seed_gives_same_schedule(plan in plans(), seed in any::<u64>()) {
            let sends: Vec<_> = SendSchedule::new(&plan, seed).collect();
            prop_assert_eq!(&sends, &SendSchedule::new(&plan, seed).collect::<Vec<_>>());
            let steps: Vec<_> = ConsumerSchedule::new(&plan, seed, 0).collect();
            prop_assert_eq!(steps, ConsumerSchedule::new(&plan, seed, 0).collect::<Vec<_>>());
        }

        #[test]
        fn values_are_sequential_per_partition_and_times_are_monotonic(
            plan in plans(), seed in any::<u64>()
        ) {
            let keys = plan.keys().len();
            let mut next = BTreeMap::new();
            let mut last_ns = 0;
            for send in SendSchedule::new(&plan, seed) {
                let value = next.entry(send.key).or_insert(0);
                prop_assert_eq!(send.value, *value);
                *value += 1;
                prop_assert!(send.time_ns >= last_ns && send.time_ns < 3_000_000_000);
                last_ns = send.time_ns;
                prop_assert!(send.key < keys && send.producer < plan.producers as usize);
            }
        }

        #[test]
        fn consumer_assigns_or_subscribes_before_polling(
            plan in plans(), seed in any::<u64>(), number in 0..2_u32
        ) {
            let mut ready = false;
            let mut last_ns = 0;
            for step in ConsumerSchedule::new(&plan, seed, number) {
                prop_assert!(step.time_ns >= last_ns);
                last_ns = step.time_ns;
                match step.action {
                    ConsumerAction::Poll => prop_assert!(ready),
                    ConsumerAction::Crash => {
                        prop_assert!(ready);
                        ready = false;
                    }
                    ConsumerAction::Assign { keys, .. } => {
                        prop_assert!(!plan.consumer.subscribes(number));
                        prop_assert!(!keys.is_empty() && keys.is_sorted());
                        prop_assert!(keys.iter().all(|k| *k < plan.keys().len()));
                        ready = true;
                    }
                    ConsumerAction::Subscribe { topics } => {
                        prop_assert!(plan.consumer.subscribes(number));
                        prop_assert!(!topics.is_empty() && topics.is_sorted());
                        prop_assert!(topics.iter().all(|t| *t < plan.topics.len()));
                        ready = true;
                    }
                }
            }
        }

        #[test]
        fn consumer_config_does_not_affect_send_schedule(plan in plans(), seed in any::<u64>()) {
            let before: Vec<_> = SendSchedule::new(&plan, seed).collect();
            let other = QueuePlan {
                consumers: plan.consumers + 1,
                consumer: ConsumerPlan { crash_every_ms: 0, ..plan.consumer.clone() },
                ..plan
            };
            prop_assert_eq!(before, SendSchedule::new(&other, seed).collect::<Vec<_>>());
        }
    }

    #[test]
    fn sends_follow_the_weights_of_their_partitions() {
        let schedule = || SendSchedule::new(&QueuePlan::default(), 1);
        let count =
            |key| schedule().weighted(&[9, 1]).take(1_000).filter(|it| it.key == key).count();
        assert!((850..950).contains(&count(0)) && count(0) + count(1) == 1_000);
        assert!(schedule().weighted(&[]).eq(schedule()));
    }

    #[test]
    fn send_and_poll_counts_match_configured_rate() {
        let plan = QueuePlan { rate_per_s: 5_000.0, time_limit_ms: 20_000, ..QueuePlan::default() };
        let sends = SendSchedule::new(&plan, 1).count() as f64;
        // 90,000 expected; five standard deviations of a Poisson count.
        assert!((sends - 90_000.0).abs() < 5.0 * 90_000_f64.sqrt(), "{sends}");
        let polls: usize = (0..plan.consumers)
            .map(|n| {
                ConsumerSchedule::new(&plan, 1, n)
                    .filter(|s| s.action == ConsumerAction::Poll)
                    .count()
            })
            .sum();
        assert!((polls as f64 - 10_000.0).abs() < 5.0 * 10_000_f64.sqrt(), "{polls}");
    }

    #[test]
    fn zero_intervals_disable_assignment_changes_and_crashes() {
        let plan = QueuePlan {
            consumer: ConsumerPlan {
                mode: ConsumerMode::Assign,
                reassign_every_ms: 0,
                crash_every_ms: 0,
                ..ConsumerPlan::default()
            },
            ..QueuePlan::default()
        };
        let setups = ConsumerSchedule::new(&plan, 3, 0)
            .filter(|step| step.action != ConsumerAction::Poll)
            .count();
        assert_eq!(setups, 1);
    }
}
