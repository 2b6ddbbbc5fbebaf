//! Lenient validation of Kafka's configs. A system may have configs that the rig does not know, so
//! only likely typos and values of the wrong type are rejected.

use broker::config::settings::described;
use broker::topic_settings::{Kind, SETTINGS, Setting, find};
use cluster::nearest;
use thiserror::Error;

use super::kafka_releases::{BROKER, TOPIC, names};

/// A config that the system would reject or silently ignore.
#[derive(Debug, Error)]
pub enum ConfigError {
    #[error("unknown {scope} config `{name}`; did you mean `{suggestion}`?")]
    Misspelled { scope: &'static str, name: String, suggestion: &'static str },
    #[error("{name} is `{value}`; it must be {expected}")]
    WrongType { name: String, value: String, expected: String },
    /// The message of the system's own parser.
    #[error("{0}")]
    Rejected(String),
}

pub(crate) fn check_topic_config(name: &str, value: &str) -> Result<(), ConfigError> {
    match find(name) {
        Some(config) if has_valid_type(config, value) => Ok(()),
        Some(config) => Err(ConfigError::WrongType {
            name: name.to_owned(),
            value: value.to_owned(),
            expected: config.to_string(),
        }),
        None => check_spelling(TOPIC, name, SETTINGS.iter().map(|it| it.name).chain(names(TOPIC))),
    }
}

pub(crate) fn check_broker_config(name: &str) -> Result<(), ConfigError> {
    if let Some(broker_name) = broker_name_of(name) {
        return Err(ConfigError::Rejected(format!(
            "`{name}` is a topic config, which brokers ignore; their default is `{broker_name}`"
        )));
    }
    let own = described().map(|(config, _)| config.name);
    check_spelling(BROKER, name, own.chain(names(BROKER)))
}

/// Returns the name of the brokers' default if only topics have the config `name`.
pub(crate) fn broker_name_of(name: &str) -> Option<&'static str> {
    let broker_name = find(name)?.broker_name;
    (!broker_name.is_empty() && names(BROKER).all(|it| it != name)).then_some(broker_name)
}

fn check_spelling(
    scope: &'static str,
    name: &str,
    known: impl Iterator<Item = &'static str>,
) -> Result<(), ConfigError> {
    let known: Vec<&'static str> = known.collect();
    if known.contains(&name) {
        return Ok(());
    }
    match nearest(name, &known) {
        Some(suggestion) if is_mistyped(name, suggestion) => {
            Err(ConfigError::Misspelled { scope, name: name.to_owned(), suggestion })
        }
        _ => Ok(()),
    }
}

/// Returns true if `value` has the config's type. Does not check its range.
fn has_valid_type(config: &Setting, value: &str) -> bool {
    match config.kind {
        Kind::Number { .. } => value.parse::<i64>().is_ok(),
        Kind::Share => value.parse::<f64>().is_ok(),
        Kind::Flag => ["true", "false"].contains(&value.to_lowercase().as_str()),
        Kind::OneOf(_) | Kind::SomeOf(_) | Kind::Replicas | Kind::Only(..) => true,
    }
}

/// Returns true if the names differ only in case, letter order and at most one extra letter.
fn is_mistyped(name: &str, known: &str) -> bool {
    let sorted = |text: &str| {
        let mut letters: Vec<char> = text.to_lowercase().chars().collect();
        letters.sort_unstable();
        letters
    };
    let (mut long, mut short) = (sorted(name), sorted(known));
    if long.len() < short.len() {
        std::mem::swap(&mut long, &mut short);
    }
    let lacking = long.len() - short.len();
    let mut rest = short.iter().peekable();
    let extra = long.iter().filter(|letter| rest.next_if_eq(letter).is_none()).count();
    lacking <= 1 && extra == lacking && rest.peek().is_none()
}
