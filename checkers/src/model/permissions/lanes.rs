//! Derives the permissions that the rules of lanes use. `fail-over` also applies to the high watermark
//! of a discovered system.
//!
//! | permission | granted by | scope | until |
//! |---|---|---|---|
//! | `fail-over` | a disruptive fault | all | 10 s after its heal |
//! | `lose-response` | any fault | all | its heal |
//! | `repeat-request` | a fault that intercepts requests | all | its heal |
//! | `change-log-dir` | a fault on disks or log directories | its nodes | 60 s after its heal |
//! | `ignore-config` | an upgrade or a rollback | all | the end of the run |
//!
//! `lanes/excuses.rs` lists the rules that each can explain.

use history::Effect;
use history::internal::fault::Fault;

use super::permission::{Act, Permission, Scope, Size};
use super::{EXIT_GRACE_NS, SETTLE_NS};

/// The effects that can undo a move between log directories.
const DISPLACING: [Effect; 7] = [
    Effect::DiskError,
    Effect::DiskFull,
    Effect::DiskLoss,
    Effect::IoException,
    Effect::LogDirFailure,
    Effect::LogDirMove,
    Effect::UnsyncedDataLoss,
];

pub(super) fn permissions(fault: &Fault) -> Vec<Permission> {
    let permit = |act| Permission::of_fault(act, fault, Scope::All);
    let end_ns = fault.end().time_ns;
    let drops_any = fault.targets.rule.as_ref().is_some_and(|it| it.api == "ShareFetch");
    let size = if drops_any { Size::Unbounded } else { Size::OneResponse };
    let mut permissions = vec![Permission { size, ..permit(Act::LoseResponse).until(end_ns) }];
    if fault.is_disruptive() {
        permissions.push(permit(Act::FailOver).until(end_ns.saturating_add(SETTLE_NS)));
    }
    if fault.has_any(&[Effect::InterceptedRequests]) {
        permissions.push(permit(Act::RepeatRequest).until(end_ns));
    }
    if fault.has_any(&DISPLACING) {
        let nodes = fault.nodes();
        let scope = if nodes.is_empty() { Scope::All } else { Scope::Nodes(nodes.to_vec()) };
        let draft = Permission::of_fault(Act::ChangeLogDir, fault, scope);
        permissions.push(draft.until(end_ns.saturating_add(EXIT_GRACE_NS)));
    }
    if fault.has_any(&[Effect::ReleaseChange]) {
        permissions.push(permit(Act::IgnoreConfig).open("the brokers stay on that release"));
    }
    permissions
}
