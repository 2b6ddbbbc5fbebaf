//! The size of the records that a benchmark writes.

use std::fmt;

use byte_unit::Byte;
use serde::{Serialize, Serializer};

/// Maximum payload size. Leaves space for framing within the broker and client batch size limits.
const MAX_RECORD_BYTES: u32 = 900_000;

/// A record payload size in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RecordSize(u32);

impl RecordSize {
    pub(crate) const fn bytes(self) -> u32 {
        self.0
    }

    /// Parses `100B`, `1KiB` or a plain number of bytes.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let size =
            Byte::parse_str(text, true).map_err(|_| "expected a size such as 100B or 10KiB")?;
        match u32::try_from(size.as_u64()).ok() {
            Some(bytes) if (1..=MAX_RECORD_BYTES).contains(&bytes) => Ok(Self(bytes)),
            _ => Err(format!("must be from 1B to {MAX_RECORD_BYTES}B")),
        }
    }
}

impl fmt::Display for RecordSize {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_multiple_of(1 << 10) {
            write!(f, "{}KiB", self.0 >> 10)
        } else {
            write!(f, "{}B", self.0)
        }
    }
}

impl Serialize for RecordSize {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_sizes_parse_and_format() {
        for (text, bytes, expected) in [
            ("100B", 100, "100B"),
            ("1KiB", 1024, "1KiB"),
            ("2048", 2048, "2KiB"),
            ("1kb", 1000, "1000B"),
        ] {
            let size = RecordSize::parse(text).unwrap();
            assert_eq!((size.bytes(), size.to_string().as_str()), (bytes, expected));
        }
        for text in ["", "B", "0B", "1kx", "1MiB", "-1B", "901000B", "99999999KiB"] {
            assert!(RecordSize::parse(text).is_err(), "{text}");
        }
    }
}
