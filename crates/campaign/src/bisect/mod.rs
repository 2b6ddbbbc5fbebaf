//! Finds the build or release that introduced or fixed a defect.
//!
//! | file | purpose | pure |
//! |---|---|---|
//! | `subject.rs` | what to run on each build, and what counts as a reproduction | reads runs |
//! | `attempts.rs` | runs the attempts, and stores the result | no |
//! | `result.rs` | the result, and its description | yes |

mod attempts;
mod result;
mod subject;

pub(crate) use attempts::{Attempted, Batch};
pub use attempts::{Options, bisect};
pub use result::Bisection;
pub use subject::Subject;
pub(crate) use subject::{repeatable, repeatable_plan};
