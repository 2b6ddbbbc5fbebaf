//! Lets a check keep an example of every occurrence, instead of only the first few.

use std::cell::Cell;

use crate::verdict::MAX_EXAMPLES;

/// The maximum number of examples per anomaly that an exhaustive check keeps.
pub const MAX_OCCURRENCES: usize = 10_000;

thread_local! {
    // Checkers create their own `Findings`, so a parameter would have to pass through all of them.
    static ENABLED: Cell<bool> = const { Cell::new(false) };
}

/// Runs `check` on this thread in the exhaustive mode.
pub(crate) fn run<T>(check: impl FnOnce() -> T) -> T {
    struct Reset;
    impl Drop for Reset {
        fn drop(&mut self) {
            ENABLED.set(false);
        }
    }
    ENABLED.set(true);
    let _reset = Reset;
    check()
}

pub(crate) fn is_enabled() -> bool {
    ENABLED.get()
}

pub(crate) fn example_limit() -> usize {
    if is_enabled() { MAX_OCCURRENCES } else { MAX_EXAMPLES }
}
