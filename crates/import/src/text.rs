//! Compares the names and numbers in a file with those that a user or a program writes.

use std::borrow::Cow;

/// Returns a column's name, an event's name or a number as a Western spreadsheet shows it. Never use
/// it for an id, where a wrong reading would change the verdict instead of failing to match.
pub(crate) fn spelled(text: &str) -> Cow<'_, str> {
    let bytes = encoding::has_escapes(text).then(|| encoding::unescaped(text));
    bytes.and_then(|bytes| encoding::decode_windows_1252(&bytes)).map_or(text.into(), Cow::from)
}

/// Removes the no-break spaces that surround a cell in a single-byte encoding.
pub(crate) fn trim_padding(cell: &str) -> &str {
    cell.trim_matches(|letter: char| letter == encoding::escape(0xa0) || letter.is_whitespace())
}

/// Removes case and punctuation from a name.
pub(crate) fn normalize(name: &str) -> String {
    spelled(name).chars().filter(|c| c.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}
