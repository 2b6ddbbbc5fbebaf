//! The `Backend` implementation for Docker.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::net::{Ipv4Addr, UdpSocket};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use nix::sys::signal::{self, kill};
use nix::unistd::{Pid, getegid, geteuid};
use serde_json::Value;
use tokio::time::sleep;

use super::container::{self, Attachment, ContainerTemplate};
use super::engine::Engine;
use super::engine_error::EngineError;
use super::firewall::{self, ContainerNetwork};
use super::gate;
use super::labels::{self, Lifetime, Owner};
use super::leftovers::remove_run;
use super::{one_off, subnet};
use crate::backend::{Backend, BackendError, Output, Signal, Status};
use crate::node::{Launch, NodeName, NodeSpec};
use crate::packets::Dropped;

/// Timeout for a started container's wrapper script to open the gate FIFO.
const GATE_TIMEOUT: Duration = Duration::from_secs(30);
const GATE_POLL: Duration = Duration::from_millis(5);

/// The `docker` backend: the containers and the network of one run.
pub struct Docker {
    engine: Engine,
    run: String,
    template: ContainerTemplate,
    slots: Mutex<BTreeMap<NodeName, Arc<NodeSlot>>>,
    /// Counter for the names of one-off containers.
    one_offs: AtomicU64,
}

struct NodeSlot {
    address: Ipv4Addr,
    container: Mutex<Option<Container>>,
    /// Port redirects to install in each new network namespace.
    redirects: Mutex<BTreeMap<u16, u16>>,
    /// Held while starting a container, or running a one-off container, at the node's address.
    address_in_use: tokio::sync::Mutex<()>,
}

#[derive(Clone)]
struct Container {
    id: String,
    digest: String,
}

impl Docker {
    /// Creates a backend without nodes for `run`, whose containers will use `image`.
    ///
    /// # Errors
    /// Returns [`BackendError::Failed`] if `run` is not valid in a container name, or
    /// [`BackendError::Unsupported`] without root.
    pub fn new(
        engine: Engine,
        run: &str,
        image: &str,
        lifetime: Lifetime,
    ) -> Result<Self, BackendError> {
        let fits = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
        if run.is_empty() || run.len() > 100 || !run.chars().all(fits) {
            return Err(BackendError::Failed {
                context: format!("run ID `{run}` is not valid in a container name"),
                reason: "expected 1 to 100 letters, digits, `_`, `.` or `-`".into(),
            });
        }
        firewall::check_root()?;
        Ok(Self {
            engine,
            run: run.to_owned(),
            template: ContainerTemplate {
                image: image.to_owned(),
                user: format!("{}:{}", geteuid(), getegid()),
                labels: labels::of_run(run, &Owner::current(lifetime)),
            },
            slots: Mutex::default(),
            one_offs: AtomicU64::new(0),
        })
    }

    /// Returns the network's name, which is also the prefix of all container names.
    fn network(&self) -> String {
        format!("highwater-{}", self.run)
    }

    fn next_name(&self, node: NodeName, what: &str) -> String {
        let number = self.one_offs.fetch_add(1, Ordering::Relaxed);
        format!("{}-{node}-{what}-{number}", self.network())
    }

    fn slot(&self, node: NodeName, action: &'static str) -> Result<Arc<NodeSlot>, BackendError> {
        lock(&self.slots)
            .get(&node)
            .cloned()
            .ok_or_else(|| state(node, action, "no such node in this cluster"))
    }

    async fn status_of(&self, node: NodeName, slot: &NodeSlot) -> Result<Status, BackendError> {
        let Some(container) = slot.container() else {
            return Ok(Status::NotStarted);
        };
        match container::inspect(&self.engine, &container.id).await? {
            Some(inspection) => Ok(inspection.state.status()),
            None => Err(state(node, "get its status", "its container was removed externally")),
        }
    }

