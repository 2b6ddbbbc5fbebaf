//! Schedules faults for an application's instances, and checks the targets that name auxiliary
//! nodes.
//!
//! The instances have a rotation and a random stream of their own, so a seed gives the brokers the
//! same faults with and without an application.
//!
//! During another fault an application is often stalled, with no record in flight that a crash could
//! lose. Each longer period without faults therefore ends with a brief kill. The first one kills all
//! instances, because one may still hold every partition.

use std::collections::BTreeSet;
use std::time::Duration;

use cluster::NodeName;
use rand::seq::IndexedRandom as _;
use rand::{Rng, RngExt as _};

use super::rhythm::{Rhythm, Rotation, in_time_order, rotation_track, timed_fault};
use crate::fault::outcome::millis;
use crate::fault::spec::Victims;
use crate::faults::FaultKind;
use crate::nodes::selector::{Selector, unknown_auxiliary};
use crate::nodes::target::NodeTarget;
use crate::program::fault_step::HealTarget;
use crate::program::step::{Action, Injection, Program, Step};

/// Delay of the instances' rotation, in percent of the interval. An instance then often fails while
/// it is handling a broker's fault.
const DELAY_PERCENT: u64 = 30;
/// The shortest period without faults that gets a kill. The period before the first fault is longer.
const MIN_GAP_PERCENT: u64 = 35;
/// The duration of that kill, and the time between its heal and the next fault.
const KILL_PERCENT: u64 = 10;

/// Adds a rotation of faults for the instances to `track`, unless the plan names its own targets.
pub fn with_instance_faults(
    track: Program,
    plan: &Rotation,
    instances: u32,
    time_limit_ms: u64,
    rng: &mut impl Rng,
) -> Program {
    if instances == 0 || !plan.targets.is_empty() {
        return track;
    }
    let names = (1..=instances).map(NodeName::instance);
    let names = names.chain((instances > 1).then_some(NodeName::ALL_INSTANCES));
    let mut own = Rotation {
        targets: names.map(|name| NodeTarget::Nodes([name].into())).collect(),
        rhythm: if plan.rhythm == Rhythm::Incidents { Rhythm::Steady } else { plan.rhythm },
        ..plan.clone()
    };
    own.faults.retain(|fault| plan.fits_auxiliary_nodes(*fault));
    let added = delayed_rotation(&own, time_limit_ms, rng);
    let mut steps = merged(track, added).steps;
    add_kills_in_gaps(&mut steps, &own, time_limit_ms, rng);
    in_time_order(steps)
}

/// Returns a rotation for auxiliary nodes, whose faults start a little after those of the brokers.
pub(super) fn delayed_rotation(plan: &Rotation, time_limit_ms: u64, rng: &mut impl Rng) -> Program {
    let delay_ms = share_of_interval(plan, DELAY_PERCENT);
    let track = rotation_track(plan, 0, time_limit_ms.saturating_sub(delay_ms), rng);
    track.delayed(Duration::from_millis(delay_ms))
}

/// Merges two timed tracks, and gives the faults of the second new IDs.
pub(super) fn merged(track: Program, added: Program) -> Program {
    let mut steps = track.steps;
    let last_id = last_id(&steps);
    for mut step in added.steps {
        if let (Some(id), _) | (_, Action::Heal(id)) = (&mut step.id, &mut step.action) {
            *id += last_id;
        }
        steps.push(step);
    }
    in_time_order(steps)
}

fn last_id(steps: &[Step]) -> u64 {
    steps.iter().filter_map(|step| step.id).max().unwrap_or(0)
}

const fn share_of_interval(plan: &Rotation, percent: u64) -> u64 {
    plan.interval_ms.saturating_mul(percent) / 100
}

