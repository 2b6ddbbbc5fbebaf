//! Membership checks of TxnOffsetCommit.

use kafka_protocol::messages::TxnOffsetCommitRequest;

use super::*;
use crate::coordinator::transactional::check_member;

#[tokio::test(start_paused = true)]
async fn t16_only_current_members_and_anonymous_producers_commit_offsets() {
    let coordinator = coordinator(&Arc::default()).await;
    let joined = join(&coordinator, "").await;
    let check = |member: &str, generation| {
        let request = TxnOffsetCommitRequest::default()
            .with_group_id(GroupId(text("g")))
            .with_member_id(text(member))
            .with_generation_id(generation);
        coordinator.with_shard("g", |_, shard| check_member(shard, &request, &[]))
    };
    let (member, generation) = (joined.member_id.as_str(), joined.generation_id);
    assert_eq!(check(member, generation), Ok(()));
    assert_eq!(check("", -1), Ok(()));
    assert_eq!(check(member, generation - 1), Err(ResponseError::IllegalGeneration));
    assert_eq!(check("zombie", generation), Err(ResponseError::UnknownMemberId));
}
