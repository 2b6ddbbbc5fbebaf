//! A node: starts and stops all its parts.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use replication::controller::topics::METADATA_LOG;
use replication::types::{BrokerEpoch, NodeId};
use thiserror::Error;
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tracing::{info, warn};

use crate::admin::{self, AdminState};
use crate::blocking;
use crate::clock;
use crate::config::{Config, Listener};
use crate::control_runtime::ControlRuntime;
use crate::controller::{self, ActiveSettings, Controller};
use crate::fatal::Fatal;
use crate::lifecycle::{Lifecycle, Stage};
use crate::log::LogDirectory;
use crate::net::controllers::Controllers;
use crate::net::quorum_link::QuorumLink;
use crate::open_files::OpenFiles;
use crate::quorum::{Quorum, QuorumConfig};
use crate::replica::{Replicas, ReplicasContext};
use crate::server::limits::ConnectionLimits;
use crate::server::listener::accept;
use crate::server::listener_kind::ListenerKind;
use crate::server::services::NodeServices;

/// The maximum time for which a starting broker delays its clients. See [`await_unfencing`].
const MAX_CLIENT_DELAY: Duration = Duration::from_secs(2);

/// A startup failure or fatal runtime error.
#[derive(Debug, Error)]
pub enum NodeError {
    /// The port is in use, or the address is not local.
    #[error("cannot listen on {address} ({listener}): {reason}")]
    Listen { listener: String, address: String, reason: std::io::Error },
    /// An I/O error or invalid data on disk.
    #[error("{}: {reason}", path.display())]
    Disk { path: PathBuf, reason: String },
    /// An unrecoverable runtime error.
    #[error("{0}")]
    Broken(String),
}

/// Runs a node until `stop` completes, then hands off its partitions and closes its logs.
///
/// The future is boxed so that calling crates do not compile everything it awaits again.
pub fn run(
    config: Config,
    stop: BoxFuture<'static, ()>,
) -> BoxFuture<'static, Result<(), NodeError>> {
    Box::pin(run_until(config, stop))
}

#[cfg(feature = "seeded-bugs")]
fn enable_seeded_bugs(config: &Config) {
    for bug in &config.seeded_bugs {
        bug.switch_on();
        warn!(bug = bug.name(), "seeded bug enabled");
    }
}

async fn run_until(config: Config, stop: BoxFuture<'static, ()>) -> Result<(), NodeError> {
    blocking::node_started();
    let config = Arc::new(config);
    #[cfg(feature = "seeded-bugs")]
    enable_seeded_bugs(&config);
    if !config.without_effect.is_empty() {
        warn!(
            settings = config.without_effect.join(", "),
            "ignoring configs that have no effect in this broker"
        );
    }
    let files = OpenFiles::raise(config.limits.connections);
    let fatal = Fatal::default();
    if let Some(path) = &config.clock_offset_file {
        clock::follow_offset(path.clone()).map_err(|error| disk(path, &error))?;
    }
    let listeners = bind(&config).await?;
    let admin = bind_admin(&config).await?;
    let node = Node::open(Arc::clone(&config), files, fatal.clone()).await?;
    let (stopping, stopped) = watch::channel(false);
    node.serve(listeners, admin, &stopped)?;
    tokio::select! {
        biased;
        reason = fatal.reason() => {
            // Skip the clean shutdown, so that the next start runs full recovery.
            return Err(NodeError::Broken(reason));
        }
        // Stop if Raft fails, or the node would keep serving with permanently stale metadata.
        reason = node.services.quorum.broken() => {
            return Err(NodeError::Broken(format!("metadata log failed: {reason}")));
        }
        () = stop => {}
    }
    info!("shutting down");
    node.leave().await;
    stopping.send_replace(true);
    node.close().await
}

struct Node {
    config: Arc<Config>,
    files: OpenFiles,
    services: Arc<NodeServices>,
    lifecycle: Option<RunningLifecycle>,
    directory: LogDirectory,
    control: ControlRuntime,
    /// Closes the controller listener on drop. A controller without it would fence every broker.
    controller_listener: watch::Sender<bool>,
}

