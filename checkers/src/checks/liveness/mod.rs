//! A healed cluster recovers in time, and its nodes start and stop only on request.

pub(super) mod expectation;
pub(super) mod node_exits;
pub(super) mod readable_offsets;
pub(super) mod recovery;
pub(super) mod sluggish;
pub(super) mod stuck_shutdown;
pub(super) mod timeouts;
pub(super) mod waits;
pub(super) mod writable;
