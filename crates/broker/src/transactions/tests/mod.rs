//! Tests of the transaction rules.

mod failover;
mod requests;
mod state;
