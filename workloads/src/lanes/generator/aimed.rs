//! Aims the lanes of a round at its critical moments.
//!
//! An *aimed* lane has one partition, whose replicas have the roles of the round's first episode. It
//! draws a few kinds of operation, the less covered ones more often, and performs them at every
//! moment. Around them it does what makes that moment matter: it leaves records in a tail, writes
//! and moves the leadership while a replica is away, and reads from a replica that returns. Either
//! the tail or the log that replaces it can be the longer one.
//!
//! The other lanes keep their steps. Some also get those that a comparison cannot use. In some lanes of
//! both kinds, requests overlap.
//!
//! After the recovery, lanes make each replica prove itself: they elect it, read its log, and send
//! their last batches again. A divergence of its producer state shows in no other way.

use history::lane::{
    Announcements, Configs, CriticalMoment, DelayedApi, LanePlan, Operation, ProducerKind,
    RecordShape, Step,
};
use rand::RngExt as _;
use rand::seq::{IndexedRandom as _, SliceRandom as _};

use super::{Generator, MAX_PARTITIONS, MIN_ISR, StepType};
use crate::lanes::sampler::Sampler as _;
use crate::lanes::values::{CODECS, COLD_KEYS, ConfigChoices, PERCENTAGES};
use crate::shared::rng::stream;

/// How many operations an aimed lane draws by their weights. Each may undo what another has set up,
/// or stall the lane until the moment is over.
const DRAWN_OPERATIONS: &[usize] = &[1, 1, 2, 3];
/// One lane in this many has requests that overlap.
const OVERLAPPING_LANE_INTERVAL: u32 = 3;
const REPLICAS: usize = 3;
/// Time in which retention and compaction run once, with the intervals that lanes ask for.
const CLEANUP_MS: u16 = 600;

/// Thresholds so low that a log rolls, and is compacted or deleted, within one episode.
const LOGS: &[&[ConfigChoices]] = &[
    &[],
    &[("segment.ms", &["1"])],
    &[
        ("cleanup.policy", &["compact"]),
        ("min.cleanable.dirty.ratio", &["0.0"]),
        ("segment.ms", &["1"]),
    ],
    &[("retention.ms", &["0", "2000"]), ("segment.ms", &["1", "500"])],
];

/// The steps that a lane which is not aimed may also get.
const FURTHER_STEPS: &[StepType] = &[
    Generator::resend,
    Generator::produce_all,
    |it| it.batch_without_max_time(ProducerKind::Plain),
    |it| it.one_step(Operation::ReadReplica),
    Generator::rotate,
    Generator::hand_over,
];

/// The choices that hold for all phases of an aimed lane.
struct Habits {
    operations: Vec<Operation>,
    create: Step,
    /// A broker that has no replica at first, and so must copy the log before it leads.
    outsider: Option<u8>,
    /// True if the lane writes much into a tail, and little while a replica is away.
    has_long_tail: bool,
}

/// Aims `aimed` of `lanes`, if the round has roles, and varies the others. `weight` returns how
/// much an operation is wanted.
pub fn aim_lanes(
    lanes: &mut [LanePlan],
    announcements: &Announcements,
    aimed: usize,
    weight: impl Fn(Operation) -> f64,
) {
    let mut left = if announcements.roles.is_empty() { 0 } else { aimed };
    for lane in lanes {
        // The name of a generated lane contains its seed.
        let mut generator = Generator::new(stream(0, &format!("aim of {}", lane.name)));
        generator.roles.clone_from(&announcements.roles);
        if lane.phases.iter().flatten().any(|it| matches!(it, Step::Consumer(_))) {
            continue;
        }
        if left > 0 {
            left -= 1;
            lane.phases = generator.aimed_phases(&announcements.phases, &weight);
        } else {
            generator.vary(&mut lane.phases, announcements);
        }
        if generator.one_in(OVERLAPPING_LANE_INTERVAL) {
            generator.add_overlaps(&mut lane.phases);
        }
    }
}

