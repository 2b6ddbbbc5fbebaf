//! The stamp: the text that identifies a record and determines all its other bytes.
//!
//! ```text
//! SEQUENCE RUN.TOPIC.PARTITION.INCARNATION.PRODUCER.TIME.BODY.KEY.HEADERS.CHECKSUM
//! ```
//!
//! `SEQUENCE` is the decimal value that the history shows. The other fields are hexadecimal.
//! `CHECKSUM` is the CRC-32C of the text before it, so a reader can trust an intact stamp without
//! any state per record, and can tell a misplaced record from an altered one.

use std::fmt::Write as _;

/// Upper bound for the length of a stamp: a sequence number of 20 characters, three fields of 16
/// digits, five of 8, one of 4, one of 2, and ten separators.
pub const MAX_STAMP_BYTES: u32 = 124;

/// The form of a record's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Body {
    Null,
    Empty,
    /// The stamp, padded to at least this many bytes.
    Padded(u32),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stamp {
    pub(crate) sequence: i64,
    pub(crate) run: u32,
    /// See [`topic_tag`].
    pub(crate) topic: u16,
    pub(crate) partition: u32,
    pub(crate) incarnation: u32,
    pub(crate) producer: u64,
    /// The timestamp relative to the start of the run. `None` if the client library chose it.
    pub(crate) elapsed_ms: Option<i64>,
    pub(crate) body: Body,
    /// See [`key_tag`].
    pub(crate) key: u32,
    /// The number of derived headers.
    pub(crate) headers: u8,
}

pub(crate) fn topic_tag(topic: &str) -> u16 {
    let [.., high, low] = crc32c::crc32c(topic.as_bytes()).to_be_bytes();
    u16::from_be_bytes([high, low])
}

/// Returns the checksum of a record key, which is 0 only for a null key.
pub(crate) fn key_tag(key: Option<&[u8]>) -> u32 {
    key.map_or(0, |key| crc32c::crc32c(key).max(1))
}

/// Returns the start of every stamp with this sequence number in one partition of a run.
pub(crate) fn prefix(sequence: i64, run: u32, topic: u16, partition: u32) -> String {
    format!("{sequence} {run:x}.{topic:x}.{partition:x}.")
}

/// Returns the integer before the first space of `text`.
pub(crate) fn leading_number(text: &[u8]) -> Option<i64> {
    let number = text.split(|byte| *byte == b' ').next()?;
    std::str::from_utf8(number).ok()?.parse().ok()
}

/// A stamp with its text.
pub(crate) struct Sealed<T> {
    pub(crate) stamp: Stamp,
    pub(crate) text: T,
    pub(crate) checksum: u32,
}

impl Stamp {
    pub(crate) fn seal(self) -> Sealed<String> {
        let Self { incarnation, producer, key, headers, .. } = self;
        // Zigzag encoding keeps backdated timestamps short.
        let time = self.elapsed_ms.map_or(0, |ms| ((ms << 1) ^ (ms >> 63)).cast_unsigned() + 1);
        let body = match self.body {
            Body::Null => 0,
            Body::Empty => 1,
            Body::Padded(bytes) => u64::from(bytes) + 2,
        };
        let mut text = prefix(self.sequence, self.run, self.topic, self.partition);
        // Writing to a `String` cannot fail.
        let _ = write!(text, "{incarnation:x}.{producer:x}.{time:x}.{body:x}.{key:x}.{headers:x}.");
        let checksum = crc32c::crc32c(text.as_bytes());
        let _ = write!(text, "{checksum:08x}");
        Sealed { stamp: self, text, checksum }
    }

    /// Parses the stamp at the start of `bytes`. Returns `None` unless it is intact.
    pub(crate) fn parse(bytes: &[u8]) -> Option<Sealed<&str>> {
        let sequence = leading_number(bytes)?;
        let mut position = bytes.iter().position(|byte| *byte == b' ')? + 1;
        let mut fields = [0_u64; 9];
        for field in &mut fields {
            (*field, position) = hexadecimal(bytes, position, 16);
            if bytes.get(position) != Some(&b'.') {
                return None;
            }
            position += 1;
        }
        let checksum = crc32c::crc32c(&bytes[..position]);
        let end = position + 8;
        if hexadecimal(bytes, position, 8) != (checksum.into(), end) {
            return None;
        }
        let [run, topic, partition, incarnation, producer, time, body, key, headers] = fields;
        let unzigzag = |time: u64| (time >> 1).cast_signed() ^ -(time & 1).cast_signed();
        let stamp = Self {
            sequence,
            run: run.try_into().ok()?,
            topic: topic.try_into().ok()?,
            partition: partition.try_into().ok()?,
            incarnation: incarnation.try_into().ok()?,
            producer,
            elapsed_ms: time.checked_sub(1).map(unzigzag),
            body: match body {
                0 => Body::Null,
                1 => Body::Empty,
                _ => Body::Padded((body - 2).try_into().ok()?),
            },
            key: key.try_into().ok()?,
            headers: headers.try_into().ok()?,
        };
        Some(Sealed { stamp, text: std::str::from_utf8(&bytes[..end]).ok()?, checksum })
    }
}

/// Reads up to `max_digits` lowercase digits. Returns their value and the position after them.
fn hexadecimal(bytes: &[u8], start: usize, max_digits: usize) -> (u64, usize) {
    let (mut number, mut position) = (0, start);
    while position < bytes.len() && position - start < max_digits {
        let digit = match bytes[position] {
            byte @ b'0'..=b'9' => byte - b'0',
            byte @ b'a'..=b'f' => byte - b'a' + 10,
            _ => break,
        };
        number = number << 4 | u64::from(digit);
        position += 1;
    }
    (number, position)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn longest_stamp_round_trips_within_its_bound() {
        let stamp = Stamp {
            sequence: i64::MIN,
            run: u32::MAX,
            topic: u16::MAX,
            partition: u32::MAX,
            incarnation: u32::MAX,
            producer: u64::MAX,
            elapsed_ms: Some(-i64::MAX),
            body: Body::Padded(u32::MAX),
            key: u32::MAX,
            headers: u8::MAX,
        };
        let text = stamp.seal().text;
        assert!(text.len() <= MAX_STAMP_BYTES as usize, "{text}");
        assert_eq!(Stamp::parse(text.as_bytes()).unwrap().stamp, stamp);
    }
}
