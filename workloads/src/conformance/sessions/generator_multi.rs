//! Generates steps that involve multiple topics or partitions.

use rand::RngExt as _;
use wire::requests::resource;

use super::generator::{Generator, NAMES, TIMES_MS};
use super::step::{Broker, Change, LogsStep, Name, Record, Step, TopicStep, TopicsStep};

/// Index of a nonexistent broker.
const UNKNOWN_BROKER: Broker = 9;
/// Group configs with valid and invalid values.
const GROUP_CONFIGS: [(&str, &[&str]); 3] = [
    ("consumer.session.timeout.ms", &["50000", "soon"]),
    ("consumer.heartbeat.interval.ms", &["6000", "-1"]),
    ("retention.ms", &["1"]),
];

impl Generator {
    /// Returns a step that creates two topics with explicit assignments. The first broker leads all
    /// partitions.
    pub(super) fn create_both() -> TopicsStep {
        let [first, second] = NAMES.map(str::to_owned);
        let topics = vec![
            (first, vec![vec![0, 1, 2], vec![0, 1, 2]]),
            (second, vec![vec![0, 2], vec![0, 1]]),
        ];
        TopicsStep::CreateTopics { topics, only_validate: false }
    }

    /// Generates a replica list, which is sometimes invalid.
    fn brokers(&mut self) -> Vec<Broker> {
        if self.one_in(6) {
            return self.pick(&[vec![], vec![0, 0], vec![UNKNOWN_BROKER], vec![0, UNKNOWN_BROKER]]);
        }
        self.pick(&[
            vec![0],
            vec![1],
            vec![2],
            vec![1, 0],
            vec![0, 2],
            vec![2, 1, 0],
            vec![0, 1, 2],
        ])
    }

    fn names(&mut self) -> Vec<Name> {
        let some: &[&str] =
            self.pick(&[&["a"], &["b"], &["a", "b"], &["b", "a"], &["a", "a"], &["c", "a", "b"]]);
        some.iter().map(|name| (*name).to_owned()).collect()
    }

    fn partition(&mut self) -> (Name, i32) {
        (self.name(), self.pick(&[0, 0, 1, 1, 7]))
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
        partitions.map(|(topic, partition)| (topic, partition, self.pick(numbers))).collect()
    }

    fn changes(&mut self, kind: i8) -> Vec<Change> {
        let count = self.rng.random_range(1..=2);
        let change = |_| {
            let (setting, value) = if kind == resource::GROUP {
                let (setting, values) = self.pick(&GROUP_CONFIGS);
                (setting.to_owned(), self.pick(values).to_owned())
            } else {
                self.setting()
            };
            let operation = self.pick(&[0, 0, 0, 1, 2]);
            (setting, operation, (operation != 1).then_some(value))
        };
        (0..count).map(change).collect()
    }

    /// Generates an admin step for topics, configs or users.
    pub(super) fn topics_step(&mut self) -> Step {
        Step::Topics(match self.rng.random_range(0..20) {
            0 | 1 => {
                let topics = self.names().into_iter().chain(["d".to_owned()]);
                let topics = topics.map(|topic| {
                    let (first, mut second) = (self.brokers(), self.brokers());
                    // A valid assignment has the same replication factor for every partition.
                    if !self.one_in(8) {
                        second = first.iter().rev().copied().collect();
                    }
                    (topic, vec![first, second])
                });
                let topics = topics.collect();
                TopicsStep::CreateTopics { topics, only_validate: self.one_in(4) }
            }
            2 => {
                let on: &[Broker] =
                    self.pick(&[&[2, 1], &[1, 0, 2], &[2, 0, 1], &[1], &[UNKNOWN_BROKER, 0]]);
                let (count, on) = (self.pick(&[3, 3, 3, 4, 2]), vec![on.to_vec()]);
                let topics = self.names().into_iter().map(|topic| (topic, count, on.clone()));
                TopicsStep::AddPartitionsOn { topics: topics.collect() }
            }
            3 => TopicsStep::DeleteTopics { topics: self.names(), by_id: self.one_in(2) },
            4 | 5 => {
                let topics = if self.one_in(3) { Vec::new() } else { self.names() };
                TopicsStep::DescribeTopics { topics, by_id: self.one_in(2) }
            }
            6..=8 => {
                let from = self.partition();
                TopicsStep::ListPartitions {
                    topics: self.names(),
                    page: self.pick(&[1, 2, 3, 100]),
                    from: self.one_in(2).then_some(from),
                }
            }
            9..=11 => {
                let kind = self.pick(&[resource::TOPIC, resource::TOPIC, resource::GROUP]);
                let names = self.names().into_iter();
                let changes = names.map(|name| (name, self.changes(kind))).collect();
                TopicsStep::ChangeSettings { kind, changes, only_validate: self.one_in(5) }
            }
            12 => {
                let some: &[&str] = self.pick(&[
                    &["retention.ms"],
                    &["cleanup.policy", "min.insync.replicas"],
                    &["no.such.setting", "retention.ms"],
                ]);
                let settings = some.iter().map(|name| (*name).to_owned()).collect();
                TopicsStep::DescribeSettings {
                    kind: resource::TOPIC,
                    names: self.names(),
                    settings,
                }
            }
            13 => TopicsStep::ListResources {
                kinds: self.pick(&[
                    vec![],
                    vec![resource::TOPIC],
                    vec![resource::GROUP],
                    vec![resource::TOPIC, resource::GROUP],
                ]),
            },
            14 => TopicsStep::ElectLeaders { partitions: self.partitions() },
            15 | 16 => {
                let users = self.names().into_iter();
                let change =
                    |user| (user, self.pick(&[1, 2]), self.pick(&[Some(4_096), Some(5_000), None]));
                TopicsStep::SetUsers { changes: users.map(change).collect() }
            }
            17 => TopicsStep::DescribeUsers { users: self.names() },
            18 => TopicsStep::UnregisterUnknown,
            _ => return Step::Topic(self.move_one()),
        })
    }

    fn move_one(&mut self) -> TopicStep {
        let ((topic, partition), to) = (self.partition(), self.brokers());
        TopicStep::Move { topic, partition, to }
    }

    /// Generates a step for the logs of both topics.
    pub(super) fn logs_step(&mut self) -> Step {
        Step::Logs(match self.rng.random_range(0..12) {
            0..=2 => {
                let partitions = self.partitions().into_iter();
                let batch = |(topic, partition)| {
                    let records = (0..self.rng.random_range(1..=3)).map(|_| Record {
                        time_ms: self.pick(&TIMES_MS),
                        key: Some(1),
                        value: self.pick(&[Some(20), Some(21)]),
                    });
                    (topic, partition, records.collect())
                };
                LogsStep::ProduceAll { partitions: partitions.map(batch).collect() }
            }
            3 | 4 => LogsStep::FetchAll { partitions: self.numbered(&[0, 0, 1, 2, 50, -1]) },
            5 | 6 => LogsStep::ListAllOffsets {
                partitions: self.numbered(&[-1, -2, 1_000, 3_000, 6_000]),
            },
            7 => LogsStep::DeleteAllRecords { partitions: self.numbered(&[1, 1, 2, -1, 50]) },
            8 => return Step::Topic(self.move_one()),
            _ => return Step::Log(self.log_step()),
        })
    }
}
