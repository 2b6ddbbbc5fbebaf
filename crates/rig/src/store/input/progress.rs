//! The progress bar of an import.

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

/// Less input is read before a bar would be noticed.
const MIN_BYTES: u64 = 32 << 20;
const TEMPLATE: &str = "reading {wide_bar} {bytes} of {total_bytes}, {eta} left";

/// A bar on standard error, if that is a terminal. It disappears when dropped.
pub(super) struct Bar(ProgressBar);

impl Bar {
    pub(super) fn new() -> Self {
        let bar = ProgressBar::no_length().with_finish(ProgressFinish::AndClear);
        if let Ok(style) = ProgressStyle::with_template(TEMPLATE) {
            bar.set_style(style);
        }
        Self(bar)
    }

    pub(super) fn update(&self, read: u64, total: u64) {
        if total >= MIN_BYTES {
            if self.0.length() != Some(total) {
                self.0.set_length(total);
            }
            self.0.set_position(read);
        }
    }
}
