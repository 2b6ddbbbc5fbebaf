//! Consumer groups keep their committed offsets and fence replaced members.

pub(super) mod fenced_commit;
pub(super) mod offset_commit;
