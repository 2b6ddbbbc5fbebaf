//! Converts the validated tables of inputs and outputs, and loads their schemas.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use anyhow::anyhow;
use workloads::{Destination, Input, MAX_ID_BYTES, Output, RecordPart, Schema};

use super::ids::IdKey;
use super::tables::{File, InputTable, TopicEntry};
use super::validate::{Invalid, each, require};
use crate::process::text_file::written_text;

const REQUESTS_PER_INSTANCE: u32 = 4;
/// Postpones the compaction of inputs and outputs by a week, so that a run can read them back.
const NO_COMPACTION: (&str, &str) = ("min.compaction.lag.ms", "604800000");

/// A topic to create on the tested cluster.
#[derive(Clone)]
pub(crate) struct Topic {
    pub(crate) partitions: i32,
    pub(crate) config: BTreeMap<String, String>,
}

impl File {
    pub(super) fn inputs(&self, dir: &Path) -> Result<Vec<Input>, Invalid> {
        Ok(each(&self.input.0, |table| self.inputs_of(table, dir))?.concat())
    }

    fn inputs_of(&self, table: &InputTable, dir: &Path) -> Result<Vec<Input>, Invalid> {
        let schemas = [
            load(table.key_schema.as_deref(), dir, "input.key-schema")?,
            load(table.schema.as_deref(), dir, "input.schema")?,
        ];
        let requests = table.url.as_ref().map(|_| REQUESTS_PER_INSTANCE * self.instances);
        let topics = table.topic.0.iter().cloned().map(Destination::Topic);
        let inputs = topics.chain(table.url.clone().map(Destination::Url)).map(|destination| {
            checked(Input {
                destination,
                partitions: requests.unwrap_or(table.partitions()).cast_signed(),
                rate_per_s: table.rate,
                keys: table.keys,
                id: table.id.clone(),
                key: table.key.clone(),
                value: table.value.clone(),
                headers: table.headers.clone(),
                schemas: schemas.clone(),
            })
        });
        inputs.collect()
    }

    pub(super) fn outputs(&self, dir: &Path) -> Result<Vec<Output>, Invalid> {
        let topics = each(&self.output.0, |table| {
            let schema = load(table.schema.as_deref(), dir, "output.schema")?;
            let outputs = table.topic.0.iter().map(|topic| Output {
                topic: Some(topic.clone()),
                partitions: table.partitions.unwrap_or(self.output_partitions()).cast_signed(),
                ids: table.id.clone().unwrap_or_else(|| IdKey::json("id")).0,
                schema: schema.clone(),
                reference: table.reference.0.clone(),
            });
            Ok(outputs.collect::<Vec<_>>())
        })?;
        let store = self.sink.as_ref().map(|sink| Output {
            topic: None,
            partitions: 0,
            ids: sink.id.clone().unwrap_or_else(|| IdKey::whole(RecordPart::Value)).0,
            schema: None,
            reference: sink.reference.0.clone(),
        });
        Ok(topics.into_iter().flatten().chain(store).collect())
    }

    pub(super) fn topics_to_create(&self) -> BTreeMap<String, Topic> {
        let inputs = self.input.0.iter().map(|it| (&it.topic, Some(it.partitions()), &it.config));
        let outputs = self.output.0.iter().filter(|output| output.bootstrap.is_none());
        let outputs = outputs.map(|it| (&it.topic, it.partitions, &it.config));
        let mut topics = BTreeMap::new();
        for (names, partitions, config) in inputs.chain(outputs) {
            let partitions = partitions.unwrap_or(self.output_partitions()).cast_signed();
            let mut topic = Topic { partitions, config: config.0.clone() };
            if config.0.get("cleanup.policy").is_some_and(|policy| policy.contains("compact")) {
                topic.config.insert(NO_COMPACTION.0.to_owned(), NO_COMPACTION.1.to_owned());
            }
            topics.extend(names.0.iter().map(|name| (name.clone(), topic.clone())));
        }
        for TopicEntry(table) in &self.topics.0 {
            let partitions = table.partitions.unwrap_or(self.other_partitions()).cast_signed();
            topics.insert(table.name.clone(), Topic { partitions, config: table.config.0.clone() });
        }
        topics
    }
}

/// Rejects an input whose templates do not give usable records.
fn checked(input: Input) -> Result<Input, Invalid> {
    let is_short = input.max_id_bytes() <= MAX_ID_BYTES;
    require(is_short, "input.id", &format!("must be at most {MAX_ID_BYTES} bytes long"))?;
    let parts = ["input.key", "input.value"].into_iter().zip(input.sample());
    for ((key, text), schema) in parts.zip(&input.schemas) {
        if let Some(Err(error)) = schema.as_ref().map(|schema| schema.encode(1, &text)) {
            return Err(Invalid::new(key, format!("`{key}` does not match its schema: {error:#}")));
        }
    }
    Ok(input)
}

fn load(name: Option<&str>, dir: &Path, key: &'static str) -> Result<Option<Arc<Schema>>, Invalid> {
    let read = |file: &Path| written_text(&dir.join(file)).map_err(|it| anyhow!(it.message));
    let schema = name.map(|name| Schema::load(name, &read).map(Arc::new)).transpose();
    schema.map_err(|error| Invalid::new(key, format!("{error:#}")))
}
