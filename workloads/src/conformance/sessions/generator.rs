//! Generates sessions from a seed, mixing valid and slightly invalid requests.

use std::collections::BTreeMap;

use rand::RngExt as _;

use super::groups::PROTOCOLS;
use super::step::{
    Batch, BatchDefect, GroupStep, JoinDefect, LogStep, Name, Record, Step, TopicStep, TopicsStep,
};
use crate::shared::rng::{Stream, stream};

const STEPS: usize = 30;
pub(super) const NAMES: [&str; 2] = ["a", "b"];
/// Three invalid topic names and an unusual but valid one.
const ODD_NAMES: [&str; 4] = ["a b", "ä", "a/b", "a_B.c-d"];
/// Topic configs that make responses independent of broker defaults.
pub(super) const TOPIC_CONFIGS: [(&str, &str); 4] = [
    ("cleanup.policy", "delete"),
    ("message.timestamp.type", "CreateTime"),
    ("min.insync.replicas", "1"),
    ("retention.ms", "-1"),
];
/// Topic configs with valid and invalid values.
const VALUES: [(&str, &[&str]); 14] = [
    ("cleanup.policy", &["compact", "delete", "compact,delete", "delete,delete", "shred", ""]),
    ("compression.type", &["zstd", "producer", "uncompressed", "gzip", "brotli", "ZSTD"]),
    ("delete.retention.ms", &["0", "86400000", "-1"]),
    ("flush.messages", &["1", "0", "many"]),
    ("max.message.bytes", &["100", "1048588", "0", "-1", "1e6"]),
    ("message.timestamp.type", &["LogAppendTime", "CreateTime", "logappendtime"]),
    ("message.timestamp.before.max.ms", &["1000", "9223372036854775807"]),
    ("min.cleanable.dirty.ratio", &["0.5", "1", "1.1", "half"]),
    ("min.insync.replicas", &["1", "2", "0", "x"]),
    ("retention.bytes", &["-1", "100000000", "all"]),
    ("retention.ms", &["-1", "9000000000000", "-2", " -1 "]),
    ("segment.bytes", &["1048576", "10"]),
    ("unclean.leader.election.enable", &["false", "FALSE", "no"]),
    ("no.such.setting", &["1"]),
];
pub(super) const DAMAGES: [BatchDefect; 9] = [
    BatchDefect::Checksum,
    BatchDefect::Magic,
    BatchDefect::Missing,
    BatchDefect::Twice,
    BatchDefect::Cut,
    BatchDefect::Control,
    BatchDefect::Transactional,
    BatchDefect::Count,
    BatchDefect::LastOffset,
];
const MISTAKES: [JoinDefect; 8] = [
    JoinDefect::NoGroup,
    JoinDefect::NoProtocols,
    JoinDefect::NoKind,
    JoinDefect::OtherKind,
    JoinDefect::OtherProtocol,
    JoinDefect::ShortSession,
    JoinDefect::LongSession,
    JoinDefect::Stranger,
];
pub(super) const TIMES_MS: [i64; 6] = [1_000, 2_000, 3_000, 4_000, 5_000, 6_000];
/// `ListOffsets` sentinels: latest, earliest and earliest local. Max timestamp (-3) is excluded
/// because Apache Kafka may return a deleted record.
const SENTINELS: [i64; 4] = [-1, -2, -1, -4];

/// Generates the steps of a session.
pub(super) fn session(seed: u64) -> Vec<Step> {
    let mut generator = Generator { rng: stream(seed, "session"), written: BTreeMap::new() };
    let kind = generator.rng.random_range(0..6_u8);
    let mut steps = vec![match kind {
        4 | 5 => Step::Topics(Generator::create_both()),
        _ => Step::Topic(generator.create(NAMES[0].to_owned(), false)),
    }];
    if kind == 1 {
        steps.push(Step::Log(LogStep::InitProducer { producer: 0 }));
    }
    while steps.len() < STEPS {
        let step = match if kind == 3 { generator.rng.random_range(0..3) } else { kind } {
            0 => Step::Topic(generator.topic_step()),
            1 => Step::Log(generator.log_step()),
            4 => generator.topics_step(),
            5 => generator.logs_step(),
            _ => generator.group_step(),
        };
        let then = verification_steps(&step);
        steps.push(step);
        steps.extend(then);
    }
    steps
}

