//! The nodes' disks and data files: reading them, and injecting faults into them.

pub(crate) mod config_changes;
pub(crate) mod corruption;
pub(crate) mod disk;
pub(crate) mod log_dirs;
pub(crate) mod lost_tail;
pub(crate) mod on_disk;
pub(crate) mod slow_image;
mod unwritten;
