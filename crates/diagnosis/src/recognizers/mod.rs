//! The rules that name a cause. A new one belongs in the directory of its input.
//!
//! | input | directory |
//! |---|---|
//! | a range of lost records | `losses/` |
//! | one occurrence of any other anomaly | `anomalies/` |
//! | the timeline of a partition, for the rules of replication | `replication/` |
//! | the records of an application | `application/` |

pub(super) mod anomalies;
pub(super) mod application;
pub(super) mod losses;
pub(super) mod replication;
