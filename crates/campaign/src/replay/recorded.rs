//! Converts a run's recorded faults to scenario steps. Steps identify nodes by role, and wait for
//! the partition state in which the original fault was injected.

use std::collections::BTreeSet;

use history::internal::fault::FaultPhase;
use history::{History, Probe};
use nemesis::internal::{Action, Program, Step};
use rig::internal::plan::Plan;

use super::faults::{Aliases, timeline, workload_start_ns};

const AWAIT_TIMEOUT: &str = "within 10s";
/// Granularity of `sleep` steps. Shorter pauses are omitted.
const MIN_WAIT_MS: u64 = 100;

/// The result of converting a run's faults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recorded {
    pub steps: Vec<String>,
    /// The names of the faults that no step can repeat.
    pub unsupported: BTreeSet<String>,
}

/// A partition's leader and ISR, as reported by the leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct State {
    leader: String,
    isr: BTreeSet<String>,
}

/// Returns the steps of a run that had steps, and otherwise derives them from its fault events,
/// relative to `partition`.
pub fn recorded_steps(plan: &Plan, history: &History, partition: &str) -> Recorded {
    let executed = history.faults().steps.iter().map(|event| &event.value);
    let program = plan.program().ok().filter(|_| plan.scenario.is_some() || plan.has_incidents());
    let steps: Vec<String> = if let Some(Program { mut steps }) = program {
        if let Some(last) = executed.max_by_key(|step| step.number) {
            // Search from the step's number on, because older releases numbered incidents lower.
            let first = last.number.and_then(|it| usize::try_from(it).ok()).unwrap_or(usize::MAX);
            let action = last.step.parse::<Step>().ok().map(|step| step.action);
            let is_last = |number: &usize| Some(&steps[number - 1].action) == action.as_ref();
            steps.truncate((first.max(1)..=steps.len()).find(is_last).unwrap_or(first));
        }
        // The executed incidents need no time limit.
        steps.retain(|step| {
            plan.scenario.is_some()
                || !matches!(step.action, Action::Track | Action::End | Action::AwaitProgress(_))
        });
        steps.iter().map(Step::to_string).collect()
    } else {
        let started = executed.filter(|step| step.phase == Some(FaultPhase::Started));
        started.map(|step| step.step.clone()).collect()
    };
    if steps.is_empty() {
        return from_faults(history, partition, plan.replication_factor);
    }
    Recorded { steps, unsupported: BTreeSet::new() }
}

fn from_faults(history: &History, partition: &str, replicas: u32) -> Recorded {
    let id = history.probed.find(partition);
    let leaders: Vec<&Probe> =
        history.probes.iter().filter(|probe| Some(probe.key) == id && probe.leads).collect();
    let isr = |probe: &Probe| -> Vec<String> {
        probe.state.isr.iter().map(|id| format!("n{id}")).collect()
    };
    // The initial replicas. Those that a reassignment adds later keep their node names.
    let full = leaders.iter().find(|probe| probe.state.isr.len() == replicas as usize);
    let initial = full.map(|probe| isr(probe)).unwrap_or_default();
    let aliases = leaders.first().map_or_else(Aliases::default, |first| {
        Aliases::new(history.probed.get(first.node), initial.iter().map(String::as_str))
    });
    let state_of = |probe: &Probe| State {
        leader: aliases.of(history.probed.get(probe.node)),
        isr: isr(probe).iter().map(|node| aliases.of(node)).collect(),
    };
    let timeline = timeline(history, &aliases);
    let mut steps = Vec::new();
    let mut state = leaders.first().map(|probe| state_of(probe)).unwrap_or_default();
    let mut previous_ns = workload_start_ns(history);
    for (time_ns, step) in timeline.steps {
        if let Some(probe) = latest_change(&leaders, time_ns)
            && state_of(probe) != state
        {
            steps.extend(conditions(partition, &state, &state_of(probe)));
            previous_ns = previous_ns.max(probe.answered_ns);
            state = state_of(probe);
        }
        let wait_ms = time_ns.saturating_sub(previous_ns) / 1_000_000 / MIN_WAIT_MS * MIN_WAIT_MS;
        if wait_ms > 0 {
            steps.push(format!("sleep {wait_ms}ms"));
        }
        steps.push(format!("try {step}"));
        previous_ns = time_ns;
    }
    Recorded { steps: aliases.under_load(partition, steps), unsupported: timeline.unsupported }
}

