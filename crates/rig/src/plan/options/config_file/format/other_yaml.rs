//! Names a YAML or JSON file that has no supported format.

use std::collections::BTreeSet;

use super::listed;
use super::yaml::Node;

/// The top-level keys that identify a kind of file. The first match applies.
const KINDS: [(&str, &str); 6] = [
    ("spring", "a Spring Boot configuration"),
    ("jobs stages", "a CI pipeline"),
    ("hosts tasks", "an Ansible playbook"),
    ("services", "a compose file, but has no service indented below `services`"),
    ("environment", "part of a compose file, without `services`"),
    (
        "replicaCount nameOverride fullnameOverride extraConfig overrideConfiguration \
         configurationOverrides extraEnvVars controller broker",
        "the values of a Helm chart",
    ),
];

/// Describes a file by its documents, or by the items of its lists.
pub(super) fn describe(text: &str, resources: &[&Node]) -> String {
    let syntax = if text.trim_start().starts_with(['{', '[']) { "JSON" } else { "YAML" };
    let manifests = resources.iter().filter(|it| it.get("apiVersion").is_some());
    let kinds: BTreeSet<&str> = manifests.filter_map(|it| it.text_at("kind")).collect();
    if kinds.contains("Kafka") || kinds.contains("KafkaTopic") {
        return "a Kubernetes manifest whose apiVersion is not kafka.strimzi.io".to_owned();
    }
    if !kinds.is_empty() {
        return format!("a Kubernetes manifest ({})", listed(kinds));
    }
    let keys: BTreeSet<&str> =
        resources.iter().flat_map(|it| it.entries()).map(|it| &*it.key).collect();
    match KINDS.iter().find(|(marks, _)| marks.split(' ').any(|mark| keys.contains(mark))) {
        Some((_, kind)) => format!("{syntax} that looks like {kind}"),
        None if keys.is_empty() => format!("{syntax} with a list of values, or with nothing"),
        None => format!("{syntax} with the keys {}", listed(keys)),
    }
}
