//! Converts a run's recorded faults to scenario steps. Steps identify nodes by role, and wait for
//! the partition state in which the original fault was injected.

use std::collections::BTreeSet;
use std::time::Duration;

use history::fault::{FaultPhase, StepValue};
use history::{At, History, Key, Probe};
use nemesis::{Action, Condition, Program, Step};
use rig::migrate::upgrade_steps;
use rig::plan::Plan;

use super::aliases::Aliases;
use super::faults::{timeline, workload_start_ns};

const AWAIT_TIMEOUT: Duration = Duration::from_secs(10);
/// Granularity of `sleep` steps. Shorter pauses are omitted.
const MIN_WAIT_MS: u64 = 100;

/// The result of converting a run's faults.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Recorded {
    pub program: Program,
    /// The names of the faults that no step can repeat.
    pub unsupported: BTreeSet<String>,
}

/// A partition's leader and ISR, as reported by the leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct State {
    pub(super) leader: String,
    pub(super) isr: BTreeSet<String>,
}

/// Returns the steps of a run that had steps, and otherwise derives them from its fault events,
/// relative to `partition`.
pub fn recorded_steps(plan: &Plan, history: &History, partition: &Key) -> Recorded {
    let executed = history.faults().steps.iter().map(|event| &event.value);
    let program = plan.program().ok().filter(|_| plan.scenario.is_some() || plan.has_episodes());
    let mut unsupported = BTreeSet::new();
    let steps = if let Some(Program { mut steps }) = program {
        if plan.is_steered() {
            let (own, executed) = as_executed(steps, &history.faults().steps);
            let blocks = executed_blocks(&own, &executed);
            steps = blocks.into_iter().flat_map(|block| block.1).collect();
        } else if let Some(last) = executed.max_by_key(|step| step.number) {
            // The program is generated again, and may have steps that the recorded number omits.
            let first = last.number.and_then(|it| usize::try_from(it).ok()).unwrap_or(usize::MAX);
            let action = upgrade_steps(&last.step).parse::<Step>().ok().map(|step| step.action);
            let is_last = |number: &usize| Some(&steps[number - 1].action) == action.as_ref();
            steps.truncate((first.max(1)..=steps.len()).find(is_last).unwrap_or(first));
        }
        if plan.scenario.is_none() {
            // The executed episodes need no time limit, and no track unless an application's
            // faults run beside them.
            steps.retain(|step| match step.action {
                Action::End
                | Action::AwaitProgress(_)
                | Action::AwaitHealed
                | Action::AwaitCycle(_) => false,
                Action::Track => plan.cluster.app.is_some() && !plan.is_steered(),
                _ => true,
            });
            steps.dedup_by(|a, b| a.action == Action::Track && b.action == Action::Track);
        }
        steps
    } else {
        let started = executed.filter(|step| step.phase == Some(FaultPhase::Started));
        let parse = |text: &String| {
            upgrade_steps(text).parse().map_err(|_| unsupported.insert(text.clone())).ok()
        };
        started.map(|step| &step.step).filter_map(parse).collect()
    };
    if steps.is_empty() {
        return from_faults(history, partition, plan.replication_factor);
    }
    Recorded { program: Program { steps }, unsupported }
}

/// Returns the program of a steered run, and the events of its steps. Another release generates other
/// episodes from the same plan. The steps of its run are therefore the recorded ones, numbered anew.
fn as_executed(steps: Vec<Step>, executed: &[At<StepValue>]) -> (Vec<Step>, Vec<At<StepValue>>) {
    let started = executed.iter().filter(|it| it.value.phase == Some(FaultPhase::Started));
    let is_generated = |value: &StepValue| {
        let position = value.number.and_then(|it| usize::try_from(it).ok()?.checked_sub(1));
        position.and_then(|it| steps.get(it)).is_some_and(|step| step.command() == value.step)
    };
    if started.clone().all(|it| is_generated(&it.value)) {
        return (steps, executed.to_vec());
    }
    let parsed =
        started.filter_map(|it| Some((upgrade_steps(&it.value.step).parse::<Step>().ok()?, it)));
    // Those belong to the track that ends the run.
    let own =
        parsed.filter(|(step, _)| !matches!(step.action, Action::End | Action::AwaitCycle(_)));
    let numbered = (1..).zip(own).map(|(number, (step, event))| {
        let mut event = event.clone();
        event.value.number = Some(number);
        (step, event)
    });
    numbered.unzip()
}

