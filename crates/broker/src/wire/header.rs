//! Parses request headers.
//!
//! Header version 1 has the API key, API version, correlation ID and client ID. Version 2 adds
//! tagged fields (KIP-482). The API key and version determine the header version. The client ID is
//! never a compact string. Version 0, which has no client ID, was used only by `ControlledShutdown`
//! and was removed with it in Kafka 4.0.

use bytes::{Buf, Bytes};
use kafka_protocol::messages::ApiKey;
use kafka_protocol::protocol::StrBytes;

use super::reader::{FieldError, Reader};

/// A request's header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    /// A known API, though not necessarily one that the broker serves.
    pub api_key: ApiKey,
    /// Not validated until the body is read.
    pub api_version: i16,
    pub correlation_id: i32,
    /// Invalid UTF-8 is replaced with U+FFFD, as in Kafka.
    pub client_id: Option<StrBytes>,
}

/// A failure to parse a header. The connection must be closed, since the position of the next field
/// is unknown.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HeaderError {
    /// The frame is too short to hold the API key and version.
    #[error("a request of {length} bytes is too short for a header")]
    Short {
        /// The frame's length, in bytes.
        length: usize,
    },
    /// The API key is unknown. The correlation ID is still at its fixed position.
    #[error("unknown API key {api_key} (v{api_version})")]
    UnknownApi {
        api_key: i16,
        /// The version asked for.
        api_version: i16,
        /// The correlation id, if the frame is long enough.
        correlation_id: Option<i32>,
    },
    /// A field after the API key and version is malformed.
    #[error("{api_key:?} v{api_version}: the header's {field} at byte {position} {what}")]
    Malformed {
        api_key: ApiKey,
        /// The version asked for.
        api_version: i16,
        /// The correlation id, if it could be read.
        correlation_id: Option<i32>,
        /// Name of the malformed field.
        field: &'static str,
        /// Byte position in the frame.
        position: usize,
        what: FieldError,
    },
}

impl HeaderError {
    /// Returns the request's correlation ID, if it could be read.
    #[cfg(test)]
    pub(crate) const fn correlation_id(&self) -> Option<i32> {
        match self {
            Self::Short { .. } => None,
            Self::UnknownApi { correlation_id, .. } | Self::Malformed { correlation_id, .. } => {
                *correlation_id
            }
        }
    }
}

/// Parses the header and advances `frame` to the body. Leaves `frame` unchanged on error.
pub(crate) fn read_header(frame: &mut Bytes) -> Result<Header, HeaderError> {
    let mut reader = Reader::new(frame);
    let short = |_| HeaderError::Short { length: frame.len() };
    let key = reader.int16().map_err(short)?;
    let api_version = reader.int16().map_err(short)?;
    let correlation = reader.int32();
    let Ok(api_key) = ApiKey::try_from(key) else {
        let correlation_id = correlation.ok();
        return Err(HeaderError::UnknownApi { api_key: key, api_version, correlation_id });
    };
    let malformed = |field, position, what| {
        let correlation_id = correlation.ok();
        HeaderError::Malformed { api_key, api_version, correlation_id, field, position, what }
    };
    let correlation_id = correlation.map_err(|what| malformed("correlation id", 4, what))?;
    let position = reader.position();
    let client_id =
        client_id(&mut reader).map_err(|what| malformed("client id", position, what))?;
    let client_id = client_id.map(|range| text(&frame.slice(range)));
    if api_key.request_header_version(api_version) >= 2 {
        let position = reader.position();
        skip_tags(&mut reader).map_err(|what| malformed("tagged fields", position, what))?;
    }
    let used = reader.position();
    frame.advance(used);
    Ok(Header { api_key, api_version, correlation_id, client_id })
}

/// Returns the byte range of the client ID.
fn client_id(reader: &mut Reader<'_>) -> Result<Option<std::ops::Range<usize>>, FieldError> {
    let Some(length) = reader.string_length(false)? else { return Ok(None) };
    let start = reader.position();
    reader.take(length)?;
    Ok(Some(start..reader.position()))
}

/// Skips the header's tagged fields, since none is defined yet. Each consumes at least two bytes,
/// so an inflated count fails at the end of the frame.
fn skip_tags(reader: &mut Reader<'_>) -> Result<(), FieldError> {
    for _ in 0..reader.count()? {
        let _tag = reader.varint()?;
        let length = reader.count()?;
        reader.take(length)?;
    }
    Ok(())
}

/// Copies the client ID, so that holding it does not keep the whole frame in memory.
fn text(bytes: &[u8]) -> StrBytes {
    StrBytes::from_string(String::from_utf8_lossy(bytes).into_owned())
}

#[cfg(test)]
mod tests {
    use bytes::{BufMut, BytesMut};
    use kafka_protocol::messages::RequestHeader;
    use kafka_protocol::protocol::Encodable;
    use proptest::prelude::*;

