//! What the checks share: facts derived from a history. Nothing here reports an anomaly.

pub(crate) mod capabilities;
pub(crate) mod cleanup_configs;
pub mod compaction;
pub(crate) mod cursor;
pub mod decisions;
pub(crate) mod delivery;
pub mod downtime;
pub(crate) mod epoch_bumps;
pub mod held_requests;
pub(crate) mod horizon;
pub(crate) mod order;
pub mod permissions;
pub(crate) mod probe_interval;
pub mod producer_expiry;
pub mod producers;
pub(crate) mod removal;
pub mod replicas;
pub(crate) mod stable_offsets;
pub mod starvation;
pub mod survival;
pub mod timeline;
