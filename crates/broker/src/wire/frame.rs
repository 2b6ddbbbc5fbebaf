//! Length-prefixed frames.

use std::io;

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::messages::ResponseHeader;
use kafka_protocol::protocol::{Encodable, HeaderVersion};
use thiserror::Error;
use tokio::io::{AsyncRead, AsyncReadExt};

/// Maximum allocation ahead of the bytes received.
const STEP: usize = 1024 * 1024;

/// A failure to read a frame.
#[derive(Debug, Error)]
pub enum FrameError {
    /// The declared length exceeds the limit.
    #[error("frame size {length} exceeds the limit of {most} bytes")]
    TooLong { length: u32, most: u32 },
    /// The connection ended inside a frame, or broke.
    #[error("connection failed: {0}")]
    Broken(#[from] io::Error),
}

/// Reads the next frame's length. Returns `None` at end of stream.
pub(crate) async fn read_length<R: AsyncRead + Unpin>(
    read: &mut R,
    most: u32,
) -> Result<Option<u32>, FrameError> {
    let mut bytes = [0; 4];
    let first = read.read(&mut bytes).await?;
    if first == 0 {
        return Ok(None);
    }
    read.read_exact(&mut bytes[first..]).await?;
    let length = u32::from_be_bytes(bytes);
    if length > most {
        return Err(FrameError::TooLong { length, most });
    }
    Ok(Some(length))
}

/// Reads a frame's body, allocating as bytes arrive.
pub(crate) async fn read_body<R: AsyncRead + Unpin>(
    read: &mut R,
    length: u32,
) -> Result<Bytes, FrameError> {
    let mut body = BytesMut::new();
    while body.len() < length as usize {
        read_more(read, &mut body, length).await?;
    }
    Ok(body.freeze())
}

/// Appends at least one byte to an incomplete `body` of `length` bytes.
pub(crate) async fn read_more<R: AsyncRead + Unpin>(
    read: &mut R,
    body: &mut BytesMut,
    length: u32,
) -> Result<(), FrameError> {
    let most = (length as usize - body.len()).min(STEP);
    body.reserve(most);
    match read.take(most as u64).read_buf(body).await? {
        0 => Err(io::Error::from(io::ErrorKind::UnexpectedEof).into()),
        _ => Ok(()),
    }
}

/// Reads the next frame. Returns `None` at end of stream.
pub async fn read_frame<R: AsyncRead + Unpin>(
    read: &mut R,
    most: u32,
) -> Result<Option<Bytes>, FrameError> {
    match read_length(read, most).await? {
        Some(length) => read_body(read, length).await.map(Some),
        None => Ok(None),
    }
}

/// Encodes a response frame. Fails if `version` cannot represent the response.
pub(crate) fn encode_response<T: Encodable + HeaderVersion>(
    version: i16,
    correlation_id: i32,
    response: &T,
) -> anyhow::Result<Bytes> {
    let header = ResponseHeader::default().with_correlation_id(correlation_id);
    let header_version = T::header_version(version);
    let length = header.compute_size(header_version)? + response.compute_size(version)?;
    let mut frame = BytesMut::with_capacity(length + 4);
    frame.put_u32(u32::try_from(length)?);
    header.encode(&mut frame, header_version)?;
    response.encode(&mut frame, version)?;
    Ok(frame.freeze())
}

/// Frames an encoded response body. Fails if it exceeds the maximum frame length.
pub(crate) fn wrap_response(
    header_version: i16,
    correlation_id: i32,
    body: &[u8],
) -> anyhow::Result<Bytes> {
    let header = ResponseHeader::default().with_correlation_id(correlation_id);
    let length = header.compute_size(header_version)? + body.len();
    let mut frame = BytesMut::with_capacity(length + 4);
    frame.put_u32(u32::try_from(length)?);
    header.encode(&mut frame, header_version)?;
    frame.put_slice(body);
    Ok(frame.freeze())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn valid_frames_are_read_and_invalid_ones_fail() {
        let mut bytes: &[u8] = &[0, 0, 0, 2, 7, 8, 0, 0, 0, 0];
        assert_eq!(read_frame(&mut bytes, 10).await.unwrap().unwrap(), &[7, 8][..]);
        assert_eq!(read_frame(&mut bytes, 10).await.unwrap().unwrap(), &[][..]);
        assert!(read_frame(&mut bytes, 10).await.unwrap().is_none());
        let mut long: &[u8] = &[0x80, 0, 0, 0];
        assert!(matches!(read_frame(&mut long, 10).await, Err(FrameError::TooLong { .. })));
        let mut cut: &[u8] = &[0, 0, 0, 9, 1];
        assert!(matches!(read_frame(&mut cut, 10).await, Err(FrameError::Broken(_))));
    }

    /// TCP does not preserve write boundaries.
    #[test]
    fn length_prefix_can_span_two_reads() {
        use futures_util::FutureExt as _;

        let mut pieces = [0, 0].as_slice().chain([0, 5].as_slice());
        assert_eq!(read_length(&mut pieces, 10).now_or_never().unwrap().unwrap(), Some(5));
    }
}
