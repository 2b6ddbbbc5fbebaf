//! The model of where a lane's records are stored.
//!
//! Neither feature may change what a client reads, so `log/` and `lookups.rs` apply unchanged. In
//! particular, `local.retention.*` permits no removal. In addition:
//!
//! - KIP-405: a leader uploads only segments below the last stable offset. Once the store works, it
//!   uploads and deletes every segment that exceeds the local retention.
//! - KIP-950: disabling remote storage removes the records that are no longer local. A broker applies
//!   metadata in order, so that removal is over once every broker reports it as enabled again.
//! - KIP-113: a move that a broker has accepted completes, even across a restart, unless a later one
//!   replaces it. The replica is then in the requested log directory, and only there.

use std::collections::{BTreeMap, BTreeSet};

use history::lane::{LogRead, StorageEvent};

use super::metadata::Metadata;
use crate::lanes::rules::broken::{Detail, Now, Subject};
use crate::lanes::rules::rule::Rule;

#[derive(Debug, Default)]
pub(crate) struct Storage<'a> {
    /// The directory and index of the last move of each (partition, broker), if it was accepted.
    destinations: BTreeMap<(i32, i32), (usize, u64)>,
    /// The replicas with a request that may still be in flight.
    unsettled: BTreeSet<(i32, i32)>,
    /// The partition and index of each request to move a replica.
    moves: Vec<(i32, u64)>,
    /// The index, partition and earliest local offset of all the lane's reads, also the later ones.
    pub(crate) local_starts: Vec<(u64, i32, i64)>,
    /// The brokers with a view since remote storage was last enabled.
    pub(crate) tiered_brokers: BTreeSet<i32>,
    pub(crate) last_read: Option<&'a LogRead>,
}

impl Storage<'_> {
    pub(crate) fn moves_of(&self, partition: i32) -> impl Iterator<Item = u64> {
        self.moves.iter().filter(move |it| it.0 == partition).map(|it| it.1)
    }

    /// Returns true if the lane has moved a replica of `partition`, or else of any partition.
    pub(crate) fn has_moved(&self, partition: Option<i32>) -> bool {
        self.moves.iter().any(|it| partition.is_none_or(|own| own == it.0))
    }

    /// Returns the highest local log start offset of a leader between two events. A read's own is
    /// recorded just after it, so the first one after `to` counts too.
    pub(crate) fn local_start(&self, partition: i32, from: u64, to: u64) -> Option<i64> {
        let own = self.local_starts.iter().filter(|it| it.1 == partition && it.0 > from);
        let (earlier, later): (Vec<&(u64, i32, i64)>, Vec<_>) = own.partition(|it| it.0 < to);
        earlier.into_iter().chain(later.first().copied()).map(|it| it.2).max()
    }

    /// Returns an offset from which `read` proves that disabling remote storage has removed nothing.
    pub(crate) fn retained_from(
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

    /// `is_undisturbed` is true for a partition that was neither reassigned nor recreated.
    pub(crate) fn apply(
        &mut self,
        event: &StorageEvent,
        is_undisturbed: impl Fn(i32) -> bool,
        now: &mut Now,
    ) {
        match *event {
            StorageEvent::Move { partition, broker, dir, error_code } => {
                let replica = (partition, broker);
                self.moves.push((partition, now.index));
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
                    now.partition = Some(partition);
                    let subject = Subject::default().with(Detail::LogDir { broker }, true);
                    now.report_on(subject, Rule::WrongLogDir, Some(index), text);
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
                    now.partition = Some(partition);
                    now.report(Rule::UnstableUpload, None, text);
                }
            }
        }
    }
}
