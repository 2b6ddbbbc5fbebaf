//! Fills a node's disk. Healed by freeing the space.

use cluster::DiskFault;
use history::Effect;

use super::bad_disk::DiskArgs;
use crate::fault::args::shared;
use crate::fault::form::StepForm;
use crate::fault::spec::{FaultSpec, HealFallback, HealedBy, Needs, Victims};

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "disk-full",
    heal_name: "free-disk",
    sentence: "Fill the node's disk. Healed by freeing the space and restarting the node if it \
        exited. Needs root and `mkfs.ext4`.",
    effects: &[Effect::DiskFull],
    needs: Needs::Disks,
    victims: Victims::Target,
    healed_by: HealedBy::Nodes("free-disk"),
    steps: &[StepForm {
        pattern: "fill-disk NODES [but SIZE]",
        read: |args| {
            let spare_kib = args.words.first().map_or(Ok(0), |size| kib(size))?;
            Ok(shared(DiskArgs(DiskFault::Full(spare_kib))))
        },
    }],
    by_schedule: Some(|sampler| sampler.on_nodes(DiskArgs(DiskFault::Full(0)))),
    heal_fallback: HealFallback::Retry,
};

fn kib(size: &str) -> Result<u32, String> {
    let kib = size.strip_suffix("KiB").and_then(|digits| digits.parse().ok());
    kib.ok_or_else(|| format!("expected a size such as 64KiB, got `{size}`"))
}
