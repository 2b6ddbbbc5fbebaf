//! Generates steps that involve multiple topics or partitions.

use rand::RngExt as _;

use super::draw::{Draw, NAMES, TIMES_MS};
use super::question::{
    Broker, Change, LogsQuestion, Name, Question, Record, TopicQuestion, TopicsQuestion,
};

/// Config resource type of a topic.
const TOPIC: i8 = 2;
const GROUP: i8 = 32;
/// Index of a nonexistent broker.
const NOBODY: Broker = 9;
/// Group configs with valid and invalid values.
const OF_GROUPS: [(&str, &[&str]); 3] = [
    ("consumer.session.timeout.ms", &["50000", "soon"]),
    ("consumer.heartbeat.interval.ms", &["6000", "-1"]),
    ("retention.ms", &["1"]),
];

impl Draw {
    /// Returns a step that creates two topics with explicit assignments. The first broker leads all
    /// partitions.
    pub(super) fn create_both() -> TopicsQuestion {
        let [first, second] = NAMES.map(str::to_owned);
        let topics = vec![
            (first, vec![vec![0, 1, 2], vec![0, 1, 2]]),
            (second, vec![vec![0, 2], vec![0, 1]]),
        ];
        TopicsQuestion::CreateTopics { topics, only_validate: false }
    }

    /// Generates a replica list, which is sometimes invalid.
    fn brokers(&mut self) -> Vec<Broker> {
        if self.rarely(6) {
            return self.one(&[vec![], vec![0, 0], vec![NOBODY], vec![0, NOBODY]]);
        }
        self.one(&[vec![0], vec![1], vec![2], vec![1, 0], vec![0, 2], vec![2, 1, 0], vec![0, 1, 2]])
    }

    fn names(&mut self) -> Vec<Name> {
        let some: &[&str] =
            self.one(&[&["a"], &["b"], &["a", "b"], &["b", "a"], &["a", "a"], &["c", "a", "b"]]);
        some.iter().map(|name| (*name).to_owned()).collect()
    }

    fn partition(&mut self) -> (Name, i32) {
        (self.name(), self.one(&[0, 0, 1, 1, 7]))
    }

    /// Picks one to three distinct partitions.
    fn partitions(&mut self) -> Vec<(Name, i32)> {
        let count = self.rng.random_range(1..=3);
        let mut some: Vec<(Name, i32)> = Vec::new();
        while some.len() < count {
            let next = self.partition();
            if !some.contains(&next) {
                some.push(next);
            }
        }
        some
    }

    /// Picks distinct partitions and pairs each with a random element of `numbers`.
    fn numbered(&mut self, numbers: &[i64]) -> Vec<(Name, i32, i64)> {
        let partitions = self.partitions().into_iter();
        partitions.map(|(topic, partition)| (topic, partition, self.one(numbers))).collect()
    }

    fn changes(&mut self, kind: i8) -> Vec<Change> {
        let count = self.rng.random_range(1..=2);
        let change = |_| {
            let (setting, value) = if kind == GROUP {
                let (setting, values) = self.one(&OF_GROUPS);
                (setting.to_owned(), self.one(values).to_owned())
            } else {
                self.setting()
            };
            let operation = self.one(&[0, 0, 0, 1, 2]);
            (setting, operation, Some(value).filter(|_| operation != 1))
        };
        (0..count).map(change).collect()
    }

