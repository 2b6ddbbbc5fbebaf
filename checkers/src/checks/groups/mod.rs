//! Consumer groups keep their committed offsets and fence replaced members.

pub(crate) mod fenced_commit;
pub(crate) mod offset_commit;
