//! Generates a track of timed faults and heals that rotates through a set of faults.

use std::time::Duration;

use rand::seq::{IndexedRandom, SliceRandom};
use rand::{Rng, RngExt};
use serde::{Deserialize, Serialize};

use crate::fault::spec::Victims;
use crate::faults::FaultKind;
use crate::nodes::partition::PartitionKind;
use crate::nodes::target::NodeTarget;
use crate::program::step::{Action, Injection, Program, Step};

/// The choices and the timing of randomly generated faults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rotation {
    pub faults: Vec<FaultKind>,
    /// Empty means the usual ones.
    pub targets: Vec<NodeTarget>,
    /// The shapes of network partitions. Empty means all that fit the cluster.
    pub shapes: Vec<PartitionKind>,
    /// Time between the starts of consecutive faults.
    pub interval_ms: u64,
    pub rhythm: Rhythm,
    /// Each fault leaves half of its interval for the recovery that the next one waits for.
    pub awaits_recovery: bool,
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

impl Rotation {
    /// Returns true if the rotation can inject `fault` into an instance or a service.
    pub(crate) fn fits_auxiliary_nodes(&self, fault: FaultKind) -> bool {
        fault.check_auxiliary(None).is_ok()
            && !(fault.has_shape() && self.auxiliary_shapes().is_empty())
    }

    fn auxiliary_shapes(&self) -> Vec<PartitionKind> {
        let mut shapes = Vec::from(PartitionKind::FOR_AUXILIARY_NODES);
        shapes.retain(|shape| self.shapes.is_empty() || self.shapes.contains(shape));
        shapes
    }
}

/// Minimum remaining run time for starting a fault, as a fraction of the interval.
const MIN_REMAINING_SHARE: f64 = 0.3;
/// Fault-free period at the start of a run, as a fraction of the interval.
const LEAD_SHARE: f64 = 0.4;
/// Probability that a fault lasts into the next interval.
const OVERLAP_PROBABILITY: f64 = 0.3;

/// Generates the time-ordered track for a run of `time_limit_ms` on `nodes` nodes.
///
/// Each cycle injects every fault kind once, in random order, and ends with a quiet interval in
/// which the cluster can recover. Some faults overlap the next one. All are healed by the time
/// limit.
pub fn rotation_track(
    plan: &Rotation,
    nodes: usize,
    time_limit_ms: u64,
    rng: &mut impl Rng,
) -> Program {
    if plan.rhythm == Rhythm::Incidents {
        return Program::default();
    }
    let interval = plan.interval_ms as f64;
    let limit = time_limit_ms as f64;
    let (shapes, auxiliary_shapes) = (shapes(plan, nodes), plan.auxiliary_shapes());
    let mut steps = Vec::new();
    let mut cycle: Vec<FaultKind> = Vec::new();
    let mut begins = interval * LEAD_SHARE;
    let mut id = 0;
    while !plan.faults.is_empty() && begins + interval * MIN_REMAINING_SHARE <= limit {
        if cycle.is_empty() {
            if id > 0 {
                begins += interval;
            }
            cycle.clone_from(&plan.faults);
            cycle.shuffle(rng);
        }
        if begins + interval * MIN_REMAINING_SHARE > limit {
            break;
        }
        let Some(fault) = cycle.pop() else { break };
        id += 1;
        let fraction = if rng.random_bool(OVERLAP_PROBABILITY) {
            rng.random_range(1.1..1.7)
        } else {
            rng.random_range(0.5..0.9)
        };
        let fraction = if plan.awaits_recovery { 0.5 } else { fraction };
        let ends = (begins + interval * fraction).min(limit);
        let target = choose_target(plan, fault, rng);
        let shapes = if target.as_ref().is_some_and(NodeTarget::is_auxiliary) {
            &auxiliary_shapes
        } else {
            &shapes
        };
        let shape = fault.has_shape().then(|| shapes.choose(rng).copied()).flatten();
        let injection =
            Injection { fault, shape, target, prefers_logger: false, seed: rng.random() };
        steps.extend(timed_fault(id, injection, whole_ms(begins), whole_ms(ends)));
        begins += match plan.rhythm {
            Rhythm::Steady | Rhythm::Incidents => interval,
            Rhythm::Bursts if id % BURST == 0 => interval * BURST as f64,
            Rhythm::Bursts => interval * BURST_SHARE,
        };
    }
    in_time_order(steps)
}

