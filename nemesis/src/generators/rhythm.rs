//! The schedule of faults and heals: a pure function of the plan and the seed.

use std::collections::BTreeMap;

use rand::seq::{IndexedRandom, SliceRandom};
use rand::{Rng, RngExt};
use serde::{Deserialize, Serialize};

use crate::catalog::FaultKind;
use crate::compat::{Inject, Step, StepAction, Target};
use crate::partition::PartitionKind;
use crate::spec::{Needs, Victims};
use crate::target::NodeTarget;

/// The fault configuration of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NemesisPlan {
    /// Faults to rotate through. If empty, none are generated.
    pub faults: Vec<FaultKind>,
    /// Faults omitted from `all` because they are unavailable, each with the reason.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub left_out: BTreeMap<FaultKind, String>,
    /// Targets to choose from. Empty means [`Target::USUAL`].
    pub targets: Vec<Target>,
    /// Network partition shapes to choose from. Empty means all that fit the cluster.
    pub partitions: Vec<PartitionKind>,
    /// Time between the starts of consecutive faults.
    pub interval_ms: u64,
    #[serde(default)]
    pub rhythm: Rhythm,
    /// Scripted steps that replace the rotation. See [`crate::parse_script`].
    pub script: Vec<Step>,
}

/// The timing pattern of a schedule.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Rhythm {
    /// One fault per interval.
    #[default]
    Steady,
    /// Several faults in quick succession, followed by as many quiet intervals.
    Bursts,
    /// Each fault starts as soon as the previous one has taken effect, and all target the replicas
    /// of one partition. The caller generates them, so the schedule is empty.
    Incidents,
}

/// Number of faults per burst.
const BURST: u64 = 3;
/// Gap between the faults of a burst, as a fraction of the interval.
const BURST_SHARE: f64 = 0.15;

impl NemesisPlan {
    /// Returns true if the rotation or the script includes `fault`.
    pub fn uses(&self, fault: FaultKind) -> bool {
        let in_script = |step: &Step| match &step.action {
            StepAction::Inject(inject) => inject.fault == fault,
            StepAction::FaultStep(fault_step) => fault_step.kind() == fault,
            StepAction::Heal | StepAction::HealStep(_) => false,
        };
        self.faults.contains(&fault) || self.script.iter().any(in_script)
    }

    /// Returns true if the rotation can inject `fault` into an instance or a service.
    pub(crate) fn fits_auxiliary_nodes(&self, fault: FaultKind) -> bool {
        fault.check_auxiliary(None).is_ok()
            && !(fault.has_shape() && self.auxiliary_shapes().is_empty())
    }

    fn auxiliary_shapes(&self) -> Vec<PartitionKind> {
        let mut shapes = Vec::from(PartitionKind::FOR_AUXILIARY_NODES);
        shapes.retain(|shape| self.partitions.is_empty() || self.partitions.contains(shape));
        shapes
    }

    /// Returns the plan's faults that require a special cluster capability, each with that
    /// capability.
    pub fn needs(&self) -> impl Iterator<Item = (FaultKind, Needs)> {
        let needed = FaultKind::all().filter(|fault| self.uses(*fault));
        let by_steps = self.script.iter().filter_map(|step| match &step.action {
            StepAction::FaultStep(fault_step) => Some(fault_step),
            _ => None,
        });
        needed
            .map(|fault| (fault, fault.spec().needs))
            .chain(by_steps.flat_map(|step| step.needs().map(|needs| (step.kind(), needs))))
            .filter(|(_, needs)| *needs != Needs::Nothing)
    }
}

/// Minimum remaining run time for starting a fault, as a fraction of the interval.
const MIN_REMAINING_SHARE: f64 = 0.3;
/// Fault-free period at the start of a run, as a fraction of the interval.
const LEAD_SHARE: f64 = 0.4;
/// Probability that a fault lasts into the next interval.
const OVERLAP_PROBABILITY: f64 = 0.3;

