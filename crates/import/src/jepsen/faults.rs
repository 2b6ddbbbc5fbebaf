//! Translates Jepsen's nemesis operations into fault events.
//!
//! Jepsen logs each operation twice, and only the completion says which nodes it affected. Its heals
//! name nodes, whereas ours name a fault. An injection therefore becomes one fault for each group of
//! nodes that were healed together.

use std::collections::{BTreeMap, BTreeSet};

use history::source::printable;
use history::{Draft, Process, Value};
use serde_json::{Value as Json, json};

use super::edn::name_of;
use crate::entry::Entry;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum FaultKind {
    Kill,
    Pause,
    Partition,
    Clock,
}

impl FaultKind {
    /// Returns the event names of the injection and the heal.
    const fn names(self) -> [&'static str; 2] {
        match self {
            Self::Kill => ["kill", "start"],
            Self::Pause => ["pause", "resume"],
            Self::Partition => ["partition", "heal"],
            Self::Clock => ["clock", "set-right"],
        }
    }
}

/// An affected node.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Target {
    node: String,
    /// In a network partition, the node whose packets are dropped.
    sender: Option<String>,
    clock_offset_ms: Option<i64>,
}

enum Action {
    Inject(FaultKind, Vec<Target>),
    /// Heals the given nodes, or all if the list is empty.
    Heal(FaultKind, Vec<String>),
    /// Has no effect on the cluster.
    Observe,
}

/// The positions of an operation's invocation and completion among the entries.
type Span = [usize; 2];

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Fault {
    injection: Span,
    heal: Option<Span>,
    kind: FaultKind,
    clock_offset_ms: Option<i64>,
}

/// Replaces the nemesis operations that have an equivalent fault, and keeps all other entries.
pub(super) fn translate(entries: Vec<Entry>, remarks: &mut Vec<String>) -> Vec<Entry> {
    let actions = actions(&entries, remarks);
    let names = node_names(&actions, remarks);
    let mut replacements: BTreeMap<usize, Vec<Draft>> = BTreeMap::new();
    for (id, (fault, targets)) in (1_u64..).zip(faults(actions)) {
        let describe = |target: &Target| match &target.sender {
            Some(sender) => format!("{}->{}", names[sender], names[&target.node]),
            None => names[&target.node].clone(),
        };
        let victims: BTreeSet<String> = targets.iter().map(describe).collect();
        let field = if fault.kind == FaultKind::Partition { "links" } else { "nodes" };
        let mut common = json!({ "id": id, field: victims });
        if let Some(offset_ms) = fault.clock_offset_ms {
            common["offset_ms"] = offset_ms.into();
        }
        let [inject, heal] = fault.kind.names();
        for (span, name, outcome) in
            [(Some(fault.injection), inject, "installed"), (fault.heal, heal, "healed")]
        {
            for (position, phase) in span.into_iter().flatten().zip(["asked", "done"]) {
                let original = &entries[position].draft;
                let mut value = common.clone();
                value["phase"] = phase.into();
                value["jepsen"] = json!({ "f": original.function, "value": original.value });
                if phase == "done" {
                    value["outcome"] = outcome.into();
                }
                replacements.entry(position).or_default().push(Draft::note(
                    Process::Nemesis,
                    name,
                    value,
                ));
            }
        }
    }
    let mut translated = Vec::with_capacity(entries.len());
    for (position, entry) in entries.into_iter().enumerate() {
        match replacements.remove(&position) {
            Some(drafts) => {
                translated.extend(drafts.into_iter().map(|draft| Entry { draft, ..entry }));
            }
            None => translated.push(entry),
        }
    }
    translated
}

/// Pairs invocations with completions and interprets them.
fn actions(entries: &[Entry], remarks: &mut Vec<String>) -> Vec<(Span, Action)> {
    let nemesis = entries.iter().enumerate().filter_map(|(position, Entry { draft, .. })| {
        let Value::Json(value) = &draft.value else { return None };
        let is_ours = value.get("phase").is_some() || value.get("step").is_some();
        (draft.process == Process::Nemesis && !is_ours).then_some((position, draft, value))
    });
    let mut nemesis = nemesis.peekable();
    let (mut actions, mut unknown) = (Vec::new(), BTreeSet::new());
    while let Some(first @ (invoked, draft, value)) = nemesis.next() {
        let name = draft.function.as_str();
        // Recognize a completion by its value, because a partial history may lack the invocation.
        let is_result = value[0] == "isolated"
            || value.as_object().is_some_and(|nodes| nodes.values().any(Json::is_string));
        let second = nemesis.next_if(|(_, next, _)| !is_result && next.function == draft.function);
        let (completed, completion, result) = second.unwrap_or(first);
        match action(name, result).filter(|_| completion.error.is_none()) {
            Some(action) => actions.push(([invoked, completed], action)),
            None => drop(unknown.insert(format!(":{name}"))),
        }
    }
    if !unknown.is_empty() {
        remarks.push(format!(
            "nemesis operations that failed or have no equivalent fault are not on the fault \
             timeline: {}",
            Vec::from_iter(unknown).join(", ")
        ));
    }
    actions
}

