//! Converts plans to librdkafka configs.

use std::collections::BTreeMap;

use rdkafka::ClientConfig;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::error::KafkaError;
use wire::security::{self, is_secret};

use crate::clients::api::ProducerSpec;
use crate::shared::plan::{ConsumerPlan, Isolation, ProducerPlan};

pub(super) const LOG_LEVEL: RDKafkaLogLevel = RDKafkaLogLevel::Info;
/// The default `transaction.timeout.ms`. Kafka's 60 s would let an abandoned transaction block
/// `read_committed` consumers for most of a run.
const TRANSACTION_TIMEOUT_MS: u32 = 10_000;
/// Timeout of a transactional producer's requests. A retry fits into a call's timeout.
const TRANSACTIONAL_SOCKET_TIMEOUT_MS: u32 = 5_000;

/// Returns the `transaction.timeout.ms` of a producer with this plan.
pub fn transaction_timeout_ms(plan: &ProducerPlan) -> u32 {
    let configured = plan.extra.get("transaction.timeout.ms");
    configured.and_then(|ms| ms.parse().ok()).unwrap_or(TRANSACTION_TIMEOUT_MS)
}

/// Returns the config common to all clients. Timeouts are shorter than librdkafka's defaults, so
/// that clients recover within seconds after a fault is healed.
fn base(bootstrap: &str, client_id: &str) -> ClientConfig {
    let mut config = ClientConfig::new();
    config
        .set("bootstrap.servers", bootstrap)
        .set("client.id", client_id)
        .set("socket.timeout.ms", "10000")
        .set("socket.connection.setup.timeout.ms", "5000")
        .set("socket.keepalive.enable", "true")
        .set("socket.nagle.disable", "true")
        .set("reconnect.backoff.ms", "100")
        .set("reconnect.backoff.max.ms", "1000")
        .set("topic.metadata.refresh.interval.ms", "30000")
        .set("allow.auto.create.topics", "false")
        .set("log.connection.close", "false")
        .set_log_level(LOG_LEVEL);
    config.extend(security::current().librdkafka_properties());
    config
}

pub fn producer(plan: &ProducerPlan, bootstrap: &str, client_id: &str) -> ClientConfig {
    let mut config = base(bootstrap, client_id);
    let idempotent = plan.is_idempotent();
    if idempotent {
        // A sequence gap makes librdkafka bump the producer epoch, after which brokers cannot
        // deduplicate retries of other records. So records never time out inside librdkafka (the
        // whole client is replaced instead), and a permanently rejected record is fatal.
        config
            .set("message.timeout.ms", i32::MAX.to_string())
            .set("enable.gapless.guarantee", "true");
    } else {
        config.set("message.timeout.ms", plan.delivery_timeout_ms.to_string());
    }
    let retries = plan.retries.or((!idempotent).then_some(0));
    config
        .set("acks", plan.acks.as_str())
        .set("enable.idempotence", idempotent.to_string())
        .set("linger.ms", plan.linger_ms.to_string())
        .set("batch.size", plan.batch_bytes.to_string())
        .set("batch.num.messages", plan.batch_records.to_string())
        .set("max.in.flight.requests.per.connection", plan.max_in_flight.to_string())
        .set("request.timeout.ms", plan.request_timeout_ms.to_string())
        .set("compression.type", plan.compression.as_str());
    if let Some(retries) = retries {
        config.set("message.send.max.retries", retries.to_string());
    }
    for (key, value) in &plan.extra {
        config.set(key, value);
    }
    config
}

