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

use cluster::NodeName;
use rand::seq::IndexedRandom as _;
use rand::{Rng, RngExt as _};

use super::rhythm::{NemesisPlan, Rhythm, is_auxiliary, schedule};
use crate::catalog::FaultKind;
use crate::compat::{Inject, Step, StepAction, Target};
use crate::fault_step::HealTarget;
use crate::faults::kill;
use crate::selector::{Selector, unknown_auxiliary};
use crate::spec::Victims;

/// Delay of the instances' rotation, in percent of the interval. An instance then often fails while
/// it is handling a broker's fault.
const DELAY_PERCENT: u64 = 30;
/// The shortest period without faults that gets a kill. The period before the first fault is longer.
const MIN_GAP_PERCENT: u64 = 35;
/// The duration of that kill, and the time between its heal and the next fault.
const KILL_PERCENT: u64 = 10;

/// Adds a rotation of faults for the instances to `steps`, unless the plan names its own targets or
/// has a script.
pub fn add_instance_faults(
    steps: &mut Vec<Step>,
    plan: &NemesisPlan,
    instances: u32,
    time_limit_ms: u64,
    rng: &mut impl Rng,
) {
    if instances == 0 || !plan.targets.is_empty() || !plan.script.is_empty() {
        return;
    }
    let names = (1..=instances).map(NodeName::instance);
    let names = names.chain((instances > 1).then_some(NodeName::ALL_INSTANCES));
    let mut own = NemesisPlan {
        targets: names.map(|name| Target::Nodes([name].into())).collect(),
        rhythm: if plan.rhythm == Rhythm::Incidents { Rhythm::Steady } else { plan.rhythm },
        ..plan.clone()
    };
    own.faults.retain(|fault| plan.fits_auxiliary_nodes(*fault));
    let delay_ms = share_of_interval(plan, DELAY_PERCENT);
    let last_id = steps.iter().map(|step| step.id).max().unwrap_or(0);
    let added = schedule(&own, 0, time_limit_ms.saturating_sub(delay_ms), rng).into_iter();
    steps.extend(added.map(|step| Step {
        at_ms: step.at_ms + delay_ms,
        id: step.id + last_id,
        action: step.action,
    }));
    steps.sort_by_key(|step| (step.at_ms, step.id));
    add_kills_in_gaps(steps, &own, time_limit_ms, rng);
    steps.sort_by_key(|step| (step.at_ms, step.id));
}

const fn share_of_interval(plan: &NemesisPlan, percent: u64) -> u64 {
    plan.interval_ms.saturating_mul(percent) / 100
}

/// Appends kills of the plan's targets to the time-ordered `steps`, if the plan has that fault.
fn add_kills_in_gaps(
    steps: &mut Vec<Step>,
    plan: &NemesisPlan,
    time_limit_ms: u64,
    rng: &mut impl Rng,
) {
    let Some(&fault) = plan.faults.iter().find(|it| it.spec().name == kill::FAULT.name) else {
        return;
    };
    let (mut gaps, mut active, mut idle_since) = (Vec::new(), 0_usize, 0);
    for step in &*steps {
        if step.action == StepAction::Heal {
            (active, idle_since) = (active.saturating_sub(1), step.at_ms);
        } else {
            gaps.extend((active == 0).then_some(idle_since..step.at_ms));
            active += 1;
        }
    }
    gaps.push(idle_since..time_limit_ms);
    gaps.retain(|gap| gap.end.saturating_sub(gap.start) > share_of_interval(plan, MIN_GAP_PERCENT));
    let length_ms = share_of_interval(plan, KILL_PERCENT).max(1);
    let last_id = steps.iter().map(|step| step.id).max().unwrap_or(0);
    for (id, gap) in (last_id + 1..).zip(gaps) {
        let target = if gap.start == 0 { plan.targets.last() } else { plan.targets.choose(rng) };
        let inject =
            Inject { fault, target: target.cloned(), partition: None, choice: rng.random() };
        let at_ms = gap.end.saturating_sub(2 * length_ms);
        steps.push(Step { at_ms, id, action: StepAction::Inject(inject) });
        steps.push(Step { at_ms: at_ms + length_ms, id, action: StepAction::Heal });
    }
}

/// Checks that the auxiliary nodes in the plan's targets and script are among `names`, and that its
/// faults and targets fit each other.
pub fn check_auxiliary_targets(
    plan: &NemesisPlan,
    names: &BTreeSet<NodeName>,
) -> Result<(), String> {
    let mut targets =
        plan.targets.iter().flat_map(nodes_of).chain(plan.script.iter().flat_map(nodes_in));
    if let Some(node) = targets.find(|node| node.is_auxiliary() && !names.contains(node)) {
        let names: Vec<String> = names.iter().map(ToString::to_string).collect();
        return Err(unknown_auxiliary(node, names.iter().map(String::as_str)));
    }
    let Some(target) = plan.targets.iter().find(|it| is_auxiliary(it)) else { return Ok(()) };
    let targeted = plan.faults.iter().filter(|fault| fault.spec().victims != Victims::Nobody);
    let (fitting, others): (Vec<FaultKind>, Vec<FaultKind>) =
        targeted.partition(|fault| plan.fits_auxiliary_nodes(**fault));
    let has_other_targets = plan.targets.iter().any(|target| !is_auxiliary(target));
    match others.first() {
        Some(fault) if fitting.is_empty() || !has_other_targets => {
            let shapes = if fault.has_shape() { &plan.partitions[..] } else { &[] };
            let checked = fault.check_auxiliary(shapes.first().copied());
            checked.map_err(|reason| format!("--target {target}: {reason}"))
        }
        _ => Ok(()),
    }
}

