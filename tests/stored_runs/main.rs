//! Compatibility with data stored by earlier releases (CONTRIBUTING.md, "Promises").
#![allow(clippy::expect_used, reason = "tests panic on failure")]

mod archive;
mod facts;
mod follow_ups;
mod formats;
mod incidents;
mod program;
mod runs;