/// Like [`producer`], and adds the configs of a transactional producer if `spec` has an ID.
pub(crate) fn producer_for(spec: &ProducerSpec) -> ClientConfig {
    let mut config = producer(&spec.plan, &spec.bootstrap, &spec.client_id);
    if let Some(id) = &spec.transactional_id {
        let timeout_ms = transaction_timeout_ms(&spec.plan);
        // A failed send aborts the transaction, so a gap needs no fatal error. librdkafka requires
        // that the other timeouts do not exceed the transaction's.
        config
            .remove("enable.gapless.guarantee")
            .set("transactional.id", id)
            .set("transaction.timeout.ms", timeout_ms.to_string())
            .set("message.timeout.ms", timeout_ms.to_string())
            .set("socket.timeout.ms", timeout_ms.min(TRANSACTIONAL_SOCKET_TIMEOUT_MS).to_string());
    }
    config
}

/// Validates the plans' config overrides with librdkafka, without starting a client.
///
/// # Errors
/// Describes the first invalid override.
pub fn check_settings(producer: &ProducerPlan, consumer: &ConsumerPlan) -> Result<(), String> {
    for name in producer.extra.keys().chain(consumer.extra.keys()) {
        if ["bootstrap.servers", "metadata.broker.list"].contains(&name.as_str()) {
            return Err(format!(
                "{name} is set by the rig: clients connect to the cluster under test"
            ));
        }
    }
    let producer = self::producer(&producer.clone().settled(), "", "producer");
    let consumer = self::consumer(consumer, "", "consumer", "group", None);
    for (client, config) in [("producer", producer), ("consumer", consumer)] {
        config.create_native_config().map_err(|error| match error {
            KafkaError::ClientConfig(_, _, name, _) if is_secret(&name) => {
                format!("{client} setting {name}: librdkafka rejected it")
            }
            KafkaError::ClientConfig(_, why, name, value) => {
                format!("{client} setting {name}={value}: librdkafka rejected it: {why}")
            }
            other => format!("{client} settings: {other}"),
        })?;
    }
    Ok(())
}

pub(crate) fn entries(config: &ClientConfig) -> BTreeMap<String, String> {
    // Look each value up, because `config_map` masks passwords.
    let names = config.config_map().into_keys();
    names.filter_map(|name| Some((name.to_owned(), config.get(name)?.to_owned()))).collect()
}

/// Returns false if the producer uses acks=0.
pub fn is_acknowledged(config: &ClientConfig) -> bool {
    ["acks", "request.required.acks"].iter().all(|name| config.get(name) != Some("0"))
}