/// Returns the steps before the first `aim`, and then the blocks that were started, in that order and
/// with the index of their first event. Without their `aim` steps, a replay cannot reorder them.
fn executed_blocks(steps: &[Step], executed: &[At<StepValue>]) -> Vec<(u64, Vec<Step>)> {
    let started = executed.iter().filter(|step| step.value.phase == Some(FaultPhase::Started));
    let numbers =
        started.filter_map(|it| Some((it.index, usize::try_from(it.value.number?).ok()?)));
    let is_aim = |number: usize| steps.get(number.wrapping_sub(1)).and_then(Step::aims).is_some();
    let block = |start: usize| steps[start..].iter().take_while(|step| step.aims().is_none());
    let starts = std::iter::once((0, 0)).chain(numbers.filter(|it| is_aim(it.1)));
    starts.map(|(index, start)| (index, block(start).cloned().collect())).collect()
}

/// Returns the parts of a steered run in which an anomaly with the events `evidence` most likely
/// began: the episode of the last such event up to that event, all of it, and its predecessor too.
pub fn suspected_episodes(plan: &Plan, history: &History, evidence: &[u64]) -> Vec<Program> {
    let executed = &history.faults().steps;
    // The final reads prove a loss, but not when it happened.
    let end = executed.last().map_or(0, |step| step.index);
    let last = evidence.iter().copied().filter(|index| *index <= end).max();
    match (plan.program(), last) {
        (Ok(program), Some(event)) if plan.is_steered() => {
            let (steps, executed) = as_executed(program.steps, executed);
            episodes_before(&steps, &executed, event)
        }
        _ => Vec::new(),
    }
}

fn episodes_before(steps: &[Step], executed: &[At<StepValue>], event: u64) -> Vec<Program> {
    let blocks = executed_blocks(steps, executed);
    let Some(last) = blocks.iter().rposition(|it| it.0 <= event).filter(|it| *it > 0) else {
        return Vec::new();
    };
    let (start, own) = &blocks[last];
    let started = executed.iter().filter(|it| (*start..=event).contains(&it.index));
    let numbers = started.filter(|it| it.value.phase == Some(FaultPhase::Started));
    let numbers: Vec<u64> = numbers.filter_map(|it| it.value.number).collect();
    let reached =
        numbers.last().zip(numbers.first()).map_or(0, |(last, aim)| last.saturating_sub(*aim));
    // The next step may be the one that makes the evidence last.
    let mut head = usize::try_from(reached).unwrap_or(own.len()).saturating_add(1).min(own.len());
    head += own[head..].iter().take_while(|step| step.follows).count();
    let before = Some(&blocks[last - 1].1).filter(|_| last > 1);
    let parts =
        [Some(own[..head].to_vec()), Some(own.clone()), before.map(|it| [&**it, own].concat())];
    let load = blocks[0].1.iter().filter(|step| matches!(step.action, Action::Load(_)));
    let programs = parts.into_iter().flatten().map(|part| Program {
        steps: load.clone().cloned().chain(without_first_election(part)).collect(),
    });
    let mut programs: Vec<_> = programs.collect();
    programs.dedup();
    programs
}

/// Omits the election with which an episode starts, because a new cluster has its preferred leaders.
fn without_first_election(mut steps: Vec<Step>) -> Vec<Step> {
    let first = steps.iter().take_while(|step| matches!(step.action, Action::Let(..))).count();
    if let [election, wait, ..] = &steps[first..]
        && election.action == Action::ElectAll
        && matches!(wait.action, Action::Await(Condition::LeaderIs(..), _))
    {
        steps.drain(first..first + 2);
    }
    steps
}

