//! One run, from the plan to the verdict.

mod attachment;
mod bring_up;
pub(crate) mod client_driver;
mod disks;
pub(crate) mod extensions;
mod hidden_losses;
pub(crate) mod hooks;
pub(crate) mod input;
pub(crate) mod judge;
mod node_logs;
pub(crate) mod observer;
mod phases;
mod progress;
pub(crate) mod read_back;
pub(crate) mod recorder;
pub(crate) mod records;
mod recovery;
pub(crate) mod store;
mod topic_configs;
mod transactions;

pub(crate) use attachment::{Attachment, TopicSource};
pub(crate) use bring_up::{BringUp, Prepared, bring_up, prepare, run_id};
pub(crate) use phases::{Ended, run_test};
