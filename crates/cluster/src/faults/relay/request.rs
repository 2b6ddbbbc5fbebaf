//! The parts of a request that the proxy needs to forward it.

use bytes::{Buf as _, Bytes};
use kafka_protocol::messages::{ApiKey, RequestHeader};
use kafka_protocol::protocol::Decodable as _;

/// A request that has not been decoded, so that any API and version can be forwarded.
#[derive(Clone, Debug)]
pub(super) struct RawRequest {
    pub(super) api: i16,
    pub(super) version: i16,
    pub(super) correlation_id: i32,
    pub(super) frame: Bytes,
}

impl RawRequest {
    pub(super) fn parse(frame: Bytes) -> anyhow::Result<Self> {
        let mut start = &frame[..];
        let (api, version) = (start.try_get_i16()?, start.try_get_i16()?);
        Ok(Self { api, version, correlation_id: start.try_get_i32()?, frame })
    }

    /// Returns the header and the body.
    pub(super) fn split(&self) -> anyhow::Result<(RequestHeader, Bytes)> {
        let header_version =
            ApiKey::try_from(self.api).map_or(1, |api| api.request_header_version(self.version));
        let mut body = self.frame.clone();
        Ok((RequestHeader::decode(&mut body, header_version)?, body))
    }

    /// Returns false for a Produce request with acks=0.
    pub(super) fn expects_response(&self) -> bool {
        self.api != ApiKey::Produce as i16 || self.acks() != Some(0)
    }

    /// Reads `acks`, which follows the nullable transactional ID in a Produce request.
    fn acks(&self) -> Option<i16> {
        let (_, body) = self.split().ok()?;
        let mut body = &body[..];
        let id_bytes = match self.version {
            ..3 => 0,
            3..9 => usize::try_from(body.try_get_i16().ok()?).unwrap_or(0),
            _ => compact_length(&mut body)?,
        };
        body.get(id_bytes..)?.try_get_i16().ok()
    }
}

/// Reads the length of a compact string or array, which is 0 for null.
fn compact_length(bytes: &mut &[u8]) -> Option<usize> {
    let last = bytes.iter().take(4).position(|byte| byte & 0x80 == 0)?;
    let digits = bytes.split_off(..=last)?.iter().rev();
    Some(digits.fold(0, |sum, byte| sum << 7 | usize::from(byte & 0x7f)).saturating_sub(1))
}
