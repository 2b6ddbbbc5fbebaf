//! Reconstructs operations from client logs.
//!
//! `table`, `json` and `console` split files into named cells. The [`parser`] turns those into
//! compact [`row`]s, using a column [`mapping`]. [`assemble`] pairs the rows of each record id into
//! [`attempts`] and puts them on a [`timeline`].
//!
//! Logs prove less than a recorded run:
//!
//! - A record that was read, but that a later consumer skipped or a dump lacks, is unverified.
//! - A record that is missing from a compacted topic is removed if its key has a later record that
//!   was not aborted, or if it is a tombstone that may have expired. It is unverified if its key is
//!   unknown.
//! - A broker's rejection is indeterminate unless `retries=0`, because an earlier attempt may have
//!   been appended. A `failed` row without an error is definite, unless an unmapped column may hold
//!   the error.
//! - An aborted record that was read is `G1a` with `read_committed`, valid with `read_uncommitted`,
//!   and otherwise unknown.
//! - A `send` row with an offset and no result row is acknowledged, and a repeated row is used
//!   once.
//! - `realtime-order` is inconclusive if several hosts may have produced and their clock skew is
//!   not stated.

mod assemble;
mod attempts;
mod clocks;
pub(crate) mod console;
mod daylight_saving;
mod dumped_records;
mod dumps;
pub(crate) mod json;
mod mapping;
mod mixed_encodings;
mod numbers;
pub(crate) mod parser;
pub(crate) mod reader;
mod row;
mod runs;
pub(crate) mod table;
pub(crate) mod timeline;
mod window;
