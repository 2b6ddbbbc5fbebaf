//! The tables and keys of an application's file, with their defaults.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use cluster::{CommandLine, NodeDefinition, OneOrMany, Ready};
use history::application::Guarantee;
use serde::{Deserialize, Deserializer, de};
use workloads::{Reference, Require, WHOLE_VALUE};

use super::ids::{IdKey, dotted};
use crate::plan::syntax::durations;

const DEFAULT_PARTITIONS: u32 = 4;

type Names = OneOrMany<String>;

#[derive(Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
#[allow(clippy::struct_field_names, reason = "the fields are the keys of the file")]
pub(super) struct File {
    pub(super) command: Option<CommandLine>,
    pub(super) image: Option<String>,
    pub(super) env: BTreeMap<String, String>,
    pub(super) env_file: Names,
    pub(super) templates: Vec<PathBuf>,
    pub(super) prepare: OneOrMany<CommandLine>,
    pub(super) ready: Option<Ready>,
    pub(super) setup: OneOrMany<CommandLine>,
    pub(super) instances: u32,
    pub(super) guarantee: Guarantee,
    pub(super) ordered: bool,
    pub(super) require: Require,
    pub(super) foreign_ids: bool,
    pub(super) schema_registry: Option<String>,
    pub(super) group: Option<String>,
    /// Further topics to create.
    pub(super) topics: OneOrMany<TopicEntry>,
    #[serde(deserialize_with = "duration")]
    pub(super) patience: Duration,
    #[serde(deserialize_with = "duration")]
    pub(super) output_delay: Duration,
    pub(super) input: OneOrMany<InputTable>,
    pub(super) source: Option<SourceTable>,
    pub(super) output: OneOrMany<OutputTable>,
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
            env_file: Names::default(),
            templates: Vec::new(),
            prepare: OneOrMany::default(),
            ready: None,
            setup: OneOrMany::default(),
            instances: 2,
            guarantee: Guarantee::AtLeastOnce,
            ordered: false,
            require: Require::Any,
            foreign_ids: false,
            schema_registry: None,
            group: None,
            topics: OneOrMany::default(),
            // Outlasts the defaults of `session.timeout.ms` (45 s) and of `transaction.timeout.ms`
            // (60 s, which brokers check every 10 s).
            patience: Duration::from_secs(90),
            output_delay: Duration::from_secs(15),
            input: OneOrMany::default(),
            source: None,
            output: OneOrMany::default(),
            sink: None,
            failover: None,
            services: BTreeMap::new(),
        }
    }
}

#[derive(Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "a table with `topic`")]
pub(super) struct InputTable {
    #[serde(alias = "topics")]
    pub(super) topic: Names,
    pub(super) url: Option<String>,
    pub(super) partitions: Option<u32>,
    pub(super) config: Configs,
    pub(super) schema: Option<String>,
    #[serde(rename = "key-schema")]
    pub(super) key_schema: Option<String>,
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
            topic: Names::default(),
            url: None,
            partitions: None,
            config: Configs::default(),
            schema: None,
            key_schema: None,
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
    #[serde(default)]
    pub(super) config: Configs,
    pub(super) schema: Option<String>,
    #[serde(default)]
    pub(super) reference: ReferenceKey,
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
    #[serde(default, rename = "env-file")]
    pub(super) env_file: Names,
    pub(super) id: Option<IdKey>,
    #[serde(default)]
    pub(super) reference: ReferenceKey,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table")]
pub(super) struct FailoverTable {
    pub(super) group: Option<String>,
}

impl File {
    /// Returns the default number of partitions of an output. It is the highest of the inputs,
    /// because an application may keep each record's partition.
    pub(super) fn output_partitions(&self) -> u32 {
        self.input.0.iter().map(InputTable::partitions).max().unwrap_or(DEFAULT_PARTITIONS)
    }

    /// Returns the default number of partitions of a further topic.
    pub(super) fn other_partitions(&self) -> u32 {
        self.output.0.first().and_then(|it| it.partitions).unwrap_or(self.output_partitions())
    }

    /// Returns the brokers of a mirror's target cluster.
    pub(super) fn mirror(&self) -> Option<&String> {
        self.output.0.first()?.bootstrap.as_ref()
    }
}

impl InputTable {
    pub(super) fn partitions(&self) -> u32 {
        self.partitions.unwrap_or(DEFAULT_PARTITIONS)
    }
}

fn duration<'de, D: Deserializer<'de>>(input: D) -> Result<Duration, D::Error> {
    let value = toml::Value::deserialize(input)?;
    durations::duration(value.as_str().unwrap_or_default()).map_err(de::Error::custom)
}

/// Topic configs. A name with dots needs no quotes, and a value may be a number or a boolean.
#[derive(Clone, Default, Deserialize)]
#[serde(from = "toml::Table")]
pub(super) struct Configs(pub(super) BTreeMap<String, String>);

impl From<toml::Table> for Configs {
    fn from(table: toml::Table) -> Self {
        let text = |it: &toml::Value| it.as_str().map_or_else(|| it.to_string(), str::to_owned);
        let mut configs = BTreeMap::new();
        for (name, value) in table {
            match value {
                toml::Value::Table(inner) => {
                    let inner = Self::from(inner).0.into_iter();
                    configs.extend(inner.map(|(rest, value)| (format!("{name}.{rest}"), value)));
                }
                toml::Value::Array(items) => {
                    configs.insert(name, items.iter().map(text).collect::<Vec<_>>().join(","));
                }
                value => {
                    configs.insert(name, text(&value));
                }
            }
        }
        Self(configs)
    }
}

/// An entry of `topics`: a name, or a table.
#[derive(Deserialize)]
#[serde(try_from = "toml::Value")]
pub(super) struct TopicEntry(pub(super) TopicTable);

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a name, or a table with `name`")]
pub(super) struct TopicTable {
    #[serde(alias = "topic")]
    pub(super) name: String,
    pub(super) partitions: Option<u32>,
    #[serde(default)]
    pub(super) config: Configs,
}

impl TryFrom<toml::Value> for TopicEntry {
    type Error = String;

    fn try_from(value: toml::Value) -> Result<Self, String> {
        match value {
            toml::Value::String(name) => Ok(Self(TopicTable { name, ..TopicTable::default() })),
            table => table.try_into().map(Self).map_err(|error| error.message().to_owned()),
        }
    }
}

/// The key `reference`: a boolean, or a table.
#[derive(Default, Deserialize)]
#[serde(try_from = "toml::Value")]
pub(super) struct ReferenceKey(pub(super) Option<Reference>);

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "true, or a table with `fields` or `key`")]
struct ReferenceTable {
    key: Option<IdKey>,
    fields: Names,
}

impl TryFrom<toml::Value> for ReferenceKey {
    type Error = String;

    fn try_from(value: toml::Value) -> Result<Self, String> {
        let ReferenceTable { key, mut fields } = match value {
            toml::Value::Boolean(is_set) => return Ok(Self(is_set.then(Reference::default))),
            toml::Value::Array(_) => return Err("write the list as `reference.fields`".to_owned()),
            table => table.try_into().map_err(|error| error.message().to_owned())?,
        };
        if key.is_some() && fields.0.is_empty() {
            fields.0.push(WHOLE_VALUE.to_owned());
        }
        let fields = fields.0.iter().map(|field| dotted(field)).collect::<Result<_, _>>()?;
        Ok(Self(Some(Reference { key: key.map(|key| key.0), fields })))
    }
}
