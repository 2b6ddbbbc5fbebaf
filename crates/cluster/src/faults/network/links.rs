//! Applies overlapping network faults to a cluster's links and verifies their effect.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

use super::cut::{Cut, Endpoint, dropped_at};
use super::impair::{self, Measured};
use super::link_probe::{Seen, measure};
use super::port_map::PortMap;
use super::speed;
use crate::backend::{Backend, BackendError};
use crate::mechanisms::impairer::{Done, Impairer, Impairment};
use crate::nodes::node::{NodeName, NodeSpec};
use crate::shared::host::packets::Dropped;

/// Timeout for an open link to pass verification on a busy host.
const HEAL_TIMEOUT: Duration = Duration::from_secs(3);

/// The result of a connectivity probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Passes {
    /// Packets arrive.
    Yes,
    /// No packet arrived.
    No,
    /// An endpoint has no network namespace. The rules are applied when it starts.
    NoNetwork,
}

/// The expected and observed connectivity of a link.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkReport {
    /// Sender and receiver, `n1->n2`.
    pub link: String,
    /// Whether packets are expected to arrive.
    pub shall_pass: bool,
    /// The probe result.
    pub passes: Passes,
}

impl LinkReport {
    /// Returns whether the link behaves as expected, or `None` if it could not be probed.
    pub fn holds(&self) -> Option<bool> {
        match self.passes {
            Passes::Yes => Some(self.shall_pass),
            Passes::No => Some(!self.shall_pass),
            Passes::NoNetwork => None,
        }
    }
}

/// The links that one fault impairs.
struct ImpairedLinks {
    links: BTreeSet<Cut>,
    impairment: Impairment,
    /// One worker per sender.
    impairers: BTreeMap<Endpoint, Impairer>,
}

/// The result of removing an impairment.
#[derive(Default)]
pub struct Repaired {
    /// Final packet counters by sender.
    pub done: Vec<(Endpoint, Done)>,
    /// The state of each link afterwards.
    pub links: Vec<RepairedLink>,
}

/// A link whose impairment was removed.
pub struct RepairedLink {
    pub link: Cut,
    /// `None` if another fault blocks the link, an endpoint has no network or the measurement
    /// failed.
    pub measured: Option<Measured>,
    /// Remaining degradation that other faults do not explain.
    pub problem: Option<String>,
}

/// All links of a cluster. Each fault adds and removes cuts (blocked one-way links) under its own
/// id. A link stays blocked while any fault blocks it.
pub struct Network {
    backend: Arc<dyn Backend>,
    addresses: BTreeMap<NodeName, Ipv4Addr>,
    driver: Ipv4Addr,
    ports: PortMap,
    cuts: Mutex<BTreeMap<u64, BTreeSet<Cut>>>,
    /// Active impairments by fault id.
    impaired: Mutex<BTreeMap<u64, ImpairedLinks>>,
    /// Egress rate limits in kbit/s.
    limits: Mutex<BTreeMap<NodeName, u32>>,
    /// The next netfilter queue number. Each is used once.
    next_queue: AtomicU16,
}

impl Network {
    /// Creates a network without faults.
    pub fn new(
        backend: Arc<dyn Backend>,
        addresses: BTreeMap<NodeName, Ipv4Addr>,
        driver: Ipv4Addr,
    ) -> Self {
        Self {
            backend,
            addresses,
            driver,
            ports: PortMap::default(),
            cuts: Mutex::default(),
            impaired: Mutex::default(),
            limits: Mutex::default(),
            next_queue: AtomicU16::new(1),
        }
    }

    /// Makes all faults apply to the ports that `nodes` have.
    #[must_use]
    pub(crate) fn with_ports(mut self, nodes: &[NodeSpec]) -> Self {
        self.ports = PortMap::new(nodes, &self.addresses, self.driver);
        self
    }

    fn dropped_at(&self, node: NodeName, cuts: &BTreeSet<Cut>) -> Dropped {
        let Dropped { arriving, leaving } = dropped_at(node, cuts, &self.addresses);
        let here = self.addresses.get(&node).copied();
        Dropped {
            arriving: self.ports.translate(arriving, (None, here)),
            leaving: self.ports.translate(leaving, (here, None)),
        }
    }

    /// Blocks the links of fault `id` and returns their probe results.
    pub async fn cut(
        &self,
        id: u64,
        requested: BTreeSet<Cut>,
    ) -> Result<Vec<LinkReport>, BackendError> {
        let mut cuts = self.cuts.lock().await;
        cuts.insert(id, requested.clone());
        self.enforce(&union(&cuts), &touched(&requested)).await?;
        self.probe(&cuts, &requested).await
    }

    /// Unblocks the links of fault `id`, except those that other faults also block.
    ///
    /// The fault is unregistered even on error, so a later [`Network::reset`] or node start
    /// installs the correct rules.
    pub async fn heal(&self, id: u64) -> Result<Vec<LinkReport>, BackendError> {
        let mut cuts = self.cuts.lock().await;
        let Some(removed) = cuts.remove(&id) else {
            return Ok(Vec::new());
        };
        self.enforce(&union(&cuts), &touched(&removed)).await?;
        self.probe(&cuts, &removed).await
    }

