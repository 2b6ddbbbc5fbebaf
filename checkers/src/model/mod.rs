//! What the checks share: facts derived from a history. Nothing here reports an anomaly.

pub(crate) mod capabilities;
pub(crate) mod cleanup_configs;
pub(crate) mod compaction;
pub(crate) mod cursor;
pub(crate) mod decisions;
pub(crate) mod delivery;
pub(crate) mod downtime;
pub(crate) mod epoch_bumps;
pub(crate) mod held_requests;
pub(crate) mod horizon;
pub(crate) mod order;
pub(crate) mod permissions;
pub(crate) mod probe_interval;
pub(crate) mod producer_expiry;
pub(crate) mod producers;
pub(crate) mod removal;
pub(crate) mod replicas;
pub(crate) mod stable_offsets;
pub(crate) mod starvation;
pub(crate) mod survival;
pub(crate) mod timeline;
