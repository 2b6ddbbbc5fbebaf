//! What the brokers of a run let lanes do.

use std::collections::BTreeMap;

use history::lane::{ProducerKind, Step};

/// The topic configs that can hold the time of a metadata barrier, in order of preference. Each takes
/// any 64-bit number, has no effect on an empty topic, and is none that the models depend on.
pub(crate) const BARRIER_CONFIGS: [&str; 5] =
    ["flush.messages", "flush.ms", "segment.ms", "max.compaction.lag.ms", "file.delete.delay.ms"];

/// A kind of traffic or a query that lanes can do without.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LaneFeature {
    Idempotence,
    /// An idempotent producer raises its epoch without asking, as in KIP-360.
    EpochBumps,
    ProducerStates,
    Transactions,
    TransactionStates,
    Commits,
    TransactionalCommits,
    OffsetDeletion,
    Membership,
    GroupDeletion,
    RecordDeletion,
    TopicConfigs,
}

impl LaneFeature {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Idempotence => "idempotent-producers",
            Self::EpochBumps => "epoch-bumps",
            Self::ProducerStates => "producer-states",
            Self::Transactions => "transactions",
            Self::TransactionStates => "transaction-states",
            Self::Commits => "offset-commits",
            Self::TransactionalCommits => "transactional-offsets",
            Self::OffsetDeletion => "offset-deletion",
            Self::Membership => "group-members",
            Self::GroupDeletion => "group-deletion",
            Self::RecordDeletion => "record-deletion",
            Self::TopicConfigs => "topic-configs",
        }
    }

    /// Returns the feature without which `step` cannot run.
    const fn of(step: &Step) -> Option<Self> {
        Some(match step {
            Step::Produce { producer: ProducerKind::Idempotent, .. }
            | Step::ProduceAll { .. }
            | Step::NewProducer => Self::Idempotence,
            Step::Produce { producer: ProducerKind::Transactional, .. }
            | Step::InitTransactions { .. }
            | Step::EndTransaction { .. } => Self::Transactions,
            Step::BumpEpoch => Self::EpochBumps,
            Step::Commit { transactional: true, .. } => Self::TransactionalCommits,
            Step::Commit { .. } => Self::Commits,
            Step::DeleteOffset { .. } => Self::OffsetDeletion,
            Step::Join { .. } | Step::Consumer(_) => Self::Membership,
            Step::DeleteGroup => Self::GroupDeletion,
            Step::DeleteRecords { .. } => Self::RecordDeletion,
            _ => return None,
        })
    }
}

/// The mechanisms and features that lanes use on one cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LaneSupport {
    /// The brokers may lack topic IDs, and ignore the assignment of replicas.
    pub is_plain: bool,
    /// The topic config of the metadata barrier, or why there is no barrier.
    pub barrier: Result<&'static str, String>,
    /// The features that lanes do without, each with the request and its response.
    pub lacking: BTreeMap<LaneFeature, String>,
    /// True if only a trial has shown that the barrier works. Its failure then says nothing about the
    /// cluster's health.
    pub(crate) is_tried: bool,
}

impl LaneSupport {
    /// The name of the barrier in reports.
    pub const BARRIER: &str = "metadata-barrier";

    /// Returns the support of a system that is known to have everything.
    pub const fn complete(is_plain: bool) -> Self {
        Self {
            is_plain,
            barrier: Ok(BARRIER_CONFIGS[0]),
            lacking: BTreeMap::new(),
            is_tried: false,
        }
    }

    pub(crate) fn has(&self, feature: LaneFeature) -> bool {
        !self.lacking.contains_key(&feature)
    }

    /// Returns why `step` is omitted or replaced, if it is.
    pub fn obstacle(&self, step: &Step) -> Option<&str> {
        self.lacking.get(&LaneFeature::of(step)?).map(String::as_str)
    }

    /// Returns the step to run in place of `step`, or else the feature that it lacks. A compared lane
    /// gets no substitute, because the other system would not run that.
    pub(crate) fn fit(&self, mut step: Step, is_compared: bool) -> Result<Step, LaneFeature> {
        match (LaneFeature::of(&step).filter(|it| !self.has(*it)), &mut step) {
            (None, _) => {}
            (Some(LaneFeature::Idempotence), Step::Produce { producer, .. }) if !is_compared => {
                *producer = ProducerKind::Plain;
            }
            (Some(feature), _) => return Err(feature),
        }
        Ok(step)
    }
}

#[cfg(test)]
mod tests {
    use history::lane::Codec;

    use super::*;

    fn write(producer: ProducerKind) -> Step {
        let (codec, records) = (Codec::None, Vec::new());
        Step::Produce { partition: 0, producer, codec, records, max_time_ms: None }
    }

    #[test]
    fn step_is_replaced_or_omitted_only_if_its_feature_is_lacking() {
        let without = |feature| LaneSupport {
            lacking: [(feature, String::new())].into(),
            ..LaneSupport::complete(true)
        };
        let [idempotent, transactional] =
            [ProducerKind::Idempotent, ProducerKind::Transactional].map(write);
        let support = without(LaneFeature::Idempotence);
        assert_eq!(support.fit(idempotent.clone(), false), Ok(write(ProducerKind::Plain)));
        assert_eq!(support.fit(idempotent.clone(), true), Err(LaneFeature::Idempotence));
        let support = without(LaneFeature::Transactions);
        assert_eq!(support.fit(transactional, false), Err(LaneFeature::Transactions));
        assert_eq!(support.fit(idempotent.clone(), false), Ok(idempotent));
    }
}
