//! Reads Strimzi's `Kafka` and `KafkaTopic` resources.
//!
//! `--system-config` takes the cluster and `--topic-config` a topic, so one file can serve both, and
//! a topic's config never replaces the cluster's.

use std::collections::BTreeSet;
use std::rc::Rc;

use super::listed;
use super::yaml::{Entry, Kind, Node};
use crate::plan::options::config_file::contents::{Contents, Property, Section, Skipped, Value};
use crate::plan::options::config_file::rules::is_config_name;
use crate::plan::options::config_file::source::Source;
use crate::plan::syntax::scope::Scope;

/// A kind of resource that has configs.
struct Schema {
    kind: &'static str,
    scope: Scope,
    /// The mapping that has the key `config`.
    spec: &'static str,
    /// The keys beside `config` that have a flag instead, with the reason to report.
    flags: &'static [(&'static str, &'static str)],
    /// The reason to report for its configs if the flag is for the other kind.
    other_scope: &'static str,
}

const SCHEMAS: [Schema; 2] = [
    Schema {
        kind: "Kafka",
        scope: Scope::System,
        spec: "spec/kafka",
        flags: &[("version", "try --system kafka:VERSION"), ("replicas", "try --brokers")],
        other_scope: "of the Kafka resource; pass the file to --system-config too",
    },
    Schema {
        kind: "KafkaTopic",
        scope: Scope::Topic,
        spec: "spec",
        flags: &[("partitions", "try --partitions")],
        other_scope: "of a KafkaTopic; pass the file to --topic-config too",
    },
];

/// Returns the documents, with each array and each list of kubectl replaced by its items.
pub(super) fn resources(documents: &[Rc<Node>]) -> Vec<&Node> {
    let documents = documents.iter().flat_map(|it| it.items());
    let resources = documents.flat_map(|it| match (it.text_at("kind"), it.get("items")) {
        (Some(kind), Some(items)) if kind.ends_with("List") => items.items(),
        _ => vec![it],
    });
    resources.collect()
}

pub(super) fn has_configs(resource: &Node) -> bool {
    schema_of(resource).is_some()
}

fn schema_of(resource: &Node) -> Option<&'static Schema> {
    let is_strimzi =
        resource.text_at("apiVersion").is_none_or(|it| it.starts_with("kafka.strimzi.io/"));
    SCHEMAS.iter().find(|it| is_strimzi && resource.text_at("kind") == Some(it.kind))
}

pub(super) fn read(
    source: Source<'_>,
    resources: &[&Node],
    scope: Scope,
) -> Result<Contents, String> {
    let Some(schema) = SCHEMAS.iter().find(|it| it.scope == scope) else {
        return Err(format!(
            "{} has Strimzi resources, which only --system-config and --topic-config read",
            source.path
        ));
    };
    let resource = select(source, resources, schema)?;
    let (name, spec) = (listed([name_of(resource)]), schema.spec.replace('/', "."));
    let configs = configs_of(resource, schema);
    if configs.is_empty() {
        let reason = format!("the {} {name} has no `name: value` under {spec}.config", schema.kind);
        return Err(source.error(resource.line, reason));
    }
    let properties = configs.iter().map(|Entry { line, key, value }| Property {
        at: source.at(*line),
        name: key.to_string(),
        value: value_of(value),
        origin: None,
    });
    let mut skipped = beside_config(source, resource, schema);
    let (mut unread, mut seen) = (BTreeSet::new(), BTreeSet::new());
    for other in resources.iter().filter(|it| !std::ptr::eq(**it, resource)) {
        match schema_of(other).filter(|it| it.scope != scope) {
            Some(its) => {
                let configs = configs_of(other, its).iter().filter(|it| seen.insert(&it.key));
                skipped.extend(configs.map(|it| skip(source, it, its.other_scope)));
            }
            None => {
                unread.insert(format!(
                    "{}/{}",
                    other.text_at("kind").unwrap_or("?"),
                    name_of(other)
                ));
            }
        }
    }
    let mut notes = vec![format!("read as Strimzi resources: the {} {name}", schema.kind)];
    if !unread.is_empty() {
        notes.push(format!("not read: {}", listed(unread.iter().map(String::as_str))));
    }
    let sections = vec![Section::new(name, properties.collect())];
    let replicas = resource.get("spec/replicas").filter(|_| scope == Scope::Topic).map(|node| {
        let count = node.text().and_then(|it| it.parse().ok()).filter(|count| *count > 0);
        count.ok_or_else(|| source.error(node.line, "`replicas` must be a positive number"))
    });
    let replicas = replicas.transpose()?;
    Ok(Contents { sections, skipped, notes, replicas, has_brokers: true, ..Contents::default() })
}

