//! Converts a run's plan to a scenario and serializes it as TOML.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use workloads::{Acks, Compression, ProducerPlan, QueuePlan};

use crate::plan::Plan;
use crate::scenario::{ClusterShape, Expectation, LoadShape, Scenario, TopicShape};

/// Builds a scenario from `steps` and the cluster, topics and load of `plan`.
pub(crate) fn scenario(plan: &Plan, steps: &[String]) -> Scenario {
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
    Scenario {
        name: String::new(),
        title: String::new(),
        source: Vec::new(),
        rules: Vec::new(),
        about: String::new(),
        steps: steps.join("\n"),
        cluster: ClusterShape {
            brokers: plan.cluster.brokers,
            controllers: plan.cluster.controllers,
            settings: plan.cluster.system_config.clone(),
            settings_of: BTreeMap::new(),
        },
        topic: TopicShape {
            names: topics.clone(),
            partitions: *partitions_per_topic,
            replication_factor: Some(plan.replication_factor),
            settings: plan.topic_config.clone(),
        },
        load: LoadShape {
            rate: *rate_per_s,
            poll_share: *poll_share,
            producers: *producers,
            consumers: *consumers,
            consumer_mode: consumer.mode,
        },
        producer: settings(producer),
        expect: BTreeMap::new(),
        variant: Vec::new(),
    }
}

/// Returns the librdkafka producer configs that differ from the scenario defaults.
fn settings(producer: &ProducerPlan) -> BTreeMap<String, String> {
    let usual = ProducerPlan::default();
    let mut settings = BTreeMap::new();
    let mut set = |name: &str, value: String| drop(settings.insert(name.to_owned(), value));
    if producer.acks != usual.acks {
        set("acks", if producer.acks == Acks::Leader { "1" } else { "0" }.to_owned());
    }
    if !producer.is_idempotent() {
        set("enable.idempotence", "false".to_owned());
        set("enable.gapless.guarantee", "false".to_owned());
    }
    for (name, value, usually) in [
        ("linger.ms", producer.linger_ms, usual.linger_ms),
        ("delivery.timeout.ms", producer.delivery_timeout_ms, usual.delivery_timeout_ms),
        ("max.in.flight", producer.max_in_flight, usual.max_in_flight),
    ] {
        if value != usually {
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

/// Serializes a scenario as TOML, omitting default values.
pub(crate) fn toml(scenario: &Scenario) -> String {
    let mut text =
        format!("title = {}\nabout = {}\n", quoted(&scenario.title), quoted(&scenario.about));
    let _ = write!(text, "steps = \"\"\"\n{}\n\"\"\"\n", scenario.steps);
    let (cluster, usual) = (&scenario.cluster, ClusterShape::default());
    let mut table = Table::new("cluster");
    table.number("brokers", cluster.brokers, usual.brokers);
    table.number("controllers", cluster.controllers, usual.controllers);
    table.settings("settings", &cluster.settings);
    text.push_str(&table.text());
    let (topic, usual) = (&scenario.topic, TopicShape::default());
    let mut table = Table::new("topic");
    if topic.names != usual.names {
        let names: Vec<String> = topic.names.iter().map(|name| quoted(name)).collect();
        table.line(&format!("names = [{}]", names.join(", ")));
    }
    table.number("partitions", topic.partitions, usual.partitions);
    if let Some(replicas) = topic.replication_factor {
        table.number("replication-factor", replicas, cluster.brokers.min(3));
    }
    table.settings("settings", &topic.settings);
    text.push_str(&table.text());
    let (load, usual) = (&scenario.load, LoadShape::default());
    let mut table = Table::new("load");
    for (name, value, usually) in
        [("rate", load.rate, usual.rate), ("poll-share", load.poll_share, usual.poll_share)]
    {
        if (value - usually).abs() > f64::EPSILON {
            table.line(&format!("{name} = {value:?}"));
        }
    }
    table.number("producers", load.producers, usual.producers);
    table.number("consumers", load.consumers, usual.consumers);
    if load.consumer_mode != usual.consumer_mode {
        table.line(&format!("consumer-mode = {}", serde_json::json!(load.consumer_mode)));
    }
    text.push_str(&table.text());
    let mut table = Table::new("producer");
    for (name, value) in &scenario.producer {
        table.line(&format!("{} = {}", quoted(name), quoted(value)));
    }
    text.push_str(&table.text());
    let mut table = Table::new("expect");
    for (system, expected) in &scenario.expect {
        if let Expectation::Anomalies(names) = expected {
            let names: Vec<String> = names.iter().map(|name| quoted(name)).collect();
            table.line(&format!("{system} = {{ anomalies = [{}] }}", names.join(", ")));
        }
    }
    text.push_str(&table.text());
    text
}

/// Builder for a TOML table that is omitted if empty.
struct Table {
    name: &'static str,
    lines: String,
}

impl Table {
    const fn new(name: &'static str) -> Self {
        Self { name, lines: String::new() }
    }

    fn line(&mut self, line: &str) {
        self.lines.push_str(line);
        self.lines.push('\n');
    }

    fn number(&mut self, name: &str, value: u32, usual: u32) {
        if value != usual {
            self.line(&format!("{name} = {value}"));
        }
    }

    fn settings(&mut self, name: &str, settings: &BTreeMap<String, String>) {
        let all =
            settings.iter().map(|(name, value)| format!("{} = {}", quoted(name), quoted(value)));
        let all: Vec<String> = all.collect();
        if !all.is_empty() {
            self.line(&format!("{name} = {{ {} }}", all.join(", ")));
        }
    }

    fn text(self) -> String {
        if self.lines.is_empty() {
            String::new()
        } else {
            format!("\n[{}]\n{}", self.name, self.lines)
        }
    }
}

/// Quotes a TOML basic string. JSON escaping is compatible except for rare control characters.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::cli::{Cli, Command};

    #[test]
    fn scenario_round_trips_through_toml() {
        let line = "highwater test --acks 1 --partitions 2 --topics a --system-config x.y=1 --topic-config min.insync.replicas=1 \
            --consumer-mode subscribe --linger 9ms --compression lz4 --rate 250 --brokers 4";
        let Command::Test(args) = Cli::parse_from(line.split_whitespace()).command else {
            panic!()
        };
        let plan = Plan::from_args(&args).unwrap();
        let steps = ["let L = leader of a-0", "load on", "kill L"].map(str::to_owned);
        let mut wanted = scenario(&plan, &steps);
        "a \"title\"".clone_into(&mut wanted.title);
        wanted.expect.insert("kafka".into(), Expectation::Anomalies(vec!["lost-write".into()]));
        let text = toml(&wanted);
        let mut read = Scenario::parse("", &text).unwrap_or_else(|error| panic!("{error}\n{text}"));
        read.steps = read.steps.trim().to_owned();
        read.topic.replication_factor = wanted.topic.replication_factor;
        assert_eq!(read, wanted, "{text}");
        assert!(
            text.contains("\"acks\" = \"1\"") && !text.contains("[topic]\nnames = [\"t\"]"),
            "{text}"
        );
    }
}