/// Returns the read-only steps that verify that `step` took effect on all brokers.
fn verification_steps(step: &Step) -> Vec<Step> {
    let topic = |topic: &Name| TopicStep::DescribeTopic { topic: topic.clone() };
    let user = |user: &Name| TopicStep::DescribeUser { user: user.clone() };
    match step {
        Step::Topic(TopicStep::DeleteTopic { topic: name }) => {
            let offsets = GroupStep::Committed { group: name.clone() };
            vec![Step::Topic(topic(name)), Step::Topic(user(name)), Step::Group(offsets)]
        }
        Step::Topic(
            TopicStep::CreateTopic { topic: name, .. }
            | TopicStep::AddPartitions { topic: name, .. }
            | TopicStep::ChangeSetting { topic: name, .. }
            | TopicStep::ReplaceSettings { topic: name, .. },
        ) => vec![Step::Topic(topic(name))],
        Step::Topic(TopicStep::SetUser { user: name, .. }) => {
            vec![Step::Topic(user(name))]
        }
        Step::Topic(TopicStep::Move { .. })
        | Step::Topics(
            TopicsStep::CreateTopics { .. }
            | TopicsStep::AddPartitionsOn { .. }
            | TopicsStep::DeleteTopics { .. },
        ) => vec![Step::Topics(TopicsStep::DescribeTopics {
            topics: NAMES.map(str::to_owned).into(),
            by_id: false,
        })],
        Step::Topics(TopicsStep::ChangeSettings { kind, .. }) => {
            vec![Step::Topics(TopicsStep::DescribeSettings {
                kind: *kind,
                names: NAMES.map(str::to_owned).into(),
                settings: Vec::new(),
            })]
        }
        Step::Topics(TopicsStep::SetUsers { .. }) => {
            vec![Step::Topics(TopicsStep::DescribeUsers { users: Vec::new() })]
        }
        _ => Vec::new(),
    }
}

/// Generator of steps that depend on earlier ones.
pub(super) struct Generator {
    pub(super) rng: Stream,
    /// Next sequence number by producer and partition, assuming that all generated batches were
    /// accepted.
    written: BTreeMap<(u8, Name, i32), i32>,
}

