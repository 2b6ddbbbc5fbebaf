//! The `docker` backend: one container per node, on a dedicated network.
//!
//! [`Engine`] sends requests over Docker's Unix socket. Every resource is labelled with its run and
//! owning process. A `reaper` cleans up after a killed run, and so does the next run
//! ([`remove_leftovers`]). The `monitor` notices a failure of the engine.
//!
//! Docker gives a container a new network namespace at each start. As in a Kubernetes pod, an idle
//! container per node therefore holds the namespace for the whole run, and the node's containers
//! join it. Network faults then work exactly as with the namespaces backend.
//!
//! A node's entrypoint is a shell script that blocks on a FIFO in the node's directory, the gate.
//! The backend mounts the node's disk in the container and opens the gate, and the script execs the
//! node's program, through the `launcher` if file system calls are intercepted.
//!
//! An auxiliary node without an image runs as a host process in the namespace that its idle
//! container holds. It dies with the rig.
//!
//! Every rule and mount is in a namespace of the rig or of a labelled container, so removing the
//! containers of a killed rig leaves nothing on the host.

mod auxiliary;
mod base;
mod connected;
mod container;
mod context;
pub(crate) mod copy;
mod endpoint;
mod engine;
mod engine_error;
mod gate;
mod hosts;
mod image_build;
mod image_files;
mod images;
mod labels;
mod launcher;
mod leftovers;
mod monitor;
mod namespaces;
mod node_process;
mod nodes;
mod one_off;
mod output;
pub(crate) mod project;
mod reaper;
mod storage;
mod stream;
mod subnet;

pub use base::{BASE_TAG, BaseSource, ensure_base};
pub use engine::Engine;
pub(crate) use engine::EngineInfo;
pub use image_build::image_date;
pub use image_build::{ImageInfo, Progress, inspect_image};
pub use image_files::ImageFiles;
pub use images::{ImageChoice, build_broker_images, build_images, ensure_image};
pub use labels::Lifetime;
pub use launcher::run_launcher_if_requested;
pub use leftovers::{Removed, Sweep, remove_leftovers};
pub use nodes::Docker;
pub use reaper::run_reaper_if_requested;

use crate::backend::BackendError;

/// Checks that this backend can run on this host and returns the engine's version and socket.
///
/// # Errors
/// [`BackendError::Unsupported`] with a remedy.
pub async fn preflight() -> Result<EngineInfo, BackendError> {
    let engine = Engine::connect().await?;
    namespaces::check_root()?;
    Ok(engine.info().clone())
}
