//! Checks of events that only stored histories have. Nothing writes them any longer.
//!
//! Each checker keeps the name that stored verdicts have, which it may share with a current one.
//!
//! | module | events |
//! |---|---|
//! | `log_workload/`, `settled_lookups.rs` | `extra`, of the `log` workload before it was a preset of lanes |
//! | `fenced_commit.rs` | `member`, of the former `groups` workload |
//! | `observations/` | the kinds of `observation` that those and the former `admin` workload wrote |
//! | `stalls.rs` | sends and polls, in place of `library-closing` |
//! | `decided.rs` | violations that still earlier clients decided themselves |

pub(crate) mod decided;
pub(crate) mod fenced_commit;
pub(crate) mod log_workload;
pub(crate) mod observations;
pub(crate) mod settled_lookups;
pub(crate) mod stalls;
