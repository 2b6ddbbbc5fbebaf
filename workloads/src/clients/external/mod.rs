//! Client libraries that run in another process, behind a client driver.
//!
//! - `protocol.rs`: the messages
//! - `process.rs`: the child process and its stderr
//! - `session.rs`: matches responses to requests, and detects a broken driver
//! - `client_driver.rs`: the handshake, and creation of clients
//! - `config.rs`, `producer.rs`, `consumer.rs`, `share_consumer.rs`: the clients

mod client_driver;
mod config;
mod consumer;
mod process;
mod producer;
mod protocol;
mod session;
mod share_consumer;
#[cfg(test)]
mod stored_tests;
#[cfg(test)]
mod tests;

pub use client_driver::ClientDriver;
