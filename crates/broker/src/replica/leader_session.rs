//! A follower's side of an incremental fetch session (KIP-227).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use replication::types::{Offset, PartitionId};

use crate::replica::partition_fetch::PartitionFetch;

/// The follower's copy of its session on a leader. The default has no session and requests one.
#[derive(Debug, Default)]
pub(super) struct LeaderSession {
    pub(super) id: i32,
    pub(super) epoch: i32,
    /// The partitions that are fetched.
    pub(super) fetches: BTreeMap<PartitionId, PartitionFetch>,
    /// The partitions whose fetch, or removal, the leader does not know.
    unsent: BTreeSet<PartitionId>,
    /// The first dirty offset of each fetched partition, as of its last update.
    cleaned_to: BTreeMap<PartitionId, Offset>,
}

impl LeaderSession {
    /// Sets the fetch of a partition, or removes it.
    pub(super) fn update(&mut self, id: PartitionId, fetch: Option<PartitionFetch>) {
        let position = |it: &PartitionFetch| (Arc::as_ptr(&it.partition), it.epoch, it.from);
        let cleaned_to = fetch.as_ref().map(|it| it.partition.cleaned_to());
        let known = match cleaned_to {
            Some(offset) => self.cleaned_to.insert(id, offset),
            None => self.cleaned_to.remove(&id),
        };
        if (self.fetches.get(&id).map(position), known)
            != (fetch.as_ref().map(position), cleaned_to)
        {
            self.unsent.insert(id);
        }
        match fetch {
            Some(fetch) => self.fetches.insert(id, fetch),
            None => self.fetches.remove(&id),
        };
    }

    /// Returns the partitions that the next request must include or forget.
    pub(super) fn take_unsent(&mut self) -> BTreeSet<PartitionId> {
        std::mem::take(&mut self.unsent)
    }

    /// Advances to the next request. A response has session ID 0 if the leader rejected the request
    /// or keeps no session.
    pub(super) fn on_response(&mut self, session_id: i32) {
        if session_id == 0 {
            self.reset();
        } else {
            (self.id, self.epoch) = (session_id, self.epoch.checked_add(1).unwrap_or(1));
        }
    }

    /// Makes the next request start a new session.
    pub(super) fn reset(&mut self) {
        (self.id, self.epoch) = (0, 0);
        self.unsent = self.fetches.keys().copied().collect();
    }
}

#[cfg(test)]
mod tests {
    use replication::types::{LeaderEpoch, NodeId};

    use super::*;
    use crate::replica::follow::FetchFrom;
    use crate::replica::tests::new_with_index;

    #[test]
    fn only_changes_are_sent_until_the_leader_ends_the_session() {
        let replicas = [0, 1].map(|index| new_with_index(2, index));
        let next = |session: &mut LeaderSession, offsets: [Option<i64>; 2]| {
            for (replica, offset) in replicas.iter().zip(offsets) {
                let fetch = offset.map(Offset).map(|offset| PartitionFetch {
                    partition: Arc::clone(&replica.partition),
                    leader: NodeId(1),
                    epoch: LeaderEpoch(1),
                    from: FetchFrom { offset, last_epoch: None, log_start: Offset(0) },
                });
                session.update(replica.partition.id, fetch);
            }
            session.take_unsent().iter().map(|id| id.index).collect::<Vec<_>>()
        };
        let session = &mut LeaderSession::default();
        assert_eq!(next(session, [Some(5), Some(5)]), [0, 1]);
        session.on_response(9);
        assert_eq!((session.id, session.epoch), (9, 1));
        assert_eq!(next(session, [Some(6), Some(5)]), [0]);
        assert_eq!(next(session, [Some(6), None]), [1]);
        assert!(next(session, [Some(6), None]).is_empty());
        session.on_response(0);
        assert_eq!((session.id, session.epoch), (0, 0));
        assert_eq!(next(session, [Some(6), None]), [0]);
    }
}