/// Returns the first sample of the leader and ISR that were current at `time_ns`.
fn latest_change<'a>(leaders: &[&'a Probe], time_ns: u64) -> Option<&'a Probe> {
    let earlier = leaders.iter().copied().filter(|probe| probe.answered_ns < time_ns);
    let newest = earlier.clone().max_by_key(|probe| (probe.state.leader_epoch, probe.index))?;
    let epoch = earlier.filter(|probe| probe.state.leader_epoch == newest.state.leader_epoch);
    epoch.rev().take_while(|probe| probe.state.isr == newest.state.isr).last()
}

fn conditions(partition: &str, before: &State, now: &State) -> Vec<String> {
    let list = |names: Vec<&String>| names.into_iter().cloned().collect::<Vec<_>>().join(",");
    let mut steps = Vec::new();
    if now.leader != before.leader {
        steps.push(format!("try await leader of {partition} is {} {AWAIT_TIMEOUT}", now.leader));
    }
    let (removed, added) = (
        list(before.isr.difference(&now.isr).collect()),
        list(now.isr.difference(&before.isr).collect()),
    );
    if !removed.is_empty() {
        steps.push(format!("try await isr of {partition} lacks {removed} {AWAIT_TIMEOUT}"));
    }
    if !added.is_empty() {
        steps.push(format!("try await isr of {partition} has {added} {AWAIT_TIMEOUT}"));
    }
    steps
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use cluster::{NodeName, Role};
    use history::Key;
    use nemesis::internal::parse_steps;
    use nemesis::{Leadership, PartitionKind, Situation};
    use rand::SeedableRng as _;
    use rand_chacha::ChaCha8Rng;

    use super::super::fixtures::{fault, history, probe, send};
    use super::*;

    fn steps(events: &[serde_json::Value]) -> Recorded {
        recorded_steps(&Plan::default(), &history(events.to_vec()), "t-0")
    }

    #[test]
    fn skipped_fault_is_not_replayed_and_time_starts_with_the_workload() {
        let recorded = steps(&[
            send(20_000, "t-0"),
            fault(21_000, "kill", r#""id":1,"phase":"asked","nodes":["n3"]"#),
            fault(21_000, "kill", r#""id":1,"phase":"done","outcome":"skipped""#),
            fault(22_000, "clock", r#""id":2,"nodes":["n1"],"offset_ms":4000"#),
        ]);
        assert_eq!(recorded.steps[1..3], ["sleep 2000ms", "try set-clock n1 by +4000ms"]);
    }

    #[test]
    fn recorded_faults_become_steps_with_roles_and_state_conditions() {
        let recorded = steps(&[
            probe(10, 1, false, &[1, 2, 3]),
            probe(20, 2, true, &[1, 2, 3]),
            probe(30, 3, false, &[1, 2, 3]),
            fault(1000, "kill", r#""id":1,"phase":"asked","nodes":["n3"]"#),
            fault(1010, "kill", r#""id":1,"phase":"done","nodes":["n3"],"outcome":"installed""#),
            probe(2000, 2, true, &[1, 2]),
            fault(
                2500,
                "partition",
                r#""id":2,"phase":"asked","links":["n2->n1","n1->n2","n2->clients"]"#,
            ),
            fault(3000, "start", r#""id":1,"phase":"asked","of":"kill: n3""#),
            fault(3100, "clock", r#""id":3,"phase":"asked","nodes":["n1"]"#),
        ]);
        assert_eq!(
            recorded.steps,
            [
                "load on",
                "let A = leader of t-0",
                "let B,C = followers of t-0",
                "sleep 1000ms",
                "try kill C",
                "try await isr of t-0 lacks C within 10s",
                "sleep 500ms",
                "try block B from A",
                "try block-one-way A from clients",
                "sleep 500ms",
                "try start C",
                "sleep 2s",
            ]
        );
        assert_eq!(recorded.unsupported, BTreeSet::from(["clock".to_owned()]));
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
            let recorded = steps(&[
                probe(10, 1, true, &[1, 2, 3]),
                probe(20, 2, false, &[1, 2, 3]),
                probe(30, 3, false, &[1, 2, 3]),
                fault(
                    1000,
                    "partition",
                    &format!(r#""id":1,"phase":"asked","links":[{}]"#, links.join(",")),
                ),
                fault(3000, "heal", r#""id":1,"phase":"asked","of":"partition""#),
            ]);
            let text = recorded.steps.join("\n");
            assert!(text.contains("try block") && text.contains("try unblock"), "{shape}: {text}");
            parse_steps(&text).unwrap_or_else(|why| panic!("{shape}: {why}\n{text}"));
        }
    }
}
