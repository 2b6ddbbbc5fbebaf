//! Former paths of items that are now in other crates.

#[doc(hidden)]
pub use workloads::{
    COMPACTED, ClientError, ClosingWrite, ClosingWrites, Counts, EXPIRES_AFTER_MS, EXPIRING,
    KeyProgress, LEDGER, LEDGER_PARTITIONS, LiveStats, QueueClients, QueueSummary, REMADE,
    ScriptedClient as Hand, Sent, SilentGroups, Since, Snapshot as Survey, Stop, UnreadKeys,
    check_settings, compacts_expiring, differences, driver::librdkafka::outcome, keeps_deletions,
    record,
};
