//! Length-prefixed frames.

use std::io;

use bytes::Bytes;
use tokio::io::{AsyncBufRead, AsyncBufReadExt as _, AsyncReadExt as _};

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
        let message = format!("frame of {length} bytes exceeds the limit of {max_bytes}");
        return Err(io::Error::other(message));
    }
    let mut payload = vec![0; length as usize];
    reader.read_exact(&mut payload).await?;
    Ok(Some(payload.into()))
}

/// Prefixes `payload` with its length, so that the frame can be sent in one write.
pub fn encode(payload: &[u8]) -> io::Result<Vec<u8>> {
    let length = u32::try_from(payload.len()).map_err(io::Error::other)?;
    Ok([&length.to_be_bytes(), payload].concat())
}
