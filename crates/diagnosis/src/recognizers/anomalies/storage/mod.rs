//! Recognizes the defects of what a broker stores: indexes, remote segments and restored state.

pub(crate) mod full_indexes;
pub(crate) mod logged_causes;
pub(crate) mod lookups;
pub(crate) mod restarts;
pub(crate) mod tiered_storage;
pub(crate) mod torn_batches;
