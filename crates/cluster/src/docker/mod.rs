//! The `docker` backend: one container per node, on a dedicated network.
//!
//! [`Engine`] sends requests over Docker's Unix socket. Every resource is labelled with its run and
//! owning process, so the next run can clean up after a killed one ([`remove_leftovers`]).
//!
//! A container gets a new network namespace at each start. Its entrypoint is therefore a shell
//! script that blocks on a FIFO in the node's directory, the gate. The backend applies the active
//! network partitions and opens the gate, and the script execs the node's program.

mod base;
mod container;
mod context;
mod endpoint;
mod engine;
mod engine_error;
mod firewall;
mod gate;
mod image_build;
mod images;
mod labels;
mod leftovers;
mod nodes;
mod one_off;
mod stream;
mod subnet;

pub use base::{BASE_IMAGE_VARIABLE, BASE_TAG, BaseSource, ensure_base};
pub use engine::{Engine, EngineInfo};
pub use engine_error::EngineError;
pub use image_build::{ImageInfo, Progress, inspect_image};
pub use images::{ImageChoice, build_broker_images, build_images, ensure_image};
pub use labels::Lifetime;
pub use leftovers::{Removed, Sweep, remove_leftovers};
pub use nodes::Docker;

use crate::backend::BackendError;

/// Checks that this backend can run on this host and returns the engine's version and socket.
///
/// # Errors
/// [`BackendError::Unsupported`] with a remedy.
pub async fn preflight() -> Result<EngineInfo, BackendError> {
    let engine = Engine::connect().await?;
    firewall::check_root()?;
    Ok(engine.info().clone())
}
