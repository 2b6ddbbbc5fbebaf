//! Opens the byte stream to a broker. All connections start here.

use std::fmt::Debug;
use std::io;
use std::os::fd::AsRawFd as _;

use nix::errno::Errno;
use nix::sys::socket::{MsgFlags, recv};
use tokio::io::{AsyncRead, AsyncWrite, BufReader};
use tokio::net::{TcpSocket, TcpStream, lookup_host};
use tokio_openssl::SslStream;

use crate::security::tls::Tls;

pub(crate) type Stream = BufReader<Box<dyn Socket>>;

/// A TCP connection with or without TLS.
pub(crate) trait Socket: AsyncRead + AsyncWrite + Debug + Send + Sync + Unpin {
    fn tcp(&self) -> &TcpStream;
}

impl Socket for TcpStream {
    fn tcp(&self) -> &TcpStream {
        self
    }
}

impl Socket for SslStream<TcpStream> {
    fn tcp(&self) -> &TcpStream {
        self.get_ref()
    }
}

/// Joins the host and port in a response. An IPv6 address gets brackets, which Kafka omits.
pub fn endpoint(host: &str, port: i32) -> String {
    if host.contains(':') && !host.starts_with('[') {
        format!("[{host}]:{port}")
    } else {
        format!("{host}:{port}")
    }
}

/// Connects to the first reachable address of `target`, as the server `address`. Both are `host:port`.
/// `receive_buffer` sets `SO_RCVBUF`.
pub(crate) async fn connect(
    address: &str,
    target: &str,
    receive_buffer: Option<u32>,
    tls: Option<&Tls>,
) -> io::Result<Stream> {
    let tcp = connect_tcp(target, receive_buffer).await?;
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
    Ok(BufReader::new(match tls {
        Some(tls) => Box::new(tls.connect(host, tcp).await?),
        None => Box::new(tcp),
    }))
}

async fn connect_tcp(address: &str, receive_buffer: Option<u32>) -> io::Result<TcpStream> {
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
            Ok(stream) => return Ok(stream),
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
        && recv(stream.get_ref().tcp().as_raw_fd(), &mut [0], flags) == Err(Errno::EAGAIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_bare_ipv6_address_gets_brackets() {
        let endpoints = ["::1", "[::1]", "10.0.0.1", "a"].map(|host| endpoint(host, 7));
        assert_eq!(endpoints, ["[::1]:7", "[::1]:7", "10.0.0.1:7", "a:7"]);
    }
}
