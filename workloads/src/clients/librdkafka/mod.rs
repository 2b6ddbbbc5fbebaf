//! The librdkafka driver.
//!
//! librdkafka can crash on a response that it does not expect, so a run's clients live in a child
//! process, the `host`. The rig keeps a `proxy` of each, which records its operations.
//!
//! The history stays true across that boundary, because an invocation is recorded before its request
//! is sent, and a completion after its response has arrived. Each interval only widens. If the host
//! dies, its open operations become indeterminate and its clients unusable. The workloads replace those
//! as they do after a fatal error, and the first replacement starts a new host.
//!
//! The protocol of client drivers is not used, because it lacks what the rig's own evidence needs: the
//! end of a partition, bytes that are not UTF-8, and the offsets from which a rebalance resumes.

pub mod config;
mod host;
#[cfg(test)]
mod leader_hints;
pub mod logs;
mod messages;
mod oauth;
pub mod outcome;
mod proxy;

pub(crate) use proxy::Librdkafka;
pub use proxy::serve_librdkafka_if_requested;

pub(crate) const NAME: &str = "librdkafka";
