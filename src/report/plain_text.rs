//! Prepares text from users' files for a terminal or a shell command.

use std::path::Path;

use textwrap::{Options, WordSplitter, fill};

/// Default terminal width in columns.
const WIDTH: usize = 80;

/// Replaces control characters, which a terminal would interpret.
pub(crate) fn sanitized(text: &str) -> String {
    text.replace(['\n', '\t'], " ").replace(char::is_control, "\u{fffd}")
}

/// Wraps `text` to [`WIDTH`] columns, indented by `indent` spaces. Names and paths are never split.
pub(crate) fn wrapped(text: &str, indent: usize) -> String {
    let spaces = " ".repeat(indent);
    let options = Options::new(WIDTH).initial_indent(&spaces).subsequent_indent(&spaces);
    fill(&sanitized(text), options.break_words(false).word_splitter(WordSplitter::NoHyphenation))
}

/// Quotes `path` for a POSIX shell if necessary.
pub(crate) fn shell_path(path: &Path) -> String {
    let text = sanitized(&path.to_string_lossy());
    if text.chars().all(|c| c.is_alphanumeric() || "/._-+:=@,".contains(c)) {
        text
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}
