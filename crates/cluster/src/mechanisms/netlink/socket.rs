//! Sends requests over a netlink socket.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

use netlink_packet_core::NetlinkBuffer;
use nix::sys::socket::{
    AddressFamily, MsgFlags, NetlinkAddr, SockFlag, SockProtocol, SockType, bind, recv, send,
    setsockopt, socket, sockopt,
};

use super::message::Message;

const NLMSG_ERROR: u16 = 2;
/// Receive buffer size, enough for all responses to one batch.
const RESPONSE_BYTES: usize = 64 * 1024;
/// Send buffer size, enough for the rules of hundreds of blocked links.
const REQUEST_BYTES: usize = 4 * 1024 * 1024;

/// Sends `messages` in one datagram from this thread's network namespace. The last request must set
/// `NLM_F_ACK`.
///
/// The kernel processes requests synchronously, so all responses are available when `send` returns.
///
/// # Errors
/// Returns the first error that the kernel reports.
pub(super) fn execute(protocol: SockProtocol, messages: &[Message]) -> io::Result<()> {
    execute_and_keep(protocol, messages).map(drop)
}

/// Like [`execute`], and returns the socket.
pub(super) fn execute_and_keep(
    protocol: SockProtocol,
    messages: &[Message],
) -> io::Result<OwnedFd> {
    let socket = socket(AddressFamily::Netlink, SockType::Raw, SockFlag::SOCK_CLOEXEC, protocol)?;
    bind(socket.as_raw_fd(), &NetlinkAddr::new(0, 0))?;
    // Try to exceed the kernel's send buffer limit, which requires root on the host. Otherwise
    // accept the limit, which is too small only for large clusters.
    setsockopt(&socket, sockopt::SndBufForce, &REQUEST_BYTES)
        .or_else(|_| setsockopt(&socket, sockopt::SndBuf, &REQUEST_BYTES))?;
    let mut request = Vec::new();
    for (sequence, message) in (1..).zip(messages) {
        message.write(sequence, &mut request).map_err(io::Error::other)?;
    }
    send(socket.as_raw_fd(), &request, MsgFlags::empty())?;
    read_responses(&socket).map(|()| socket)
}

fn read_responses(socket: &OwnedFd) -> io::Result<()> {
    let mut buffer = vec![0; RESPONSE_BYTES];
    let mut acknowledged = false;
    loop {
        let length = match recv(socket.as_raw_fd(), &mut buffer, MsgFlags::MSG_DONTWAIT) {
            Ok(length) => length,
            Err(nix::Error::EAGAIN) if acknowledged => return Ok(()),
            Err(nix::Error::EAGAIN) => {
                return Err(io::Error::other("no netlink response from the kernel"));
            }
            Err(nix::Error::EINTR) => continue,
            Err(error) => return Err(error.into()),
        };
        for code in codes(buffer.get(..length).unwrap_or_default()) {
            acknowledged = true;
            if code != 0 {
                return Err(io::Error::from_raw_os_error(-code));
            }
        }
    }
}

/// Returns the result code of each response: 0 or a negative errno.
pub(crate) fn codes(mut responses: &[u8]) -> Vec<i32> {
    let mut codes = Vec::new();
    while let Ok(response) = NetlinkBuffer::new(responses) {
        if response.message_type() == NLMSG_ERROR {
            codes.extend(response.payload().first_chunk().copied().map(i32::from_ne_bytes));
        }
        let next = usize::try_from(response.length()).unwrap_or(usize::MAX).next_multiple_of(4);
        responses = responses.get(next..).unwrap_or_default();
    }
    codes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mechanisms::netlink::message::Attribute;

    #[test]
    fn result_codes_are_parsed_from_complete_responses() {
        let response = |code: i32| {
            let header = [[20_u32.to_ne_bytes(), [2, 0, 0, 0]].concat(), vec![0; 8]].concat();
            [header, code.to_ne_bytes().to_vec()].concat()
        };
        assert_eq!(codes(&[response(0), response(-1)].concat()), [0, -1]);
        assert!(codes(&response(-1)[..18]).is_empty(), "a truncated response is ignored");
    }

    #[test]
    fn rejected_request_returns_errno() {
        // RTM_DELLINK for a nonexistent link. It also fails without privileges.
        let gone = Message::new(17, 4, vec![0; 16], vec![Attribute::text(3, "none")]);
        let error = execute(SockProtocol::NetlinkRoute, &[gone]).unwrap_err();
        let codes = [nix::Error::ENODEV, nix::Error::EPERM].map(|code| Some(code as i32));
        assert!(codes.contains(&error.raw_os_error()), "{error}");
    }
}
