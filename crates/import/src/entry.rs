//! An imported event before it has an index.

use history::Draft;
use history::source::Origin;

#[derive(Clone, Debug)]
pub(crate) struct Entry {
    /// Nanoseconds since the start of the history.
    pub(crate) time_ns: u64,
    pub(crate) draft: Draft,
    pub(crate) origin: Origin,
}
