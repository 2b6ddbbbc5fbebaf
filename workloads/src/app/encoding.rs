//! Encodes inputs and decodes outputs in the Confluent wire format.
//!
//! An output is decoded if it starts with the ID of a schema in the registry, so a file needs to
//! name only the schemas of its inputs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::{Context as _, Result};
use bytes::Bytes;
use cluster::Cluster;
use kafka_protocol::records::Record;
use schemas::{RegistryClient, Schema, schema_id, serve_registry};
use tokio::net::TcpListener;
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use wire::records::Payload;

use super::row::{Row, lossless_text};
use super::spec::{AppSpec, Output, RecordPart};

/// The URL of the registry that the driver serves. With Docker, the driver uses the ports of the
/// host, where another registry may have 8081.
pub const BUILT_IN_REGISTRY: &str = "http://{{driver}}:28081";

type Registered = Option<(u32, Arc<Schema>)>;

pub(super) struct Encodings {
    registry: RegistryClient,
    /// The built-in registry.
    server: Mutex<JoinSet<std::io::Result<()>>>,
    /// The key's and the value's schema of each input.
    inputs: Vec<[Registered; 2]>,
    fetched: Mutex<BTreeMap<u32, Schema>>,
}

impl Encodings {
    pub(super) async fn new(
        spec: &AppSpec,
        cluster: &Cluster,
        http: reqwest::Client,
    ) -> Result<Self> {
        let (url, mut server) = (cluster.expand("{{schema-registry}}"), JoinSet::new());
        if spec.serves_registry {
            let listener = TcpListener::bind(url.trim_start_matches("http://")).await;
            let listener = listener.with_context(|| format!("cannot serve schemas at {url}"))?;
            server.spawn(serve_registry(listener));
        }
        let (registry, mut inputs) = (RegistryClient::new(http, &url)?, Vec::new());
        for input in &spec.inputs {
            let [key, value] = input.schemas.clone();
            let value = register(&registry, input.topic(), "value", value).await?;
            inputs.push([register(&registry, input.topic(), "key", key).await?, value]);
        }
        for output in &spec.outputs {
            register(&registry, output.topic.as_deref(), "value", output.schema.clone()).await?;
        }
        Ok(Self { registry, server: server.into(), inputs, fetched: Mutex::default() })
    }

    /// Stops the built-in registry, and so frees its address.
    pub(super) async fn close(&self) {
        self.server.lock().await.shutdown().await;
    }

    pub(super) fn input_ids(&self) -> Vec<u32> {
        self.inputs.iter().flatten().flatten().map(|(id, _)| *id).collect()
    }

    /// Replaces the JSON in a record of the input at `position`.
    pub(super) fn encode(&self, position: usize, payload: &mut Payload) -> Result<()> {
        let parts = [&mut payload.key, &mut payload.value];
        for (part, registered) in parts.into_iter().zip(&self.inputs[position]) {
            if let (Some(bytes), Some((id, schema))) = (part, registered) {
                *bytes = schema.encode(*id, str::from_utf8(bytes)?)?.into();
            }
        }
        Ok(())
    }

    /// Fails only if the registry does, in which case the caller can try again.
    pub(super) async fn decode(
        &self,
        output: &Output,
        records: &[Record],
    ) -> Result<Vec<Row>, String> {
        let mut ids = BTreeSet::new();
        for record in records {
            ids.extend(parts_of(output, record).into_iter().filter_map(|it| schema_id(it?)));
        }
        let mut fetched = self.fetched.lock().await;
        ids.retain(|id| !fetched.contains_key(id));
        for id in ids {
            let schema = self.registry.fetch(id).await.map_err(|error| format!("{error:#}"))?;
            fetched.extend(schema.map(|schema| (id, schema)));
        }
        Ok(records.iter().map(|record| row_of(output, record, &fetched)).collect())
    }
}

/// Registers a schema under the subject that Confluent's serializers use by default.
async fn register(
    registry: &RegistryClient,
    topic: Option<&str>,
    part: &str,
    schema: Option<Arc<Schema>>,
) -> Result<Registered> {
    let Some((topic, schema)) = topic.zip(schema) else { return Ok(None) };
    let subject = format!("{topic}-{part}");
    let id = registry.register(&subject, &schema).await;
    Ok(Some((id.with_context(|| format!("cannot register the schema of {subject}"))?, schema)))
}

/// Returns the bytes of a row's label and value.
fn parts_of<'a>(output: &Output, record: &'a Record) -> [Option<&'a Bytes>; 2] {
    let label = match &output.keys().unwrap_or(&output.ids).part {
        RecordPart::Key => record.key.as_ref(),
        RecordPart::Value => record.value.as_ref(),
        RecordPart::Header(name) => {
            let mut headers = record.headers.iter();
            headers.find(|(key, _)| key.as_str() == name).and_then(|(_, value)| value.as_ref())
        }
    };
    [label, record.value.as_ref().filter(|_| output.reference.is_some())]
}

fn row_of(output: &Output, record: &Record, schemas: &BTreeMap<u32, Schema>) -> Row {
    let mut problem = None;
    let mut decode = |bytes: &Bytes| {
        let id = schema_id(bytes)?;
        let declared = output.schema.as_deref().filter(|_| record.value.as_ref() == Some(bytes));
        let mut reason = "which the registry lacks; name its file in output.schema".to_owned();
        for schema in schemas.get(&id).into_iter().chain(declared) {
            match schema.decode(bytes) {
                Ok(text) => return Some(text),
                Err(error) => reason = format!("which does not fit it: {error:#}"),
            }
        }
        problem = Some(format!("a record with schema ID {id}, {reason}"));
        None
    };
    let [label, value] = parts_of(output, record);
    let value = value.map(|bytes| decode(bytes).unwrap_or_else(|| lossless_text(bytes)));
    let label = label.cloned().unwrap_or_default();
    let raw = String::from_utf8_lossy(&label).into_owned();
    let (label, raw_label) = match decode(&label) {
        Some(decoded) => (decoded, Some(raw)),
        None if output.keys().is_some() => (lossless_text(&label), None),
        None => (raw, None),
    };
    Row { position: record.offset, label, raw_label, value, problem }
}
