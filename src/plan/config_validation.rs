//! Detects, before the cluster starts, topic and broker configs that a system would reject or
//! ignore.

use std::collections::BTreeMap;

use broker::config::settings::described;
use broker::topic_settings::{Kind, SETTINGS, Setting, find};
use cluster::{nearest, no_such};

use crate::plan::system::SystemKind;

/// Validates topic configs for `system`, which is `None` if they apply to several systems. For
/// Kafka, checks only typos and value types, and leaves the rest to the broker.
///
/// # Errors
/// Describes the first invalid config and what was expected.
pub(crate) fn check_topic_settings(
    system: Option<SystemKind>,
    settings: &BTreeMap<String, String>,
) -> Result<(), String> {
    settings.iter().try_for_each(|(name, value)| check(system, name, value))
}

/// Detects misspelled broker config names, which Kafka would silently ignore. The in-repo broker
/// reports unknown configs itself.
///
/// # Errors
/// Describes the first typo and suggests the intended name.
pub(crate) fn check_system_settings(
    system: SystemKind,
    settings: &BTreeMap<String, String>,
) -> Result<(), String> {
    /// Valid Kafka configs that look like typos of each other.
    const ALSO_KNOWN: [&str; 2] = ["log.dir", "log.dirs"];
    if system != SystemKind::Kafka {
        return Ok(());
    }
    let known: Vec<&str> = described().map(|(setting, _)| setting.name).collect();
    let known: Vec<&str> =
        known.into_iter().chain(SETTINGS.iter().map(|setting| setting.name)).collect();
    for name in settings.keys().map(String::as_str) {
        if let Some(meant) = meant(name, &known)
            && !known.contains(&name)
            && !ALSO_KNOWN.contains(&name)
        {
            return Err(format!("there is no setting `{name}`; did you mean `{meant}`?"));
        }
    }
    Ok(())
}

fn check(system: Option<SystemKind>, name: &str, value: &str) -> Result<(), String> {
    let names = || SETTINGS.iter().map(|setting| setting.name);
    let setting = find(name);
    if system == Some(SystemKind::Highwater) {
        let setting = setting.ok_or_else(|| no_such("topic setting", name, names()))?;
        return setting.check(value);
    }
    match setting {
        Some(setting) if !has_the_form(setting, value) => {
            Err(format!("{name} is `{value}`; it must be {setting}"))
        }
        Some(_) => Ok(()),
        // Other Kafka versions may have configs that the rig does not know, so reject only typos.
        None => match meant(name, &names().collect::<Vec<_>>()) {
            Some(meant) => {
                Err(format!("there is no topic setting `{name}`; did you mean `{meant}`?"))
            }
            None => Ok(()),
        },
    }
}

/// Returns true if `value` has the config's type. Does not check its range.
fn has_the_form(setting: &Setting, value: &str) -> bool {
    match setting.kind {
        Kind::Number { .. } => value.parse::<i64>().is_ok(),
        Kind::Share => value.parse::<f64>().is_ok(),
        Kind::Flag => ["true", "false"].contains(&value.to_lowercase().as_str()),
        Kind::OneOf(_) | Kind::SomeOf(_) | Kind::Only(..) => true,
    }
}

/// Returns the known name of which `name` is a likely typo.
fn meant<'a>(name: &str, known: &[&'a str]) -> Option<&'a str> {
    nearest(name, known).filter(|meant| is_mistyped(name, meant))
}

/// Returns true if the names differ only in case, letter order and at most one extra letter.
fn is_mistyped(name: &str, meant: &str) -> bool {
    let sorted = |text: &str| {
        let mut letters: Vec<char> = text.to_lowercase().chars().collect();
        letters.sort_unstable();
        letters
    };
    let (mut long, mut short) = (sorted(name), sorted(meant));
    if long.len() < short.len() {
        std::mem::swap(&mut long, &mut short);
    }
    let lacking = long.len() - short.len();
    let mut rest = short.iter().peekable();
    let extra = long.iter().filter(|letter| rest.next_if_eq(letter).is_none()).count();
    lacking <= 1 && extra == lacking && rest.peek().is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(system: Option<SystemKind>, name: &str, value: &str) -> Result<(), String> {
        check_topic_settings(system, &[(name.to_owned(), value.to_owned())].into())
    }

    #[test]
    fn misspelled_broker_config_is_rejected_with_a_suggestion() {
        let told = |name: &str| {
            check_system_settings(SystemKind::Kafka, &[(name.to_owned(), "1".to_owned())].into())
        };
        let why = told("min.insync.replica").unwrap_err();
        assert!(why.contains("did you mean `min.insync.replicas`?"), "{why}");
        for name in ["min.insync.replicas", "log.dir", "log.dirs", "transaction.max.timeout.ms"] {
            assert_eq!(told(name), Ok(()));
        }
    }

    #[test]
    fn in_repo_broker_accepts_only_known_valid_topic_configs() {
        let ours = Some(SystemKind::Highwater);
        assert_eq!(told(ours, "retention.ms", "-1"), Ok(()));
        let unknown = told(ours, "retnetion.ms", "5").unwrap_err();
        assert!(unknown.ends_with("did you mean `retention.ms`?"), "{unknown}");
        assert!(told(ours, "retention.ms", "long").is_err());
    }

    #[test]
    fn unknown_kafka_topic_configs_are_accepted_unless_misspelled() {
        for system in [Some(SystemKind::Kafka), None] {
            assert_eq!(told(system, "remote.log.unheard.of", "5"), Ok(()));
            assert_eq!(told(system, "retention.ms", "5"), Ok(()));
            for name in ["retnetion.ms", "retention.mss", "retenton.ms"] {
                let unknown = told(system, name, "5").unwrap_err();
                assert!(unknown.ends_with("did you mean `retention.ms`?"), "{unknown}");
            }
            assert!(told(system, "retention.ms", "long").unwrap_err().contains("whole number"));
        }
    }
}