fn from_faults(history: &History, partition: &Key, replicas: u32) -> Recorded {
    let id = history.probed.find(partition.as_str());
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
        leader: history.probed.get(probe.node).to_owned(),
        isr: isr(probe).into_iter().collect(),
    };
    let timeline = timeline(history, &aliases);
    let mut steps = Vec::new();
    let mut state = leaders.first().map(|probe| state_of(probe)).unwrap_or_default();
    let mut previous_ns = workload_start_ns(history);
    for (time_ns, action) in timeline.steps {
        if let Some(probe) = latest_change(&leaders, time_ns)
            && state_of(probe) != state
        {
            let changes = changes(partition, &aliases, &state, &state_of(probe)).into_iter();
            steps.extend(changes.map(|it| Action::Await(it, AWAIT_TIMEOUT).may_fail()));
            previous_ns = previous_ns.max(probe.answered_ns);
            state = state_of(probe);
        }
        let wait_ms = time_ns.saturating_sub(previous_ns) / 1_000_000 / MIN_WAIT_MS * MIN_WAIT_MS;
        if wait_ms > 0 {
            steps.push(Action::Wait(Duration::from_millis(wait_ms)).into());
        }
        steps.push(action.may_fail());
        previous_ns = time_ns;
    }
    Recorded { program: aliases.under_load(partition, steps), unsupported: timeline.unsupported }
}

/// Returns the first sample of the leader and ISR that were current at `time_ns`.
pub(super) fn latest_change<'a>(leaders: &[&'a Probe], time_ns: u64) -> Option<&'a Probe> {
    let earlier = leaders.iter().copied().filter(|probe| probe.answered_ns < time_ns);
    let newest = earlier.clone().max_by_key(|probe| (probe.state.leader_epoch, probe.index))?;
    let epoch = earlier.filter(|probe| probe.state.leader_epoch == newest.state.leader_epoch);
    epoch.rev().take_while(|probe| probe.state.isr == newest.state.isr).last()
}

