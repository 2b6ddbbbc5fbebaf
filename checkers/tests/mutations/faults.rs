//! Inserts recorded faults into a history so that they cannot explain a violation in it.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use history::Effect;
use libtest_mimic::Failed;
use serde_json::{Value as Json, json};

use crate::trace::{Trace, list, merge};

/// Higher than the ids of a recording's own faults.
const FIRST_ID: usize = 1_000;

/// The offset of the clock fault. A large one would explain violations that depend on time.
const SKEW_MS: i64 = 3_700;

/// The events of one fault that took effect on node `n4` or topic `spare`, which no other recording
/// has: the request and the outcome of its injection, and then those of its heal.
#[derive(Clone)]
pub(crate) struct Fault {
    pub(crate) name: String,
    pub(crate) events: Vec<Json>,
}

/// One fault of each kind, and both forms of `replace-disk`.
pub(crate) static FAULTS: LazyLock<Vec<Fault>> = LazyLock::new(|| {
    let (recorded, mut faults) = (Trace::recorded("faults"), Vec::<Fault>::new());
    for event in (0..recorded.len()).map(|at| &recorded[at]) {
        let value = &event["value"];
        if value["phase"] == "asked" && value.get("effects").is_some() {
            let name = event["f"].as_str().unwrap_or_default().to_owned();
            faults.push(Fault { name, events: Vec::new() });
        }
        let is_its =
            |it: &&mut Fault| it.events.first().is_none_or(|it| it["value"]["id"] == value["id"]);
        if let Some(fault) = faults.iter_mut().rfind(is_its) {
            fault.events.push(event.clone());
        }
    }
    let mut kinds = BTreeSet::new();
    faults.retain(|it| {
        it.events[1]["value"]["outcome"] == "installed" && kinds.insert(it.name.clone())
    });
    // Only a scenario replaces a disk without waiting for the node to leave its ISRs.
    let replace_disk = faults.iter().find(|fault| fault.name == "replace-disk").cloned();
    faults.extend(replace_disk.map(|fault| fault.with(&json!({"drains": false}))));
    faults.into_iter().map(|fault| fault.with(&json!({"offset_ms": SKEW_MS}))).collect()
});

pub(crate) enum Placement {
    /// At the start, skipped: once without a target, and once aimed at every replica of `key`.
    Skipped { key: String },
    /// At the start, on a node without replicas and on another topic.
    Elsewhere,
    /// On every replica of `key`, after the event `after` or else at the end.
    Later { key: String, after: Option<usize> },
}

impl Placement {
    pub(crate) const fn name(&self) -> &'static str {
        match self {
            Self::Skipped { .. } => "skipped",
            Self::Elsewhere => "elsewhere",
            Self::Later { .. } => "later",
        }
    }

    pub(crate) fn insert(&self, trace: &Trace, faults: &[Fault]) -> Trace {
        let mut trace = trace.clone();
        let start = trace.workload_start();
        let (at, faults): (_, Vec<_>) = match self {
            Self::Skipped { key } => {
                let forms = |fault: &Fault| [fault.without_target(), fault.aimed_at(key)];
                (start, faults.iter().flat_map(forms).map(Fault::skipped).collect())
            }
            Self::Elsewhere => (start, faults.to_vec()),
            Self::Later { key, after } => (
                after.map_or(trace.len(), |event| event + 1),
                faults.iter().map(|fault| fault.aimed_at(key)).collect(),
            ),
        };
        let events =
            (FIRST_ID..).zip(faults).flat_map(|(id, fault)| fault.with(&json!({"id": id})).events);
        trace.insert_all(at, events);
        trace
    }
}

impl Fault {
    pub(crate) fn named(name: &str) -> Option<&'static Self> {
        FAULTS.iter().find(|fault| fault.name == name)
    }

    /// Replaces the fields that its events have.
    pub(crate) fn with(mut self, fields: &Json) -> Self {
        for (name, new) in fields.as_object().into_iter().flatten() {
            let values = self.events.iter_mut().filter_map(|event| event["value"].get_mut(name));
            values.for_each(|old| *old = new.clone());
        }
        self
    }

    pub(crate) fn aimed_at(&self, key: &str) -> Self {
        let text = json!(self.events).to_string().replace("n4", "n1");
        let text = text.replace("spare-0", key).replace("spare-1", key);
        let events = serde_json::from_str(&text).unwrap_or_else(|error| panic!("{text}: {error}"));
        Self { name: self.name.clone(), events }.with(&json!({"nodes": ["n1", "n2", "n3"]}))
    }

    fn without_target(&self) -> Self {
        let mut fault = self.clone();
        for value in fault.events.iter_mut().filter_map(|event| event["value"].as_object_mut()) {
            value.retain(|name, _| ["id", "phase", "effects", "target"].contains(&name.as_str()));
        }
        fault
    }

    pub(crate) fn skipped(mut self) -> Self {
        self.events.truncate(2);
        let problems = json!({"all": "the target selects nothing in this cluster"});
        let outcome = json!({"outcome": "skipped", "evidence": {}, "problems": problems});
        merge(&mut self.events[1]["value"], outcome);
        self
    }
}

/// Fails if the catalog has a fault, or `Effect` a variant, that the recording lacks. Reads the
/// catalog as text, because this crate must not depend on the nemesis.
pub(crate) fn check_completeness() -> Result<(), Failed> {
    let names: BTreeSet<&str> = FAULTS.iter().map(|fault| fault.name.as_str()).collect();
    let source = crate::source("nemesis/src/catalog.rs");
    let listed = source.matches(" = f::").count();
    if names.len() != listed {
        return Err(
            format!("the catalog has {listed} faults, but record.sh injected {names:?}").into()
        );
    }
    let effects = FAULTS.iter().flat_map(|fault| list(&fault.events[0]["value"]["effects"]));
    let recorded: BTreeSet<&str> = effects.filter_map(Json::as_str).collect();
    // The error about an unknown variant quotes that variant and then all others.
    let error = serde_json::from_value::<Effect>(json!("")).err().ok_or("no error")?.to_string();
    let all: BTreeSet<&str> = error.split('`').skip(3).step_by(2).collect();
    if all == recorded {
        return Ok(());
    }
    Err(format!("the effects are {all:?}, but the recorded faults have {recorded:?}").into())
}
