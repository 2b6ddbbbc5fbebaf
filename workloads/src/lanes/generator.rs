//! Generates lanes from a seed.
//!
//! This is swarm testing (Groce et al., ISSTA 2012). Each lane selects a few subjects and omits a
//! third of their step types, because steps suppress each other's effects: a topic that is often
//! recreated never has a long log. A step tends to reuse the previous step's type and partition, so
//! that operations on the same state overlap.

mod aimed;
mod changelogs;
mod consumers;
mod mix;
mod presets;

use history::lane::{Codec, Configs, DelayedApi, LanePlan, ProducerKind, RecordShape, Step};
use rand::RngExt as _;
use rand::seq::SliceRandom as _;

pub use self::aimed::aim_lanes;
pub use self::changelogs::add_changelogs;
pub(super) use self::mix::generate_mix;
pub use self::mix::{LASTING_LANES, generate_lasting_lane};
pub(crate) use self::presets::{ADMIN, GROUPS, LOG, LanePreset};
use super::sampler::Sampler;
use super::values::{
    AGES_MS, CODECS, COLD_KEYS, ConfigChoices, ID_SUFFIXES, ITERATIONS, KEYS, MAIN_CONFIGS,
    METADATA_BYTES, OTHER_CONFIGS, PERCENTAGES, TOPIC_SUFFIXES, VALUE_BYTES,
};
use crate::shared::rng::{Stream, stream};

const STEPS_PER_PHASE: usize = 10;
/// One lane in this many has a group with several members.
const CONSUMER_LANE_INTERVAL: usize = 6;
const MAX_PARTITIONS: u8 = 3;
const MAX_BROKERS: u8 = 4;
/// Every number of brokers up to six divides this, so that all are equally likely.
const BROKER_INDEXES: u8 = 60;
const MIN_ISR: &str = "min.insync.replicas";

type StepType = fn(&mut Generator) -> Step;

/// The step types that act on one kind of state.
struct Subject {
    /// The types without which the others do nothing. They are never omitted, and count twice.
    essential: &'static [StepType],
    optional: &'static [StepType],
    delayed: &'static [DelayedApi],
}

const SUBJECTS: &[Subject] = &[
    // The log.
    Subject {
        essential: &[Generator::produce],
        optional: &[
            |it| it.batch(ProducerKind::LeaderOnly),
            |it| if it.partition == 0 { Step::NewProducer } else { Step::BumpEpoch },
            |it| Step::DeleteRecords { partition: it.partition, percent: it.mostly(PERCENTAGES) },
            |it| Step::Lookup { partition: it.partition },
            Generator::read,
            Generator::configure,
        ],
        delayed: &[DelayedApi::Produce],
    },
    // Metadata.
    Subject {
        essential: &[],
        optional: &[
            Generator::create,
            |_| Step::Delete,
            |_| Step::AddPartition,
            Generator::configure,
            |it| Step::ReplaceConfigs { configs: it.configs() },
            |it| Step::SetUser { mechanism: it.pick(&[1, 2]), iterations: it.mostly(ITERATIONS) },
        ],
        delayed: &[],
    },
    // One config, which keeps changing while the log is in use.
    Subject { essential: &[|it| it.change(it.config)], optional: &[Generator::read], delayed: &[] },
    // Replicas.
    Subject {
        essential: &[|it| {
            let count = it.rng.random_range(1..=MAX_BROKERS);
            Step::Reassign { partition: it.partition, replicas: it.replicas(count) }
        }],
        optional: &[
            |it| Step::CancelReassignment { partition: it.partition },
            |it| Step::Elect { partition: it.partition },
        ],
        delayed: &[],
    },
    // Transactions.
    Subject {
        essential: &[
            |it| it.batch(ProducerKind::Transactional),
            |it| it.commit(true),
            |it| Step::EndTransaction { commit: !it.one_in(3) },
        ],
        optional: &[Generator::init_transactions, Generator::read, |_| Step::Describe],
        delayed: &[DelayedApi::Produce, DelayedApi::TxnOffsetCommit, DelayedApi::EndTxn],
    },
    // The group.
    Subject {
        essential: &[|it| it.commit(false)],
        optional: &[
            |it| Step::DeleteOffset { partition: it.partition },
            |_| Step::DeleteGroup,
            |it| Step::Join { is_static: it.one_in(2) },
            |_| Step::Leave,
            |_| Step::Describe,
        ],
        delayed: &[DelayedApi::OffsetCommit],
    },
];