    /// Removes the drop rules from every node and probes all links.
    pub async fn reset(&self) -> Result<Vec<LinkReport>, BackendError> {
        let mut cuts = self.cuts.lock().await;
        cuts.clear();
        let everyone = self.addresses.keys().copied().collect();
        self.enforce(&BTreeSet::new(), &everyone).await?;
        self.probe(&cuts, &self.all_links()).await
    }

    /// Limits a node's egress rate. Returns the measured rate in kbit/s, or `None` if the node has
    /// no network.
    ///
    /// # Errors
    /// Fails if the backend or kernel does not support rate limits.
    pub async fn limit(
        &self,
        node: NodeName,
        kbit_per_s: u32,
    ) -> Result<Option<f64>, BackendError> {
        self.backend.shape(node, Some(kbit_per_s)).await?;
        self.limits.lock().await.insert(node, kbit_per_s);
        speed::measure(&*self.backend, self.driver, node, Some(kbit_per_s)).await
    }

    /// Removes a node's rate limit and returns the measured rate in kbit/s.
    ///
    /// # Errors
    /// As [`Network::limit`].
    pub async fn unlimit(&self, node: NodeName) -> Result<Option<f64>, BackendError> {
        // Skip the removal if an earlier attempt has already removed the limit.
        if self.limits.lock().await.contains_key(&node) {
            self.backend.shape(node, None).await?;
        }
        self.limits.lock().await.remove(&node);
        speed::measure(&*self.backend, self.driver, node, None).await
    }

    /// Applies `impairment` to `links` as fault `id`. `seed` determines which packets are affected.
    /// Returns each link's measurement, or `None` if it could not be measured.
    ///
    /// # Errors
    /// Fails without effect if the backend or kernel does not support impairments.
    pub async fn impair(
        &self,
        id: u64,
        links: &BTreeSet<Cut>,
        impairment: Impairment,
        seed: u64,
    ) -> Result<Vec<(Cut, Option<Measured>)>, BackendError> {
        let mut by_sender: BTreeMap<Endpoint, BTreeSet<Endpoint>> = BTreeMap::new();
        for link in links {
            by_sender.entry(link.from).or_default().insert(link.to);
        }
        let mut started = BTreeMap::new();
        for (from, to) in by_sender {
            let number = self.next_queue.fetch_add(1, Ordering::Relaxed);
            let matches = impair::matches(from, &to, &self.addresses, self.driver);
            let sender = match from {
                Endpoint::Node(node) => self.addresses.get(&node).copied(),
                Endpoint::Clients => None,
            };
            let matches = self.ports.translate(matches, (sender, None));
            // On error, dropping `started` stops the workers that were already started.
            let stream = seed.wrapping_add(u64::from(number));
            let impairer = self.backend.impair(from, number, matches, impairment, stream).await?;
            started.insert(from, impairer);
        }
        let impaired = ImpairedLinks { links: links.clone(), impairment, impairers: started };
        self.impaired.lock().await.insert(id, impaired);
        let mut measurements = Vec::new();
        for link in links {
            let probe = || impair::probe(&*self.backend, self.driver, *link, &impairment);
            let measured = impair::confirm(&impairment, probe).await;
            if let Err(error) = &measured {
                tracing::debug!("{error}");
            }
            measurements.push((*link, measured.ok().flatten()));
        }
        Ok(measurements)
    }

    /// Removes the impairment of fault `id` and verifies that its links have recovered.
    ///
    /// # Errors
    /// Fails if a rule cannot be removed. Packets still pass, because the queue is no longer bound.
    pub async fn repair(&self, id: u64) -> Result<Repaired, BackendError> {
        let Some(impaired) = self.impaired.lock().await.remove(&id) else {
            return Ok(Repaired::default());
        };
        let ImpairedLinks { links, impairment, impairers } = impaired;
        let ending = tokio::task::spawn_blocking(move || {
            let ended = impairers.into_iter().map(|(from, one)| one.end().map(|done| (from, done)));
            ended.collect::<Result<Vec<_>, _>>()
        });
        let ended = ending.await.map_err(std::io::Error::other).and_then(|ended| ended);
        let done = ended.map_err(|error| BackendError::Failed {
            context: "cannot remove the link impairment".into(),
            reason: error.to_string(),
        })?;
        // Measure the two directions between clients and a node separately, because both bind the
        // node's client port.
        let (to_clients, others): (Vec<Cut>, Vec<Cut>) =
            links.into_iter().partition(|link| link.to == Endpoint::Clients);
        let mut links = Vec::new();
        for together in [others, to_clients] {
            let measurements =
                together.into_iter().map(|link| self.verify_repaired(link, &impairment));
            links.extend(join_all(measurements).await);
        }
        Ok(Repaired { done, links })
    }

