//! Requests of this node to other nodes.
//!
//! | subject | module |
//! |---|---|
//! | one connection, one request at a time, each with a deadline | [`connection`] |
//! | requests to the active controller | [`controllers`] |
//! | the connection pool | [`peers`] |
//! | sending the items that wait in one request | `batcher` |
//! | the coordinators' requests | `links` |
//! | whether this broker's metadata is recent | `metadata_view` |
//! | the metadata log's messages between nodes | [`quorum_link`] |

pub(crate) mod batcher;
pub mod connection;
pub mod controllers;
pub(crate) mod links;
pub(crate) mod metadata_view;
pub(crate) mod peers;
pub(crate) mod quorum_link;
