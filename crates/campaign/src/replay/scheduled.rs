//! Converts the faults of a run that recorded no steps, such as one with a timed schedule.
//!
//! Steps name the replicas of one partition by role. Each starts at its original time, or once that
//! partition has the state in which the fault was injected.

use std::collections::BTreeSet;
use std::time::Duration;

use history::fault::{Fault, Moment};
use history::{History, Key, Probe};
use nemesis::{Action, Condition, FaultKind, Selector, Start, Step};
use rig::migrate::upgrade_steps;
use rig::plan::Plan;
use rig::scenario::selectors_of;

use super::aliases::{Aliases, FINAL_WAIT, renamed};
use super::faults::{convert, workload_start_ns};
use super::steps::start;
use super::{Pace, Recorded};

const AWAIT_TIMEOUT: Duration = Duration::from_secs(10);
/// Granularity of `sleep` steps. Shorter pauses are omitted.
const MIN_WAIT_MS: u64 = 100;
/// `--pause-writes` pauses for longer than this.
const MIN_PAUSE_NS: u64 = 1_000_000_000;
/// The faults whose events have all their parameters.
const SELF_CONTAINED: [FaultKind; 9] = [
    FaultKind::KILL,
    FaultKind::STOP,
    FaultKind::PAUSE,
    FaultKind::POWER_OFF,
    FaultKind::PARTITION,
    FaultKind::IMPAIR,
    FaultKind::INTERCEPT_CLIENTS,
    FaultKind::SLOW,
    FaultKind::CLOCK,
];

/// A partition's leader and ISR, as reported by the leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct State {
    pub(super) leader: String,
    pub(super) isr: BTreeSet<String>,
}

/// Steps, each with its time in the history.
type Timed = Vec<(u64, Step)>;

#[derive(Default)]
struct Schedule {
    steps: Timed,
    /// An upgrade waits for its nodes to be healed, so it needs a track of its own.
    upgrade: Timed,
    unsupported: BTreeSet<String>,
}

pub(super) fn from_faults(plan: &Plan, history: &History, partition: &Key, pace: Pace) -> Recorded {
    let id = history.probed.find(partition.as_str());
    let leaders: Vec<&Probe> =
        history.probes.iter().filter(|probe| Some(probe.key) == id && probe.leads).collect();
    // The initial replicas. Those that a reassignment adds later keep their node names.
    let full = leaders.iter().find(|it| it.state.isr.len() == plan.replication_factor as usize);
    let initial = full.map_or_default(|probe| isr(probe));
    // A node without an alias may have a replica in the replay, and so be named twice.
    let has_roles = pace == Pace::Condition || initial.len() == plan.cluster.brokers as usize;
    let aliases = leaders.first().filter(|_| has_roles).map_or_else(Aliases::default, |first| {
        Aliases::new(history.probed.get(first.node), initial.iter().map(String::as_str))
    });
    let Schedule { steps, upgrade, unsupported } = schedule(plan, history, &aliases);
    let start_ns = workload_start_ns(history);
    let at = |steps: Timed| -> Vec<Step> {
        let timed = steps.into_iter().map(|(time_ns, step)| {
            let time = Duration::from_millis(time_ns.saturating_sub(start_ns) / 1_000_000);
            Step { start: Start::At(time, None), ..step }
        });
        timed.filter(|step| pace.includes(step)).collect()
    };
    let (mut program, upgrade) = (aliases.prelude(partition), at(upgrade));
    let steps = match pace {
        Pace::Condition => on_conditions(steps, history, &leaders, partition, &aliases),
        Pace::Time { limit } => {
            let mut steps = at(steps);
            let times = || steps.iter().chain(&upgrade).filter_map(Step::time);
            program.steps.extend(times().min().map(|it| Step::from(Action::AwaitProgress(it))));
            let last = times().max().map_or_default(|it| it + FINAL_WAIT);
            let end = limit.unwrap_or_else(|| last.max(load_duration(plan, history)));
            steps.push(Step { start: Start::At(end, None), ..Action::Load(false).into() });
            steps
        }
    };
    if upgrade.is_empty() {
        program.steps.extend(steps);
    } else {
        program.add_track(upgrade);
        program.add_track(steps);
    }
    Recorded { program, unsupported }
}

