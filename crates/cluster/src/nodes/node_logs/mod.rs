//! The messages that nodes log.

pub(crate) mod log_excerpt;
pub mod log_patterns;
pub(crate) mod log_tail;
pub(crate) mod shortage;
