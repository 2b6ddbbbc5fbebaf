//! The syntax of `.properties` files, as Java's `Properties.load` reads them.
//!
//! The `java-properties` crate is no substitute. It drops a last line that ends with a backslash, and
//! rejects the escapes of a surrogate pair.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::Chars;

/// Parses a properties file. The last value of a duplicate key wins. A byte order mark selects
/// UTF-8 or UTF-16; without one, each byte is one character, as in Java.
///
/// # Errors
///
/// Fails on an invalid encoding, or on an invalid escape, whose line number is reported.
pub fn parse(file: &[u8]) -> Result<BTreeMap<String, String>, String> {
    let text = encoding::decode_windows_1252(file)
        .ok_or("the file is not in the encoding that its byte order mark states")?;
    let entries = entries(&text).map_err(|(line, reason)| format!("line {line}: {reason}"))?;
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
        // A continued line may start like a comment, in which `decode_config` allows any bytes.
        if encoding::has_escapes(&whole) {
            return Err((index + 1, "the property is not UTF-8 text".to_owned()));
        }
        entries.push(Entry { line: index + 1, name, value });
    }
    Ok(entries)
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