impl Generator {
    pub(super) fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.rng.random_range(0..choices.len())].clone()
    }

    /// Returns true with probability 1/`denominator`.
    pub(super) fn one_in(&mut self, denominator: u32) -> bool {
        self.rng.random_ratio(1, denominator)
    }

    pub(super) fn name(&mut self) -> Name {
        self.pick(&NAMES).to_owned()
    }

    /// Picks a topic, usually the one created first.
    fn topic(&mut self) -> Name {
        if self.one_in(5) { self.name() } else { NAMES[0].to_owned() }
    }

    pub(super) fn setting(&mut self) -> (String, String) {
        let (setting, values) = self.pick(&VALUES);
        (setting.to_owned(), self.pick(values).to_owned())
    }

    fn create(&mut self, topic: Name, may_fail: bool) -> TopicStep {
        let mut settings: Vec<_> =
            TOPIC_CONFIGS.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        if may_fail && self.one_in(2) {
            let (name, value) = self.setting();
            settings.retain(|(other, _)| *other != name);
            settings.push((name, value));
        }
        TopicStep::CreateTopic {
            topic,
            partitions: if may_fail { self.pick(&[1, 2, 3, 0, -2]) } else { 2 },
            replicas: if may_fail { self.pick(&[-1, 1, 1, 0, 200]) } else { -1 },
            settings,
            only_validate: may_fail && self.one_in(3),
        }
    }

    fn topic_step(&mut self) -> TopicStep {
        match self.rng.random_range(0..14) {
            0 => {
                let topic = self.pick(&ODD_NAMES).to_owned();
                self.create(topic, true)
            }
            1 | 2 => {
                let topic = self.name();
                self.create(topic, true)
            }
            3 | 4 => TopicStep::AddPartitions {
                topic: self.topic(),
                count: self.pick(&[2, 3, 4, 1, 0, -1]),
                only_validate: self.one_in(3),
            },
            5 => TopicStep::DeleteTopic { topic: self.name() },
            6..=8 => {
                let (setting, value) = self.setting();
                // Set, delete, append, subtract.
                let operation = self.pick(&[0, 0, 0, 1, 2, 3]);
                let value = (operation != 1).then_some(value);
                let (topic, only_validate) = (self.topic(), self.one_in(4));
                TopicStep::ChangeSetting { topic, setting, operation, value, only_validate }
            }
            9 => {
                let (setting, value) = self.setting();
                let (topic, only_validate) = (self.topic(), self.one_in(4));
                TopicStep::ReplaceSettings { topic, setting, value, only_validate }
            }
            10 => {
                TopicStep::ElectPreferred { topic: self.topic(), partition: self.pick(&[0, 1, 7]) }
            }
            11 => TopicStep::CancelMove { topic: self.topic(), partition: self.pick(&[0, 1, 7]) },
            _ => {
                let valid = [Some(4_096), Some(8_192), Some(5_000), None];
                let invalid = [Some(4_095), Some(16_385)];
                TopicStep::SetUser {
                    user: self.name(),
                    mechanism: self.pick(&[1, 1, 1, 2, 2, 2, 0, 3]),
                    iterations: if self.one_in(6) {
                        self.pick(&invalid)
                    } else {
                        self.pick(&valid)
                    },
                }
            }
        }
    }

    pub(super) fn log_step(&mut self) -> LogStep {
        let (topic, partition) = (self.topic(), self.pick(&[0, 0, 0, 0, 0, 0, 0, 1, 1, 7]));
        match self.rng.random_range(0..16) {
            0 | 1 => LogStep::InitProducer { producer: self.pick(&[0, 1]) },
            2..=6 => self.produce(topic, partition),
            7..=9 => LogStep::Fetch {
                topic,
                partition,
                from: self.pick(&[0, 0, 0, 0, 1, 2, 3, 4, 5, 40, -1]),
            },
            10 | 11 => {
                let time_ms =
                    if self.one_in(2) { self.pick(&SENTINELS) } else { self.pick(&TIMES_MS) };
                LogStep::ListOffsets { topic, partition, time_ms, elsewhere: self.one_in(6) }
            }
            12 => LogStep::DeleteRecords {
                topic,
                partition,
                before: self.pick(&[1, 2, 3, -1, 50, -2]),
            },
            13 => LogStep::EndOfEpoch { topic, partition, epoch: self.pick(&[0, 0, 1, -1]) },
            14 => LogStep::DescribeProducers { topic, partition },
            _ => LogStep::ProduceDamaged { topic, partition, damage: self.pick(&DAMAGES) },
        }
    }

    fn produce(&mut self, topic: Name, partition: i32) -> LogStep {
        let is_idempotent = !self.one_in(3);
        let count = self.rng.random_range(1..=3);
        let producer = self.pick(&[0, 0, 0, 1]);
        let next = self.written.entry((producer, topic.clone(), partition)).or_default();
        let mut batch = Batch { producer, epochs_later: 0, sequence: *next };
        match self.rng.random_range(0..8) {
            0 => batch.sequence = self.rng.random_range(0..=*next + 2),
            1 => batch.sequence = (*next - count).max(0),
            2 => batch = Batch { epochs_later: 1, sequence: 0, ..batch },
            _ if is_idempotent => *next += count,
            _ => {}
        }
        let records = (0..count).map(|_| Record {
            time_ms: self.pick(&TIMES_MS),
            key: self.pick(&[Some(1), Some(2), None]),
            value: self.pick(&[Some(10), Some(11), Some(12), None]),
        });
        let records = records.collect();
        LogStep::Produce {
            topic,
            partition,
            acks: self.pick(&[-1, -1, -1, -1, -1, -1, 1, 1, 1, 2]),
            producer: is_idempotent.then_some(batch),
            codec: self.pick(&[0, 0, 1, 2, 3, 4]),
            records,
            elsewhere: self.one_in(10),
        }
    }

    fn group_step(&mut self) -> Step {
        let (group, member) = (self.topic(), self.pick(&[0, 0, 1, 2]));
        let late_by = self.pick(&[0, 0, 0, 1, -1]);
        let step = match self.rng.random_range(0..21) {
            0..=3 => {
                let kinds = u8::try_from(PROTOCOLS.len()).unwrap_or(u8::MAX);
                let count = self.rng.random_range(0..=3);
                let protocols = (0..count).map(|_| self.rng.random_range(0..kinds)).collect();
                GroupStep::Members { group, protocols }
            }
            4 => GroupStep::Heartbeat { group, member, late_by },
            5..=8 => GroupStep::Commit {
                group,
                member: (!self.one_in(3)).then_some(member),
                late_by,
                topic: self.topic(),
                offset: self.pick(&[0, 5, 7, -1]),
                note: self.pick(&["", "a note"]).to_owned(),
            },
            9 | 10 => GroupStep::Committed { group },
            11 => GroupStep::DeleteOffset { group, topic: self.topic() },
            12 => GroupStep::DeleteGroup { group },
            13 => GroupStep::DescribeGroup { group },
            14 => GroupStep::CommittedOf { group, topic: self.topic(), partitions: vec![0, 1, 7] },
            15 => GroupStep::ListGroups {
                states: self
                    .pick(&[vec![], vec!["Stable"], vec!["empty"], vec!["Dead", "Empty"]])
                    .into_iter()
                    .map(str::to_owned)
                    .collect(),
            },
            16 => GroupStep::JoinWrongly { group, mistake: self.pick(&MISTAKES) },
            17 => {
                let some = self.pick(&[vec![0], vec![0, 1], vec![1, 7], vec![2]]);
                GroupStep::Leave { group, members: some }
            }
            18 => {
                let offsets = [("a", 0, 3), ("a", 1, 4), ("a", 7, 5), ("b", 0, 6)];
                let offsets =
                    offsets.map(|(topic, partition, at)| (topic.to_owned(), partition, at));
                GroupStep::CommitAll { group, offsets: offsets.into() }
            }
            19 => {
                let names = NAMES.map(str::to_owned).into();
                GroupStep::FindCoordinators { names, kind: self.pick(&[0, 0, 9]) }
            }
            _ => return Step::Topic(TopicStep::DeleteTopic { topic: self.name() }),
        };
        Step::Group(step)
    }
}
