//! Consumer groups keep their committed offsets.

pub(crate) mod offset_commit;