    /// Measures a link after `removed` was removed, until other faults explain all remaining
    /// degradation or the timeout expires.
    async fn verify_repaired(&self, link: Cut, removed: &Impairment) -> RepairedLink {
        let started = Instant::now();
        loop {
            let seen = impair::probe(&*self.backend, self.driver, link, removed).await;
            // Read this after measuring, to account for faults that started during the measurement.
            let left = self.remaining_on(&link).await;
            let (measured, problem) = match (seen, left) {
                (Err(error), _) => (None, Some(error.to_string())),
                (Ok(None), _) | (_, None) => (None, None),
                (Ok(Some(seen)), Some(left)) => (Some(seen), seen.still(removed, &left)),
            };
            if problem.is_none() || started.elapsed() >= HEAL_TIMEOUT {
                return RepairedLink { link, measured, problem };
            }
        }
    }

    /// Returns the combined impairment of all active faults on a link, or `None` if it is blocked.
    async fn remaining_on(&self, link: &Cut) -> Option<Impairment> {
        if link.is_among(&self.cut_links().await) {
            return None;
        }
        let impaired = self.impaired.lock().await;
        let others = impaired.values().filter(|impaired| impaired.links.contains(link));
        let mut left =
            others.fold(Impairment::default(), |left, impaired| left.with(&impaired.impairment));
        if let Endpoint::Node(from) = link.from
            && let Some(kbit_per_s) = self.limits.lock().await.get(&from)
        {
            left.rate_kbit_per_s = *kbit_per_s;
        }
        Some(left)
    }

    /// Returns the drop rules to install before `node` starts.
    pub async fn dropped(&self, node: NodeName) -> Dropped {
        self.dropped_at(node, &union(&*self.cuts.lock().await))
    }

    /// Probes the blocked links of `node`, typically after a restart.
    pub async fn look_at(&self, node: NodeName) -> Result<Vec<LinkReport>, BackendError> {
        let cuts = self.cuts.lock().await;
        let here = Endpoint::Node(node);
        let links = union(&cuts).into_iter().filter(|cut| cut.from == here || cut.to == here);
        self.probe(&cuts, &links.collect()).await
    }

    /// Returns the links that are currently blocked.
    pub async fn cut_links(&self) -> BTreeSet<Cut> {
        union(&*self.cuts.lock().await)
    }

    async fn enforce(
        &self,
        all: &BTreeSet<Cut>,
        nodes: &BTreeSet<NodeName>,
    ) -> Result<(), BackendError> {
        let mut first_error = None;
        for node in nodes {
            let dropped = self.dropped_at(*node, all);
            if let Err(error) = self.backend.drop_packets(*node, &dropped).await {
                first_error.get_or_insert(error);
            }
        }
        first_error.map_or(Ok(()), Err)
    }

    async fn probe(
        &self,
        cuts: &BTreeMap<u64, BTreeSet<Cut>>,
        links: &BTreeSet<Cut>,
    ) -> Result<Vec<LinkReport>, BackendError> {
        let all = union(cuts);
        // Also verify that blocking one plane leaves the other open.
        let spared = links.iter().flat_map(|link| link.spared());
        let probed = links.iter().copied().chain(spared);
        let (closed, open): (BTreeSet<_>, BTreeSet<_>) =
            probed.partition(|link| link.is_among(&all));
        let mut reports = Vec::new();
        for (links, shall_pass) in [(closed, false), (open, true)] {
            let open_timeout = shall_pass.then_some(HEAL_TIMEOUT);
            let seen = measure(&*self.backend, self.driver, &links, open_timeout).await?;
            reports.extend(seen.into_iter().map(|(link, seen)| LinkReport {
                link: link.to_string(),
                shall_pass,
                passes: match seen {
                    Seen::Arrived => Passes::Yes,
                    Seen::Silent => Passes::No,
                    Seen::NoNetwork => Passes::NoNetwork,
                },
            }));
        }
        Ok(reports)
    }

    fn all_links(&self) -> BTreeSet<Cut> {
        let mut ends: Vec<Endpoint> =
            self.addresses.keys().map(|node| Endpoint::Node(*node)).collect();
        ends.push(Endpoint::Clients);
        let mut links = BTreeSet::new();
        for from in &ends {
            links.extend(ends.iter().filter(|to| *to != from).map(|to| Cut::one_way(*from, *to)));
        }
        // Omit the links between instances. Their number is quadratic, and each takes entries in
        // the kernel's neighbor table.
        let is_instance = |end| matches!(end, Endpoint::Node(node) if node.is_instance());
        links.retain(|link| !(is_instance(link.from) && is_instance(link.to)));
        links
    }
}

fn union(cuts: &BTreeMap<u64, BTreeSet<Cut>>) -> BTreeSet<Cut> {
    cuts.values().flatten().copied().collect()
}

/// Returns the nodes whose rules depend on these cuts.
fn touched(cuts: &BTreeSet<Cut>) -> BTreeSet<NodeName> {
    cuts.iter()
        .flat_map(|cut| [cut.from, cut.to])
        .filter_map(|end| match end {
            Endpoint::Node(node) => Some(node),
            Endpoint::Clients => None,
        })
        .collect()
}
