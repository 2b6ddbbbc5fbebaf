//! Broker configs whose default value an expected response assumes.

use wire::requests::{self, resource};

use super::attempt::Attempt;
use super::observation::Abort;

/// A broker config and its default value.
pub(super) type DefaultConfig = (&'static str, u64);

/// Determines when empty groups are deleted.
pub(super) const GROUP_CLEANUP: &[DefaultConfig] =
    &[("offsets.retention.check.interval.ms", 600_000)];

/// Returns the first of `configs` that has another value in this cluster.
pub(super) async fn overridden(
    attempt: &Attempt,
    check: &'static str,
    configs: &[DefaultConfig],
) -> Result<Option<&'static str>, Abort> {
    for (name, default) in configs {
        let Some((id, broker)) = attempt.brokers(check).await?.pop_first() else { break };
        let keys = Some(vec![(*name).into()]);
        let resource = requests::config_resource(resource::BROKER, &id.to_string(), keys);
        let request = requests::describe_configs(vec![resource]);
        let results = attempt.describe_configs(check, &broker, &request).await?;
        let mut reported = results.iter().flat_map(|result| &result.configs);
        let value = reported.find_map(|config| config.value.as_ref()?.parse::<u64>().ok());
        if value.is_some_and(|value| value != *default) {
            return Ok(Some(name));
        }
    }
    Ok(None)
}
