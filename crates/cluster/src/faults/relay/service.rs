//! Applies rules to a broker's connection to a service. Without a known protocol, a message is
//! whatever one read returns.

use std::sync::Arc;

use anyhow::{Result, bail};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::Notify;

use super::api::OTHER_KEY;
use super::rule::{ClientAction, Envelope, Side};
use super::rule_set::{ClientRules, Interception};
use crate::faults::network::Endpoint;
use crate::nodes::node::NodeName;

const BUFFER_BYTES: usize = 64 * 1024;

/// The rules for the messages between one broker and one service.
#[derive(Clone)]
pub(super) struct ServiceLink {
    pub(super) rules: Arc<ClientRules>,
    pub(super) broker: NodeName,
    pub(super) service: NodeName,
}

impl ServiceLink {
    /// Offers a message with the API `key` to the rules.
    pub(super) fn intercept(&self, side: Side, key: i16) -> Option<Interception> {
        let (broker, service) = (Endpoint::Node(self.broker), Endpoint::Node(self.service));
        let (from, to) = if side == Side::Requests { (broker, service) } else { (service, broker) };
        self.rules.intercept(Envelope { side, api: key, from, to, port: 0, instance: None }, 0)
    }

    /// Proxies the connection. A dropped message closes both sides.
    pub(super) async fn run(&self, client: TcpStream, server: TcpStream) -> Result<()> {
        let ((from_client, mut to_client), (from_server, mut to_server)) =
            (client.into_split(), server.into_split());
        let detached = Notify::new();
        let requests = self.forward(Side::Requests, from_client, &mut to_server, &detached);
        let responses = async {
            tokio::select! {
                result = self.forward(Side::Answers, from_server, &mut to_client, &detached) => result?,
                () = detached.notified() => drop(to_client.shutdown().await),
            }
            anyhow::Ok(())
        };
        tokio::try_join!(requests, responses).map(drop)
    }

    /// Copies one direction to its end. A held request is delivered even if its sender has left.
    async fn forward(
        &self,
        side: Side,
        mut from: OwnedReadHalf,
        to: &mut OwnedWriteHalf,
        detached: &Notify,
    ) -> Result<()> {
        let mut buffer = vec![0; BUFFER_BYTES];
        while let Ok(length @ 1..) = from.read(&mut buffer).await {
            if let Some(mut held) = self.intercept(side, OTHER_KEY) {
                match held.action {
                    ClientAction::Drop | ClientAction::Reject(_) => bail!("message dropped"),
                    ClientAction::Detach => detached.notify_one(),
                    _ => {}
                }
                held.wait().await;
            }
            if to.write_all(&buffer[..length]).await.is_err() {
                break;
            }
        }
        // The other side may have closed the connection already.
        let _ = to.shutdown().await;
        Ok(())
    }
}
