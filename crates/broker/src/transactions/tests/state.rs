//! The coordinator's state machine.

use kafka_protocol::ResponseError::{
    InvalidProducerIdMapping, InvalidTxnState, ProducerFenced, TransactionAbortable,
};
use proptest::prelude::*;

use crate::log::Outcome::{Abort, Commit};
use crate::log::{Outcome, ProducerEpoch};
use crate::transactions::records::{decode_value, encode_value};
use crate::transactions::state::Protocol::{V1, V2};
use crate::transactions::state::*;

const TIMEOUT_MS: i32 = 60_000;
const NOW: Context = Context { now_ms: 1_000, unused_producer_id: None };
const WITH_ID: Context = Context { unused_producer_id: Some(8), ..NOW };

const fn epoch(epoch: i16) -> ProducerEpoch {
    ProducerEpoch { id: 7, epoch }
}

fn partitions(indexes: &[i32]) -> Partitions {
    indexes.iter().map(|index| ("t".to_owned(), *index)).collect()
}

fn written(decided: Decided) -> Transaction {
    match decided {
        Ok(Decision::Write(next) | Decision::AbortFirst(next)) => next,
        other => panic!("expected a write, got {other:?}"),
    }
}

fn init(current: &Transaction, expected: Option<ProducerEpoch>) -> Decided {
    init_producer(Some(current), expected, TIMEOUT_MS, NOW)
}

fn add(current: &Transaction, producer: ProducerEpoch, indexes: &[i32]) -> Decided {
    add_partitions(Some(current), producer, (&partitions(indexes), V1), 2_000)
}

fn end(current: &Transaction, at: i16, outcome: Outcome, protocol: Protocol) -> Decided {
    end_transaction(Some(current), epoch(at), (outcome, protocol), NOW)
}

fn empty(at: i16) -> Transaction {
    Transaction { producer: epoch(at), ..written(init_producer(None, None, TIMEOUT_MS, WITH_ID)) }
}

fn ongoing(at: i16) -> Transaction {
    written(add(&empty(at), epoch(at), &[0]))
}

#[test]
fn t1_new_instance_aborts_the_ongoing_transaction_and_fences_its_producer() {
    assert_eq!(init_producer(None, None, TIMEOUT_MS, NOW), Ok(Decision::AllocateProducerId));
    assert_eq!(written(init(&empty(3), None)).producer, epoch(4));
    let Ok(Decision::AbortFirst(aborting)) = init(&ongoing(3), None) else { panic!("no abort") };
    assert_eq!((aborting.state, aborting.producer), (State::Prepare(Abort), epoch(4)));
    assert_eq!(aborting.partitions, partitions(&[0]));
    assert_eq!(init(&aborting, None), Ok(Decision::AwaitMarkers));
    let aborted = aborting.completed(Abort, 0);
    for protocol in [V1, V2] {
        assert_eq!(end(&aborted, 3, Abort, protocol), Err(ProducerFenced));
    }
    assert_eq!(init(&aborted, Some(epoch(3))), Err(ProducerFenced));
    assert_eq!(written(init(&aborted, None)).producer, epoch(5));
}

#[test]
fn t2_only_the_owner_can_bump_its_epoch_and_a_retry_bumps_once() {
    let bumped = written(init(&empty(3), Some(epoch(3))));
    assert_eq!(bumped.producer, epoch(4));
    assert_eq!(init(&bumped, Some(epoch(3))), Ok(Decision::Accept));
    assert_eq!(init(&bumped, Some(epoch(2))), Err(ProducerFenced));
    let next = written(add(&bumped, epoch(4), &[0]));
    assert_eq!(init(&next, Some(epoch(3))), Err(ProducerFenced), "a delayed retry must not abort");
}

