//! The time from which probes of each partition no longer prove what a replica once had.
//!
//! After data loss on disk, a reassignment or an unclean election, a replica's log may be shorter
//! than before or hold different records.

use std::collections::BTreeMap;
use std::sync::Arc;

use history::{History, NameId, Probe};

use crate::permissions::{Act, Permission, Permissions, Subject};

/// The first permission to shorten a replica, indexed by partition id in [`History::probed`].
#[derive(Debug)]
pub(crate) struct Losses(Vec<Option<Arc<Permission>>>);

impl Losses {
    pub(crate) fn new(history: &History, permissions: &Permissions<'_>) -> Self {
        let first = |name| permissions.all(Act::ShortenReplica, Subject::Partition(name)).next();
        Self(history.probed.iter().map(|name| first(name).cloned()).collect())
    }

    /// Returns the permission under which a disk may lack committed records of the partition. It
    /// never starts if the disk's node stays down.
    pub(crate) fn on_disk(&self, key: NameId) -> Option<&Arc<Permission>> {
        self.0.get(key as usize)?.as_ref()
    }

    /// Returns the permission because of which `probe` cannot be compared with earlier ones.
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
