//! The tables and keys of an application's file, with their defaults.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use cluster::internal::{CommandLine, NodeDefinition};
use history::internal::application::Guarantee;
use serde::de::value::SeqAccessDeserializer;
use serde::de::{self, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::ids::IdKey;
use crate::plan::durations;

const DEFAULT_PARTITIONS: u32 = 4;

#[derive(Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct File {
    pub(super) command: Option<CommandLine>,
    pub(super) image: Option<String>,
    pub(super) env: BTreeMap<String, String>,
    pub(super) templates: Vec<PathBuf>,
    pub(super) instances: u32,
    pub(super) guarantee: Guarantee,
    pub(super) ordered: bool,
    pub(super) group: Option<String>,
    /// Further topics to create.
    pub(super) topics: Names,
    #[serde(deserialize_with = "duration")]
    pub(super) patience: Duration,
    #[serde(deserialize_with = "duration")]
    pub(super) output_delay: Duration,
    pub(super) input: Option<InputTable>,
    pub(super) source: Option<SourceTable>,
    pub(super) output: Option<OutputTable>,
    pub(super) sink: Option<SinkTable>,
    pub(super) failover: Option<FailoverTable>,
    pub(super) services: BTreeMap<String, NodeDefinition>,
}

impl Default for File {
    fn default() -> Self {
        Self {
            command: None,
            image: None,
            env: BTreeMap::new(),
            templates: Vec::new(),
            instances: 2,
            guarantee: Guarantee::AtLeastOnce,
            ordered: false,
            group: None,
            topics: Names::default(),
            // Outlasts the defaults of `session.timeout.ms` (45 s) and of `transaction.timeout.ms`
            // (60 s, which brokers check every 10 s).
            patience: Duration::from_secs(90),
            output_delay: Duration::from_secs(15),
            input: None,
            source: None,
            output: None,
            sink: None,
            failover: None,
            services: BTreeMap::new(),
        }
    }
}

#[derive(Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "a table with `topic`")]
pub(super) struct InputTable {
    pub(super) topic: String,
    pub(super) partitions: u32,
    /// Records per second.
    pub(super) rate: u32,
    pub(super) keys: u32,
    pub(super) id: String,
    pub(super) key: String,
    pub(super) value: String,
    pub(super) headers: BTreeMap<String, String>,
}

impl Default for InputTable {
    fn default() -> Self {
        Self {
            topic: String::new(),
            partitions: DEFAULT_PARTITIONS,
            rate: 50,
            keys: 16,
            id: "{{number}}".to_owned(),
            key: "{{key}}".to_owned(),
            value: r#"{"id":"{{id}}","key":"{{key}}"}"#.to_owned(),
            headers: BTreeMap::new(),
        }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with `id`")]
pub(super) struct SourceTable {
    pub(super) id: IdKey,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with `topic`")]
pub(super) struct OutputTable {
    #[serde(alias = "topics")]
    pub(super) topic: Names,
    pub(super) id: Option<IdKey>,
    pub(super) partitions: Option<u32>,
    /// The brokers of another cluster that has the topics.
    pub(super) bootstrap: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with `command`")]
pub(super) struct SinkTable {
    pub(super) command: CommandLine,
    pub(super) image: Option<String>,
    #[serde(default)]
    pub(super) env: BTreeMap<String, String>,
    pub(super) id: Option<IdKey>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table")]
pub(super) struct FailoverTable {
    pub(super) group: Option<String>,
}

impl File {
    /// Returns the number of partitions of the topics other than the input. It defaults to the
    /// input's, because an application may keep each record's partition.
    pub(super) fn other_partitions(&self) -> u32 {
        let given = self.output.as_ref().and_then(|output| output.partitions);
        given.or(self.input.as_ref().map(|input| input.partitions)).unwrap_or(DEFAULT_PARTITIONS)
    }
}

fn duration<'de, D: Deserializer<'de>>(input: D) -> Result<Duration, D::Error> {
    let value = toml::Value::deserialize(input)?;
    durations::duration(value.as_str().unwrap_or_default()).map_err(de::Error::custom)
}

/// One name, or a list of them.
#[derive(Default)]
pub(super) struct Names(pub(super) Vec<String>);

impl<'de> Deserialize<'de> for Names {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        input.deserialize_any(Self::default())
    }
}

impl<'de> Visitor<'de> for Names {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a name or a list of names")
    }

    fn visit_str<E: de::Error>(self, name: &str) -> Result<Self, E> {
        Ok(Self(vec![name.to_owned()]))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, names: A) -> Result<Self, A::Error> {
        Vec::deserialize(SeqAccessDeserializer::new(names)).map(Self)
    }
}