/// Returns the only resource of a kind, or the one that the user selected.
fn select<'a>(
    source: Source<'_>,
    resources: &[&'a Node],
    schema: &Schema,
) -> Result<&'a Node, String> {
    let (path, kind) = (source.path, schema.kind);
    let mut all = resources.to_vec();
    all.retain(|it| schema_of(it).is_some_and(|its| its.kind == kind));
    let mut matching = all.clone();
    matching
        .retain(|it| source.selected.is_none_or(|name| name == name_of(it) || name == id_of(it)));
    let ids: Vec<String> = all.iter().map(|it| id_of(it)).collect();
    let names = listed(ids.iter().map(String::as_str));
    match (&matching[..], source.selected) {
        ([only], _) => Ok(only),
        ([], _) if all.is_empty() => {
            let other = if schema.scope == Scope::System { Scope::Topic } else { Scope::System };
            let kinds: BTreeSet<&str> =
                resources.iter().filter_map(|it| it.text_at("kind")).collect();
            Err(format!(
                "{path} has no {kind} resource, only {}; try --{}",
                listed(kinds),
                other.flag()
            ))
        }
        ([], name) => {
            Err(format!("{path} has no {kind} `{}`, only {names}", name.unwrap_or_default()))
        }
        ([first, second, ..], _) if id_of(first) == id_of(second) => Err(source
            .error(second.line, format!("line {} already has a {kind} of this name", first.line))),
        ([first, ..], _) => Err(format!(
            "{path} has several {kind} resources: {names}; select one, as in @{path}#{}",
            listed([id_of(first).as_str()])
        )),
    }
}

fn name_of(resource: &Node) -> &str {
    resource.text_at("metadata/name").unwrap_or("unnamed")
}

/// Returns `NAMESPACE/NAME`, or the name of a resource without a namespace.
fn id_of(resource: &Node) -> String {
    let namespace = resource.text_at("metadata/namespace").map(|it| format!("{it}/"));
    namespace.unwrap_or_default() + name_of(resource)
}

fn configs_of<'a>(resource: &'a Node, schema: &Schema) -> &'a [Entry] {
    resource.get(schema.spec).and_then(|it| it.get("config")).map_or(&[], Node::entries)
}

fn value_of(node: &Node) -> Value {
    let texts: Option<Vec<&str>> = node.items().into_iter().map(Node::text).collect();
    match (&node.kind, texts) {
        (Kind::Null, _) => Value::EMPTY,
        (_, Some(texts)) => Value::Text(texts.join(",")),
        (_, None) => Value::Unknown("its value is nested"),
    }
}

fn skip(source: Source<'_>, Entry { line, key, .. }: &Entry, reason: &'static str) -> Skipped {
    Skipped { at: source.at(*line), name: is_config_name(key).then(|| key.to_string()), reason }
}

/// Returns the fields that a user may expect to be applied, and the configs with too little indentation.
fn beside_config(source: Source<'_>, resource: &Node, schema: &Schema) -> Vec<Skipped> {
    let entries = resource.get(schema.spec).map_or(&[][..], Node::entries);
    let skipped = entries.iter().filter_map(|entry| {
        let Some((key, reason)) = schema.flags.iter().find(|it| *it.0 == *entry.key) else {
            let reason = "it is beside `config`, not indented below it";
            return entry.key.contains('.').then(|| skip(source, entry, reason));
        };
        let name = Some(format!("{}.{key}", schema.spec.replace('/', ".")));
        Some(Skipped { at: source.at(entry.line), name, reason })
    });
    skipped.collect()
}
