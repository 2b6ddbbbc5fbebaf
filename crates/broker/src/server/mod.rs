//! Connections, request dispatch and API handlers.
//!
//! Each connection has a reader task and a writer task. The reader reserves memory as a frame
//! arrives, checks its header and lengths, and calls the API's handler. That does the work that
//! depends on request order, such as a Produce request's append, and returns a future for the
//! response. The reader queues that future and continues. The writer awaits the futures in turn.
//!
//! # Invariants
//!
//! - A connection's responses are sent, and its Produce requests append, in request order.
//! - Memory for requests, their handling and their responses is reserved from budgets, and each
//!   connection's queue is bounded. An exhausted budget delays large requests and shortens fetches.
//! - Requests that wait cannot keep the memory from others. A response future may therefore be
//!   dropped at any await.
//! - A handler needs memory in proportion to the request's elements, plus at most one copy of the
//!   state that they name. `tests/memory.rs` checks this for every API.
//! - Clients share no budget or connection slot with other nodes, and hold none without a deadline.
//! - An invalid frame closes only its own connection, after the earlier responses are sent.
//! - All listeners share one `NodeServices`. Handlers reach the node only through it.
//!
//! | subject | module |
//! |---|---|
//! | the accept loop | [`listener`] |
//! | `max.connections` | `admission` |
//! | request pipelining on one connection | `connection` |
//! | warnings about closed connections | `close_log` |
//! | limits shared by all connections | [`limits`] |
//! | request and response types | `request` |
//! | sending responses, including sendfile | `sender` |
//! | memory budgets | [`budget`] |
//! | requests that hold memory while they wait | `waiters` |
//! | listener roles | [`listener_kind`] |
//! | the API registry and ApiVersions | [`api_versions`] |
//! | API declarations | [`served_api`] |
//! | request dispatch | `dispatch` |
//! | the handlers | [`api`] |
//! | incremental fetch sessions | `fetch_session` |
//! | the partitions of a fetch, and its wait for records | `fetch_target` |
//! | automatic topic creation | `topic_creation` |
//! | components shared by the handlers | [`services`] |

mod admission;
pub mod api;
pub mod api_versions;
pub mod budget;
mod close_log;
mod connection;
mod dispatch;
mod fetch_session;
mod fetch_target;
pub mod limits;
pub mod listener;
pub(crate) mod listener_kind;
mod read_replica;
mod request;
mod sender;
pub(crate) mod served_api;
pub mod services;
mod topic_creation;
mod waiters;

#[cfg(test)]
mod library_check;

#[cfg(test)]
pub(crate) mod tests;
