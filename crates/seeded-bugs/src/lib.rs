//! Deliberate bugs for the in-repo broker, which `highwater prove` must detect.
//!
//! The bugs are data in `bugs/*.toml`. With the `seeded-bugs` feature, the build scripts of
//! `broker` and `replication` apply every bug's edits to a copy of their sources. Each edit is
//! guarded by a run-time switch, so one binary serves all bugs. CONTRIBUTING.md has the format.
//!
//! This crate has no stable API.
#![forbid(unsafe_code)]

mod catalog;
mod error;
mod generate;
mod locate;
mod patch;
mod tokens;

pub use catalog::{Definition, catalog};
pub use error::Error;
pub use generate::{write_bug_list, write_patched_sources};
