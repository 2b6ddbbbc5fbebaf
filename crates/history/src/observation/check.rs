//! Ids of the checks that observations belong to.

use serde::{Deserialize, Serialize};

macro_rules! checks {
    ($($(#[$doc:meta])* $name:ident = $id:literal,)*) => {
        /// A check of the admin, group and log clients.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum Check {
            $($(#[$doc])* #[serde(rename = $id)] $name,)*
        }

        impl Check {
            /// Returns the stable id used in histories and verdicts.
            pub const fn id(self) -> &'static str {
                match self {
                    $(Self::$name => $id,)*
                }
            }
        }
    };
}

checks! {
    /// An altered topic config has the value that was last written.
    AlteredConfig = "admin.topic.altered-config",
    /// The other configs of that topic are unchanged.
    OtherConfigs = "admin.topic.other-configs",
    /// A topic that was never reassigned keeps its replicas.
    Replicas = "admin.topic.replicas",
    /// A SCRAM user has the credential that was last set.
    Credential = "admin.user.credential",
    /// Pending reassignments complete.
    ReassignmentCompletes = "admin.reassignment.completes",
    /// A partition's replicas follow from its reassignments and their cancellations.
    ReassignedReplicas = "admin.reassignment.replicas",
    /// A recreated topic has the requested replicas, an online ISR and no config overrides.
    NewTopic = "admin.recreated-topic.initial-state",
    /// The last recreated topic still exists with all its partitions.
    TopicExists = "admin.recreated-topic.exists",
    /// A record within the topic's limits is accepted.
    WithinLimits = "log.limits.accepts-valid",
    /// `message.timestamp.before.max.ms` is enforced.
    PastTimestamp = "log.limits.past-timestamp",
    /// `message.timestamp.after.max.ms` is enforced.
    FutureTimestamp = "log.limits.future-timestamp",
    /// `max.message.bytes` is enforced.
    RecordSize = "log.limits.record-size",
    /// A partition accepts its pending batch and can be read to its high watermark.
    Available = "log.available",
    /// Lookups by offset and by timestamp find the first matching record.
    Lookup = "log.lookup",
    /// `DeleteRecords` completes without further writes.
    DeleteRecords = "log.delete-records",
    /// Retention deletes expired records.
    Retention = "log.retention",
    /// A waiting Fetch returns when a record is committed.
    FetchWakesUp = "log.fetch-wakes-up",
    /// A failed Produce with acks=0 closes the connection.
    AcksZeroDisconnects = "producer.acks-zero-disconnects",
    /// A resent batch is acknowledged with its original offset.
    ResentBatch = "producer.resent-batch",
    /// The pending batches of a pipelined producer are acknowledged.
    PendingBatches = "producer.pending-batches",
    /// The coordinator forwards subscriptions and assignments unchanged.
    Rebalance = "group.rebalance",
    /// The only member of a group is assigned every partition.
    LastMember = "group.last-member",
    /// Fetching a group's offsets returns those that were last committed.
    GroupOffsets = "group.offsets",
}
