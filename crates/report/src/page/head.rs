//! What the pages without scripts have in common.

use maud::{Markup, PreEscaped, html};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::plain_text::sanitized;

const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'";
/// All characters but the separator and those that RFC 3986 leaves unreserved.
const ESCAPED: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'/').remove(b'.').remove(b'-').remove(b'_').remove(b'~');

/// Renders the contents of `head` for a page that may load nothing and run nothing.
pub fn head(title: &str, styles: &[&'static str]) -> Markup {
    html! {
        meta charset="utf-8";
        meta name="viewport" content="width=device-width, initial-scale=1";
        meta http-equiv="Content-Security-Policy" content=(POLICY);
        title { (title) }
        style { @for style in styles { (PreEscaped(style)) } }
    }
}

/// Replaces the characters of a page that a terminal would interpret or that reorder text. Escaping
/// markup leaves those alone, and only users' text can contain them.
pub fn inert(page: &str) -> String {
    page.split('\n').map(sanitized).collect::<Vec<_>>().join("\n")
}

/// Percent-encodes each segment of `path`.
pub fn url_path(path: &str) -> String {
    utf8_percent_encode(path, ESCAPED).to_string()
}

#[cfg(test)]
mod tests {
    #[test]
    fn path_keeps_only_its_separators_and_unreserved_characters() {
        assert_eq!(
            super::url_path("a b/c\\#?%:\u{e9}/x-1_~.html"),
            "a%20b/c%5C%23%3F%25%3A%C3%A9/x-1_~.html"
        );
    }

    #[test]
    fn inert_page_keeps_only_its_line_breaks() {
        assert_eq!(super::inert("a\u{202e}\n\u{1b}b"), "a\u{fffd}\n\u{fffd}b");
    }
}
