//! Faults on the pods of an existing cluster. They share the health check, the limits and the
//! journal with hooks. `docs/existing-cluster.md#pods` describes them.
//!
//! | file | purpose | pure |
//! |---|---|---|
//! | `safety.rs` | which faults a pod and its disruption budgets allow | yes |
//! | `ephemeral.rs` | adds an ephemeral container | no |
//! | `image.rs` | gets the agents' image onto a pod's node | no |
//! | `container.rs` | starts an agent in an ephemeral container, and renews its lease | no |
//! | `recovery.rs` | waits for faults to end | no |
//! | `faults.rs` | the preflight, and injection with its verification | no |

pub(crate) mod container;
mod ephemeral;
pub(crate) mod faults;
mod image;
pub(crate) mod recovery;
mod safety;
mod wait;
