//! Inserts recorded faults into a history so that they cannot explain a violation in it.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use history::Effect;
use libtest_mimic::Failed;
use serde_json::{Value as Json, json};

use crate::lanes;
use crate::trace::{Trace, list, merge};

/// Higher than the ids of a recording's own faults.
const FIRST_ID: usize = 1_000;

/// The offset of the clock fault. A large one would explain violations that depend on time.
const SKEW_MS: i64 = 3_700;

/// The time between earlier faults and the workload. Some permissions end 60 s after a heal.
const REST_NS: i64 = 70_000_000_000;

/// The effects after which a replica may lack committed records.
const LOSING: &[&str] = &[
    "disk-error",
    "disk-full",
    "disk-loss",
    "forged-fetches",
    "replica-corruption",
    "unsynced-data-loss",
];

/// The effects of the faults that leave the replicas on other nodes in sync. A corrupt leader or a
/// cut link does not.
const LOCAL: &[&str] =
    &["crash", "disk-error", "disk-full", "log-dir-failure", "rolling-restart", "shutdown"];

const BROKERS: [&str; 3] = ["n1", "n2", "n3"];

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

/// Where a violation was observed.
pub(crate) struct Site {
    /// The partitions that it may concern.
    keys: Vec<String>,
    /// The last event that shows it, if that is known.
    last: Option<usize>,
    /// A broker that has the only replica of none of those partitions, and any other broker.
    redundant: String,
    other: String,
}

impl Site {
    pub(crate) fn new(trace: &Trace, key: Option<String>, last: Option<usize>) -> Self {
        let key = key.unwrap_or_else(|| "orders-0".to_owned());
        let id = trace.clone().pick(lanes::redundant_brokers(trace)).unwrap_or(1);
        Self {
            keys: lanes::partitions(trace).unwrap_or_else(|| vec![key]),
            last,
            redundant: format!("n{id}"),
            other: format!("n{}", id % 3 + 1),
        }
    }

    /// Aims the faults at `nodes`. One that names a partition is repeated for each.
    fn aim<'a>(&self, faults: impl IntoIterator<Item = &'a Fault>, nodes: &[&str]) -> Vec<Fault> {
        let aimed = faults.into_iter().flat_map(|fault| {
            let count = if fault.events[0]["value"]["key"].is_string() { usize::MAX } else { 1 };
            self.keys.iter().take(count).map(|key| fault.on(nodes, key))
        });
        aimed.collect()
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Placement {
    /// At the start, skipped: once without a target, and once aimed at every replica.
    Skipped,
    /// At the start, on a node without replicas and on another topic.
    Elsewhere,
    /// On every replica, after the violation.
    Later,
    /// On every replica, and followed by a recovery, long before the first write.
    Earlier,
    /// Like `Earlier` on one broker, with a kill of another after the writes.
    BeforeKill,
    /// On every replica, from before the first write until after the violation.
    Beside,
    /// Like `Beside` on one broker, whose damage the other replicas make up for.
    OneBroker,
}

impl Placement {
    /// The placements of the faults that take effect.
    pub(crate) const UNRELATED: [Self; 6] = [
        Self::Earlier,
        Self::BeforeKill,
        Self::Beside,
        Self::OneBroker,
        Self::Elsewhere,
        Self::Later,
    ];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Skipped => "skipped",
            Self::Elsewhere => "elsewhere",
            Self::Later => "later",
            Self::Earlier => "earlier",
            Self::BeforeKill => "before-kill",
            Self::Beside => "beside",
            Self::OneBroker => "one-broker",
        }
    }

    /// Postpones the workload, which `Earlier` and `BeforeKill` require.
    pub(crate) fn make_room(trace: &Trace) -> Trace {
        let mut trace = trace.clone();
        trace.postpone(setup_end(&trace), REST_NS);
        trace
    }

    pub(crate) fn insert(self, trace: &Trace, site: &Site, faults: &[Fault]) -> Trace {
        let mut trace = trace.clone();
        let (setup, start) = (setup_end(&trace), trace.workload_start());
        let after = site.last.map_or(trace.len(), |event| event + 1);
        let all_events = |faults| numbered(faults).flat_map(|fault| fault.events);
        match self {
            Self::Skipped => {
                let mut forms: Vec<_> = faults.iter().map(Fault::without_target).collect();
                forms.extend(site.aim(faults, &BROKERS));
                trace
                    .insert_all(start, all_events(forms.into_iter().map(Fault::skipped).collect()));
            }
            Self::Elsewhere => trace.insert_all(start, all_events(faults.to_vec())),
            Self::Later => trace.insert_all(after, all_events(site.aim(faults, &BROKERS))),
            Self::Earlier => {
                trace.insert_all(
                    setup,
                    all_events(site.aim(faults, &BROKERS)).chain(recovery(&trace)),
                );
            }
            Self::BeforeKill => {
                let kill = Fault::named("kill").map(|it| it.on(&[&site.other], ""));
                let kill = kill.into_iter().flat_map(|it| it.with(&json!({"id": 999})).events);
                trace.insert_all(trace.workload_end(), kill);
                // A failing disk leaves its damage until the next crash, so those faults come last.
                let mut faults = site.aim(faults, &[&site.redundant]);
                faults.sort_by_key(|fault| fault.has_any(&["disk-error", "disk-full"]));
                trace.insert_all(setup, all_events(faults).chain(recovery(&trace)));
            }
            Self::Beside => surround(&mut trace, site.aim(faults, &BROKERS), setup, after),
            Self::OneBroker => {
                let local = faults.iter().filter(|fault| fault.has_any(LOCAL));
                surround(&mut trace, site.aim(local, &[&site.redundant]), setup, after);
            }
        }
        trace
    }
}

