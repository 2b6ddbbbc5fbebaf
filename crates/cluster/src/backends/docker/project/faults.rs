//! Kills, pauses and partitions a project's containers, and restores them.

use std::io;
use std::net::{Ipv4Addr, UdpSocket};
use std::os::fd::OwnedFd;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::super::engine::{Engine, REQUEST_TIMEOUT};
use super::super::{container, namespaces, one_off};
use super::Project;
use super::member::{Container, Member};
use crate::backend::{BackendError, Status};
use crate::mechanisms::local_nodes::blocking;
use crate::mechanisms::netlink::drop_packets_while_open;
use crate::nodes::node::NodeName;
use crate::shared::host::netns::NetworkNamespace;
use crate::shared::host::packets::{Dropped, Packets};

/// A link counts as blocked if no datagram arrives for this long.
const SILENCE: Duration = Duration::from_millis(150);
/// Timeout for a datagram on an open link, on a busy host.
const OPEN_TIMEOUT: Duration = Duration::from_secs(3);
const RESEND_INTERVAL: Duration = Duration::from_millis(25);
/// The time in which the engine completes a request of a rig that has died.
const ARRIVAL_TIME: Duration = Duration::from_secs(5);

/// The container of a fault, as its journal records it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContainerSite {
    id: String,
    /// Containers that start in the order of their addresses get the same ones again.
    pub address: Option<Ipv4Addr>,
}

/// The filters of a blocked link. The kernel removes them when this is dropped, or the rig dies.
#[derive(Debug)]
pub struct BlockedLink {
    _sockets: Vec<OwnedFd>,
    /// False if one end was down, so that no datagram could be sent.
    pub is_verified: bool,
}

/// One end of a link.
struct End {
    /// `None` while its container is down.
    network: Option<NetworkNamespace>,
    addresses: Vec<Ipv4Addr>,
}

impl Project {
    fn member(&self, node: NodeName) -> Result<&Member, BackendError> {
        let missing = || BackendError::state(node, "use it", "no container of the project runs it");
        self.members.get(&node).ok_or_else(missing)
    }

    pub fn site(&self, node: NodeName) -> Result<ContainerSite, BackendError> {
        let Container { id, addresses, .. } = &self.member(node)?.container;
        Ok(ContainerSite { id: id.clone(), address: addresses.first().copied() })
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
        self.monitor.act_on(engine, &id, "kill", &[("signal", "SIGKILL")]).await?;
        let code = one_off::wait(engine, &id, REQUEST_TIMEOUT).await?;
        code.ok_or_else(|| BackendError::state(node, "kill it", "its container keeps running"))
    }

