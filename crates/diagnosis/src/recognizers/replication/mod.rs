//! Names the first rule of replication that was broken on a record's way.
//!
//! Once a record is acknowledged with `acks=all` or served, every member of the ISR and the ELR
//! must have it, and only a member may be elected. A replica that lacks it was therefore:
//!
//! | at the commit | broken rule | by |
//! |---|---|---|
//! | in the ISR | a record is exposed only when the whole ISR has it | the leader |
//! | in the ELR, below `min.insync.replicas` | nothing is committed with so small an ISR | the leader |
//! | in the ELR, with a sufficient ISR | the ELR is then empty | the controller |
//! | no member, and joined later | a follower joins only with every committed record | the leader |
//! | no member, and elected | a leader comes from the ISR or the ELR | the controller |
//! | any, with other records there | a follower truncates what its leader never had | both |
//! | any, and it crashed | a broker that returns from a crash is no member | the controller |
//! | any, and it had the record | a committed record is never truncated | that replica |
//!
//! Invariant: each cause needs evidence that excludes its siblings. Without that evidence, their
//! parent is named, so less evidence gives an ancestor and never another cause.
//!
//! | input | file |
//! |---|---|
//! | a record that an election dropped | `elections.rs` |
//! | a violation of visibility without a loss | `visibility.rs` |
//! | a member without a record, for both | `members.rs` |
//! | a power loss that the cluster had to survive | `crashes.rs` |
//! | when and how the record was exposed | `exposure.rs` |

pub(crate) mod crashes;
pub(crate) mod elections;
mod exposure;
mod forgotten_expansions;
mod members;
pub(crate) mod visibility;