    /// Returns the container id and status of a running or paused node.
    async fn alive(
        &self,
        node: NodeName,
        action: &'static str,
    ) -> Result<(String, Status), BackendError> {
        let slot = self.slot(node, action)?;
        let status = self.status_of(node, &slot).await?;
        match (slot.container(), status) {
            (Some(container), status) if status.is_alive() => Ok((container.id, status)),
            (Some(_), Status::Exited { .. }) => Err(state(node, action, "its process has exited")),
            _ => Err(state(node, action, "it was never started")),
        }
    }

    /// Returns a handle to the container's network namespace.
    fn network_of<'a>(&'a self, node: NodeName, container: &'a str) -> ContainerNetwork<'a> {
        ContainerNetwork { engine: &self.engine, node, container }
    }

    /// Returns the id of a container for the create request `body`. Reuses the previous container
    /// if the request is unchanged, which preserves files written outside the node's directory.
    async fn container_for(
        &self,
        node: NodeName,
        slot: &NodeSlot,
        body: &Value,
    ) -> Result<String, BackendError> {
        let digest = container::digest(body);
        if let Some(old) = slot.container() {
            if old.digest == digest && container::inspect(&self.engine, &old.id).await?.is_some() {
                return Ok(old.id);
            }
            container::remove(&self.engine, &old.id).await?;
            *lock(&slot.container) = None;
        }
        let name = format!("{}-{node}", self.network());
        let id = container::create(&self.engine, &name, body).await?;
        *lock(&slot.container) = Some(Container { id: id.clone(), digest });
        Ok(id)
    }

    /// Installs the drop rules in a started container, then opens its gate.
    async fn release(
        &self,
        node: &NodeSpec,
        id: &str,
        dropped: &Dropped,
    ) -> Result<(), BackendError> {
        if !self.network_of(node.name, id).drop_packets(dropped).await? {
            return Err(self.ended_early(node.name, id).await);
        }
        let redirects = lock(&self.slot(node.name, "start")?.redirects).clone();
        for (port, to) in redirects {
            self.network_of(node.name, id).redirect(port, to).await?;
        }
        let gate = gate::path(node);
        let started_at = Instant::now();
        loop {
            match gate::try_open(&gate) {
                Ok(true) => break,
                Ok(false) => {}
                Err(error) => {
                    return Err(failed(node.name, "open its startup FIFO", &error.to_string()));
                }
            }
            let inspection = container::inspect(&self.engine, id).await?;
            if !inspection.is_some_and(|inspection| inspection.state.status().is_alive()) {
                return Err(self.ended_early(node.name, id).await);
            }
            if started_at.elapsed() > GATE_TIMEOUT {
                return Err(BackendError::Deadline {
                    node: node.name,
                    awaited: "its container's entrypoint to open the startup FIFO".into(),
                    waited_ms: started_at.elapsed().as_millis(),
                });
            }
            sleep(GATE_POLL).await;
        }
        // The reader already has the FIFO open. Unlink it so that no other process opens it.
        let _ = fs::remove_file(gate);
        Ok(())
    }

    async fn ended_early(&self, node: NodeName, id: &str) -> BackendError {
        let detail = match container::inspect(&self.engine, id).await {
            Ok(Some(inspection)) => {
                format!("{:?} {}", inspection.state.status(), inspection.state.error)
            }
            Ok(None) => "it was removed".into(),
            Err(error) => error.to_string(),
        };
        state(node, "start", &format!("its container exited before running the node: {detail}"))
    }
}

impl NodeSlot {
    fn container(&self) -> Option<Container> {
        lock(&self.container).clone()
    }
}

