//! The `log` workload: offset lookups, `DeleteRecords`, compaction and retention.

pub(crate) mod topics;
