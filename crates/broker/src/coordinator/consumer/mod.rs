//! The state machine of a consumer group (KIP-848). Callers pass in the time and the topics.
//!
//! The coordinator computes assignments itself, and members learn of them through heartbeats.
//! Three epochs track progress:
//!
//! 1. The *group epoch* increases when members, subscriptions or subscribed topics change.
//! 2. The next heartbeat computes a target assignment, and the *assignment epoch* catches up.
//! 3. Each member then moves to its target on its own. It first revokes the partitions that it
//!    loses. Its *member epoch* then catches up, and it receives each new partition as soon as the
//!    previous owner has released it.
//!
//! # Invariants
//!
//! - At most one member holds a partition, whether assigned or being revoked (G1). This relies on a
//!   member reporting every partition that it has started to consume.
//! - member epoch <= assignment epoch <= group epoch.
//! - Replaying the records of all changes restores everything except deadlines (G8).

pub(super) mod assignors;
pub(super) mod group;
pub(super) mod member;
mod re2;
pub(super) mod records;

#[cfg(test)]
mod tests;
