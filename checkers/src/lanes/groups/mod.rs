//! The models of a lane's consumer group.

pub(crate) mod consumers;
pub(crate) mod deletions;
pub(crate) mod group;
