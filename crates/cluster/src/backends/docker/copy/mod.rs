//! A disposable copy of a team's Compose project, on the `docker` backend.
//!
//! | file | purpose |
//! |---|---|
//! | `compose.rs` | runs `docker compose` |
//! | `file.rs` | the resolved file: services, their names and what they need |
//! | `rewrite.rs` | derives the copy's file, from a list of allowed keys |
//! | `host_files.rs` | keeps bind mounts from writing into the team's directories |
//! | `survey.rs` | starts a copy once, to learn its nodes |
//! | `layout.rs` | what the survey has found |
//!
//! Compose creates the containers and starts them for the first time, so its dependencies and health
//! checks apply. A node joins the network namespace of the backend's idle container, which has the
//! node's names. All faults, exits and later starts then work as for the rig's own containers.
//!
//! Invariants:
//! - The copy shares no container name, port, network or volume with the original, and can write to
//!   no path of the team. Its network is internal.
//! - Every container and volume has the labels of the run, by which alone it is removed.
//! - The rewritten file has the team's secrets, so it exists only in memory.

mod compose;
mod file;
mod host_files;
mod layout;
mod rewrite;
mod survey;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv4Addr;
use std::os::unix::fs::chown;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use chrono::DateTime;
use futures_util::future::select_all;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tracing::warn;

pub use self::file::{CopyError, is_compose_file};
pub use self::layout::{Layout, SurveyedNode};
use self::rewrite::{Placement, Run};
pub use self::survey::Original;
use super::engine::Engine;
use super::hosts::HostsFile;
use super::subnet::Subnet;
use super::{one_off, output};
use crate::backend::BackendError;
use crate::mechanisms::local_nodes::blocking;
use crate::nodes::config::node_secrets::hide_named_secrets;
use crate::nodes::node::NodeName;
use crate::nodes::private_files::parent_of_originals;

const SERVICE_LABEL: &str = "com.docker.compose.service";
/// The number from which services that are no nodes get their addresses.
const FIRST_SERVICE: u32 = 100;
/// ZooKeeper ends a session at its next tick, after two seconds by default.
const SESSION_SLACK: Duration = Duration::from_secs(4);
const FOREVER: Duration = Duration::from_hours(8760);

/// The state of one run's copy.
pub(super) struct Copy {
    original: Arc<Original>,
    /// The directory that holds the node directories.
    dir: PathBuf,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    subnet: Option<Subnet>,
    hosts: HostsFile,
    /// The container of each service, once Compose has created them.
    containers: BTreeMap<String, String>,
    killed_at: BTreeMap<NodeName, Instant>,
    followers: JoinSet<()>,
}

/// The part of the backend in which a copy is started.
pub(super) struct Site<'a> {
    pub(super) engine: &'a Engine,
    /// The name of the network, which is also that of the copy's project.
    pub(super) network: &'a str,
    pub(super) labels: &'a BTreeMap<String, String>,
    /// The process group that ends with the rig.
    pub(super) group: Option<i32>,
}

