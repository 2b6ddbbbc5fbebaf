//! Names and run-time switches of the seeded bugs.
//!
//! The bugs themselves are defined in `crates/seeded-bugs` and exist only in builds with the
//! `seeded-bugs` feature.

mod bug;
#[cfg(feature = "seeded-bugs")]
mod switch;

pub use bug::Bug;
#[cfg(feature = "seeded-bugs")]
pub use switch::OnHere;
