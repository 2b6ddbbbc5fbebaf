//! Detects the sandbox of the `namespaces` backend, which has an outer and an inner process.

use std::env;

/// Environment variable that marks the inner process. Its value is the outer pid, for display.
pub(crate) const MARK: &str = "HIGHWATER_SANDBOX";

/// Returns true in the inner process.
pub fn is_inside() -> bool {
    env::var_os(MARK).is_some() && std::process::id() == 1
}
