//! Load drivers for benchmarks. They collect metrics instead of a history.

pub mod bench;
mod compat;

pub use compat::*;

/// Returns the version of the linked librdkafka.
pub fn librdkafka_version() -> String {
    rdkafka::util::get_rdkafka_version().1
}
