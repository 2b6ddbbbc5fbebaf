//! The parts of a client's request that the proxy needs to forward it.

use bytes::{Buf as _, Bytes};
use kafka_protocol::messages::{ApiKey, RequestHeader};
use kafka_protocol::protocol::Decodable as _;

/// A request whose body has not been decoded, so that any API version can be forwarded.
#[derive(Clone, Debug)]
pub(super) struct ClientRequest {
    pub(super) header: RequestHeader,
    pub(super) body: Bytes,
}

impl ClientRequest {
    pub(super) fn parse(frame: &Bytes) -> anyhow::Result<Self> {
        let mut start = &frame[..];
        let (key, version) = (start.try_get_i16()?, start.try_get_i16()?);
        let header_version =
            ApiKey::try_from(key).map_or(1, |api| api.request_header_version(version));
        let mut body = frame.clone();
        Ok(Self { header: RequestHeader::decode(&mut body, header_version)?, body })
    }

    /// Returns false for a Produce request with acks=0.
    pub(super) fn expects_response(&self) -> bool {
        self.header.request_api_key != ApiKey::Produce as i16 || self.acks() != Some(0)
    }

    /// Reads `acks`, which follows the nullable transactional ID in a Produce request.
    fn acks(&self) -> Option<i16> {
        let mut body = &self.body[..];
        let id_bytes = match self.header.request_api_version {
            ..3 => 0,
            3..9 => usize::try_from(body.try_get_i16().ok()?).unwrap_or(0),
            _ => compact_length(&mut body)?,
        };
        body.get(id_bytes..)?.try_get_i16().ok()
    }
}

/// Reads the length of a compact string or array, which is 0 for null.
pub(super) fn compact_length(bytes: &mut &[u8]) -> Option<usize> {
    let last = bytes.iter().take(4).position(|byte| byte & 0x80 == 0)?;
    let digits = bytes.split_off(..=last)?.iter().rev();
    Some(digits.fold(0, |sum, byte| sum << 7 | usize::from(byte & 0x7f)).saturating_sub(1))
}