#[async_trait]
impl Backend for Docker {
    fn name(&self) -> &'static str {
        "docker"
    }

    async fn create_network(
        &self,
        nodes: &[NodeName],
    ) -> Result<(Vec<Ipv4Addr>, Ipv4Addr), BackendError> {
        if !lock(&self.slots).is_empty() {
            return Err(BackendError::Failed {
                context: "cannot create the network".into(),
                reason: "it already exists".into(),
            });
        }
        let name = self.network();
        let block = subnet::create(&self.engine, &name, &self.template.labels).await?;
        let mut addresses = Vec::new();
        let mut slots = BTreeMap::new();
        for node in nodes {
            let address = block.node(*node).ok_or_else(|| {
                failed(*node, "allocate an address", "the subnet is limited to 244 nodes")
            })?;
            addresses.push(address);
            let slot = NodeSlot {
                address,
                container: Mutex::default(),
                redirects: Mutex::default(),
                address_in_use: tokio::sync::Mutex::default(),
            };
            slots.insert(*node, Arc::new(slot));
        }
        *lock(&self.slots) = slots;
        Ok((addresses, block.driver()))
    }

    async fn start(
        &self,
        node: &NodeSpec,
        launch: &Launch,
        dropped: &Dropped,
    ) -> Result<(), BackendError> {
        let slot = self.slot(node.name, "start")?;
        let _address = slot.address_in_use.lock().await;
        if self.status_of(node.name, &slot).await?.is_alive() {
            return Err(state(node.name, "start", "it is already running"));
        }
        create_dirs(node)
            .and_then(|()| gate::close(&gate::path(node)))
            .map_err(|error| failed(node.name, "create its directories", &error.to_string()))?;
        let body = self.template.node(node, launch, &self.network());
        let id = self.container_for(node.name, &slot, &body).await?;
        let started = match self.engine.act(&format!("/containers/{id}/start"), &[]).await {
            Ok(()) => self.release(node, &id, dropped).await,
            Err(error) => Err(error.into()),
        };
        if started.is_err() {
            // Remove the container. Otherwise its wrapper script, still blocked on the gate FIFO,
            // would be reported as a running node.
            let killed = container::remove(&self.engine, &id).await;
            if killed.is_ok() {
                *lock(&slot.container) = None;
            }
        }
        started
    }

    async fn exec(
        &self,
        node: &NodeSpec,
        launch: &Launch,
        deadline: Duration,
    ) -> Result<Output, BackendError> {
        let slot = self.slot(node.name, "run a command")?;
        create_dirs(node)
            .map_err(|error| failed(node.name, "create its directories", &error.to_string()))?;
        let address = slot.address_in_use.lock().await;
        let alive = self.status_of(node.name, &slot).await?.is_alive();
        let (attachment, address) = match slot.container() {
            Some(container) if alive => {
                drop(address);
                (Attachment::Container(container.id), None)
            }
            _ => (Attachment::Network(self.network()), Some(address)),
        };
        let body = self.template.one_off(node, launch, &attachment);
        let name = self.next_name(node.name, "exec");
        let output = one_off::run(&self.engine, &name, &body, deadline).await?;
        drop(address);
        output.ok_or_else(|| BackendError::Deadline {
            node: node.name,
            awaited: format!("`{}` to exit", launch.argv.first().map_or("", String::as_str)),
            waited_ms: deadline.as_millis(),
        })
    }

    async fn signal(&self, node: NodeName, signal: Signal) -> Result<(), BackendError> {
        let (name, action) = match signal {
            Signal::Term => ("SIGTERM", "send SIGTERM"),
            Signal::Kill => ("SIGKILL", "send SIGKILL"),
            Signal::Quit => ("SIGQUIT", "send SIGQUIT"),
        };
        let (id, status) = self.alive(node, action).await?;
        if let (Status::Paused { pid }, Signal::Term) = (status, signal) {
            // Signal the process directly, so that the signal stays pending until the node is
            // resumed. Signalling through Docker would unpause the container.
            return kill(Pid::from_raw(pid), signal::Signal::SIGTERM)
                .map_err(|error| failed(node, action, &error.to_string()));
        }
        let path = format!("/containers/{id}/kill");
        match self.engine.act(&path, &[("signal", name)]).await {
            Err(EngineError::Refused { status: 404 | 409, .. }) => {
                Err(state(node, action, "its process has exited"))
            }
            other => other.map_err(Into::into),
        }
    }

    async fn pause(&self, node: NodeName) -> Result<(), BackendError> {
        match self.alive(node, "pause").await? {
            (id, Status::Running { .. }) => {
                Ok(self.engine.act(&format!("/containers/{id}/pause"), &[]).await?)
            }
            _ => Ok(()),
        }
    }

    async fn resume(&self, node: NodeName) -> Result<(), BackendError> {
        match self.alive(node, "resume").await? {
            (id, Status::Paused { .. }) => {
                Ok(self.engine.act(&format!("/containers/{id}/unpause"), &[]).await?)
            }
            _ => Ok(()),
        }
    }

    async fn status(&self, node: NodeName) -> Result<Status, BackendError> {
        self.status_of(node, &*self.slot(node, "get its status")?).await
    }

    async fn wait_exit(&self, node: NodeName, deadline: Duration) -> Result<i32, BackendError> {
        let action = "wait for its exit";
        let slot = self.slot(node, action)?;
        let container =
            slot.container().ok_or_else(|| state(node, action, "it was never started"))?;
        one_off::wait(&self.engine, &container.id, deadline).await?.ok_or_else(|| {
            BackendError::Deadline {
                node,
                awaited: "its process to exit".into(),
                waited_ms: deadline.as_millis(),
            }
        })
    }

    async fn was_killed_by_others(&self, node: NodeName) -> Result<bool, BackendError> {
        let Some(container) = self.slot(node, "get its status")?.container() else {
            return Ok(false);
        };
        let inspection = container::inspect(&self.engine, &container.id).await?;
        Ok(inspection.is_some_and(|inspection| inspection.state.oom_killed))
    }

    async fn drop_packets(&self, node: NodeName, dropped: &Dropped) -> Result<(), BackendError> {
        match self.slot(node, "use its network")?.container() {
            Some(container) => {
                self.network_of(node, &container.id).drop_packets(dropped).await.map(drop)
            }
            None => Ok(()),
        }
    }

    async fn redirect(&self, node: NodeName, port: u16, to: u16) -> Result<(), BackendError> {
        lock(&self.slot(node, "use its network")?.redirects).insert(port, to);
        Ok(())
    }

    async fn open_udp(&self, node: NodeName, port: u16) -> Result<Option<UdpSocket>, BackendError> {
        let slot = self.slot(node, "use its network")?;
        match slot.container() {
            Some(container) => {
                self.network_of(node, &container.id).open_udp(slot.address, port).await
            }
            None => Ok(None),
        }
    }

    async fn collect(&self, node: &NodeSpec) -> Result<Vec<PathBuf>, BackendError> {
        let Some(container) = self.slot(node.name, "collect diagnostics")?.container() else {
            return Ok(Vec::new());
        };
        let path = format!("/containers/{}/json", container.id);
        let Some(inspection) = self.engine.find::<Value>(&path).await? else {
            return Ok(Vec::new());
        };
        let file = node.logs_dir().join("container.json");
        fs::write(&file, format!("{inspection:#}\n"))
            .map_err(|error| failed(node.name, "write container.json", &error.to_string()))?;
        Ok(vec![file])
    }

    async fn destroy(&self) -> Result<(), BackendError> {
        remove_run(&self.engine, &self.run).await?;
        lock(&self.slots).clear();
        Ok(())
    }
}

fn create_dirs(node: &NodeSpec) -> io::Result<()> {
    [node.config_dir(), node.data_dir(), node.logs_dir()].iter().try_for_each(fs::create_dir_all)
}

/// Locks a mutex, ignoring poisoning. The protected data is never left partially updated.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn state(node: NodeName, action: &'static str, reason: &str) -> BackendError {
    BackendError::State { node, action, reason: reason.to_owned() }
}

fn failed(node: NodeName, action: &str, reason: &str) -> BackendError {
    BackendError::Failed { context: format!("{node}: cannot {action}"), reason: reason.to_owned() }
}
