//! A follower's side of an incremental fetch session (KIP-227).

use std::collections::BTreeMap;

use kafka_protocol::messages::fetch_request::ForgottenTopic;
use replication::types::{LeaderEpoch, PartitionId};

use crate::replica::follow::FetchFrom;

/// The fields of a partition in a Fetch request that can change.
pub(super) type Position = (LeaderEpoch, FetchFrom);

/// The follower's copy of its session on a leader. The default has no session and requests one.
#[derive(Debug, Default)]
pub(super) struct LeaderSession {
    pub(super) id: i32,
    pub(super) epoch: i32,
    positions: BTreeMap<PartitionId, Position>,
}

impl LeaderSession {
    /// Records a partition's position. Returns true if the request must include it.
    pub(super) fn update(&mut self, partition: PartitionId, position: Position) -> bool {
        self.positions.insert(partition, position) != Some(position)
    }

    /// Removes and returns the partitions that are no longer fetched. Must follow the updates.
    pub(super) fn forget_others<T>(
        &mut self,
        fetched: &BTreeMap<PartitionId, T>,
    ) -> Vec<ForgottenTopic> {
        let mut forgotten = Vec::new();
        if self.positions.len() > fetched.len() {
            self.positions.retain(|id, _| {
                let is_fetched = fetched.contains_key(id);
                if !is_fetched {
                    let topic = ForgottenTopic::default().with_topic_id(id.topic.0);
                    forgotten.push(topic.with_partitions(vec![id.index]));
                }
                is_fetched
            });
        }
        forgotten
    }

    /// Advances to the next request. A response has session ID 0 if the leader rejected the request
    /// or keeps no session.
    pub(super) fn on_response(&mut self, session_id: i32) {
        if session_id == 0 {
            *self = Self::default();
        } else {
            (self.id, self.epoch) = (session_id, self.epoch.checked_add(1).unwrap_or(1));
        }
    }
}

#[cfg(test)]
mod tests {
    use replication::types::{Offset, TopicId};

    use super::*;

    #[test]
    fn only_changes_are_sent_until_the_leader_ends_the_session() {
        let id = |index| PartitionId { topic: TopicId(uuid::Uuid::from_u128(1)), index };
        let at = |offset| {
            let from = FetchFrom { offset: Offset(offset), last_epoch: None, log_start: Offset(0) };
            (LeaderEpoch(1), from)
        };
        let mut session = LeaderSession::default();
        assert!(session.update(id(0), at(5)) && session.update(id(1), at(5)));
        session.on_response(9);
        assert_eq!((session.id, session.epoch), (9, 1));
        assert!(!session.update(id(0), at(5)) && session.update(id(0), at(6)));
        let forgotten = session.forget_others(&BTreeMap::from([(id(0), at(6))]));
        assert_eq!(forgotten.iter().map(|it| &it.partitions[..]).collect::<Vec<_>>(), [[1]]);
        assert!(session.update(id(1), at(5)));
        session.on_response(0);
        assert_eq!((session.id, session.epoch), (0, 0));
        assert!(session.update(id(0), at(6)));
    }
}
