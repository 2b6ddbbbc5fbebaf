//! Many short runs with randomized plans, until the budget is spent or enough has been found.
//!
//! | file | purpose | pure |
//! |---|---|---|
//! | `search.rs` | generates jobs and stores their results | no |
//! | `findings.rs` | groups results and formats the summary | yes |

mod findings;
mod search;

pub(crate) use findings::text;
pub(crate) use search::{Hunt, hunt};
