//! Indexes imported broker events, so that no analysis scans the events of other partitions.

use std::collections::{BTreeMap, BTreeSet};

use history::broker::{BrokerChange as Change, BrokerEvent};
use history::source::Provenance;
use history::topic_of;
use history::{At, History};

pub(crate) type Event = At<BrokerEvent>;

/// Returns the events of `partition` and those that concern whole nodes or topics.
pub fn events_of<'a>(history: &'a History, partition: &str) -> Vec<&'a Event> {
    let is_relevant = |event: &&Event| match &event.value.change {
        Change::Config { topic: Some(name), .. } | Change::TopicDeleted { topic: name, .. } => {
            name == topic_of(partition)
        }
        _ => event.value.partition.as_ref().is_none_or(|name| name == partition),
    };
    history.broker_events.iter().filter(is_relevant).collect()
}

/// Returns the segments, dumps and checkpoints, whose events no node logged.
pub(crate) fn data_files(events: &[Event]) -> BTreeSet<&str> {
    let of_files = events.iter().filter(|it| {
        matches!(
            it.value.change,
            Change::Segment { .. } | Change::Checkpoint { .. } | Change::SegmentDamage { .. }
        )
    });
    of_files.map(|it| it.value.file.as_str()).collect()
}

/// Returns the last of `events` that precedes the index `before`.
fn last_before<'a>(events: &[&'a Event], before: u64) -> Option<&'a Event> {
    events[..events.partition_point(|event| event.index < before)].last().copied()
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Scope<'a> {
    Topic(&'a str),
    Node(&'a str),
    AnyNode,
}

/// A logged value of a config.
#[derive(Clone, Copy)]
pub(crate) struct Config<'a> {
    pub(crate) name: &'a str,
    pub(crate) value: &'a str,
    pub(crate) event: &'a Event,
}

impl<'a> Config<'a> {
    fn of(event: &'a Event) -> Option<Self> {
        let Change::Config { name, value, .. } = &event.value.change else { return None };
        (!value.is_empty()).then_some(Self { name, value, event })
    }
}

/// The broker events of a history. Every list is in chronological order.
#[derive(Default)]
pub struct BrokerLogs<'a> {
    pub(crate) partitions: BTreeMap<&'a str, Vec<&'a Event>>,
    starts: BTreeMap<&'a str, Vec<&'a Event>>,
    crashes: BTreeMap<&'a str, Vec<&'a Event>>,
    configs: BTreeMap<(Scope<'a>, &'a str), Vec<&'a Event>>,
    shutdowns: BTreeMap<&'a str, Vec<&'a Event>>,
    clusters: BTreeMap<&'a str, Vec<&'a Event>>,
    deletions: BTreeMap<&'a str, Vec<&'a Event>>,
    versions: Vec<&'a Event>,
    all_starts: Vec<u64>,
    /// The index of each node's last event.
    ends: BTreeMap<&'a str, u64>,
    source: Option<&'a Provenance>,
}

impl<'a> BrokerLogs<'a> {
    pub fn new(history: &'a History) -> Self {
        let mut logs = Self { source: Some(&history.source), ..Self::default() };
        for event in &history.broker_events {
            let BrokerEvent { node, partition, change, .. } = &event.value;
            logs.ends.insert(node, event.index);
            let list = match (change, partition) {
                (Change::Started, _) => {
                    logs.all_starts.push(event.index);
                    logs.starts.entry(node).or_default()
                }
                (Change::UncleanStart, _) => logs.crashes.entry(node).or_default(),
                (Change::ShuttingDown, _) => logs.shutdowns.entry(node).or_default(),
                (Change::ClusterId { .. }, _) => logs.clusters.entry(node).or_default(),
                (Change::TopicDeleted { topic, .. }, _) => logs.deletions.entry(topic).or_default(),
                (Change::Version { .. }, _) => &mut logs.versions,
                (Change::Config { topic: Some(topic), name, .. }, _) => {
                    logs.configs.entry((Scope::Topic(topic), name)).or_default()
                }
                (Change::Config { name, .. }, _) => {
                    logs.configs.entry((Scope::AnyNode, name)).or_default().push(event);
                    logs.configs.entry((Scope::Node(node), name)).or_default()
                }
                (_, Some(partition)) => logs.partitions.entry(partition).or_default(),
                (_, None) => continue,
            };
            list.push(event);
        }
        logs
    }

    /// Returns the events of `partition` itself.
    pub fn of(&self, partition: &str) -> &[&'a Event] {
        self.partitions.get(partition).map_or(&[], Vec::as_slice)
    }

    /// Returns the last start of `node` before the index `before`.
    pub(crate) fn start(&self, node: &str, before: u64) -> Option<u64> {
        Some(last_before(self.starts.get(node)?, before)?.index)
    }

