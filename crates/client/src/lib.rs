//! Load drivers for benchmarks. They collect metrics instead of a history.
//!
//! This crate has no stable API.

pub mod bench;

/// Returns the version of the linked librdkafka.
pub fn librdkafka_version() -> String {
    rdkafka::util::get_rdkafka_version().1
}
