//! Follows a failure up until it has four answers: what broke, whose defect it is, which commit brought
//! it, and a test. `findings/follow_up.rs` decides each step. A night and `highwater bisect` both take them
//! through a [`Turn`].
//!
//! | file | purpose | pure |
//! |---|---|---|
//! | `followed.rs` | the failed run | reads it |
//! | `turn.rs` | does the next steps | no |
//! | `reproducer.rs` | runs `shrink` | no |
//! | `systems.rs` | resolves values of `--system` | no |
//! | `kept.rs` | the builds that nights have kept | no |
//! | `commits.rs` | builds the commits of a Git checkout | no |
//! | `request.rs` | the follow-up that a user starts | no |
//! | `answers.rs` | describes its result | yes |

mod answers;
mod commits;
mod followed;
mod kept;
mod reproducer;
mod request;
mod systems;
mod turn;

pub use answers::Answers;
pub(crate) use followed::Followed;
pub(crate) use kept::{Current, KeptBuilds};
pub use request::{Inquiry, Request, command_for};
pub(crate) use systems::{cluster_of, identify, is_same_system};
pub(crate) use turn::{Owner, Turn, remove, verified};