/// Returns the conditions that hold `now` and did not `before`.
pub(super) fn changes(
    partition: &Key,
    aliases: &Aliases,
    before: &State,
    now: &State,
) -> Vec<Condition> {
    let leader = Vec::from_iter(Some(&now.leader).filter(|leader| **leader != before.leader));
    let changes = [
        (Condition::LeaderIs as fn(_, _) -> _, aliases.all(leader)),
        (Condition::IsrLacks, aliases.all(before.isr.difference(&now.isr))),
        (Condition::IsrHas, aliases.all(now.isr.difference(&before.isr))),
    ];
    let known = changes.into_iter().filter_map(|(condition, nodes)| {
        Some(condition(partition.clone(), nodes.filter(|nodes| !nodes.is_empty())?))
    });
    known.collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use cluster::{NodeName, Role};
    use nemesis::{Leadership, PartitionKind, Situation};
    use rand::SeedableRng as _;
    use rand_chacha::ChaCha8Rng;

    use super::super::fixtures::{fault, history, probe, send};
    use super::*;

    fn steps(events: &[serde_json::Value]) -> Recorded {
        recorded_steps(&Plan::default(), &history(events.to_vec()), &Key::new("t", 0))
    }

    fn lines(recorded: &Recorded) -> Vec<String> {
        recorded.program.steps.iter().map(Step::to_string).collect()
    }

    /// Returns the events in which the steps with these numbers start, at ten times their number.
    fn started(numbers: impl IntoIterator<Item = u64>) -> Vec<At<StepValue>> {
        let events = numbers.into_iter().map(|number| {
            let value =
                serde_json::json!({ "number": number, "step": "", "phase": FaultPhase::Started });
            At { index: number * 10, time_ns: 0, value: serde_json::from_value(value).unwrap() }
        });
        events.collect()
    }

    #[test]
    fn steered_blocks_are_replayed_in_the_order_in_which_they_ran() {
        let text =
            "load on\naim empty-epoch\nkill n1\naim empty-epoch\nkill n2\naim empty-epoch\nkill n3";
        let started = started([1, 6, 7, 2]);
        let blocks = executed_blocks(&text.parse::<Program>().unwrap().steps, &started);
        let steps = blocks.into_iter().flat_map(|block| block.1).collect();
        assert_eq!(Program { steps }.to_string(), "load on\nkill n3\nkill n1");
    }

    #[test]
    fn episodes_of_another_release_are_those_of_its_history() {
        let generated = "load on\naim empty-epoch\nkill n1\nheal".parse::<Program>().unwrap().steps;
        for (fault, expected) in [("kill n1", "kill n1\nheal"), ("pause n2", "pause n2")] {
            let mut events = started([1, 2, 3]);
            for (event, text) in events.iter_mut().zip(["load on", "aim empty-epoch", fault]) {
                event.value.step = text.to_owned();
            }
            let (steps, events) = as_executed(generated.clone(), &events);
            let steps = executed_blocks(&steps, &events).remove(1).1;
            assert_eq!(Program { steps }.to_string(), expected);
        }
    }

    #[test]
    fn suspected_episodes_end_with_the_one_of_the_event() {
        let text = "load on\nawait progress\naim empty-epoch\nkill n1\naim empty-epoch\n\
                    kill n2\nkill n3\nthen sleep 1s\nheal\naim empty-epoch\nkill n4";
        let (steps, executed) = (text.parse::<Program>().unwrap().steps, started(1..=11));
        let texts = |event| {
            let programs = episodes_before(&steps, &executed, event).into_iter();
            programs.map(|it| it.to_string().replace('\n', "; ")).collect::<Vec<_>>()
        };
        let head = "kill n2; kill n3; then sleep 1s";
        let expected = [
            format!("load on; {head}"),
            format!("load on; {head}; heal"),
            format!("load on; kill n1; {head}; heal"),
        ];
        assert_eq!(texts(65), expected);
        assert_eq!(texts(45), ["load on; kill n1"]);
        assert!(texts(25).is_empty());
    }

    #[test]
    fn only_an_election_before_the_first_fault_is_omitted() {
        let election = "elect all\nawait leader of t-0 is L";
        let program: Program =
            format!("let L = n1\n{election}\nkill L\n{election}").parse().unwrap();
        let steps = without_first_election(without_first_election(program.steps));
        assert_eq!(Program { steps }.to_string(), format!("let L = n1\nkill L\n{election}"));
    }

    #[test]
    fn fault_parameters_are_kept_and_invalid_ones_make_the_fault_unsupported() {
        let rule = "hold requests Produce from clients to n2,n4 first 1";
        let recorded = steps(&[
            probe(10, 2, true, &[1, 2, 3]),
            fault(20, "impair", r#""id":1,"phase":"asked","links":["n2->n1"],"by":"delay=5ms""#),
            fault(30, "repair", r#""id":1,"phase":"asked","of":"impair""#),
            fault(40, "intercept-clients", &format!(r#""id":2,"messages":"{rule}""#)),
            fault(50, "slow", r#""id":3,"nodes":["n3"],"kbit_per_s":20"#),
            fault(60, "kill", r#""id":4,"nodes":["n1\nkill all"]"#),
            fault(70, "pause", r#""id":5,"nodes":[]"#),
        ]);
        assert_eq!(
            lines(&recorded)[3..7],
            [
                "try impair-one-way A from B by delay=5ms",
                "try repair A from B by delay=5ms",
                "try hold requests Produce from clients to A,n4 first 1",
                "try throttle C to 20kbit",
            ]
        );
        assert_eq!(Vec::from_iter(recorded.unsupported), ["kill", "pause"]);
    }

    #[test]
    fn skipped_fault_is_not_replayed_and_time_starts_with_the_workload() {
        let recorded = steps(&[
            send(20_000, "t-0"),
            fault(21_000, "kill", r#""id":1,"phase":"asked","nodes":["n3"]"#),
            fault(21_000, "kill", r#""id":1,"phase":"done","outcome":"skipped""#),
            fault(22_000, "clock", r#""id":2,"nodes":["n1"],"offset_ms":4000"#),
        ]);
        assert_eq!(lines(&recorded)[1..3], ["sleep 2s", "try set-clock n1 by +4000ms"]);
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
            lines(&recorded),
            [
                "load on",
                "let A = leader of t-0",
                "let B,C = followers of t-0",
                "sleep 1s",
                "try kill C",
                "try await isr of t-0 lacks C within 10s",
                "sleep 500ms",
                "try partition A from B",
                "try partition-one-way A from clients",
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
            let links = shape.links(&situation, None.into(), &mut rng).unwrap();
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
            let text = recorded.program.to_string();
            assert!(
                text.contains("try partition") && text.contains("try heal-partition"),
                "{shape}: {text}"
            );
            assert_eq!(text.parse(), Ok(recorded.program), "{shape}");
        }
    }
}
