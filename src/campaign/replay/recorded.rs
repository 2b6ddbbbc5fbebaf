//! Converts a run's recorded faults to scenario steps. Steps identify nodes by role, and wait for
//! the partition state in which the original fault was injected.

use std::collections::{BTreeMap, BTreeSet};

use history::{History, Note, Probe};
use nemesis::FaultKind;
use serde_json::Value as Json;

/// Aliases for the replicas, starting with the initial leader.
const NAMES: [&str; 5] = ["A", "B", "C", "D", "E"];
/// Timeout clause of the generated `await` steps.
const PATIENCE: &str = "within 10s";
/// Granularity of `wait` steps. Shorter pauses are omitted.
const LEAST_PAUSE_MS: u64 = 100;

/// The result of converting a run's faults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Recorded {
    /// Steps in scenario syntax.
    pub(crate) steps: Vec<String>,
    /// Names of the faults that have no equivalent step.
    pub(crate) left_out: BTreeSet<String>,
}

/// A partition's leader and ISR, as reported by the leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct State {
    leader: String,
    isr: BTreeSet<String>,
}

/// Converts the faults of `history` to steps relative to partition `key`.
pub(crate) fn recorded(history: &History, key: &str) -> Recorded {
    let number = history.probed.find(key);
    let looks: Vec<&Probe> =
        history.probes.iter().filter(|look| Some(look.key) == number).collect();
    let names = names(history, &looks);
    let mut recorded = Recorded::default();
    if let Some((leader, followers)) = names.order.split_first() {
        recorded.steps.push(format!("let {leader} = leader of {key}"));
        if !followers.is_empty() {
            recorded.steps.push(format!("let {} = followers of {key}", followers.join(",")));
        }
    }
    let first = looks.iter().find(|look| look.leads);
    let mut last = (0, first.map(|look| names.state(look)).unwrap_or_default());
    let mut undo: BTreeMap<u64, String> = BTreeMap::new();
    let mut begun: BTreeSet<(u64, bool)> = BTreeSet::new();
    for note in &history.nemesis {
        let Some(id) = note.value["id"].as_u64() else { continue };
        let heals = note.value.get("of").is_some();
        if !begun.insert((id, heals)) {
            continue;
        }
        let step = if heals {
            undo.remove(&id)
        } else {
            let told = words(note, &names);
            if told.is_none() {
                recorded.left_out.insert(note.function.clone());
            }
            told.map(|(step, healing)| {
                undo.extend(healing.map(|healing| (id, healing)));
                step
            })
        };
        let Some(step) = step else { continue };
        let mut since_ns = last.0;
        if let Some((seen_ns, state)) =
            state_at(&looks, &names, note.time_ns).filter(|(_, state)| *state != last.1)
        {
            recorded.steps.extend(conditions(key, &last.1, &state));
            since_ns = since_ns.max(seen_ns);
            last.1 = state;
        }
        let pause_ms =
            note.time_ns.saturating_sub(since_ns) / 1_000_000 / LEAST_PAUSE_MS * LEAST_PAUSE_MS;
        if pause_ms > 0 {
            recorded.steps.push(format!("wait {pause_ms}ms"));
        }
        recorded.steps.push(format!("try {step}"));
        last.0 = note.time_ns;
    }
    recorded
}

/// Mapping from nodes to their aliases in steps.
struct Called {
    by_node: BTreeMap<String, &'static str>,
    by_id: BTreeMap<i32, &'static str>,
    order: Vec<&'static str>,
}

impl Called {
    fn node(&self, node: &str) -> String {
        self.by_node.get(node).map_or(node, |name| *name).to_owned()
    }

    fn state(&self, look: &Probe) -> State {
        let name = |id: &i32| self.by_id.get(id).map(|name| (*name).to_owned());
        State {
            leader: name(&look.id).unwrap_or_default(),
            isr: look.state.isr.iter().filter_map(name).collect(),
        }
    }

    fn nodes(&self, value: &Json) -> Option<String> {
        let nodes = value["nodes"].as_array()?.iter().filter_map(Json::as_str);
        let nodes: Vec<String> = nodes.map(|node| self.node(node)).collect();
        (!nodes.is_empty()).then(|| nodes.join(","))
    }
}

fn names(history: &History, looks: &[&Probe]) -> Called {
    let mut replicas: Vec<(i32, &str)> = Vec::new();
    let first = looks.iter().find(|look| look.leads).into_iter().chain(looks);
    for look in first {
        let replica = (look.id, history.probed.get(look.node));
        if !replicas.contains(&replica) {
            replicas.push(replica);
        }
    }
    if let Some(followers) = replicas.get_mut(1..) {
        followers.sort_unstable();
    }
    let named: Vec<_> = replicas.into_iter().zip(NAMES).collect();
    Called {
        by_node: named.iter().map(|((_, node), name)| ((*node).to_owned(), *name)).collect(),
        by_id: named.iter().map(|((id, _), name)| (*id, *name)).collect(),
        order: named.iter().map(|(_, name)| *name).collect(),
    }
}

