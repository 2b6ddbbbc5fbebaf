//! The model of where a lane's records are stored.
//!
//! Neither feature may change what a client reads, so `log.rs` and `lookups.rs` apply unchanged. In
//! particular, `local.retention.*` permits no removal. In addition:
//!
//! - KIP-405: a leader uploads only segments below the last stable offset. Once the store works, it
//!   uploads and deletes every segment that exceeds the local retention.
//! - KIP-950: disabling remote storage removes the records that are no longer local. A broker applies
//!   metadata in order, so that removal is over once every broker reports it as enabled again.
//! - KIP-113: a move that a broker has accepted completes, even across a restart, unless a later one
//!   replaces it. The replica is then in the requested log directory, and only there.

use std::collections::{BTreeMap, BTreeSet};

use history::internal::lane::{LogRead, StorageEvent};

use super::metadata::Metadata;
use super::rule::{Now, Rule};

#[derive(Debug, Default)]
pub(super) struct Storage<'a> {
    /// The directory and index of the last move of each (partition, broker), if it was accepted.
    destinations: BTreeMap<(i32, i32), (usize, u64)>,
    /// The replicas with a request that may still be in flight.
    unsettled: BTreeSet<(i32, i32)>,
    pub(super) has_moves: bool,
    /// The brokers with a view since remote storage was last enabled.
    pub(super) tiered_brokers: BTreeSet<i32>,
    pub(super) last_read: Option<&'a LogRead>,
}

impl Storage<'_> {
    /// Returns an offset from which `read` proves that disabling remote storage has removed nothing.
    pub(super) fn retained_from(
        &self,
        read: &LogRead,
        brokers: &[i32],
        metadata: &Metadata<'_>,
    ) -> Option<i64> {
        let is_settled = brokers.iter().all(|it| self.tiered_brokers.contains(it));
        let (_, end) = read.bounds.filter(|_| is_settled)?;
        // The next leader may have had fewer local records than this one.
        let first = read.records.first().filter(|_| metadata.is_unreplicated(read.partition));
        Some(first.map_or(end, |it| it.offset))
    }

    /// `is_undisturbed` is true for a partition whose replicas only the lane's moves can have placed.
    pub(super) fn apply(
        &mut self,
        event: &StorageEvent,
        is_undisturbed: impl Fn(i32) -> bool,
        now: &mut Now,
    ) {
        match *event {
            StorageEvent::Move { partition, broker, dir, error_code } => {
                let replica = (partition, broker);
                self.has_moves = true;
                self.unsettled.extend(error_code.is_none().then_some(replica));
                // A request can cancel the previous move before it fails.
                self.destinations.remove(&replica);
                if error_code == Some(0) && !self.unsettled.contains(&replica) {
                    self.destinations.insert(replica, (dir, now.index));
                }
            }
            StorageEvent::Placed { partition, broker, ref dirs } => {
                if let Some(&(dir, index)) = self.destinations.get(&(partition, broker))
                    && is_undisturbed(partition)
                    && *dirs != [dir]
                {
                    let text = format!(
                        "broker {broker} has partition {partition} in the log directories {dirs:?} \
                         after it accepted a move to {dir}"
                    );
                    now.report(Rule::WrongLogDir, Some(index), text);
                }
            }
            StorageEvent::Tiers { last_tiered, .. } => {
                if let Some((&LogRead { partition, last_stable, .. }, offset)) =
                    self.last_read.zip(last_tiered)
                    && offset >= last_stable
                {
                    let text = format!(
                        "partition {partition} is tiered up to offset {offset}, but its last \
                         stable offset is {last_stable}"
                    );
                    now.report(Rule::UnstableUpload, None, text);
                }
            }
        }
    }
}
