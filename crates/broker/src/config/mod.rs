//! A node's configuration. It uses Java properties and Kafka's config names, so that a comparison
//! can give this broker and Kafka the same settings.
//!
//! Loading replaces synonyms with canonical names. Each config then removes its own entry from the
//! map and parses it, topic defaults and ignored Kafka configs are removed, and any entry that
//! remains is unknown. Errors are collected, so one attempt reports them together. A node reads
//! only the typed result, `Config`, which does not change while it runs.
//!
//! | subject | module |
//! |---|---|
//! | config definitions | [`settings`] |
//! | the macro that defines configs | [`entry`] |
//! | parsing values and collecting errors | `reader` |
//! | listeners and voters | [`listeners`] |
//! | synonyms and ignored configs | `synonyms` |

pub mod entry;
pub mod listeners;
pub mod properties;
mod reader;
pub mod settings;
mod synonyms;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use replication::metadata::without_effect::is_without_effect;
use thiserror::Error;

pub(crate) use listeners::Listener;
use reader::Reader;
pub(crate) use settings::ConsumerGroupSettings;
pub use settings::{Config, Durability, Limits, Roles, Times};
pub(crate) use settings::{Fetching, GroupSettings, TransactionSettings};

/// An error from loading the configuration.
#[derive(Debug, Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("{}: {reason}", path.display())]
    Read { path: PathBuf, reason: String },
    /// One message for each invalid config.
    #[error("invalid configuration:\n  {}", .0.join("\n  "))]
    Wrong(Vec<String>),
}

impl Config {
    /// Reads the properties file at `path`.
    ///
    /// # Errors
    /// [`ConfigError`] naming the file, or every setting that is wrong.
    pub fn read(path: &Path) -> Result<Self, ConfigError> {
        let unreadable = |reason: String| ConfigError::Read { path: path.to_owned(), reason };
        let file = std::fs::read(path).map_err(|error| unreadable(error.to_string()))?;
        Self::from_settings(properties::parse(&file).map_err(unreadable)?)
    }

    /// Parses and validates `settings`. Unknown names are rejected, except for Kafka configs that
    /// tune a component this broker does not have.
    ///
    /// # Errors
    /// [`ConfigError::Wrong`] with one line for each setting that is wrong.
    pub fn from_settings(mut settings: BTreeMap<String, String>) -> Result<Self, ConfigError> {
        let in_file = settings.clone();
        synonyms::settle(&mut settings).map_err(ConfigError::Wrong)?;
        let mut reader = Reader::new(settings);
        let mut config = Self::taken_from(&mut reader);
        if !reader.is_complete() {
            return Err(ConfigError::Wrong(reader.into_problems()));
        }
        config.topic_defaults =
            reader.take_where(replication::metadata::settings::is_broker_level_name);
        // The properties format keeps trailing whitespace, which is not significant in any config.
        for value in config.topic_defaults.values_mut() {
            *value = value.trim().to_owned();
        }
        for (name, value) in &config.topic_defaults {
            let setting = replication::metadata::settings::find_by_broker_name(name);
            if let Some(Err(_)) = setting.map(|setting| setting.check(value)) {
                let expected = setting.map_or_default(ToString::to_string);
                reader.problem(format!("{name} is `{value}`; it must be {expected}"));
            }
        }
        config.without_effect = reader.take_where(is_without_effect).into_keys().collect();
        config.in_file = in_file;
        config.defaults = reader.take_defaults();
        config.check(&mut reader);
        reader.reject_unknown();
        let problems = reader.into_problems();
        if problems.is_empty() { Ok(config) } else { Err(ConfigError::Wrong(problems)) }
    }

    fn check(&self, reader: &mut Reader) {
        let names: BTreeSet<&str> = self.listeners.iter().map(|l| l.name.as_str()).collect();
        if self.roles.broker && !names.contains(self.inter_broker_listener.as_str()) {
            reader.problem(format!(
                "inter.broker.listener.name is {}, which is not defined in listeners",
                self.inter_broker_listener
            ));
        }
        if self.roles.controller && !names.contains(self.controller_listener.as_str()) {
            reader.problem(format!(
                "controller.listener.names is {}, which is not defined in listeners",
                self.controller_listener
            ));
        }
        if self.roles.controller != self.voters.contains_key(&self.node) {
            reader.problem(format!(
                "node {} {} in controller.quorum.voters, which conflicts with process.roles",
                self.node,
                if self.roles.controller { "is not" } else { "is" }
            ));
        }
        if self.times.heartbeat * 2 > self.times.session {
            reader.problem(
                "broker.heartbeat.interval.ms must be at most half of broker.session.timeout.ms"
                    .to_owned(),
            );
        }
    }

