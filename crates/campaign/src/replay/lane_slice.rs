//! Builds variations of a failed lane, which run side by side on one cluster.
//!
//! A history does not say which steps a lane was at during a fault, and each of its partitions met
//! that fault in another role. Many cheap guesses replace one exact one.

use std::time::Duration;

use history::History;
use history::lane::{LaneEvent, LanePlan, Step as LaneStep};
use nemesis::{Action, Step};
use rig::plan::Plan;
use workloads::mix_lanes;

/// The numbers of phases that a variation keeps.
const PREFIXES: [usize; 4] = [1, 2, 4, 8];
/// The pause after each former phase, in which segments roll and the cleaner runs.
const PAUSE: LaneStep = LaneStep::Sleep { ms: 500 };
/// The steps between two faults, and the time that they may take.
const STEPS_PER_PHASE: usize = 5;
const PHASE_TIMEOUT: Duration = Duration::from_secs(1);
/// The first steps of a lane, which create its topic and start its producer.
const SETUP_STEPS: usize = 3;
/// The variations that differ only in the steps that meet the faults.
const SHIFTS: usize = 3;
/// The most partitions of a lane that are tried alone.
const MAX_PARTITIONS: usize = 3;

type Phases = Vec<Vec<LaneStep>>;

/// Returns the lane of the mix that had `topic`.
pub(super) fn lane_of(plan: &Plan, history: &History, topic: &str) -> Option<LanePlan> {
    let started = history.lanes.iter().find(
        |it| matches!(&it.value.event, LaneEvent::Started { topic: own, .. } if own == topic),
    )?;
    lane_named(plan, &started.value.lane)
}

pub(super) fn lane_named(plan: &Plan, name: &str) -> Option<LanePlan> {
    let mut lanes = mix_lanes(plan.seed, plan.expected_ms()).into_iter();
    let mut lane = lanes.find(|it| it.name == name)?;
    // Brokers are indexes modulo their count, and small ones are easier to read.
    let count = u8::try_from(plan.cluster.brokers).ok()?;
    for step in lane.phases.iter_mut().flatten() {
        let brokers: Vec<_> = match step {
            LaneStep::Create { replicas, .. } => replicas.iter_mut().flatten().collect(),
            LaneStep::Lead { broker: Some(broker), .. } | LaneStep::ReadReplica { broker, .. } => {
                vec![broker]
            }
            _ => Vec::new(),
        };
        for broker in brokers {
            *broker = broker.checked_rem(count)?;
        }
    }
    Some(lane)
}

/// Returns the steps and the lanes of a scenario without faults: the first phases of each of `lanes`.
pub(super) fn without_faults(lanes: &[LanePlan]) -> (Vec<Step>, Vec<LanePlan>) {
    let variations = |lane| prefixes(lane, |start, _| vec![start]);
    (vec![Action::Lanes(0, Duration::ZERO).into()], lanes.iter().flat_map(variations).collect())
}

/// Like [`without_faults`], but runs one more phase after `outage`.
pub(super) fn around(lanes: &[LanePlan], outage: &[Step]) -> (Vec<Step>, Vec<LanePlan>) {
    let [before, after] = [0, 1].map(|phase| [Action::Lanes(phase, Duration::ZERO).into()]);
    let variations = |lane| prefixes(lane, |start, next| vec![start, next]);
    ([&before, outage, &after].concat(), lanes.iter().flat_map(variations).collect())
}

/// Returns variations of `lane`, on each partition alone and on all. `phases_of` receives the steps
/// of its first phases, and those of the next one.
fn prefixes(
    lane: &LanePlan,
    phases_of: fn(Vec<LaneStep>, Vec<LaneStep>) -> Phases,
) -> Vec<LanePlan> {
    let mut all = Vec::new();
    for phases in of_each_partition(&lane.phases).into_iter().chain([lane.phases.clone()]) {
        for count in PREFIXES {
            let start = phases.iter().take(count).flat_map(|it| it.iter().cloned().chain([PAUSE]));
            all.push(phases_of(start.collect(), phases.get(count).cloned().unwrap_or_default()));
        }
    }
    all.dedup();
    named(&lane.name, all)
}

