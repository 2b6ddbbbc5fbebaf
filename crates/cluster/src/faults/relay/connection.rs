//! Forwards the messages of one connection, in order, and applies the rules to them. The client is
//! the side that connected, which may be a node.

use std::collections::HashSet;

use anyhow::{Context as _, Result, bail};
use bytes::Bytes;
use kafka_protocol::messages::ApiKey;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, copy_bidirectional, join};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tracing::warn;
use wire::frame;

use super::api::Api;
use super::error_response;
use super::isr_changes::{IsrChanges, TrackedRequest};
use super::listener::{MAX_FRAME_BYTES, write_frame};
use super::produce_errors::ProduceErrors;
use super::request::RawRequest;
use super::rule::{ClientAction, Envelope, ErrorCode, Side};
use super::rule_set::{ClientRules, Interception};
use crate::faults::network::Endpoint;
use crate::mechanisms::trace::{self, Traced};
use crate::nodes::node::NodeName;

/// The `client.id` of the rig's wire client. Its requests check a broker's exact responses, so an
/// injected error would be reported as the broker's.
const EXEMPT_CLIENT_ID: &str = "highwater-probe";

/// The next thing to send to the client. Kafka responds in request order, so an injected response
/// must wait for the broker's responses to earlier requests.
enum Reply {
    FromBroker { request: RawRequest, held: Option<Interception>, tracked: Option<TrackedRequest> },
    Injected(Bytes),
    Disconnect,
}

/// A connection from `peer` to listener `port` of `node`.
pub(super) struct Connection<'a> {
    pub(super) rules: &'a ClientRules,
    pub(super) isr_changes: &'a IsrChanges,
    pub(super) produce_errors: &'a ProduceErrors,
    pub(super) peer: Endpoint,
    pub(super) node: NodeName,
    pub(super) port: u16,
    /// The instance of an application that `peer` is.
    pub(super) instance: Option<NodeName>,
}

/// What the proxy remembers about the requests of one connection from a node.
#[derive(Default)]
struct Earlier {
    has_fetched: bool,
    /// The rejected `AlterPartition` requests, by rule and body. A sender has one in flight at a
    /// time, so a retry on the same connection proves that it read the rejection. A retry on another
    /// connection may be due to a lost response.
    rejected: HashSet<(u64, Bytes)>,
}

impl Connection<'_> {
    /// Proxies the connection. Any error, including a dropped message, closes both sides.
    pub(super) async fn run(&self, client: TcpStream, mut server: TcpStream) -> Result<()> {
        let (from_client, to_client) = client.into_split();
        let mut from_client = BufReader::new(from_client);
        let Some(first) = frame::read(&mut from_client, MAX_FRAME_BYTES).await? else {
            return Ok(());
        };
        let header = RawRequest::parse(first.clone())?.split().ok();
        let client_id = header.and_then(|(header, _)| header.client_id);
        if self.peer == Endpoint::Clients && client_id.as_deref() == Some(EXEMPT_CLIENT_ID) {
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
        let (mut next, mut earlier) = (Some(first), Earlier::default());
        while let Some(frame) = next {
            let request = RawRequest::parse(frame.clone())?;
            if self.peer != Endpoint::Clients
                && request.api == ApiKey::Fetch as i16
                && !std::mem::replace(&mut earlier.has_fetched, true)
            {
                self.isr_changes.on_first_fetch(frame.clone());
            }
            let disconnect = || drop(replies.send(Reply::Disconnect));
            let held = self.await_rules(Side::Requests, request.api, disconnect).await;
            match held.as_ref().map(|held| (held.rule, held.action)) {
                Some((rule, ClientAction::Reject(error))) if request.expects_response() => {
                    drop(held);
                    if request.api == ApiKey::AlterPartition as i16
                        && !earlier.rejected.insert((rule, request.split()?.1))
                    {
                        self.rules.count_repeat(rule);
                    }
                    replies.send(Reply::Injected(rejection(&request, error)?))?;
                }
                // Kafka also reports an error for acks=0 by closing the connection.
                Some((_, ClientAction::Drop | ClientAction::Reject(_))) => bail!("request dropped"),
                _ => {
                    let tracked = match self.peer {
                        Endpoint::Node(by) => {
                            self.isr_changes.on_request(request.api, &frame, by, self.node)
                        }
                        Endpoint::Clients => None,
                    };
                    if request.expects_response() {
                        replies.send(Reply::FromBroker { request, held, tracked })?;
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
                Some(Reply::FromBroker { request, held, tracked }) => {
                    let response = frame::read(&mut from, MAX_FRAME_BYTES).await?;
                    drop(held);
                    let response = response.context("the broker closed the connection")?;
                    if let Some(tracked) = tracked {
                        self.isr_changes.on_response(tracked, &response);
                    }
                    self.produce_errors.on_response(&request, &response);
                    let held = self.await_rules(Side::Answers, request.api, || ()).await;
                    match held.map(|held| held.action) {
                        Some(ClientAction::Drop) => bail!("response dropped"),
                        Some(ClientAction::Reject(error)) => rejection(&request, error)?,
                        _ => response,
                    }
                }
            };
            if let Some(to) = &mut client
                && write_frame(to, &response).await.is_err()
            {
                client = None;
            }
        }
    }

    /// Offers a message to the rules and waits while they hold it. Returns the last interception,
    /// which either drops the message, rejects it or has released it.
    ///
    /// The released message of a node or an instance is offered to the newer rules too, so that a
    /// scenario can hold a message first and decide later to drop it.
    async fn await_rules(
        &self,
        side: Side,
        api: i16,
        disconnect: impl Fn(),
    ) -> Option<Interception> {
        let (node, port) = (Endpoint::Node(self.node), self.port);
        let (from, to) = if side == Side::Requests { (self.peer, node) } else { (node, self.peer) };
        let message = Envelope { side, api, from, to, port, instance: self.instance };
        trace::record(|| {
            Some(Traced::Message {
                side,
                api: Api::of(api, port)?.to_string(),
                client: self.peer,
                server: self.node,
            })
        });
        let mut held = self.rules.intercept(message, 0)?;
        while !matches!(held.action, ClientAction::Drop | ClientAction::Reject(_)) {
            if held.action == ClientAction::Detach {
                disconnect();
            }
            held.wait().await;
            if self.peer == Endpoint::Clients && self.instance.is_none() {
                break;
            }
            let Some(next) = self.rules.intercept(message, held.rule + 1) else { break };
            held = next;
        }
        Some(held)
    }
}

fn rejection(request: &RawRequest, error: ErrorCode) -> Result<Bytes> {
    error_response::build(request, error.0.code()).inspect_err(|reason| {
        warn!("cannot respond with {error}, closing the connection instead: {reason:#}");
    })
}
