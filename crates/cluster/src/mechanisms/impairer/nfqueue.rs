//! A minimal `NFQUEUE` client. Queued packets wait in the kernel until user space issues a verdict.
//! See `linux/netfilter/nfnetlink_queue.h` for the message format.

use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};

use nix::sys::socket::{
    AddressFamily, MsgFlags, NetlinkAddr, SockFlag, SockProtocol, SockType, bind, recv, send,
    setsockopt, socket, sockopt,
};

const SUBSYSTEM: u16 = 3;
const MSG_PACKET: u16 = 0;
const MSG_VERDICT: u16 = 1;
const MSG_CONFIG: u16 = 2;
const CONFIG_COMMAND: u16 = 1;
const CONFIG_PARAMETERS: u16 = 2;
const CONFIG_QUEUE_LENGTH: u16 = 3;
const COMMAND_BIND: u8 = 1;
const FAMILY_INET: u8 = 2;
const COPY_PACKET: u8 = 2;
const PACKET_HEADER: u16 = 1;
const VERDICT_HEADER: u16 = 2;
const PAYLOAD: u16 = 10;
const NLM_F_REQUEST: u16 = 1;
const NLM_F_ACK: u16 = 4;
const NLMSG_ERROR: u16 = 2;
/// Sizes of the netlink header and of the netfilter header that follows it.
const HEADER_BYTES: usize = 16;
const FAMILY_BYTES: usize = 4;
/// Read buffer size. Any message fits, because the kernel segments queued packets to the MTU.
const BUFFER_BYTES: usize = 128 * 1024;
/// Socket receive buffer size. Packets are dropped when it is full.
const SOCKET_BYTES: usize = 8 * 1024 * 1024;
/// Maximum length of the kernel queue, in packets.
const MAX_QUEUE_LENGTH: u32 = 65_536;

/// A packet that awaits a verdict.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Packet {
    pub(super) id: u32,
    /// The packet, starting at the IP header.
    pub(super) bytes: Vec<u8>,
}

/// A netfilter queue, bound to the namespace in which it was opened.
pub(super) struct Queue {
    socket: OwnedFd,
    number: u16,
    buffer: Vec<u8>,
}

impl Queue {
    /// Opens queue `number` in the network namespace of this thread.
    ///
    /// # Errors
    /// Fails if the kernel lacks `NFQUEUE` or the queue is already bound.
    pub(super) fn open(number: u16) -> io::Result<Self> {
        let socket = socket(
            AddressFamily::Netlink,
            SockType::Raw,
            SockFlag::SOCK_CLOEXEC,
            SockProtocol::NetlinkNetFilter,
        )?;
        bind(socket.as_raw_fd(), &NetlinkAddr::new(0, 0))?;
        setsockopt(&socket, sockopt::RcvBufForce, &SOCKET_BYTES)
            .or_else(|_| setsockopt(&socket, sockopt::RcvBuf, &SOCKET_BYTES))?;
        let mut queue = Self { socket, number, buffer: vec![0; BUFFER_BYTES] };
        queue.configure(CONFIG_COMMAND, &[COMMAND_BIND, 0, 0, FAMILY_INET])?;
        let [a, b, c, d] = u32::from(u16::MAX).to_be_bytes();
        queue.configure(CONFIG_PARAMETERS, &[a, b, c, d, COPY_PACKET])?;
        queue.configure(CONFIG_QUEUE_LENGTH, &MAX_QUEUE_LENGTH.to_be_bytes())?;
        Ok(queue)
    }

