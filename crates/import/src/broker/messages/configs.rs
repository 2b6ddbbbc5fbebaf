//! The configs that brokers and controllers log. Only those that affect replication or retention
//! are imported, since others may contain secrets.

use history::PartitionName;
use history::broker::BrokerChange as Change;

use super::{Meaning, Message, Rule, of, of_node, partition, routine};
use crate::broker::fields::{after, name};

const NAMES: &[&str] = &[
    "broker.session.timeout.ms",
    "cleanup.policy",
    "controlled.shutdown.enable",
    "default.replication.factor",
    "flush.messages",
    "flush.ms",
    "log.cleanup.policy",
    "log.flush.interval.messages",
    "log.flush.interval.ms",
    "log.message.timestamp.type",
    "log.retention.bytes",
    "log.retention.hours",
    "log.retention.minutes",
    "log.retention.ms",
    "message.timestamp.type",
    "min.insync.replicas",
    "offsets.topic.replication.factor",
    "process.roles",
    "replica.lag.time.max.ms",
    "retention.bytes",
    "retention.ms",
    "segment.bytes",
    "segment.ms",
    "transaction.state.log.min.isr",
    "transaction.state.log.replication.factor",
    "unclean.leader.election.enable",
    "zookeeper.session.timeout.ms",
];
/// The configs that identify a node.
const IDENTITY: [&str; 4] = ["broker.id", "node.id", "log.dirs", "log.dir"];
/// The first line of the message in which a node lists all of its configs.
pub(in crate::broker) const LISTING: &str = "KafkaConfig values:";

pub(super) const RULES: &[Rule] = &[
    ("Created log for partition ", created_log),
    ("Creating topic ", |it| overrides(it, name(it.rest, ""), " with configuration ")),
    ("Updating topic ", |it| overrides(it, name(it.rest, ""), " with new configuration ")),
    ("Processing override for entityPath: ", |it| match name(it.rest, "topics/") {
        None if !it.rest.starts_with("brokers/") => routine(it),
        topic => overrides(it, topic, " with config: "),
    }),
    ("Updating cluster configuration : ", |it| of_node(pairs(None, it.rest))),
    ("which set configuration ", |it| {
        let (key, value) = it.rest.split_once(" to ")?;
        let topic = name(it.before, "type=TOPIC, name='");
        let is_other = topic.is_none() && !it.before.contains("type=BROKER");
        let change = config(topic, key, value.split(' ').next()?).filter(|_| !is_other);
        change.map_or(routine(it), |change| of_node([change]))
    }),
];

/// Returns the phrases of the listing's header and of its lines that are used.
pub(super) fn listed_phrases() -> impl Iterator<Item = String> {
    let names = NAMES.iter().chain(&IDENTITY).map(|name| format!("{name} = "));
    names.chain([LISTING.to_owned()])
}

/// Parses a line of the listing into a name and a value.
pub(in crate::broker) fn listed(line: &str) -> Option<(&'static str, &str)> {
    let (left, value) = line.split_once(" = ")?;
    let name = left.split_whitespace().next_back()?;
    Some((NAMES.iter().chain(&IDENTITY).find(|known| **known == name)?, value.trim()))
}

pub(in crate::broker) fn is_imported(name: &str) -> bool {
    NAMES.contains(&name)
}

pub(in crate::broker) fn config(topic: Option<&str>, name: &str, value: &str) -> Option<Change> {
    let value = value.trim_matches([' ', '"', '[', ']']).replace(", ", ",");
    (is_imported(name) && !["", "null"].contains(&value.as_str())).then(|| Change::Config {
        topic: topic.map(str::to_owned),
        name: name.to_owned(),
        value,
    })
}

/// Parses a list such as `{a=1, b=2}` or `Map(a -> 1, b -> 2)`.
pub(in crate::broker) fn pairs(topic: Option<&str>, text: &str) -> Vec<Change> {
    let mut parts = text.split([',', '{', '}', '(', ')']).map(str::trim).peekable();
    let mut changes = Vec::new();
    while let Some(part) = parts.next() {
        let Some((name, value)) = part.split_once(" -> ").or(part.split_once('=')) else {
            continue;
        };
        let mut value = value.to_owned();
        // The value of `cleanup.policy` is itself a list.
        let is_policy = |next: &&str| matches!(next.trim_matches([']', '"']), "compact" | "delete");
        if let Some(second) = parts.next_if(is_policy) {
            value.extend([",", second]);
        }
        changes.extend(config(topic, name.trim_start_matches([':', ' ']), &value));
    }
    changes
}

fn overrides(it: Message<'_>, topic: Option<&str>, label: &str) -> Option<Meaning> {
    after(it.rest, label).map_or(routine(it), |list| of_node(pairs(topic, list)))
}

/// Parses the message that lists a topic's overrides or, before 2.8, all of its configs.
fn created_log(it: Message<'_>) -> Option<Meaning> {
    let name = partition(it.rest, "")?;
    if it.has("-future with properties") {
        return routine(it);
    }
    let mut changes = vec![Change::LogCreated];
    let properties = after(it.rest, " with properties ").unwrap_or_default();
    changes.extend(pairs(Some(PartitionName::parse(name)?.topic), properties));
    of(Some(name), changes)
}
