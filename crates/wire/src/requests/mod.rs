//! Request builders. They set the fields that every caller needs; set others with the request's
//! `with_*` methods. Nothing is validated, because conformance checks send invalid requests.

mod configs;
mod groups;
mod logs;
mod names;
mod topics;

pub use configs::*;
pub use groups::*;
pub use logs::*;
pub use names::topic_name;
pub use topics::*;
