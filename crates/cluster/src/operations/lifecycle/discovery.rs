//! Learns the API versions, IDs and advertised ports of brokers that may differ from Kafka's.

use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::sleep;
use wire::{TrailingBytes, noted_trailing_bytes};

use super::description::{Description, any_port};
use super::readiness::check_hosts;
use crate::backend::BackendError;
use crate::cluster::Cluster;
use crate::external::features::Discovery;
use crate::nodes::node::NodeSpec;
use crate::probe::identities::{self, Identity};
use crate::probe::log_tail;
use crate::shared::deadline::Deadline;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A broker that lists itself.
struct Serving<'a> {
    node: &'a NodeSpec,
    description: Description,
    id: i32,
    port: i32,
}

impl Cluster {
    /// Queries the brokers, which have passed their ready checks. From then on, probes translate
    /// their IDs, and clients can connect to the ports that they advertise.
    pub async fn discover(&self, timeout: Duration) -> Result<&Discovery, BackendError> {
        if let Some(discovery) = self.discovery.get() {
            return Ok(discovery);
        }
        let (serving, mut brokers) = (self.await_serving(timeout).await?, Vec::new());
        for node in self.nodes().iter().filter(|node| node.role.is_broker()) {
            // A standby is taken to advertise itself as the primary does.
            let own = serving.iter().find(|it| it.node == node);
            let Some(&Serving { id, port, .. }) = own.or(serving.first()) else { continue };
            self.serve_clients_at(node, port).await?;
            brokers.push(Identity { name: node.name, host: node.address.to_string(), id });
        }
        // No response lists a dedicated controller.
        for node in self.nodes().iter().filter(|node| !node.role.is_broker()) {
            let id = self
                .system()
                .settings(node, self.nodes())
                .get("node.id")
                .and_then(|it| it.parse().ok());
            brokers.extend(id.map(|id| Identity {
                name: node.name,
                host: node.address.to_string(),
                id,
            }));
        }
        identities::register(brokers, self.system().has_standbys());
        let ids = serving.iter().map(|it| (it.node.name, it.id)).collect();
        let apis = serving.into_iter().map(|it| (it.node.name, it.description.apis)).collect();
        Ok(self.discovery.get_or_init(|| Discovery { apis, ids }))
    }

    /// Waits until every broker lists itself, or one does if the others may be standbys.
    async fn await_serving(&self, timeout: Duration) -> Result<Vec<Serving<'_>>, BackendError> {
        let deadline = Deadline::after(timeout);
        loop {
            let (mut serving, mut problem) = (Vec::new(), None);
            for node in self.nodes().iter().filter(|node| node.role.is_broker()) {
                match self.describe(node).await {
                    Ok(found) => serving.push(found),
                    Err(reason) => problem = problem.or(Some((node.name, reason))),
                }
            }
            let is_enough = self.system().has_standbys() && !serving.is_empty();
            let Some((node, reason)) = problem.filter(|_| !is_enough) else { return Ok(serving) };
            if deadline.expiry().is_some() {
                let reason = reason + &log_tail(self.nodes(), node);
                return Err(BackendError::Failed {
                    context: format!("cannot query {node}"),
                    reason,
                });
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn describe<'a>(&self, node: &'a NodeSpec) -> Result<Serving<'a>, String> {
        let description = Description::of(node).await.map_err(|error| error.to_string())?;
        check_hosts(&description.metadata, self.nodes()).map_err(|error| error.to_string())?;
        let (id, port) = description.entry(node).ok_or("its Metadata response does not list it")?;
        Ok(Serving { node, description, id, port })
    }

    /// Returns the result of [`Self::discover`], if that has been called.
    pub fn discovery(&self) -> Option<&Discovery> {
        self.discovery.get()
    }

    /// Returns the trailing bytes in the responses of the discovered brokers so far.
    pub fn trailing_bytes(&self) -> TrailingBytes {
        self.nodes().iter().flat_map(|node| noted_trailing_bytes(&any_port(node))).collect()
    }

    /// Leads the connections for an advertised `port` to the client listener, where faults apply.
    async fn serve_clients_at(&self, node: &NodeSpec, port: i32) -> Result<(), BackendError> {
        match u16::try_from(port) {
            Ok(port) if port == node.ports.client => Ok(()),
            Ok(port @ 1..) if TcpStream::connect((node.address, port)).await.is_err() => {
                let entry = self.client_entry_port();
                self.backend()
                    .redirect(node.name, port, node.ports.instead_of(entry).unwrap_or(entry))
                    .await
            }
            _ => Err(BackendError::Failed {
                context: format!("{} advertises port {port}", node.name),
                reason: format!(
                    "clients would bypass the faults; make it advertise port {}",
                    node.ports.client
                ),
            }),
        }
    }
}
