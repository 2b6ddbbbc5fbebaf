//! Lanes: short sequences of requests, each on its own topic, group, transactional ID and user.

mod consumers;
mod event;
mod moments;
mod operation;
mod plan;
mod responses;
mod share;
mod storage;
mod traffic;

pub use consumers::*;
pub use event::*;
pub use moments::*;
pub use operation::*;
pub use plan::*;
pub use responses::*;
pub use share::*;
pub use storage::*;
pub use traffic::*;
