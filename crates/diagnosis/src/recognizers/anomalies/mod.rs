//! Lists the rules that explain an occurrence of an anomaly on their own.
//!
//! The causes of a lost range and of an application's records compete for the same evidence, so
//! ordered rules in `../losses/` and `../application/` choose among them.
//!
//! Every recognizer has the same input (`patterns.rs`), for a lane and for any other traffic.

#![allow(clippy::redundant_closure_for_method_calls, reason = "a path would fix the lifetime")]

pub(crate) mod client;
mod groups;
pub(crate) mod injected;
pub(crate) mod patterns;
pub(crate) mod replicas;
pub(crate) mod storage;
pub(crate) mod transactions;

use checkers::AnomalyKind as A;
use checkers::lanes::{LaneEvidence, LaneSignature, Rule as R};
use history::History;

use self::groups::endless_rebalance;
use self::patterns::{Located, Symptom};
use self::replicas::moves::never_completes;
use self::storage::lookups::empty_lookup;
use crate::evidence::faults::faults;
use crate::finding::Conclusion;

type Recognizer = fn(&Symptom<'_>) -> Option<Conclusion>;

/// The rules that a lane breaks if a topic has the cleanup configs of its predecessor.
const OF_FORMER_CONFIGS: &[R] = &[
    R::InheritedConfig,
    R::DeletedEarly,
    R::DivergentFollower,
    R::EmptyLookup,
    R::HiddenRecord,
    R::LostRecord,
    R::ShareSkipped,
    R::VanishedRecord,
];
/// The rules that it breaks if a transaction stays open in a partition.
const OF_MISSING_MARKER: &[R] = &[
    R::HangingTransaction,
    R::HiddenRecord,
    R::LostTxnOffset,
    R::StuckCoordinator,
    R::UncommittedOffset,
    R::UncommittedRecord,
];
/// The rules that it breaks if a transaction ends before its producer requests that.
const OF_EARLY_MARKER: &[R] = &[
    R::HiddenRecord,
    R::LostTxnOffset,
    R::PassedTransaction,
    R::ShareSkipped,
    R::UncommittedOffset,
    R::UncommittedRecord,
    R::WrongOffset,
];
/// The rules that it breaks if a replica has missed a tombstone or a marker.
const OF_EXPIRED_RECORD: &[R] =
    &[R::HangingTransaction, R::HiddenRecord, R::RevivedKey, R::UncommittedRecord];

/// Each recognizer with the anomalies and the rules of lanes that it can explain. The first match
/// counts. A cause needs a signature in `causes/table.rs` for each such rule.
const RECOGNIZERS: &[(&[A], &[R], Recognizer)] = &[
    (&[A::DamagedBatch], &[], |it| it.corrupted_replica()),
    (&[A::CorruptRecord, A::DamagedBatch], &[], |it| it.kept_torn_batch()),
    (&[A::LeftoverSettings], OF_FORMER_CONFIGS, |it| it.configs_of_deleted_topic()),
    (&[A::WrongAnswer], &[], |it| it.configs_gained_in_restart()),
    (&[A::HwRegression, A::HwViolation, A::ReplicaDivergence, A::TruncationBelowHw], &[], |it| {
        it.inherited_high_watermark()
    }),
    (&[A::G1a, A::WrongCompaction], &[], |it| it.missed_while_away()),
    (&[], OF_MISSING_MARKER, |it| it.marker_skipped_in_lane()),
    (&[], &[R::HangingTransaction, R::UncommittedRecord], |it| it.deposed_coordinator()),
    (&[], &[R::EpochRegressed], |it| it.interrupted_load()),
    (&[], &[R::HangingTransaction], |it| it.marker_for_deleted_topic()),
    (&[A::LostWrite, A::WrongDeletion], &[R::DeletedEarly, R::VanishedRecord], |it| {
        it.read_after_undated_segment()
    }),
    (&[A::WrongDeletion], &[], |it| it.sample_after_undated_segment()),
    (&[], &[R::ShareStuck], |it| it.share_start_by_duration()),
    (&[], &[R::ShareStuck], |it| it.share_fenced_by_deleted_state()),
    (&[], &[R::DeletedEarly, R::VanishedRecord, R::ShareStuck, R::Unreadable], |it| {
        it.remote_storage_enabled_again()
    }),
    (&[], &[R::ShareSkipped, R::ShareWrongCount, R::ShareStuck], |it| {
        it.share_start_in_aborted_batch()
    }),
    (&[], &[R::ShareStuck], |it| it.share_start_compacted()),
    (&[A::ContradictoryReassignment], &[], |_| Some(never_completes())),
    (&[A::WrongTopic], &[], |it| it.replicas_of_replaced_request()),
    (&[A::StuckReplica], &[R::WrongReplicas, R::StuckReassignment], |it| {
        it.replaced_reassignment()
    }),
    (
        &[A::InconsistentOffsets, A::ReadUncommittedHw, A::ReplicaDivergence],
        &[R::DivergentFollower, R::LostRecord, R::ShareSkipped, R::VanishedRecord],
        |it| it.hidden_divergence(),
    ),
    (&[A::HangingTxn, A::LsoRegression], &[], |it| it.deleted_divergence_unstable()),
    (&[A::StuckReplica], &[], |it| it.deleted_divergence_stuck()),
    (
        &[A::ReplicaDivergence, A::InconsistentOffsets, A::IsrInvalid],
        &[R::DivergentFollower],
        |it| it.diverged_follower(),
    ),
    (&[A::IsrInvalid], &[], |it| it.member_after_unseen_min_isr()),
    (&[A::IsrInvalid], &[], |it| it.member_after_delayed_expansion()),
    (&[A::TruncationBelowHw], &[], |it| it.adopted_high_watermark()),
    (&[A::StuckReplica], &[], |it| it.follower_after_io_error()),
    (&[A::StuckReplica], &[], |it| it.late_registration()),
    (&[A::StuckReplica, A::StuckHw, A::Leaderless], &[], |it| it.blocked_by_remote_deletion()),
    (&[], &[R::Leaderless], |it| it.erased_elr()),
    (&[A::NodeCrash], &[], |it| it.failed_registration()),
    (&[A::ControllerFault], &[], |it| it.registration_fault()),
    (&[A::StuckReplica], &[], |it| it.failed_follower()),
    (&[A::StuckReplica], &[], |it| it.follower_with_full_index()),
    (&[A::NodeCrash], &[], |it| it.crash_on_full_index()),
    (&[A::FatalFault], &[], |it| it.fatal_fault_on_full_index()),
    (&[A::StuckHw, A::Unavailable], &[], |it| it.leader_after_io_error()),
    (&[A::MissingLeaderEpoch], &[R::WrongEpochEnd], |it| it.epoch_lost_in_move()),
    (&[A::WrongUser], &[R::LostCredential], |it| it.lost_user()),
    (&[A::WrongAnswer], &[], |it| it.users_lost_in_restart()),
    (&[A::LookupAtDeleted], &[R::LookupAtDeleted], |_| Some(empty_lookup())),
    (&[A::WrongLookup], &[R::WrongLookup], |it| it.lookup_after_deletion()),
    (&[A::WrongLookup], &[R::EmptyLookup, R::WrongLookup, R::WrongMaxTimestamp], |it| {
        it.lookup_after_power_loss()
    }),
    (&[A::WrongLookup], &[], |it| it.lookup_after_truncation()),
    (&[], &[R::WrongMaxTimestamp], |it| it.remote_max_timestamp()),
    (&[A::WrongAnswer], &[], |it| it.timestamp_regained_in_restart()),
    (&[A::Duplicate, A::MisnumberedBatch], &[], |it| it.expired_producer()),
    (&[A::SequenceRefused], &[], |it| it.rejected_retry()),
    (&[], &[R::ForgottenProducer, R::RejectedSequence, R::UncommittedRecord], |it| {
        it.deleted_producer_snapshot()
    }),
    (&[], OF_EXPIRED_RECORD, |it| it.missed_in_lane()),
    // A late request is common, and explains less than the other causes of these rules.
    (&[], OF_EARLY_MARKER, |it| it.end_txn_delayed_by_lane()),
    (&[], &[R::CoordinatorError], |it| it.upgrade_after_topic_shrank()),
    (&[], &[R::CoordinatorError, R::StuckGroup], |it| it.upgrade_of_forming_group()),
    (&[], &[R::TwoOwners, R::StaleAssignment], |it| it.rebalance_dropped_in_migration()),
    (&[], &[R::EndlessRebalance], |_| Some(endless_rebalance())),
];

impl Symptom<'_> {
    pub(crate) fn conclude(&self, anomaly: &str) -> Option<Conclusion> {
        let kind = A::named(anomaly)?;
        let mut own = RECOGNIZERS.iter().filter(|(anomalies, rules, _)| match self.lane() {
            // What the configs of a deleted topic would permit is no evidence of another defect.
            Some(lane) if lane.fits_former_configs && !OF_FORMER_CONFIGS.contains(&lane.rule) => {
                false
            }
            Some(lane) => rules.contains(&lane.rule),
            None => anomalies.contains(&kind),
        });
        own.find_map(|(.., recognize)| recognize(self)).or_else(|| {
            // The final logs have only the markers of the queue's transactions.
            let has_markers = self.history.transactions.is_recorded() && self.lane().is_none();
            has_markers.then(|| self.conclude_transactional(anomaly))?
        })
    }
}

/// Returns the signature under which the verdict lists a lane's failure, if that has a known cause.
pub fn lane_signature(history: &History, lane: &LaneEvidence) -> Option<LaneSignature> {
    let symptom = Symptom { history, faults: &faults(history), example: &Located::in_lane(lane) };
    let aliases = symptom.conclude(lane.rule.anomaly().name())?.cause?.spec().lanes;
    aliases.iter().copied().filter_map(LaneSignature::parse).find(|it| it.rule == lane.rule)
}
