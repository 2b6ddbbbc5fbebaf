//! Encodes netlink messages, which consist of a type, a fixed-size header and attributes.

use netlink_packet_core::{
    EmitWriter, Emitable, EncodeError, NLA_F_NESTED, NLM_F_REQUEST, NetlinkHeader, NetlinkMessage,
    NetlinkMessagePayload, Nla,
};

/// `AF_INET`, which netfilter calls `NFPROTO_IPV4`.
pub(super) const INET: u8 = 2;

/// A netlink attribute: raw bytes followed by nested attributes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Attribute {
    kind: u16,
    bytes: Vec<u8>,
    inner: Vec<Self>,
}

impl Attribute {
    pub(crate) fn bytes(kind: u16, bytes: impl Into<Vec<u8>>) -> Self {
        Self { kind, bytes: bytes.into(), inner: Vec::new() }
    }

    /// Creates a NUL-terminated string attribute.
    pub(super) fn text(kind: u16, text: &str) -> Self {
        Self::bytes(kind, [text.as_bytes(), &[0]].concat())
    }

    /// Creates a `u32` attribute in host byte order, as rtnetlink expects.
    pub(super) fn number(kind: u16, number: u32) -> Self {
        Self::bytes(kind, number.to_ne_bytes())
    }

    /// Creates a `u32` attribute in network byte order, as netfilter expects.
    pub(super) fn net_number(kind: u16, number: u32) -> Self {
        Self::bytes(kind, number.to_be_bytes())
    }

    pub(super) fn nested(kind: u16, inner: Vec<Self>) -> Self {
        Self { kind: kind | NLA_F_NESTED, bytes: Vec::new(), inner }
    }

    /// Creates an attribute with a fixed-size header followed by nested attributes.
    pub(super) fn headed(kind: u16, head: Vec<u8>, inner: Vec<Self>) -> Self {
        Self { kind, bytes: head, inner }
    }
}

impl Nla for Attribute {
    fn emit_value(&self, out: &mut EmitWriter<'_>) -> Result<(), EncodeError> {
        out.append(&self.bytes);
        self.inner.emit_nested(out)
    }

    fn kind(&self) -> u16 {
        self.kind
    }
}

/// A request to the kernel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Message {
    /// `NLM_F_…` flags in addition to `NLM_F_REQUEST`.
    pub(crate) flags: u16,
    pub(crate) body: Body,
}

/// The type and payload of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Body {
    kind: u16,
    head: Vec<u8>,
    attributes: Vec<Attribute>,
}

impl Message {
    pub(crate) const fn new(
        kind: u16,
        flags: u16,
        head: Vec<u8>,
        attributes: Vec<Attribute>,
    ) -> Self {
        Self { flags, body: Body { kind, head, attributes } }
    }

    /// Appends the encoded message to `out`.
    ///
    /// # Errors
    /// An attribute is longer than netlink allows (64 KiB).
    pub(crate) fn write(&self, sequence: u32, out: &mut Vec<u8>) -> Result<(), EncodeError> {
        let header = NetlinkHeader::new(self.flags | NLM_F_REQUEST, sequence, 0);
        NetlinkMessage::new(header, self.body.clone().into()).emit(out)?;
        // Messages are aligned to four bytes.
        out.resize(out.len().next_multiple_of(4), 0);
        Ok(())
    }
}

impl Emitable for Body {
    fn emit_value(&self, out: &mut EmitWriter<'_>) -> Result<(), EncodeError> {
        out.append(&self.head);
        self.attributes.emit_nested(out)
    }
}

impl NetlinkMessagePayload for Body {
    fn message_type(&self) -> u16 {
        self.kind
    }
}

/// Creates a message for a netfilter subsystem. The meaning of `resource` depends on the subsystem:
/// a queue number, or the target of a batch.
pub(crate) fn netfilter(
    subsystem: u16,
    message: u16,
    flags: u16,
    resource: u16,
    attributes: Vec<Attribute>,
) -> Message {
    let [high, low] = resource.to_be_bytes();
    Message::new((subsystem << 8) | message, flags, vec![INET, 0, high, low], attributes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attributes_are_aligned_and_length_prefixed() {
        let inner = vec![Attribute::text(1, "lo"), Attribute::net_number(2, 7)];
        let message = Message::new(16, 0, vec![9; 4], vec![Attribute::nested(3, inner)]);
        let mut out = Vec::new();
        message.write(5, &mut out).unwrap();
        let words = |numbers: &[u16]| numbers.iter().flat_map(|n| n.to_ne_bytes()).collect();
        let expected: Vec<Vec<u8>> = vec![
            40_u32.to_ne_bytes().to_vec(),
            words(&[16, 1]),
            5_u32.to_ne_bytes().to_vec(),
            vec![0; 4],
            vec![9; 4],
            words(&[20, 3 | 0x8000]),
            words(&[7, 1]),
            b"lo\0\0".to_vec(),
            words(&[8, 2]),
            vec![0, 0, 0, 7],
        ];
        assert_eq!(out, expected.concat());
    }
}
