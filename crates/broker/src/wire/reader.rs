//! Zero-copy reader for integers and lengths in untrusted input.

use super::varint;

/// Kafka's maximum string length in bytes, for both compact and plain strings.
const MAX_STRING_BYTES: usize = 32_767;

/// The reason a frame is malformed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FieldError {
    /// The frame ends before the value does.
    #[error("needs {needs} bytes, {left} are left")]
    Cut {
        /// Size of the value in bytes.
        needs: usize,
        /// Bytes remaining in the frame.
        left: usize,
    },
    /// A negative length other than -1, which means null.
    #[error("has the negative length {0}")]
    Negative(i32),
    /// A null in a non-nullable field.
    #[error("is null but not nullable")]
    Null,
    /// A varint that is unterminated or exceeds 32 bits.
    #[error("has a varint beyond 32 bits")]
    Varint,
    /// A string longer than Kafka's limit.
    #[error("is a string of {0} bytes, the maximum is 32767")]
    LongString(usize),
    /// An array declares more elements than fit in the rest of the frame.
    #[error("claims {claimed} elements of at least {least_bytes} bytes, {left} bytes are left")]
    Elements {
        /// The declared element count.
        claimed: usize,
        /// Minimum encoded size of one element.
        least_bytes: usize,
        /// Bytes remaining in the frame.
        left: usize,
    },
    /// The request's total element count exceeds the limit.
    #[error("brings the request to {elements} elements, the maximum is {most}")]
    TooManyElements {
        /// Total number of elements counted so far.
        elements: usize,
        /// The limit.
        most: usize,
    },
    /// The decoded request would exceed the memory limit.
    #[error("brings the request to {decoded_bytes} bytes in memory, the maximum is {most}")]
    TooMuchMemory {
        /// Estimated memory needed to decode the request up to this field.
        decoded_bytes: usize,
        /// The limit for a frame of this length, in bytes.
        most: usize,
    },
    /// A tagged field whose actual size differs from its declared size.
    #[error("is a tagged field that declares {said} bytes but has {takes}")]
    TagLength {
        /// The declared size in bytes.
        said: usize,
        /// The actual size in bytes.
        takes: usize,
    },
    /// A known tag that is not valid in this version.
    #[error("is a tagged field that this version does not support")]
    TagOfOtherVersion,
    /// An invalid presence marker before a nullable struct.
    #[error("has the presence marker {0}, expected 1 or -1")]
    Mark(i8),
}

/// A cursor over a byte slice.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reader<'a> {
    bytes: &'a [u8],
    position: usize,
}

impl<'a> Reader<'a> {
    pub(super) const fn new(bytes: &'a [u8]) -> Self {
        Self { bytes, position: 0 }
    }

    pub(super) const fn position(&self) -> usize {
        self.position
    }

    pub(super) const fn left(&self) -> usize {
        self.bytes.len().saturating_sub(self.position)
    }

