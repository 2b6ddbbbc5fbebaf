//! Checks dynamic config precedence: per-broker, then cluster default, then static (KIP-226).

use std::ops::RangeInclusive;

use cluster::broker_setting;

use super::attempt::Attempt;
use super::observation::Abort;
use crate::protocol::topic_settings::describe_topic;

const CONFIGURE: RangeInclusive<i16> = 0..=1;
/// A broker config that has no effect within a run. Topics inherit it as `flush.ms`.
const OF_BROKERS: &str = "log.flush.interval.ms";
const OF_TOPICS: &str = "flush.ms";
const FOR_ALL: &str = "71000000";
const FOR_ONE: &str = "72000000";

pub(super) async fn ask(attempt: &mut Attempt) -> Result<(), Abort> {
    let topic = attempt.name.clone();
    attempt.make_topic(&topic, 1, &[]).await?;
    let check = "describe-config";
    let brokers = attempt.brokers(check).await?;
    // A per-broker config must be altered on that broker.
    let Some((one, at)) = brokers.first_key_value() else { return Ok(()) };
    let one = one.to_string();
    // An aborted attempt may have left either value set.
    set(attempt, "delete-broker-config", at, (&one, None)).await?;
    set(attempt, "delete-cluster-default", at, ("", None)).await?;
    attempt.await_metadata().await?;
    let mut before = Vec::new();
    for by in brokers.values() {
        let is_overridden = async |attempt: &Attempt| {
            let value = effective(attempt, check, by, &topic).await?;
            Ok(matches!(value.as_deref(), Some(FOR_ALL | FOR_ONE)))
        };
        attempt.eventually(check, by, &false, is_overridden).await?;
        before.push(effective(attempt, check, by, &topic).await?);
    }
    // Columns: check, broker ID (empty for the cluster default), new value, and the expected
    // effective value on the first broker and on the others (`None` for the original value).
    for (check, broker, value, at_first, at_others) in [
        ("set-cluster-default", "", Some(FOR_ALL), Some(FOR_ALL), Some(FOR_ALL)),
        ("set-broker-config", &one, Some(FOR_ONE), Some(FOR_ONE), Some(FOR_ALL)),
        ("delete-cluster-default", "", None, Some(FOR_ONE), None),
        ("delete-broker-config", &one, None, None, None),
    ] {
        set(attempt, check, at, (broker, value)).await?;
        for ((id, by), before) in brokers.iter().zip(&before) {
            let counts = if id.to_string() == one { at_first } else { at_others };
            let expected = counts.map_or_else(|| before.clone(), |value| Some(value.to_owned()));
            let actual = async |attempt: &Attempt| effective(attempt, check, by, &topic).await;
            attempt.eventually(check, by, &expected, actual).await?;
        }
    }
    // Leave a per-broker config set, to check that it survives a restart.
    set(attempt, "set-broker-config", at, (&one, Some(FOR_ONE))).await
}

/// Sets or deletes the config on `broker`, or the cluster default if `broker` is empty.
async fn set(
    attempt: &mut Attempt,
    check: &'static str,
    at: &str,
    (broker, value): (&str, Option<&str>),
) -> Result<(), Abort> {
    let request = broker_setting(broker, OF_BROKERS, value);
    let response = attempt.send(check, at, CONFIGURE, &request).await?;
    for changed in &response.responses {
        attempt.code(check, at, None, changed.error_code)?;
    }
    Ok(())
}

/// Returns the topic's effective `flush.ms` on broker `by`.
async fn effective(
    attempt: &Attempt,
    check: &'static str,
    by: &str,
    topic: &str,
) -> Result<Option<String>, Abort> {
    let request = describe_topic(topic, Some(OF_TOPICS));
    let results = attempt.describe_configs(check, by, &request).await?;
    let mut actual = results.into_iter().flat_map(|one| one.configs);
    Ok(actual.next().and_then(|one| one.value).map(|value| value.to_string()))
}
