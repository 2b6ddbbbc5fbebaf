//! The model of a lane's share group. KIP-932 guarantees, for each record from the group's start
//! offset on:
//!
//! 1. It is delivered until a member accepts or rejects it, or it reaches the delivery limit.
//! 2. It is not delivered after a broker has confirmed that it was accepted or rejected.
//! 3. It is not delivered while a member holds its acquisition lock.
//! 4. It is delivered only from below the high watermark, and with `read_committed` only if its
//!    transaction has committed.
//! 5. Its delivery count grows by one with each delivery, up to the limit.
//!
//! Acknowledgements are durable, but acquisitions are not: a new leader drops all locks and may
//! repeat a delivery count. An acknowledgement with any error may have taken effect, and a failed
//! fetch may have used up one delivery of any record that was sent before its response. After an operator's reset
//! without a definite result, only guarantee 4 and progress are checked.
//!
//! `group.rs` tracks the configs and sessions, and `partition.rs` the state of each record.

mod group;
mod partition;

pub(super) use group::{ShareGroup, Surroundings};
