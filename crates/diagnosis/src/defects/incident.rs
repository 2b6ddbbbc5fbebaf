//! Decides which other anomalies are consequences of a loss, and so share its cause.
//!
//! One loss appears under many names. An occurrence is a consequence only if all of these hold:
//!
//! - It is on the partition of the loss.
//! - The way in which the records disappeared ([`Mechanism`]) can produce that anomaly. For example,
//!   acks=1 explains a reused offset, but no high watermark that passed the lost records.
//! - It involves the lost offsets. A truncation also removes records that no client knows of, so a
//!   violation of the replication rules may instead involve any offset from the truncation on, if
//!   its evidence starts before the last replica dropped the records and does not end before the
//!   first was sent.

use std::ops::RangeInclusive;

use checkers::AnomalyKind as Kind;
use checkers::Example;

use crate::evidence::case::Case;
use crate::evidence::probes::recreated_name;
use crate::finding::{Conclusion, Diagnosis};
use crate::recognizers::losses::{self, Mechanism};

/// A diagnosed loss and its extent.
pub(crate) struct Incident {
    pub(crate) diagnosis: Diagnosis,
    mechanism: Mechanism,
    /// The brokers' name for the partition, if its topic was recreated.
    broker_name: Option<String>,
    /// The ID of its topic, if that was probed.
    pub(crate) topic_id: Option<String>,
    /// The lowest offset that was removed.
    first_offset: Option<i64>,
    /// The indices of the events during which some replica had the records.
    events: RangeInclusive<u64>,
}

impl Incident {
    pub(crate) fn new(case: &Case) -> Self {
        let (conclusion, mechanism) = losses::conclude(case);
        Self::with(case, conclusion, mechanism)
    }

    pub(crate) fn with(case: &Case, conclusion: Conclusion, mechanism: Mechanism) -> Self {
        let Case { history, loss, failover, probes, .. } = case;
        let id = |value| history.source.id(value).into_owned();
        let diagnosis = Diagnosis {
            offsets: loss.offsets,
            lost_writes: if loss.anomaly == "lost-write" {
                loss.count - loss.unacknowledged
            } else {
                0
            },
            ids: Some((id(loss.values.0), id(loss.values.1))),
            acknowledged_ns: Some((loss.first_acked_ns, loss.last_acked_ns)),
            old_leader: failover.old_leader.clone(),
            new_leader: failover.new_leader.clone(),
            ..conclusion.into_diagnosis(loss.anomaly, Some(loss.partition))
        };
        let diverged_at = failover.diverged_at.filter(|_| mechanism == Mechanism::ElectedOutOfSync);
        let epoch_start = failover.epoch.map(|(_, start)| start.min(diverged_at.unwrap_or(start)));
        Self {
            mechanism,
            broker_name: recreated_name(history, loss.partition),
            topic_id: probes.last().map(|it| history.probed.get(it.topic_id).to_owned()),
            first_offset: epoch_start.or(loss.offsets.map(|(first, _)| first)),
            events: loss.first_sent..=diagnosis.last_event().max(failover.last_held.unwrap_or(0)),
            diagnosis,
        }
    }

    /// Omits the IDs, which only the queue's records have.
    pub(crate) fn without_ids(mut self) -> Self {
        self.diagnosis.ids = None;
        self
    }

    pub(crate) fn is_on(&self, partition: &str) -> bool {
        [&self.diagnosis.partition, &self.broker_name]
            .iter()
            .any(|it| it.as_deref() == Some(partition))
    }

