//! What a run did, which never changes the result: its statistics, and the risky states that it reached.

pub(crate) mod risky_states;
pub(crate) mod stats;
