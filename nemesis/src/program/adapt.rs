//! Fits a program that was written for the rig's own cluster to one whose timeouts and roles are given.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cluster::network::Plane;
use history::Effect;

use super::constructors::{self, PartitionArgs};
use super::fault_step::{FaultStep, HealTarget};
use super::step::{Action, Program, Start};
use crate::nodes::selector::Selector;

impl Program {
    /// Gives the cluster more time in every wait that ends as soon as it has reacted.
    #[must_use]
    pub fn with_longer_limits(mut self, extra: Duration) -> Self {
        for step in &mut self.steps {
            if let Start::When(_, limit) = &mut step.start {
                *limit = limit.saturating_add(extra);
            }
            if let Action::Await(_, limit)
            | Action::Expect(_, limit)
            | Action::ExpectRecovery(limit) = &mut step.action
            {
                *limit = limit.saturating_add(extra);
            }
        }
        self
    }

    /// Restricts each partition between brokers to their own listener. Brokers that are also the
    /// controllers then keep their quorum, as they would with dedicated ones.
    #[must_use]
    pub fn sparing_quorum(mut self) -> Self {
        let mut heals = BTreeMap::new();
        for step in &mut self.steps {
            match &mut step.action {
                Action::FaultStep(fault) => {
                    if let Some(restricted) = on_brokers(fault) {
                        heals.extend(restricted.heal().map(|it| (fault.label().to_owned(), it)));
                        *fault = restricted;
                    }
                }
                Action::HealStep(heal) => {
                    if let HealTarget::Label(label) = &heal.what
                        && let Some(restricted) = heals.get(label)
                    {
                        *heal = restricted.clone();
                    }
                }
                _ => {}
            }
        }
        self
    }

    /// Returns true if, on brokers that are also the controllers, the steps would disturb the quorum or
    /// take more than `spare` nodes out between two heals, unless they take all.
    pub fn strains_quorum(&self, spare: usize) -> bool {
        let (mut groups, mut down) = (BTreeSet::new(), 0);
        let size = |who: &[Selector], groups: &BTreeSet<String>| -> usize {
            let of_one = |selector: &Selector| match selector {
                Selector::All | Selector::Clients => 0,
                Selector::Node(node) if node.is_auxiliary() => 0,
                Selector::Followers(_) => 2,
                Selector::Named(name) if groups.contains(name) => 2,
                _ => 1,
            };
            who.iter().map(of_one).sum()
        };
        for action in self.actions() {
            match action {
                Action::Let(names, who) if names.len() == 1 && size(who, &groups) > 1 => {
                    groups.extend(names.iter().cloned());
                }
                Action::FaultStep(fault) if disturbs_controllers(fault) => return true,
                Action::FaultStep(fault) if takes_out(fault) => {
                    let ends = fault.who().filter(|it| **it != [Selector::All]);
                    down += ends.map(|who| size(who, &groups)).min().unwrap_or(0);
                }
                Action::HealStep(_) | Action::Heal(_) | Action::HealAll => down = 0,
                _ => {}
            }
            if down > spare {
                return true;
            }
        }
        false
    }
}

/// A degraded link cannot spare the controllers' traffic, and so can depose a leader.
fn disturbs_controllers(fault: &FaultStep) -> bool {
    let has = |wanted: &[Selector]| fault.who().flatten().any(|it| wanted.contains(it));
    has(&[Selector::Controller, Selector::Controllers])
        || (fault.kind().has_effect(Effect::DegradedNetwork) && !has(&[Selector::Clients]))
}

/// Returns true if the fault's nodes cannot vote.
fn takes_out(fault: &FaultStep) -> bool {
    let is_cut =
        fault.args::<PartitionArgs>().is_some_and(|it| it.listener != Some(Plane::Brokers));
    is_cut
        || [Effect::Crash, Effect::Shutdown, Effect::Pause]
            .iter()
            .any(|it| fault.kind().has_effect(*it))
}

fn on_brokers(fault: &FaultStep) -> Option<FaultStep> {
    let args = fault.args::<PartitionArgs>().filter(|it| it.listener.is_none())?;
    let [from, to] = fault.who().map(<[_]>::to_vec).collect::<Vec<_>>().try_into().ok()?;
    let is_broker = |selector: &Selector| match selector {
        Selector::Node(node) => !node.is_auxiliary(),
        Selector::Named(_)
        | Selector::Leader(_)
        | Selector::Followers(_)
        | Selector::Outsiders(_) => true,
        Selector::Controller | Selector::Controllers | Selector::All | Selector::Clients => false,
    };
    let args = PartitionArgs { listener: Some(Plane::Brokers), ..*args };
    from.iter().chain(&to).all(is_broker).then(|| constructors::partition(from, to, args))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn program(steps: &str) -> Program {
        steps.replace("; ", "\n").parse().unwrap()
    }

    #[test]
    fn only_waits_for_a_reaction_become_longer() {
        let steps = |limit| {
            program(&format!(
                "sleep 1s; await leader of t-0 is n1 within {limit}; expect isr of t-0 is n1 for 1s"
            ))
        };
        assert_eq!(steps("2s").with_longer_limits(Duration::from_secs(5)), steps("7s"));
    }

    #[test]
    fn partition_between_brokers_and_its_heal_spare_the_controllers() {
        let steps = |on| {
            program(&format!(
                "partition n1 from n2,n3{on}; partition n2 from all; heal-partition n1 from n2,n3{on}"
            ))
        };
        assert_eq!(steps("").sparing_quorum(), steps(" on brokers"));
    }

    #[test]
    fn quorum_of_three_spares_one_node_at_a_time() {
        for (steps, expected) in [
            ("kill n1; start n1; pause n2", false),
            ("kill all; start all", false),
            ("partition n1 from n2,n3 on brokers; kill n1", false),
            ("partition n1 from clients; kill n2", false),
            ("kill n1; pause n2", true),
            ("partition n1 from all; kill n2", true),
            ("let F = followers of t-0; pause F", true),
            ("partition n1 from controllers", true),
            ("impair n1 from n2 by delay=300ms", true),
        ] {
            assert_eq!(program(steps).strains_quorum(1), expected, "{steps}");
        }
    }
}
