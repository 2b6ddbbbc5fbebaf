//! Turns the bytes of users' files into text. No encoding is guessed: a file is UTF-8, unless its
//! byte order mark says UTF-16.
//!
//! A byte that is not UTF-8 becomes an *escape*, a private-use character that stands for that byte.
//! Different bytes therefore give different text, and ids in Windows-1252 or any other encoding are
//! compared as bytes. With U+FFFD instead, `café` and `cafè` would be one id, and a lost write would
//! go unnoticed. An escape has no meaning in JSON, CSV or TOML, unlike a backslash.
#![forbid(unsafe_code)]

use std::borrow::Cow;
use std::fmt::Write as _;
use std::io::Read;

use encoding_rs::WINDOWS_1252;
use encoding_rs_io::DecodeReaderBytesBuilder;
use thiserror::Error;

/// The escape of byte `b` is the character `ESCAPES + b`.
const ESCAPES: u32 = 0x10_fe00;

/// Applies and removes the byte order mark of a stream. Bytes that are not UTF-8 pass unchanged, for
/// [`escaped`] or a strict parser.
pub fn reader(input: impl Read) -> impl Read {
    DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(input)
}

/// Returns the text of a whole file.
pub fn decode(file: &[u8]) -> String {
    let mut bytes = Vec::with_capacity(file.len());
    // Reading from a slice cannot fail.
    let _ = reader(file).read_to_end(&mut bytes);
    escaped(&bytes).into_owned()
}

/// A line whose characters are unknown. The message does not quote it, as it may hold a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error(
    "line {line} is not UTF-8 text; save the file as UTF-8, or as UTF-16 with a byte order mark"
)]
pub struct NotText {
    line: usize,
}

/// Returns the text of a file whose values are passed on, such as passwords, commands and configs.
///
/// # Errors
/// Fails on a zero byte, and on an escape outside a line that starts as a comment with `#` or `!`.
pub fn decode_config(file: &[u8]) -> Result<String, NotText> {
    let text = decode(file);
    let is_invalid = |line: &str| {
        line.contains('\0') || (has_escapes(line) && !line.trim_start().starts_with(['#', '!']))
    };
    let index = text.lines().position(|line| line.split('\r').any(is_invalid));
    index.map_or(Ok(text), |index| Err(NotText { line: index + 1 }))
}

/// Returns the text of bytes that are known to be Windows-1252, unless they start with a byte order
/// mark. Returns `None` if they contradict that mark.
pub fn decode_windows_1252(bytes: &[u8]) -> Option<String> {
    let (text, _, has_errors) = WINDOWS_1252.decode(bytes);
    (!has_errors).then(|| text.into_owned())
}

/// Returns the text of bytes that came from [`reader`].
pub fn escaped(bytes: &[u8]) -> Cow<'_, str> {
    if let Ok(text) = str::from_utf8(bytes)
        && !has_escapes(text)
    {
        return text.into();
    }
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for letter in chunk.valid().chars() {
            match byte_of(letter) {
                // A character of the escapes' range is escaped too, or it would equal that byte.
                Some(_) => text.extend(letter.encode_utf8(&mut [0; 4]).bytes().map(escape)),
                None => text.push(letter),
            }
        }
        text.extend(chunk.invalid().iter().copied().map(escape));
    }
    text.into()
}

/// Reverses [`escaped`].
pub fn unescaped(text: &str) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(text.len());
    for letter in text.chars() {
        match byte_of(letter) {
            Some(byte) => bytes.push(byte),
            None => bytes.extend(letter.encode_utf8(&mut [0; 4]).bytes()),
        }
    }
    bytes
}

/// Writes each escape as `\xE9`, for a person to read.
pub fn legible(text: &str) -> Cow<'_, str> {
    if !has_escapes(text) {
        return text.into();
    }
    let mut legible = String::with_capacity(text.len());
    for letter in text.chars() {
        let _ = match byte_of(letter) {
            Some(byte) => write!(legible, "\\x{byte:02X}"),
            None => legible.write_char(letter),
        };
    }
    legible.into()
}

/// Returns true if `text` came from bytes that are not all UTF-8.
pub fn has_escapes(text: &str) -> bool {
    !text.is_ascii() && text.chars().any(|letter| byte_of(letter).is_some())
}

/// Returns the character that stands for `byte`.
pub const fn escape(byte: u8) -> char {
    match char::from_u32(ESCAPES + byte as u32) {
        Some(escape) => escape,
        None => unreachable!(),
    }
}

fn byte_of(letter: char) -> Option<u8> {
    u8::try_from(u32::from(letter).checked_sub(ESCAPES)?).ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn byte_order_mark_selects_the_encoding_and_is_removed() {
        let text = "time;note\r\n1;für 🙂\r\n";
        let marked = format!("\u{feff}{text}");
        let wide = |unit: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(unit).collect();
        for bytes in [
            text.into(),
            marked.clone().into_bytes(),
            wide(u16::to_le_bytes),
            wide(u16::to_be_bytes),
        ] {
            assert_eq!(decode(&bytes), text);
        }
        for short in ["", "a", "ab", "\u{feff}"] {
            assert_eq!(decode(short.as_bytes()), short.trim_matches('\u{feff}'));
        }
    }

    #[test]
    fn stray_bytes_stay_distinct_also_after_a_mark() {
        for bytes in
            [&b"caf\xe9 caf\xe8 caf\xc3\xa9"[..], b"\xef\xbb\xbfcaf\xe9 caf\xe8 caf\xc3\xa9"]
        {
            assert_eq!(legible(&decode(bytes)), r"caf\xE9 caf\xE8 café");
        }
    }

    #[test]
    fn config_may_have_other_bytes_only_in_comment_lines() {
        let text = decode_config(b"# caf\xe9\r\n  ! \xe9\na=\xc3\xa9").unwrap();
        assert_eq!(text.lines().last(), Some("a=é"));
        for (file, line) in [
            (&b"# \xe9\npassword=\xe9"[..], 2),
            (b"password=a #\xe9", 1),
            (b"# a\rpassword=\xe9", 1),
            (b"#\0 \0a\0", 1),
        ] {
            assert_eq!(decode_config(file), Err(NotText { line }));
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..Default::default() })]

        #[test]
        fn escaping_loses_no_byte(parts in prop::collection::vec((any::<u8>(), 0..3), 0..12)) {
            let bytes = parts.into_iter().flat_map(|(byte, form)| match form {
                0 => vec![byte],
                1 => char::from(byte).to_string().into_bytes(),
                _ => escape(byte).to_string().into_bytes(),
            });
            let bytes: Vec<u8> = bytes.collect();
            prop_assert_eq!(unescaped(&escaped(&bytes)), bytes);
        }
    }
}
