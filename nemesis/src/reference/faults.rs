//! Describes targets, network partition shapes and the steps of each fault, for `highwater nemeses`
//! and `docs/reference/faults.md`.

use crate::fault::spec::HealedBy;
use crate::faults::FaultKind;
use crate::nodes::partition::PartitionKind;

/// An example and the meaning of each value of `--target`.
pub const TARGETS: &[(&str, &str)] = &[
    ("one", "any one broker"),
    ("minority", "the largest minority of the brokers, such as one of three"),
    ("majority", "the smallest majority of the brokers, such as two of three"),
    ("all", "every broker"),
    ("random", "any number of brokers, at least one"),
    ("leader", "the leader of a random partition"),
    ("followers", "the followers of a random partition"),
    ("controller", "the active controller"),
    ("leader:orders-0", "the leader of this partition"),
    ("followers:orders-0", "the followers of this partition"),
    ("txn-coordinator", "the coordinator of one of the clients' transactional IDs"),
    ("group-coordinator", "the coordinator of one of the clients' groups"),
    ("zone", "all nodes of one of the `--zones`, including dedicated controllers"),
    ("n1+n3", "these nodes"),
    ("app1", "this instance of the application under test"),
    ("app", "all instances of the application"),
    ("service-db", "the service `db` of an `app.toml` or `system.toml`"),
];

/// Returns what a network partition of this shape separates.
pub const fn shape_meaning(shape: PartitionKind) -> &'static str {
    use PartitionKind as P;
    match shape {
        P::IsolateOne => "the target from all other nodes",
        P::Halves => "one half of the nodes from the other",
        P::MajoritiesRing => "the nodes so that each reaches a different majority",
        P::Bridge => "two halves, except for one node that reaches both",
        P::OneWay => "the target from all other nodes, in one direction",
        P::LeaderFromFollowers => "a partition's leader from its followers",
        P::LeaderFromControllers => "a partition's leader from the controllers",
        P::ClientsFromLeader => "the clients from a partition's leader",
        P::BrokerOnly => "the target from all other nodes, on the inter-broker listener",
        P::ControllerOnly => "the target from all other nodes, on the controller listener",
    }
}

/// Returns the syntax of each step that injects `fault`, and of the step that heals it.
pub fn step_syntax(fault: FaultKind) -> Vec<String> {
    let spec = fault.spec();
    let arguments = if matches!(spec.healed_by, HealedBy::Nodes(_)) { " NODES" } else { "" };
    let heal = spec.heal_verb().map(|verb| format!("{verb}{arguments}"));
    spec.steps.iter().map(|form| form.pattern.replace(" = ", "=")).chain(heal).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nodes::target::NodeTarget;

    #[test]
    fn documented_targets_parse_and_start_with_the_default_ones() {
        for (text, _) in TARGETS {
            assert_eq!(text.parse::<NodeTarget>().unwrap().to_string(), *text);
        }
        for (target, (text, _)) in NodeTarget::USUAL.iter().zip(TARGETS) {
            assert_eq!(target.to_string(), *text);
        }
    }
}