    /// Consumes and returns the next `needs` bytes.
    pub(super) fn take(&mut self, needs: usize) -> Result<&'a [u8], FieldError> {
        let rest = self.bytes.get(self.position..).unwrap_or_default();
        let taken = rest.get(..needs).ok_or(FieldError::Cut { needs, left: rest.len() })?;
        self.position += needs;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], FieldError> {
        let left = self.left();
        let taken = self.take(N)?;
        taken.try_into().map_err(|_| FieldError::Cut { needs: N, left })
    }

    pub(super) fn int8(&mut self) -> Result<i8, FieldError> {
        Ok(i8::from_be_bytes(self.array()?))
    }

    pub(super) fn int16(&mut self) -> Result<i16, FieldError> {
        Ok(i16::from_be_bytes(self.array()?))
    }

    pub(super) fn int32(&mut self) -> Result<i32, FieldError> {
        Ok(i32::from_be_bytes(self.array()?))
    }

    /// Reads an unsigned varint of one to five bytes. Accepts non-minimal encodings, as Kafka and
    /// the protocol library do. Rejects values over 32 bits, which both of them truncate.
    pub(super) fn varint(&mut self) -> Result<u32, FieldError> {
        let value = varint::decode(u32::BITS, || self.array().map(|[byte]| byte))?;
        value.and_then(|value| value.try_into().ok()).ok_or(FieldError::Varint)
    }

    /// Reads a compact length, encoded as length + 1, with 0 for null.
    fn compact_length(&mut self) -> Result<Option<usize>, FieldError> {
        Ok(self.varint()?.checked_sub(1).map(widen))
    }

    /// Reads the length of a byte field or the element count of an array. Returns `None` for null.
    pub(super) fn length(&mut self, flexible: bool) -> Result<Option<usize>, FieldError> {
        if flexible {
            return self.compact_length();
        }
        match self.int32()? {
            -1 => Ok(None),
            length => usize::try_from(length).map(Some).map_err(|_| FieldError::Negative(length)),
        }
    }

    /// Reads a string's length in bytes. Returns `None` for null.
    pub(super) fn string_length(&mut self, flexible: bool) -> Result<Option<usize>, FieldError> {
        if flexible {
            let length = self.compact_length()?;
            return match length {
                Some(length) if length > MAX_STRING_BYTES => Err(FieldError::LongString(length)),
                length => Ok(length),
            };
        }
        match self.int16()? {
            -1 => Ok(None),
            length => {
                usize::try_from(length).map(Some).map_err(|_| FieldError::Negative(length.into()))
            }
        }
    }

    /// Reads a tagged field count or length.
    pub(super) fn count(&mut self) -> Result<usize, FieldError> {
        self.varint().map(widen)
    }
}

/// Converts to `usize`, saturating at a value that cannot fit in any frame.
fn widen(number: u32) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn varint(bytes: &[u8]) -> Result<u32, FieldError> {
        Reader::new(bytes).varint()
    }

    #[test]
    fn a_varint_takes_up_to_five_bytes_and_32_bits() {
        assert_eq!(varint(&[0x00]), Ok(0));
        assert_eq!(varint(&[0xac, 0x02]), Ok(300));
        assert_eq!(varint(&[0xff, 0xff, 0xff, 0xff, 0x0f]), Ok(u32::MAX));
        assert_eq!(varint(&[0xff, 0xff, 0xff, 0xff, 0x1f]), Err(FieldError::Varint));
        assert_eq!(varint(&[0x80, 0x80, 0x80, 0x80, 0x80, 0x00]), Err(FieldError::Varint));
    }

    #[test]
    fn non_minimal_varint_is_accepted_and_unterminated_one_is_rejected() {
        assert_eq!(varint(&[0x81, 0x80, 0x00]), Ok(1));
        assert_eq!(varint(&[0x81, 0x80]), Err(FieldError::Cut { needs: 1, left: 0 }));
    }

    #[test]
    fn length_minus_one_is_null_and_lower_is_rejected() {
        let length = |bytes: &[u8]| Reader::new(bytes).length(false);
        assert_eq!(length(&[0xff, 0xff, 0xff, 0xff]), Ok(None));
        assert_eq!(length(&[0xff, 0xff, 0xff, 0xfe]), Err(FieldError::Negative(-2)));
        assert_eq!(length(&[0x7f, 0xff, 0xff, 0xff]), Ok(Some(2_147_483_647)));
        assert_eq!(
            Reader::new(&[0x80, 0x00]).string_length(false),
            Err(FieldError::Negative(-32_768))
        );
    }

    #[test]
    fn compact_string_has_same_length_limit_as_plain_string() {
        let length = |bytes: &[u8]| Reader::new(bytes).string_length(true);
        assert_eq!(length(&[0x00]), Ok(None));
        assert_eq!(length(&[0x80, 0x80, 0x02]), Ok(Some(32_767)));
        assert_eq!(length(&[0x81, 0x80, 0x02]), Err(FieldError::LongString(32_768)));
    }
}