/// Generates `count` lanes. Their names contain the seed, so that rounds can share a cluster.
pub fn generate_lanes(seed: u64, count: usize, phases: usize) -> Vec<LanePlan> {
    let lanes = (0..count).map(|number| {
        let mut generator = Generator::new(stream(seed, &format!("lane {number}")));
        let phases = if (number + 1) % CONSUMER_LANE_INTERVAL == 0 {
            generator.consumer_phases(phases)
        } else {
            generator.phases(phases)
        };
        LanePlan { name: format!("s{seed:x}l{number}"), compared: false, phases }
    });
    lanes.collect()
}

struct Generator {
    rng: Stream,
    partition: u8,
    /// A lane delays only one API, so that a known defect of one does not hide those of others.
    delayed: DelayedApi,
    config: ConfigChoices,
    is_idempotent: bool,
    /// The numbers of records in a batch.
    batch_sizes: &'static [usize],
    /// The ages that some records have.
    ages_ms: &'static [i32],
    /// True if some keys rarely recur, so that compaction keeps their records.
    has_cold_keys: bool,
    /// The number of the phase that is being generated, if the steps depend on it.
    phase: usize,
    /// The brokers of the round by their roles. Empty if the steps must suit any cluster.
    roles: Vec<u8>,
}

impl Sampler for Generator {
    fn stream(&mut self) -> &mut Stream {
        &mut self.rng
    }
}

impl Generator {
    fn new(mut rng: Stream) -> Self {
        let (is_idempotent, varies_timestamps): (_, bool) = (rng.random(), rng.random());
        let partition = rng.random_range(0..MAX_PARTITIONS);
        let config = MAIN_CONFIGS[rng.random_range(0..MAIN_CONFIGS.len())];
        Self {
            rng,
            partition,
            config,
            delayed: DelayedApi::Produce,
            is_idempotent,
            ages_ms: if varies_timestamps { AGES_MS } else { &[] },
            batch_sizes: &[1, 1, 2, 5],
            has_cold_keys: false,
            phase: 0,
            roles: Vec::new(),
        }
    }

    fn phases(&mut self, count: usize) -> Vec<Vec<Step>> {
        let types = self.step_types();
        let (mut phases, mut has_topic) = (vec![Vec::new(); count], false);
        let mut step_type = self.pick(&types);
        for steps in &mut phases {
            for _ in 0..STEPS_PER_PHASE {
                if self.one_in(3) {
                    self.partition = self.rng.random_range(0..MAX_PARTITIONS);
                }
                if !self.one_in(6) {
                    step_type = self.pick(&types);
                }
                let step = if has_topic { step_type(self) } else { self.create() };
                has_topic = step != Step::Delete;
                steps.push(step);
            }
        }
        let ends = |step: &Step| matches!(step, Step::EndTransaction { .. });
        let init = phases.iter().flatten().any(ends).then(|| self.init_transactions());
        let name = self.one_in(3).then(|| Step::Name {
            topic: self.pick(TOPIC_SUFFIXES).to_owned(),
            ids: self.pick(ID_SUFFIXES).to_owned(),
            longest: self.one_in(4),
        });
        if let Some(first) = phases.first_mut() {
            first.splice(0..0, name.into_iter().chain(init));
        }
        phases
    }

    fn step_types(&mut self) -> Vec<StepType> {
        let mut types: Vec<StepType> = vec![Self::produce, Self::produce];
        let mut optional: Vec<StepType> = vec![|it| Step::Sleep { ms: it.pick(&[20, 200, 1_000]) }];
        let mut delayed = Vec::new();
        let main = self.rng.random_range(0..SUBJECTS.len());
        for (index, subject) in SUBJECTS.iter().enumerate() {
            if index == main || self.one_in(5) {
                types.extend(subject.essential.repeat(2));
                optional.extend(subject.optional);
                delayed.extend_from_slice(subject.delayed);
            }
        }
        types.extend(optional.into_iter().filter(|_| !self.one_in(3)));
        if !delayed.is_empty() && !self.one_in(3) {
            self.delayed = self.pick(&delayed);
            let delay: StepType = |it| Step::Delay { api: it.delayed, retried: it.one_in(2) };
            types.extend([delay, delay]);
            types.push(|_| Step::Deliver);
        }
        types
    }

    /// Samples a nullable argument.
    fn mostly<T: Copy>(&mut self, choices: &[T]) -> Option<T> {
        (!self.one_in(4)).then(|| self.pick(choices))
    }

    fn replicas(&mut self, count: u8) -> Vec<u8> {
        let mut replicas: Vec<u8> = (0..MAX_BROKERS).collect();
        replicas.shuffle(&mut self.rng);
        replicas.truncate(count.into());
        replicas
    }

    fn configs(&mut self) -> Configs {
        let mut configs = Configs::new();
        for (table, denominator) in [(MAIN_CONFIGS, 2), (OTHER_CONFIGS, 8)] {
            for &(name, values) in table {
                if self.one_in(denominator) {
                    configs.insert(name.to_owned(), self.pick(values).to_owned());
                }
            }
        }
        configs
    }