    pub async fn pause(&self, node: NodeName) -> Result<(), BackendError> {
        let (engine, id) = (self.engine().await?, self.site(node)?.id);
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

    /// Ends the run, because `node` has exited although no fault has killed it.
    pub fn report_exit(&self, node: NodeName, code: i32) {
        self.monitor
            .report(format!("{node} has exited with code {code}, although it was not killed"));
    }

    /// Starts or resumes the container at `site`, unless it is running, and returns the state in
    /// which it was. With `may_arrive`, first waits for a fault that the engine may still be applying.
    pub async fn restore(
        &self,
        node: NodeName,
        site: &ContainerSite,
        may_arrive: bool,
    ) -> Result<Status, BackendError> {
        let _starting = self.starting.lock().await;
        let (engine, id, started_at) = (self.engine().await?, &site.id, Instant::now());
        let removed = || BackendError::state(node, "restore it", "its container has been removed");
        let (found, action) = loop {
            let found = self.status_at(node, site).await?.ok_or_else(removed)?;
            match found {
                Status::Running { .. } if may_arrive && started_at.elapsed() < ARRIVAL_TIME => {
                    sleep(RESEND_INTERVAL).await;
                }
                Status::Running { .. } => return Ok(found),
                Status::Paused { .. } => break (found, "unpause"),
                Status::NotStarted | Status::Exited { .. } => break (found, "start"),
            }
        };
        self.monitor.act_on(engine, id, action, &[]).await?;
        self.follow_address(node, site).await.map(|()| found)
    }

    /// Lets the name of `node` resolve to the address that its container has now.
    pub async fn follow_address(
        &self,
        node: NodeName,
        site: &ContainerSite,
    ) -> Result<(), BackendError> {
        let now = Container::inspect(self.engine().await?, &site.id).await?.unwrap_or_default();
        let updated = now.addresses.first().map(|address| self.hosts().update(node, *address));
        updated.unwrap_or(Ok(())).map_err(|error| BackendError::cannot("update /etc/hosts", &error))
    }

    /// Drops the packets from `from` to `to`. `number` must be unique among this process's links.
    pub async fn block(
        &self,
        number: u64,
        from: NodeName,
        to: NodeName,
    ) -> Result<BlockedLink, BackendError> {
        let (sender, receiver) = (self.end(from).await?, self.end(to).await?);
        blocking(&format!("block the link {from}->{to}"), move || {
            if passes(&sender, &receiver, OPEN_TIMEOUT)? == Some(false) {
                return Err(io::Error::other("the containers exchange no packets directly"));
            }
            let between = |from: &Ipv4Addr| {
                let from = Packets::from(*from);
                receiver.addresses.iter().map(move |to| Packets { to: Some(*to), ..from })
            };
            let packets: Vec<Packets> = sender.addresses.iter().flat_map(between).collect();
            let table = format!("highwater-{}-{number}", std::process::id());
            // A container loses its filters when it restarts, so both ends get one.
            let ends = [
                (&sender, Dropped { leaving: packets.clone(), arriving: Vec::new() }),
                (&receiver, Dropped { arriving: packets, leaving: Vec::new() }),
            ];
            let sockets = ends.iter().filter_map(|(end, dropped)| {
                Some(end.network.as_ref()?.inside(|| drop_packets_while_open(&table, dropped)))
            });
            let sockets = sockets.collect::<io::Result<Vec<_>>>()?;
            match passes(&sender, &receiver, SILENCE)? {
                Some(true) => Err(io::Error::other("packets still pass")),
                _ if sockets.is_empty() => Err(io::Error::other("both containers are down")),
                seen => Ok(BlockedLink { _sockets: sockets, is_verified: seen.is_some() }),
            }
        })
        .await
    }

    /// Unblocks `link`, and checks that packets pass again.
    pub async fn unblock(
        &self,
        link: BlockedLink,
        from: NodeName,
        to: NodeName,
    ) -> Result<(), BackendError> {
        drop(link);
        let (sender, receiver) = (self.end(from).await?, self.end(to).await?);
        blocking(&format!("unblock the link {from}->{to}"), move || {
            match passes(&sender, &receiver, OPEN_TIMEOUT)? {
                Some(false) => Err(io::Error::other("no packet passes")),
                _ => Ok(()),
            }
        })
        .await
    }

    async fn end(&self, node: NodeName) -> Result<End, BackendError> {
        let (engine, known) = (self.engine().await?, &self.member(node)?.container);
        if let Some(reason) = known.obstacle_to_filters() {
            return Err(BackendError::state(node, "filter its packets", &reason));
        }
        let process = namespaces::open(engine, node, &known.id, &known.id).await?;
        let now = Container::inspect(engine, &known.id).await?.unwrap_or_default().addresses;
        let addresses = if now.is_empty() { known.addresses.clone() } else { now };
        Ok(End { network: process.map(|it| NetworkNamespace(it.network)), addresses })
    }
}

async fn status(engine: &Engine, id: &str) -> Result<Option<Status>, BackendError> {
    Ok(container::inspect(engine, id).await?.map(|it| it.state.status()))
}

/// Returns whether a datagram arrives within `timeout`, or `None` if an end is down.
fn passes(sender: &End, receiver: &End, timeout: Duration) -> io::Result<Option<bool>> {
    let Some((from, to)) = sender.network.as_ref().zip(receiver.network.as_ref()) else {
        return Ok(None);
    };
    let open = || UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0));
    let (from, to) = (from.inside(open)?, to.inside(open)?);
    to.set_read_timeout(Some(RESEND_INTERVAL))?;
    let (port, started_at) = (to.local_addr()?.port(), Instant::now());
    while started_at.elapsed() < timeout {
        for address in &receiver.addresses {
            // A filter makes the call fail.
            let _ = from.send_to(&[0], (*address, port));
        }
        if to.recv(&mut [0]).is_ok() {
            return Ok(Some(true));
        }
    }
    Ok(Some(false))
}
