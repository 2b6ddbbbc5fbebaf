//! Plans and executes one run.
//!
//! This crate has no stable API. The `highwater` crate exports the stable items.

pub mod migrate;
pub mod plan;
pub mod process;
pub mod run;
pub mod scenario;
pub mod store;
pub mod systems;