impl Generator {
    fn vary(&mut self, phases: &mut [Vec<Step>], announcements: &Announcements) {
        let types: Vec<_> = FURTHER_STEPS.iter().copied().filter(|_| self.one_in(6)).collect();
        let proves = self.one_in(4);
        for (steps, moment) in phases.iter_mut().zip(&announcements.phases) {
            self.partition = self.rng.random_range(0..MAX_PARTITIONS);
            for step_type in &types {
                steps.insert(self.rng.random_range(0..=steps.len()), step_type(self));
            }
            if proves && *moment == Some(CriticalMoment::Recovered) {
                steps.splice(0..0, self.proof());
            }
        }
    }

    /// Lets a third of the writes race with the requests that follow them.
    fn add_overlaps(&mut self, phases: &mut [Vec<Step>]) {
        for steps in phases {
            for step in std::mem::take(steps) {
                let api = match step {
                    Step::Produce { .. } => Some(DelayedApi::Produce),
                    Step::Commit { transactional: false, .. } => Some(DelayedApi::OffsetCommit),
                    Step::Commit { .. } => Some(DelayedApi::TxnOffsetCommit),
                    Step::EndTransaction { .. } => Some(DelayedApi::EndTxn),
                    _ => None,
                };
                steps.extend(api.filter(|_| self.one_in(3)).map(|api| self.overlap(api)));
                steps.push(step);
            }
        }
    }

    fn aimed_phases(
        &mut self,
        phases: &[Option<CriticalMoment>],
        weight: impl Fn(Operation) -> f64,
    ) -> Vec<Vec<Step>> {
        (self.partition, self.has_cold_keys) = (0, self.one_in(3));
        // Only then do the batches of two divergent logs reliably end at the same offsets.
        if !self.one_in(3) {
            self.batch_sizes = &[1];
        }
        let drawn = (0..self.pick(DRAWN_OPERATIONS))
            .filter_map(|_| Operation::ALL.choose_weighted(&mut self.rng, |it| weight(*it)).ok());
        let operations: Vec<Operation> = drawn.copied().collect();
        self.is_idempotent |= operations.contains(&Operation::LateWrite);
        let (create, outsider) = self.create_on_roles();
        let habits = Habits { operations, create, outsider, has_long_tail: self.one_in(3) };
        // An operation before the first moment could cost the replicas their roles.
        let first = phases.iter().position(Option::is_some).unwrap_or(0);
        let mut all: Vec<Vec<Step>> = (0..first).map(|_| self.writes(4)).collect();
        all.extend(phases[first..].iter().map(|moment| self.steps_at(*moment, &habits)));
        let has_transactions = all.iter().flatten().any(|it| {
            matches!(
                it,
                Step::Produce { producer: ProducerKind::Transactional, .. }
                    | Step::Commit { transactional: true, .. }
            )
        });
        if let Some(first) = all.first_mut() {
            first.insert(0, habits.create);
            if has_transactions {
                // The first moment then meets an open transaction.
                first.insert(1, self.init_transactions());
                first.push(self.batch(ProducerKind::Transactional));
            }
        }
        all
    }

    /// Returns the step that creates the topic, and a broker that gets no replica of it.
    fn create_on_roles(&mut self) -> (Step, Option<u8>) {
        let mut replicas: Vec<u8> = self.roles.iter().copied().take(REPLICAS).collect();
        // The episode's faults affect whole nodes, so other orders meet other risky states.
        let first_shuffled = self.pick(&[REPLICAS, REPLICAS, REPLICAS, 1, 1, 0]);
        if let Some(others) = replicas.get_mut(first_shuffled..) {
            others.shuffle(&mut self.rng);
        }
        let mut configs = if self.one_in(4) { self.configs() } else { Configs::new() };
        let log = self.pick(LOGS);
        configs.extend(self.one_of_each(log));
        configs.remove(MIN_ISR);
        // Without a broker to spare, no new replica could copy the log.
        if self.roles.len() <= REPLICAS && self.one_in(2) {
            replicas.truncate(2);
            configs.insert(MIN_ISR.to_owned(), "1".to_owned());
        }
        let outsider = self.roles.iter().copied().find(|it| !replicas.contains(it));
        (Step::Create { replicas: vec![replicas], configs }, outsider)
    }

