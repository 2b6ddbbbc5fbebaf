//! Compaction of transactional batches and markers (T14).

use std::collections::{BTreeMap, HashSet};

use replication::types::Offset;
use serde::{Deserialize, Serialize};

use crate::log::batch::Batch;

/// The extent of an aborted transaction on one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AbortedTransaction {
    pub producer_id: i64,
    pub first_offset: Offset,
    pub marker_offset: Offset,
}

/// Marker offsets of aborted transactions, by producer ID and first offset.
#[derive(Debug, Default)]
pub(super) struct AbortedRanges(BTreeMap<(i64, Offset), Offset>);

impl AbortedRanges {
    pub(super) fn new(aborted: &[AbortedTransaction]) -> Self {
        let entry = |it: &AbortedTransaction| ((it.producer_id, it.first_offset), it.marker_offset);
        Self(aborted.iter().map(entry).collect())
    }

    /// Returns true if the batch belongs to an aborted transaction.
    pub(super) fn contains(&self, batch: &Batch) -> bool {
        let id = batch.producer_id;
        batch.is_transactional()
            && self.0.range(..=(id, batch.base_offset)).next_back().is_some_and(
                |((producer, _), marker)| *producer == id && batch.base_offset < *marker,
            )
    }
}

/// The action that compaction takes on a marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MarkerAction {
    Retain,
    SetDeleteHorizon,
    Remove,
}

/// Tracks, in offset order, which transactions still have batches after compaction.
#[derive(Debug, Default)]
pub(super) struct MarkerFilter {
    /// Producers with a retained transactional batch since their last marker.
    with_batches: HashSet<i64>,
    /// Offsets of the removed markers, ascending.
    pub(super) removed: Vec<Offset>,
}

impl MarkerFilter {
    /// Records that a data batch, or its header, is retained.
    pub(super) fn retain(&mut self, batch: &Batch) {
        if batch.is_transactional() {
            self.with_batches.insert(batch.producer_id);
        }
    }

    /// Decides the action for a marker. It outlives its transaction's batches by
    /// `delete.retention.ms`, so that a reader that saw them also sees the outcome. A live
    /// producer's last marker (`is_last`) is retained, because it holds the epochs that fence zombies.
    pub(super) fn decide(&mut self, marker: &Batch, is_last: bool, now_ms: i64) -> MarkerAction {
        if self.with_batches.remove(&marker.producer_id) || is_last {
            return MarkerAction::Retain;
        }
        match marker.delete_horizon_ms() {
            None => MarkerAction::SetDeleteHorizon,
            Some(horizon_ms) if horizon_ms > now_ms => MarkerAction::Retain,
            Some(_) => {
                self.removed.push(marker.base_offset);
                MarkerAction::Remove
            }
        }
    }
}