#[test]
fn t2_owner_that_aborts_by_bumping_its_epoch_gets_its_new_timeout() {
    let aborted = written(init(&ongoing(3), Some(epoch(3)))).completed(Abort, 0);
    let next = written(init_producer(Some(&aborted), Some(epoch(3)), 5, NOW));
    assert_eq!((next.producer, next.state, next.timeout_ms), (epoch(4), State::Empty, 5));
    assert_eq!(init(&next, Some(epoch(3))), Ok(Decision::Accept));
}

#[test]
fn t2_exhausted_epoch_gets_a_new_producer_id() {
    assert_eq!(written(init(&empty(i16::MAX - 2), None)).producer, epoch(i16::MAX - 1));
    let last = i16::MAX - 1;
    let replacement = ProducerEpoch { id: 8, epoch: 0 };
    assert_eq!(init(&empty(last), None), Ok(Decision::AllocateProducerId));
    let rotated = written(init_producer(Some(&empty(last)), None, TIMEOUT_MS, WITH_ID));
    assert_eq!(rotated.producer, replacement);

    assert_eq!(end(&ongoing(last), last, Commit, V2), Ok(Decision::AllocateProducerId));
    let ending = written(end_transaction(Some(&ongoing(last)), epoch(last), (Commit, V2), WITH_ID));
    assert_eq!((ending.producer, ending.next_producer()), (epoch(i16::MAX), replacement));
    assert_eq!(add(&ending, replacement, &[0]), Ok(Decision::AwaitMarkers));
    let ended = ending.completed(Commit, 0);
    assert_eq!(ended.producer, replacement);
    assert_eq!(end(&ended, last, Commit, V2), Ok(Decision::Accept));
}

#[test]
fn t3_requests_of_other_epochs_and_producers_are_rejected() {
    let stranger = ProducerEpoch { id: 9, epoch: 3 };
    for (producer, error) in [
        (epoch(2), ProducerFenced),
        (epoch(4), ProducerFenced),
        (stranger, InvalidProducerIdMapping),
    ] {
        let current = ongoing(3);
        assert_eq!(add(&current, producer, &[0]), Err(error));
        assert_eq!(verify_partitions(Some(&current), producer, &partitions(&[0])), Err(error));
        assert_eq!(end_transaction(Some(&current), producer, (Commit, V1), NOW), Err(error));
    }
    assert_eq!(end_transaction(None, epoch(3), (Commit, V1), NOW), Err(InvalidProducerIdMapping));
}

#[test]
fn t4_only_partitions_of_the_ongoing_transaction_are_verified() {
    let verify = |current: &Transaction, index| {
        verify_partitions(Some(current), epoch(3), &partitions(&[index]))
    };
    assert_eq!(verify(&ongoing(3), 0), Ok(Decision::Accept));
    assert_eq!(verify(&ongoing(3), 1), Err(TransactionAbortable));
    assert_eq!(add(&ongoing(3), epoch(3), &[0]), Ok(Decision::Accept));
    let both = written(add(&ongoing(3), epoch(3), &[1]));
    assert_eq!(both.partitions, partitions(&[0, 1]));
    let ending = written(end(&both, 3, Commit, V1));
    assert_eq!(verify(&ending, 0), Err(TransactionAbortable));
    assert_eq!(add(&ending, epoch(3), &[0]), Ok(Decision::AwaitMarkers));
    let next = written(add(&ending.completed(Commit, 0), epoch(3), &[2]));
    assert_eq!(next.partitions, partitions(&[2]));
}

#[test]
fn t5_decided_outcome_never_changes() {
    for protocol in [V1, V2] {
        let ending = written(end(&ongoing(3), 3, Commit, protocol));
        assert_eq!(ending.state, State::Prepare(Commit));
        for current in [ending.completed(Commit, 0), ending] {
            assert_eq!(end(&current, 3, Commit, protocol), Ok(Decision::Accept));
            assert_eq!(end(&current, 3, Abort, protocol), Err(InvalidTxnState));
        }
        assert_eq!(end(&empty(3), 3, Commit, protocol), Err(InvalidTxnState));
    }
}

