//! Generates sessions from a seed, mixing valid and slightly invalid requests.

use std::collections::BTreeMap;

use rand::RngExt as _;

use super::groups::PROTOCOLS;
use super::question::{
    Batch, Damage, GroupQuestion, JoinMistake, LogQuestion, Name, Question, Record, TopicQuestion,
    TopicsQuestion,
};
use crate::rng::{Stream, stream};

const QUESTIONS: usize = 30;
pub(super) const NAMES: [&str; 2] = ["a", "b"];
/// Three invalid topic names and an unusual but valid one.
const ODD_NAMES: [&str; 4] = ["a b", "ä", "a/b", "a_B.c-d"];
/// Topic configs that make responses independent of broker defaults.
pub(super) const SETTINGS: [(&str, &str); 4] = [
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
pub(super) const DAMAGES: [Damage; 9] = [
    Damage::Checksum,
    Damage::Magic,
    Damage::Missing,
    Damage::Twice,
    Damage::Cut,
    Damage::Control,
    Damage::Transactional,
    Damage::Count,
    Damage::LastOffset,
];
const MISTAKES: [JoinMistake; 8] = [
    JoinMistake::NoGroup,
    JoinMistake::NoProtocols,
    JoinMistake::NoKind,
    JoinMistake::OtherKind,
    JoinMistake::OtherProtocol,
    JoinMistake::ShortSession,
    JoinMistake::LongSession,
    JoinMistake::Stranger,
];
pub(super) const TIMES_MS: [i64; 6] = [1_000, 2_000, 3_000, 4_000, 5_000, 6_000];
/// `ListOffsets` sentinels: latest, earliest and earliest local. Max timestamp (-3) is excluded
/// because Apache Kafka may return a deleted record.
const PLACES: [i64; 4] = [-1, -2, -1, -4];

/// Generates the steps of a session.
pub(super) fn session(seed: u64) -> Vec<Question> {
    let mut drawn = Draw { rng: stream(seed, "session"), written: BTreeMap::new() };
    let kind = drawn.rng.random_range(0..6_u8);
    let mut questions = vec![match kind {
        4 | 5 => Question::Topics(Draw::create_both()),
        _ => Question::Topic(drawn.create(NAMES[0].to_owned(), false)),
    }];
    if kind == 1 {
        questions.push(Question::Log(LogQuestion::InitProducer { producer: 0 }));
    }
    while questions.len() < QUESTIONS {
        let question = match if kind == 3 { drawn.rng.random_range(0..3) } else { kind } {
            0 => Question::Topic(drawn.of_topic()),
            1 => Question::Log(drawn.of_log()),
            4 => drawn.of_topics(),
            5 => drawn.of_logs(),
            _ => drawn.of_group(),
        };
        let then = looks_after(&question);
        questions.push(question);
        questions.extend(then);
    }
    questions
}

/// Returns the read-only steps that verify that `question` took effect on all brokers.
fn looks_after(question: &Question) -> Vec<Question> {
    let topic = |topic: &Name| TopicQuestion::DescribeTopic { topic: topic.clone() };
    let user = |user: &Name| TopicQuestion::DescribeUser { user: user.clone() };
    match question {
        Question::Topic(TopicQuestion::DeleteTopic { topic: name }) => {
            let offsets = GroupQuestion::Committed { group: name.clone() };
            vec![
                Question::Topic(topic(name)),
                Question::Topic(user(name)),
                Question::Group(offsets),
            ]
        }
        Question::Topic(
            TopicQuestion::CreateTopic { topic: name, .. }
            | TopicQuestion::AddPartitions { topic: name, .. }
            | TopicQuestion::ChangeSetting { topic: name, .. }
            | TopicQuestion::ReplaceSettings { topic: name, .. },
        ) => vec![Question::Topic(topic(name))],
        Question::Topic(TopicQuestion::SetUser { user: name, .. }) => {
            vec![Question::Topic(user(name))]
        }
        Question::Topic(TopicQuestion::Move { .. })
        | Question::Topics(
            TopicsQuestion::CreateTopics { .. }
            | TopicsQuestion::AddPartitionsOn { .. }
            | TopicsQuestion::DeleteTopics { .. },
        ) => vec![Question::Topics(TopicsQuestion::DescribeTopics {
            topics: NAMES.map(str::to_owned).into(),
            by_id: false,
        })],
        Question::Topics(TopicsQuestion::ChangeSettings { kind, .. }) => {
            vec![Question::Topics(TopicsQuestion::DescribeSettings {
                kind: *kind,
                names: NAMES.map(str::to_owned).into(),
                settings: Vec::new(),
            })]
        }
        Question::Topics(TopicsQuestion::SetUsers { .. }) => {
            vec![Question::Topics(TopicsQuestion::DescribeUsers { users: Vec::new() })]
        }
        _ => Vec::new(),
    }
}

/// Generator of steps that depend on earlier ones.
pub(super) struct Draw {
    pub(super) rng: Stream,
    /// Next sequence number by producer and partition, assuming that all generated batches were
    /// accepted.
    written: BTreeMap<(u8, Name, i32), i32>,
}

impl Draw {
    pub(super) fn one<T: Clone>(&mut self, of: &[T]) -> T {
        of[self.rng.random_range(0..of.len())].clone()
    }

    /// Returns true with probability 1/`one_in`.
    pub(super) fn rarely(&mut self, one_in: u32) -> bool {
        self.rng.random_ratio(1, one_in)
    }

    pub(super) fn name(&mut self) -> Name {
        self.one(&NAMES).to_owned()
    }

    /// Picks a topic, usually the one created first.
    fn topic(&mut self) -> Name {
        if self.rarely(5) { self.name() } else { NAMES[0].to_owned() }
    }

    pub(super) fn setting(&mut self) -> (String, String) {
        let (setting, values) = self.one(&VALUES);
        (setting.to_owned(), self.one(values).to_owned())
    }

    fn create(&mut self, topic: Name, may_fail: bool) -> TopicQuestion {
        let mut settings: Vec<_> =
            SETTINGS.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        if may_fail && self.rarely(2) {
            let (name, value) = self.setting();
            settings.retain(|(other, _)| *other != name);
            settings.push((name, value));
        }
        TopicQuestion::CreateTopic {
            topic,
            partitions: if may_fail { self.one(&[1, 2, 3, 0, -2]) } else { 2 },
            replicas: if may_fail { self.one(&[-1, 1, 1, 0, 200]) } else { -1 },
            settings,
            only_validate: may_fail && self.rarely(3),
        }
    }

    fn of_topic(&mut self) -> TopicQuestion {
        match self.rng.random_range(0..14) {
            0 => {
                let topic = self.one(&ODD_NAMES).to_owned();
                self.create(topic, true)
            }
            1 | 2 => {
                let topic = self.name();
                self.create(topic, true)
            }
            3 | 4 => TopicQuestion::AddPartitions {
                topic: self.topic(),
                count: self.one(&[2, 3, 4, 1, 0, -1]),
                only_validate: self.rarely(3),
            },
            5 => TopicQuestion::DeleteTopic { topic: self.name() },
            6..=8 => {
                let (setting, value) = self.setting();
                // Set, delete, append, subtract.
                let operation = self.one(&[0, 0, 0, 1, 2, 3]);
                let value = Some(value).filter(|_| operation != 1);
                let (topic, only_validate) = (self.topic(), self.rarely(4));
                TopicQuestion::ChangeSetting { topic, setting, operation, value, only_validate }
            }
            9 => {
                let (setting, value) = self.setting();
                let (topic, only_validate) = (self.topic(), self.rarely(4));
                TopicQuestion::ReplaceSettings { topic, setting, value, only_validate }
            }
            10 => TopicQuestion::ElectPreferred {
                topic: self.topic(),
                partition: self.one(&[0, 1, 7]),
            },
            11 => {
                TopicQuestion::CancelMove { topic: self.topic(), partition: self.one(&[0, 1, 7]) }
            }
            _ => {
                let valid = [Some(4_096), Some(8_192), Some(5_000), None];
                let invalid = [Some(4_095), Some(16_385)];
                TopicQuestion::SetUser {
                    user: self.name(),
                    mechanism: self.one(&[1, 1, 1, 2, 2, 2, 0, 3]),
                    iterations: if self.rarely(6) { self.one(&invalid) } else { self.one(&valid) },
                }
            }
        }
    }

    pub(super) fn of_log(&mut self) -> LogQuestion {
        let (topic, partition) = (self.topic(), self.one(&[0, 0, 0, 0, 0, 0, 0, 1, 1, 7]));
        match self.rng.random_range(0..16) {
            0 | 1 => LogQuestion::InitProducer { producer: self.one(&[0, 1]) },
            2..=6 => self.produce(topic, partition),
            7..=9 => LogQuestion::Fetch {
                topic,
                partition,
                from: self.one(&[0, 0, 0, 0, 1, 2, 3, 4, 5, 40, -1]),
            },
            10 | 11 => {
                let time_ms = if self.rarely(2) { self.one(&PLACES) } else { self.one(&TIMES_MS) };
                LogQuestion::ListOffsets { topic, partition, time_ms, elsewhere: self.rarely(6) }
            }
            12 => LogQuestion::DeleteRecords {
                topic,
                partition,
                before: self.one(&[1, 2, 3, -1, 50, -2]),
            },
            13 => LogQuestion::EndOfEpoch { topic, partition, epoch: self.one(&[0, 0, 1, -1]) },
            14 => LogQuestion::DescribeProducers { topic, partition },
            _ => LogQuestion::ProduceDamaged { topic, partition, damage: self.one(&DAMAGES) },
        }
    }

    fn produce(&mut self, topic: Name, partition: i32) -> LogQuestion {
        let is_idempotent = !self.rarely(3);
        let count = self.rng.random_range(1..=3);
        let producer = self.one(&[0, 0, 0, 1]);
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
            time_ms: self.one(&TIMES_MS),
            key: self.one(&[Some(1), Some(2), None]),
            value: self.one(&[Some(10), Some(11), Some(12), None]),
        });
        let records = records.collect();
        LogQuestion::Produce {
            topic,
            partition,
            acks: self.one(&[-1, -1, -1, -1, -1, -1, 1, 1, 1, 2]),
            producer: is_idempotent.then_some(batch),
            codec: self.one(&[0, 0, 1, 2, 3, 4]),
            records,
            elsewhere: self.rarely(10),
        }
    }

    fn of_group(&mut self) -> Question {
        let (group, member) = (self.topic(), self.one(&[0, 0, 1, 2]));
        let late_by = self.one(&[0, 0, 0, 1, -1]);
        let question = match self.rng.random_range(0..21) {
            0..=3 => {
                let kinds = u8::try_from(PROTOCOLS.len()).unwrap_or(u8::MAX);
                let count = self.rng.random_range(0..=3);
                let protocols = (0..count).map(|_| self.rng.random_range(0..kinds)).collect();
                GroupQuestion::Members { group, protocols }
            }
            4 => GroupQuestion::Heartbeat { group, member, late_by },
            5..=8 => GroupQuestion::Commit {
                group,
                member: Some(member).filter(|_| !self.rarely(3)),
                late_by,
                topic: self.topic(),
                offset: self.one(&[0, 5, 7, -1]),
                note: self.one(&["", "a note"]).to_owned(),
            },
            9 | 10 => GroupQuestion::Committed { group },
            11 => GroupQuestion::DeleteOffset { group, topic: self.topic() },
            12 => GroupQuestion::DeleteGroup { group },
            13 => GroupQuestion::DescribeGroup { group },
            14 => {
                GroupQuestion::CommittedOf { group, topic: self.topic(), partitions: vec![0, 1, 7] }
            }
            15 => GroupQuestion::ListGroups {
                states: self
                    .one(&[vec![], vec!["Stable"], vec!["empty"], vec!["Dead", "Empty"]])
                    .into_iter()
                    .map(str::to_owned)
                    .collect(),
            },
            16 => GroupQuestion::JoinWrongly { group, mistake: self.one(&MISTAKES) },
            17 => {
                let some = self.one(&[vec![0], vec![0, 1], vec![1, 7], vec![2]]);
                GroupQuestion::Leave { group, members: some }
            }
            18 => {
                let offsets = [("a", 0, 3), ("a", 1, 4), ("a", 7, 5), ("b", 0, 6)];
                let offsets =
                    offsets.map(|(topic, partition, at)| (topic.to_owned(), partition, at));
                GroupQuestion::CommitAll { group, offsets: offsets.into() }
            }
            19 => {
                let names = NAMES.map(str::to_owned).into();
                GroupQuestion::FindCoordinators { names, kind: self.one(&[0, 0, 9]) }
            }
            _ => return Question::Topic(TopicQuestion::DeleteTopic { topic: self.name() }),
        };
        Question::Group(question)
    }
}
