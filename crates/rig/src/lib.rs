//! Plans and executes one run. Use the `highwater` crate, which exports the stable items.

mod plan;
mod process;
mod run;
mod scenario;
mod systems;

/// Items that only Highwater's own crates use.
#[doc(hidden)]
pub mod internal {
    pub mod plan {
        pub use crate::plan::*;
    }
    pub mod process {
        pub use crate::process::*;
    }
    pub mod run {
        pub use crate::run::*;
    }
    pub mod scenario {
        pub use crate::scenario::*;
    }
    pub mod systems {
        pub use crate::systems::*;
    }
}
