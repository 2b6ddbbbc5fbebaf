//! The time from which probes of each partition no longer prove what a replica once had.
//!
//! After data loss on disk, a reassignment or an unclean election, a replica's log may be shorter
//! than before or hold different records.

use std::collections::BTreeMap;
use std::sync::Arc;

use history::{History, NameId, Probe};

use crate::permissions::{Act, Permission, Permissions, Subject};

/// The permissions to shorten a replica, each with its end, earliest first. Indexed by partition id
/// in [`History::probed`].
#[derive(Debug)]
pub(crate) struct Losses(Vec<Vec<(Arc<Permission>, u64)>>);

impl Losses {
    pub(crate) fn new(history: &History, permissions: &Permissions<'_>) -> Self {
        let of_partition = |name| {
            let subject = Subject::Partition(name);
            let all = permissions.all(Act::ShortenReplica, subject);
            all.map(|it| (Arc::clone(it), permissions.end_ns(it, subject))).collect()
        };
        Self(history.probed.iter().map(of_partition).collect())
    }

    /// Returns the stretch of time without such a permission that contains the whole interval. It
    /// is identified by the number of earlier permissions.
    pub(crate) fn intact_period(&self, key: NameId, (from_ns, to_ns): (u64, u64)) -> Option<usize> {
        let all = self.0.get(key as usize)?;
        let started = all.partition_point(|(permission, _)| permission.from_ns <= to_ns);
        all[..started].iter().all(|(_, end_ns)| *end_ns < from_ns).then_some(started)
    }

    /// Returns the permission under which a disk may lack committed records of the partition. It
    /// never starts if the disk's node stays down.
    pub(crate) fn on_disk(&self, key: NameId) -> Option<&Arc<Permission>> {
        self.0.get(key as usize)?.first().map(|(permission, _)| permission)
    }

    /// Returns the permission because of which `probe` cannot be compared with all earlier ones.
    pub(crate) fn before(&self, probe: &Probe) -> Option<&Arc<Permission>> {
        self.on_disk(probe.key).filter(|permission| permission.from_ns <= probe.answered_ns)
    }

    /// Returns, for each partition, the offset from which no replica has deleted records by
    /// retention. Log start offsets only increase, so this is the highest one on disk after the run.
    /// Omits partitions that may have lost records, or have an unread replica.
    pub(crate) fn kept<'a>(&self, history: &'a History) -> BTreeMap<&'a str, i64> {
        let mut starts: BTreeMap<&str, Vec<i64>> = BTreeMap::new();
        for disk in history.disks.iter().filter(|disk| self.on_disk(disk.key).is_none()) {
            starts.entry(&disk.value.key).or_default().push(disk.value.log_start);
        }
        let promise = history.promises.first();
        let kept = starts.into_iter().filter_map(|(key, starts)| {
            let replicas = promise?.value.of(key)?.replicas;
            Some((key, starts.iter().copied().max().filter(|_| starts.len() == replicas)?))
        });
        kept.collect()
    }
}
