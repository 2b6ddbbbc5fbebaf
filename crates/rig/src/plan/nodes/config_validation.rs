//! Detects, before the cluster starts, topic and broker configs that a system would reject or
//! ignore.

use std::collections::BTreeMap;

use cluster::Role;
use cluster::security::is_secret;
use nemesis::Action;

use super::role_configs::split_key;
use crate::systems::{SystemKind, kafka_configs};

/// Validates topic configs for `system`, which is `None` if they apply to several systems.
///
/// # Errors
/// Describes the first invalid config and what was expected.
pub(crate) fn check_topic_settings(
    system: Option<SystemKind>,
    settings: &BTreeMap<String, String>,
) -> Result<(), String> {
    if let Some(name) = settings.keys().find(|name| is_secret(name)) {
        return Err(format!("{name} is a credential, and topic configs are stored with results"));
    }
    let checked = settings.iter().try_for_each(|(name, value)| match system {
        Some(system) => system.definition().check_topic_config(name, value),
        None => kafka_configs::check_topic_config(name, value),
    });
    checked.map_err(|error| error.to_string())
}

/// Detects misspelled broker config names that `system` would silently ignore.
///
/// # Errors
/// Describes the first typo and suggests the intended name.
pub(crate) fn check_system_settings(
    system: SystemKind,
    settings: &BTreeMap<String, String>,
) -> Result<(), String> {
    settings.keys().map(|key| split_key(key)).try_for_each(|(role, name)| {
        if role != Role::Combined && is_secret(name) {
            return Err(format!("{name} is a credential, which only all nodes can get"));
        }
        if name.contains(':') && !matches!(system, SystemKind::Directory(_)) {
            return Err(format!("`{name}`: expected `broker:` or `controller:` before the name"));
        }
        system.definition().check_broker_config(name).map_err(|error| error.to_string())
    })
}

/// Rejects a step that sets a credential, which the history and the nodes' data would keep.
pub(crate) fn check_step_config(action: &Action) -> Result<(), String> {
    match action.config_name().filter(|name| is_secret(name)) {
        Some(name) => Err(format!("{name} is a credential, and steps are stored with results")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(system: Option<SystemKind>, name: &str, value: &str) -> Result<(), String> {
        check_topic_settings(system, &[(name.to_owned(), value.to_owned())].into())
    }

    #[test]
    fn misspelled_broker_config_is_rejected_with_a_suggestion() {
        let check = |name: &str| {
            check_system_settings(SystemKind::Kafka, &[(name.to_owned(), "1".to_owned())].into())
        };
        let why = check("min.insync.replica").unwrap_err();
        assert!(why.contains("did you mean `min.insync.replicas`?"), "{why}");
        for name in ["min.insync.replicas", "log.dir", "log.dirs", "transaction.max.timeout.ms"] {
            assert_eq!(check(name), Ok(()));
        }
    }

    #[test]
    fn every_broker_config_of_kafka_is_accepted_and_a_topic_config_is_not() {
        let check = |name: &str| {
            check_system_settings(SystemKind::Kafka, &[(name.to_owned(), "1".to_owned())].into())
        };
        for name in crate::systems::kafka_releases::names("broker").chain(["message.max.bytes"]) {
            assert_eq!(check(name), Ok(()));
        }
        for name in ["max.message.bytes", "message.max.byte"] {
            assert!(check(name).unwrap_err().contains("`message.max.bytes`"), "{name}");
        }
    }

    #[test]
    fn in_repo_broker_accepts_only_known_valid_topic_configs() {
        let ours = Some(SystemKind::Highwater);
        assert_eq!(check(ours, "retention.ms", "-1"), Ok(()));
        let unknown = check(ours, "retnetion.ms", "5").unwrap_err();
        assert!(unknown.ends_with("did you mean `retention.ms`?"), "{unknown}");
        assert!(check(ours, "retention.ms", "long").is_err());
    }

    #[test]
    fn unknown_kafka_topic_configs_are_accepted_unless_misspelled() {
        for system in [Some(SystemKind::Kafka), None] {
            assert_eq!(check(system, "remote.log.unheard.of", "5"), Ok(()));
            assert_eq!(check(system, "retention.ms", "5"), Ok(()));
            for name in ["retnetion.ms", "retention.mss", "retenton.ms"] {
                let unknown = check(system, name, "5").unwrap_err();
                assert!(unknown.ends_with("did you mean `retention.ms`?"), "{unknown}");
            }
            assert!(check(system, "retention.ms", "long").unwrap_err().contains("an integer"));
        }
    }
}
