//! Compares the responses that two systems gave to the same lanes, field by field.
//!
//! | file | purpose | pure |
//! |---|---|---|
//! | `rounds.rs` | generates the scenarios of `--rounds` | yes |
//! | `normalize.rs` | removes what the protocol leaves open | yes |
//! | `lane.rs` | finds the differences of one lane | yes |
//! | `accepted.rs` | finds the reason why a difference is accepted | yes |
//! | `groups.rs` | groups the differences of all lanes, and rates each API | yes |
//! | `impact.rs` | the behavior that a difference concerns, and its harm | yes |
//! | `requests.rs` | describes a lane as requests | yes |
//! | `stored.rs` | reads the lanes of a pair of runs | no |
//! | `reduce.rs` | confirms each group in a rerun, and shrinks it to a scenario | no |
//! | `render.rs` | the tables and lists | yes |

mod accepted;
pub(super) mod groups;
mod impact;
pub(super) mod lane;
mod normalize;
pub(super) mod reduce;
pub(super) mod render;
mod requests;
pub(super) mod rounds;
pub(super) mod stored;
#[cfg(test)]
mod tests;
