//! Requests of this node to other nodes.
//!
//! | subject | module |
//! |---|---|
//! | one connection, one request at a time, each with a deadline | [`connection`] |
//! | requests to the active controller | [`controllers`] |
//! | the connection pool | [`peers`] |
//! | the metadata log's messages between nodes | [`quorum_link`] |

pub mod connection;
pub mod controllers;
pub mod peers;
pub mod quorum_link;
