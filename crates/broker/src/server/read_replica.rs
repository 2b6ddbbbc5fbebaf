//! Selects the replica from which a consumer should fetch (KIP-392).

use std::cmp::Reverse;

use replication::metadata::Image;
use replication::types::{NodeId, Offset};

use crate::replica::Partition;

/// An in-sync replica in the consumer's rack.
#[derive(Clone, Copy, Debug)]
enum Candidate {
    Leader,
    Follower { id: NodeId, log_start: Offset, log_end: Offset },
}

/// Returns the follower to which the leader directs a consumer in `rack`, or `None` if this replica
/// serves the fetch itself.
pub(super) fn preferred_follower(
    replica: &Partition,
    image: &Image,
    rack: &str,
    fetch_offset: Offset,
) -> Option<NodeId> {
    let (leader, followers) = replica.in_sync_replicas()?;
    let is_in_rack = |id: NodeId| {
        image.broker(id).is_some_and(|it| it.is_active() && it.rack.as_deref() == Some(rack))
    };
    let followers = followers.iter().filter(|it| is_in_rack(it.id)).filter_map(|it| {
        Some(Candidate::Follower { id: it.id, log_start: it.log_start, log_end: it.log_end? })
    });
    let leader = is_in_rack(leader).then_some(Candidate::Leader);
    select(&followers.chain(leader).collect::<Vec<_>>(), fetch_offset)
}

/// Prefers the leader, and otherwise the longest log that contains `fetch_offset`. Each replica
/// applies retention on its own, so a follower may have deleted records that the leader still has.
fn select(candidates: &[Candidate], fetch_offset: Offset) -> Option<NodeId> {
    let mut longest = None;
    for candidate in candidates {
        let Candidate::Follower { id, log_start, log_end } = *candidate else { return None };
        if (log_start..=log_end).contains(&fetch_offset) {
            longest = longest.max(Some((log_end, Reverse(id))));
        }
    }
    longest.map(|(_, Reverse(id))| id)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn follower(id: i32, start: i64, end: i64) -> Candidate {
        Candidate::Follower { id: NodeId(id), log_start: Offset(start), log_end: Offset(end) }
    }

    #[test]
    fn follower_that_has_deleted_the_offset_is_not_selected() {
        let followers = [follower(2, 3, 8), follower(3, 5, 9)];
        let selected = [2, 3, 5].map(|offset| select(&followers, Offset(offset)));
        assert_eq!(selected, [None, Some(NodeId(2)), Some(NodeId(3))]);
    }

    #[test]
    fn follower_is_selected_only_if_it_has_the_offset_and_the_leader_is_in_another_rack() {
        let followers = [follower(2, 0, 8), follower(3, 0, 9), follower(4, 0, 9)];
        assert_eq!(select(&followers, Offset(9)), Some(NodeId(3)));
        assert_eq!(select(&followers, Offset(10)), None);
        assert_eq!(select(&[follower(2, 0, 8), Candidate::Leader], Offset(0)), None);
        assert_eq!(select(&[], Offset(0)), None);
    }
}