    fn steps_at(&mut self, moment: Option<CriticalMoment>, habits: &Habits) -> Vec<Step> {
        let mut own: Vec<Vec<Step>> =
            habits.operations.iter().map(|it| self.steps_of(*it, &habits.create)).collect();
        own.shuffle(&mut self.rng);
        let own = own.concat();
        let parts = match moment {
            None => vec![self.writes(4), own],
            // Only a write with acks=1 completes, so any other ends the lane's part in the tail.
            Some(CriticalMoment::Tail(_)) => {
                let count = if habits.has_long_tail { 8 } else { self.pick(&[0, 1, 1, 3]) };
                let unreplicated = (0..count).map(|_| self.unreplicated_batch());
                vec![unreplicated.collect(), own, self.writes(1)]
            }
            Some(CriticalMoment::Away(away)) => {
                let count = if habits.has_long_tail { 0 } else { self.pick(&[2, 8, 8]) };
                let (writes, resend) = (self.writes(count), self.sometimes(Self::resend));
                let mut parts = vec![writes, own, resend, vec![Step::Sleep { ms: CLEANUP_MS }]];
                let broker = habits.outsider.unwrap_or_else(|| self.any_broker());
                if broker != away && self.one_in(2) {
                    let lead = Step::Lead { partition: 0, broker: Some(broker) };
                    parts.insert(self.pick(&[0, parts.len(), parts.len()]), vec![lead]);
                }
                parts
            }
            Some(CriticalMoment::Returned(broker)) => {
                let lead = Step::Lead { partition: 0, broker: Some(broker) };
                let lead = (!self.one_in(3)).then(|| vec![lead, self.read_all(), self.resend()]);
                vec![vec![self.read_replica(broker, 0)], lead.unwrap_or_default(), own]
            }
            Some(CriticalMoment::Elected) => {
                vec![vec![self.read_all()], self.sometimes(Self::resend), own, self.writes(1)]
            }
            Some(CriticalMoment::Recovered) => vec![self.proof(), own],
        };
        parts.concat()
    }

    /// Samples a batch for a tail. Its keys rarely recur, so that compaction cannot hide it.
    fn unreplicated_batch(&mut self) -> Step {
        let mut step = self.batch(ProducerKind::LeaderOnly);
        if let Step::Produce { records, .. } = &mut step {
            for record in records {
                record.key = Some(self.rng.random_range(COLD_KEYS));
            }
        }
        step
    }

    /// Returns the steps that elect each replica in turn, and query it.
    fn proof(&mut self) -> Vec<Step> {
        let mut steps = Vec::new();
        for _ in 0..REPLICAS {
            steps.extend([self.rotate(), self.read_all(), self.resend()]);
            steps.extend(self.sometimes(|it| it.one_step(Operation::Lookup)));
        }
        steps
    }

    fn steps_of(&mut self, operation: Operation, create: &Step) -> Vec<Step> {
        match operation {
            // The transaction that ends was opened earlier, when its write could complete.
            Operation::CommitTransaction | Operation::AbortTransaction => {
                vec![self.one_step(operation), self.batch(ProducerKind::Transactional)]
            }
            // A lane that always recreates its topic would have no tail left to find.
            Operation::DeleteTopic => Vec::from_iter(self.one_in(3).then(|| create.clone())),
            _ => vec![self.one_step(operation)],
        }
    }

