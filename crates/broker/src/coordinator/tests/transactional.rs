//! TxnOffsetCommit, and the offsets of open transactions.

use kafka_protocol::messages::TxnOffsetCommitRequest;
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};

use super::*;
use crate::coordinator::pending_offsets::PendingOffset;
use crate::coordinator::shard::TransactionChange;
use crate::coordinator::transactional::check_member;

#[tokio::test(start_paused = true)]
async fn t16_only_current_members_and_anonymous_producers_commit_offsets() {
    let coordinator = coordinator(&Arc::default()).await;
    let joined = join(&coordinator, "").await;
    let check = |member: &str, generation| {
        let request = TxnOffsetCommitRequest::default()
            .with_group_id(GroupId(text("g")))
            .with_member_id(text(member))
            .with_generation_id_or_member_epoch(generation);
        coordinator.with_shard("g", |_, shard| check_member(shard, &request, &[]))
    };
    let (member, generation) = (joined.member_id.as_str(), joined.generation_id);
    assert_eq!(check(member, generation), Ok(()));
    assert_eq!(check("", -1), Ok(()));
    assert_eq!(check(member, generation - 1), Err(ResponseError::IllegalGeneration));
    assert_eq!(check("zombie", generation), Err(ResponseError::UnknownMemberId));
}

/// Gives group `g` an offset for partition 3 of the current topic `t` in an open transaction.
fn commit_in_transaction(coordinator: &Coordinator, memory: &Memory) {
    let (topic, metadata) = (memory.topic_id("t", 3), String::new());
    let committed = Committed { offset: 5, leader_epoch: -1, metadata, timestamp_ms: 0, topic };
    let offset = PendingOffset { group: "g".into(), partition: ("t".into(), 3), committed };
    let change = TransactionChange::Offsets(7, vec![offset]);
    coordinator.lock().get_mut(&0).unwrap().wrote_transactional(memory.end(), change);
}

fn is_unstable(coordinator: &Coordinator) -> bool {
    coordinator.with_shard("g", |_, shard| Ok(!shard.unstable("g").is_empty())).unwrap()
}

#[tokio::test(start_paused = true)]
async fn group_with_only_an_open_transaction_can_be_deleted() {
    let memory: Arc<Memory> = Arc::default();
    let coordinator = coordinator(&memory).await;
    commit_in_transaction(&coordinator, &memory);
    assert_eq!(delete(&coordinator).await, 0);
    assert!(!is_unstable(&coordinator));
}

#[tokio::test(start_paused = true)]
async fn deleting_a_topic_removes_its_open_offsets_but_not_those_of_its_successor() {
    for is_of_successor in [false, true] {
        let memory: Arc<Memory> = Arc::default();
        let coordinator = coordinator(&memory).await;
        if is_of_successor {
            assert_eq!(commit(&coordinator, -1, "", 100).await, 0);
        } else {
            commit_in_transaction(&coordinator, &memory);
        }
        let gone = memory.recreate();
        if is_of_successor {
            commit_in_transaction(&coordinator, &memory);
        }
        coordinator.topics_deleted(&gone);
        assert_eq!(is_unstable(&coordinator), is_of_successor);
    }
}

#[tokio::test(start_paused = true)]
async fn failed_verification_takes_precedence_over_large_metadata() {
    let coordinator = coordinator(&Arc::default()).await;
    let partition = TxnOffsetCommitRequestPartition::default()
        .with_committed_metadata(Some(text(&"m".repeat(5_000))));
    let topic = TxnOffsetCommitRequestTopic::default()
        .with_name(TopicName(text("t")))
        .with_partitions(vec![partition]);
    let request = TxnOffsetCommitRequest::default()
        .with_group_id(GroupId(text("g")))
        .with_topics(vec![topic]);
    let fenced = ResponseError::InvalidProducerEpoch;
    for (verified, error) in
        [(Err(fenced), fenced), (Ok(None), ResponseError::OffsetMetadataTooLarge)]
    {
        let response = coordinator.txn_offset_commit(&request, verified).await;
        assert_eq!(response.topics[0].partitions[0].error_code, error.code());
    }
}