/// Returns the first event after the description of the cluster.
fn setup_end(trace: &Trace) -> usize {
    trace.all("promise").first().map_or(1, |event| event + 1)
}

fn numbered(faults: Vec<Fault>) -> impl Iterator<Item = Fault> {
    (FIRST_ID..).zip(faults).map(|(id, fault)| fault.with(&json!({"id": id})))
}

/// Injects the faults at the event `from`, and heals them at `to`.
fn surround(trace: &mut Trace, faults: Vec<Fault>, from: usize, to: usize) {
    let mut faults: Vec<_> = numbered(faults).collect();
    trace.insert_all(to, faults.iter_mut().flat_map(|fault| fault.events.split_off(2)));
    trace.insert_all(from, faults.into_iter().flat_map(|fault| fault.events));
}

/// Returns the events of the history's first recovery, as they would be before the first write.
fn recovery(trace: &Trace) -> Vec<Json> {
    let first = ["wait", "recovery"].into_iter().filter_map(|f| trace.all(f).first().copied());
    let mut events: Vec<Json> = first.map(|event| trace[event].clone()).collect();
    for event in &mut events {
        event["value"]["waited_ms"] = json!(0);
        let partitions =
            event.pointer_mut("/value/observed/partitions").and_then(Json::as_object_mut);
        for state in partitions.into_iter().flat_map(serde_json::Map::values_mut) {
            let leader = state["leader"].as_str().unwrap_or_default().to_owned();
            merge(state, json!({"initial_log_end": 0, "high_watermarks": {leader: 0}}));
        }
    }
    events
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

    fn has_any(&self, effects: &[&str]) -> bool {
        let own = list(&self.events[0]["value"]["effects"]);
        own.iter().filter_map(Json::as_str).any(|effect| effects.contains(&effect))
    }

    pub(crate) fn loses_data(&self) -> bool {
        self.has_any(LOSING) && self.events[0]["value"]["drains"] != true
    }

    pub(crate) fn aimed_at(&self, key: &str) -> Self {
        self.on(&BROKERS, key)
    }

    fn on(&self, nodes: &[&str], key: &str) -> Self {
        let text = json!(self.events).to_string().replace("n4", nodes[0]);
        let text = text.replace("spare-0", key).replace("spare-1", key);
        let events = serde_json::from_str(&text).unwrap_or_else(|error| panic!("{text}: {error}"));
        Self { name: self.name.clone(), events }.with(&json!({"nodes": nodes}))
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
    let source = crate::source("nemesis/src/faults/mod.rs");
    let catalog = source.split("\ncatalog! {").nth(1).and_then(|rest| rest.split('}').next());
    let listed = catalog.unwrap_or_default().matches(" = ").count();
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
