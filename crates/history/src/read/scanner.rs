//! A scanner for the subset of JSON that the fast path accepts.

/// The unread part of a line. After a method returns `None`, the position is unspecified.
#[derive(Clone, Copy)]
pub(super) struct Scanner<'a> {
    pub(super) rest: &'a [u8],
}

#[allow(clippy::inline_always, reason = "keeps the position in registers")]
impl<'a> Scanner<'a> {
    /// Skips whitespace and returns the next byte without consuming it.
    #[inline(always)]
    pub(super) fn peek(&mut self) -> Option<u8> {
        while let [b' ' | b'\t' | b'\r', rest @ ..] = self.rest {
            self.rest = rest;
        }
        self.rest.first().copied()
    }

    /// Consumes the next non-whitespace byte.
    #[inline(always)]
    pub(super) fn next(&mut self) -> Option<u8> {
        let byte = self.peek()?;
        self.rest = &self.rest[1..];
        Some(byte)
    }

    #[inline(always)]
    pub(super) fn expect(&mut self, byte: u8) -> Option<()> {
        (self.skip(&[byte]) || self.next()? == byte).then_some(())
    }

    /// Consumes `text` if it follows immediately.
    #[inline(always)]
    pub(super) fn skip<const N: usize>(&mut self, text: &[u8; N]) -> bool {
        let Some((head, rest)) = self.rest.split_first_chunk::<N>() else { return false };
        if head == text {
            self.rest = rest;
        }
        head == text
    }

    /// Parses a string that has no escape sequences.
    #[inline(always)]
    pub(super) fn string(&mut self) -> Option<&'a [u8]> {
        self.expect(b'"')?;
        let end = self.rest.iter().position(|byte| matches!(byte, b'"' | b'\\' | 0..0x20))?;
        let (text, rest) = self.rest.split_at(end);
        self.rest = rest;
        self.skip(b"\"").then_some(text)
    }

    /// Parses an unsigned integer of at most 18 digits. The caller checks what follows it.
    #[inline(always)]
    pub(super) fn unsigned(&mut self) -> Option<u64> {
        let first = self.peek()?;
        let (mut number, mut digits) =
            self.rest.first_chunk().copied().map_or((0, 0), leading_digits);
        while let Some(byte @ b'0'..=b'9') = self.rest.get(digits) {
            number = number.wrapping_mul(10).wrapping_add(u64::from(byte - b'0'));
            digits += 1;
        }
        self.rest = &self.rest[digits..];
        ((1..=18).contains(&digits) && (first != b'0' || digits == 1)).then_some(number)
    }

    #[inline(always)]
    pub(super) fn integer(&mut self) -> Option<i64> {
        i64::try_from(self.unsigned()?).ok()
    }

    pub(super) fn null(&mut self) -> Option<()> {
        self.peek()?;
        self.skip(b"null").then_some(())
    }

    pub(super) fn boolean(&mut self) -> Option<bool> {
        self.peek()?;
        if self.skip(b"true") { Some(true) } else { self.skip(b"false").then_some(false) }
    }

    /// Parses an array, calling `item` for each element.
    #[inline(always)]
    pub(super) fn list(&mut self, mut item: impl FnMut(&mut Self) -> Option<()>) -> Option<()> {
        self.expect(b'[')?;
        if self.peek()? == b']' {
            return self.expect(b']');
        }
        loop {
            item(self)?;
            match self.next()? {
                b',' => {}
                b']' => return Some(()),
                _ => return None,
            }
        }
    }
}

/// Returns the value and count of the leading decimal digits, converting all bytes at once.
#[inline]
const fn leading_digits(bytes: [u8; 8]) -> (u64, usize) {
    const EACH_BYTE: u64 = u64::from_le_bytes([1; 8]);
    let word = u64::from_le_bytes(bytes) ^ (0x30 * EACH_BYTE);
    // Adding 0x76 sets the high bit of a byte above 9. A carry affects only later bytes.
    let non_digits = (word | word.wrapping_add(0x76 * EACH_BYTE)) & (0x80 * EACH_BYTE);
    let count = non_digits.trailing_zeros() / 8;
    let Some(word) = word.checked_shl(64 - 8 * count) else { return (0, 0) };
    // Combine adjacent digits into numbers of two, four and eight digits.
    let word = (word.wrapping_mul((10 << 8) + 1) >> 8) & 0x00ff_00ff_00ff_00ff;
    let word = (word.wrapping_mul((100 << 16) + 1) >> 16) & 0x0000_ffff_0000_ffff;
    (word.wrapping_mul((10_000 << 32) + 1) >> 32, count as usize)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_of_any_length_ends_at_any_non_digit() {
        for digits in ["9999999999999999999", "1023456789012345678"] {
            for text in (0..=19).map(|length| &digits[..length]) {
                let expected = text.parse().ok().filter(|_| text.len() <= 18);
                for end in (b'!'..=u8::MAX).filter(|byte| !byte.is_ascii_digit()) {
                    let line = [text.as_bytes(), &[end], b"12345678"].concat();
                    let mut scanner = Scanner { rest: &line };
                    assert_eq!((scanner.unsigned(), scanner.rest.len()), (expected, 9));
                }
            }
        }
        assert_eq!(Scanner { rest: b"01,      " }.unsigned(), None);
    }
}
