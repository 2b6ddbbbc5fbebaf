//! Adapts a timed rotation to a system that may keep its data in services instead of replicas.

use cluster::NodeName;
use rand::Rng;
use rand::seq::IndexedRandom as _;

use super::instances::{delayed_rotation, merged};
use super::rhythm::Rotation;
use crate::faults::FaultKind;
use crate::nodes::partition::PartitionKind;
use crate::nodes::selector::Selector;
use crate::nodes::target::NodeTarget;
use crate::program::constructors::{self, PartitionArgs};
use crate::program::fault_step::FaultStep;
use crate::program::step::{Action, Program};

/// The faults that generated programs inject into a service.
pub const SERVICE_FAULTS: [FaultKind; 3] =
    [FaultKind::KILL, FaultKind::PAUSE, FaultKind::PARTITION];

/// Returns the fault that separates `broker` from `service`.
pub(super) fn cut_off(broker: Selector, service: NodeName) -> FaultStep {
    let args = PartitionArgs { is_one_way: false, listener: None };
    constructors::partition(vec![broker], vec![Selector::Node(service)], args)
}

/// Adds a rotation of the plan's [`SERVICE_FAULTS`] on `services` to `track`. Each of its network
/// partitions separates one of `brokers` from one service.
pub fn with_service_faults(
    track: Program,
    plan: &Rotation,
    (brokers, services): (&[NodeName], &[NodeName]),
    time_limit_ms: u64,
    rng: &mut impl Rng,
) -> Program {
    if services.is_empty() {
        return track;
    }
    let targets = services.iter().map(|name| NodeTarget::Nodes([*name].into())).collect();
    let mut own = Rotation { targets, shapes: Vec::new(), ..plan.clone() };
    own.faults.retain(|fault| SERVICE_FAULTS.contains(fault));
    let mut added = delayed_rotation(&own, time_limit_ms, rng);
    for step in added.steps.iter_mut().filter(|step| step.fault() == Some(FaultKind::PARTITION)) {
        if let Some((broker, service)) = brokers.choose(rng).zip(services.choose(rng)) {
            step.action = Action::FaultStep(cut_off(Selector::Node(*broker), *service));
        }
    }
    merged(track, added)
}

/// Replaces the targets and shapes that `plan` left to chance, where they need followers, controllers
/// or their listeners. Otherwise such a fault would never take effect.
pub fn without_roles(mut track: Program, plan: &Rotation) -> Program {
    use PartitionKind::{BrokerOnly, ControllerOnly, LeaderFromControllers, LeaderFromFollowers};
    for step in &mut track.steps {
        let Action::Inject(injection) = &mut step.action else { continue };
        if plan.targets.is_empty()
            && matches!(injection.target, Some(NodeTarget::Followers(_) | NodeTarget::Controller))
        {
            injection.target = Some(NodeTarget::One);
        }
        if plan.shapes.is_empty()
            && matches!(
                injection.shape,
                Some(LeaderFromFollowers | LeaderFromControllers | BrokerOnly | ControllerOnly)
            )
        {
            injection.shape = Some(PartitionKind::IsolateOne);
        }
    }
    track
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng as _;
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::generators::rhythm::rotation_track;

    const LIMIT_MS: u64 = 400_000;

    fn rotation() -> Rotation {
        Rotation { faults: SERVICE_FAULTS.into(), interval_ms: 1_000, ..Rotation::default() }
    }

    #[test]
    fn services_are_killed_paused_and_cut_off_from_one_broker() {
        let nodes = ([NodeName::new(2)], [NodeName::service("s3").unwrap()]);
        let rng = &mut ChaCha8Rng::seed_from_u64(1);
        let track =
            with_service_faults(Program::default(), &rotation(), (&nodes.0, &nodes.1), 9_000, rng);
        let text = track.to_string();
        for step in ["kill service-s3", "pause service-s3", "partition n2 from service-s3"] {
            assert!(text.contains(step), "{text}");
        }
        assert_eq!(text.parse::<Program>().unwrap(), track);
    }

    #[test]
    fn only_roles_that_the_user_chose_are_kept() {
        for targets in [vec![], vec![NodeTarget::Followers(None)]] {
            let plan = Rotation { targets, ..rotation() };
            let track = rotation_track(&plan, 3, LIMIT_MS, &mut ChaCha8Rng::seed_from_u64(1));
            assert!(track.to_string().contains("followers"));
            let text = without_roles(track, &plan).to_string();
            assert_eq!(text.contains("followers"), !plan.targets.is_empty());
            assert!(!text.contains("controller"));
        }
    }
}
