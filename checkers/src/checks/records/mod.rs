//! Each record is read as it was sent: once, intact and in order.

pub(crate) mod aborted_read;
pub(crate) mod client_errors;
pub(crate) mod duplicate;
pub(crate) mod inconsistent_offsets;
pub(crate) mod poll_order;
pub(crate) mod producer_order;
pub(crate) mod read_origin;
pub(crate) mod realtime_order;
pub(crate) mod record_integrity;
pub(crate) mod send_order;
pub(crate) mod start_position;