    /// Returns true if `example` of `anomaly` is this loss or a consequence of it.
    pub(crate) fn explains(&self, anomaly: &str, example: &Example) -> bool {
        use Mechanism::{Deleted, ElectedOutOfSync, Hole, Truncated, Uncommitted};
        let Self { diagnosis, mechanism, .. } = self;
        let is_own = example.key.as_deref().is_some_and(|it| self.is_on(it));
        let Some(kind) = Kind::named(anomaly).filter(|_| is_own) else { return false };
        let offsets = bounds(&example.offsets).zip(diagnosis.offsets);
        let overlaps =
            offsets.is_some_and(|((low, high), (first, last))| low <= last && first <= high);
        match (kind, mechanism) {
            (Kind::LostWrite, _) => anomaly == diagnosis.anomaly && (overlaps || offsets.is_none()),
            _ if overlaps && anomaly == diagnosis.anomaly => true,
            // A dropped record is not lost if a retry has put it at another offset.
            (Kind::Duplicate | Kind::InconsistentOffsets, Truncated | ElectedOutOfSync)
                if !overlaps
                    && offsets.is_some_and(|((low, _), (_, last))| {
                        Some(low) >= self.first_offset && low <= last
                    }) =>
            {
                self.is_concurrent(example)
            }
            (Kind::PollSkip | Kind::IntPollSkip, _)
            | (Kind::Duplicate | Kind::TornTxn, Truncated | ElectedOutOfSync)
            | (
                Kind::InconsistentOffsets
                | Kind::IntNonmonotonicPoll
                | Kind::IntNonmonotonicSend
                | Kind::NonmonotonicPoll
                | Kind::NonmonotonicSend
                | Kind::ProducerReorder
                | Kind::RealtimeOrder,
                Uncommitted | Truncated | ElectedOutOfSync,
            ) => overlaps,
            (Kind::HwRegression | Kind::ReadUncommittedHw, Deleted) => {
                overlaps || (example.offsets.is_empty() && self.is_concurrent(example))
            }
            (
                Kind::AckUnderReplicated
                | Kind::HwRegression
                | Kind::HwViolation
                | Kind::IsrInvalid
                | Kind::LsoRegression
                | Kind::ReadUncommittedHw,
                Truncated | ElectedOutOfSync,
            ) => overlaps || self.is_concurrent(example),
            (Kind::IllegalDecision, ElectedOutOfSync) => self.is_concurrent(example),
            // The epoch caches from before and after the truncation conflict. A divergence on disk
            // names no offsets, and outlasts the incident.
            (Kind::ReplicaDivergence, Truncated | ElectedOutOfSync) => {
                !example.offsets.is_empty() && self.is_concurrent(example)
            }
            // These cite the disk with the hole, which is the last evidence.
            (Kind::MisnumberedBatch | Kind::ReadUncommittedHw | Kind::ReplicaDivergence, Hole) => {
                example.ops.contains(&diagnosis.last_event())
            }
            // A truncation removes every offset from its target on.
            (Kind::TruncationBelowHw, Truncated | ElectedOutOfSync) => {
                offsets.is_some_and(|((target, _), (_, last))| target <= last)
            }
            // A consumer that has read the last lost record is positioned just past it.
            (Kind::FalseOutOfRange, Deleted | Truncated | ElectedOutOfSync) => {
                offsets.is_some_and(|((at, _), (first, last))| {
                    first <= at && at <= last.saturating_add(1)
                })
            }
            (Kind::WrongDeletion, Deleted) | (Kind::WrongLeader, ElectedOutOfSync) => {
                example.ops.last() >= Some(self.events.start())
            }
            _ => false,
        }
    }

    /// Returns true if `example` overlaps the incident in time, and does not concern only offsets
    /// below the removed ones.
    fn is_concurrent(&self, example: &Example) -> bool {
        bounds(&example.offsets).is_none_or(|(_, high)| Some(high) >= self.first_offset)
            && bounds(&example.ops).is_some_and(|(first, last)| {
                first <= *self.events.end() && *self.events.start() <= last
            })
    }
}

pub(crate) fn bounds<T: Copy + Ord>(items: &[T]) -> Option<(T, T)> {
    items.iter().copied().min().zip(items.iter().copied().max())
}
