//! Variable-length integers: seven bits per byte, least significant first, with the high bit set on
//! all but the last byte.
//!
//! Lengths and tags are unsigned and have 32 bits. The fields of a record are signed and have up to
//! 64 bits; they use zigzag encoding, which maps 0, -1, 1, -2 to 0, 1, 2, 3. Like Kafka, decoding
//! accepts encodings that are longer than necessary.

use bytes::{Buf, BufMut};

/// Decodes from the bytes that `next` returns. Returns `None` if the integer does not end within
/// the bytes that `bits` need. The caller must check the range of the result.
#[inline]
pub(crate) fn decode<E>(
    bits: u32,
    mut next: impl FnMut() -> Result<u8, E>,
) -> Result<Option<u64>, E> {
    let mut value = 0;
    for shift in (0..bits).step_by(7) {
        let byte = next()?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(Some(value));
        }
    }
    Ok(None)
}

/// Reverses the zigzag encoding.
pub(crate) const fn to_signed(zigzag: u64) -> i64 {
    (zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed()
}

/// Reads a length or tag. Returns `None` if it is truncated or too long.
pub(crate) fn get(bytes: &mut impl Buf) -> Option<u64> {
    decode(u32::BITS, || bytes.try_get_u8()).ok()?
}

/// Reads a field of a record. Returns `None` if it is truncated or too long.
#[inline]
pub(crate) fn get_signed(bytes: &mut &[u8]) -> Option<i64> {
    decode(u64::BITS, || bytes.split_off_first().copied().ok_or(())).ok()?.map(to_signed)
}

/// Writes a length or tag.
pub(crate) fn put(out: &mut impl BufMut, value: usize) {
    encode(out, value as u64);
}

/// Writes a field of a record.
pub(crate) fn put_signed(out: &mut impl BufMut, value: i64) {
    encode(out, ((value << 1) ^ (value >> 63)).cast_unsigned());
}

fn encode(out: &mut impl BufMut, mut value: u64) {
    while value >= 0x80 {
        out.put_u8(value.to_le_bytes()[0] | 0x80);
        value >>= 7;
    }
    out.put_u8(value.to_le_bytes()[0]);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signed_values_use_kafkas_encoding() {
        let min = [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01];
        for (value, bytes) in
            [(0, &[0][..]), (-1, &[1]), (63, &[0x7e]), (64, &[0x80, 1]), (i64::MIN, &min)]
        {
            let mut out = Vec::new();
            put_signed(&mut out, value);
            assert_eq!(out, bytes);
            assert_eq!(get_signed(&mut &out[..]), Some(value));
        }
    }

    #[test]
    fn truncated_and_overlong_integers_are_rejected() {
        let padded = |length: usize| [vec![0x80; length - 1], vec![0]].concat();
        assert_eq!([5, 6].map(|length| get(&mut &padded(length)[..])), [Some(0), None]);
        assert_eq!([10, 11].map(|length| get_signed(&mut &padded(length)[..])), [Some(0), None]);
        assert_eq!((get(&mut &[0x80][..]), get_signed(&mut &[0x80][..])), (None, None));
    }
}