    fn one_step(&mut self, operation: Operation) -> Step {
        let partition = self.partition;
        let producer =
            if self.is_idempotent { ProducerKind::Idempotent } else { ProducerKind::Plain };
        match operation {
            Operation::LeaderOnlyWrite => self.batch(ProducerKind::LeaderOnly),
            Operation::PlainWrite => self.batch(ProducerKind::Plain),
            Operation::IdempotentWrite => self.batch(ProducerKind::Idempotent),
            Operation::TransactionalWrite => self.batch(ProducerKind::Transactional),
            Operation::CompressedWrite => {
                let (codec, records) = (self.pick(CODECS), self.records(5));
                self.write(producer, codec, records)
            }
            Operation::Tombstone => {
                let record = RecordShape { key: Some(self.key()), bytes: None, age_ms: 0 };
                let codec = self.codec();
                self.write(producer, codec, vec![record])
            }
            Operation::LateWrite => self.resend(),
            Operation::InitTransactions => self.init_transactions(),
            Operation::CommitTransaction => Step::EndTransaction { commit: true },
            Operation::AbortTransaction => Step::EndTransaction { commit: false },
            Operation::CommitOffset => self.commit(false),
            Operation::CommitTransactionalOffset => self.commit(true),
            Operation::JoinGroup => Step::Join { is_static: self.one_in(2) },
            Operation::Read | Operation::ReadCommitted => Step::Read {
                partition,
                percent: self.pick(PERCENTAGES),
                committed: operation == Operation::ReadCommitted,
                max_bytes: self.pick(&[1, 300, i32::MAX]),
            },
            Operation::ReadReplica => {
                let broker = self.any_broker();
                self.read_replica(broker, 0)
            }
            Operation::Lookup => Step::Lookup { partition },
            Operation::DeleteRecords => {
                Step::DeleteRecords { partition, percent: self.mostly(PERCENTAGES) }
            }
            Operation::Configure => self.configure(),
            Operation::Reassign => self.hand_over(),
            Operation::Elect => self.rotate(),
            Operation::DeleteTopic => Step::Delete,
        }
    }

    /// Returns the step that makes any broker the leader, which may first have to copy the log.
    fn hand_over(&mut self) -> Step {
        Step::Lead { partition: self.partition, broker: Some(self.any_broker()) }
    }

    fn read_all(&mut self) -> Step {
        let (partition, committed) = (self.partition, self.one_in(2));
        Step::Read { partition, percent: 0, committed, max_bytes: i32::MAX }
    }

    fn writes(&mut self, count: usize) -> Vec<Step> {
        (0..count).map(|_| self.produce()).collect()
    }

    fn sometimes(&mut self, step_type: StepType) -> Vec<Step> {
        Vec::from_iter(self.one_in(3).then(|| step_type(self)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lanes::generate_lanes;

    fn aimed(roles: &[u8], wanted: Operation) -> Vec<LanePlan> {
        use CriticalMoment as M;
        let phases = vec![None, Some(M::Tail(2)), Some(M::Returned(2)), Some(M::Recovered)];
        let mut lanes = generate_lanes(1, 40, phases.len());
        let announcements = Announcements { roles: roles.to_vec(), phases };
        aim_lanes(&mut lanes, &announcements, 30, |it| f64::from(it == wanted));
        lanes
    }

    fn has(steps: &[Step], name: &str) -> bool {
        steps.iter().any(|it| it.name() == name)
    }

    #[test]
    fn aimed_lanes_have_the_roles_and_perform_the_wanted_operation_at_each_moment() {
        let mut lanes = aimed(&[2, 0, 1], Operation::DeleteRecords);
        lanes.retain(|lane| lane.phases[1..].iter().all(|steps| has(steps, "delete-records")));
        assert!(lanes.len() >= 30, "{}", lanes.len());
        assert!(lanes.iter().filter(|it| !has(&it.phases[0], "delete-records")).count() >= 30);
        let leads = |lane: &&LanePlan| matches!(&lane.phases[0][0], Step::Create { replicas, .. } if replicas[0][0] == 2);
        assert!(lanes.iter().filter(leads).count() >= 20);
        let proves = |lane: &&LanePlan| {
            lane.phases[3].iter().filter(|it| it.name() == "lead").count() >= REPLICAS
                && matches!(lane.phases[2][0], Step::ReadReplica { broker: 2, .. })
        };
        assert_eq!(lanes.iter().filter(proves).count(), 30);
    }

    #[test]
    fn aimed_lanes_name_only_brokers_of_the_round() {
        let lanes = aimed(&[2, 0, 1], Operation::Reassign);
        let steps = lanes.iter().flat_map(|it| it.phases.iter().flatten());
        let leaders = steps.filter_map(|step| match step {
            Step::Lead { broker, .. } => *broker,
            _ => None,
        });
        assert_eq!(leaders.max(), Some(2));
    }

    #[test]
    fn lanes_keep_their_steps_in_a_round_without_roles() {
        for (lane, original) in aimed(&[], Operation::Read).iter().zip(generate_lanes(1, 40, 4)) {
            let mut steps = lane.phases.iter().flatten();
            assert!(original.phases.iter().flatten().all(|own| steps.any(|it| it == own)));
        }
    }
}
