//! Requests the durability configs that the brokers report, because a build can have other defaults
//! than the plan assumes, or ignore a config. Of an existing cluster, it requests the broker configs that
//! a replay needs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cluster::probe::{effective_configs, topic_configs};
use cluster::{Cluster, ConfigTarget};
use futures_util::future::join_all;
use history::decision::MIN_ISR;
use history::{FlushPolicy, ReportedConfig};
use tracing::debug;

use crate::plan::Plan;

type Configs = BTreeMap<String, String>;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Each topic config, the broker config that is its default, and the value that the checkers assume
/// without either.
const DURABILITY: [(&str, &str, Option<&str>); 7] = [
    ("cleanup.policy", "log.cleanup.policy", Some("delete")),
    ("flush.messages", "log.flush.interval.messages", None),
    ("flush.ms", "log.flush.interval.ms", None),
    ("min.insync.replicas", "min.insync.replicas", None),
    ("retention.bytes", "log.retention.bytes", Some("-1")),
    ("retention.ms", "log.retention.ms", None),
    ("unclean.leader.election.enable", "unclean.leader.election.enable", Some("false")),
];

/// The broker configs that decide how a cluster reacts to a fault, and that no topic config of a plan
/// overrides. Apache Kafka lacks only `log.durability`, which identifies the in-repo broker.
pub const REPLAYED_BROKER_CONFIGS: [&str; 14] = [
    "auto.leader.rebalance.enable",
    "broker.heartbeat.interval.ms",
    "broker.session.timeout.ms",
    "controller.socket.timeout.ms",
    "leader.imbalance.check.interval.seconds",
    "log.durability",
    "log.flush.interval.messages",
    "log.flush.interval.ms",
    "offsets.topic.replication.factor",
    "replica.fetch.backoff.ms",
    "replica.fetch.max.bytes",
    "replica.fetch.wait.max.ms",
    "replica.lag.time.max.ms",
    "replica.socket.timeout.ms",
];

/// Returns nothing for a broker without `DescribeConfigs`.
pub(crate) async fn request(plan: &Plan, cluster: &Cluster) -> Vec<ReportedConfig> {
    if cluster.is_external() {
        // The plan has the configs of its topics already.
        return of_brokers(cluster).await;
    }
    let brokers = cluster.nodes().iter().filter(|node| node.role.is_broker());
    let requests = brokers.map(|node| async move {
        let mut topics = Vec::new();
        for topic in &plan.queue.topics {
            match topic_configs(node, topic, REQUEST_TIMEOUT).await {
                Ok(configs) => topics.push((topic.clone(), configs)),
                Err(error) => {
                    debug!("{} does not describe the configs of {topic}: {error}", node.name);
                    break;
                }
            }
        }
        (node.name, topics)
    });
    let (settings, mut configs) = (cluster.settings(), Vec::new());
    let controller = cluster.nodes().iter().find(|node| node.role.is_controller());
    let of_controller =
        controller.and_then(|it| settings.get(&it.name)).cloned().unwrap_or_default();
    for (node, topics) in join_all(requests).await {
        let of_broker = settings.get(&node).cloned().unwrap_or_default();
        let given = [&plan.topic_config, &of_broker, &of_controller];
        configs.extend(of_node(&node.to_string(), &topics, given));
    }
    merged(configs)
}

/// Returns the brokers' own configs, each without topics.
async fn of_brokers(cluster: &Cluster) -> Vec<ReportedConfig> {
    let brokers = cluster.nodes().iter().filter(|node| node.role.is_broker());
    let requests = brokers.map(|node| async move {
        let configs = effective_configs(node, REQUEST_TIMEOUT).await;
        let configs = configs.inspect_err(|error| {
            debug!("{} does not describe its configs: {error}", node.name);
        });
        let configs = configs.unwrap_or_default();
        let replayed = REPLAYED_BROKER_CONFIGS.into_iter().filter_map(|name| {
            // This value means "never", as the absence of a flush config does.
            let value = configs.get(name)?.value.clone().filter(|it| it.parse() != Ok(i64::MAX))?;
            let (nodes, topics) = ([node.name.to_string()].into(), BTreeSet::new());
            Some(ReportedConfig { name: name.to_owned(), value, planned: None, nodes, topics })
        });
        replayed.collect::<Vec<_>>()
    });
    merged(join_all(requests).await.concat())
}

