//! Resource exhaustion on the host: open files, memory, disk space or threads. It makes liveness,
//! conformance and performance findings unknown. It never excuses a safety anomaly.

use history::{At, History, Resource, ShortageValue};

use super::checker::{Checker, overall};
use crate::class::Class;
use crate::faults::disk_may_be_full;
use crate::findings::Findings;
use crate::order::Orders;
use crate::verdict::SHORTAGE;

pub(super) const CHECKER: Checker = overall(SHORTAGE, &[], check);

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    for At { index, value, .. } in host_shortages(history) {
        let reason = format!(
            "{} ran out of {} without an injected fault; {} (index {index}): {}",
            value.node,
            value.of,
            remedy(value.of),
            value.told_by
        );
        findings.unknown(Class::Liveness, reason);
    }
}

/// Returns the shortages that no injected fault explains.
fn host_shortages(history: &History) -> impl Iterator<Item = &At<ShortageValue>> {
    let disk_was_filled = disk_may_be_full(history);
    history
        .shortages
        .iter()
        .filter(move |at| !(at.value.of == Resource::DiskSpace && disk_was_filled))
}

/// Returns true if a node or the driver ran out of a resource without an injected fault.
pub(super) fn host_was_exhausted(history: &History) -> bool {
    host_shortages(history).next().is_some()
}

const fn remedy(lacked: Resource) -> &'static str {
    match lacked {
        Resource::OpenFiles => "raise the hard limit (ulimit -Hn) or use fewer partitions",
        Resource::Memory => "use fewer nodes or concurrent runs",
        Resource::DiskSpace => "free disk space",
        Resource::Threads => "raise the process limit (ulimit -u or the cgroup's pids.max)",
    }
}
