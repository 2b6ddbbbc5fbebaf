//! Converts plans to the configs of a client driver.

use history::client_error::Attempts;
use rdkafka::ClientConfig;

use super::protocol::{Config, ConfigNames};
use crate::clients::api::{
    ConsumerSpec, ProducerSpec, SHARE_REQUEST_TIMEOUT_MS, TRANSACTION_CALL_TIMEOUT,
};
use crate::clients::librdkafka::config::{self as librdkafka, entries};
use crate::shared::plan::ProducerPlan;

/// Pairs of librdkafka and Java names. Scenarios, `--swarm` and the rig's defaults use the former.
const JAVA_NAMES: &[(&str, &str)] = &[
    ("compression.codec", "compression.type"),
    ("fetch.message.max.bytes", "max.partition.fetch.bytes"),
    ("fetch.wait.max.ms", "fetch.max.wait.ms"),
    ("max.in.flight", "max.in.flight.requests.per.connection"),
    ("message.max.bytes", "max.request.size"),
    ("message.send.max.retries", "retries"),
    ("message.timeout.ms", "delivery.timeout.ms"),
    ("queue.buffering.max.ms", "linger.ms"),
    ("topic.metadata.refresh.interval.ms", "metadata.max.age.ms"),
];

/// The rig's librdkafka defaults that the Java client has no equivalent for.
const LIBRDKAFKA_ONLY: &[&str] = &[
    "batch.num.messages",
    "enable.auto.offset.store",
    "enable.gapless.guarantee",
    "enable.partition.eof",
    "fetch.error.backoff.ms",
    "log.connection.close",
    "socket.keepalive.enable",
    "socket.nagle.disable",
    "socket.timeout.ms",
];

/// The configs without which a run would test something other than its plan.
const REQUIRED: &[&str] =
    &["acks", "bootstrap.servers", "group.id", "security.protocol", "transactional.id"];

/// The configs that decide a guarantee, and are required if the user sets them under either name.
const GUARANTEES: &[&str] = &[
    "auto.offset.reset",
    "enable.auto.commit",
    "enable.idempotence",
    "isolation.level",
    "max.in.flight.requests.per.connection",
    "request.required.acks",
    "retries",
];

pub(super) fn producer(names: ConfigNames, spec: &ProducerSpec) -> Config {
    let plan = &spec.plan;
    let mut config = entries(&librdkafka::producer_for(spec));
    if names == ConfigNames::Librdkafka {
        return config;
    }
    config.remove("allow.auto.create.topics");
    // Java allocates `batch.size` for every batch, so librdkafka's default would exhaust
    // `buffer.memory`.
    if plan.batch_bytes == ProducerPlan::default().batch_bytes {
        config.remove("batch.size");
    }
    if spec.transactional_id.is_some() {
        // Java's transaction calls have no timeout parameter.
        config.insert("max.block.ms".to_owned(), TRANSACTION_CALL_TIMEOUT.as_millis().to_string());
    }
    let mut config = to_java(config, &plan.extra);
    let millis = |name| config.get(name).and_then(|ms| ms.parse::<u32>().ok()).unwrap_or(0);
    // Java rejects a delivery timeout that is shorter than one attempt.
    let attempt_ms = millis("linger.ms").saturating_add(millis("request.timeout.ms"));
    let timeout_ms = millis("delivery.timeout.ms").max(attempt_ms).to_string();
    config.insert("delivery.timeout.ms".to_owned(), timeout_ms);
    config
}

/// Returns how often a producer with `config` may attempt a send.
pub(super) fn attempts(names: ConfigNames, config: &Config) -> Attempts {
    match names {
        ConfigNames::Java => Attempts::with_retries(config.get("retries").map(String::as_str)),
        // librdkafka does not count the attempts after a leader change as retries.
        ConfigNames::Librdkafka => Attempts::Unknown,
    }
}

pub(super) fn consumer(names: ConfigNames, spec: &ConsumerSpec<'_>) -> Config {
    let ConsumerSpec { plan, bootstrap, client_id, group, instance_id, .. } = *spec;
    let mut config = entries(&librdkafka::consumer(plan, bootstrap, client_id, group, instance_id));
    config.remove("enable.partition.eof");
    if names == ConfigNames::Librdkafka {
        return config;
    }
    config.insert("auto.offset.reset".to_owned(), "none".to_owned());
    config.insert("max.poll.records".to_owned(), plan.max_poll_records.to_string());
    if let Some(timeout_ms) = config.remove("socket.timeout.ms") {
        config.insert("request.timeout.ms".to_owned(), timeout_ms);
    }
    to_java(config, &plan.extra)
}

