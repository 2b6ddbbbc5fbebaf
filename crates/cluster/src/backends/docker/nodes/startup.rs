//! Creates and starts the container of a node.

use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, io};

use serde_json::{Value, json};
use tokio::time::sleep;

use super::{Container, Docker, NodeSlot, create_dirs, failed, lock};
use crate::backend::BackendError;
use crate::backends::docker::copy::{Copy, Site};
use crate::backends::docker::reaper::Reaper;
use crate::backends::docker::{container, gate, launcher, namespaces};
use crate::mechanisms::file_calls::Watched;
use crate::mechanisms::local_nodes::blocking;
use crate::nodes::node::{Launch, NodeName, NodeSpec};
use crate::shared::deadline::hard_limit;

/// Timeout for each step of a started container's entrypoint.
const ENTRYPOINT_TIMEOUT: Duration = Duration::from_secs(30);
const ENTRYPOINT_POLL: Duration = Duration::from_millis(5);

impl Docker {
    /// Creates the node's directories and a closed `gate`. Returns the create request for a
    /// container that runs `launch` behind that gate.
    pub(super) fn prepare(
        &self,
        node: &NodeSpec,
        slot: &NodeSlot,
        launch: &Launch,
        (gate, log): (&Path, Option<&Path>),
    ) -> Result<Value, BackendError> {
        create_dirs(node)
            .and_then(|()| gate::close(gate))
            .map_err(|error| failed(node.name, "create its directories", &error.to_string()))?;
        let command = gate::command(gate, log, launch);
        let mut body = self.template.member(node, launch, &command, &slot.holder);
        if let Some(mounts) = body["HostConfig"]["Mounts"].as_array_mut() {
            mounts.extend(self.shared_dirs.iter().map(|dir| container::bind(dir, dir, false)));
        }
        if let Some(image) = &self.upgrade_image
            && lock(&self.upgraded).contains(&node.name)
        {
            body["Image"] = json!(image);
        }
        Ok(body)
    }

    /// Returns the id of a container for the create request `body`. Reuses the previous container
    /// if the request is unchanged, which preserves files written outside the node's directory.
    pub(super) async fn container_for(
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
            self.remove(&old.id).await?;
            *lock(&slot.container) = None;
        }
        let name = format!("{}-{node}", self.network());
        let id = container::create(&self.engine, &name, body).await?;
        *lock(&slot.container) = Some(Container { id: id.clone(), digest });
        Ok(id)
    }

    /// Starts container `id`, mounts the node's disk in it and opens its gate. Returns its pid.
    pub(super) async fn run_container(
        &self,
        node: &NodeSpec,
        slot: &NodeSlot,
        id: &str,
        gate: &Path,
    ) -> Result<i32, BackendError> {
        self.engine.act(&format!("/containers/{id}/start"), &[]).await?;
        let Some(process) = namespaces::open(&self.engine, node.name, id, &slot.holder).await?
        else {
            return Err(self.ended_early(node.name, id).await);
        };
        let (pid, spec) = (process.pid, node.clone());
        let action = format!("mount the disk of {} in its container", node.name);
        blocking(&action, move || process.attach_disk(&spec)).await?;
        let open = || Ok(gate::try_open(gate)?.then_some(()));
        self.await_entrypoint(node.name, id, "open the startup FIFO", open).await?;
        // The reader already has the FIFO open. Unlink it so that no other process opens it.
        let _ = fs::remove_file(gate);
        Ok(pid)
    }

    /// Handles the file system calls of the launcher that reports to `socket`.
    pub(super) async fn supervise(
        &self,
        node: &NodeSpec,
        id: &str,
        pid: i32,
        socket: &UnixDatagram,
    ) -> Result<(), BackendError> {
        let step = "install the seccomp filter";
        let listener = self.await_entrypoint(node.name, id, step, || launcher::receive(socket));
        let listener = listener.await?;
        let watched = Watched { pid, dir: node.dir.clone(), killed: Arc::default() };
        let watching = self.local.file_calls(node.name)?.watch(listener, watched);
        watching.map_err(|error| failed(node.name, step, &error.to_string()))
    }

    /// Polls until the entrypoint of container `id` has reached `step`.
    async fn await_entrypoint<T>(
        &self,
        node: NodeName,
        id: &str,
        step: &str,
        poll: impl Fn() -> io::Result<Option<T>>,
    ) -> Result<T, BackendError> {
        let (started_at, mut is_alive) = (Instant::now(), true);
        loop {
            // Poll once more after an exit, because a short program may have run to completion.
            if let Some(result) = poll().map_err(|error| failed(node, step, &error.to_string()))? {
                return Ok(result);
            }
            if !is_alive {
                return Err(self.ended_early(node, id).await);
            }
            if started_at.elapsed() > hard_limit(ENTRYPOINT_TIMEOUT) {
                return Err(BackendError::Deadline {
                    node,
                    awaited: format!("its container's entrypoint to {step}"),
                    waited_ms: started_at.elapsed().as_millis(),
                });
            }
            sleep(ENTRYPOINT_POLL).await;
            let inspection = container::inspect(&self.engine, id).await?;
            is_alive = inspection.is_some_and(|inspection| inspection.state.status().is_alive());
        }
    }

    /// Starts the service of `node`. The first call starts all services, in the order of their
    /// dependencies.
    pub(super) async fn start_service(
        &self,
        copy: &Copy,
        node: NodeName,
        slot: &NodeSlot,
    ) -> Result<(), BackendError> {
        if let Some(container) = slot.container() {
            copy.await_old_session(node).await;
            return Ok(self
                .engine
                .act(&format!("/containers/{}/start", container.id), &[])
                .await?);
        }
        let mut unclaimed = self.unclaimed.lock().await;
        if unclaimed.is_none() {
            let holders =
                lock(&self.slots).iter().map(|(node, it)| (*node, it.holder.clone())).collect();
            let (network, group) = (self.network(), lock(&self.reaper).as_ref().map(Reaper::group));
            let site = Site {
                engine: &self.engine,
                network: &network,
                labels: &self.template.labels,
                group,
            };
            *unclaimed = Some(copy.up(&site, &holders).await?);
        }
        let id = unclaimed.as_mut().and_then(|all| all.remove(&node));
        let id =
            id.ok_or_else(|| failed(node, "start", "Compose has not created its container"))?;
        *lock(&slot.container) = Some(Container { id, digest: String::new() });
        Ok(())
    }

    /// Starts the container of an auxiliary node.
    pub(super) async fn start_image(
        &self,
        node: NodeName,
        id: &str,
        image: &str,
    ) -> Result<(), BackendError> {
        self.engine.act(&format!("/containers/{id}/start"), &[]).await.map_err(|error| {
            failed(node, &format!("start {image}, which must contain /bin/sh"), &error.to_string())
        })
    }

    pub(super) async fn ended_early(&self, node: NodeName, id: &str) -> BackendError {
        let detail = match container::inspect(&self.engine, id).await {
            Ok(Some(inspection)) => {
                format!("{:?} {}", inspection.state.status(), inspection.state.error)
            }
            Ok(None) => "it was removed".into(),
            Err(error) => error.to_string(),
        };
        BackendError::state(
            node,
            "start",
            &format!("its container exited before running the node: {detail}"),
        )
    }
}
