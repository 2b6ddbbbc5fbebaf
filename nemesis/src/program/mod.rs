//! The fault program: the one description of what happens in a run.
//!
//! Rhythms, episodes, scripts, upgrades, scenarios and replays all produce a [`Program`], and one
//! [interpreter](crate::interpreter) runs it. A program is a list of steps. `track` starts a sequence that
//! runs beside the neighboring tracks, and `join` waits for all of them:
//!
//! ```text
//! load on
//! await progress
//! track
//! at 4s: try inject kill leader seed=7 as 1
//! at 9s: try heal 1
//! track
//! when isr of t-0 lacks n2: pause n3
//! join
//! expect recovery
//! ```
//!
//! Invariants:
//!
//! - Every list of steps is a program, so a generator or a shrinker cannot produce a malformed one.
//! - A step's number in the history is its position in the list.
//! - Parsing a program's `Display` gives the same program. `parse.rs` and `display.rs` hold all of
//!   the syntax, except the patterns that each fault declares.

mod adapt;
pub(crate) mod condition;
pub mod constructors;
mod display;
pub(crate) mod fault_step;
pub(crate) mod parse;
pub(crate) mod script;
pub(crate) mod step;
pub(crate) mod step_error;
#[cfg(test)]
mod tests;
