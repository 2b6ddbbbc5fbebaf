//! Each record is read as it was sent: once, intact and in order.

pub(super) mod aborted_read;
pub(super) mod client_errors;
pub(super) mod duplicate;
pub(super) mod inconsistent_offsets;
pub(super) mod poll_order;
pub(super) mod producer_order;
pub(super) mod read_origin;
pub(super) mod realtime_order;
pub(super) mod record_integrity;
pub(super) mod send_order;
pub(super) mod start_position;