/// The task that registers the broker and sends its heartbeats.
struct RunningLifecycle {
    task: JoinHandle<()>,
    stage: watch::Receiver<Stage>,
    epoch: watch::Receiver<BrokerEpoch>,
    leave: watch::Sender<bool>,
}

impl Node {
    async fn open(config: Arc<Config>, files: OpenFiles, fatal: Fatal) -> Result<Self, NodeError> {
        let own = Arc::clone(&config);
        let open = move || LogDirectory::open(&own.log_dir, own.node, &own.cluster_id);
        let directory = blocking::run(open)
            .await
            .map_err(|error| disk(&config.log_dir, &error))?
            .map_err(|error| disk(&config.log_dir, &error))?;
        let (control, quorum) = match start_quorum(&config).await {
            Ok(started) => started,
            Err(error) => {
                keep_clean_shutdown(directory).await;
                return Err(error);
            }
        };
        let voters: BTreeMap<NodeId, String> =
            config.voters.iter().map(|(id, address)| (*id, address.to_string())).collect();
        let new_client =
            || Arc::new(Controllers::new(quorum.leadership(), Arc::default(), voters.clone()));
        let (controllers, for_heartbeats) = (new_client(), new_client());
        let controller = config.roles.controller.then(|| {
            let _context = control.handle.enter();
            start_controller(&config, files.replicas, &quorum)
        });
        let (epoch, epoch_receiver) = watch::channel(BrokerEpoch::BYPASS);
        let replicas = Replicas::open(ReplicasContext {
            config: Arc::clone(&config),
            directory: directory.clone(),
            broker_epoch: epoch_receiver.clone(),
            controllers: Arc::clone(&controllers),
            fatal,
        });
        let services = Arc::new(NodeServices::new(
            Arc::clone(&config),
            quorum,
            controller,
            controllers,
            replicas,
            epoch_receiver.clone(),
        ));
        let (applied, applied_receiver) = watch::channel(-1);
        let epoch_for_metadata = epoch_receiver.clone();
        let lifecycle = config.roles.broker.then(|| {
            let (stage, stage_receiver) = watch::channel(Stage::Starting);
            let (leave, leave_receiver) = watch::channel(false);
            let lifecycle = Lifecycle {
                config: Arc::clone(&config),
                controllers: for_heartbeats,
                applied: applied_receiver,
                epoch,
                stage,
                previous_epoch: directory.previous_epoch().unwrap_or(BrokerEpoch::BYPASS),
                leave: leave_receiver,
            };
            let rack = services.config.racks.rack.clone();
            let incarnation = directory.incarnation(&config.registered_as(rack.as_deref()));
            let identity = Some(services.quorum.identity());
            let task = control.handle.spawn(lifecycle.run_in_rack(incarnation, rack, identity));
            RunningLifecycle { task, stage: stage_receiver, epoch: epoch_receiver, leave }
        });
        if config.roles.broker {
            tokio::spawn(Arc::clone(&services).follow_metadata(epoch_for_metadata, applied));
        }
        if config.roles.controller {
            control.handle.spawn(Arc::clone(&services).notice_dead_voters());
        }
        let controller_listener = watch::Sender::new(false);
        Ok(Self { config, files, services, lifecycle, directory, control, controller_listener })
    }

    fn serve(
        &self,
        listeners: Vec<(Listener, TcpListener)>,
        admin: Option<TcpListener>,
        stopped: &watch::Receiver<bool>,
    ) -> Result<(), NodeError> {
        let limits = Arc::new(ConnectionLimits::new(&self.config, self.files.connections));
        let stage = self.lifecycle.as_ref().map(|lifecycle| lifecycle.stage.clone());
        for (listener, socket) in listeners {
            let listener_kind = listener_kind(&self.config, &listener.name);
            let awaited = stage.clone().filter(|_| listener_kind == ListenerKind::Clients);
            let (runtime, socket, stopped) = if listener_kind == ListenerKind::Controllers {
                let _context = self.control.handle.enter();
                let socket = socket.into_std().and_then(TcpListener::from_std);
                let socket = socket.map_err(|reason| listen_error(&listener, reason))?;
                (Handle::current(), socket, self.controller_listener.subscribe())
            } else {
                (Handle::current(), socket, stopped.clone())
            };
            // An observer receives the metadata log on its inter-broker listener.
            let for_quorum =
                (listener_kind == ListenerKind::Brokers).then(|| self.control.handle.clone());
            let accepting = accept(
                socket,
                (listener.name, listener_kind),
                Arc::clone(&limits),
                (Arc::clone(&self.services), for_quorum),
                stopped,
            );
            runtime.spawn(async move {
                if let Some(stage) = awaited {
                    await_unfencing(stage).await;
                }
                accepting.await;
            });
        }
        if let Some(socket) = admin {
            let admin = AdminState { services: Arc::clone(&self.services), stage };
            tokio::spawn(admin::accept(socket, admin, stopped.clone()));
        }
        info!(node = self.config.node.0, roles = ?self.config.roles, "node started");
        Ok(())
    }