    /// Returns the descriptor to poll for packets.
    pub(super) fn fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }

    fn configure(&mut self, attribute: u16, value: &[u8]) -> io::Result<()> {
        let flags = NLM_F_REQUEST | NLM_F_ACK;
        let text = message(MSG_CONFIG, flags, self.number, &[(attribute, value)]);
        send(self.socket.as_raw_fd(), &text, MsgFlags::empty())?;
        let length = recv(self.socket.as_raw_fd(), &mut self.buffer, MsgFlags::empty())?;
        let response = self.buffer.get(..length).unwrap_or_default();
        let code = number_at(response, HEADER_BYTES).map_or(0, u32::cast_signed);
        match kind_of(response) {
            Some(NLMSG_ERROR) if code == 0 => Ok(()),
            Some(NLMSG_ERROR) => Err(io::Error::from_raw_os_error(-code)),
            _ => Err(io::Error::other("the kernel did not acknowledge the NFQUEUE configuration")),
        }
    }

    /// Returns the pending packets without blocking. A receive buffer overflow counts as packet
    /// loss, not as an error.
    pub(super) fn packets(&mut self) -> io::Result<Vec<Packet>> {
        let mut packets = Vec::new();
        loop {
            match recv(self.socket.as_raw_fd(), &mut self.buffer, MsgFlags::MSG_DONTWAIT) {
                Ok(length) => {
                    packets.extend(read(self.buffer.get(..length).unwrap_or_default()));
                }
                Err(nix::Error::EAGAIN) => return Ok(packets),
                Err(nix::Error::EINTR | nix::Error::ENOBUFS) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Accepts or drops a packet. `bytes` optionally replaces its contents.
    pub(super) fn decide(&self, id: u32, pass: bool, bytes: Option<&[u8]>) -> io::Result<()> {
        let header = [u32::from(pass).to_be_bytes(), id.to_be_bytes()].concat();
        let mut attributes = vec![(VERDICT_HEADER, &header[..])];
        attributes.extend(bytes.map(|bytes| (PAYLOAD, bytes)));
        let text = message(MSG_VERDICT, NLM_F_REQUEST, self.number, &attributes);
        send(self.socket.as_raw_fd(), &text, MsgFlags::empty())?;
        Ok(())
    }
}

fn message(kind: u16, flags: u16, queue: u16, attributes: &[(u16, &[u8])]) -> Vec<u8> {
    let mut text = vec![0; 4];
    text.extend(((SUBSYSTEM << 8) | kind).to_ne_bytes());
    text.extend(flags.to_ne_bytes());
    text.extend([0; 8]);
    text.extend([0, 0]);
    text.extend(queue.to_be_bytes());
    for (kind, value) in attributes {
        let length = u16::try_from(value.len() + 4).unwrap_or(u16::MAX);
        text.extend(length.to_ne_bytes());
        text.extend(kind.to_ne_bytes());
        text.extend(*value);
        text.resize(text.len().next_multiple_of(4), 0);
    }
    let length = u32::try_from(text.len()).unwrap_or(u32::MAX);
    text.splice(..4, length.to_ne_bytes());
    text
}

fn number_at(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_ne_bytes(*bytes.get(at..)?.first_chunk()?))
}

fn kind_of(bytes: &[u8]) -> Option<u16> {
    Some(u16::from_ne_bytes(*bytes.get(4..)?.first_chunk()?))
}

/// Parses the packets in a netlink datagram.
fn read(mut bytes: &[u8]) -> Vec<Packet> {
    let mut packets = Vec::new();
    while let Some(length) = number_at(bytes, 0).and_then(|length| usize::try_from(length).ok()) {
        if length < HEADER_BYTES {
            break;
        }
        if kind_of(bytes) == Some((SUBSYSTEM << 8) | MSG_PACKET) {
            let attributes = bytes.get(HEADER_BYTES + FAMILY_BYTES..length.min(bytes.len()));
            packets.extend(attributes.and_then(packet));
        }
        bytes = bytes.get(length.next_multiple_of(4)..).unwrap_or_default();
    }
    packets
}

fn packet(mut attributes: &[u8]) -> Option<Packet> {
    /// Mask that removes the flag bits from an attribute type.
    const KIND: u16 = 0x3fff;
    let (mut id, mut bytes) = (None, Vec::new());
    while let Some(head) = attributes.first_chunk::<4>() {
        let length = usize::from(u16::from_ne_bytes([head[0], head[1]]));
        let value = attributes.get(4..length)?;
        match u16::from_ne_bytes([head[2], head[3]]) & KIND {
            PACKET_HEADER => id = Some(u32::from_be_bytes(*value.first_chunk()?)),
            PAYLOAD => bytes = value.to_vec(),
            _ => {}
        }
        attributes = attributes.get(length.next_multiple_of(4)..).unwrap_or_default();
    }
    Some(Packet { id: id?, bytes })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packet_parsing_skips_unknown_attributes_and_truncated_messages() {
        let header = [7_u32.to_be_bytes(), [8, 0, 3, 0]].concat();
        let attributes =
            [(PACKET_HEADER, &header[..7]), (9, &b"other"[..]), (PAYLOAD, &b"packet"[..])];
        let mut text = message(MSG_PACKET, 0, 1, &attributes);
        assert_eq!(read(&text), [Packet { id: 7, bytes: b"packet".to_vec() }]);
        text.truncate(text.len() - 3);
        assert!(read(&text).is_empty(), "a truncated message is ignored");
    }
}