/// Generates the time-ordered schedule for a run of `time_limit_ms` on `nodes` nodes.
///
/// Each round injects every fault kind once, in random order, and ends with a quiet interval in
/// which the cluster can recover. Some faults overlap the next one. All are healed by the time
/// limit.
pub fn schedule(
    plan: &NemesisPlan,
    nodes: usize,
    time_limit_ms: u64,
    rng: &mut impl Rng,
) -> Vec<Step> {
    if !plan.script.is_empty() {
        return plan.script.clone();
    }
    if plan.rhythm == Rhythm::Incidents {
        return Vec::new();
    }
    let interval = plan.interval_ms as f64;
    let limit = time_limit_ms as f64;
    let (shapes, auxiliary_shapes) = (shapes(plan, nodes), plan.auxiliary_shapes());
    let mut steps = Vec::new();
    let mut round: Vec<FaultKind> = Vec::new();
    let mut begins = interval * LEAD_SHARE;
    let mut id = 0;
    while !plan.faults.is_empty() && begins + interval * MIN_REMAINING_SHARE <= limit {
        if round.is_empty() {
            if id > 0 {
                begins += interval;
            }
            round.clone_from(&plan.faults);
            round.shuffle(rng);
        }
        if begins + interval * MIN_REMAINING_SHARE > limit {
            break;
        }
        let Some(fault) = round.pop() else { break };
        id += 1;
        let share = if rng.random_bool(OVERLAP_PROBABILITY) {
            rng.random_range(1.1..1.7)
        } else {
            rng.random_range(0.5..0.9)
        };
        let ends = (begins + interval * share).min(limit);
        let target = choose_target(plan, fault, rng);
        let shapes =
            if target.as_ref().is_some_and(is_auxiliary) { &auxiliary_shapes } else { &shapes };
        let inject = StepAction::Inject(Inject {
            fault,
            target,
            partition: (fault.has_shape()).then(|| shapes.choose(rng).copied()).flatten(),
            choice: rng.random(),
        });
        steps.push(Step { at_ms: whole_ms(begins), id, action: inject });
        steps.push(Step { at_ms: whole_ms(ends), id, action: StepAction::Heal });
        begins += match plan.rhythm {
            Rhythm::Steady | Rhythm::Incidents => interval,
            Rhythm::Bursts if id % BURST == 0 => interval * BURST as f64,
            Rhythm::Bursts => interval * BURST_SHARE,
        };
    }
    steps.sort_by_key(|step| (step.at_ms, step.id));
    steps
}

pub(super) fn is_auxiliary(target: &Target) -> bool {
    NodeTarget::from(target).is_auxiliary()
}

fn choose_target(plan: &NemesisPlan, fault: FaultKind, rng: &mut impl Rng) -> Option<Target> {
    let mut targets = plan.targets.clone();
    targets.retain(|target| !is_auxiliary(target) || plan.fits_auxiliary_nodes(fault));
    match fault.spec().victims {
        Victims::Nobody => None,
        Victims::Target => targets.choose(rng).or_else(|| Target::USUAL.choose(rng)).cloned(),
        // Without a target the partition's shape alone decides which nodes are cut off.
        Victims::Shape => targets.choose(rng).cloned(),
    }
}