/// Appends kills of the plan's targets to the time-ordered `steps`, if the plan has that fault.
fn add_kills_in_gaps(
    steps: &mut Vec<Step>,
    plan: &Rotation,
    time_limit_ms: u64,
    rng: &mut impl Rng,
) {
    let fault = FaultKind::KILL;
    if !plan.faults.contains(&fault) {
        return;
    }
    let (mut gaps, mut active, mut idle_since) = (Vec::new(), 0_usize, 0);
    for step in &*steps {
        let at_ms = step.time().map_or(0, millis);
        if matches!(step.action, Action::Heal(_)) {
            (active, idle_since) = (active.saturating_sub(1), at_ms);
        } else {
            gaps.extend((active == 0).then_some(idle_since..at_ms));
            active += 1;
        }
    }
    gaps.push(idle_since..time_limit_ms);
    gaps.retain(|gap| gap.end.saturating_sub(gap.start) > share_of_interval(plan, MIN_GAP_PERCENT));
    let length_ms = share_of_interval(plan, KILL_PERCENT).max(1);
    for (id, gap) in (last_id(steps) + 1..).zip(gaps) {
        let target = if gap.start == 0 { plan.targets.last() } else { plan.targets.choose(rng) };
        let (target, seed) = (target.cloned(), rng.random());
        let kill = Injection { fault, shape: None, target, prefers_logger: false, seed };
        let at_ms = gap.end.saturating_sub(2 * length_ms);
        steps.extend(timed_fault(id, kill, at_ms, at_ms + length_ms));
    }
}

/// Checks that the auxiliary nodes in the plan's targets and in `script` are among `names`, and that
/// the plan's faults and targets fit each other.
pub fn check_auxiliary_targets(
    plan: &Rotation,
    script: &Program,
    names: &BTreeSet<NodeName>,
) -> Result<(), String> {
    let mut targets =
        plan.targets.iter().flat_map(nodes_of).chain(script.steps.iter().flat_map(nodes_in));
    if let Some(node) = targets.find(|node| node.is_auxiliary() && !names.contains(node)) {
        let names: Vec<String> = names.iter().map(ToString::to_string).collect();
        return Err(unknown_auxiliary(node, names.iter().map(String::as_str)));
    }
    let Some(target) = plan.targets.iter().find(|it| it.is_auxiliary()) else { return Ok(()) };
    let targeted = plan.faults.iter().filter(|fault| fault.spec().victims != Victims::Nobody);
    let (fitting, others): (Vec<FaultKind>, Vec<FaultKind>) =
        targeted.partition(|fault| plan.fits_auxiliary_nodes(**fault));
    let has_other_targets = plan.targets.iter().any(|target| !target.is_auxiliary());
    match others.first() {
        Some(fault) if fitting.is_empty() || !has_other_targets => {
            let shapes = if fault.has_shape() { &plan.shapes[..] } else { &[] };
            let checked = fault.check_auxiliary(shapes.first().copied());
            checked.map_err(|reason| format!("--target {target}: {reason}"))
        }
        _ => Ok(()),
    }
}

fn nodes_of(target: &NodeTarget) -> Vec<NodeName> {
    match target {
        NodeTarget::Nodes(nodes) => nodes.iter().copied().collect(),
        _ => Vec::new(),
    }
}

fn nodes_in(step: &Step) -> Vec<NodeName> {
    let selectors: Vec<&Selector> = match &step.action {
        Action::Inject(inject) => return inject.target.iter().flat_map(nodes_of).collect(),
        Action::FaultStep(step) => step.who().flatten().collect(),
        Action::HealStep(step) => match &step.what {
            HealTarget::Nodes(nodes) => nodes.iter().collect(),
            HealTarget::All(_) | HealTarget::Label(_) => Vec::new(),
        },
        _ => Vec::new(),
    };
    selectors.into_iter().filter_map(Selector::auxiliary).collect()
}

#[cfg(test)]
mod tests {

    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::program::script::parse_script;

    fn plan(faults: &str, targets: &str) -> Rotation {
        Rotation {
            awaits_recovery: false,
            faults: faults.split_whitespace().map(|name| name.parse().unwrap()).collect(),
            targets: targets.split_whitespace().map(|name| name.parse().unwrap()).collect(),
            shapes: Vec::new(),
            interval_ms: 10_000,
            rhythm: Rhythm::Steady,
        }
    }

