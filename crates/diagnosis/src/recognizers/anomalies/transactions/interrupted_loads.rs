//! Recognizes a transaction coordinator that serves an incomplete cache.
//!
//! Kafka stops loading a partition of the transaction log when its replica becomes a follower. It
//! installs what it has read until then, and serves that until the coordinator resigns too.

use checkers::lanes::Detail;
use history::{NodeEvent, TRANSACTIONS_TOPIC, topic_of};

use crate::causes::Cause;
use crate::finding::Conclusion;
use crate::recognizers::anomalies::patterns::{Symptom, inferred, logged};

/// The longest time from the election to the response. Even a starved broker has loaded its partition
/// and resigned by then.
const MAX_LOAD_NS: u64 = 5_000_000_000;

impl Symptom<'_> {
    /// Matches only if one broker logged both changes of one partition, shortly before the response.
    pub(crate) fn interrupted_load(&self) -> Option<Conclusion> {
        let lane = self.lane().filter(|it| it.detail == Some(Detail::UnknownTransactionalId))?;
        let recent = |event| {
            let period = lane.time_ns.saturating_sub(MAX_LOAD_NS)..=lane.time_ns;
            logged(self.history, event, period).filter(|it| {
                it.value.partition.as_deref().map(topic_of) == Some(TRANSACTIONS_TOPIC)
            })
        };
        let terms = recent(NodeEvent::Election).filter_map(|election| {
            let elected = &election.value;
            let deposed = recent(NodeEvent::Following).find(|it| {
                (&it.value.node, &it.value.partition) == (&elected.node, &elected.partition)
                    && it.value.line > elected.line
            })?;
            Some((election, deposed))
        });
        // The lane does not record which broker responded, and the cache lasts only for a moment.
        let (election, deposed) = terms.min_by_key(|it| it.1.time_ns.abs_diff(lane.time_ns))?;
        let text = format!(
            "{} was deposed while it loaded {}, and served an incomplete cache",
            deposed.value.node,
            deposed.value.partition.as_ref()?
        );
        let conclusion = inferred(Cause::TransactionInterruptedLoad, &text);
        Some(conclusion.citing([election.index, deposed.index]))
    }
}
