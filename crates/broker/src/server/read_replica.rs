//! Selects the replica from which a consumer should fetch (KIP-392).

use std::cmp::Reverse;

use replication::metadata::Image;
use replication::types::{NodeId, Offset};

use crate::replica::Partition;

/// An in-sync replica in the consumer's rack.
#[derive(Clone, Copy, Debug)]
enum Candidate {
    Leader,
    Follower { id: NodeId, log_end: Offset },
}

/// Returns the follower to which the leader directs a consumer in `rack`, or `None` if this replica
/// serves the fetch itself.
pub(super) fn preferred_follower(
    replica: &Partition,
    image: &Image,
    rack: &str,
    fetch_offset: Offset,
) -> Option<NodeId> {
    if !replica.progress().leads {
        return None;
    }
    let state = replica.describe();
    let is_in_rack = |id: &&NodeId| {
        image.broker(**id).is_some_and(|it| it.is_active() && it.rack.as_deref() == Some(rack))
    };
    let candidates = state.isr.iter().filter(is_in_rack).filter_map(|id| {
        if state.leader == Some(*id) {
            return Some(Candidate::Leader);
        }
        let log_end = state.followers.iter().find(|follower| follower.id == *id)?.log_end?;
        Some(Candidate::Follower { id: *id, log_end })
    });
    select(&candidates.collect::<Vec<_>>(), fetch_offset)
}

/// Prefers the leader, and otherwise the longest log that reaches `fetch_offset`.
fn select(candidates: &[Candidate], fetch_offset: Offset) -> Option<NodeId> {
    let followers = candidates.iter().map(|candidate| match *candidate {
        Candidate::Leader => None,
        Candidate::Follower { id, log_end } => Some((log_end, Reverse(id))),
    });
    let (log_end, Reverse(id)) = followers.collect::<Option<Vec<_>>>()?.into_iter().max()?;
    (log_end >= fetch_offset).then_some(id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn follower_is_selected_only_if_it_has_the_offset_and_the_leader_is_in_another_rack() {
        let follower = |id, end| Candidate::Follower { id: NodeId(id), log_end: Offset(end) };
        let followers = [follower(2, 8), follower(3, 9), follower(4, 9)];
        assert_eq!(select(&followers, Offset(9)), Some(NodeId(3)));
        assert_eq!(select(&followers, Offset(10)), None);
        assert_eq!(select(&[follower(2, 8), Candidate::Leader], Offset(0)), None);
        assert_eq!(select(&[], Offset(0)), None);
    }
}