    use super::*;

    fn frame(key: ApiKey, version: i16, client_id: Option<&str>, tags: &[i32]) -> Bytes {
        let mut header = RequestHeader::default()
            .with_request_api_key(key as i16)
            .with_request_api_version(version)
            .with_correlation_id(77)
            .with_client_id(client_id.map(|id| StrBytes::from_string(id.to_owned())));
        for tag in tags {
            header = header.with_unknown_tagged_field(*tag, Bytes::from_static(b"tag"));
        }
        let mut frame = BytesMut::new();
        header.encode(&mut frame, key.request_header_version(version)).unwrap();
        frame.put_slice(b"body");
        frame.freeze()
    }

    #[test]
    fn the_header_version_follows_from_the_api_and_its_version() {
        for (key, version, tags) in [
            (ApiKey::Produce, 8, &[][..]),
            (ApiKey::Produce, 9, &[0, 7][..]),
            (ApiKey::ApiVersions, 2, &[][..]),
            (ApiKey::ApiVersions, 3, &[3][..]),
            (ApiKey::SaslHandshake, 1, &[][..]),
            (ApiKey::OffsetDelete, 0, &[][..]),
            (ApiKey::DescribeCluster, 0, &[1][..]),
        ] {
            for client_id in [None, Some(""), Some("rdkafka")] {
                let mut bytes = frame(key, version, client_id, tags);
                let header = read_header(&mut bytes).unwrap();
                assert_eq!((header.api_key, header.api_version), (key, version));
                assert_eq!(header.correlation_id, 77);
                assert_eq!(header.client_id.as_deref(), client_id);
                assert_eq!(bytes, "body");
            }
        }
    }

    #[test]
    fn header_of_future_api_version_is_parsed() {
        let mut bytes = frame(ApiKey::ApiVersions, 99, Some("new"), &[]);
        let header = read_header(&mut bytes).unwrap();
        assert_eq!((header.api_version, header.correlation_id), (99, 77));
        assert_eq!(bytes, "body");
        let mut below = frame(ApiKey::ApiVersions, -1, Some("odd"), &[]);
        assert_eq!(read_header(&mut below).unwrap().api_version, -1);
    }

    #[test]
    fn unknown_api_key_error_includes_correlation_id() {
        let mut bytes = Bytes::from_static(&[0x03, 0xe7, 0, 1, 0, 0, 0, 9, 0xff, 0xff]);
        let before = bytes.clone();
        let error = read_header(&mut bytes).unwrap_err();
        assert_eq!(
            error,
            HeaderError::UnknownApi { api_key: 999, api_version: 1, correlation_id: Some(9) }
        );
        assert_eq!(bytes, before);
        let mut cut = Bytes::from_static(&[0x03, 0xe7, 0, 1, 0, 0]);
        assert_eq!(read_header(&mut cut).unwrap_err().correlation_id(), None);
    }

    #[test]
    fn truncated_header_fails_and_leaves_frame_unchanged() {
        let whole = frame(ApiKey::Fetch, 12, Some("follower"), &[4]);
        let header_bytes = whole.len() - "body".len();
        for length in 0..header_bytes {
            let mut cut = whole.slice(..length);
            let error = read_header(&mut cut).unwrap_err();
            assert_eq!(error.correlation_id(), (length >= 8).then_some(77), "{length}: {error}");
            assert_eq!(cut.len(), length);
        }
    }

    #[test]
    fn invalid_length_error_reports_position() {
        let mut negative = Bytes::from_static(&[0, 0, 0, 8, 0, 0, 0, 1, 0xff, 0xfe]);
        assert_eq!(
            read_header(&mut negative).unwrap_err().to_string(),
            "Produce v8: the header's client id at byte 8 has the negative length -2"
        );
        let mut tags =
            Bytes::from_static(&[0, 0, 0, 9, 0, 0, 0, 1, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x0f]);
        assert_eq!(
            read_header(&mut tags).unwrap_err().to_string(),
            "Produce v9: the header's tagged fields at byte 10 needs 1 bytes, 0 are left"
        );
    }

    #[test]
    fn invalid_utf8_in_client_id_is_replaced() {
        let mut bytes = Bytes::from_static(&[0, 0, 0, 8, 0, 0, 0, 1, 0, 2, b'a', 0xff]);
        let header = read_header(&mut bytes).unwrap();
        assert_eq!(header.client_id.as_deref(), Some("a\u{fffd}"));
    }

    proptest! {
        #[test]
        fn parsing_arbitrary_bytes_as_header_does_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..64)) {
            let mut frame = Bytes::from(bytes);
            let before = frame.clone();
            if read_header(&mut frame).is_ok() {
                prop_assert!(before.ends_with(&frame));
            } else {
                prop_assert_eq!(frame, before);
            }
        }
    }
}
