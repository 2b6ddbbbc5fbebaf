//! The `groups` workload: group membership, fencing and committed offsets.

pub(crate) mod assignments;
pub(crate) mod fenced_member;
pub(crate) mod last_member;
pub(crate) mod offsets;