/// Returns the last state that the leader reported before `time_ns`, and when that state was first
/// seen.
fn state_at(looks: &[&Probe], names: &Called, time_ns: u64) -> Option<(u64, State)> {
    let mut told = looks.iter().filter(|look| look.leads && look.answered_ns < time_ns);
    let newest = told.clone().max_by_key(|look| (look.state.leader_epoch, look.index))?;
    let now = names.state(newest);
    let since = told.rfind(|look| names.state(look) != now).map_or(0, |look| look.answered_ns);
    let mut later = looks.iter().filter(|look| look.leads && look.answered_ns > since);
    let first = later.find(|look| names.state(look) == now);
    Some((first.map_or(newest.answered_ns, |look| look.answered_ns), now))
}

fn conditions(key: &str, before: &State, now: &State) -> Vec<String> {
    let list = |names: Vec<&String>| names.into_iter().cloned().collect::<Vec<_>>().join(",");
    let mut steps = Vec::new();
    if now.leader != before.leader && !now.leader.is_empty() {
        steps.push(format!("try await leader of {key} is {} {PATIENCE}", now.leader));
    }
    let (gone, back) = (
        list(before.isr.difference(&now.isr).collect()),
        list(now.isr.difference(&before.isr).collect()),
    );
    if !gone.is_empty() {
        steps.push(format!("try await isr of {key} lacks {gone} {PATIENCE}"));
    }
    if !back.is_empty() {
        steps.push(format!("try await isr of {key} has {back} {PATIENCE}"));
    }
    steps
}

/// Returns the step that injects a recorded fault, and the step that heals it if one is needed.
fn words(note: &Note, names: &Called) -> Option<(String, Option<String>)> {
    if note.function == "partition" {
        let (cuts, heals): (Vec<String>, Vec<String>) =
            cuts(&note.value, names).into_iter().unzip();
        return (!cuts.is_empty()).then(|| (cuts.join("\ntry "), Some(heals.join("\ntry "))));
    }
    let nodes = names.nodes(&note.value)?;
    if note.function == "restart" {
        return Some((format!("restart {nodes}"), None));
    }
    if note.function == "slow" {
        let kbit = note.value["kbit_per_s"].as_u64()?;
        return Some((format!("slow {nodes} to {kbit}kbit"), Some(format!("hurry {nodes}"))));
    }
    let verb = match note.function.as_str() {
        verb @ ("kill" | "pause" | "stop" | "power-off" | "slow-disk") => verb,
        "crash-at" => "kill",
        "disk-full" => "fill-disk",
        "disk-error" => "break-disk",
        _ => return None,
    };
    let fault: FaultKind = note.function.parse().ok()?;
    Some((format!("{verb} {nodes}"), Some(format!("{} {nodes}", fault.spec().heal_name))))
}

/// Returns the steps that recreate a network partition, each paired with its `reconnect` step.
fn cuts(value: &Json, names: &Called) -> Vec<(String, String)> {
    let links = value["links"].as_array().into_iter().flatten().filter_map(Json::as_str);
    let mut by_listener: BTreeMap<Option<&str>, BTreeSet<(String, String)>> = BTreeMap::new();
    for (from, to) in links.filter_map(|link| link.split_once("->")) {
        // `n2:brokers` means the traffic to one listener of n2.
        let (to, listener) = to.split_once(':').map_or((to, None), |(to, of)| (to, Some(of)));
        by_listener.entry(listener).or_default().insert((names.node(from), names.node(to)));
    }
    let steps = by_listener.into_iter().flat_map(|(listener, links)| {
        let on = listener.map_or_else(String::new, |listener| format!(" on {listener}"));
        cuts_of(links).into_iter().map(move |(verb, ends)| {
            (format!("{verb} {ends}{on}"), format!("reconnect {ends}{on}"))
        })
    });
    steps.collect()
}

/// Greedily covers the directed links with few steps, each returned as a verb and its endpoints.
fn cuts_of(mut left: BTreeSet<(String, String)>) -> Vec<(&'static str, String)> {
    let mut steps = Vec::new();
    while !left.is_empty() {
        let both = |from: &str| -> Vec<String> {
            let others = left
                .iter()
                .filter(|(one, to)| one == from && left.contains(&(to.clone(), one.clone())));
            others.map(|(_, to)| to.clone()).collect()
        };
        let sources: BTreeSet<String> = left.iter().map(|(from, _)| from.clone()).collect();
        let widest = sources
            .iter()
            .map(|from| (both(from), from.clone()))
            .max_by_key(|(others, _)| others.len());
        let (verb, from, others) = match widest {
            Some((others, from)) if !others.is_empty() => ("cut", from, others),
            _ => {
                let Some(from) = sources.first().cloned() else { break };
                let others =
                    left.iter().filter(|(one, _)| *one == from).map(|(_, to)| to.clone()).collect();
                ("cut-one-way", from, others)
            }
        };
        for other in &others {
            left.remove(&(from.clone(), other.clone()));
            if verb == "cut" {
                left.remove(&(other.clone(), from.clone()));
            }
        }
        steps.push((verb, format!("{from} from {}", others.join(","))));
    }
    steps
}

