//! Opens the byte stream to a broker. All connections start here.

use std::io;
use std::os::fd::AsRawFd as _;

use nix::errno::Errno;
use nix::sys::socket::{MsgFlags, recv};
use tokio::io::BufReader;
use tokio::net::{TcpSocket, TcpStream, lookup_host};

pub(crate) type Stream = BufReader<TcpStream>;

/// Connects to the first reachable address of `host:port`. `receive_buffer` sets `SO_RCVBUF`.
pub(crate) async fn connect(address: &str, receive_buffer: Option<u32>) -> io::Result<Stream> {
    let mut last_error = io::Error::other("the host name has no addresses");
    for address in lookup_host(address).await? {
        let attempt = async {
            let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
            socket.set_nodelay(true)?;
            if let Some(bytes) = receive_buffer {
                socket.set_recv_buffer_size(bytes)?;
            }
            socket.connect(address).await
        };
        match attempt.await {
            Ok(stream) => return Ok(BufReader::new(stream)),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}

/// Returns true if the stream is open and has no unread data. Queries the kernel, because tokio's
/// cached readiness may not include a recent close.
pub(crate) fn is_quiet(stream: &Stream) -> bool {
    let flags = MsgFlags::MSG_PEEK | MsgFlags::MSG_DONTWAIT;
    stream.buffer().is_empty()
        && recv(stream.get_ref().as_raw_fd(), &mut [0], flags) == Err(Errno::EAGAIN)
}
