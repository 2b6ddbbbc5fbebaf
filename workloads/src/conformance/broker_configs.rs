//! Checks dynamic config precedence: per-broker, then cluster default, then static (KIP-226).

use wire::{requests, versions};

use super::attempt::Attempt;
use super::observation::Abort;

/// A broker config that has no effect within a run. Topics inherit it as `flush.ms`.
const BROKER_CONFIG: &str = "log.flush.interval.ms";
const TOPIC_CONFIG: &str = "flush.ms";
const CLUSTER_VALUE: &str = "71000000";
const BROKER_VALUE: &str = "72000000";

pub(super) async fn run(attempt: &mut Attempt) -> Result<(), Abort> {
    let topic = attempt.name.clone();
    attempt.prepare_topic(&topic, 1, &[]).await?;
    let check = "describe-config";
    let brokers = attempt.brokers(check).await?;
    // A per-broker config must be altered on that broker.
    let Some((first_id, address)) = brokers.first_key_value() else { return Ok(()) };
    let first_id = first_id.to_string();
    // An aborted attempt may have left either value set.
    set(attempt, "delete-broker-config", address, &first_id, None).await?;
    set(attempt, "delete-cluster-default", address, "", None).await?;
    attempt.await_metadata().await?;
    let mut before = Vec::new();
    for broker in brokers.values() {
        let is_overridden = async |attempt: &Attempt| {
            let value = effective(attempt, check, broker, &topic).await?;
            Ok(matches!(value.as_deref(), Some(CLUSTER_VALUE | BROKER_VALUE)))
        };
        attempt.eventually(check, broker, &false, is_overridden).await?;
        before.push(effective(attempt, check, broker, &topic).await?);
    }
    // Columns: check, broker ID (empty for the cluster default), new value, and the expected
    // effective value on the first broker and on the others (`None` for the original value).
    for (check, broker_id, value, at_first, at_others) in [
        ("set-cluster-default", "", Some(CLUSTER_VALUE), Some(CLUSTER_VALUE), Some(CLUSTER_VALUE)),
        (
            "set-broker-config",
            &first_id,
            Some(BROKER_VALUE),
            Some(BROKER_VALUE),
            Some(CLUSTER_VALUE),
        ),
        ("delete-cluster-default", "", None, Some(BROKER_VALUE), None),
        ("delete-broker-config", &first_id, None, None, None),
    ] {
        set(attempt, check, address, broker_id, value).await?;
        for ((id, broker), before) in brokers.iter().zip(&before) {
            let winner = if id.to_string() == first_id { at_first } else { at_others };
            let expected = winner.map_or_else(|| before.clone(), |value| Some(value.to_owned()));
            let actual = async |attempt: &Attempt| effective(attempt, check, broker, &topic).await;
            attempt.eventually(check, broker, &expected, actual).await?;
        }
    }
    // Leave a per-broker config set, to check that it survives a restart.
    set(attempt, "set-broker-config", address, &first_id, Some(BROKER_VALUE)).await
}

/// Sets or deletes the config on `broker_id`, or the cluster default if `broker_id` is empty.
async fn set(
    attempt: &mut Attempt,
    check: &'static str,
    address: &str,
    broker_id: &str,
    value: Option<&str>,
) -> Result<(), Abort> {
    let request = requests::set_broker_config(broker_id, BROKER_CONFIG, value);
    let response =
        attempt.send(check, address, versions::INCREMENTAL_ALTER_CONFIGS, &request).await?;
    for changed in &response.responses {
        attempt.code(check, address, None, changed.error_code)?;
    }
    Ok(())
}

/// Returns the topic's effective `flush.ms` on `broker`.
async fn effective(
    attempt: &Attempt,
    check: &'static str,
    broker: &str,
    topic: &str,
) -> Result<Option<String>, Abort> {
    let request = requests::describe_topic_configs(topic, Some(TOPIC_CONFIG));
    let results = attempt.describe_configs(check, broker, &request).await?;
    let mut actual = results.into_iter().flat_map(|entry| entry.configs);
    Ok(actual.next().and_then(|entry| entry.value).map(|value| value.to_string()))
}
