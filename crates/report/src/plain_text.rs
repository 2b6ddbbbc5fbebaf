//! Prepares text from users' files for a terminal or a shell command.

use textwrap::{Options, WordSplitter, fill};

pub use rig::internal::process::quoting::{sanitized, shell_path};

/// Default terminal width in columns.
const WIDTH: usize = 80;

/// Wraps `text` to [`WIDTH`] columns, indented by `indent` spaces. Names and paths are never split.
pub fn wrapped(text: &str, indent: usize) -> String {
    let spaces = " ".repeat(indent);
    let options = Options::new(WIDTH).initial_indent(&spaces).subsequent_indent(&spaces);
    fill(&sanitized(text), options.break_words(false).word_splitter(WordSplitter::NoHyphenation))
}