    /// Performs a controlled shutdown (R28), which moves leadership to other brokers.
    async fn leave(&self) {
        let Some(lifecycle) = &self.lifecycle else { return };
        if *lifecycle.stage.borrow() == Stage::Starting {
            return;
        }
        lifecycle.leave.send_replace(true);
        let mut stage = lifecycle.stage.clone();
        let limit = self.config.times.controlled_shutdown;
        let gone = timeout(limit, stage.wait_for(|stage| *stage == Stage::Gone)).await;
        match gone {
            Ok(Ok(_)) => info!("controlled shutdown granted"),
            Ok(Err(_)) => {}
            Err(_) => warn!(
                waited_ms = limit.as_millis(),
                "controlled shutdown timed out; shutting down without it"
            ),
        }
    }

    async fn close(self) -> Result<(), NodeError> {
        let mut epoch = None;
        if let Some(lifecycle) = self.lifecycle {
            // The broker must not use an epoch that the clean shutdown marker lacks.
            lifecycle.task.abort();
            let _ = lifecycle.task.await;
            epoch = Some(*lifecycle.epoch.borrow());
        }
        self.services.replicas.close(epoch).await.map_err(|error| NodeError::Disk {
            path: self.config.log_dir.clone(),
            reason: error.to_string(),
        })?;
        self.services.quorum.shutdown().await;
        drop(self.directory);
        info!("shutdown completed");
        Ok(())
    }
}

/// Waits until the broker is unfenced. Until then its metadata may be from before its restart, and
/// show a full ISR although no replica has rejoined. The wait is limited, so that a broker that
/// cannot reach a controller can still be inspected.
async fn await_unfencing(mut stage: watch::Receiver<Stage>) {
    let _ = timeout(MAX_CLIENT_DELAY, stage.wait_for(|stage| *stage == Stage::Serving)).await;
}

fn disk(path: &std::path::Path, error: &dyn std::error::Error) -> NodeError {
    NodeError::Disk { path: path.to_owned(), reason: error.to_string() }
}

fn listener_kind(config: &Config, listener: &str) -> ListenerKind {
    if config.roles.controller && listener == config.controller_listener {
        ListenerKind::Controllers
    } else if listener == config.inter_broker_listener {
        ListenerKind::Brokers
    } else {
        ListenerKind::Clients
    }
}

/// Binds all listeners up front, so that an unreachable node fails to start.
async fn bind(config: &Config) -> Result<Vec<(Listener, TcpListener)>, NodeError> {
    let mut bound = Vec::with_capacity(config.listeners.len());
    for listener in &config.listeners {
        let host =
            if listener.address.host.is_empty() { "0.0.0.0" } else { &listener.address.host };
        let socket = TcpListener::bind((host, listener.address.port)).await;
        bound.push((listener.clone(), socket.map_err(|reason| listen_error(listener, reason))?));
    }
    Ok(bound)
}

fn listen_error(listener: &Listener, reason: std::io::Error) -> NodeError {
    let (listener, address) = (listener.name.clone(), listener.address.to_string());
    NodeError::Listen { listener, address, reason }
}

async fn bind_admin(config: &Config) -> Result<Option<TcpListener>, NodeError> {
    let Some(address) = config.admin else { return Ok(None) };
    TcpListener::bind(address).await.map(Some).map_err(|reason| NodeError::Listen {
        listener: "admin.listener".to_owned(),
        address: address.to_string(),
        reason,
    })
}

