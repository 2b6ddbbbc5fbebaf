//! Adds latency to all I/O on a node's disk.

use cluster::DiskFault;
use history::Effect;

use super::bad_disk::DiskArgs;
use crate::fault::args::shared;
use crate::fault::form::StepForm;
use crate::fault::spec::{FaultSpec, HealFallback, HealedBy, Needs, Victims};

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "slow-disk",
    heal_name: "hurry-disk",
    sentence: "Add 100 ms of latency to all I/O on the node's disk. Healed by removing the \
        latency. Needs root, `mkfs.ext4` and `/dev/fuse`.",
    effects: &[Effect::SlowDisk],
    needs: Needs::SlowDisks,
    victims: Victims::Target,
    healed_by: HealedBy::Nodes("unthrottle-disk"),
    steps: &[StepForm {
        pattern: "slow-disk NODES",
        read: |_| Ok(shared(DiskArgs(DiskFault::Slow))),
    }],
    by_schedule: Some(|sampler| sampler.on_nodes(DiskArgs(DiskFault::Slow))),
    heal_fallback: HealFallback::Retry,
};
