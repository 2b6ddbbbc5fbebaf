//! Length-prefixed frames.

use std::io;

use bytes::Bytes;
use thiserror::Error;
use tokio::io::{AsyncBufRead, AsyncBufReadExt as _, AsyncReadExt as _};

/// A length prefix above the reader's limit, which usually starts the message of another protocol.
#[derive(Debug, Error)]
#[error("frame of {length} bytes exceeds the limit of {max_bytes}")]
struct Oversized {
    length: u32,
    max_bytes: u32,
}

/// Returns the length prefix for which [`read`] has failed, if it was too large.
pub(crate) fn oversized_length(error: &io::Error) -> Option<u32> {
    error.get_ref()?.downcast_ref::<Oversized>().map(|it| it.length)
}

/// Reads a frame's payload, or returns `None` if the peer closed the connection between frames.
/// The reader is buffered so that a small frame takes one system call.
pub async fn read(
    reader: &mut (dyn AsyncBufRead + Send + Unpin),
    max_bytes: u32,
) -> io::Result<Option<Bytes>> {
    if reader.fill_buf().await?.is_empty() {
        return Ok(None);
    }
    let length = reader.read_u32().await?;
    if length > max_bytes {
        return Err(io::Error::other(Oversized { length, max_bytes }));
    }
    // Zeroing the buffer first would take a large part of the time to read a Fetch response.
    let (mut payload, mut rest) = (Vec::with_capacity(length as usize), reader.take(length.into()));
    while rest.limit() > 0 {
        if rest.read_buf(&mut payload).await? == 0 {
            return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "early eof"));
        }
    }
    Ok(Some(payload.into()))
}

/// Prefixes `payload` with its length, so that the frame can be sent in one write.
pub fn encode(payload: &[u8]) -> io::Result<Vec<u8>> {
    let length = u32::try_from(payload.len()).map_err(io::Error::other)?;
    Ok([&length.to_be_bytes(), payload].concat())
}
