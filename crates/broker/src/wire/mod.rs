//! Kafka's protocol as bytes: from a connection to a request that is safe to decode, and back.
//!
//! | subject | module |
//! |---|---|
//! | length-prefixed frames | [`frame`] |
//! | Fetch responses that use sendfile | [`split_response`] |
//! | the request header, versions 1 and 2 | [`header`] |
//! | a body's lengths and counts, checked before the library decodes it | [`shape`] |
//! | request schemas | [`field`] |
//! | decoding integers and lengths | `reader` |
//!
//! The way of a request: [`frame::read_frame`], [`header::read_header`], [`shape::check`], then the library's `decode`. The third step is what makes the last one safe:
//! the library reserves memory for as many elements as a frame claims.

pub mod field;
pub mod frame;
pub mod header;
mod reader;
pub mod shape;
pub mod split_response;

#[cfg(test)]
pub(crate) mod library;

pub use reader::FieldError;

#[doc(hidden)]
pub use crate::compat::wire::*;
