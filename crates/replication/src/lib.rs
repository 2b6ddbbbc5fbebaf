//! The replication rules R1 to R36 as pure functions and state.
//!
//! This crate has no stable API.
#![forbid(unsafe_code)]

// With `seeded-bugs`, the modules come from a patched copy that build.rs generates. Unlike
// `broker`, this crate avoids `cfg_if!`, because cargo-mutants does not look inside macros.
#[cfg(feature = "seeded-bugs")]
include!(concat!(env!("OUT_DIR"), "/src/modules.rs"));

#[cfg(not(feature = "seeded-bugs"))]
pub mod controller;
#[cfg(not(feature = "seeded-bugs"))]
pub mod leader_epoch_cache;
#[cfg(not(feature = "seeded-bugs"))]
pub mod metadata;
#[cfg(not(feature = "seeded-bugs"))]
pub mod partition;
#[cfg(not(feature = "seeded-bugs"))]
pub mod seeded;
#[cfg(not(feature = "seeded-bugs"))]
pub mod types;
