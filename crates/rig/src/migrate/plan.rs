//! Upgrades a plan from format 1.
//!
//! | format 1 | format 2 |
//! |---|---|
//! | `cluster.fittings` | `cluster.node_needs` |
//! | `queue.extra_topics`, `compare_after_restart` | their workloads in `workload` |
//! | zstd as `compression.type` in `queue.producer.extra` | `queue.producer.compression` |
//! | an object for each step of `nemesis.script` | its text, in the syntax of programs |
//! | steps in any words that a release accepted | steps in today's words |
//! | fields that only later releases wrote | their values in the releases before |
//!
//! A part with the wrong type is left alone, so that deserializing it reports the error.

use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::fill;
use super::steps::upgrade_steps;

type Object = Map<String, Value>;

pub(super) fn upgrade(plan: &mut Object, _from: u64) -> Result<(), String> {
    fill(plan, [("warm_up_ms", json!(0))]);
    fill(plan, [("probe_interval_ms", json!(0)), ("probe_jitter_percent", json!(50))]);
    list_workloads(plan)?;
    if let Some(cluster) = part(plan, "cluster") {
        let needs = cluster.remove("fittings").unwrap_or_else(|| json!([]));
        fill(cluster, [("node_needs", needs)]);
        if let Some(app) = part(cluster, "app") {
            fill(app, ["inputs", "outputs", "other_topics"].map(|key| (key, json!({}))));
            fill(app, [("guarantee", Value::Null), ("has_reference", json!(false))]);
        }
    }
    if let Some(producer) = part(plan, "queue").and_then(|queue| part(queue, "producer")) {
        name_zstd(producer);
    }
    if let Some(Value::String(steps)) = part(plan, "scenario").and_then(|it| it.get_mut("steps")) {
        *steps = upgrade_steps(steps);
    }
    let Some(nemesis) = part(plan, "nemesis") else { return Ok(()) };
    fill(nemesis, [("rhythm", json!("steady"))]);
    for step in nemesis.get_mut("script").and_then(Value::as_array_mut).into_iter().flatten() {
        let read = ScriptStep::deserialize(&*step);
        *step =
            read.map_err(|error| format!("script step {step} of format 1: {error}"))?.text().into();
    }
    Ok(())
}

fn part<'a>(object: &'a mut Object, key: &str) -> Option<&'a mut Object> {
    object.get_mut(key)?.as_object_mut()
}

fn list_workloads(plan: &mut Object) -> Result<(), String> {
    let take = |object: Option<&mut Object>, key: &str| match object.and_then(|it| it.remove(key)) {
        None => Ok(false),
        Some(value) => {
            value.as_bool().ok_or_else(|| format!("`{key}` is {value}; expected a boolean"))
        }
    };
    let mut added = Vec::new();
    if take(part(plan, "queue"), "extra_topics")? {
        added.extend(["log", "groups", "admin", "conformance"]);
    }
    if take(Some(plan), "compare_after_restart")? {
        added.push("restart");
    }
    if let Some(Value::String(names)) = plan.get_mut("workload") {
        added.retain(|name| names.split(',').all(|listed| listed != *name));
        names.extend(added.into_iter().flat_map(|name| [",", name]));
    }
    Ok(())
}

fn name_zstd(producer: &mut Object) {
    const CONFIG: &str = "compression.type";
    if producer.get("compression").is_none_or(|codec| codec == "none")
        && let Some(extra) = part(producer, "extra")
        && extra.get(CONFIG).is_some_and(|codec| codec == "zstd")
    {
        extra.remove(CONFIG);
        producer.insert("compression".to_owned(), json!("zstd"));
    }
}

#[derive(Deserialize)]
struct ScriptStep {
    at_ms: u64,
    /// The ID of the fault that the step injects, or that [`StepAction::Heal`] heals.
    id: u64,
    action: StepAction,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum StepAction {
    Inject {
        fault: String,
        partition: Option<String>,
        target: Option<String>,
        choice: u64,
    },
    /// A fault step.
    Strike(String),
    Heal,
    /// A heal step.
    Undo(String),
}

impl ScriptStep {
    fn text(self) -> String {
        let Self { at_ms, id, action } = self;
        let action = match action {
            StepAction::Inject { fault, partition, target, choice } => {
                let words: Vec<_> = [fault].into_iter().chain(partition).chain(target).collect();
                format!("inject {} seed={choice} as {id}", words.join(" "))
            }
            StepAction::Strike(step) => format!("{} as {id}", upgrade_steps(&step)),
            StepAction::Heal => format!("heal {id}"),
            StepAction::Undo(step) => upgrade_steps(&step),
        };
        format!("at {at_ms}ms: try {action}")
    }
}
