//! Decides whether this process checks the broker's internal invariants.

use std::sync::LazyLock;

/// Returns true if the invariants are asserted in this process.
///
/// `cargo test --release` builds the broker for integration tests exactly as for a release, so
/// `.cargo/config.toml` enables the assertions through the environment. Builds with seeded bugs
/// never assert: the rig has to detect those bugs from the outside.
pub(crate) fn enabled() -> bool {
    static REQUESTED: LazyLock<bool> = LazyLock::new(|| {
        std::env::var_os("HIGHWATER_ASSERT_INVARIANTS").is_some_and(|it| it == "1")
    });
    !cfg!(feature = "seeded-bugs") && (cfg!(any(test, debug_assertions)) || *REQUESTED)
}
