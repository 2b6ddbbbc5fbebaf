//! What happened to the records of a user's application. `application/checks/` turns this into
//! findings, and the diagnosis into causes.
//!
//! | file | purpose |
//! |---|---|
//! | `observations.rs` | the `application` events, indexed by id and by partition |
//! | `fate.rs` | the final state of each id |
//! | `outputs.rs` | the outputs in which each id is required |
//! | `logs.rs` | observations of one partition that contradict each other |
//! | `exposure.rs` | the faults that met a working application |
//! | `order.rs` | order per key |
//! | `failover.rs` | a mirror's unmirrored tail and translated offsets |
//! | `reference.rs` | the outputs that reference runs define |

pub(crate) mod exposure;
pub mod failover;
pub mod fate;
pub(crate) mod logs;
pub mod observations;
pub mod order;
pub(crate) mod outputs;
pub(crate) mod reference;
