//! The parts of a plan and its program that the checkers need, as history events.

use std::collections::BTreeMap;

use history::CleanupConfig;
use history::record_check::{RecordSetup, TimestampType};
use history::{Key, Retention, RetentionValue, RunConfigValue};
use nemesis::{Action, Program, TransactionStep};
use workloads::MAX_STAMP_BYTES;

use crate::plan::Plan;

/// Upper bound for what a batch header, record framing, a unique key and compression add to one
/// value.
const MAX_RECORD_OVERHEAD_BYTES: u64 = 256;
/// Upper bound for the key and headers of a varied record.
const MAX_VARIED_PARTS_BYTES: u64 = 256;

/// Configs that limit a record's age, in order of precedence, with their unit in milliseconds.
const AGE_CONFIGS: [(&str, u64); 4] = [
    ("retention.ms", 1),
    ("log.retention.ms", 1),
    ("log.retention.minutes", 60_000),
    ("log.retention.hours", 3_600_000),
];
const SIZE_CONFIGS: [(&str, u64); 2] = [("retention.bytes", 1), ("log.retention.bytes", 1)];

pub fn run_config(plan: &Plan, program: &Program) -> RunConfigValue {
    let producer = plan.queue.producer.clone().settled();
    let config = |name: &str| {
        plan.topic_config.get(name).or(plan.cluster.system_config.get(name)).map(String::as_str)
    };
    RunConfigValue {
        format: Some(history::VERSION),
        acks: producer.acks.as_str().to_owned(),
        allow: plan.allow.clone(),
        retention: retention(config, Some(Retention::DEFAULT_MS)),
        max_record_bytes: max_record_bytes(plan, program),
        compacted_topics: compacted_topics(plan, program),
        tiered_storage: plan.cluster.features.tiered_storage,
        offsets_retention_ms: config("offsets.retention.minutes")
            .and_then(|minutes| minutes.trim().parse::<u64>().ok())
            .map(|minutes| minutes.saturating_mul(60_000)),
    }
}

fn max_record_bytes(plan: &Plan, program: &Program) -> u64 {
    let value = plan.vary_records.unwrap_or(plan.queue.producer.value_bytes).max(MAX_STAMP_BYTES);
    let varied = plan.vary_records.map_or(0, |_| MAX_VARIED_PARTS_BYTES);
    let keys = program.actions().filter_map(|action| match action.request() {
        Action::Send { record_key, .. }
        | Action::Transaction(_, TransactionStep::Send { record_key, .. }) => {
            Some(record_key.as_ref()?.name.len())
        }
        _ => None,
    });
    let key = keys.max().unwrap_or(0) as u64;
    u64::from(value) + varied + key + MAX_RECORD_OVERHEAD_BYTES
}

pub(crate) fn record_setup(plan: &Plan, program: &Program) -> RecordSetup {
    let existing = plan.cluster.existing.as_ref();
    RecordSetup {
        shared_topics: existing.is_some_and(|existing| existing.named_topics),
        shared_clock: existing.is_none(),
        timestamp_type: timestamp_type(plan, program),
        ..RecordSetup::default()
    }
}

/// Returns the topics' `message.timestamp.type`, unless a step may change it or the default of the
/// brokers is unknown.
fn timestamp_type(plan: &Plan, program: &Program) -> Option<TimestampType> {
    const TOPIC_CONFIG: &str = "message.timestamp.type";
    const BROKER_CONFIG: &str = "log.message.timestamp.type";
    if program
        .actions()
        .any(|action| matches!(action.config_name(), Some(TOPIC_CONFIG | BROKER_CONFIG)))
    {
        return None;
    }
    let cluster = &plan.cluster;
    let sets_default =
        cluster.existing.is_none() && cluster.system.definition().receives_config(BROKER_CONFIG);
    let default = cluster.system_config.get(BROKER_CONFIG).map_or("CreateTime", String::as_str);
    let name = plan.topic_config.get(TOPIC_CONFIG).map(String::as_str);
    serde_json::from_value(name.or(sets_default.then_some(default))?.trim().into()).ok()
}

/// Returns the topics on which the plan or one of its steps enables compaction, each with its lowest
/// `delete.retention.ms`.
pub(crate) fn compacted_topics(plan: &Plan, program: &Program) -> BTreeMap<String, u64> {
    let topics = plan.queue.topics.iter();
    topics
        .filter_map(|topic| Some((topic.clone(), tombstone_retention_ms(plan, program, topic)?)))
        .collect()
}

fn tombstone_retention_ms(plan: &Plan, program: &Program, topic: &str) -> Option<u64> {
    let [policies, retentions] = compaction_configs(plan).map(|(name, initial)| {
        program.configured_values(topic, name).chain([initial]).collect::<Vec<_>>()
    });
    let lowest = retentions.iter().filter_map(|ms| ms.trim().parse().ok()).min();
    lowest.filter(|_| policies.iter().any(|policy| policy.contains("compact")))
}

/// Returns the compaction configs with which the workload's topics are created.
pub(crate) fn initial_compaction(plan: &Plan) -> Vec<CleanupConfig> {
    let configs = compaction_configs(plan).into_iter();
    configs.flat_map(|(name, value)| CleanupConfig::parse(name, value)).collect()
}