/// Runs a phase in each state of `slice`, on one partition that has the roles of the slice.
pub(super) fn with_faults(lane: &LanePlan, slice: &[Step]) -> (Vec<Step>, Vec<LanePlan>) {
    let (mut steps, mut count) = (vec![Action::Lanes(0, Duration::ZERO).into()], 1);
    let mut add_phase = |steps: &mut Vec<Step>| {
        steps.push(Action::LanesWithin(count, PHASE_TIMEOUT).into());
        count += 1;
    };
    for step in slice {
        if step.acts() && !step.follows && steps.last().is_some_and(|last: &Step| !last.acts()) {
            add_phase(&mut steps);
        }
        steps.push(step.clone());
    }
    add_phase(&mut steps);
    let mut all = Vec::new();
    for phases in of_each_partition(&lane.phases) {
        let mut own = phases.concat();
        for step in &mut own {
            if let LaneStep::Create { replicas, .. } = step {
                *replicas = vec![(0..).take(replicas[0].len()).collect()];
            }
        }
        let mut fixed = own.clone();
        fixed.retain(|it| !matches!(it, LaneStep::Lead { .. }));
        for steps in [fixed, own] {
            let (setup, body) = steps.split_at(SETUP_STEPS.min(steps.len()));
            for shift in 0..SHIFTS {
                let mut rest = body.iter().cloned().cycle().skip(shift * body.len() / SHIFTS);
                let mut phases: Phases =
                    (0..count).map(|_| rest.by_ref().take(STEPS_PER_PHASE).collect()).collect();
                phases[0].splice(..0, setup.iter().cloned());
                all.push(phases);
            }
        }
    }
    (steps, named(&lane.name, all))
}

pub(super) fn named(name: &str, all: Vec<Phases>) -> Vec<LanePlan> {
    let lane =
        |(number, phases)| LanePlan { name: format!("{name}-{number}"), compared: false, phases };
    all.into_iter().enumerate().map(lane).collect()
}

/// Drops the brief phases in which `lane` has no steps.
pub(super) fn without_empty_phases(mut steps: Vec<Step>, lane: &mut LanePlan) -> Vec<Step> {
    let phases = std::mem::take(&mut lane.phases);
    steps.retain_mut(|step| {
        let is_brief = matches!(step.action, Action::LanesWithin(..));
        let (Action::Lanes(phase, _) | Action::LanesWithin(phase, _)) = &mut step.action else {
            return true;
        };
        let own = phases.get(*phase).cloned().unwrap_or_default();
        let is_kept = !(is_brief && own.is_empty());
        *phase = lane.phases.len();
        lane.phases.extend(is_kept.then_some(own));
        is_kept
    });
    steps
}

/// Returns, for each partition of a lane, a lane that has only that one.
fn of_each_partition(phases: &Phases) -> Vec<Phases> {
    let Some(LaneStep::Create { replicas, .. }) = phases.iter().flatten().next() else {
        return Vec::new();
    };
    let count = replicas.len();
    let only = |index: usize, step: &LaneStep| {
        let mut step = step.clone();
        match &mut step {
            LaneStep::AddPartition => return None,
            LaneStep::Create { replicas, .. } => *replicas = vec![replicas.get(index)?.clone()],
            step => match partition_of(step) {
                Some(partition) if usize::from(*partition) % count != index => return None,
                Some(partition) => *partition = 0,
                None => {}
            },
        }
        Some(step)
    };
    let of = |index| {
        phases.iter().map(|it| it.iter().filter_map(|it| only(index, it)).collect()).collect()
    };
    (0..count.min(MAX_PARTITIONS)).map(of).collect()
}

const fn partition_of(step: &mut LaneStep) -> Option<&mut u8> {
    use LaneStep as S;
    match step {
        S::Reassign { partition, .. }
        | S::CancelReassignment { partition }
        | S::Elect { partition }
        | S::Lead { partition, .. }
        | S::MoveReplica { partition, .. }
        | S::Offload { partition }
        | S::Produce { partition, .. }
        | S::Resend { partition }
        | S::DeleteRecords { partition, .. }
        | S::Read { partition, .. }
        | S::ReadReplica { partition, .. }
        | S::Lookup { partition }
        | S::Commit { partition, .. }
        | S::DeleteOffset { partition } => Some(partition),
        _ => None,
    }
}
