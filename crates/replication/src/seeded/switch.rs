//! Switches that enable seeded bugs for the whole process or for one thread.

use std::cell::Cell;
use std::sync::atomic::{AtomicBool, Ordering};

use super::bug::Bug;

/// Process-wide switches, indexed like [`Bug::ALL`].
static ON: [AtomicBool; Bug::ALL.len()] = [const { AtomicBool::new(false) }; Bug::ALL.len()];

/// A set of bugs, with one bit per entry of [`Bug::ALL`].
type Bits = [u64; Bug::ALL.len().div_ceil(64)];

thread_local! {
    /// Bugs that are on in this thread only.
    static ON_HERE: Cell<Bits> = const { Cell::new([0; Bug::ALL.len().div_ceil(64)]) };
}

impl Bug {
    /// Returns true if the bug is on in this process or in this thread.
    pub fn is_on(self) -> bool {
        let (word, bit) = self.place();
        ON[self as usize].load(Ordering::Relaxed) || ON_HERE.get()[word] & bit != 0
    }

    /// Switches the bug on until the process exits.
    pub fn switch_on(self) {
        ON[self as usize].store(true, Ordering::Relaxed);
    }

    /// Switches the bug on in this thread until the guard is dropped, leaving other tests alone.
    pub fn on_here(self) -> OnHere {
        let before = ON_HERE.get();
        let (word, bit) = self.place();
        let mut now = before;
        now[word] |= bit;
        ON_HERE.set(now);
        OnHere { before }
    }

    /// Returns the results of `seen` with the bug off and with it on.
    pub(crate) fn off_and_on<T>(self, seen: impl Fn() -> T) -> [T; 2] {
        let without = seen();
        let _on = self.on_here();
        [without, seen()]
    }

    /// Returns the word index and bit mask of the bug in [`Bits`].
    const fn place(self) -> (usize, u64) {
        (self as usize / 64, 1 << (self as usize % 64))
    }
}

/// A guard that keeps a bug on in the current thread.
#[derive(Debug)]
#[must_use]
pub struct OnHere {
    before: Bits,
}

impl Drop for OnHere {
    fn drop(&mut self) {
        ON_HERE.set(self.before);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guard_enables_only_its_own_bug_until_dropped() {
        for bug in Bug::ALL {
            assert!(!bug.is_on());
            let on = bug.on_here();
            assert_eq!(Bug::ALL.into_iter().filter(|bug| bug.is_on()).collect::<Vec<_>>(), [bug]);
            drop(on);
            assert!(!bug.is_on());
        }
        assert!(Bug::ALL.into_iter().map(|bug| bug as usize).eq(0..Bug::ALL.len()));
    }
}
