//! Derives the durability guarantee of acknowledged writes from a run's configs.

use std::collections::BTreeMap;

use cluster::{Cluster, Role};
use history::COORDINATOR_TOPICS;
use history::{Key, PromiseValue, ReportedConfig, TopicPromise};

use crate::plan::Plan;

const MIN_ISR: &str = "min.insync.replicas";
const UNCLEAN: &str = "unclean.leader.election.enable";

/// Returns the initial guarantees, or `None` if an existing cluster does not reveal its configs.
/// They bind the high watermark whatever the producers' `acks`.
pub fn promise(
    plan: &Plan,
    cluster: &Cluster,
    reported: &[ReportedConfig],
) -> Option<PromiseValue> {
    if cluster.is_external() && !plan.topic_config.contains_key(MIN_ISR) {
        return None;
    }
    let settings = cluster.settings();
    let of_first = |has_role: fn(Role) -> bool| {
        settings.get(&cluster.nodes().iter().find(|node| has_role(node.role))?.name)
    };
    let broker =
        &in_effect(plan, of_first(Role::is_broker)?, of_first(Role::is_controller), reported);
    let replicas = usize::try_from(plan.replication_factor).ok()?;
    let mut promise = TopicPromise { replicas, min_isr: replicas.min(1), unclean: false };
    for name in [MIN_ISR, UNCLEAN] {
        if let Some(value) = plan.topic_config.get(name).or_else(|| broker.get(name)) {
            promise = with_setting(promise, name, value)?;
        }
    }
    let app = plan.cluster.app.as_ref().map(super::app::AppPlan::read).transpose().ok()?;
    let of_app = app.into_iter().flat_map(|file| file.topics).filter_map(|(topic, declared)| {
        let mut configs = declared.config.iter().filter(|it| [MIN_ISR, UNCLEAN].contains(&&**it.0));
        Some((topic, configs.try_fold(promise, |it, (name, value)| with_setting(it, name, value))?))
    });
    let topics = plan.queue.topics.iter().map(|topic| (topic.clone(), promise)).chain(of_app);
    let internal = of_coordinators(broker).filter(|_| !cluster.is_external());
    Some(PromiseValue { topics: topics.chain(internal).collect() })
}

/// Returns the configs of a broker, with the defaults that govern its topics.
///
/// Where the roles differ, the brokers report which `min.insync.replicas` has won. A value that no
/// node was given is a defect, and lowers no guarantee. Brokers report their own
/// `unclean.leader.election.enable`, although only that of the controllers counts.
fn in_effect(
    plan: &Plan,
    broker: &BTreeMap<String, String>,
    controller: Option<&BTreeMap<String, String>>,
    reported: &[ReportedConfig],
) -> BTreeMap<String, String> {
    let mut configs = broker.clone();
    for name in [MIN_ISR, UNCLEAN] {
        if let Some(controller) = controller
            && plan.cluster.deciding_role(name) == Role::Controller
        {
            configs.remove(name);
            configs.extend(controller.get(name).map(|value| (name.to_owned(), value.clone())));
        }
    }
    let confirmed =
        reported.iter().filter(|it| it.name == MIN_ISR && it.planned.is_some() && !it.differs());
    if let Some(lowest) = confirmed.filter_map(|it| it.value.parse::<usize>().ok()).min()
        && !plan.topic_config.contains_key(MIN_ISR)
    {
        configs.insert(MIN_ISR.to_owned(), lowest.to_string());
    }
    configs
}

/// Returns the guarantees of the internal topics whose replication factor is in `broker`.
fn of_coordinators(
    broker: &BTreeMap<String, String>,
) -> impl Iterator<Item = (String, TopicPromise)> {
    let [offsets, transactions] = COORDINATOR_TOPICS;
    let topics = [
        (offsets, "offsets.topic.replication.factor", MIN_ISR),
        (transactions, "transaction.state.log.replication.factor", "transaction.state.log.min.isr"),
    ];
    topics.into_iter().filter_map(|(topic, factor, min_isr)| {
        let unclean = broker.get(UNCLEAN).is_some_and(|value| value == "true");
        let promise =
            TopicPromise { replicas: broker.get(factor)?.parse().ok()?, min_isr: 1, unclean };
        Some((
            topic.to_owned(),
            with_setting(promise, MIN_ISR, broker.get(min_isr).map_or("1", String::as_str))?,
        ))
    })
}

