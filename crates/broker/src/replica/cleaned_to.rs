//! The offset below which every assigned replica has compacted its log.
//!
//! The cleaner removes a tombstone or a marker only below this offset, however old it is. Every
//! replica has then applied it, so none holds a value that it deletes or a record that it aborts, and
//! none can copy one later. A replica that stays away therefore holds the offset back until it returns
//! or is reassigned.
//!
//! Each follower reports its own offset in its Fetch requests, and the leader responds with the
//! minimum. Both travel in a tagged field that Kafka does not define. Nothing is stored: an offset
//! that is unknown counts as 0.

use std::collections::BTreeMap;

use bytes::Bytes;
use replication::partition::Leader;
use replication::types::{LeaderEpoch, NodeId, Offset};

/// The tag in a partition of a Fetch request or response.
const TAG: i32 = 100;

type TaggedFields = BTreeMap<i32, Bytes>;

/// Returns the tagged fields that state `offset`. A log that was never compacted needs none.
pub(crate) fn to_tags(offset: Offset) -> TaggedFields {
    let field = || (TAG, Bytes::copy_from_slice(&offset.0.to_be_bytes()));
    (offset > Offset::ZERO).then(field).into_iter().collect()
}

pub(crate) fn from_tags(fields: &TaggedFields) -> Offset {
    let bytes = fields.get(&TAG).and_then(|bytes| bytes[..].try_into().ok());
    bytes.map_or(Offset::ZERO, |bytes| Offset(i64::from_be_bytes(bytes)))
}

/// What a replica knows about the compaction of the others.
#[derive(Debug, Default)]
pub(super) struct OthersCleanedTo {
    /// A follower may have replaced its log in another epoch, so only the current one counts.
    reported: BTreeMap<NodeId, (LeaderEpoch, Offset)>,
    /// The minimum that a leader last sent.
    pub(super) announced: Offset,
}

impl OthersCleanedTo {
    pub(super) fn report(&mut self, follower: NodeId, epoch: LeaderEpoch, offset: Offset) {
        self.reported.insert(follower, (epoch, offset));
    }

    /// Returns the minimum of `own` and the offsets of the followers of `leader`.
    pub(super) fn minimum(&self, leader: &Leader, own: Offset) -> Offset {
        let of = |id| self.reported.get(&id).filter(|(epoch, _)| *epoch == leader.leader_epoch());
        let offsets = leader.followers().map(|it| of(it.id).map_or(Offset::ZERO, |it| it.1));
        offsets.fold(own, Offset::min)
    }
}
