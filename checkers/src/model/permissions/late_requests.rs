//! Grants the effects of a request that arrives after its retry (`model/held_requests.rs`).
//!
//! Each permission covers only the operation that was held, and ends when its request can no longer
//! arrive.
//!
//! - `repeat-commit`: an offset commit may overwrite the commits that were sent before then.
//! - `repeat-records`: before version 13, a Produce request names its topic, so its records may be
//!   appended to a topic that was recreated before then.

use std::ops::RangeInclusive;
use std::sync::Arc;

use history::PartitionName;
use history::{History, Outcome};
use rustc_hash::FxHashMap;

use super::permission::{Act, Permission, Scope, Size};
use crate::model::held_requests::{Api, HeldRequests, OpenRequest};

fn permit(act: Act, scope: Scope, size: Size, open: OpenRequest<'_>) -> Arc<Permission> {
    let OpenRequest { fault, latest_ns, .. } = open;
    let permission = Permission::draft(act, format!("the {} fault", fault.name), scope, size);
    Arc::new(permission.since(fault.injected().index, fault.requested.time_ns).until(latest_ns))
}

/// The offset commits that may be applied again.
pub(crate) struct LateCommits<'a>(HeldRequests<'a>);

impl<'a> LateCommits<'a> {
    pub(crate) fn new(history: &'a History) -> Self {
        Self(HeldRequests::new(history, Api::OffsetCommit))
    }

    /// Returns the permission for a commit of `group` that was in flight `during_ns` to overwrite
    /// one that was sent at `later_ns`.
    pub(crate) fn permission(
        &self,
        group: &str,
        during_ns: RangeInclusive<u64>,
        later_ns: u64,
    ) -> Option<Arc<Permission>> {
        let open = self.0.find(during_ns).filter(|open| later_ns <= open.latest_ns)?;
        Some(permit(Act::RepeatCommit, Scope::Group(group.to_owned()), Size::Unbounded, open))
    }
}

/// Returns the permission for each offset of `partition` that may hold a late send to a deleted
/// topic of the same name.
pub(crate) fn late_records(history: &History, partition: &str) -> FxHashMap<i64, Arc<Permission>> {
    let Some(log) = history.names.find(partition).map(|id| &history.logs[id as usize]) else {
        return FxHashMap::default();
    };
    let open = open_sends(history, partition);
    let own = log.sends.iter().filter_map(|it| Some((it.offset()?, history.op(it.op).invoked_ns)));
    let mut own: Vec<(i64, u64)> = own.collect();
    own.sort_unstable();
    let late = log.records.iter().filter_map(|(offset, value)| {
        let open = *open.get(value)?;
        // The request arrived after the record that precedes it was sent.
        let previous = own[..own.partition_point(|(at, _)| at < offset)].last();
        previous.is_none_or(|(_, sent_ns)| *sent_ns <= open.latest_ns).then(|| {
            let scope = Scope::Partition(partition.to_owned());
            (*offset, permit(Act::RepeatRecords, scope, Size::Pending, open))
        })
    });
    late.collect()
}

/// Returns the values that were sent to a deleted incarnation of `partition`, and were still open
/// when it acknowledged its last send.
fn open_sends<'a>(history: &'a History, partition: &str) -> FxHashMap<i64, OpenRequest<'a>> {
    let mut open = FxHashMap::default();
    let Some(original) = PartitionName::parse(partition).and_then(PartitionName::original) else {
        return open;
    };
    let held = HeldRequests::new(history, Api::Produce);
    let deleted = history.deleted.iter().filter(|name| *name != partition).filter(|name| {
        PartitionName::parse(name)
            .is_some_and(|it| it == original || it.original() == Some(original))
    });
    for id in deleted.filter_map(|name| history.names.find(name)) {
        let sends = history.logs[id as usize].sends.iter().map(|it| (it.value, history.op(it.op)));
        let acknowledged = sends.clone().filter(|(_, send)| send.outcome == Outcome::Ok);
        let existed_ns = acknowledged.map(|(_, send)| send.invoked_ns).max().unwrap_or(0);
        open.extend(sends.filter_map(|(value, send)| {
            let request = held.find(send.invoked_ns..=send.completed_ns)?;
            (existed_ns <= request.latest_ns).then_some((value, request))
        }));
    }
    open
}
