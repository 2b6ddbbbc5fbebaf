//! Differential testing against recorded Apache Kafka responses. A session is a random sequence of
//! requests (steps) that depend on each other.
//!
//! `kafka.jsonl` holds one session per line. CONTRIBUTING.md explains how to record it.
//!
//! | part | file | pure |
//! |---|---|---|
//! | step types | `step.rs` | yes |
//! | session generation | `generator.rs`, `generator_multi.rs` | yes |
//! | step execution | `player.rs` | no |
//! | admin, log and group steps | `admin.rs`, `log.rs`, `groups.rs` | no |
//! | multi-topic and multi-partition steps | `multi_topic.rs`, `multi_log.rs` | no |
//! | invalid batches | `damage.rs` | mostly |
//! | comparison of responses with the recording | `replay.rs` | no |
//! | recording and loading | `recording.rs` | no |
//! | sessions that span faults | `interrupted.rs` | partly |

mod admin;
mod damage;
mod generator;
mod generator_multi;
mod groups;
mod interrupted;
mod log;
mod multi_log;
mod multi_topic;
mod player;
mod recording;
mod replay;
mod step;

pub use recording::{differences, record};

pub(super) use interrupted::{Interrupted, begin};
pub(super) use recording::{chosen, play, require_recorded_version};
