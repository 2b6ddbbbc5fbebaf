//! The released list of seeded bugs. Its enum is exhaustive, so it cannot gain variants.

use super::internal;

macro_rules! bugs {
    ($($variant:ident $name:literal $description:literal)*) => {
        /// A seeded bug.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[allow(clippy::doc_markdown, reason = "the descriptions are plain text")]
        pub enum Bug {
            $(#[doc = $description] $variant,)*
        }

        const CURRENT: &[internal::Bug] = &[$(internal::Bug::$variant),*];

        impl Bug {
            /// All variants, in declaration order. A new bug must set `internal = true` instead.
            pub const ALL: [Self; 283] = [$(Self::$variant),*];
        }
    };
}

include!(concat!(env!("OUT_DIR"), "/released_bugs.rs"));

impl Bug {
    /// Returns the name used on command lines and in reports.
    pub const fn name(self) -> &'static str {
        CURRENT[self as usize].name()
    }

    /// Looks up a bug by name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|bug| bug.name() == name)
    }

    /// Returns false: this build has no seeded bugs.
    #[cfg(not(feature = "seeded-bugs"))]
    pub const fn is_on(self) -> bool {
        false
    }
}

#[cfg(feature = "seeded-bugs")]
impl Bug {
    /// Returns true if the bug is on in this process or in this thread.
    pub fn is_on(self) -> bool {
        CURRENT[self as usize].is_on()
    }

    /// Switches the bug on until the process exits.
    pub fn switch_on(self) {
        CURRENT[self as usize].switch_on();
    }

    /// Switches the bug on in this thread until the guard is dropped.
    pub fn on_here(self) -> super::OnHere {
        CURRENT[self as usize].on_here()
    }

    /// Returns the results of `seen` with the bug off and with it on.
    pub fn off_and_on<T>(self, seen: impl Fn() -> T) -> [T; 2] {
        CURRENT[self as usize].off_and_on(seen)
    }
}
