//! A healed cluster recovers in time, and its nodes start and stop only on request.

pub(crate) mod expectation;
pub(crate) mod node_exits;
pub(crate) mod readable_offsets;
pub(crate) mod recovery;
pub(crate) mod sluggish;
pub(crate) mod stuck_shutdown;
pub(crate) mod timeouts;
pub(crate) mod waits;
pub(crate) mod writable;
