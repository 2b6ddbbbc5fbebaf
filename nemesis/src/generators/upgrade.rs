//! Generates a rolling upgrade: one node at a time, while the workload and the other faults run.

use std::time::Duration;

use cluster::{NodeName, Role};

use crate::program::step::{Action, Program, Start, Step, UpgradeStep};

/// Returns the steps of an upgrade, spread evenly over `length` from `start`. Controllers go first,
/// and last in a rollback, which replaces finalizing.
pub fn upgrade_track(
    mut nodes: Vec<(NodeName, Role)>,
    rolls_back: bool,
    start: Duration,
    length: Duration,
) -> Program {
    nodes.sort_by_key(|(_, role)| role.is_broker());
    let mut steps: Vec<_> = nodes.iter().map(|(node, _)| UpgradeStep::Upgrade(*node)).collect();
    if rolls_back {
        steps.extend(nodes.iter().rev().map(|(node, _)| UpgradeStep::Downgrade(*node)));
    } else {
        steps.push(UpgradeStep::Finalize);
    }
    let interval = length / u32::try_from(steps.len() + 1).unwrap_or(u32::MAX);
    let timed = steps.into_iter().zip(0..).map(|(step, index)| {
        let time = start.saturating_add(interval / 2 + interval * index);
        let time = Duration::from_millis(crate::fault::outcome::millis(time));
        Step { start: Start::At(time, None), ..Action::Ensure(step).into() }
    });
    Program { steps: timed.collect() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn controllers_are_upgraded_first_and_a_rollback_replaces_finalizing() {
        let nodes = vec![(NodeName::new(1), Role::Broker), (NodeName::new(2), Role::Controller)];
        let texts = |rolls_back| {
            let (start, length) = (Duration::from_secs(1), Duration::from_secs(40));
            let steps = upgrade_track(nodes.clone(), rolls_back, start, length).steps;
            steps.iter().map(Step::to_string).collect::<Vec<_>>().join("; ")
        };
        assert_eq!(
            texts(false),
            "at 6s: ensure upgrade n2; at 16s: ensure upgrade n1; at 26s: ensure finalize-upgrade"
        );
        assert!(texts(true).ends_with("at 21s: ensure downgrade n1; at 29s: ensure downgrade n2"));
    }
}
