//! Shortens text for messages and histories.

/// Returns the first `max_chars` characters of `text`, or `None` if it has no more than that.
pub fn head_if_longer(text: &str, max_chars: usize) -> Option<&str> {
    text.char_indices().nth(max_chars).map(|(end, _)| &text[..end])
}

/// Shortens `text` and replaces control characters, which a terminal would interpret.
pub(crate) fn printable_head(text: &str, max_chars: usize) -> String {
    let head = head_if_longer(text, max_chars);
    encoding::legible(head.unwrap_or(text)).replace(char::is_control, "\u{fffd}")
        + head.map_or("", |_| "…")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_text_with_more_characters_than_the_limit_is_cut() {
        assert_eq!(head_if_longer("äöü", 3), None);
        assert_eq!(head_if_longer("äöü", 2), Some("äö"));
        assert_eq!(printable_head("ä\nü", 3), "ä\u{fffd}ü");
        assert_eq!(printable_head("ä\nü", 2), "ä\u{fffd}…");
    }
}
