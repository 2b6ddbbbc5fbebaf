//! Makes every access to a node's disk fail with an I/O error.

use cluster::DiskFault;
use history::Effect;

use super::bad_disk::DiskArgs;
use crate::fault::args::shared;
use crate::fault::form::StepForm;
use crate::fault::spec::{FaultSpec, HealFallback, HealedBy, Needs, Victims};

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "disk-error",
    heal_name: "mend-disk",
    sentence: "Fail all I/O on the node's disk, preserving existing data. Healed by remounting \
        the disk and restarting the node. Needs root and `mkfs.ext4`.",
    effects: &[Effect::DiskError],
    needs: Needs::Disks,
    victims: Victims::Target,
    healed_by: HealedBy::Nodes("repair-disk"),
    steps: &[StepForm {
        pattern: "fail-disk NODES",
        read: |_| Ok(shared(DiskArgs(DiskFault::Failing))),
    }],
    by_schedule: Some(|sampler| sampler.on_nodes(DiskArgs(DiskFault::Failing))),
    heal_fallback: HealFallback::Retry,
};