/// Returns the config of a consumer in `group`. `instance` is the `group.instance.id` of a static
/// member.
pub fn consumer(
    plan: &ConsumerPlan,
    bootstrap: &str,
    client_id: &str,
    group: &str,
    instance: Option<&str>,
) -> ClientConfig {
    let mut config = base(bootstrap, client_id);
    let isolation = match plan.isolation {
        Isolation::ReadCommitted => "read_committed",
        Isolation::ReadUncommitted => "read_uncommitted",
    };
    config
        .set("group.id", group)
        .set("session.timeout.ms", plan.session_timeout_ms.to_string())
        .set("heartbeat.interval.ms", (plan.session_timeout_ms / 4).max(1).to_string())
        .set("isolation.level", isolation)
        .set("enable.auto.commit", "false")
        .set("enable.auto.offset.store", "false")
        // Report an out-of-range position instead of silently resetting it.
        .set("auto.offset.reset", "error")
        .set("enable.partition.eof", "true")
        .set("check.crcs", "true")
        .set("fetch.min.bytes", plan.fetch_min_bytes.to_string())
        .set("fetch.wait.max.ms", plan.fetch_wait_ms.to_string())
        .set("fetch.error.backoff.ms", "100");
    if let Some(instance) = instance {
        config.set("group.instance.id", instance);
    }
    if plan.uses_consumer_protocol() {
        // With KIP-848 the coordinator sets these, and librdkafka rejects them.
        config.remove("session.timeout.ms");
        config.remove("heartbeat.interval.ms");
    }
    for (key, value) in &plan.extra {
        config.set(key, value);
    }
    config
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shared::plan::Acks;

    #[test]
    fn default_configs_are_safe_and_accepted_by_librdkafka() {
        let config = producer(&ProducerPlan::default(), "127.0.0.1:1", "p");
        assert_eq!(config.get("acks"), Some("all"));
        assert_eq!(config.get("enable.idempotence"), Some("true"));
        assert_eq!(config.get("message.send.max.retries"), None);
        assert!(is_acknowledged(&config));
        config.create_native_config().unwrap();
        for protocol in ["classic", "consumer"] {
            let extra = [("group.protocol".to_owned(), protocol.to_owned())].into();
            let plan = ConsumerPlan { extra, ..ConsumerPlan::default() };
            let config = consumer(&plan, "127.0.0.1:1", "c", "g", Some("g-1"));
            assert_eq!(config.get("auto.offset.reset"), Some("error"));
            config.create::<rdkafka::consumer::BaseConsumer>().unwrap();
        }
    }

    #[test]
    fn secret_override_is_used_but_not_stored_or_printed() {
        let extra =
            ["sasl.password", "sasl.jaas.config"].map(|name| (name.into(), "hunter2".into()));
        let plan = ProducerPlan { extra: extra.clone().into(), ..ProducerPlan::default() };
        assert_eq!(producer(&plan, "", "p").get("sasl.password"), Some("hunter2"));
        let plans = (plan, ConsumerPlan { extra: extra.into(), ..ConsumerPlan::default() });
        let error = check_settings(&plans.0, &plans.1).unwrap_err();
        let text = format!("{plans:?} {} {error}", serde_json::json!(plans));
        assert!(!text.contains("hunter2"), "{text}");
    }

    #[test]
    fn invalid_override_error_names_the_config() {
        let evaluate = |name: &str, value: &str| {
            let extra = [(name.to_owned(), value.to_owned())].into();
            let producer = ProducerPlan { extra, ..ProducerPlan::default() };
            check_settings(&producer, &ConsumerPlan::default())
        };
        assert_eq!(evaluate("linger.ms", "7"), Ok(()));
        assert!(evaluate("bootstrap.servers", "b:9092").unwrap_err().contains("set by the rig"));
        for (name, value) in [("linger.msx", "7"), ("linger.ms", "long")] {
            let why = evaluate(name, value).unwrap_err();
            assert!(why.starts_with(&format!("producer setting {name}={value}: ")), "{why}");
        }
    }

    #[test]
    fn idempotent_producer_disables_message_timeout_despite_overrides() {
        let evaluate = |settings: &[(&str, &str)]| {
            let extra = settings.iter().map(|(name, value)| ((*name).into(), (*value).into()));
            let plan = ProducerPlan { extra: extra.collect(), ..ProducerPlan::default() }.settled();
            let config = producer(&plan, "127.0.0.1:1", "p");
            let limit = config.get("message.timeout.ms").map(str::to_owned);
            (plan.delivery_timeout_ms, limit, config.get("message.send.max.retries").is_some())
        };
        let never = Some(i32::MAX.to_string());
        assert_eq!(evaluate(&[("delivery.timeout.ms", "3000")]), (3_000, never.clone(), false));
        assert_eq!(evaluate(&[("message.timeout.ms", "4000")]), (4_000, never, false));
        let once = evaluate(&[("acks", "1"), ("delivery.timeout.ms", "3000")]);
        assert_eq!(once, (3_000, Some("3000".to_owned()), true));
    }

    #[test]
    fn config_overrides_take_precedence_over_plan() {
        let plan = ProducerPlan {
            acks: Acks::Leader,
            extra: [("acks".to_owned(), "0".to_owned())].into(),
            ..ProducerPlan::default()
        };
        let config = producer(&plan, "127.0.0.1:1", "p");
        assert!(!is_acknowledged(&config));
        assert_eq!(config.get("enable.idempotence"), Some("false"));
        assert_eq!(config.get("message.send.max.retries"), Some("0"));
    }
}