    /// Returns true if the log of `node` has no event from the index `at` on.
    pub(crate) fn ends_before(&self, node: &str, at: u64) -> bool {
        self.ends.get(node).is_none_or(|end| *end < at)
    }

    /// Returns the Unix time of [`Self::start`].
    pub(crate) fn started_ms(&self, node: &str, before: u64) -> Option<i64> {
        Some(last_before(self.starts.get(node)?, before)?.value.wall_ns? / 1_000_000)
    }

    /// Returns true if `node` had begun a graceful shutdown at the index `at`, and not restarted.
    pub(crate) fn is_shutting_down(&self, node: &str, at: u64) -> bool {
        let shutdown = self.shutdowns.get(node).and_then(|all| last_before(all, at));
        shutdown.map(|it| it.index) > self.start(node, at)
    }

    /// Returns true if `node` began a graceful shutdown between two indices, and did not crash there.
    pub(crate) fn stopped_cleanly(&self, node: &str, from: u64, to: u64) -> bool {
        let shutdown = self.shutdowns.get(node).and_then(|all| last_before(all, to));
        shutdown.is_some_and(|it| it.index >= from) && self.crash(node, to) < Some(from)
    }

    /// Returns the cluster ID that `node` last logged before the index `before`.
    pub(crate) fn cluster(&self, node: &str, before: u64) -> Option<&'a str> {
        let event = last_before(self.clusters.get(node)?, before)?;
        let Change::ClusterId { id } = &event.value.change else { return None };
        Some(id)
    }

    /// Returns the deletions of the topics that had the name of that of `partition`.
    pub(crate) fn deletions(&self, partition: &str) -> &[&'a Event] {
        self.deletions.get(topic_of(partition)).map_or(&[], Vec::as_slice)
    }

    /// Returns the first start of any node after the index `after`.
    pub(crate) fn first_start(&self, after: u64) -> Option<u64> {
        self.all_starts.get(self.all_starts.partition_point(|index| *index <= after)).copied()
    }

    /// Returns true if the user stated, or the logs show, that the topic of `partition` is compacted.
    pub(crate) fn is_compacted(&self, partition: &'a str) -> bool {
        const POLICY: &str = "cleanup.policy";
        let stated = self.source.and_then(|it| it.topic_config(topic_of(partition), POLICY));
        let policy = stated.or_else(|| Some(self.config(partition, None, POLICY, u64::MAX)?.value));
        partition.starts_with("__") || policy.is_some_and(|it| it.contains("compact"))
    }

    /// Returns the last recovery of `node` from an unclean shutdown before the index `before`.
    pub(crate) fn crash(&self, node: &str, before: u64) -> Option<u64> {
        Some(last_before(self.crashes.get(node)?, before)?.index)
    }

    /// Returns the Kafka release that was last logged before the index `before`, or else the first.
    pub fn release(&self, before: u64) -> Option<&'a str> {
        let event = last_before(&self.versions, before).or(self.versions.first().copied())?;
        let Change::Version { version } = &event.value.change else { return None };
        Some(version)
    }

    /// Returns the major and minor number of [`Self::release`].
    pub(crate) fn release_line(&self, before: u64) -> Option<(u32, u32)> {
        let mut numbers = self.release(before)?.split('.').map(|part| part.parse().ok());
        numbers.next()?.zip(numbers.next()?)
    }

    /// Returns the last override of `name` for the topic of `partition` before the index `before`.
    pub(crate) fn topic_config(
        &self,
        partition: &'a str,
        name: &'a str,
        before: u64,
    ) -> Option<Config<'a>> {
        let events = self.configs.get(&(Scope::Topic(topic_of(partition)), name))?;
        Config::of(last_before(events, before)?)
    }

    /// Returns the broker config `name` of `node`, or else of any node, before the index `before`.
    pub(crate) fn broker_config(
        &self,
        node: Option<&'a str>,
        name: &'a str,
        before: u64,
    ) -> Option<Config<'a>> {
        let mut scopes = node.map(Scope::Node).into_iter().chain([Scope::AnyNode]);
        scopes.find_map(|scope| Config::of(last_before(self.configs.get(&(scope, name))?, before)?))
    }

    /// Returns the topic's override of `name`, or else the brokers' default. That has the same name
    /// or the prefix `log.`.
    pub(crate) fn config(
        &self,
        partition: &'a str,
        node: Option<&'a str>,
        name: &'a str,
        before: u64,
    ) -> Option<Config<'a>> {
        let default = match name {
            "cleanup.policy" => "log.cleanup.policy",
            "flush.messages" => "log.flush.interval.messages",
            "message.timestamp.type" => "log.message.timestamp.type",
            same => same,
        };
        self.topic_config(partition, name, before)
            .or_else(|| self.broker_config(node, default, before))
    }
}