/// Returns a consumer's config without what a share group's own configs determine.
pub(super) fn share_consumer(names: ConfigNames, spec: &ConsumerSpec<'_>) -> Config {
    const OF_CONSUMER_GROUPS: [&str; 10] = [
        "auto.offset.reset",
        "enable.auto.commit",
        "enable.auto.offset.store",
        "group.instance.id",
        "group.protocol",
        "group.remote.assignor",
        "heartbeat.interval.ms",
        "isolation.level",
        "partition.assignment.strategy",
        "session.timeout.ms",
    ];
    let mut config = consumer(names, spec);
    config.retain(|name, _| !OF_CONSUMER_GROUPS.contains(&name.as_str()));
    let timeout =
        if names == ConfigNames::Java { "request.timeout.ms" } else { "socket.timeout.ms" };
    config.insert(timeout.to_owned(), SHARE_REQUEST_TIMEOUT_MS.to_string());
    config.insert("group.id".to_owned(), spec.group.to_owned());
    config.insert("share.acknowledgement.mode".to_owned(), "explicit".to_owned());
    config
}

fn to_java(mut config: Config, overrides: &Config) -> Config {
    let security = wire::security::current();
    let replaced = security.librdkafka_properties();
    config.retain(|name, _| {
        !LIBRDKAFKA_ONLY.contains(&name.as_str()) && !replaced.contains_key(name)
    });
    let mut java = Config::new();
    for (name, value) in config.iter().chain(&security.java_properties()).chain(overrides) {
        let renamed = JAVA_NAMES.iter().find(|(librdkafka, _)| librdkafka == name);
        java.insert(renamed.map_or(name.as_str(), |(_, java)| java).to_owned(), value.clone());
    }
    java
}

/// Returns true if a run can proceed although the driver does not apply the config `name`.
///
/// Tuning for librdkafka is optional, so that scenarios run with any client. An override that
/// neither library knows is probably misspelled.
pub(super) fn may_be_ignored(name: &str, overrides: &Config) -> bool {
    let is_known = |value| ClientConfig::new().set(name, value).create_native_config().is_ok();
    let is_set = overrides
        .keys()
        .any(|it| it == name || JAVA_NAMES.iter().any(|pair| pair.0 == *it && pair.1 == name));
    let is_required = REQUIRED.contains(&name) || (is_set && GUARANTEES.contains(&name));
    !is_required && overrides.get(name).is_none_or(is_known)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(pairs: &[(&str, &str)]) -> Config {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    fn config(names: ConfigNames, overrides: &[(&str, &str)]) -> Config {
        let plan = ProducerPlan { extra: pairs(overrides), ..ProducerPlan::default() }.settled();
        let (bootstrap, client_id) = ("b:1".into(), "p".into());
        producer(names, &ProducerSpec { plan, bootstrap, client_id, transactional_id: None })
    }

    #[test]
    fn override_in_either_spelling_replaces_the_java_default() {
        for name in ["metadata.max.age.ms", "topic.metadata.refresh.interval.ms"] {
            let config = config(ConfigNames::Java, &[(name, "7")]);
            assert_eq!(config["metadata.max.age.ms"], "7");
            assert!(!config.contains_key("topic.metadata.refresh.interval.ms"));
        }
    }

    #[test]
    fn non_idempotent_java_producer_makes_exactly_one_attempt() {
        let config = config(ConfigNames::Java, &[("acks", "1"), ("delivery.timeout.ms", "3000")]);
        assert_eq!((&*config["retries"], &*config["delivery.timeout.ms"]), ("0", "5005"));
    }

    #[test]
    fn password_reaches_the_driver_unmasked() {
        let config = config(ConfigNames::Librdkafka, &[("sasl.password", "x")]);
        assert_eq!(config["sasl.password"], "x");
    }

    #[test]
    fn tuning_may_be_ignored_but_typos_and_security_may_not() {
        let overrides = pairs(&[("batch.num.messages", "1"), ("lingr.ms", "1")]);
        let names = ["batch.num.messages", "check.crcs", "lingr.ms", "security.protocol"];
        assert_eq!(names.map(|name| may_be_ignored(name, &overrides)), [true, true, false, false]);
    }

    #[test]
    fn config_of_a_guarantee_may_be_ignored_only_if_the_user_did_not_set_it() {
        let overrides = pairs(&[("enable.idempotence", "true"), ("message.send.max.retries", "3")]);
        let names = ["enable.idempotence", "retries", "isolation.level"];
        assert_eq!(names.map(|name| may_be_ignored(name, &overrides)), [false, false, true]);
    }
}