fn isr(probe: &Probe) -> BTreeSet<String> {
    probe.state.isr.iter().map(|id| format!("n{id}")).collect()
}

/// Returns the planned duration of the workload, or less if the run ended early.
fn load_duration(plan: &Plan, history: &History) -> Duration {
    let last_ns = history.operations.iter().map(|op| op.invoked_ns).max().unwrap_or(0);
    let recorded_ms = last_ns.saturating_sub(workload_start_ns(history)) / 1_000_000;
    Duration::from_millis(recorded_ms.min(plan.time_limit_ms.saturating_add(plan.warm_up_ms)))
}

fn schedule(plan: &Plan, history: &History, aliases: &Aliases) -> Schedule {
    let (mut schedule, is_own) = (Schedule::default(), history.plan.is_some());
    let mut steps = Vec::new();
    for fault in history.all_faults().possible() {
        let (text, time_ns) = (request(fault, history), fault.requested.time_ns);
        let upgrade = text.as_ref().and_then(|text| format!("ensure {text}").parse::<Step>().ok());
        if let Some(step) = upgrade.filter(|_| !is_of_program(fault)) {
            // `ensure` repeats its attempts by itself.
            if schedule.upgrade.last().is_none_or(|last| last.1 != step) {
                schedule.upgrade.push((time_ns, step));
            }
            continue;
        }
        // The final restarts follow from the plan, and a fault without an ID is a part of another.
        if is_own && !is_of_program(fault) {
            continue;
        }
        // A plan has the steps of its script, which the events of earlier releases lack.
        let script = plan.nemesis.script.iter().filter(|_| is_own);
        let scripted = script.filter(|it| it.id == fault.id).map(|it| it.action.to_string()).next();
        let requested = || as_requested(fault, text.as_ref().or(scripted.as_ref())?, aliases);
        let found = match FaultKind::try_from(fault.name.clone()) {
            _ if fault.id.is_none() => None,
            Ok(kind) if SELF_CONTAINED.contains(&kind) => {
                as_observed(fault, aliases).or_else(requested)
            }
            // The node may never have made the call, so a kill is no substitute.
            Ok(FaultKind::CRASH_AT) => requested(),
            _ => requested().or_else(|| as_observed(fault, aliases)),
        };
        match found {
            Some(found) => steps.extend(found),
            None => drop(schedule.unsupported.insert(fault.name.clone())),
        }
    }
    steps.sort_by_key(|(moment, _)| *moment);
    if plan.pause_writes {
        schedule.steps = write_pauses(history);
    }
    schedule.steps.extend(steps.into_iter().map(|(moment, step)| (moment.time_ns, step)));
    schedule.steps.sort_by_key(|(time_ns, _)| *time_ns);
    schedule
}

/// Returns true if a step can have the ID of `fault`. Larger IDs are for the faults that the rig adds.
fn is_of_program(fault: &Fault) -> bool {
    fault.id.is_some_and(|id| u32::try_from(id).is_ok())
}

/// Returns the text of the step that requested `fault`.
fn request(fault: &Fault, history: &History) -> Option<String> {
    let position = history.nemesis.binary_search_by_key(&fault.requested.index, |it| it.index);
    history.nemesis[position.ok()?].value["step"].as_str().map(upgrade_steps)
}

/// Returns the steps that inject and heal a fault with the recorded targets and parameters.
fn as_observed(fault: &Fault, aliases: &Aliases) -> Option<Vec<(Moment, Step)>> {
    let mut steps = Vec::new();
    for step in convert(fault, aliases).filter(|it| !it.is_empty())? {
        let heal = step.heal().map(|it| Action::HealStep(it).may_fail());
        steps.push((fault.requested, Action::FaultStep(step).may_fail()));
        steps.extend(heals(fault, heal, aliases));
    }
    Some(steps)
}

