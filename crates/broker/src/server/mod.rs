//! Connections, request dispatch and API handlers.
//!
//! | subject | module |
//! |---|---|
//! | the accept loop | [`listener`] |
//! | `max.connections` | `admission` |
//! | request pipelining on one connection | `connection` |
//! | limits shared by all connections | [`limits`] |
//! | request and response types | `request` |
//! | sending responses, including sendfile | `sender` |
//! | memory budgets | [`budget`] |
//! | listener roles | [`listener_kind`] |
//! | the API registry and ApiVersions | [`api_versions`] |
//! | API declarations | [`served_api`] |
//! | request dispatch | `dispatch` |
//! | the handlers | [`api`] |
//! | incremental fetch sessions | `fetch_session` |
//! | automatic topic creation | `topic_creation` |
//! | components shared by the handlers | [`services`] |

mod admission;
pub mod api;
pub mod api_versions;
pub mod budget;
mod connection;
mod dispatch;
mod fetch_session;
pub mod limits;
pub mod listener;
pub mod listener_kind;
mod read_replica;
mod request;
mod sender;
pub mod served_api;
pub mod services;
mod topic_creation;

#[cfg(test)]
mod library_check;

#[doc(hidden)]
pub use crate::compat::server::*;
#[cfg(test)]
pub(crate) mod tests;
