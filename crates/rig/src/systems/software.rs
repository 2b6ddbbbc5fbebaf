//! The part of a plan that selects a system's software and where it runs.

use std::fmt;
use std::path::Path;

use serde::{Deserialize, Serialize};

/// The software to install.
#[derive(Clone, Copy, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "independent options")]
pub struct Software<'a> {
    pub(crate) version: &'a str,
    pub(crate) backend: BackendKind,
    /// The executable with the in-repo broker, or `None` for this one.
    pub(crate) program: Option<&'a Path>,
    pub(crate) kafka_home: Option<&'a Path>,
    pub(crate) kafka_image: Option<&'a str>,
    pub(crate) tiered_storage: bool,
    pub(crate) remote_faults: bool,
    pub(crate) failpoints: bool,
    pub(crate) coverage: bool,
    pub(crate) node_log: Option<&'a str>,
    pub(crate) jvm_options: &'a [String],
}

/// The backend that runs the nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum BackendKind {
    /// Processes in Linux namespaces; needs neither a daemon nor root.
    #[default]
    Namespaces,
    /// Docker containers.
    Docker,
}

impl fmt::Display for BackendKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(match self {
            Self::Namespaces => "namespaces",
            Self::Docker => "docker",
        })
    }
}
