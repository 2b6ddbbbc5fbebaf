//! Converts a run's plan to a scenario.

use std::collections::BTreeMap;

use workloads::registry::TRANSACTIONAL;
use workloads::{Acks, Compression, ProducerPlan, QueuePlan};

use crate::plan::Plan;
use crate::scenario::{ClusterShape, LoadShape, Scenario, TopicShape};

/// Builds a scenario from `steps` and the cluster, topics and load of `plan`.
pub(crate) fn to_scenario(plan: &Plan, steps: &str) -> Scenario {
    let plan = plan.clone().portable();
    let QueuePlan {
        topics,
        partitions_per_topic,
        producers,
        consumers,
        rate_per_s,
        poll_share,
        producer,
        consumer,
        ..
    } = &plan.queue;
    let transactional = plan.workload.split(',').filter(|name| TRANSACTIONAL.contains(name));
    let mut scenario = Scenario {
        name: "replay".to_owned(),
        steps: steps.to_owned(),
        cluster: ClusterShape {
            brokers: plan.cluster.brokers,
            controllers: plan.cluster.controllers,
            first_id: plan.cluster.system.definition().topology().first_id,
            settings: plan.cluster.system_config.clone(),
            settings_of: BTreeMap::new(),
            follower_reads: plan.cluster.features.follower_reads,
            log_dirs: plan.cluster.features.log_dirs.unwrap_or(1),
            tiered_storage: plan.cluster.features.tiered_storage,
        },
        topic: TopicShape {
            names: topics.clone(),
            partitions: *partitions_per_topic,
            replication_factor: Some(plan.replication_factor)
                .filter(|factor| *factor != plan.cluster.brokers.min(3)),
            settings: plan.topic_config.clone(),
        },
        load: LoadShape {
            static_members: consumer.static_membership,
            rate: *rate_per_s,
            poll_share: *poll_share,
            producers: *producers,
            consumers: *consumers,
            consumer_mode: consumer.mode,
            workloads: transactional.map(str::to_owned).collect(),
        },
        producer: producer_configs(&producer.clone().settled()),
        consumer: consumer.extra.clone(),
        ..Scenario::default()
    };
    if !steps.contains("load on") {
        scenario.load = LoadShape::default();
        // Remove the producer's `acks` config, because each send step specifies its own.
        scenario.producer.remove("acks");
    }
    scenario
}

/// Makes all send steps use `acks`. Changed steps become `attempt` steps, which may fail, because a
/// write that succeeded with `acks=1` can legitimately time out with `acks=all`.
pub(crate) fn with_acks(steps: &str, acks: Acks) -> String {
    let option = format!("acks={}", acks.as_str());
    let rewrite = |line: &str| {
        let words: Vec<&str> = line.split('#').next()?.split_whitespace().collect();
        let text = words.join(" ").replace(" =", "=").replace("= ", "=");
        let mut words: Vec<&str> = text.split(' ').collect();
        let verb = words.iter().position(|word| !["then", "try"].contains(word))?;
        let ["send" | "attempt", _, "to", _, ..] = words[verb..] else { return None };
        // A transactional send always has acks=all.
        if words.get(verb + 4) == Some(&"in") {
            return None;
        }
        let current = words.iter().position(|word| word.starts_with("acks="));
        if current.map_or("acks=all", |index| words.remove(index)) == option {
            return None;
        }
        words[verb] = "attempt";
        words.insert(verb + 4, &option);
        Some(words.join(" "))
    };
    let lines = steps.lines().map(|line| rewrite(line).unwrap_or_else(|| line.to_owned()));
    lines.collect::<Vec<_>>().join("\n")
}

/// Returns the librdkafka producer configs that differ from the scenario defaults.
fn producer_configs(producer: &ProducerPlan) -> BTreeMap<String, String> {
    let defaults = ProducerPlan::default();
    let mut settings = BTreeMap::new();
    let mut set = |name: &str, value: String| drop(settings.insert(name.to_owned(), value));
    if producer.acks != defaults.acks {
        set("acks", producer.acks.as_str().to_owned());
    }
    if producer.acks == Acks::All && !producer.is_idempotent() {
        set("enable.idempotence", "false".to_owned());
    }
    if let Some(retries) = producer.retries {
        set("retries", retries.to_string());
    }
    for (name, value, default) in [
        ("linger.ms", producer.linger_ms, defaults.linger_ms),
        ("delivery.timeout.ms", producer.delivery_timeout_ms, defaults.delivery_timeout_ms),
        ("max.in.flight", producer.max_in_flight, defaults.max_in_flight),
    ] {
        if value != default {
            set(name, value.to_string());
        }
    }
    match producer.compression {
        Compression::None => {}
        Compression::Gzip => set("compression.codec", "gzip".to_owned()),
        Compression::Snappy => set("compression.codec", "snappy".to_owned()),
        Compression::Lz4 => set("compression.codec", "lz4".to_owned()),
    }
    settings.extend(producer.extra.clone());
    settings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::Expectation;

    #[test]
    fn client_configs_round_trip_through_scenario_file() {
        let mut plan = Plan::default();
        plan.cluster.brokers = 4;
        plan.queue.producer.acks = Acks::Leader;
        plan.queue.producer.retries = Some(3);
        plan.queue.consumer.extra.insert("fetch.min.bytes".into(), "1".into());
        let mut scenario = to_scenario(&plan, "let L = leader of orders-0\nload on\nkill L\n");
        scenario.expect.insert("kafka".into(), Expectation::Anomalies(vec!["lost-write".into()]));
        let text = scenario.to_toml().unwrap();
        assert_eq!(Scenario::parse("replay", &text).as_ref(), Ok(&scenario), "{text}");
        assert!(text.contains("acks = \"1\"") && !text.contains("variant"), "{text}");
        let queue = scenario.plan(Plan::default()).unwrap().queue;
        assert_eq!(queue.producer.settled(), plan.queue.producer);
        assert_eq!(queue.consumer, plan.queue.consumer);
    }

    #[test]
    fn acks_override_rewrites_only_sends_with_other_acks() {
        assert_eq!(
            with_acks("send 1 to t-0\ntry send 2 to t-0 acks = 1 within 3s\nkill n1", Acks::All),
            "send 1 to t-0\ntry attempt 2 to t-0 acks=all within 3s\nkill n1"
        );
    }
}
