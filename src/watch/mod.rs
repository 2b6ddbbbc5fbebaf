//! `highwater watch`: a steady workload on an existing cluster while its operator changes it.
//!
//! Nothing here may keep state per record or per second. Only the history file grows.
//!
//! | file | purpose | pure |
//! |---|---|---|
//! | `changes.rs` | leader, ISR and broker changes between metadata samples | yes |
//! | `status.rs` | availability per partition, from client events | yes |
//! | `monitor.rs` | updates the status while events are recorded | no |
//! | `metrics.rs` | the Prometheus endpoint | no |
//! | `text.rs`, `page.rs` | the status for terminals and browsers | yes |
//! | `session.rs` | the phases of a watch | no |
//! | `outcome.rs` | the final check and its files | no |

mod changes;
mod metrics;
mod monitor;
mod outcome;
mod page;
mod session;
mod status;
mod text;

pub(crate) use metrics::bind_metrics;
pub(crate) use outcome::conclude;
pub(crate) use session::Session;
