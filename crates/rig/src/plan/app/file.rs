//! Reads an application's file.

use std::collections::BTreeMap;
use std::path::Path;

use cluster::NodeName;
use cluster::{AuxiliaryPlan, NodeDefinition, Ready, SCHEMA_REGISTRY};
use toml::de::{DeTable, DeValue};
use workloads::{AppSpec, BUILT_IN_REGISTRY, Failover};

use super::endpoints::Topic;
use super::env_file;
use super::tables::File;
use super::validate::Invalid;
use crate::plan::syntax::secrets;
use crate::process::exit::Failure;
use crate::process::text_file::written_text;
use crate::process::toml_error;
use crate::systems::auxiliary;

const COMPOSE_FILE: &str = "this is a Compose file, but --app takes a TOML file with the \
    application's `command` or `image`, its [input] and [output], and a [services.NAME] table for \
    each other service; see docs/applications.md";

/// The validated contents of an application's file. They may hold credentials.
pub(crate) struct AppFile {
    /// A mirror's `bootstrap` still has its placeholders.
    pub(crate) spec: AppSpec,
    pub(crate) nodes: AuxiliaryPlan,
    /// The topics to create on the tested cluster.
    pub(crate) topics: BTreeMap<String, Topic>,
}

impl AppFile {
    /// Reads the file at `path`, which is how errors name it.
    pub(super) fn read(path: &Path) -> Result<Self, Failure> {
        let text = written_text(path)?;
        let absolute = std::path::absolute(path).map_err(anyhow::Error::from)?;
        let dir = absolute.parent().and_then(|dir| dir.canonicalize().ok()).unwrap_or_default();
        Self::parse(path, &text, &dir)
    }

    pub(super) fn parse(path: &Path, text: &str, dir: &Path) -> Result<Self, Failure> {
        let error_at = |line: Option<usize>, reason: String| {
            let line = line.map_or_default(|line| format!(":{line}"));
            Failure::bad_data(format!("{}{line}: {reason}", path.display()))
        };
        let file: File = toml::from_str(text).map_err(|error| {
            if text.lines().any(|line| line.trim_end() == "services:") {
                return error_at(None, COMPOSE_FILE.to_owned());
            }
            let (line, reason) = toml_error::describe(text, &error);
            error_at(line, misplaced_key(&error).unwrap_or(reason))
        })?;
        let mut parsed = Self::convert(file, dir)
            .map_err(|it| error_at(line_of(text, it.key, it.index), it.reason))?;
        auxiliary::check(&parsed.nodes, path, text)?;
        let nodes = &mut parsed.nodes;
        let all = nodes.services.values_mut().chain(&mut nodes.query).chain([&mut nodes.instance]);
        for definition in all {
            for value in definition.env.values_mut() {
                *value = resolve_secret(value).map_err(|reason| {
                    let line = text.lines().position(|line| line.contains(value.as_str()));
                    error_at(line.map(|index| index + 1), reason)
                })?;
            }
            read_env_files(definition, dir)?;
        }
        Ok(parsed)
    }

    fn convert(file: File, dir: &Path) -> Result<Self, Invalid> {
        file.validate()?;
        let registry = declared_registry(&file);
        let spec = AppSpec {
            guarantee: file.guarantee,
            is_ordered: file.ordered,
            inputs: file.inputs(dir)?,
            printed: file.source.as_ref().map(|source| source.id.0.clone()),
            outputs: file.outputs(dir)?,
            mirror: file.mirror().cloned(),
            other_topics: file.topics.0.iter().map(|topic| topic.0.name.clone()).collect(),
            require: file.require,
            has_foreign_ids: file.foreign_ids,
            serves_registry: registry.is_none(),
            group: file.group.clone(),
            failover: file.failover.as_ref().map(|it| Failover { group: it.group.clone() }),
            services: file.services.keys().flat_map(|name| NodeName::service(name)).collect(),
            patience: file.patience,
            output_delay: file.output_delay.min(file.patience),
        };
        let topics = file.topics_to_create();
        let nodes = AuxiliaryPlan {
            dir: dir.to_owned(),
            instances: file.instances,
            instance: NodeDefinition {
                command: file.command,
                image: file.image,
                env: file.env,
                env_files: file.env_file,
                templates: file.templates,
                prepare: file.prepare.0,
                ready: file.ready,
                setup: file.setup.0,
                ..NodeDefinition::default()
            },
            services: file.services,
            query: file.sink.map(|sink| NodeDefinition {
                command: Some(sink.command),
                image: sink.image,
                env: sink.env,
                env_files: sink.env_file,
                ..NodeDefinition::default()
            }),
            schema_registry: Some(registry.unwrap_or_else(|| BUILT_IN_REGISTRY.to_owned())),
        };
        Ok(Self { spec, nodes, topics })
    }
}