    /// Returns the client and inter-broker listeners to register with the controller.
    pub(crate) fn broker_listeners(&self) -> impl Iterator<Item = &Listener> {
        self.advertised.iter().filter(|listener| listener.name != self.controller_listener)
    }

    /// Returns the listeners and `rack` of a `BrokerRegistration` request. The incarnation ID is
    /// derived from this text, so it must be the same in every release.
    pub(crate) fn registered_as(&self, rack: Option<&str>) -> String {
        let listeners = self.broker_listeners().map(|Listener { name, address }| {
            format!("{name}://{}:{}", address.host, address.port)
        });
        listeners.chain(rack.map(str::to_owned)).collect::<Vec<_>>().join(",")
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use replication::types::NodeId;

    use super::*;

    fn settings(more: &[(&str, &str)]) -> BTreeMap<String, String> {
        [
            ("node.id", "2"),
            ("controller.quorum.voters", "1@10.0.0.11:9093,2@10.0.0.12:9093"),
            (
                "listeners",
                "CLIENT://10.0.0.12:9092,BROKER://10.0.0.12:9091,CONTROLLER://10.0.0.12:9093",
            ),
            ("log.dirs", "/data"),
        ]
        .iter()
        .chain(more)
        .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
        .collect()
    }

    fn problems(more: &[(&str, &str)]) -> String {
        Config::from_settings(settings(more)).unwrap_err().to_string()
    }

    #[test]
    fn minimal_config_uses_defaults() {
        let config = Config::from_settings(settings(&[])).unwrap();
        assert_eq!(config.node, NodeId(2));
        assert_eq!(config.times.session, Duration::from_secs(9));
        assert_eq!(config.broker_listeners().count(), 2);
        assert_eq!(config.durability, Durability::PageCache);
    }

    #[test]
    fn topic_defaults_and_group_configs_are_parsed() {
        let config = Config::from_settings(settings(&[
            ("min.insync.replicas", "2 "),
            ("log.segment.bytes", "1048576"),
            ("group.initial.rebalance.delay.ms", "0"),
        ]))
        .unwrap();
        assert_eq!(config.topic_defaults["min.insync.replicas"], "2");
        assert_eq!(config.topic_defaults["log.segment.bytes"], "1048576");
        assert_eq!(config.groups.initial_rebalance_delay, Duration::ZERO);
    }

    #[test]
    fn kafka_synonyms_and_ignored_configs_are_accepted() {
        let mut kafka_configs = settings(&[
            ("log.retention.hours", "168"),
            ("num.network.threads", "3"),
            ("socket.send.buffer.bytes", "102400"),
        ]);
        let dir = kafka_configs.remove("log.dirs").unwrap();
        kafka_configs.insert("log.dir".to_owned(), dir);
        let config = Config::from_settings(kafka_configs).unwrap();
        assert_eq!(config.topic_defaults["log.retention.ms"], "604800000");
        assert_eq!(config.without_effect, ["num.network.threads", "socket.send.buffer.bytes"]);
        assert_eq!(config.defaults["num.partitions"], "1");
    }

    #[test]
    fn all_invalid_configs_are_reported_together() {
        let text = problems(&[
            ("log.durability", "maybe"),
            ("broker.heartbeat.interval.ms", "-3"),
            ("process.roles", "broker,king"),
        ]);
        for part in ["log.durability", "broker.heartbeat.interval.ms", "process.roles"] {
            assert!(text.contains(part), "{text}");
        }
        assert!(problems(&[("listners", "x")]).contains("listners"));
        assert!(problems(&[("log.retention.ms", "soon")]).contains("log.retention.ms"));
        assert!(problems(&[("process.roles", "broker")]).contains("controller.quorum.voters"));
        assert!(problems(&[("inter.broker.listener.name", "INSIDE")]).contains("INSIDE"));
    }
}
