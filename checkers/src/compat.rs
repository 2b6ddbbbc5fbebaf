//! Deprecated names from earlier releases.

use crate::stats::FaultWindow;

impl FaultWindow {
    #[doc(hidden)]
    #[deprecated(note = "use `affected_clients`")]
    pub const fn bit(&self) -> bool {
        self.affected_clients()
    }
}
