//! Applies `--command-config` to this process, and keeps its text for the supervisor.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use cluster::security;
use rig::process::exit::Failure;
use rig::process::text_file::written_text;
use serde::{Deserialize, Serialize};

use super::command_config;

static INSTALLED: OnceLock<Credentials> = OnceLock::new();

/// The file of `--command-config`, which may be a pipe and so is read only once. Serialize it only
/// to pass it to another process.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Credentials {
    path: PathBuf,
    text: String,
}

impl Credentials {
    pub(super) fn read(path: &Path) -> Result<Self, Failure> {
        Ok(Self { path: path.to_owned(), text: written_text(path)? })
    }

    /// Applies the settings to all later connections.
    pub(super) fn install(self) -> Result<(), Failure> {
        let settings = command_config::parse(&self.text, &self.path)?;
        if security::install(settings) && INSTALLED.set(self).is_ok() {
            return Ok(());
        }
        Err(Failure::internal("this process is already connected to a cluster"))
    }

    pub(super) fn installed() -> Option<Self> {
        INSTALLED.get().cloned()
    }
}
