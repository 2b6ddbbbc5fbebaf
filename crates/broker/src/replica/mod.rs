//! Partition replicas. Connects the state machines of the `replication` crate to logs, requests and
//! timers.
//!
//! | subject | module |
//! |---|---|
//! | all replicas of this node, following the metadata | [`replicas`] |
//! | one replica's log, role and waiters | [`partition`] |
//! | a log and its producer state | [`store`] |
//! | appending to a leader (R19, R21), and waiting for acks | `append` |
//! | reading a replica (R7, R23, R31, R34) | `read` |
//! | a follower: append, truncate, high watermark (R20, R23, R26, R33) | `follow` |
//! | a follower's handling of one Fetch response | `partition_fetch` |
//! | the replica fetcher, one task per source broker (R32) | [`fetcher`] |
//! | the fetcher's incremental fetch session | `leader_session` |
//! | telling fetch sessions which partitions have changed (R8) | `subscription` |
//! | replication throttling | `throttle` |
//! | AlterPartition, one request at a time (R16) | [`isr_requests`] |
//! | group commit for `log.durability=fsync`, `flush.messages` and `flush.ms` | [`sync`] |
//! | renaming and deleting files outside a replica's lock | `edit`, `file_locks` |
//! | `__consumer_offsets` and `__transaction_state` | [`offsets_topic`] |
//! | syncing, retention, deleting one replica | `sync_and_retention` |
//! | assertions in test builds | `invariants` |
//! | settings of a topic | `topic_settings` |
//! | periodic tasks: ISR shrinking (R6), checkpoints, retention | [`housekeeping`] |
//! | a test of all this with logs, faults and a controller | `simulation` |

mod append;
pub(crate) mod cleaned_to;
mod describe;
mod edit;
pub mod fetcher;
mod file_locks;
mod follow;
pub(crate) mod housekeeping;
mod invariants;
pub(crate) mod isr_requests;
mod leader_session;
pub mod offsets_topic;
pub mod partition;
mod partition_fetch;
mod read;
pub mod replicas;
pub mod store;
mod subscribers;
mod subscription;
pub mod sync;
mod sync_and_retention;
mod throttle;
mod topic_settings;

pub(crate) use append::Appended;
pub use append::Refused;
pub use describe::Description;
pub use partition::{Partition, Progress};
pub(crate) use partition_fetch::CHECKS_EPOCHS_TAG;
pub(crate) use read::{FetchedByFollower, FoundTransactions, ReadRequest};
pub use read::{Found, Isolation, Requester};
pub(crate) use replicas::ReplicasContext;
pub use replicas::{Changes, Replicas};
pub(crate) use subscribers::{Slot, Subscriber};
pub(crate) use subscription::Watchlist;
pub(crate) use throttle::Quota;

#[cfg(test)]
mod simulation;
#[cfg(test)]
pub(crate) mod tests;
