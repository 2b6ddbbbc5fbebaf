//! Reads an application's file.

use std::collections::BTreeMap;
use std::path::Path;

use cluster::NodeName;
use cluster::internal::{AuxiliaryPlan, NodeDefinition};
use toml::de::{DeTable, DeValue};
use workloads::internal::{AppSpec, Failover, Input, MAX_ID_BYTES, Output, RecordPart};

use super::ids::IdKey;
use super::tables::{File, InputTable, OutputTable};
use super::validate::{Invalid, require};
use crate::plan::secrets;
use crate::process::exit::Failure;
use crate::process::text_file::written_text;
use crate::process::toml_error;
use crate::systems::auxiliary;

/// The validated contents of an application's file. They may hold credentials.
pub(crate) struct AppFile {
    /// A mirror's `bootstrap` still has its placeholders.
    pub(crate) spec: AppSpec,
    pub(crate) nodes: AuxiliaryPlan,
    /// The topics to create on the tested cluster, with their numbers of partitions.
    pub(crate) topics: BTreeMap<String, i32>,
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
            let line = line.map(|line| format!(":{line}")).unwrap_or_default();
            Failure::bad_data(format!("{}{line}: {reason}", path.display()))
        };
        let file: File = toml::from_str(text).map_err(|error| {
            let (line, reason) = toml_error::describe(text, &error);
            error_at(line, misplaced_key(&error).unwrap_or(reason))
        })?;
        let mut parsed = Self::convert(file, dir)
            .map_err(|Invalid { key, reason }| error_at(line_of(text, key), reason))?;
        auxiliary::check(&parsed.nodes, path, text)?;
        let nodes = &mut parsed.nodes;
        let all = nodes.services.values_mut().chain(&mut nodes.query).chain([&mut nodes.instance]);
        for value in all.flat_map(|definition| definition.env.values_mut()) {
            *value = resolve_secret(value).map_err(|reason| {
                let line = text.lines().position(|line| line.contains(value.as_str()));
                error_at(line.map(|index| index + 1), reason)
            })?;
        }
        Ok(parsed)
    }

    fn convert(file: File, dir: &Path) -> Result<Self, Invalid> {
        file.validate()?;
        let partitions = file.other_partitions().cast_signed();
        let input = file.input.map(input);
        let is_short = input.as_ref().is_none_or(|it| it.max_id_bytes() <= MAX_ID_BYTES);
        require(is_short, "input.id", &format!("must be at most {MAX_ID_BYTES} bytes long"))?;
        let mut topics: BTreeMap<_, _> =
            file.topics.0.into_iter().map(|it| (it, partitions)).collect();
        topics.extend(input.iter().map(|input| (input.topic.clone(), input.partitions)));
        let (output, ids) = if let Some(OutputTable { topic, id, bootstrap, .. }) = file.output {
            let output = if let Some(bootstrap) = bootstrap {
                Output::Mirrored { topics: topic.0, bootstrap }
            } else {
                topics.extend(topic.0.iter().map(|name| (name.clone(), partitions)));
                Output::Topics(topic.0, partitions)
            };
            (output, id.unwrap_or_else(|| IdKey::json("id")))
        } else {
            let id = file.sink.as_ref().and_then(|sink| sink.id.clone());
            (Output::Store, id.unwrap_or_else(|| IdKey::whole(RecordPart::Value)))
        };
        let spec = AppSpec {
            guarantee: file.guarantee,
            is_ordered: file.ordered,
            input,
            printed: file.source.map(|source| source.id.0),
            output,
            output_ids: ids.0,
            group: file.group,
            failover: file.failover.map(|failover| Failover { group: failover.group }),
            services: file.services.keys().flat_map(|name| NodeName::service(name)).collect(),
            patience: file.patience,
            output_delay: file.output_delay.min(file.patience),
        };
        let (command, image, env, templates) = (file.command, file.image, file.env, file.templates);
        let nodes = AuxiliaryPlan {
            dir: dir.to_owned(),
            instances: file.instances,
            instance: NodeDefinition {
                command,
                image,
                env,
                templates,
                ..NodeDefinition::default()
            },
            services: file.services,
            query: file.sink.map(|sink| NodeDefinition {
                command: Some(sink.command),
                image: sink.image,
                env: sink.env,
                ..NodeDefinition::default()
            }),
        };
        Ok(Self { spec, nodes, topics })
    }
}

fn input(table: InputTable) -> Input {
    let InputTable { topic, partitions, rate, keys, id, key, value, headers } = table;
    let partitions = partitions.cast_signed();
    Input { topic, partitions, rate_per_s: rate, keys, id, key, value, headers }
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

/// Returns the line of a dotted key, or else of the table that lacks it.
fn line_of(text: &str, key: &str) -> Option<usize> {
    let root = DeTable::parse(text).ok()?;
    let (mut table, mut start) = (Some(root.get_ref()), None);
    for name in key.split('.') {
        let mut entries = table.into_iter().flatten();
        let Some((key, value)) = entries.find(|(key, _)| key.get_ref() == name) else { break };
        start = Some(key.span().start);
        table = match value.get_ref() {
            DeValue::Table(inner) => Some(inner),
            _ => None,
        };
    }
    Some(text.get(..start?)?.matches('\n').count() + 1)
}