fn action(name: &str, result: &Json) -> Option<Action> {
    if result[0] == "isolated" {
        let links = result[1].as_object()?.iter().flat_map(|(node, senders)| {
            nodes(senders).into_iter().map(|sender| Target {
                node: node.clone(),
                sender: Some(sender),
                ..Target::default()
            })
        });
        return Some(Action::Inject(FaultKind::Partition, links.collect()));
    }
    if result == "network-healed" || name == "stop-partition" {
        return Some(Action::Heal(FaultKind::Partition, Vec::new()));
    }
    // Infer the kind of fault from the result, because older nemeses call every injection :start
    // and every heal :stop.
    let status = result.as_object().and_then(|nodes| nodes.values().next());
    let verb = match status.and_then(|status| status.as_str().or(status[0].as_str())) {
        Some("killed") => "kill",
        Some("started" | "restarted") => "start",
        Some("paused") => "pause",
        Some("resumed") => "resume",
        _ => name,
    };
    let nodes = nodes(result);
    let inject = |kind| {
        let targets = nodes.iter().map(|node| Target { node: node.clone(), ..Target::default() });
        (!nodes.is_empty()).then(|| Action::Inject(kind, targets.collect()))
    };
    match verb {
        "kill" => inject(FaultKind::Kill),
        "pause" => inject(FaultKind::Pause),
        "start" if !nodes.is_empty() || result == "all" => {
            Some(Action::Heal(FaultKind::Kill, nodes))
        }
        "resume" => Some(Action::Heal(FaultKind::Pause, nodes)),
        "reset" | "reset-clock" => Some(Action::Heal(FaultKind::Clock, nodes)),
        "bump" | "bump-clock" => {
            let targets = result.as_object()?.iter().map(|(node, offset)| {
                let offset_ms = format!("{:.0}", offset.as_f64()?).parse().ok()?;
                Some(Target { node: node.clone(), sender: None, clock_offset_ms: Some(offset_ms) })
            });
            Some(Action::Inject(FaultKind::Clock, targets.collect::<Option<_>>()?))
        }
        "check-offsets" | "check-clock-offsets" => Some(Action::Observe),
        _ => None,
    }
}

fn nodes(value: &Json) -> Vec<String> {
    match value {
        Json::Object(results) => results.keys().cloned().collect(),
        Json::Array(names) => names.iter().map(name_of).collect(),
        _ => Vec::new(),
    }
}

/// Maps host names to `n1`, `n2` and so on, unless they already have that form.
fn node_names(actions: &[(Span, Action)], remarks: &mut Vec<String>) -> BTreeMap<String, String> {
    let mut hosts: BTreeSet<&String> = BTreeSet::new();
    for (_, action) in actions {
        match action {
            Action::Inject(_, targets) => {
                hosts.extend(
                    targets.iter().flat_map(|target| target.sender.iter().chain([&target.node])),
                );
            }
            Action::Heal(_, nodes) => hosts.extend(nodes),
            Action::Observe => {}
        }
    }
    let is_standard = |host: &&String| {
        host.strip_prefix('n').is_some_and(|id| id.parse::<u8>().is_ok() && !id.starts_with('0'))
    };
    if hosts.iter().all(is_standard) {
        return hosts.into_iter().map(|host| (host.clone(), host.clone())).collect();
    }
    let names: BTreeMap<String, String> =
        hosts.into_iter().zip(1..).map(|(host, id)| (host.clone(), format!("n{id}"))).collect();
    let list: Vec<String> =
        names.iter().map(|(host, name)| format!("{name} is {}", printable(host))).collect();
    remarks.push(format!("nodes were renamed: {}", list.join(", ")));
    names
}

fn faults(actions: Vec<(Span, Action)>) -> BTreeMap<Fault, Vec<Target>> {
    let mut faults: BTreeMap<Fault, Vec<Target>> = BTreeMap::new();
    let mut end = |kind, target: &Target, injection, heal| {
        let fault = Fault { injection, heal, kind, clock_offset_ms: target.clock_offset_ms };
        faults.entry(fault).or_default().push(target.clone());
    };
    let mut active: BTreeMap<(FaultKind, Target), Span> = BTreeMap::new();
    for (span, action) in actions {
        match action {
            Action::Inject(kind, targets) => {
                for target in targets {
                    // Keep the first injection: repeating it, such as killing a node that is
                    // already down, changes nothing.
                    active.entry((kind, target)).or_insert(span);
                }
            }
            Action::Heal(healed, nodes) => active.retain(|(kind, target), injection| {
                let ends = *kind == healed && (nodes.is_empty() || nodes.contains(&target.node));
                if ends {
                    end(*kind, target, *injection, Some(span));
                }
                !ends
            }),
            Action::Observe => {}
        }
    }
    for ((kind, target), injection) in active {
        end(kind, &target, injection, None);
    }
    faults
}