/// Gives `cluster` the flush configs of the test topics: those of the plan, and those that brokers
/// have from elsewhere, such as a template of their system.
pub(crate) fn note_flush_configs(plan: &Plan, cluster: &Cluster, reported: &[ReportedConfig]) {
    let unplanned = reported.iter().filter(|it| {
        let policy = FlushPolicy::of(|name| (name == it.name).then_some(it.value.as_str()));
        policy.may_sync() && (it.planned.is_none() || it.differs())
    });
    let planned = plan.topic_config.iter();
    for (name, value) in planned.chain(unplanned.map(|it| (&it.name, &it.value))) {
        for topic in &plan.queue.topics {
            cluster.note_config(ConfigTarget::Topic(topic.clone()), name, Some(value));
        }
    }
    cluster.note_start_of_writes();
}

/// Returns one entry for each value that `node` reported for some `topics`.
fn of_node(
    node: &str,
    topics: &[(String, Configs)],
    [of_topics, of_broker, of_controller]: [&Configs; 3],
) -> Vec<ReportedConfig> {
    let mut found = Vec::new();
    for (name, default, assumed) in DURABILITY {
        let set = |reported: &String| {
            // The system decides whether its controller's value outranks that of the broker.
            let outranking =
                of_controller.get(name).filter(|it| name == MIN_ISR && *it == reported);
            of_topics.get(name).or(outranking).or_else(|| of_broker.get(default))
        };
        let mut values = BTreeMap::<_, Vec<_>>::new();
        for (topic, value) in topics.iter().filter_map(|(topic, it)| Some((topic, it.get(name)?))) {
            values.entry(value).or_default().push(topic.clone());
        }
        found.extend(values.into_iter().map(|(value, topics)| ReportedConfig {
            name: name.to_owned(),
            value: value.clone(),
            planned: set(value).map(String::as_str).or(assumed).map(str::to_owned),
            nodes: [node.to_owned()].into(),
            topics: topics.into_iter().collect(),
        }));
    }
    found
}

/// Joins the entries that differ only in their nodes.
fn merged(configs: Vec<ReportedConfig>) -> Vec<ReportedConfig> {
    let mut all: Vec<ReportedConfig> = Vec::new();
    for config in configs {
        let is_same = |it: &&mut ReportedConfig| {
            **it == ReportedConfig { nodes: it.nodes.clone(), ..config.clone() }
        };
        match all.iter_mut().find(is_same) {
            Some(same) => same.nodes.extend(config.nodes),
            None => all.push(config),
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn minimum_isr_of_either_role_agrees_with_the_plan() {
        let configs = |value: &str| Configs::from([(MIN_ISR.into(), value.into())]);
        let differs = |reported| {
            let given = [&Configs::new(), &configs("3"), &configs("2")];
            of_node("n1", &[("t".into(), configs(reported))], given)[0].differs()
        };
        assert_eq!(["1", "2", "3"].map(differs), [true, false, false]);
    }

    #[test]
    fn each_value_lists_the_nodes_and_topics_that_have_it() {
        let configs = |name: &str, value: &str| Configs::from([(name.into(), value.into())]);
        let of_broker = configs("log.flush.interval.messages", "1");
        let node = |name, values: [&str; 2]| {
            let topics = ["a", "b"].into_iter().zip(values);
            let topics = topics.map(|(topic, it)| (topic.into(), configs("flush.messages", it)));
            of_node(name, &topics.collect::<Vec<_>>(), [&Configs::new(), &of_broker, &of_broker])
        };
        let all = [node("n1", ["1", "1"]), node("n2", ["1", "9"]), node("n3", ["1", "1"])];
        let expected = [
            "n1, n3 reported flush.messages=1 for a, b",
            "n2 reported flush.messages=1 for a",
            "n2 reported flush.messages=9 for b, but the plan has 1",
        ];
        assert!(merged(all.concat()).iter().map(ToString::to_string).eq(expected));
    }
}
