//! Keeps the links between nodes cut while their containers exit and start.
//!
//! The set of cut links is the only state. Each change of it, each start by the rig and each event of the
//! engine's networks updates the filters of all nodes, as `layout.rs` derives them. If a link may have
//! been open, the run ends.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{Ipv4Addr, UdpSocket};
use std::os::fd::OwnedFd;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use futures_util::future::try_join_all;
use serde_json::{Value, json};

use super::super::namespaces;
use super::Project;
use super::layout::{Applied, Filter, Layout, Link, Place, leak};
use super::member::Container;
use crate::backend::BackendError;
use crate::mechanisms::local_nodes::blocking;
use crate::mechanisms::netlink::drop_addresses_while_open;
use crate::nodes::node::NodeName;
use crate::shared::host::netns::NetworkNamespace;

/// A link counts as blocked if no datagram arrives for this long.
const SILENCE: Duration = Duration::from_millis(150);
/// Timeout for a datagram on an open link, on a busy host.
const OPEN_TIMEOUT: Duration = Duration::from_secs(3);
const RESEND_INTERVAL: Duration = Duration::from_millis(25);
/// Containers that never stop changing must not delay a heal. Their events cause further updates.
const MAX_UPDATES: usize = 20;

/// The cut links of a project.
#[derive(Default)]
pub(super) struct Links {
    cuts: Mutex<BTreeSet<Link>>,
    filters: tokio::sync::Mutex<Filters>,
}

#[derive(Default)]
struct Filters {
    tables: BTreeMap<NodeName, Table>,
    /// The last two updates.
    applied: [Applied; 2],
    /// The number of tables so far, which makes their names unique.
    count: u64,
}

/// The filter in one network namespace. The kernel removes it when this is dropped, or the rig dies.
struct Table {
    network: Arc<NetworkNamespace>,
    endpoints: Vec<Place>,
    filter: Filter,
    _socket: OwnedFd,
}

impl Project {
    /// Drops the packets from `from` to `to`. Returns false if an end is down, so that no datagram could
    /// verify it. After an error, the link is open.
    pub async fn block(&self, from: NodeName, to: NodeName) -> Result<bool, BackendError> {
        let failed = |reason| link_error("block", (from, to), reason);
        for node in [from, to] {
            if let Some(reason) = self.member(node)?.container.obstacle_to_filters() {
                return Err(BackendError::state(node, "filter its packets", &reason));
            }
        }
        if self.passes((from, to), OPEN_TIMEOUT).await? == Some(false) {
            return Err(failed("the containers exchange no packets directly"));
        }
        self.cuts().insert((from, to));
        let blocked = async {
            self.update_filters().await?;
            match self.passes((from, to), SILENCE).await? {
                Some(true) => Err(failed("packets still pass")),
                seen => Ok(seen.is_some()),
            }
        };
        let blocked = blocked.await;
        if blocked.is_err() {
            self.reopen((from, to)).await;
        }
        blocked
    }

    /// Checks that the link is still blocked, unblocks it, and checks that packets pass again. Returns
    /// false if this process has not blocked it.
    pub async fn unblock(&self, from: NodeName, to: NodeName) -> Result<bool, BackendError> {
        if !self.cuts().contains(&(from, to)) {
            return Ok(false);
        }
        self.verify_cuts(|link| link == (from, to)).await;
        self.reopen((from, to)).await;
        match self.passes((from, to), OPEN_TIMEOUT).await? {
            Some(false) => Err(link_error("unblock", (from, to), "no packet passes")),
            _ => Ok(true),
        }
    }

    async fn reopen(&self, link: Link) {
        self.cuts().remove(&link);
        self.keep_filters().await;
    }

    /// Updates the filters. If that fails, removes them all and ends the run.
    pub(super) async fn keep_filters(&self) {
        if let Err(error) = self.update_filters().await {
            self.monitor.report(format!("cannot keep the links cut: {error}"));
            self.links.filters.lock().await.tables.clear();
        }
    }

    /// Updates the filters, and ends the run if a datagram passes one of the selected cut links.
    pub(super) async fn verify_cuts(&self, is_selected: impl Fn(Link) -> bool) {
        self.keep_filters().await;
        let selected: Vec<Link> =
            self.cuts().iter().copied().filter(|it| is_selected(*it)).collect();
        let checks = selected.into_iter().map(|link| async move {
            // Another heal may have unblocked it meanwhile.
            if self.passes(link, SILENCE).await? == Some(true) && self.cuts().contains(&link) {
                return Err(link_error("keep blocking", link, "packets pass"));
            }
            Ok(())
        });
        if let Err(error) = try_join_all(checks).await {
            self.monitor.report(error.to_string());
        }
    }

    /// Updates the filters whenever a container joins or leaves a network. Returns if the engine stops.
    pub(super) async fn follow_networks(&self) -> Result<(), BackendError> {
        let filters = json!({ "event": ["connect", "disconnect", "start"] }).to_string();
        let mut events = self.engine().await?.stream("/events", &[("filters", &filters)]).await?;
        while let Ok(Some(_)) = events.chunk().await {
            self.keep_filters().await;
        }
        Ok(())
    }