/// Returns the steps that inject and heal fault `id`.
pub(super) fn timed_fault(id: u64, injection: Injection, start_ms: u64, end_ms: u64) -> [Step; 2] {
    let at = |ms, action| Step::at(Duration::from_millis(ms), action);
    [Step { id: Some(id), ..at(start_ms, Action::Inject(injection)) }, at(end_ms, Action::Heal(id))]
}

/// Sorts injections and heals by their time, and then by the ID of their fault.
pub(super) fn in_time_order(mut steps: Vec<Step>) -> Program {
    steps.sort_by_key(|step| match step.action {
        Action::Heal(id) => (step.time(), Some(id)),
        _ => (step.time(), step.id),
    });
    Program { steps }
}

fn choose_target(plan: &Rotation, fault: FaultKind, rng: &mut impl Rng) -> Option<NodeTarget> {
    let mut targets = plan.targets.clone();
    targets.retain(|target| !target.is_auxiliary() || plan.fits_auxiliary_nodes(fault));
    match fault.spec().victims {
        Victims::Nobody => None,
        Victims::Target => targets.choose(rng).or_else(|| NodeTarget::USUAL.choose(rng)).cloned(),
        // Without a target the partition's shape alone decides which nodes are cut off.
        Victims::Shape => targets.choose(rng).cloned(),
    }
}

fn shapes(plan: &Rotation, nodes: usize) -> Vec<PartitionKind> {
    if plan.shapes.is_empty() {
        PartitionKind::all().filter(|kind| kind.min_nodes() <= nodes).collect()
    } else {
        plan.shapes.clone()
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

    fn plan(faults: &[FaultKind], interval_ms: u64) -> Rotation {
        Rotation { faults: faults.to_vec(), interval_ms, ..Rotation::default() }
    }

    fn starts_ms(steps: &[Step]) -> Vec<u128> {
        let faults = steps.iter().filter(|step| step.fault().is_some());
        faults.map(|step| step.time().unwrap().as_millis()).collect()
    }

    #[test]
    fn burst_is_followed_by_quiet_period() {
        let mut plan = plan(&faults(&["kill", "pause", "partition", "stop"]), 1_000);
        plan.rhythm = Rhythm::Bursts;
        let begins = starts_ms(&run(&plan, 10_000, 1));
        assert_eq!(begins[..4], [400, 550, 700, 3_700]);
    }

    fn faults(names: &[&str]) -> Vec<FaultKind> {
        names.iter().map(|name| name.parse().unwrap()).collect()
    }

    fn three() -> Vec<FaultKind> {
        faults(&["kill", "pause", "partition"])
    }

    fn run(plan: &Rotation, limit_ms: u64, seed: u64) -> Vec<Step> {
        rotation_track(plan, 3, limit_ms, &mut ChaCha8Rng::seed_from_u64(seed)).steps
    }

    #[test]
    fn one_minute_schedule_injects_every_kind() {
        for seed in 0..50 {
            let steps = run(&plan(&three(), 10_000), 60_000, seed);
            for kind in three() {
                assert!(steps.iter().any(|step| step.fault() == Some(kind)));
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
    fn each_cycle_is_followed_by_quiet_interval() {
        let steps = run(&plan(&faults(&["kill"]), 10_000), 100_000, 4);
        assert_eq!(starts_ms(&steps), [4_000, 24_000, 44_000, 64_000, 84_000]);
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
                let at_ms = crate::fault::outcome::millis(step.time().unwrap());
                prop_assert!(at_ms >= last);
                prop_assert!(at_ms <= limit_ms);
                last = at_ms;
                match &step.action {
                    Action::Inject(_) => prop_assert!(open.insert(step.id, at_ms).is_none()),
                    Action::Heal(id) => prop_assert!(open.remove(&Some(*id)).is_some()),
                    _ => prop_assert!(false),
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

    #[test]
    fn faults_that_await_recovery_end_after_half_of_their_interval() {
        let plan = Rotation { awaits_recovery: true, ..plan(&faults(&["kill", "pause"]), 1_000) };
        let times = run(&plan, 60_000, 1).iter().filter_map(Step::time).collect::<Vec<_>>();
        assert!(
            times.len() > 40 && times.chunks(2).all(|it| it[0].abs_diff(it[1]).as_millis() == 500)
        );
    }
}
