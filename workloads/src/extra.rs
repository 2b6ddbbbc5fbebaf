//! The log, group and admin workloads that `--extra-topics` enables.

use std::time::{Duration, Instant};

use crate::admin::metadata::MetadataChanges;
use crate::admin::producer_ids::ProducerIds;
use crate::admin::reassignment::Reassignments;
use crate::admin::recreated_topic::RecreatedTopic;
use crate::admin::topic_limits::TopicLimits;
use crate::conformance::Conformance;
use crate::context::Context;
use crate::groups::assignments::GroupAssignments;
use crate::groups::fenced_member::FencedMember;
use crate::groups::offsets::GroupOffsets;
use crate::journal::millis;
use crate::log::topics::LogTopics;
use crate::stop::Stop;

/// Clients that run concurrently with the main workload.
pub(crate) struct Extra {
    topics: LogTopics,
    remade: RecreatedTopic,
    member: FencedMember,
    producer_ids: ProducerIds,
    offsets: GroupOffsets,
    metadata: MetadataChanges,
    relay: GroupAssignments,
    limits: TopicLimits,
    conformance: Conformance,
    moved: Reassignments,
    /// Whether acknowledged state must survive this run's faults, so that recorded sessions can
    /// span them.
    sessions_last: bool,
}

impl Extra {
    /// Creates the clients. The ledger, compacted, expiring and recreated topics must exist.
    pub(crate) fn new(context: &Context, seed: u64) -> Self {
        Self {
            topics: LogTopics::new(context, seed),
            remade: RecreatedTopic::new(context, seed),
            member: FencedMember::new(context, seed),
            producer_ids: ProducerIds::new(context, seed),
            offsets: GroupOffsets::new(context, seed),
            metadata: MetadataChanges::new(context, seed),
            relay: GroupAssignments::new(context, seed),
            limits: TopicLimits::new(context, seed),
            conformance: Conformance::new(context, seed),
            moved: Reassignments::new(context, seed),
            sessions_last: context.plan.keeps_acknowledged,
        }
    }

    /// Runs the workloads concurrently until `limit` has elapsed or `stop` is requested.
    pub(crate) async fn run(&mut self, limit: Duration, stop: &Stop) {
        let sessions = async {
            if self.sessions_last {
                self.conformance.begin().await;
            }
        };
        tokio::join!(
            sessions,
            self.topics.run(limit, stop),
            self.remade.run(limit, stop),
            self.member.run(limit, stop),
            self.producer_ids.run(limit, stop),
            self.offsets.run(limit, stop),
            self.metadata.run(limit, stop),
            self.relay.run(limit, stop),
            self.moved.run(limit, stop),
        );
    }

    /// Flushes pending writes and reads everything back after recovery. If `expiry_limit` is set,
    /// also waits that long for retention to delete expired records.
    pub(crate) async fn finish(&mut self, limit: Duration, expiry_limit: Option<Duration>) {
        tokio::join!(
            timed("extra topics", self.topics.finish(limit, expiry_limit)),
            timed("remade topic", self.remade.finish(limit)),
            timed("fenced member", self.member.finish(limit)),
            timed("group offsets", self.offsets.finish(limit)),
            timed("kept metadata", self.metadata.finish(limit)),
            timed("moved topic", self.moved.finish(limit)),
            timed("topic limits", self.limits.finish(limit)),
            timed("conformance", self.conformance.finish(limit)),
        );
    }

    /// Repeats the final read of every extra partition.
    pub(crate) async fn read_back(&mut self, budget: Duration) {
        tokio::join!(self.topics.read_back(budget), self.remade.read_back(budget));
    }
}

/// Logs the duration of one workload's final phase. The slowest determines when the run ends.
async fn timed(what: &str, ending: impl Future<Output = ()>) {
    let begun = Instant::now();
    ending.await;
    tracing::debug!("{what}: ended after {} ms", millis(begun.elapsed()));
}
