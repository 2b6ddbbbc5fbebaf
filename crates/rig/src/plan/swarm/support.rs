//! Removes the randomized flags that a system cannot run.

use history::{Capability, Effect};
use nemesis::FaultKind;

use crate::plan::flag::GivenFlag;
use crate::systems::SystemKind;

/// Returns false for a fault that discards unsynced data, if the rig cannot enable fsync.
pub(super) fn may_inject(fault: FaultKind, system: SystemKind) -> bool {
    let fsync = system.tuning().fsync_config.split('=').next().unwrap_or_default();
    !fault.has_effect(Effect::UnsyncedDataLoss) || system.definition().receives_config(fsync)
}

pub(super) fn is_supported(flag: &GivenFlag, system: SystemKind) -> bool {
    let definition = system.definition();
    let topology = definition.topology();
    flag.values.iter().all(|value| match (flag.name.as_str(), value.as_str()) {
        ("brokers", count) => count.parse().is_ok_and(|count: u32| count <= topology.max_brokers),
        ("controllers", _) | ("target", "controller") => topology.has_controllers,
        ("target", "n2") => topology.max_brokers >= 3 && topology.first_id <= 2,
        ("target", "followers") | (_, "min.insync.replicas=3") => topology.max_brokers >= 3,
        ("extra-topics" | "compare-after-restart" | "final-election", _) | (_, "incidents") => {
            system.supports(Capability::ReplicaProbes)
        }
        // Without a short session, a crashed member would block its group for the whole run.
        (_, "group.protocol=consumer") => {
            definition.receives_config("group.consumer.session.timeout.ms")
        }
        ("system-config", pair) => {
            pair.split_once('=').is_none_or(|(name, _)| definition.receives_config(name))
        }
        _ => true,
    })
}
