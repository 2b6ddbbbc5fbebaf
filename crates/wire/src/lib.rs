//! A typed Kafka protocol client that exposes the responses which client libraries hide.
//!
//! Build a request with [`requests`], pick its [`versions`], and send it with one of:
//!
//! | type | sends to |
//! |---|---|
//! | [`Connection`] | one broker process |
//! | [`Pool`] | an address, reusing idle connections |
//! | [`Router`] | a partition's leader, or any broker |
//! | [`Coordinator`] | a group's coordinator |
//!
//! A request that changes state is never resent after a connection error or timeout, so callers
//! can record every indeterminate outcome. Requests that a broker throttles or denies are paced
//! (`pacing.rs`).
//!
//! Only the names that `examples/custom_test.rs` uses are a stable API.

mod aborted;
mod api;
mod authentication;
mod backoff;
mod compression;
mod connection;
mod coordinator;
mod denials;
mod error;
pub mod frame;
pub mod log_dirs;
pub mod mock;
mod mock_tls;
mod pacing;
mod pool;
pub mod records;
pub mod requests;
mod router;
pub mod security;
mod timeout;
mod trailing;
mod transport;
pub mod versions;

pub use aborted::{FetchedBatch, fetched_batches};
pub use api::{Api, Call, Message, RawResponse};
pub use compression::decompress;
pub use connection::Connection;
pub use coordinator::Coordinator;
pub use error::{OpenError, OpenStage};
pub use error::{WireError, check_code, error_name};
pub use pool::{Lease, Pool};
pub use router::{Router, broker_addresses};
pub use timeout::Timeout;
pub use trailing::{
    TrailingBytes, noted as noted_trailing_bytes, tolerate as tolerate_trailing_bytes,
};
pub use transport::endpoint;

/// A topic name and partition index.
pub type TopicPartition = (String, i32);
