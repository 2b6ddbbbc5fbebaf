//! The syntax of `.properties` files, as Java's `Properties.load` reads them.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::Chars;

/// Windows-1252 characters for bytes 0x80 to 0x9F, which are control characters in ISO-8859-1.
const WINDOWS_1252: [char; 32] = [
    '€', '\u{81}', '‚', 'ƒ', '„', '…', '†', '‡', 'ˆ', '‰', 'Š', '‹', 'Œ', '\u{8d}', 'Ž', '\u{8f}',
    '\u{90}', '‘', '’', '“', '”', '•', '–', '—', '˜', '™', 'š', '›', 'œ', '\u{9d}', 'ž', 'Ÿ',
];

/// Parses a properties file. The last value of a duplicate key wins. A byte order mark selects
/// UTF-8 or UTF-16; without one, each byte is one character, as in Java.
///
/// # Errors
///
/// Fails on an invalid encoding, or on an invalid escape, whose line number is reported.
pub fn parse(file: &[u8]) -> Result<BTreeMap<String, String>, String> {
    let entries =
        entries(&decode(file)?).map_err(|(line, reason)| format!("line {line}: {reason}"))?;
    Ok(entries.into_iter().map(|entry| (entry.name, entry.value)).collect())
}

/// One property of a file.
pub struct Entry {
    /// The line on which it starts, counting from 1.
    pub line: usize,
    pub name: String,
    pub value: String,
}

/// Returns all properties of `text` in order.
///
/// # Errors
///
/// Returns the line of an invalid escape, and a description that quotes it.
pub fn entries(text: &str) -> Result<Vec<Entry>, (usize, String)> {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let mut entries = Vec::new();
    let mut lines = text.split('\n').enumerate();
    while let Some((index, line)) = lines.next() {
        let line = line.trim_start_matches(is_space);
        if line.is_empty() || line.starts_with(['#', '!']) {
            continue;
        }
        let (mut whole, mut last) = (line.to_owned(), line);
        while is_continued(last) {
            whole.pop();
            let Some((_, next)) = lines.next() else { break };
            last = next.trim_start_matches(is_space);
            whole.push_str(last);
        }
        let (name, value) = setting(&whole).map_err(|reason| (index + 1, reason))?;
        entries.push(Entry { line: index + 1, name, value });
    }
    Ok(entries)
}

fn decode(file: &[u8]) -> Result<String, String> {
    let utf_16 = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let (pairs, rest) = bytes.as_chunks::<2>();
        let text: Result<String, _> = char::decode_utf16(pairs.iter().copied().map(unit)).collect();
        text.ok().filter(|_| rest.is_empty()).ok_or_else(|| "invalid UTF-16".to_owned())
    };
    match file {
        [0xef, 0xbb, 0xbf, rest @ ..] => {
            String::from_utf8(rest.to_vec()).map_err(|error| format!("invalid UTF-8: {error}"))
        }
        [0xff, 0xfe, rest @ ..] => utf_16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf_16(rest, u16::from_be_bytes),
        _ => Ok(file
            .iter()
            .map(|byte| match byte {
                0x80..0xa0 => WINDOWS_1252[usize::from(byte - 0x80)],
                _ => char::from(*byte),
            })
            .collect()),
    }
}

fn is_space(character: char) -> bool {
    matches!(character, ' ' | '\t' | '\x0c')
}

/// Returns true if `line` ends with an unescaped backslash.
fn is_continued(line: &str) -> bool {
    (line.len() - line.trim_end_matches('\\').len()) % 2 == 1
}

/// Splits a line into key and value. The separator is whitespace with at most one `=` or `:`.
fn setting(line: &str) -> Result<(String, String), String> {
    let mut rest = line.chars().peekable();
    let name = unescape(&mut rest, |next| is_space(next) || matches!(next, '=' | ':'))?;
    while rest.next_if(|next| is_space(*next)).is_some() {}
    if rest.next_if(|next| matches!(next, '=' | ':')).is_some() {
        while rest.next_if(|next| is_space(*next)).is_some() {}
    }
    Ok((name, unescape(&mut rest, |_| false)?))
}

/// Consumes and unescapes text up to the first unescaped character that matches `end`.
fn unescape(text: &mut Peekable<Chars>, end: impl Fn(char) -> bool) -> Result<String, String> {
    // An escape is one UTF-16 unit, so a character may take two.
    let mut units = Vec::new();
    while let Some(next) = text.next_if(|next| !end(*next)) {
        let character = match next {
            '\\' => match text.next() {
                Some('t') => '\t',
                Some('n') => '\n',
                Some('r') => '\r',
                Some('f') => '\x0c',
                Some('u') => {
                    let digits: String = text.take(4).collect();
                    let unit = Some(&digits)
                        .filter(|digits| digits.len() == 4)
                        .and_then(|digits| u16::from_str_radix(digits, 16).ok())
                        .ok_or_else(|| {
                            format!("invalid Unicode escape \\u{digits}: expected four hex digits")
                        })?;
                    units.push(unit);
                    continue;
                }
                Some(other) => other,
                None => break,
            },
            other => other,
        };
        units.extend_from_slice(character.encode_utf16(&mut [0; 2]));
    }
    Ok(String::from_utf16_lossy(&units))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(file: impl AsRef<[u8]>) -> Vec<(String, String)> {
        parse(file.as_ref()).unwrap().into_iter().collect()
    }

    fn pair(name: &str, value: &str) -> Vec<(String, String)> {
        vec![(name.to_owned(), value.to_owned())]
    }

    #[test]
    fn separators_and_whitespace_follow_java() {
        for line in ["a=b", "a:b", "a b", "  a = b", "a\t:\tb", "a=b\r\n", "\r\ra=b", "a=x\na=b"] {
            assert_eq!(parsed(line), pair("a", "b"), "{line:?}");
        }
        assert_eq!(parsed("a"), pair("a", ""));
        assert_eq!(parsed("a==b"), pair("a", "=b"));
        assert_eq!(parsed("a=b c "), pair("a", "b c "));
        assert_eq!(parsed("\n \n# a=b\n  ! c=d\\\n"), []);
    }

    #[test]
    fn a_backslash_continues_lines_and_escapes() {
        assert_eq!(parsed("a=b,\\\n   c"), pair("a", "b,c"));
        assert_eq!(parsed("a=b\\\n#c"), pair("a", "b#c"));
        assert_eq!(parsed("a=b\\"), pair("a", "b"));
        assert_eq!(parsed("a=b\\\\\n"), pair("a", "b\\"));
        assert_eq!(parsed(r"a\=\:\ b=c\td\u00e9\z"), pair("a=: b", "c\tdéz"));
        assert_eq!(
            parse(b"a=b\nc=\\u12"),
            Err("line 2: invalid Unicode escape \\u12: expected four hex digits".to_owned())
        );
    }

    #[test]
    fn byte_order_mark_selects_encoding() {
        assert_eq!(parsed("\u{feff}a=é"), pair("a", "é"));
        assert_eq!(parsed(b"a=\xe9\x80"), pair("a", "é€"));
        let utf_16: Vec<u16> = "\u{feff}a=é€".encode_utf16().collect();
        let little: Vec<u8> = utf_16.iter().flat_map(|unit| unit.to_le_bytes()).collect();
        let big: Vec<u8> = utf_16.iter().flat_map(|unit| unit.to_be_bytes()).collect();
        assert_eq!(parsed(&little), pair("a", "é€"));
        assert_eq!(parsed(&big), pair("a", "é€"));
        assert!(parse(&little[..5]).is_err());
    }
}
