//! Makes text from users' files safe for a terminal or a shell command.

use std::path::Path;

/// Replaces control characters, which a terminal would interpret, including those that reorder text.
pub fn sanitized(text: &str) -> String {
    let reorders = |c| matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let text = encoding::legible(text);
    text.replace(['\n', '\t'], " ").replace(|c: char| c.is_control() || reorders(c), "\u{fffd}")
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sanitized_text_cannot_reorder_its_line() {
        assert_eq!(sanitized("a\u{202e}b\u{2066}\u{5d0}"), "a\u{fffd}b\u{fffd}\u{5d0}");
    }
}
