//! The backends, which implement [`Backend`](crate::Backend).

pub mod docker;
pub mod namespaces;
