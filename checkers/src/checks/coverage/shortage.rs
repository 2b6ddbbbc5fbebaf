//! Resource exhaustion on the host: open files, memory, disk space or threads. It makes liveness,
//! conformance and performance findings unknown. It never excuses a safety anomaly.

use std::collections::BTreeSet;
use std::sync::Arc;

use history::{At, History, Resource, ShortageValue};

use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::model::permissions::{Act, Permission, Permissions, Subject};
use crate::verdict::SHORTAGE;
use crate::verdict::class::Class;
use crate::verdict::sentence::Sentence;

pub(crate) const CHECKER: Checker = overall(SHORTAGE, &[], check);

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    let mut reported = BTreeSet::new();
    for shortage @ At { index, value, .. } in &history.shortages {
        if let Some(permission) = injected(&orders.permissions, shortage) {
            findings.waivers.add(permission, SHORTAGE, 1);
            continue;
        }
        if !reported.insert((&value.node, value.of)) {
            continue;
        }
        let reason = format!(
            "{} ran out of {} without an injected fault; {}",
            value.node,
            value.of,
            remedy(value.of)
        );
        let reason = Sentence::new(reason).at(*index).then(format!(": {}", value.told_by));
        findings.is_host_exhausted = true;
        findings.unknown(Class::Liveness, reason);
    }
}

/// Returns the fault that explains `shortage`.
fn injected<'a>(
    permissions: &'a Permissions<'_>,
    shortage: &At<ShortageValue>,
) -> Option<&'a Arc<Permission>> {
    let ShortageValue { node, of, .. } = &shortage.value;
    let fault = permissions.at(Act::FillDisk, Subject::Node(node), shortage.time_ns);
    fault.filter(|_| *of == Resource::DiskSpace)
}

const fn remedy(lacked: Resource) -> &'static str {
    match lacked {
        Resource::OpenFiles => "raise the hard limit (ulimit -Hn) or use fewer partitions",
        Resource::Memory => "use fewer nodes or concurrent runs",
        Resource::DiskSpace => "free disk space",
        Resource::Threads => "raise the process limit (ulimit -u or the cgroup's pids.max)",
    }
}