/// Returns the step `text`, which injected `fault`, and its heals.
fn as_requested(fault: &Fault, text: &str, aliases: &Aliases) -> Option<Vec<(Moment, Step)>> {
    let id = fault.id.filter(|_| is_of_program(fault))?;
    let step: Step = text.parse().ok()?;
    step.fault().filter(|kind| kind.spec().name == fault.name)?;
    // Only the `step` events say what a name stood for.
    if selectors_of(&step).any(|it| matches!(it, Selector::Named(_))) {
        return None;
    }
    // The target of `inject` cannot be an alias.
    let step = renamed(text, &aliases.names()).unwrap_or(step);
    let injection = (fault.requested, Step { id: Some(id), ..step.action.may_fail() });
    Some([vec![injection], heals(fault, Some(Action::Heal(id).may_fail()), aliases)].concat())
}

/// Returns the heals of `fault`. The step `whole` ends it, after any that healed only some nodes.
fn heals(fault: &Fault, whole: Option<Step>, aliases: &Aliases) -> Vec<(Moment, Step)> {
    let (mut steps, mut active) = (Vec::new(), fault.nodes());
    // Only the first request is known by its own event.
    let mut moments =
        fault.heal_requested.into_iter().chain(fault.heals.iter().skip(1).map(|it| it.at));
    for (partial, moment) in
        fault.heals.iter().take_while(|it| !it.later.is_empty()).zip(&mut moments)
    {
        let nodes = aliases.all(active.iter().filter(|it| !partial.later.contains(it)));
        steps.extend(nodes.and_then(|it| start(&it)).map(|it| (moment, it.action.may_fail())));
        active = &partial.later;
    }
    steps.extend(moments.next().zip(whole));
    steps
}

/// Returns the pauses of `--pause-writes`, which a history shows as gaps between sends from the start
/// of a fault.
fn write_pauses(history: &History) -> Timed {
    let sends = history.operations.iter().filter(|op| op.sends > 0);
    let mut times: Vec<u64> = sends.map(|op| op.invoked_ns).collect();
    times.sort_unstable();
    let mut steps = Vec::new();
    for gap in times.windows(2).filter(|gap| gap[1] - gap[0] >= MIN_PAUSE_NS) {
        let faults = history.all_faults().attempts.iter().filter(|fault| is_of_program(fault));
        let distance = |start_ns: &u64| start_ns.abs_diff(gap[0]);
        let nearest = faults.map(|fault| fault.requested.time_ns).min_by_key(distance);
        if let Some(start_ns) = nearest.filter(|it| distance(it) < MIN_PAUSE_NS / 2) {
            let pause = [(start_ns, false), (gap[1], true)];
            steps.extend(pause.map(|(time_ns, on)| (time_ns, Action::Writes(on).into())));
        }
    }
    steps
}

/// Precedes each step with waits for the changes of `partition` since the previous one.
fn on_conditions(
    timed: Timed,
    history: &History,
    leaders: &[&Probe],
    partition: &Key,
    aliases: &Aliases,
) -> Vec<Step> {
    let state_of = |probe: &Probe| State {
        leader: history.probed.get(probe.node).to_owned(),
        isr: isr(probe),
    };
    let mut steps = Vec::new();
    let mut state = leaders.first().map_or_default(|probe| state_of(probe));
    let mut previous_ns = workload_start_ns(history);
    for (time_ns, step) in timed {
        if let Some(probe) = latest_change(leaders, time_ns)
            && state_of(probe) != state
        {
            let changes = changes(partition, aliases, &state, &state_of(probe)).into_iter();
            steps.extend(changes.map(|it| Action::Await(it, AWAIT_TIMEOUT).may_fail()));
            previous_ns = previous_ns.max(probe.answered_ns);
            state = state_of(probe);
        }
        steps.extend(sleep(previous_ns, time_ns));
        steps.push(step);
        previous_ns = time_ns;
    }
    steps.push(Action::Wait(FINAL_WAIT).into());
    steps
}