fn compaction_configs(plan: &Plan) -> [(&'static str, &str); 2] {
    let configs = [
        ("cleanup.policy", "log.cleanup.policy", "delete"),
        ("delete.retention.ms", "log.cleaner.delete.retention.ms", "86400000"),
    ];
    configs.map(|(name, broker_name, default)| {
        let value = plan.topic_config.get(name).or(plan.cluster.system_config.get(broker_name));
        (name, value.map_or(default, String::as_str))
    })
}

/// Returns the event for setting `name` on the topic of `partition`, if that limits its retention.
pub(crate) fn retention_change(partition: &Key, name: &str, value: &str) -> Option<RetentionValue> {
    let retention = retention(|config| (config == name).then_some(value), None);
    let (topic, _) = partition.split()?;
    (retention != Retention::default())
        .then(|| RetentionValue { topic: topic.to_owned(), retention })
}

/// Returns the limits that a topic's or broker's configs set.
pub fn retention<'a>(
    config: impl Fn(&str) -> Option<&'a str>,
    default_ms: Option<u64>,
) -> Retention {
    let limit = |names: &[(&str, u64)], default: Option<u64>| {
        match names.iter().find_map(|(name, unit)| Some((config(name)?, *unit))) {
            // A negative value means unlimited.
            Some((value, unit)) => value.trim().parse().ok().map(|n: u64| n.saturating_mul(unit)),
            None => default,
        }
    };
    Retention { ms: limit(&AGE_CONFIGS, default_ms), bytes: limit(&SIZE_CONFIGS, None) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn timestamp_type(plan: &Plan) -> Option<TimestampType> {
        super::timestamp_type(plan, &plan.program().unwrap())
    }

    #[test]
    fn topic_retention_overrides_broker_retention() {
        let ms = |configs: &[(&str, &'static str)]| {
            let config = |name: &str| configs.iter().find(|pair| pair.0 == name).map(|pair| pair.1);
            retention(config, Some(7)).ms
        };
        assert_eq!(ms(&[]), Some(7));
        assert_eq!(
            ms(&[("log.retention.hours", "1"), ("log.retention.minutes", "2")]),
            Some(120_000)
        );
        assert_eq!(ms(&[("log.retention.ms", "5"), ("retention.ms", "-1")]), None);
    }

    #[test]
    fn timestamp_type_is_expected_only_if_it_is_known() {
        let mut plan = Plan::default();
        assert_eq!(timestamp_type(&plan), Some(TimestampType::CreateTime));
        plan.cluster
            .system_config
            .insert("log.message.timestamp.type".into(), "LogAppendTime".into());
        assert_eq!(timestamp_type(&plan), Some(TimestampType::LogAppendTime));
        plan.cluster.existing = Some(crate::plan::nodes::existing::ExistingPlan::default());
        assert_eq!(timestamp_type(&plan), None);
        plan.topic_config.insert("message.timestamp.type".into(), "CreateTime".into());
        assert_eq!(timestamp_type(&plan), Some(TimestampType::CreateTime));
    }

    fn plan_with(steps: &str) -> Plan {
        let scenario = serde_json::json!({ "name": "test", "steps": steps, "expected": "valid" });
        Plan { scenario: serde_json::from_value(scenario).unwrap(), ..Plan::default() }
    }

    #[test]
    fn comments_and_prefixes_change_nothing_that_checkers_are_given() {
        let given = |step: &str| {
            let plan = plan_with(&format!("sleep 1s\n{step}"));
            (run_config(&plan, &plan.program().unwrap()), timestamp_type(&plan))
        };
        for (step, knows_timestamp_type) in [
            ("kill n1", true),
            ("send 1 to orders-0 key=message.timestamp.type", true),
            ("configure orders-0 with cleanup.policy=compact", true),
            ("configure orders-0 with message.timestamp.type=LogAppendTime", false),
            ("expect rejected: configure orders-0 with message.timestamp.type=x", false),
            ("configure-broker n1 with log.message.timestamp.type=LogAppendTime", false),
        ] {
            let plain = given(step);
            assert_eq!(plain.1.is_some(), knows_timestamp_type, "{step}");
            let comment = "# message.timestamp.type cleanup.policy=compact";
            for reworded in [format!("then try {step}"), format!("{step} {comment}")] {
                assert_eq!(given(&reworded), plain, "{reworded}");
            }
        }
    }

    #[test]
    fn script_that_sets_the_timestamp_type_makes_it_unknown() {
        let mut plan = Plan::default();
        let script = "1s configure-broker n1 with log.message.timestamp.type=LogAppendTime";
        plan.nemesis.script = nemesis::parse_script(script).unwrap();
        assert_eq!(timestamp_type(&plan), None);
    }

    #[test]
    fn record_size_includes_the_longest_scripted_key() {
        let size = |steps: &str| max_record_bytes(&Plan::default(), &steps.parse().unwrap());
        assert_eq!(size("send 1 to t-0 key=a\nsend 1 to t-0 key=abc"), size("send 1 to t-0") + 3);
        assert_eq!(size("send 1 to t-0 key=ab in A"), size("send 1 to t-0") + 2);
    }

    #[test]
    fn retention_event_is_created_only_for_retention_configs() {
        let change = |name| retention_change(&Key::from("t.2-0"), name, "9");
        let retention = Retention { ms: None, bytes: Some(9) };
        assert_eq!(
            change("retention.bytes"),
            Some(RetentionValue { topic: "t.2".into(), retention })
        );
        assert_eq!(change("segment.ms"), None);
    }
}
