//! Tests the proxies of services, between a scripted client and server on loopback.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::timeout;

use super::service::ServiceLink;
use super::{ClientAction, ClientRules, ErrorCode, ProxyRule, Side, http};
use crate::auxiliary::definition::Protocol;
use crate::nodes::node::NodeName;

const PUT: &str = "PUT /a HTTP/1.1\r\nHost: s\r\nContent-Length: 1\r\n\r\nx";
const GET: &str = "GET /a HTTP/1.1\r\nHost: s\r\n\r\n";
const TIMEOUT: Duration = Duration::from_secs(30);

/// A connection through a proxy, to a server that responds with 200 to everything that it reads.
struct Setup {
    rules: Arc<ClientRules>,
    client: TcpStream,
    received: UnboundedReceiver<String>,
}

async fn listen() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}

async fn read(stream: &mut TcpStream) -> String {
    let mut buffer = [0; 1024];
    let length = timeout(TIMEOUT, stream.read(&mut buffer)).await.unwrap().unwrap_or(0);
    String::from_utf8_lossy(&buffer[..length]).into_owned()
}

impl Setup {
    async fn new(protocol: Protocol, action: ClientAction, side: Side, message: &str) -> Self {
        let (broker, service) = (NodeName::new(1), NodeName::service("s").unwrap());
        let ends = if side == Side::Requests { [broker, service] } else { [service, broker] };
        let ends = ends.map(|node| [node].into());
        let rules = Arc::new(ClientRules::default());
        rules.insert(1, ProxyRule::between_nodes(action, side, message.parse().unwrap(), ends));

        let ((listener, address), (sender, received)) = (listen().await, unbounded_channel());
        let server = TcpStream::connect(address).await.unwrap();
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            loop {
                let request = read(&mut stream).await;
                if request.is_empty() || sender.send(request).is_err() {
                    break;
                }
                let _ = stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n").await;
            }
        });

        let (listener, address) = listen().await;
        let client = TcpStream::connect(address).await.unwrap();
        let (accepted, _) = listener.accept().await.unwrap();
        let link = ServiceLink { rules: Arc::clone(&rules), broker, service };
        tokio::spawn(async move {
            match protocol {
                Protocol::Tcp => link.run(accepted, server).await,
                Protocol::Http => http::run(link, accepted, server, || async { None }).await,
            }
        });
        Self { rules, client, received }
    }

    /// Returns the response, or nothing if the connection is closed instead.
    async fn exchange(&mut self, request: &str) -> String {
        self.client.write_all(request.as_bytes()).await.unwrap();
        read(&mut self.client).await
    }

    async fn next_received(&mut self) -> Option<String> {
        timeout(TIMEOUT, self.received.recv()).await.unwrap()
    }
}

#[tokio::test]
async fn rejected_method_never_reaches_the_service_but_others_do() {
    let reject = ClientAction::Reject(ErrorCode::SERVICE_UNAVAILABLE);
    let mut setup = Setup::new(Protocol::Http, reject, Side::Requests, "PUT").await;
    assert!(setup.exchange(PUT).await.starts_with("HTTP/1.1 503"));
    assert!(setup.exchange(GET).await.starts_with("HTTP/1.1 200"));
    assert_eq!(setup.next_received().await.as_deref(), Some(GET));
    assert_eq!(setup.rules.counters(1).stopped, 1);
}

#[tokio::test]
async fn request_is_applied_only_if_its_response_is_what_gets_dropped() {
    for protocol in [Protocol::Tcp, Protocol::Http] {
        for side in [Side::Requests, Side::Answers] {
            let mut setup = Setup::new(protocol, ClientAction::Drop, side, "any").await;
            assert_eq!(setup.exchange(PUT).await, "");
            assert_eq!(setup.next_received().await.is_some(), side == Side::Answers);
        }
    }
}

#[tokio::test]
async fn detached_request_arrives_after_its_release() {
    for protocol in [Protocol::Tcp, Protocol::Http] {
        let mut setup = Setup::new(protocol, ClientAction::Detach, Side::Requests, "any").await;
        assert_eq!(setup.exchange(PUT).await, "");
        assert!(setup.received.try_recv().is_err());
        setup.rules.deactivate(1);
        assert!(setup.next_received().await.unwrap().starts_with("PUT /a"));
    }
}

#[tokio::test]
async fn request_that_a_half_close_follows_gets_its_response() {
    let mut setup = Setup::new(Protocol::Http, ClientAction::Drop, Side::Requests, "PUT").await;
    setup.client.write_all(GET.as_bytes()).await.unwrap();
    setup.client.shutdown().await.unwrap();
    assert!(read(&mut setup.client).await.starts_with("HTTP/1.1 200"));
}

#[tokio::test]
async fn other_protocols_are_recognized_by_their_first_bytes() {
    for (start, expected) in
        [("PRI * HTTP/2.0", Some("HTTP/2")), ("\x16\x03\x01", Some("TLS")), (PUT, None)]
    {
        let (listener, address) = listen().await;
        let mut client = TcpStream::connect(address).await.unwrap();
        client.write_all(start.as_bytes()).await.unwrap();
        assert_eq!(http::other_protocol(&listener.accept().await.unwrap().0).await, expected);
    }
}