/// Returns the step that sleeps from one time to another, unless they are close.
pub(super) fn sleep(from_ns: u64, to_ns: u64) -> Option<Step> {
    let wait_ms = to_ns.saturating_sub(from_ns) / 1_000_000 / MIN_WAIT_MS * MIN_WAIT_MS;
    (wait_ms > 0).then(|| Action::Wait(Duration::from_millis(wait_ms)).into())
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
    use serde_json::{Value, json};

    use super::super::fixtures::{fault, history, probe, send};
    use super::*;

    fn steps(events: &[Value]) -> Recorded {
        from_faults(&Plan::default(), &history(events.to_vec()), &Key::new("t", 0), Pace::Condition)
    }

    fn lines(recorded: &Recorded) -> Vec<String> {
        recorded.program.steps.iter().map(Step::to_string).collect()
    }

    /// Returns the steps by time of a run of `plan` that sends at these multiples of 500 ms.
    fn timed(plan: &Plan, sends: &[u64], events: &[Value], limit: Option<Duration>) -> Recorded {
        let mut events =
            [events, &sends.iter().map(|it| send(it * 500, "t-0")).collect::<Vec<_>>()].concat();
        events.sort_by_key(|event| event["time"].as_u64());
        let mut history = history(events);
        history.plan = Some(json!({}));
        from_faults(plan, &history, &Key::new("t", 0), Pace::Time { limit })
    }

    #[test]
    fn fault_without_its_parameters_is_repeated_by_its_step_or_omitted() {
        let events = [
            probe(10, 2, true, &[1, 2, 3]),
            fault(
                1000,
                "disk-full",
                r#""id":1,"phase":"asked","nodes":["n2"],"step":"fill-disk n2 but 1KiB""#,
            ),
            fault(2000, "reassign", r#""id":2,"phase":"asked","step":"inject reassign seed=7""#),
            fault(2001, "reassign", r#""key":"t-0","to":["n1"]"#),
            fault(3000, "free-disk", r#""id":1,"phase":"asked","of":"fill-disk n2""#),
            fault(4000, "crash-at", r#""id":3,"phase":"asked","nodes":["n1"],"target":"one""#),
            fault(
                5000,
                "spoil",
                r#""id":4,"phase":"asked","step":"corrupt t-0 on L by truncate 9""#,
            ),
            // The final restart.
            fault(9000, "kill", r#""id":1099511627777,"phase":"asked","nodes":["n1"]"#),
        ];
        let recorded = timed(&Plan::default(), &[0, 16], &events, None);
        let expected = [
            "await progress at 1s",
            "at 1s: try fill-disk A but 1KiB as 1",
            "at 2s: try inject reassign seed=7 as 2",
            "at 3s: try heal 1",
            "at 8s: load off",
        ];
        assert_eq!(lines(&recorded)[3..], expected);
        assert_eq!(Vec::from_iter(recorded.unsupported), ["crash-at", "spoil"]);
        let limited = timed(&Plan::default(), &[0, 16], &events, Some(Duration::from_millis(1500)));
        assert_eq!(lines(&limited)[4..], [expected[1], "at 1500ms: load off"]);
    }

    #[test]
    fn upgrade_keeps_its_track_and_writes_pause_where_they_did() {
        let upgrade = |time_ms, id: u64| {
            let fields = format!(r#""id":{},"nodes":["n1"],"step":"upgrade n1""#, (1 << 41) + id);
            fault(time_ms, "upgrade", &fields)
        };
        let events = [
            upgrade(500, 0),
            upgrade(700, 1),
            fault(1100, "kill", r#""id":1,"phase":"asked","nodes":["n2","n3"]"#),
            fault(2000, "start", r#""id":1,"phase":"asked","of":"kill","later":["n3"]"#),
            fault(
                2100,
                "start",
                r#""id":1,"phase":"done","of":"kill","later":["n3"],"outcome":"healed""#,
            ),
            fault(3000, "start", r#""id":1,"phase":"asked","of":"kill""#),
            fault(3000, "start", r#""id":1,"phase":"done","of":"kill","outcome":"healed""#),
        ];
        let mut plan = Plan::default();
        plan.pause_writes = true;
        assert_eq!(
            lines(&timed(&plan, &[0, 1, 2, 9, 10, 20], &events, None)).join("; "),
            "load on; await progress at 500ms; track; at 500ms: ensure upgrade n1; track; \
             at 1100ms: writes off; at 1100ms: try kill n2,n3; at 2s: try start n2; \
             at 3s: try start n2,n3; at 4500ms: writes on; at 10s: load off"
        );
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