/// Returns the URL of the service that is the schema registry, if any is.
fn declared_registry(file: &File) -> Option<String> {
    const DEFAULT_PORT: u16 = 8081;
    file.schema_registry.clone().or_else(|| {
        let port = match file.services.get(SCHEMA_REGISTRY)?.ready {
            Some(Ready::Port(port)) => port.get(),
            _ => DEFAULT_PORT,
        };
        Some(format!("http://{{{{services.{SCHEMA_REGISTRY}}}}}:{port}"))
    })
}

/// Adds the variables of the env files. A later file overrides an earlier one, and `env` all.
fn read_env_files(definition: &mut NodeDefinition, dir: &Path) -> Result<(), Failure> {
    let mut variables = BTreeMap::new();
    for path in definition.env_files.0.iter().map(|name| dir.join(name)) {
        env_file::parse(&written_text(&path)?, &mut variables).map_err(|(line, reason)| {
            Failure::bad_data(format!("{}:{line}: {reason}", path.display()))
        })?;
    }
    variables.append(&mut definition.env);
    definition.env = variables;
    Ok(())
}

/// Returns the value of the variable that `value` refers to, or else `value` itself.
fn resolve_secret(value: &str) -> Result<String, String> {
    match (secrets::resolve(value), secrets::variable(value)) {
        (Some(secret), _) => Ok(secret.expose().to_owned()),
        (None, Some(variable)) => Err(format!("the variable {variable} is not set")),
        (None, None) if value.contains("${env:") => {
            Err("a reference must be a whole value of the form ${env:HIGHWATER_SECRET_NAME}".into())
        }
        (None, None) => Ok(value.to_owned()),
    }
}

/// Explains a top-level key that follows a table's header, and so belongs to that table.
fn misplaced_key(error: &toml::de::Error) -> Option<String> {
    let key = error.message().strip_prefix("unknown field `")?.split('`').next()?;
    let at_top = toml::from_str::<File>(&format!("{key:?} = 1979-05-27")).err()?;
    let is_table = ["input", "output", "sink", "source", "failover", "services"].contains(&key);
    (!is_table && !at_top.message().starts_with("unknown field"))
        .then(|| format!("`{key}` must come before the first table"))
}

/// Returns the line of a dotted key, or else of the table that lacks it. `index` selects the
/// table in an array.
fn line_of(text: &str, key: &str, index: usize) -> Option<usize> {
    let root = DeTable::parse(text).ok()?;
    let (mut table, mut start) = (Some(root.get_ref()), None);
    for name in key.split('.') {
        let mut entries = table.into_iter().flatten();
        let Some((key, value)) = entries.find(|(key, _)| key.get_ref() == name) else { break };
        start = Some(key.span().start);
        let mut value = value;
        if let DeValue::Array(items) = value.get_ref()
            && let Some(item) = items.get(index)
            && item.get_ref().is_table()
        {
            (value, start) = (item, Some(item.span().start));
        }
        table = match value.get_ref() {
            DeValue::Table(inner) => Some(inner),
            _ => None,
        };
    }
    Some(text.get(..start?)?.matches('\n').count() + 1)
}
