//! Tests the checkers on histories that models and builders generate.

mod ledger;
mod model_log;
mod model_txn;
mod observations;
mod oracle;
mod properties;
mod simulation;
mod stats;
