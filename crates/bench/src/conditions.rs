//! Finds differences between the conditions under which two benchmarks ran.

use std::collections::BTreeSet;
use std::fmt;

use serde::Serialize;
use serde_json::{Map, Value};

use super::stored::StoredBench;

/// Plan fields to ignore, because they always differ or are evident from the results.
const NO_CONDITIONS: [&str; 4] = ["measures", "rounds", "seed", "systems"];
/// Relative tolerance for total memory, since the amount that the kernel reserves varies slightly.
const SAME_MEMORY: f64 = 0.01;

/// A condition that differs between two benchmarks, making them less comparable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Difference {
    /// Dotted path in `bench.json`.
    pub(crate) condition: String,
    /// The old value, or empty if absent.
    pub old: String,
    /// The new value, or empty if absent.
    pub new: String,
}

impl Difference {
    /// Returns the old and new values for display.
    pub(crate) fn sides(&self) -> [&str; 2] {
        [&self.old, &self.new].map(|side| if side.is_empty() { "none" } else { side })
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [old, new] = self.sides();
        write!(f, "{}: {old} -> {new}", self.condition)
    }
}

/// Returns the differences in versions, machine, plan, client config and shared systems.
pub fn differences(old: &StoredBench, new: &StoredBench) -> Vec<Difference> {
    let mut found = Vec::new();
    for (name, old, new) in [
        ("versions", &old.versions, &new.versions),
        ("machine", &old.machine, &new.machine),
        ("plan", &without(&NO_CONDITIONS, &old.plan), &without(&NO_CONDITIONS, &new.plan)),
        ("client_settings", &old.client_settings, &new.client_settings),
    ] {
        collect(name, old, new, &mut found);
    }
    for (label, facts) in &old.systems {
        if let Some(others) = new.systems.get(label) {
            // Skip node configs, whose addresses and directories differ in every run.
            let name = format!("systems.{label}.version");
            collect(&name, &facts["version"], &others["version"], &mut found);
        }
    }
    for (label, cluster) in clusters(old) {
        if let Some((_, other)) = clusters(new).find(|(other, _)| *other == label) {
            // Ignore the requested version. The actual version was compared above.
            let [cluster, other] = [cluster, other].map(|it| without(&["version"], it));
            collect(&format!("plan.systems.{label}"), &cluster, &other, &mut found);
        }
    }
    found
}

fn without(names: &[&str], value: &Value) -> Value {
    let mut map = value.as_object().cloned().unwrap_or_default();
    map.retain(|name, _| !names.contains(&name.as_str()));
    Value::Object(map)
}

fn clusters(bench: &StoredBench) -> impl Iterator<Item = (&str, &Value)> {
    let systems = bench.plan["systems"].as_array().into_iter().flatten();
    systems.filter_map(|system| Some((system["label"].as_str()?, &system["cluster"])))
}

/// Compares two JSON values recursively and reports each differing leaf.
fn collect(name: &str, old: &Value, new: &Value, found: &mut Vec<Difference>) {
    let none = Map::new();
    let (one, other) = (old.as_object(), new.as_object());
    if one.is_some() || other.is_some() {
        let (one, other) = (one.unwrap_or(&none), other.unwrap_or(&none));
        for key in one.keys().chain(other.keys()).collect::<BTreeSet<_>>() {
            let of = |map: &Map<String, Value>| map.get(key).cloned().unwrap_or_default();
            collect(&format!("{name}.{key}"), &of(one), &of(other), found);
        }
    } else if !is_same(name, old, new) {
        found.push(Difference { condition: name.to_owned(), old: text(old), new: text(new) });
    }
}

fn is_same(name: &str, old: &Value, new: &Value) -> bool {
    match (name, old.as_f64(), new.as_f64()) {
        ("machine.memory_mib", Some(old), Some(new)) => (old - new).abs() <= old * SAME_MEMORY,
        _ => old == new,
    }
}

fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(values) => values.iter().map(text).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn bench(document: Value) -> StoredBench {
        let mut document = document;
        document["turns"] = json!([]);
        crate::FORMAT.read(document).unwrap()
    }

    #[test]
    fn differences_are_reported_by_json_path() {
        let old = bench(json!({
            "plan": {
                "seed": 1, "rounds": 3, "duration_ms": 5000, "sizes": ["100B", "1KiB"],
                "topic_config": { "min.insync.replicas": "2" },
                "systems": [
                    { "label": "highwater", "cluster": { "backend": "namespaces" } },
                    { "label": "kafka", "cluster": { "backend": "namespaces" } },
                ],
            },
            "machine": { "cores": 2, "memory_mib": 8000 },
            "versions": { "highwater": "0.1.0" },
            "systems": { "highwater": { "version": "0.1.0", "settings": { "n1": { "a": "1" } } } },
        }));
        let new = bench(json!({
            "plan": {
                "seed": 2, "rounds": 5, "duration_ms": 1000, "sizes": ["1KiB"],
                "topic_config": { "min.insync.replicas": "2", "segment.bytes": "9" },
                "systems": [{ "label": "highwater", "cluster": { "backend": "docker" } }],
            },
            "machine": { "cores": 4, "memory_mib": 7990 },
            "versions": { "highwater": "0.2.0" },
            "systems": { "highwater": { "version": "0.2.0", "settings": { "n1": { "a": "2" } } } },
        }));
        let actual: Vec<String> = differences(&old, &new).iter().map(ToString::to_string).collect();
        assert_eq!(
            actual,
            [
                "versions.highwater: 0.1.0 -> 0.2.0",
                "machine.cores: 2 -> 4",
                "plan.duration_ms: 5000 -> 1000",
                "plan.sizes: 100B,1KiB -> 1KiB",
                "plan.topic_config.segment.bytes: none -> 9",
                "systems.highwater.version: 0.1.0 -> 0.2.0",
                "plan.systems.highwater.backend: namespaces -> docker",
            ]
        );
        assert_eq!(differences(&old, &old), []);
    }
}