fn nodes_of(target: &Target) -> Vec<NodeName> {
    match target {
        Target::Nodes(nodes) => nodes.iter().copied().collect(),
        _ => Vec::new(),
    }
}

fn nodes_in(step: &Step) -> Vec<NodeName> {
    let selectors: Vec<&Selector> = match &step.action {
        StepAction::Inject(inject) => return inject.target.iter().flat_map(nodes_of).collect(),
        StepAction::FaultStep(step) => step.who().flatten().collect(),
        StepAction::HealStep(step) => match &step.what {
            HealTarget::Nodes(nodes) => nodes.iter().collect(),
            HealTarget::All(_) | HealTarget::Label(_) => Vec::new(),
        },
        StepAction::Heal => Vec::new(),
    };
    selectors.into_iter().filter_map(Selector::auxiliary).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::script::parse_script;

    fn plan(faults: &str, targets: &str) -> NemesisPlan {
        NemesisPlan {
            faults: faults.split_whitespace().map(|name| name.parse().unwrap()).collect(),
            left_out: BTreeMap::new(),
            targets: targets.split_whitespace().map(|name| name.parse().unwrap()).collect(),
            partitions: Vec::new(),
            interval_ms: 10_000,
            rhythm: Rhythm::Steady,
            script: Vec::new(),
        }
    }

    fn steps(plan: &NemesisPlan, instances: u32, seed: u64) -> Vec<Step> {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let mut steps = schedule(plan, 3, 60_000, rng);
        add_instance_faults(&mut steps, plan, instances, 60_000, rng);
        steps
    }

    fn auxiliary_faults(steps: &[Step]) -> Vec<&Inject> {
        let injections = steps.iter().filter_map(|step| match &step.action {
            StepAction::Inject(inject) => Some(inject),
            _ => None,
        });
        injections.filter(|it| it.target.as_ref().is_some_and(is_auxiliary)).collect()
    }

    #[test]
    fn instances_get_each_fitting_fault_and_the_brokers_keep_theirs() {
        let plan = plan("kill pause partition clock", "");
        for seed in 0..50 {
            let (without, mut with) = (steps(&plan, 0, seed), steps(&plan, 2, seed));
            assert!(auxiliary_faults(&without).is_empty());
            let faults = auxiliary_faults(&with);
            assert!(faults.iter().all(|it| it.fault.check_auxiliary(it.partition).is_ok()));
            assert_eq!(faults.iter().map(|it| it.fault).collect::<BTreeSet<_>>().len(), 3);
            assert!(with.iter().all(|step| step.at_ms <= 60_000));
            with.retain(|step| without.iter().any(|other| other.id == step.id));
            assert_eq!(with, without);
        }
    }

    #[test]
    fn all_instances_are_killed_and_restarted_before_any_other_fault() {
        let with_kill = steps(&plan("kill pause", ""), 2, 1);
        assert_eq!(auxiliary_faults(&with_kill[..1])[0].to_string(), "kill app");
        assert_eq!((with_kill[1].id, &with_kill[1].action), (with_kill[0].id, &StepAction::Heal));
        assert!(auxiliary_faults(&steps(&plan("pause", ""), 2, 1)[..1]).is_empty());
    }

    #[test]
    fn named_instance_is_the_target_only_of_faults_that_fit() {
        let plan = plan("partition clock", "app1 leader");
        let steps: Vec<Step> = (0..20).flat_map(|seed| steps(&plan, 2, seed)).collect();
        let faults = auxiliary_faults(&steps);
        assert!(!faults.is_empty());
        assert!(faults.iter().all(|it| it.fault.check_auxiliary(it.partition).is_ok()));
    }

    #[test]
    fn unknown_and_unfitting_targets_are_rejected() {
        let names = [NodeName::ALL_INSTANCES, NodeName::instance(1)].into();
        let check = |plan: &NemesisPlan| check_auxiliary_targets(plan, &names);
        assert_eq!(check(&plan("kill clock", "app leader")), Ok(()));
        assert!(check(&plan("kill", "app2")).unwrap_err().contains("unknown node app2"));
        assert!(check(&plan("kill clock", "app")).unwrap_err().contains("`clock` cannot"));
        assert!(check(&plan("clock", "app leader")).is_err());
        let script = parse_script("1s start service-db").unwrap();
        assert!(check(&NemesisPlan { script, ..plan("", "") }).is_err());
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