/// Writes the clean shutdown marker again after a failed start, which has changed no log.
async fn keep_clean_shutdown(directory: LogDirectory) {
    if directory.previous_epoch().is_some()
        && let Ok(Err(error)) = blocking::run(move || directory.close(None)).await
    {
        warn!(%error, "cannot restore the clean shutdown marker; the next start runs recovery");
    }
}

async fn start_quorum(config: &Config) -> Result<(ControlRuntime, Quorum), NodeError> {
    let control = ControlRuntime::start()
        .map_err(|error| NodeError::Broken(format!("cannot start threads: {error}")))?;
    let dir = config.log_dir.join(format!("{METADATA_LOG}-0"));
    let quorum_config = QuorumConfig {
        dir: dir.clone(),
        me: config.node,
        voters: config.voters.iter().map(|(id, at)| (*id, at.to_string())).collect(),
        election_timeout_ms: millis(config.times.election),
        snapshot_after_entries: config.snapshot_after_entries,
        cluster_id: config.cluster_id.clone(),
    };
    let link = Arc::new(QuorumLink::new(Arc::default()));
    let opened = control.handle.spawn(Quorum::open(quorum_config, link)).await;
    let quorum = opened.map_err(|error| disk(&dir, &error))?.map_err(|error| disk(&dir, &error))?;
    Ok((control, quorum))
}

fn start_controller(config: &Config, most_replicas: usize, quorum: &Quorum) -> Controller {
    let (controller, commands) = Controller::new();
    let settings = ActiveSettings {
        session: config.times.session,
        imbalance_check: config.auto_leader_rebalance.then_some(config.times.imbalance_check),
        leaderless_check: config.times.leaderless_check,
        elections: config.limits.elections,
        eligible_leader_replicas: config.eligible_leader_replicas,
        topic_defaults: config.topic_defaults.clone(),
        most_replicas,
        seed: u64::from(config.node.0.unsigned_abs()),
    };
    tokio::spawn(controller::run(quorum.clone(), commands, settings));
    controller
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpStream;
    use tokio::time::Instant;

    use super::*;

    #[tokio::test]
    async fn broker_without_a_controller_serves_clients_only_after_the_delay() {
        /// The length, API key, version, correlation ID and null client ID of `ApiVersions` v0.
        const REQUEST: [u8; 14] = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 255, 255];
        let dir = tempfile::tempdir().unwrap();
        let silent_controller = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let voters = format!("2@{}", silent_controller.local_addr().unwrap());
        let settings = [
            ("node.id", "1"),
            ("process.roles", "broker"),
            ("controller.quorum.voters", voters.as_str()),
            ("listeners", "CLIENT://127.0.0.1:0,BROKER://127.0.0.1:0"),
            ("log.dirs", dir.path().to_str().unwrap()),
        ];
        let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let config = Arc::new(Config::from_settings(settings.into()).unwrap());
        let listeners = bind(&config).await.unwrap();
        let address = listeners[0].1.local_addr().unwrap();
        let node = Node::open(config, OpenFiles::raise(10), Fatal::default()).await.unwrap();
        let ((_stopping, stopped), started_at) = (watch::channel(false), Instant::now());
        node.serve(listeners, None, &stopped).unwrap();
        let mut client = TcpStream::connect(address).await.unwrap();
        client.write_all(&REQUEST).await.unwrap();
        timeout(Duration::from_secs(60), client.read_u32()).await.unwrap().unwrap();
        assert!(started_at.elapsed() >= MAX_CLIENT_DELAY);
    }

    #[tokio::test(start_paused = true)]
    async fn clients_wait_for_a_fenced_broker_but_not_for_an_unfenced_one() {
        for (stage, delay) in [(Stage::Fenced, MAX_CLIENT_DELAY), (Stage::Serving, Duration::ZERO)]
        {
            let ((_sender, stage), started_at) = (watch::channel(stage), Instant::now());
            await_unfencing(stage).await;
            assert_eq!(started_at.elapsed(), delay);
        }
    }
}
