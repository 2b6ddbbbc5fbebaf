//! Converts between JSON and the Confluent wire format, and implements both sides of the schema
//! registry API that serializers use.
//!
//! This crate has no stable API.
#![forbid(unsafe_code)]

mod avro;
mod avro_scalars;
mod client;
#[cfg(test)]
mod confluent_tests;
mod decimal;
mod definition;
mod protobuf;
mod protobuf_json;
mod schema;
mod server;
#[cfg(test)]
mod tests;

pub use client::RegistryClient;
pub use schema::{Schema, schema_id};
pub use server::serve_registry;
