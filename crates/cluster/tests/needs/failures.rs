//! Repeats why each test failed in one line, at the end of the output, where a shortened log has it.

use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Mutex;

use super::locked;

/// The length at which a panic's message and each note are cut.
const MAX_CHARS: usize = 300;

static LINES: Mutex<Vec<String>> = Mutex::new(Vec::new());

thread_local! {
    /// The notes of the test on this thread.
    static NOTES: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

fn shortened(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(MAX_CHARS).collect()
}

/// Adds `text` to the line of the current test, if that fails.
pub(crate) fn note(text: &str) {
    NOTES.with_borrow_mut(|notes| notes.push(shortened(text)));
}

/// Runs the test `name`, and keeps its line if it panics.
pub(super) fn recording<R>(name: &str, case: impl FnOnce() -> R) -> R {
    NOTES.take();
    catch_unwind(AssertUnwindSafe(case)).unwrap_or_else(|panic| {
        let formatted = panic.downcast_ref::<String>().map(String::as_str);
        let message = formatted.or_else(|| panic.downcast_ref::<&str>().copied());
        let parts: Vec<_> = message.map(shortened).into_iter().chain(NOTES.take()).collect();
        locked(&LINES).push(format!("{name}: {}", parts.join(" | ")));
        resume_unwind(panic)
    })
}

pub(super) fn print() {
    for line in locked(&LINES).iter() {
        println!("FAILED {line}");
    }
}
