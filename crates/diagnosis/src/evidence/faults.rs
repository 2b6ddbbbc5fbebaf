//! Queries over the faults and steps of a history.

pub(crate) use checkers::model::downtime::{STOPPING, has_restarted};
pub use history::fault::Fault;
use history::fault::{MessageSide, StepValue};
use history::{At, Effect, History, Probe};

/// The effects that can remove records from the disk of a node.
pub(crate) const DISK_DAMAGE: &[Effect] =
    &[Effect::DiskLoss, Effect::ReplicaCorruption, Effect::UnsyncedDataLoss];

/// How long after its release a request can reach the metadata log.
pub(crate) const DELIVERY_NS: u64 = 1_000_000_000;

/// Parses a node name such as `n1`.
pub(crate) fn broker_id(node: &str) -> Option<i32> {
    node.strip_prefix('n')?.parse().ok()
}

/// Returns the ID of the broker on `node` of a run.
pub(crate) fn broker_on(history: &History, node: &str) -> Option<i32> {
    history.brokers.id(node).or_else(|| broker_id(node))
}

/// Returns the faults that were, or may have been, injected, in the order of their requests.
pub fn faults(history: &History) -> Vec<&Fault> {
    history.faults().possible().filter(|fault| fault.injection.is_some()).collect()
}

/// Returns false if `fault` cannot have affected the partition with these `probes`: it intercepted
/// nothing, or only the Fetch or `AlterPartition` messages of brokers that did not lead meanwhile.
pub fn bears_on(history: &History, fault: &Fault, probes: &[&Probe]) -> bool {
    let Some(rule) = fault.targets.rule.as_ref().filter(|it| !it.involves_clients()) else {
        return true;
    };
    if fault.heals.iter().flat_map(|it| it.evidence.values()).any(|it| it.stopped == Some(0)) {
        return false;
    }
    let as_leaders = match (rule.api.as_str(), rule.side) {
        ("Fetch", MessageSide::Responses) | ("AlterPartition", MessageSide::Requests) => &rule.from,
        ("Fetch", MessageSide::Requests) | ("AlterPartition", MessageSide::Responses) => &rule.to,
        _ => return true,
    };
    // A leader may have been elected at any time since the previous sample of one.
    let leaders: Vec<_> = probes.iter().filter(|it| it.leads).collect();
    let first = leaders.partition_point(|it| it.index < fault.requested.index).saturating_sub(1);
    let last = leaders.partition_point(|it| it.index < fault.end().index);
    let mut meanwhile = leaders.iter().take(last + 1).skip(first);
    leaders.is_empty()
        || meanwhile
            .any(|it| as_leaders.iter().any(|end| end.as_str() == history.probed.get(it.node)))
}

/// Returns the ends of the scenario steps that succeeded.
pub(crate) fn steps(history: &History) -> impl Iterator<Item = &At<StepValue>> {
    history.faults().steps.iter().filter(|event| event.value.is_satisfied())
}

/// Returns the requests to reassign `partition`, each with its new replicas.
pub(crate) fn reassignments<'a>(history: &'a History, partition: &str) -> Vec<At<&'a [String]>> {
    let faults = history.faults().possible();
    let faults = faults.filter(|fault| fault.targets.key.as_deref() == Some(partition));
    let requests = faults.filter_map(|Fault { requested, targets, .. }| {
        Some(At {
            index: requested.index,
            time_ns: requested.time_ns,
            value: targets.to.as_deref()?,
        })
    });
    requests.collect()
}
