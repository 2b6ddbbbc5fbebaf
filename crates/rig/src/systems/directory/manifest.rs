//! Reads and validates a `system.toml` and its templates.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use cluster::highwater::Highwater;
use cluster::kafka::Kafka;
use cluster::no_such;
use cluster::node::{BROKER_PORT, CLIENT_PORT, CONTROLLER_PORT, OBSERVER_PORT};
use cluster::{AuxiliaryPlan, NodeDefinition};
use history::Capability;
use serde::{Deserialize, Deserializer, de};

use crate::process::toml_error;
use crate::systems::auxiliary::{self, Owner};
use crate::systems::source::{Source, SourceError};
use crate::systems::template::{CONFIG_PREFIX, Template};

pub(super) const FILE: &str = "system.toml";
/// A node's address is derived from its ID, and a subnet has room for 244.
const MAX_FIRST_ID: u32 = 160;
/// Several episodes of a default run each last this long.
const MAX_FAILOVER_TIME: Duration = Duration::from_secs(600);

/// The placeholders other than those for single configs.
pub(super) const PLACEHOLDERS: [&str; 15] = [
    "id",
    "address",
    "addresses",
    "first-address",
    "brokers",
    "roles",
    "listeners",
    "voters",
    "cluster-id",
    "data-dir",
    "config-dir",
    "log-dir",
    "system-dir",
    "program",
    "properties",
];

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct Manifest {
    version: Option<String>,
    /// The program on the host, for the namespaces backend.
    pub(super) program: Option<String>,
    pub(super) image: Option<Image>,
    pub(super) args: Vec<Template>,
    pub(super) env: BTreeMap<String, Template>,
    /// Commands that run once before a node's first start.
    pub(super) prepare: Vec<Vec<Template>>,
    templates: Vec<PathBuf>,
    /// The contents of `templates`.
    #[serde(skip)]
    pub(super) files: BTreeMap<PathBuf, Template>,
    #[serde(deserialize_with = "configs")]
    pub(super) config: BTreeMap<String, Template>,
    ports: Option<BTreeSet<Port>>,
    pub(super) ready: Ready,
    #[serde(deserialize_with = "capabilities")]
    pub(super) capabilities: Vec<Capability>,
    pub(super) first_id: Option<u32>,
    pub(super) max_brokers: Option<NonZeroU32>,
    /// True if only one node serves clients at a time.
    pub(super) standby: bool,
    #[serde(deserialize_with = "failover_time")]
    pub(super) failover_time: Option<Duration>,
    services: BTreeMap<String, NodeDefinition>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with `name` and `program`")]
pub(super) struct Image {
    pub(super) name: String,
    pub(super) program: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Ready {
    pub(super) log: Option<Template>,
    pub(super) command: Option<Vec<Template>>,
}

/// One of the rig's ports, on which a node may serve the Kafka protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "u16")]
pub(super) struct Port(u16);

impl TryFrom<u16> for Port {
    type Error = &'static str;

    fn try_from(port: u16) -> Result<Self, Self::Error> {
        [CLIENT_PORT, BROKER_PORT, CONTROLLER_PORT, OBSERVER_PORT].contains(&port).then_some(Self(port)).ok_or(
            "expected port 9092 (clients), 9091 (brokers), 9093 (controllers) or 9094 (observer)",
        )
    }
}

impl Manifest {
    pub(super) fn read(dir: &Path) -> Result<Self, SourceError> {
        let source = Source::read(dir.join(FILE))?;
        let mut manifest: Self = toml::from_str(&source.text).map_err(|error| {
            let (line, reason) = toml_error::describe(&source.text, &error);
            SourceError::Invalid { path: source.path.clone(), line, reason }
        })?;
        manifest.validate(&source)?;
        let configs: Vec<_> =
            manifest.config.keys().map(|name| [CONFIG_PREFIX, name].concat()).collect();
        let services = manifest.services(dir);
        auxiliary::check_in(&services, Owner::System, &source)?;
        let services = auxiliary::service_placeholders(&services);
        let mut known: Vec<&str> =
            services.iter().map(String::as_str).chain(PLACEHOLDERS).collect();
        manifest.config.values().try_for_each(|value| source.check(value, &known))?;
        known.extend(configs.iter().map(String::as_str));
        manifest.all_templates().try_for_each(|template| source.check(template, &known))?;
        for name in &manifest.templates {
            let file = Source::read(dir.join(name))?;
            let template = Template(file.text.clone());
            file.check(&template, &known)?;
            manifest.files.insert(name.clone(), template);
        }
        if let Some(name) = manifest.config.keys().find(|name| !manifest.uses_config(name)) {
            return Err(source.error_at(name, unused_config(name)));
        }
        Ok(manifest)
    }

    fn validate(&self, source: &Source) -> Result<(), SourceError> {
        let invalid = |key, reason: &str| Err(source.error_at(key, format!("`{key}` {reason}")));
        let mut parts = self.templates.iter().flat_map(|path| path.components());
        if self.program.is_none() && self.image.is_none() {
            invalid("program", "or `image` is required")
        } else if !self.listens_on(CLIENT_PORT) {
            invalid("ports", "must include 9092, the port for clients")
        } else if self.standby && self.max_brokers.is_some_and(|it| it.get() == 1) {
            invalid("standby", "needs a second node; raise `max-brokers`")
        } else if self.standby && self.capabilities.contains(&Capability::ReplicaProbes) {
            invalid("standby", "rules out the capability replica-probes")
        } else if self.first_id > Some(MAX_FIRST_ID) {
            invalid("first-id", &format!("must be at most {MAX_FIRST_ID}"))
        } else if self.prepare.iter().any(Vec::is_empty) {
            invalid("prepare", "has an empty command")
        } else if self.ready.command.as_ref().is_some_and(Vec::is_empty) {
            invalid("command", "is empty")
        } else if !parts.all(|part| matches!(part, Component::Normal(_) | Component::CurDir)) {
            invalid("templates", "must be relative paths without `..`")
        } else {
            Ok(())
        }
    }

    /// Returns the services, given the manifest's directory.
    pub(super) fn services(&self, dir: &Path) -> AuxiliaryPlan {
        let (dir, services) = (dir.to_owned(), self.services.clone());
        AuxiliaryPlan { dir, services, ..AuxiliaryPlan::default() }
    }

    pub(super) fn version(&self) -> &str {
        self.version.as_deref().unwrap_or("unversioned")
    }

    pub(super) fn listens_on(&self, port: u16) -> bool {
        self.ports.as_ref().map_or(port == CLIENT_PORT, |ports| ports.contains(&Port(port)))
    }

    /// Returns true if a node would receive the value of broker config `name`.
    pub(super) fn uses_config(&self, name: &str) -> bool {
        let mut used = self.all_templates().flat_map(Template::names);
        used.any(|used| used == "properties" || used.strip_prefix(CONFIG_PREFIX) == Some(name))
    }

    /// Returns every template that may refer to broker configs.
    fn all_templates(&self) -> impl Iterator<Item = &Template> {
        let commands = self.prepare.iter().chain(&self.ready.command).chain([&self.args]);
        commands
            .flatten()
            .chain(self.env.values())
            .chain(&self.ready.log)
            .chain(self.files.values())
    }
}

pub(super) fn unused_config(name: &str) -> String {
    format!(
        "`{name}` would have no effect: {FILE} uses neither {{{{properties}}}} nor {{{{config.{name}}}}}"
    )
}

/// Accepts unquoted numbers, booleans and dotted keys, as in a properties file.
fn configs<'de, D: Deserializer<'de>>(input: D) -> Result<BTreeMap<String, Template>, D::Error> {
    let mut pending: Vec<_> = toml::Table::deserialize(input)?.into_iter().collect();
    let mut configs = BTreeMap::new();
    while let Some((name, value)) = pending.pop() {
        let text = match value {
            toml::Value::Table(table) => {
                pending
                    .extend(table.into_iter().map(|(key, value)| (format!("{name}.{key}"), value)));
                continue;
            }
            toml::Value::Array(_) => {
                return Err(de::Error::custom(format!(
                    "`{name}` must be a string, number or boolean"
                )));
            }
            toml::Value::String(text) => text,
            other => other.to_string(),
        };
        if configs.insert(name.clone(), Template(text)).is_some() {
            return Err(de::Error::custom(format!("`{name}` is set twice")));
        }
    }
    Ok(configs)
}

fn failover_time<'de, D: Deserializer<'de>>(input: D) -> Result<Option<Duration>, D::Error> {
    let time = humantime::parse_duration(&String::deserialize(input)?).ok();
    let time = time.filter(|time| *time <= MAX_FAILOVER_TIME);
    time.map(Some).ok_or_else(|| de::Error::custom("expected a time up to 10min, such as \"15s\""))
}

/// Rejects unknown names, which `Capability` itself accepts for histories of later releases.
fn capabilities<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<Capability>, D::Error> {
    let parse = |name: String| match serde_json::from_value(name.as_str().into()) {
        Ok(Capability::Failpoints) => {
            Err(de::Error::custom("only --system kafka has the capability `failpoints`"))
        }
        Ok(Capability::Unknown) | Err(_) => {
            let known = Highwater::CAPABILITIES.iter().chain(Kafka::CAPABILITIES);
            let known = known.filter(|capability| **capability != Capability::Failpoints);
            let known: BTreeSet<String> = known.map(ToString::to_string).collect();
            Err(de::Error::custom(no_such("capability", &name, known.iter().map(String::as_str))))
        }
        Ok(capability) => Ok(capability),
    };
    Vec::<String>::deserialize(input)?.into_iter().map(parse).collect()
}