impl Copy {
    pub(super) fn new(original: Arc<Original>, dir: PathBuf) -> Self {
        Self { original, dir, state: Mutex::default() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Gives the create request of the container that holds the network of `node` the node's names.
    pub(super) fn name_holder(&self, node: NodeName, network: &str, body: &mut Value) {
        let Some(found) = self.original.layout.node(node) else { return };
        let (file, name) = (&self.original.file, &found.service);
        let service = file.service(name);
        body["Hostname"] = json!(service["hostname"].as_str().unwrap_or(name));
        body["Domainname"] = service["domainname"].clone();
        body["HostConfig"]["Sysctls"] = service["sysctls"].clone();
        body["NetworkingConfig"]["EndpointsConfig"][network]["Aliases"] = json!(file.names(name));
    }

    /// Lets this process resolve the names of the nodes to the copy, and never to the original.
    pub(super) fn resolve_names(&self, subnet: Subnet) -> Result<(), BackendError> {
        let Original { file, layout, .. } = &*self.original;
        let mut entries = Vec::new();
        for (node, found) in layout.named_nodes() {
            let names = file.names(&found.service).into_iter().chain(found.host_alias.clone());
            entries.extend(names.filter_map(|name| Some((node, name, subnet.node(node)?))));
        }
        let mut state = self.state();
        (state.subnet, state.hosts) = (Some(subnet), HostsFile::mount_isolated(entries)?);
        Ok(())
    }

    /// Creates and starts all services. `holders` have the networks of the nodes. Returns the
    /// container of each node.
    pub(super) async fn up(
        &self,
        site: &Site<'_>,
        holders: &BTreeMap<NodeName, String>,
    ) -> Result<BTreeMap<NodeName, String>, BackendError> {
        let layout = &self.original.layout;
        let subnet = self.state().subnet;
        let subnet = subnet.ok_or_else(|| BackendError::cannot("start the copy", &"no network"))?;
        let mut placements = service_placements(subnet, layout.services.iter());
        for (node, found) in layout.named_nodes() {
            let data = self.dir.join(node.to_string()).join("data");
            let (user, group) = found.owner;
            fs::create_dir_all(&data)
                .and_then(|()| chown(&data, Some(user), Some(group)))
                .map_err(|error| BackendError::cannot("create a data directory", &error))?;
            let placement = Placement {
                address: subnet.node(node).unwrap_or(Ipv4Addr::UNSPECIFIED),
                holder: holders.get(&node).cloned(),
                data: found.log_dir.clone().map(|target| (data, target)),
            };
            placements.insert(found.service.clone(), placement);
        }
        let started = start(&self.original, site, &placements).await;
        let containers = containers(site).await?;
        self.state().containers.clone_from(&containers);
        for (service, id) in &containers {
            let node = layout.named_nodes().find(|(_, it)| it.service == *service);
            let name = node.map_or_else(|| format!("service-{service}"), |it| it.0.to_string());
            let log = parent_of_originals(&self.dir.join(name)).join("logs/stdout.log");
            let (engine, id, service) = (site.engine.clone(), id.clone(), service.clone());
            self.state().followers.spawn(async move {
                let followed =
                    output::follow(&engine, &id, DateTime::UNIX_EPOCH, &log, hide_named_secrets);
                if let Err(error) = followed.await {
                    warn!("cannot store the output of {service}: {error}");
                }
            });
        }
        if let Err(error) = started {
            let reason = error + &survey::failures(site.engine, &containers).await;
            return Err(BackendError::cannot("start the copy", &reason));
        }
        let nodes = layout.named_nodes();
        Ok(nodes
            .filter_map(|(node, it)| Some((node, containers.get(&it.service)?.clone())))
            .collect())
    }

    pub(super) fn note_kill(&self, node: NodeName) {
        self.state().killed_at.insert(node, Instant::now());
    }

    /// Waits until `node` may start again. By design, a broker exits if ZooKeeper still has the session
    /// of its killed predecessor.
    pub(super) async fn await_old_session(&self, node: NodeName) {
        let found = self.original.layout.node(node).filter(|it| it.uses_zookeeper);
        let killed_at = self.state().killed_at.remove(&node);
        if let Some((found, killed_at)) = found.zip(killed_at) {
            tokio::time::sleep_until((killed_at + found.session_timeout + SESSION_SLACK).into())
                .await;
        }
    }

    /// Resolves once a service that the nodes need has failed. The nodes are not to blame for what
    /// follows.
    pub(super) async fn service_failure(&self, engine: &Engine) -> String {
        let containers = loop {
            let containers = self.state().containers.clone();
            if !containers.is_empty() {
                break containers;
            }
            tokio::time::sleep(Duration::from_millis(250)).await;
        };
        let services = self.original.layout.services.iter();
        let exits = services.filter_map(|name| Some((name, containers.get(name)?)));
        let exits = exits.map(|(name, id)| {
            Box::pin(async move {
                match one_off::wait(engine, id, FOREVER).await {
                    Ok(Some(code)) if code != 0 => {
                        format!("the service {name} has exited with code {code}")
                    }
                    // A job has done its work, or the monitor reports the engine.
                    _ => std::future::pending().await,
                }
            })
        });
        let exits: Vec<_> = exits.collect();
        if exits.is_empty() { std::future::pending().await } else { select_all(exits).await.0 }
    }

    /// Stops copying the output, and restores the host's names.
    pub(super) fn release(&self) -> Result<(), BackendError> {
        std::mem::take(&mut *self.state()).hosts.unmount()
    }
}

/// Gives each of `services` an address, and a network namespace of its own.
fn service_placements<'a>(
    subnet: Subnet,
    services: impl Iterator<Item = &'a String>,
) -> BTreeMap<String, Placement> {
    let placed = services.zip(FIRST_SERVICE..).filter_map(|(name, number)| {
        let address = subnet.node(NodeName::new(number))?;
        Some((name.clone(), Placement { address, holder: None, data: None }))
    });
    placed.collect()
}

/// Starts the services that have `placements`, and waits for those on which others depend.
async fn start(
    original: &Original,
    site: &Site<'_>,
    placements: &BTreeMap<String, Placement>,
) -> Result<(), String> {
    let body = json!({ "Name": format!("{}-host-files", site.network), "Labels": site.labels });
    let volume: Value =
        site.engine.create("/volumes/create", &[], &body).await.map_err(|it| it.to_string())?;
    let private = PathBuf::from(volume["Mountpoint"].as_str().ok_or("a volume has no path")?);
    let sources = original.file.writable_binds(placements.keys());
    let copies = blocking("copy a mounted path", move || host_files::copy_all(&sources, &private));
    let copies = copies.await.map_err(|error| error.to_string())?;
    let (name, labels, images) = (site.network, site.labels, &original.images);
    let run = Run { name, labels, images, placements, copies: &copies };
    compose::up(site, &rewrite::rewrite(&original.file, &run)).await
}

/// Returns the container of each service that Compose has created.
async fn containers(site: &Site<'_>) -> Result<BTreeMap<String, String>, BackendError> {
    let filters = json!({ "label": [format!("com.docker.compose.project={}", site.network)] });
    let query = [("all", "1"), ("filters", &filters.to_string())];
    let found: Vec<Value> = site.engine.get("/containers/json", &query).await?;
    let named = found.iter().filter_map(|it| {
        Some((it["Labels"][SERVICE_LABEL].as_str()?.to_owned(), it["Id"].as_str()?.to_owned()))
    });
    Ok(named.collect())
}
