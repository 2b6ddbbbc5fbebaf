//! Kafka's wire protocol: framing, request validation and response encoding.
//!
//! | subject | module |
//! |---|---|
//! | length-prefixed frames | [`frame`] |
//! | Fetch responses that use sendfile | [`split_response`] |
//! | the request header, versions 1 and 2 | [`header`] |
//! | a body's lengths and counts, checked before the library decodes it | [`shape`] |
//! | removing repeated elements | `distinct` |
//! | request schemas | [`field`] |
//! | decoding integers and lengths | `reader` |
//! | variable-length integers, also those in records | `varint` |
//!
//! A request passes through [`frame::read_frame`], [`header::read_header`], [`shape::check`] and
//! then the protocol library's `decode`. The check must precede decoding, because the library
//! preallocates as many elements as a frame declares.

pub(crate) mod distinct;
pub mod field;
pub mod frame;
pub mod header;
mod reader;
pub mod shape;
pub(crate) mod split_response;
pub(crate) mod varint;

#[cfg(test)]
pub(crate) mod library;

#[cfg(test)]
pub(crate) use reader::FieldError;
