//! Forwards the messages of one client connection, in order, and applies the rules to them.

use anyhow::{Context as _, Result, bail};
use bytes::Bytes;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, copy_bidirectional, join};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tracing::warn;
use wire::frame;

use super::error_response;
use super::request::ClientRequest;
use super::rule::{ClientAction, ErrorCode};
use super::rule_set::{ClientRules, Interception};
use crate::node::NodeName;
use crate::relay::listener::{MAX_FRAME_BYTES, write_frame};
use crate::relay::rule::Side;

/// The `client.id` of the rig's wire client. Its requests check a broker's exact responses, so an
/// injected error would be reported as the broker's.
const EXEMPT_CLIENT_ID: &str = "highwater-probe";

/// The next thing to send to the client. Kafka responds in request order, so an injected response
/// must wait for the broker's responses to earlier requests.
enum Reply {
    FromBroker { request: ClientRequest, held: Option<Interception> },
    Injected(Bytes),
    Disconnect,
}

pub(super) struct ClientConnection<'a> {
    pub(super) rules: &'a ClientRules,
    pub(super) broker: NodeName,
}

impl ClientConnection<'_> {
    /// Proxies the connection. Any error, including a dropped message, closes both sides.
    pub(super) async fn run(&self, client: TcpStream, mut server: TcpStream) -> Result<()> {
        let (from_client, to_client) = client.into_split();
        let mut from_client = BufReader::new(from_client);
        let Some(first) = frame::read(&mut from_client, MAX_FRAME_BYTES).await? else {
            return Ok(());
        };
        if ClientRequest::parse(&first)?.header.client_id.as_deref() == Some(EXEMPT_CLIENT_ID) {
            server.write_all(&frame::encode(&first)?).await?;
            copy_bidirectional(&mut join(from_client, to_client), &mut server).await?;
            return Ok(());
        }
        // `to_server` outlives the client, because a broker may discard the requests of a
        // connection that it finds closed.
        let (from_server, mut to_server) = server.into_split();
        let (replies, queued) = unbounded_channel();
        tokio::try_join!(
            self.forward_requests(first, from_client, &mut to_server, replies),
            self.forward_responses(BufReader::new(from_server), to_client, queued),
        )?;
        Ok(())
    }

    async fn forward_requests(
        &self,
        first: Bytes,
        mut from: BufReader<OwnedReadHalf>,
        to: &mut OwnedWriteHalf,
        replies: UnboundedSender<Reply>,
    ) -> Result<()> {
        let mut next = Some(first);
        while let Some(frame) = next {
            let request = ClientRequest::parse(&frame)?;
            let api = request.header.request_api_key;
            let mut held = self.rules.intercept(self.broker, Side::Requests, api);
            match held.as_ref().map(|held| held.action) {
                Some(ClientAction::Reject(error)) if request.expects_response() => {
                    drop(held);
                    replies.send(Reply::Injected(rejection(&request, error)?))?;
                }
                // Kafka also reports an error for acks=0 by closing the connection.
                Some(ClientAction::Drop | ClientAction::Reject(_)) => bail!("request dropped"),
                action => {
                    if action == Some(ClientAction::Detach) {
                        replies.send(Reply::Disconnect)?;
                    }
                    if let Some(held) = &mut held {
                        held.wait().await;
                    }
                    let reply = Reply::FromBroker { request: request.clone(), held };
                    if request.expects_response() {
                        replies.send(reply)?;
                    }
                    write_frame(to, &frame).await?;
                }
            }
            // Treat a reset like a close, so that the broker still handles the earlier requests.
            next = frame::read(&mut from, MAX_FRAME_BYTES).await.unwrap_or(None);
        }
        Ok(())
    }

    async fn forward_responses(
        &self,
        mut from: BufReader<OwnedReadHalf>,
        to: OwnedWriteHalf,
        mut queued: UnboundedReceiver<Reply>,
    ) -> Result<()> {
        let mut client = Some(to);
        loop {
            let reply = tokio::select! {
                biased;
                reply = queued.recv() => reply,
                _ = from.fill_buf() => bail!("the broker closed the idle connection"),
            };
            let response = match reply {
                None => return Ok(()),
                Some(Reply::Disconnect) => {
                    client = None;
                    continue;
                }
                Some(Reply::Injected(response)) => response,
                Some(Reply::FromBroker { request, held }) => {
                    let response = frame::read(&mut from, MAX_FRAME_BYTES).await?;
                    drop(held);
                    let response = response.context("the broker closed the connection")?;
                    self.apply_rules(&request, response).await?
                }
            };
            if let Some(to) = &mut client
                && write_frame(to, &response).await.is_err()
            {
                client = None;
            }
        }
    }

    /// Returns the response that the client receives instead of the broker's, once it is due.
    async fn apply_rules(&self, request: &ClientRequest, response: Bytes) -> Result<Bytes> {
        let api = request.header.request_api_key;
        if let Some(mut held) = self.rules.intercept(self.broker, Side::Answers, api) {
            match held.action {
                ClientAction::Drop => bail!("response dropped"),
                ClientAction::Reject(error) => return rejection(request, error),
                _ => held.wait().await,
            }
        }
        Ok(response)
    }
}

fn rejection(request: &ClientRequest, error: ErrorCode) -> Result<Bytes> {
    error_response::build(request, error.0.code()).inspect_err(|reason| {
        warn!("cannot respond with {error}, closing the connection instead: {reason:#}");
    })
}