    fn steps(plan: &Rotation, instances: u32, seed: u64) -> Vec<Step> {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let track = rotation_track(plan, 3, 60_000, rng);
        with_instance_faults(track, plan, instances, 60_000, rng).steps
    }

    fn auxiliary_faults(steps: &[Step]) -> Vec<&Injection> {
        let injections = steps.iter().filter_map(|step| match &step.action {
            Action::Inject(inject) => Some(inject),
            _ => None,
        });
        injections.filter(|it| it.target.as_ref().is_some_and(NodeTarget::is_auxiliary)).collect()
    }

    #[test]
    fn instances_get_each_fitting_fault_and_the_brokers_keep_theirs() {
        let plan = plan("kill pause partition clock", "");
        for seed in 0..50 {
            let (without, mut with) = (steps(&plan, 0, seed), steps(&plan, 2, seed));
            assert!(auxiliary_faults(&without).is_empty());
            let faults = auxiliary_faults(&with);
            assert!(faults.iter().all(|it| it.fault.check_auxiliary(it.shape).is_ok()));
            assert_eq!(faults.iter().map(|it| it.fault).collect::<BTreeSet<_>>().len(), 3);
            assert!(with.iter().all(|step| step.time().unwrap().as_millis() <= 60_000));
            with.retain(|step| match step.action {
                Action::Heal(id) => id <= last_id(&without),
                _ => step.id <= Some(last_id(&without)),
            });
            assert_eq!(with, without);
        }
    }

    #[test]
    fn all_instances_are_killed_and_restarted_before_any_other_fault() {
        let with_kill = steps(&plan("kill pause", ""), 2, 1);
        assert!(auxiliary_faults(&with_kill[..1])[0].to_string().starts_with("kill app seed="));
        assert_eq!(with_kill[1].action, Action::Heal(with_kill[0].id.unwrap()));
        assert!(auxiliary_faults(&steps(&plan("pause", ""), 2, 1)[..1]).is_empty());
    }

    #[test]
    fn named_instance_is_the_target_only_of_faults_that_fit() {
        let plan = plan("partition clock", "app1 leader");
        let steps: Vec<Step> = (0..20).flat_map(|seed| steps(&plan, 2, seed)).collect();
        let faults = auxiliary_faults(&steps);
        assert!(!faults.is_empty());
        assert!(faults.iter().all(|it| it.fault.check_auxiliary(it.shape).is_ok()));
    }

    #[test]
    fn unknown_and_unfitting_targets_are_rejected() {
        let names = [NodeName::ALL_INSTANCES, NodeName::instance(1)].into();
        let check = |plan: &Rotation| check_auxiliary_targets(plan, &Program::default(), &names);
        assert_eq!(check(&plan("kill clock", "app leader")), Ok(()));
        assert!(check(&plan("kill", "app2")).unwrap_err().contains("unknown node app2"));
        assert!(check(&plan("kill clock", "app")).unwrap_err().contains("`clock` cannot"));
        assert!(check(&plan("clock", "app leader")).is_err());
        let script = Program { steps: parse_script("1s start service-db").unwrap() };
        assert!(check_auxiliary_targets(&plan("", ""), &script, &names).is_err());
    }

    #[test]
    fn one_fault_never_mixes_auxiliary_nodes_with_members() {
        for step in ["kill app1,service-db", "partition app1 from n1,service-db", "kill app1+app2"]
        {
            assert!(parse_script(&format!("1s {step}")).is_ok(), "{step}");
        }
        for step in [
            "kill app1+n1",
            "kill app1,n1",
            "partition app1,n2 from n1",
            "partition halves app1",
            "power-off app1",
        ] {
            assert!(parse_script(&format!("1s {step}")).is_err(), "{step}");
        }
    }
}
