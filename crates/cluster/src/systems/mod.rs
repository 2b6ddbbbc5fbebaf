//! The built-in systems under test, which implement [`System`](crate::System).

pub mod highwater;
pub mod kafka;