    fn create(&mut self) -> Step {
        let (partitions, count) =
            (self.rng.random_range(1..=MAX_PARTITIONS), self.pick(&[1, 2, 3, 3]));
        let replicas = (0..partitions).map(|_| self.replicas(count)).collect();
        let mut configs = if self.one_in(5) { Configs::new() } else { self.configs() };
        // A topic without a spare replica rejects most writes during an outage, and coordinators
        // retry its transaction markers without a pause.
        let spare = u8::from(!self.one_in(3));
        let max = (count - spare).max(1);
        if configs.get(MIN_ISR).and_then(|it| it.parse().ok()).unwrap_or(2) > max && !self.one_in(8)
        {
            configs.insert(MIN_ISR.to_owned(), max.to_string());
        }
        Step::Create { replicas, configs }
    }

    fn configure(&mut self) -> Step {
        let table = self.pick(&[MAIN_CONFIGS, OTHER_CONFIGS]);
        let config = self.pick(table);
        self.change(config)
    }

    fn change(&mut self, (name, values): ConfigChoices) -> Step {
        Step::Configure { name: name.to_owned(), value: self.mostly(values).map(str::to_owned) }
    }

    fn produce(&mut self) -> Step {
        self.batch(if self.is_idempotent { ProducerKind::Idempotent } else { ProducerKind::Plain })
    }

    fn any_broker(&mut self) -> u8 {
        if self.roles.is_empty() {
            return self.rng.random_range(0..BROKER_INDEXES);
        }
        self.roles[self.rng.random_range(0..self.roles.len())]
    }

    fn batch(&mut self, producer: ProducerKind) -> Step {
        let count = self.pick(self.batch_sizes);
        let (records, codec) = (self.records(count), self.codec());
        self.write(producer, codec, records)
    }

    const fn write(&self, producer: ProducerKind, codec: Codec, records: Vec<RecordShape>) -> Step {
        Step::Produce { partition: self.partition, producer, codec, records, max_time_ms: None }
    }

    /// Samples a batch whose header has a wrong largest timestamp, which the broker must correct.
    fn batch_without_max_time(&mut self, producer: ProducerKind) -> Step {
        let (records, codec) = (self.records(2), self.codec());
        let max_time_ms = Some(self.pick(&[-1, -1, 0]));
        Step::Produce { partition: self.partition, producer, codec, records, max_time_ms }
    }

    fn produce_all(&mut self) -> Step {
        let count = self.pick(&[1, 2]);
        Step::ProduceAll { records: self.records(count), codec: self.codec() }
    }

    fn codec(&mut self) -> Codec {
        if self.one_in(3) { self.pick(CODECS) } else { Codec::None }
    }

    fn key(&mut self) -> u8 {
        if self.has_cold_keys && self.one_in(3) {
            self.rng.random_range(COLD_KEYS)
        } else {
            self.pick(KEYS)
        }
    }

    fn records(&mut self, count: usize) -> Vec<RecordShape> {
        let records = (0..count).map(|_| RecordShape {
            // A compacted topic rejects the whole batch for one null key.
            key: (!self.one_in(16)).then(|| self.key()),
            bytes: self.mostly(VALUE_BYTES),
            age_ms: if !self.ages_ms.is_empty() && self.one_in(3) {
                self.pick(self.ages_ms)
            } else {
                0
            },
        });
        records.collect()
    }

    fn read_replica(&mut self, broker: u8, percent: u8) -> Step {
        Step::ReadReplica { partition: self.partition, broker, percent, committed: self.one_in(2) }
    }

    const fn resend(&mut self) -> Step {
        Step::Resend { partition: self.partition }
    }

    fn overlap(&mut self, api: DelayedApi) -> Step {
        Step::Overlap { api, retried: self.one_in(2) }
    }

    /// Returns the step that elects another replica.
    const fn rotate(&mut self) -> Step {
        Step::Lead { partition: self.partition, broker: None }
    }

    fn read(&mut self) -> Step {
        Step::Read {
            partition: self.partition,
            percent: self.pick(PERCENTAGES),
            committed: self.one_in(2),
            max_bytes: self.pick(&[1, 300, i32::MAX]),
        }
    }

    fn init_transactions(&mut self) -> Step {
        let timeout_ms = self.pick(&[1_000, 60_000, 60_000, 900_000]);
        Step::InitTransactions { v2: self.one_in(2), timeout_ms, resume: self.one_in(2) }
    }

    fn commit(&mut self, transactional: bool) -> Step {
        let metadata_bytes = self.pick(METADATA_BYTES);
        Step::Commit { partition: self.partition, transactional, metadata_bytes }
    }
}