/// Version 1 shows KAFKA-17754, which the protocol cannot prevent.
#[test]
fn t6_delayed_end_txn_reaches_the_next_transaction_only_in_version_1() {
    let delayed = |protocol| {
        let ended = written(end(&ongoing(3), 3, Commit, protocol)).completed(Commit, 0);
        let next = written(add(&ended, ended.producer, &[0]));
        end(&next, 3, Commit, protocol)
    };
    assert_eq!(written(delayed(V1)).state, State::Prepare(Commit));
    assert_eq!(delayed(V2), Err(ProducerFenced));
    assert_eq!(end(&empty(3), 3, Abort, V1), Err(InvalidTxnState));
    assert_eq!(written(end(&empty(3), 3, Abort, V2)).producer, epoch(4));
}

#[test]
fn t7_timeout_counts_from_the_first_partition_and_fences_the_producer() {
    let both = add_partitions(Some(&ongoing(3)), epoch(3), (&partitions(&[1]), V1), 50_000);
    let both = written(both);
    assert_eq!([0, 61_999, 62_000].map(|now| both.remaining_ms(0, now)), [60_000, 1, 0].map(Some));
    let aborting = both.timed_out(62_000);
    assert_eq!((aborting.state, aborting.producer), (State::Prepare(Abort), epoch(4)));
    assert_eq!(end(&aborting, 3, Commit, V1), Err(ProducerFenced));
    let aborting = Transaction { protocol: V2, ..both }.timed_out(62_000);
    assert_eq!(end(&aborting, 3, Commit, V2), Err(ProducerFenced));
    assert_eq!(end(&aborting, 3, Abort, V2), Ok(Decision::Accept));
}

#[test]
fn t8_id_expires_only_without_an_unfinished_transaction() {
    assert_eq!([1_499, 1_500].map(|now| empty(3).remaining_ms(500, now)), [Some(1), Some(0)]);
    assert_eq!(ongoing(3).remaining_ms(500, 3_000), Some(59_000));
    assert_eq!(written(end(&ongoing(3), 3, Commit, V1)).remaining_ms(500, i64::MAX), None);
}

proptest! {
    /// Applies random requests, with current and stale epochs, near the end of the epoch range.
    #[test]
    fn states_survive_encoding_and_decisions_are_completed_unchanged(
        steps in prop::collection::vec((0..6_u8, 0..2_i16, any::<bool>(), any::<bool>()), 1..60),
    ) {
        let mut current = empty(i16::MAX - 6);
        for (id, (kind, lag, flag, is_v2)) in (100..).zip(steps) {
            let context = Context { unused_producer_id: Some(id), ..NOW };
            let protocol = if is_v2 { V2 } else { V1 };
            let owner = current.next_producer();
            let producer = ProducerEpoch { epoch: owner.epoch - lag, ..owner };
            let request = (Outcome::from_committed(flag), protocol);
            let decided = match (kind, current.state) {
                (0, _) => init_producer(Some(&current), flag.then_some(producer), 1, context),
                (1, _) => end_transaction(Some(&current), producer, request, context),
                (2, State::Ongoing) => Ok(Decision::Write(current.timed_out(0))),
                (3 | 4, State::Prepare(outcome)) => {
                    current = current.completed(outcome, 0);
                    continue;
                }
                _ => add_partitions(Some(&current), producer, (&partitions(&[kind.into()]), protocol), 0),
            };
            let Ok(Decision::Write(next) | Decision::AbortFirst(next)) = decided else { continue };
            prop_assert!(!matches!(current.state, State::Prepare(_)), "{current:?} -> {next:?}");
            prop_assert!(next.partitions.is_superset(&current.partitions));
            prop_assert!((next.producer.id, next.producer.epoch) >= (owner.id, owner.epoch));
            current = decode_value(encode_value(&next)).unwrap();
            prop_assert_eq!(&current, &next);
        }
    }
}