#[cfg(test)]
mod tests {
    use cluster::{NodeName, Role};
    use history::Key;
    use nemesis::{Leadership, PartitionKind, Situation};
    use rand::SeedableRng as _;
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::scenario::parse_steps;

    fn look(time_ms: u64, node: u32, leads: bool, isr: &str) -> (u64, String) {
        let value = format!(
            r#""process":"observer","type":"info","f":"probe","value":{{"node":"n{node}","id":{node},"key":"t-0","asked_ns":1,"leads":{leads},"leader_epoch":{time_ms},"partition_epoch":1,"isr":[{isr}],"high_watermark":0,"log_end":3,"log_start":0,"epochs":[]}}"#
        );
        (time_ms, value)
    }

    fn fault(time_ms: u64, function: &str, value: &str) -> (u64, String) {
        (
            time_ms,
            format!(r#""process":"nemesis","type":"info","f":"{function}","value":{{{value}}}"#),
        )
    }

    fn steps(events: &[(u64, String)]) -> Recorded {
        let lines = (0..).zip(events).map(|(index, (time_ms, rest))| {
            format!("{{\"index\":{index},\"time\":{},{rest}}}\n", time_ms * 1_000_000)
        });
        let text: String = lines.collect();
        recorded(&History::read(text.as_bytes()).unwrap(), "t-0")
    }

    #[test]
    fn recorded_faults_become_steps_with_roles_and_state_conditions() {
        let told = steps(&[
            look(10, 1, false, "1,2,3"),
            look(20, 2, true, "1,2,3"),
            look(30, 3, false, "1,2,3"),
            fault(1000, "kill", r#""id":1,"phase":"asked","nodes":["n3"]"#),
            fault(1010, "kill", r#""id":1,"phase":"done","nodes":["n3"],"outcome":"installed""#),
            look(2000, 2, true, "1,2"),
            fault(
                2500,
                "partition",
                r#""id":2,"phase":"asked","links":["n2->n1","n1->n2","n2->clients"]"#,
            ),
            fault(3000, "start", r#""id":1,"phase":"asked","of":"kill: n3""#),
            fault(3100, "clock", r#""id":3,"phase":"asked","nodes":["n1"]"#),
        ]);
        assert_eq!(
            told.steps,
            [
                "let A = leader of t-0",
                "let B,C = followers of t-0",
                "wait 1000ms",
                "try kill C",
                "try await isr of t-0 lacks C within 10s",
                "wait 500ms",
                "try cut B from A\ntry cut-one-way A from clients",
                "wait 500ms",
                "try start C",
            ]
        );
        assert_eq!(told.left_out, BTreeSet::from(["clock".to_owned()]));
    }

    #[test]
    fn every_network_partition_shape_converts_to_valid_steps() {
        let nodes: BTreeMap<NodeName, Role> =
            (1..=5).map(|id| (NodeName::new(id), Role::Combined)).collect();
        let replicas: Vec<NodeName> = (1..=3).map(NodeName::new).collect();
        let leadership = Leadership { leader: replicas.first().copied(), replicas };
        let situation = Situation {
            alive: nodes.keys().copied().collect(),
            nodes,
            controller: Some(NodeName::new(2)),
            keys: [(Key::new("t", 0), leadership)].into(),
        };
        for (shape, seed) in
            PartitionKind::all().flat_map(|shape| (0..8).map(move |seed| (shape, seed)))
        {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            let links = shape.cuts(&situation, None, &mut rng).unwrap();
            let links: Vec<String> = links.iter().map(|cut| format!("\"{cut}\"")).collect();
            let told = steps(&[
                look(10, 1, true, "1,2,3"),
                look(20, 2, false, "1,2,3"),
                look(30, 3, false, "1,2,3"),
                fault(
                    1000,
                    "partition",
                    &format!(r#""id":1,"phase":"asked","links":[{}]"#, links.join(",")),
                ),
                fault(3000, "heal", r#""id":1,"phase":"asked","of":"partition""#),
            ]);
            let text = told.steps.join("\n");
            assert!(text.contains("try cut") && text.contains("try reconnect"), "{shape}: {text}");
            parse_steps(&text).unwrap_or_else(|why| panic!("{shape}: {why}\n{text}"));
        }
    }
}
