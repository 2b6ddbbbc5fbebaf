//! Lists the rules that explain an occurrence of an anomaly on their own.
//!
//! The causes of a lost range and of an application's records compete for the same evidence, so
//! ordered rules in `loss_causes.rs` and `application.rs` choose among them.

#![allow(clippy::redundant_closure_for_method_calls, reason = "a path would fix the lifetime")]

pub(in crate::diagnosis) mod client;
pub(in crate::diagnosis) mod divergence;
pub(in crate::diagnosis) mod injected;
pub(in crate::diagnosis) mod lagging_members;
pub(in crate::diagnosis) mod logged_causes;
pub(in crate::diagnosis) mod misplaced_epochs;
pub(in crate::diagnosis) mod patterns;
pub(in crate::diagnosis) mod transactions;

use self::patterns::{Symptom, empty_lookup, never_completes};
use crate::diagnosis::finding::Conclusion;
use crate::lanes::LaneSignature;
use crate::verdict::anomaly::AnomalyKind as A;

type Recognizer = fn(&Symptom<'_>) -> Option<Conclusion>;

/// The recognizers of one anomaly are tried in this order.
const RECOGNIZERS: &[(&[A], Recognizer)] = &[
    (&[A::DamagedBatch], |it| it.corrupted_replica()),
    (&[A::LeftoverSettings], |it| it.configs_of_deleted_topic()),
    (&[A::WrongAnswer], |it| it.configs_gained_in_restart()),
    (&[A::LostWrite, A::WrongDeletion], |it| it.read_after_undated_segment()),
    (&[A::WrongDeletion], |it| it.sample_after_undated_segment()),
    (&[A::ContradictoryReassignment], |_| Some(never_completes())),
    (&[A::WrongTopic], |it| it.replicas_of_replaced_request()),
    (&[A::StuckReplica], |it| it.replaced_reassignment()),
    (&[A::InconsistentOffsets, A::ReadUncommittedHw, A::ReplicaDivergence], |it| {
        it.compacted_epoch_start()
    }),
    (&[A::InconsistentOffsets, A::ReadUncommittedHw, A::ReplicaDivergence], |it| {
        it.deleted_divergence_served()
    }),
    (&[A::HangingTxn, A::LsoRegression], |it| it.deleted_divergence_unstable()),
    (&[A::StuckReplica], |it| it.deleted_divergence_stuck()),
    (&[A::ReplicaDivergence, A::InconsistentOffsets, A::IsrInvalid], |it| it.diverged_follower()),
    (&[A::IsrInvalid], |it| it.member_after_unseen_min_isr()),
    (&[A::IsrInvalid], |it| it.member_after_delayed_expansion()),
    (&[A::TruncationBelowHw], |it| it.adopted_high_watermark()),
    (&[A::StuckReplica], |it| it.follower_after_io_error()),
    (&[A::StuckReplica], |it| it.late_registration()),
    (&[A::StuckReplica, A::StuckHw, A::Leaderless], |it| it.blocked_by_remote_deletion()),
    (&[A::NodeCrash], |it| it.failed_registration()),
    (&[A::StuckReplica], |it| it.failed_follower()),
    (&[A::StuckReplica], |it| it.follower_with_full_index()),
    (&[A::NodeCrash], |it| it.crash_on_full_index()),
    (&[A::FatalFault], |it| it.fatal_fault_on_full_index()),
    (&[A::StuckHw, A::Unavailable], |it| it.leader_after_io_error()),
    (&[A::MissingLeaderEpoch], |it| it.epoch_lost_in_move()),
    (&[A::WrongUser], |it| it.lost_user()),
    (&[A::WrongAnswer], |it| it.users_lost_in_restart()),
    (&[A::LookupAtDeleted], |_| Some(empty_lookup())),
    (&[A::WrongLookup], |it| it.lookup_after_deletion()),
    (&[A::WrongLookup], |it| it.lookup_after_power_loss()),
    (&[A::WrongLookup], |it| it.lookup_after_truncation()),
    (&[A::WrongAnswer], |it| it.timestamp_regained_in_restart()),
    (&[A::Duplicate, A::MisnumberedBatch], |it| it.expired_producer()),
    (&[A::SequenceRefused], |it| it.rejected_retry()),
];

impl Symptom<'_> {
    pub(in crate::diagnosis) fn conclude(&self, anomaly: &str) -> Option<Conclusion> {
        // The failure of a lane is identified by its own signature.
        if self.example.check.as_ref().is_some_and(|it| it.starts_with(LaneSignature::PREFIX)) {
            return None;
        }
        let kind = A::named(anomaly)?;
        let mut own = RECOGNIZERS.iter().filter(|(anomalies, _)| anomalies.contains(&kind));
        own.find_map(|(_, rule)| rule(self)).or_else(|| {
            self.history.transactions.is_recorded().then(|| self.conclude_transactional(anomaly))?
        })
    }
}
