//! Applies rules to the HTTP/1.1 requests of a broker to a service.
//!
//! A request is read whole, so that it can be delivered after its sender has given up. A response is
//! offered to the rules when its head arrives, and its body is streamed.

use std::sync::Arc;

use anyhow::{Context as _, Result, bail};
use bytes::Bytes;
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::{Builder as Client, SendRequest};
use hyper::server::conn::http1::Builder as Server;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::sync::Mutex;

use super::api::{OTHER_KEY, method_key};
use super::rule::{ClientAction, ErrorCode, Side};
use super::service::ServiceLink;

type Body = BoxBody<Bytes, hyper::Error>;

/// One connection of a broker. `C` opens a new connection to the service.
struct Exchanges<C> {
    link: ServiceLink,
    sender: Mutex<SendRequest<Full<Bytes>>>,
    reconnect: C,
}

/// Proxies the connection. Any error, including a dropped message, closes it without a response.
pub(super) async fn run<C, F>(
    link: ServiceLink,
    client: TcpStream,
    server: TcpStream,
    reconnect: C,
) -> Result<()>
where
    C: Fn() -> F + Send + Sync + 'static,
    F: Future<Output = Option<TcpStream>> + Send + 'static,
{
    let exchanges =
        Arc::new(Exchanges { link, sender: Mutex::new(handshake(server).await?), reconnect });
    let service =
        service_fn(move |request: Request<Incoming>| Arc::clone(&exchanges).serve(request));
    let mut builder = Server::new();
    // A client may close its sending side and still expect the response (RFC 9112, section 9.6).
    builder.preserve_header_case(true).auto_date_header(false).half_close(true);
    Ok(builder.serve_connection(TokioIo::new(client), service).await?)
}

/// Waits for the first bytes of `client`, and names their protocol if that is TLS or HTTP/2.
pub(super) async fn other_protocol(client: &TcpStream) -> Option<&'static str> {
    let mut start = [0; 4];
    let length = client.peek(&mut start).await.ok()?;
    match &start[..length] {
        b"PRI " => Some("HTTP/2"),
        [0x16, 0x03, ..] => Some("TLS"),
        _ => None,
    }
}

async fn handshake(server: TcpStream) -> Result<SendRequest<Full<Bytes>>> {
    let mut builder = Client::new();
    builder.preserve_header_case(true);
    let (sender, connection) = builder.handshake(TokioIo::new(server)).await?;
    tokio::spawn(connection);
    Ok(sender)
}

fn rejection(error: ErrorCode) -> Result<Response<Body>> {
    let status = error.status().context("the error is no HTTP status")?;
    Ok(Response::builder().status(status).body(Body::default())?)
}

impl<C, F> Exchanges<C>
where
    C: Fn() -> F + Send + Sync + 'static,
    F: Future<Output = Option<TcpStream>> + Send + 'static,
{
    async fn serve(self: Arc<Self>, request: Request<Incoming>) -> Result<Response<Body>> {
        let key = method_key(request.method().as_str()).unwrap_or(OTHER_KEY);
        let (parts, body) = request.into_parts();
        let request = Request::from_parts(parts, Full::new(body.collect().await?.to_bytes()));
        let held = self.link.intercept(Side::Requests, key);
        let action = held.as_ref().map(|held| held.action);
        match action {
            Some(ClientAction::Reject(error)) => return rejection(error),
            Some(ClientAction::Drop) => bail!("request dropped"),
            _ => {}
        }
        // The task outlives this future, which is dropped if the broker closes the connection.
        let this = Arc::clone(&self);
        let delivery = tokio::spawn(async move {
            if let Some(mut held) = held {
                held.wait().await;
            }
            this.send(request).await
        });
        if action == Some(ClientAction::Detach) {
            bail!("request detached");
        }
        let response = delivery.await??;
        if let Some(mut held) = self.link.intercept(Side::Answers, key) {
            match held.action {
                ClientAction::Reject(error) => return rejection(error),
                ClientAction::Drop => bail!("response dropped"),
                _ => held.wait().await,
            }
        }
        Ok(response.map(BodyExt::boxed))
    }

    /// Sends a request once. The service may have closed the connection while that was held.
    async fn send(&self, request: Request<Full<Bytes>>) -> Result<Response<Incoming>> {
        let mut sender = self.sender.lock().await;
        if sender.ready().await.is_err() {
            *sender = handshake((self.reconnect)().await.context("the service is down")?).await?;
            sender.ready().await?;
        }
        Ok(sender.send_request(request).await?)
    }
}