fn shapes(plan: &NemesisPlan, nodes: usize) -> Vec<PartitionKind> {
    if plan.partitions.is_empty() {
        PartitionKind::all().filter(|kind| kind.min_nodes() <= nodes).collect()
    } else {
        plan.partitions.clone()
    }
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "milliseconds of a run, positive and far below 2^53"
)]
fn whole_ms(ms: f64) -> u64 {
    ms.round() as u64
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    use super::*;

    fn plan(faults: &[FaultKind], interval_ms: u64) -> NemesisPlan {
        NemesisPlan {
            left_out: BTreeMap::new(),
            faults: faults.to_vec(),
            targets: vec![],
            partitions: vec![],
            interval_ms,
            rhythm: Rhythm::Steady,
            script: vec![],
        }
    }

    #[test]
    fn burst_is_followed_by_quiet_period() {
        let mut plan = plan(&faults(&["kill", "pause", "partition", "stop"]), 1_000);
        plan.rhythm = Rhythm::Bursts;
        let steps = schedule(&plan, 3, 10_000, &mut ChaCha8Rng::seed_from_u64(1));
        let begins = steps.iter().filter(|step| !matches!(step.action, StepAction::Heal));
        let begins: Vec<u64> = begins.map(|step| step.at_ms).collect();
        assert_eq!(begins[..4], [400, 550, 700, 3_700]);
    }

    fn faults(names: &[&str]) -> Vec<FaultKind> {
        names.iter().map(|name| name.parse().unwrap()).collect()
    }

    fn three() -> Vec<FaultKind> {
        faults(&["kill", "pause", "partition"])
    }

    fn run(plan: &NemesisPlan, limit_ms: u64, seed: u64) -> Vec<Step> {
        schedule(plan, 3, limit_ms, &mut ChaCha8Rng::seed_from_u64(seed))
    }

    /// The serialized names must not change, because stored plans use them.
    #[test]
    fn scenario_steps_serialize_as_strike_and_undo() {
        for json in [r#"{"strike":"kill n1"}"#, r#"{"undo":"start n1"}"#] {
            let action: StepAction = serde_json::from_str(json).unwrap();
            assert_eq!(serde_json::to_string(&action).unwrap(), json);
        }
    }

    #[test]
    fn one_minute_schedule_injects_every_kind() {
        for seed in 0..50 {
            let steps = run(&plan(&three(), 10_000), 60_000, seed);
            for kind in three() {
                assert!(steps.iter().any(
                    |step| matches!(&step.action, StepAction::Inject(inject) if inject.fault == kind)
                ));
            }
        }
    }

    #[test]
    fn plan_without_faults_has_empty_schedule() {
        assert_eq!(run(&plan(&[], 10_000), 60_000, 1), []);
    }

    #[test]
    fn too_short_run_has_empty_schedule() {
        assert_eq!(run(&plan(&three(), 10_000), 6_000, 1), []);
    }

    #[test]
    fn each_round_is_followed_by_quiet_interval() {
        let steps = run(&plan(&faults(&["kill"]), 10_000), 100_000, 4);
        let begins: Vec<u64> = steps
            .iter()
            .filter(|step| matches!(step.action, StepAction::Inject(_)))
            .map(|step| step.at_ms)
            .collect();
        assert_eq!(begins, [4_000, 24_000, 44_000, 64_000, 84_000]);
    }

    proptest! {
        #[test]
        fn every_fault_is_healed_once_and_within_the_limit(
            seed: u64, interval_ms in 500_u64..30_000, limit_ms in 1_000_u64..300_000
        ) {
            let steps = run(&plan(&three(), interval_ms), limit_ms, seed);
            let mut open = BTreeMap::new();
            let mut last = 0;
            for step in &steps {
                prop_assert!(step.at_ms >= last);
                prop_assert!(step.at_ms <= limit_ms);
                last = step.at_ms;
                match &step.action {
                    StepAction::Inject(_) => prop_assert!(open.insert(step.id, step.at_ms).is_none()),
                    StepAction::Heal => prop_assert!(open.remove(&step.id).is_some()),
                    StepAction::FaultStep(_) | StepAction::HealStep(_) => prop_assert!(false),
                }
            }
            prop_assert!(open.is_empty());
        }

        #[test]
        fn the_same_seed_gives_the_same_schedule(seed: u64) {
            let plan = plan(&three(), 5_000);
            prop_assert_eq!(run(&plan, 60_000, seed), run(&plan, 60_000, seed));
        }
    }
}
