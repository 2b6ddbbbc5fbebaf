//! One run, from the plan to the verdict. `phases.rs` has the order, and the other modules the parts.

pub mod check;
pub mod clients;
pub mod existing;
pub mod finish;
pub mod observe;
mod phases;
pub mod record;
pub mod rounds;
pub mod start;

pub use existing::attachment::{Attachment, TopicSource};
pub use observe::reported_configs::REPLAYED_BROKER_CONFIGS;
pub use phases::{Ended, run_test};
pub use start::bring_up::{BringUp, Prepared, bring_up, download, prepare, run_id};