    /// Generates an admin step for topics, configs or users.
    pub(super) fn of_topics(&mut self) -> Question {
        Question::Topics(match self.rng.random_range(0..20) {
            0 | 1 => {
                let topics = self.names().into_iter().chain(["d".to_owned()]);
                let topics = topics.map(|topic| {
                    let (first, mut second) = (self.brokers(), self.brokers());
                    // A valid assignment has the same replication factor for every partition.
                    if !self.rarely(8) {
                        second = first.iter().rev().copied().collect();
                    }
                    (topic, vec![first, second])
                });
                let topics = topics.collect();
                TopicsQuestion::CreateTopics { topics, only_validate: self.rarely(4) }
            }
            2 => {
                let on: &[Broker] =
                    self.one(&[&[2, 1], &[1, 0, 2], &[2, 0, 1], &[1], &[NOBODY, 0]]);
                let (count, on) = (self.one(&[3, 3, 3, 4, 2]), vec![on.to_vec()]);
                let topics = self.names().into_iter().map(|topic| (topic, count, on.clone()));
                TopicsQuestion::AddPartitionsOn { topics: topics.collect() }
            }
            3 => TopicsQuestion::DeleteTopics { topics: self.names(), by_id: self.rarely(2) },
            4 | 5 => {
                let topics = if self.rarely(3) { Vec::new() } else { self.names() };
                TopicsQuestion::DescribeTopics { topics, by_id: self.rarely(2) }
            }
            6..=8 => {
                let from = self.partition();
                TopicsQuestion::ListPartitions {
                    topics: self.names(),
                    page: self.one(&[1, 2, 3, 100]),
                    from: Some(from).filter(|_| self.rarely(2)),
                }
            }
            9..=11 => {
                let kind = self.one(&[TOPIC, TOPIC, GROUP]);
                let names = self.names().into_iter();
                let changes = names.map(|name| (name, self.changes(kind))).collect();
                TopicsQuestion::ChangeSettings { kind, changes, only_validate: self.rarely(5) }
            }
            12 => {
                let some: &[&str] = self.one(&[
                    &["retention.ms"],
                    &["cleanup.policy", "min.insync.replicas"],
                    &["no.such.setting", "retention.ms"],
                ]);
                let settings = some.iter().map(|name| (*name).to_owned()).collect();
                TopicsQuestion::DescribeSettings { kind: TOPIC, names: self.names(), settings }
            }
            13 => TopicsQuestion::ListResources {
                kinds: self.one(&[vec![], vec![TOPIC], vec![GROUP], vec![TOPIC, GROUP]]),
            },
            14 => TopicsQuestion::ElectLeaders { partitions: self.partitions() },
            15 | 16 => {
                let users = self.names().into_iter();
                let change =
                    |user| (user, self.one(&[1, 2]), self.one(&[Some(4_096), Some(5_000), None]));
                TopicsQuestion::SetUsers { changes: users.map(change).collect() }
            }
            17 => TopicsQuestion::DescribeUsers { users: self.names() },
            18 => TopicsQuestion::UnregisterUnknown,
            _ => return Question::Topic(self.move_one()),
        })
    }

    fn move_one(&mut self) -> TopicQuestion {
        let ((topic, partition), to) = (self.partition(), self.brokers());
        TopicQuestion::Move { topic, partition, to }
    }

    /// Generates a step for the logs of both topics.
    pub(super) fn of_logs(&mut self) -> Question {
        Question::Logs(match self.rng.random_range(0..12) {
            0..=2 => {
                let partitions = self.partitions().into_iter();
                let batch = |(topic, partition)| {
                    let records = (0..self.rng.random_range(1..=3)).map(|_| Record {
                        time_ms: self.one(&TIMES_MS),
                        key: Some(1),
                        value: self.one(&[Some(20), Some(21)]),
                    });
                    (topic, partition, records.collect())
                };
                LogsQuestion::ProduceAll { partitions: partitions.map(batch).collect() }
            }
            3 | 4 => LogsQuestion::FetchAll { partitions: self.numbered(&[0, 0, 1, 2, 50, -1]) },
            5 | 6 => LogsQuestion::ListAllOffsets {
                partitions: self.numbered(&[-1, -2, 1_000, 3_000, 6_000]),
            },
            7 => LogsQuestion::DeleteAllRecords { partitions: self.numbered(&[1, 1, 2, -1, 50]) },
            8 => return Question::Topic(self.move_one()),
            _ => return Question::Log(self.of_log()),
        })
    }
}