    /// Repeats the update until it changes nothing, so that a later start has only one set of filters.
    async fn update_filters(&self) -> Result<(), BackendError> {
        let mut filters = self.links.filters.lock().await;
        for _ in 0..MAX_UPDATES {
            let cuts = self.cuts().clone();
            if cuts.is_empty() && filters.applied[1].cuts.is_empty() {
                filters.tables.clear();
                break;
            }
            let layout = self.layout().await?;
            if let Some((from, to)) = leak(&filters.applied, &layout) {
                self.monitor.report(format!(
                    "the link {from}->{to} may have been open, because a container started before \
                     the rig could filter its packets"
                ));
            }
            self.install(&mut filters, &layout, &cuts).await?;
            let filtered = filters.tables.keys().copied().collect();
            filters.applied.swap(0, 1);
            filters.applied[1] = Applied { layout, cuts, filtered };
            if filters.applied[0] == filters.applied[1] {
                break;
            }
        }
        Ok(())
    }

    async fn install(
        &self,
        filters: &mut Filters,
        layout: &Layout,
        cuts: &BTreeSet<Link>,
    ) -> Result<(), BackendError> {
        let mut nodes: Vec<NodeName> = self.members.keys().copied().collect();
        nodes.retain(|node| cuts.iter().any(|(from, to)| from == node || to == node));
        filters.tables.retain(|node, _| nodes.contains(node));
        let is_known = |node: &NodeName, table: &Table| table.endpoints == layout.endpoints(*node);
        // Opening a namespace waits for the start of its container, so the others come first.
        nodes.sort_by_key(|node| !filters.tables.get(node).is_some_and(|it| is_known(node, it)));
        for node in nodes {
            let (filter, endpoints) = (layout.filter(node, cuts), layout.endpoints(node));
            let network = match filters.tables.get(&node).filter(|it| is_known(&node, it)) {
                Some(table) if table.filter == filter => continue,
                Some(table) => Some(Arc::clone(&table.network)),
                None if endpoints.is_empty() => None,
                None => self.network_of(node).await?.map(Arc::new),
            };
            let Some(network) = network else {
                filters.tables.remove(&node);
                continue;
            };
            filters.count += 1;
            let name = format!("highwater-{}-{}", std::process::id(), filters.count);
            let action = format!("filter the packets of {node}");
            let table = blocking(&action, move || {
                let Filter { sources, destinations } = &filter;
                let socket =
                    network.inside(|| drop_addresses_while_open(&name, sources, destinations))?;
                Ok(Table { network, endpoints, filter, _socket: socket })
            });
            // The old table ends only now, so no packet passes in between.
            filters.tables.insert(node, table.await?);
        }
        Ok(())
    }

    /// Inspects the networks. Unlike that of a container, the request does not wait for a start.
    async fn layout(&self) -> Result<Layout, BackendError> {
        let (engine, mut networks) = (self.engine().await?, BTreeMap::<&String, Value>::new());
        let mut layout = Layout::default();
        for (node, member) in &self.members {
            for id in member.container.addresses.keys() {
                if !networks.contains_key(id) {
                    networks.insert(id, engine.get(&format!("/networks/{id}"), &[]).await?);
                }
                let place = Place::of(&member.container.id, &networks[id]);
                layout.0.entry(*node).or_default().insert(id.clone(), place);
            }
        }
        Ok(layout)
    }

    /// Returns the network namespace of `node`, or `None` if it is down.
    async fn network_of(&self, node: NodeName) -> Result<Option<NetworkNamespace>, BackendError> {
        let (engine, id) = (self.engine().await?, &self.member(node)?.container.id);
        Ok(namespaces::open(engine, node, id, id).await?.map(|it| NetworkNamespace(it.network)))
    }

    /// Returns whether a datagram arrives within `timeout`, or `None` if an end is down meanwhile.
    async fn passes(&self, link: Link, timeout: Duration) -> Result<Option<bool>, BackendError> {
        let ends = || try_join_all([link.0, link.1].map(|node| self.inspect(node)));
        let before = ends().await?;
        let networks = (self.network_of(link.0).await?, self.network_of(link.1).await?);
        let (Some(sender), Some(receiver)) = networks else { return Ok(None) };
        let addresses: Vec<Ipv4Addr> = before[1].addresses.values().copied().collect();
        let action = format!("probe the link {}->{}", link.0, link.1);
        let arrived = blocking(&action, move || arrives(&sender, &receiver, &addresses, timeout));
        if arrived.await? {
            return Ok(Some(true));
        }
        let pids = |ends: &[Container]| ends.iter().map(|it| it.pid).collect::<Vec<_>>();
        Ok((pids(&ends().await?) == pids(&before)).then_some(false))
    }

    fn cuts(&self) -> MutexGuard<'_, BTreeSet<Link>> {
        self.links.cuts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn link_error(action: &str, (from, to): Link, reason: &str) -> BackendError {
    BackendError::cannot(&format!("{action} the link {from}->{to}"), &reason)
}

/// Returns true if a datagram to one of the receiver's `addresses` arrives within `timeout`.
fn arrives(
    sender: &NetworkNamespace,
    receiver: &NetworkNamespace,
    addresses: &[Ipv4Addr],
    timeout: Duration,
) -> io::Result<bool> {
    let open = || UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0));
    let (from, to) = (sender.inside(open)?, receiver.inside(open)?);
    to.set_read_timeout(Some(RESEND_INTERVAL))?;
    let (port, started_at) = (to.local_addr()?.port(), Instant::now());
    while started_at.elapsed() < timeout {
        for address in addresses {
            // A filter makes the call fail.
            let _ = from.send_to(&[0], (*address, port));
        }
        if to.recv(&mut [0]).is_ok() {
            return Ok(true);
        }
    }
    Ok(false)
}
