//! Makes text from users' files safe for a terminal or a shell command.

use std::path::Path;

/// Replaces control characters, which a terminal would interpret.
pub fn sanitized(text: &str) -> String {
    text.replace(['\n', '\t'], " ").replace(char::is_control, "\u{fffd}")
}

/// Quotes `path` for a POSIX shell if necessary.
pub fn shell_path(path: &Path) -> String {
    let text = sanitized(&path.to_string_lossy());
    if text.chars().all(|c| c.is_alphanumeric() || "/._-+:=@,".contains(c)) {
        text
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}
