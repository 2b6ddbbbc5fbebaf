//! Proxies in front of the brokers' client listeners, which intercept messages by API.

mod connection;
mod error_response;
mod request;
mod rule;
mod rule_set;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use tokio::task::JoinSet;
use tracing::debug;

use self::connection::ClientConnection;
pub use self::rule::{ClientAction, ClientApi, ClientRule, ErrorCode};
pub use self::rule_set::{ClientRules, Released};
use super::listener::{Accepted, ProxyListener};
use crate::backend::{Backend, BackendError};
use crate::node::{CLIENT_PORT, NodeSpec};

/// The client proxies of all brokers in a cluster.
pub(crate) struct ClientProxies {
    pub(crate) rules: Arc<ClientRules>,
    _tasks: JoinSet<()>,
}

impl ClientProxies {
    pub(crate) async fn install(
        backend: &Arc<dyn Backend>,
        nodes: &[NodeSpec],
    ) -> Result<Self, BackendError> {
        let rules = Arc::new(ClientRules::default());
        let mut tasks = JoinSet::new();
        for node in nodes.iter().filter(|node| node.role.is_broker()) {
            let listener = ProxyListener::bind(backend, node, CLIENT_PORT).await?;
            tasks.spawn(listener.serve(Arc::clone(&rules), proxy_connection));
        }
        Ok(Self { rules, _tasks: tasks })
    }
}

async fn proxy_connection(rules: Arc<ClientRules>, accepted: Accepted) {
    let Accepted { client, from, server, node } = accepted;
    let connection = ClientConnection { rules: &rules, broker: node };
    if let Err(error) = connection.run(client, server).await {
        debug!(%from, %node, %error, "proxied client connection closed");
    }
}
