//! Kills and pauses a project's containers, and restores them.

use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::super::engine::{Engine, REQUEST_TIMEOUT};
use super::super::{container, one_off};
use super::Project;
use super::member::Container;
use crate::backend::{BackendError, Status};
use crate::nodes::node::NodeName;

const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// The time in which the engine completes a request of a rig that has died.
const ARRIVAL_TIME: Duration = Duration::from_secs(5);

/// The container of a fault, as its journal records it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContainerSite {
    id: String,
    /// Containers that start in the order of their addresses get the same ones again.
    pub address: Option<Ipv4Addr>,
}

impl Project {
    pub fn site(&self, node: NodeName) -> Result<ContainerSite, BackendError> {
        let Container { id, addresses, .. } = &self.member(node)?.container;
        Ok(ContainerSite { id: id.clone(), address: addresses.values().next().copied() })
    }

    /// Fails unless `node` is running. A heal would otherwise start a container that the user stopped.
    pub async fn require_running(&self, node: NodeName) -> Result<(), BackendError> {
        match status(self.engine().await?, &self.site(node)?.id).await? {
            Some(Status::Running { .. }) => Ok(()),
            _ => Err(BackendError::state(node, "inject a fault", "its container is not running")),
        }
    }

    /// Kills `node`, and returns its exit code.
    pub async fn kill(&self, node: NodeName) -> Result<i32, BackendError> {
        let (engine, id) = (self.engine().await?, self.site(node)?.id);
        self.held().insert(node);
        self.monitor.act_on(engine, &id, "kill", &[("signal", "SIGKILL")]).await?;
        let code = one_off::wait(engine, &id, REQUEST_TIMEOUT).await?;
        code.ok_or_else(|| BackendError::state(node, "kill it", "its container keeps running"))
    }

    pub async fn pause(&self, node: NodeName) -> Result<(), BackendError> {
        let (engine, id) = (self.engine().await?, self.site(node)?.id);
        self.held().insert(node);
        Ok(self.monitor.act_on(engine, &id, "pause", &[]).await?)
    }

    /// Returns the state of the container at `site`, or `None` if it has been removed.
    pub async fn status_at(
        &self,
        node: NodeName,
        site: &ContainerSite,
    ) -> Result<Option<Status>, BackendError> {
        // A journal may come from anyone.
        let is_id = site.id.bytes().all(|it| it.is_ascii_hexdigit());
        let (engine, id) = (self.engine().await?, if is_id { &site.id } else { "invalid" });
        match Container::inspect(engine, id).await? {
            None => Ok(None),
            Some(found) if found.project == self.name => status(engine, id).await,
            Some(_) => {
                Err(BackendError::state(node, "restore it", "its container is of another project"))
            }
        }
    }

    /// Returns true if this process has found the nodes, and so runs a test on them.
    pub fn is_under_test(&self) -> bool {
        !self.members.is_empty()
    }

    /// Notes that `node` serves again after its kill or pause.
    pub fn release(&self, node: NodeName) {
        self.held().remove(&node);
    }

    /// Starts or resumes the container at `site`, unless it is running. With `may_arrive`, first waits
    /// for a fault that the engine may still be applying.
    pub async fn restore(
        &self,
        node: NodeName,
        site: &ContainerSite,
        may_arrive: bool,
    ) -> Result<(), BackendError> {
        let starting = self.starting.lock().await;
        let (engine, id, started_at) = (self.engine().await?, &site.id, Instant::now());
        let removed = || BackendError::state(node, "restore it", "its container has been removed");
        loop {
            match self.status_at(node, site).await?.ok_or_else(removed)? {
                Status::Running { .. } if may_arrive && started_at.elapsed() < ARRIVAL_TIME => {
                    sleep(POLL_INTERVAL).await;
                }
                Status::Running { .. } => return Ok(()),
                Status::Paused { .. } => {
                    return Ok(self.monitor.act_on(engine, id, "unpause", &[]).await?);
                }
                Status::NotStarted | Status::Exited { .. } => break,
            }
        }
        self.keep_filters().await;
        self.monitor.act_on(engine, id, "start", &[]).await?;
        self.keep_filters().await;
        drop(starting);
        self.follow_address(node).await?;
        self.verify_cuts(|(from, to)| from == node || to == node).await;
        Ok(())
    }

    /// Lets the name of `node` resolve to the address that its container has now.
    pub(super) async fn follow_address(&self, node: NodeName) -> Result<(), BackendError> {
        let Some(network) = self.addresses.get(&node).and_then(|it| it.network_of_name()) else {
            return Ok(());
        };
        let now = self.inspect(node).await?.addresses.remove(network);
        let updated = now.map_or(Ok(()), |address| self.hosts().update(node, address));
        updated.map_err(|error| BackendError::cannot("update /etc/hosts", &error))
    }
}

async fn status(engine: &Engine, id: &str) -> Result<Option<Status>, BackendError> {
    Ok(container::inspect(engine, id).await?.map(|it| it.state.status()))
}
