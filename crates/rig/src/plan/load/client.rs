//! The client library that runs the workload: the value of `--client`.

use std::fmt;
use std::str::FromStr;

use cluster::kafka::DEFAULT_VERSION;
use cluster::no_such;
use serde::{Deserialize, Serialize};
use workloads::QueuePlan;

use crate::plan::ClusterPlan;
use crate::systems::SystemFlag;

/// The oldest kafka-clients release that has every API that the Java driver uses.
const MIN_JAVA_CLIENT: [u32; 3] = [2, 5, 0];

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ClientChoice {
    #[default]
    Librdkafka,
    /// The rig's own client, for a broker that librdkafka cannot use.
    Wire,
    Java(JavaVersion),
    /// A program and its arguments. Empty in a plan that is embedded in a history.
    Exec(Vec<String>),
}

/// A kafka-clients version that is safe to use in a path and in a POM.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct JavaVersion(pub String);

#[derive(Debug, thiserror::Error)]
pub enum InvalidClient {
    #[error("{0}")]
    Unknown(String),
    #[error("to run a program, write exec:COMMAND")]
    NoCommand,
    #[error("the command has an unclosed quote")]
    Quoting,
    #[error("expected a kafka-clients version from 2.5.0 on, such as java:{DEFAULT_VERSION}")]
    JavaVersion,
    #[error("librdkafka is built in; run another version with exec:COMMAND")]
    LibrdkafkaVersion,
}

impl TryFrom<String> for JavaVersion {
    type Error = InvalidClient;

    fn try_from(text: String) -> Result<Self, InvalidClient> {
        let release = text.split('-').next().unwrap_or_default();
        let numbers: Result<Vec<u32>, _> = release.split('.').map(str::parse).collect();
        let is_valid = text.chars().all(|c| c.is_ascii_alphanumeric() || ".-".contains(c))
            && numbers.is_ok_and(|it| it.len() == 3 && it[..] >= MIN_JAVA_CLIENT[..]);
        is_valid.then_some(Self(text)).ok_or(InvalidClient::JavaVersion)
    }
}

impl FromStr for ClientChoice {
    type Err = InvalidClient;

    fn from_str(text: &str) -> Result<Self, InvalidClient> {
        let (name, rest) =
            text.split_once(':').map_or((text, None), |(name, rest)| (name, Some(rest.trim())));
        match name.trim().to_ascii_lowercase().as_str() {
            "librdkafka" if rest.is_some() => Err(InvalidClient::LibrdkafkaVersion),
            "librdkafka" => Ok(Self::Librdkafka),
            "wire" if rest.is_none() => Ok(Self::Wire),
            "java" => rest.unwrap_or(DEFAULT_VERSION).to_owned().try_into().map(Self::Java),
            "exec" => match shlex::split(rest.unwrap_or_default()) {
                None => Err(InvalidClient::Quoting),
                Some(command) if command.is_empty() => Err(InvalidClient::NoCommand),
                Some(command) => Ok(Self::Exec(command)),
            },
            other if other.contains(['/', ' ']) => Err(InvalidClient::NoCommand),
            _ => Err(InvalidClient::Unknown(no_such(
                "client",
                name,
                ["librdkafka", "java", "wire", "exec"],
            ))),
        }
    }
}

impl fmt::Display for ClientChoice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Librdkafka => f.write_str("librdkafka"),
            Self::Wire => f.write_str("wire"),
            Self::Java(JavaVersion(version)) => write!(f, "java:{version}"),
            Self::Exec(command) => {
                let quoted = shlex::try_join(command.iter().map(String::as_str));
                write!(f, "exec:{}", quoted.unwrap_or_default())
            }
        }
    }
}

impl ClientChoice {
    pub(crate) const fn is_built_in(&self) -> bool {
        matches!(self, Self::Librdkafka)
    }

    /// Returns the Java client that suits `cluster`: that of its Kafka, or else the default one.
    pub(crate) fn java_for(cluster: &ClusterPlan) -> Self {
        // Maven has no client with the version of a snapshot or of a vendor.
        let is_available = cluster.system.accepts(SystemFlag::Version)
            && (cluster.has_own_build() || !cluster.version.contains('-'));
        let own = cluster.version.clone().try_into().ok().filter(|_| is_available);
        Self::Java(own.unwrap_or_else(|| JavaVersion(DEFAULT_VERSION.to_owned())))
    }

    /// Returns true if this is the Java client of the user's build, which has the same version.
    pub(crate) fn is_of_build(&self, cluster: &ClusterPlan) -> bool {
        // The plan in a history has no paths.
        let is_own = cluster.has_own_build() || cluster.version.contains('-');
        is_own && matches!(self, Self::Java(it) if it.0 == cluster.version)
    }

    /// Validates the config overrides as far as possible without starting a client driver.
    pub(crate) fn check_configs(&self, queue: &QueuePlan) -> Result<(), String> {
        let (mut producer, mut consumer) = (queue.producer.clone(), queue.consumer.clone());
        if !self.is_built_in() {
            for configs in [&mut producer.extra, &mut consumer.extra] {
                configs.retain(|name, _| {
                    name == "bootstrap.servers" || name == "metadata.broker.list"
                });
            }
        }
        workloads::check_settings(&producer, &consumer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn choice_round_trips_through_text_and_json() {
        for text in
            ["librdkafka", "wire", "java:3.9.1", "java:4.5.0-rc1", "exec:python3 'my driver.py'"]
        {
            let choice: ClientChoice = text.parse().unwrap();
            assert_eq!(choice.to_string(), text);
            assert_eq!(choice, serde_json::from_value(serde_json::json!(choice)).unwrap());
        }
    }

    #[test]
    fn invalid_choice_error_suggests_the_fix() {
        for (text, expected) in [
            ("jaba", "`java`"),
            ("java:17", "such as java:"),
            ("java:2.4.1", "from 2.5.0"),
            ("./driver", "exec:COMMAND"),
            ("exec: ", "exec:COMMAND"),
            ("exec:a 'b", "unclosed quote"),
        ] {
            let error = text.parse::<ClientChoice>().unwrap_err().to_string();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn stored_java_version_cannot_name_a_path() {
        assert!(serde_json::from_str::<ClientChoice>(r#"{"java":"4.4.0-/../x"}"#).is_err());
    }

    #[test]
    fn java_configs_are_accepted_only_with_a_client_driver() {
        let (mut queue, java) = (QueuePlan::default(), "java".parse::<ClientChoice>().unwrap());
        queue.producer.extra.insert("buffer.memory".into(), "1".into());
        assert!(ClientChoice::Librdkafka.check_configs(&queue).is_err());
        assert_eq!(java.check_configs(&queue), Ok(()));
        queue.consumer.extra.insert("bootstrap.servers".into(), "b:1".into());
        assert!(java.check_configs(&queue).is_err());
    }
}
