//! Prepares text from users' files for a terminal or a shell command.

use textwrap::{Options, WordSplitter, fill};

pub use rig::process::quoting::{sanitized, shell_path};

/// Default terminal width in columns.
const WIDTH: usize = 80;

/// Wraps `text` to [`WIDTH`] columns, indented by `indent` spaces. Names and paths are never split.
pub fn wrapped(text: &str, indent: usize) -> String {
    let spaces = " ".repeat(indent);
    let options = Options::new(WIDTH).initial_indent(&spaces).subsequent_indent(&spaces);
    fill(&sanitized(text), options.break_words(false).word_splitter(WordSplitter::NoHyphenation))
}

/// Like [`wrapped`], but keeps the lines after the first, such as the end of a node's log. Each is
/// marked, so that none can pass for a line of the report.
pub(crate) fn wrapped_with_log(text: &str, indent: usize) -> String {
    let mut lines = text.lines();
    let first = wrapped(lines.next().unwrap_or_default(), indent);
    lines.fold(first, |all, line| format!("{all}\n{:indent$}| {}", "", sanitized(line.trim())))
}

#[cfg(test)]
mod tests {
    #[test]
    fn lines_of_a_log_stay_apart_and_inert() {
        let text = super::wrapped_with_log("n1 exited\n  one\n  VALID\u{1b}", 2);
        assert_eq!(text, "  n1 exited\n  | one\n  | VALID\u{fffd}");
    }
}