/// Returns the guarantee for the topic of partition `key` after config `name` is set to `value`, or
/// `None` if it is unchanged.
pub(crate) fn changed(
    promise: &PromiseValue,
    key: &Key,
    name: &str,
    value: &str,
) -> Option<PromiseValue> {
    let before = promise.of(key.as_str())?;
    let after = with_setting(before, name, value)?;
    let (topic, _) = key.split()?;
    (after != before).then(|| PromiseValue { topics: [(topic.to_owned(), after)].into() })
}

/// Applies one config to a guarantee. Returns `None` if `value` cannot be parsed.
fn with_setting(promise: TopicPromise, name: &str, value: &str) -> Option<TopicPromise> {
    Some(match name {
        MIN_ISR => TopicPromise {
            min_isr: value.parse().ok().map(|min| promise.replicas.min(min))?,
            ..promise
        },
        UNCLEAN => TopicPromise { unclean: value == "true", ..promise },
        _ => promise,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn internal_topics_have_the_guarantees_of_their_own_configs() {
        let broker = [
            ("offsets.topic.replication.factor", "2"),
            (MIN_ISR, "3"),
            ("transaction.state.log.replication.factor", "3"),
            ("transaction.state.log.min.isr", "1"),
        ];
        let broker = broker.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let found: Vec<_> =
            of_coordinators(&broker).map(|(_, it)| (it.replicas, it.min_isr)).collect();
        assert_eq!(found, [(2, 2), (3, 1)]);
    }

    #[test]
    fn reported_minimum_isr_counts_only_if_a_node_was_given_it() {
        let configs = |min_isr: &str, unclean: &str| {
            [(MIN_ISR, min_isr), (UNCLEAN, unclean)].map(|it| (it.0.into(), it.1.into())).into()
        };
        let report = |name: &str, value: &str, planned: &str| ReportedConfig {
            name: name.to_owned(),
            value: value.to_owned(),
            planned: Some(planned.to_owned()),
            nodes: [].into(),
            topics: [].into(),
        };
        let (broker, controller) = (configs("3", "true"), configs("2", "false"));
        for (reported, expected) in [
            (report(UNCLEAN, "true", "true"), "2"),
            (report(MIN_ISR, "3", "3"), "3"),
            (report(MIN_ISR, "1", "3"), "2"),
        ] {
            let found = in_effect(&Plan::default(), &broker, Some(&controller), &[reported]);
            assert_eq!(found, configs(expected, "false"));
        }
    }

    #[test]
    fn topic_config_change_updates_the_guarantee() {
        let before = TopicPromise { replicas: 3, min_isr: 2, unclean: false };
        let promise = PromiseValue { topics: [("t".to_owned(), before)].into() };
        let then = |key: &str, name, value| {
            changed(&promise, &Key::from(key), name, value)?.topics.remove("t")
        };
        assert_eq!(then("t-0", MIN_ISR, "1"), Some(TopicPromise { min_isr: 1, ..before }));
        assert_eq!(then("t-0", MIN_ISR, "9"), Some(TopicPromise { min_isr: 3, ..before }));
        assert_eq!(then("t-1", UNCLEAN, "true"), Some(TopicPromise { unclean: true, ..before }));
        assert_eq!(then("t-0", UNCLEAN, "false"), None, "unchanged");
        assert_eq!(then("t-0", "cleanup.policy", "compact"), None);
        assert_eq!(then("u-0", MIN_ISR, "1"), None, "the topic has no guarantee");
    }
}
