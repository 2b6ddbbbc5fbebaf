//! The list of seeded bugs, which the build script generates.

macro_rules! bugs {
    ($($variant:ident $name:literal $description:literal)*) => {
        /// A seeded bug.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[allow(clippy::doc_markdown, reason = "the descriptions are plain text")]
        pub enum Bug {
            $(#[doc = $description] $variant,)*
        }

        const NAMES: &[&str] = &[$($name),*];

        impl Bug {
            /// All seeded bugs, in declaration order.
            pub const ALL: [Self; NAMES.len()] = [$(Self::$variant),*];
        }
    };
}

include!(concat!(env!("OUT_DIR"), "/bugs.rs"));

impl Bug {
    /// Returns the name used on command lines and in reports.
    pub const fn name(self) -> &'static str {
        NAMES[self as usize]
    }

    /// Looks up a bug by name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|bug| bug.name() == name)
    }
}

#[cfg(test)]
mod tests {
    use super::Bug;

    #[test]
    fn bugs_have_unique_names() {
        for bug in Bug::ALL {
            assert_eq!(Bug::named(bug.name()), Some(bug));
        }
        assert_eq!(Bug::named("r99-none"), None);
    }
}
