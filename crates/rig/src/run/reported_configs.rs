//! Records the durability configs that the brokers report, because a build can have other defaults
//! than the plan assumes, or ignore a config.

use std::collections::BTreeMap;
use std::time::Duration;

use cluster::Cluster;
use cluster::probe::topic_configs;
use futures_util::future::join_all;
use history::Record;
use history::{ObserverEvent, ReportedConfig};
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

/// Records nothing for a broker without `DescribeConfigs`. The plan of an existing cluster has its
/// configs already.
pub(super) async fn record(plan: &Plan, cluster: &Cluster, recorder: &dyn Record) {
    if cluster.is_external() {
        return;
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
    for (node, topics) in join_all(requests).await {
        let of_broker = settings.get(&node).cloned().unwrap_or_default();
        configs.extend(of_node(&node.to_string(), &topics, (&plan.topic_config, &of_broker)));
    }
    if !configs.is_empty() {
        recorder.record(ObserverEvent::ReportedConfigs(merged(configs)).into());
    }
}

/// Returns one entry for each value that `node` reported for some `topics`.
fn of_node(
    node: &str,
    topics: &[(String, Configs)],
    (of_topics, of_broker): (&Configs, &Configs),
) -> Vec<ReportedConfig> {
    let mut found = Vec::new();
    for (name, default, assumed) in DURABILITY {
        let set = of_topics.get(name).or_else(|| of_broker.get(default));
        let mut values = BTreeMap::<_, Vec<_>>::new();
        for (topic, value) in topics.iter().filter_map(|(topic, it)| Some((topic, it.get(name)?))) {
            values.entry(value).or_default().push(topic.clone());
        }
        found.extend(values.into_iter().map(|(value, topics)| ReportedConfig {
            name: name.to_owned(),
            value: value.clone(),
            planned: set.map(String::as_str).or(assumed).map(str::to_owned),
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
    fn each_value_lists_the_nodes_and_topics_that_have_it() {
        let configs = |name: &str, value: &str| Configs::from([(name.into(), value.into())]);
        let of_broker = configs("log.flush.interval.messages", "1");
        let node = |name, values: [&str; 2]| {
            let topics = ["a", "b"].into_iter().zip(values);
            let topics = topics.map(|(topic, it)| (topic.into(), configs("flush.messages", it)));
            of_node(name, &topics.collect::<Vec<_>>(), (&Configs::new(), &of_broker))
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
