//! The part of a plan that selects a system's software and where it runs.

use std::fmt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

/// The software to install.
#[derive(Clone, Copy, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "independent options")]
pub struct Software<'a> {
    pub(crate) version: &'a str,
    pub(crate) backend: BackendKind,
    pub(crate) build: &'a BuildSource,
    pub(crate) tiered_storage: bool,
    pub(crate) remote_faults: bool,
    pub(crate) failpoints: bool,
    pub(crate) coverage: bool,
    pub(crate) node_log: Option<&'a str>,
    pub(crate) jvm_options: &'a [String],
}

/// Where the code of the nodes comes from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "BuildFields", into = "BuildFields")]
pub enum BuildSource {
    /// The system's own: a release of Kafka from Maven, or the broker in this executable.
    #[default]
    Release,
    /// A Kafka distribution, its archive, or a checkout.
    Directory(PathBuf),
    /// A container image of Kafka.
    Image(String),
    /// Another executable with the in-repo broker.
    Executable(PathBuf),
}

impl BuildSource {
    pub fn kafka_home(&self) -> Option<&Path> {
        if let Self::Directory(path) = self { Some(path) } else { None }
    }

    pub fn image(&self) -> Option<&str> {
        if let Self::Image(image) = self { Some(image) } else { None }
    }

    pub fn program(&self) -> Option<&Path> {
        if let Self::Executable(path) = self { Some(path) } else { None }
    }

    /// Returns the path of a build on this host.
    pub fn path(&self) -> Option<&Path> {
        self.kafka_home().or(self.program())
    }
}

/// The fields of a [`BuildSource`] in a plan's JSON, named after their flags.
#[derive(Serialize, Deserialize)]
struct BuildFields {
    kafka_home: Option<PathBuf>,
    kafka_image: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    program: Option<PathBuf>,
}

impl From<BuildFields> for BuildSource {
    /// A stored plan can have inherited a `kafka_home` that its run did not use.
    fn from(BuildFields { kafka_home, kafka_image, program }: BuildFields) -> Self {
        let named = kafka_image.map(Self::Image).or(program.map(Self::Executable));
        named.or(kafka_home.map(Self::Directory)).unwrap_or_default()
    }
}

impl From<BuildSource> for BuildFields {
    fn from(build: BuildSource) -> Self {
        Self {
            kafka_home: build.kafka_home().map(Path::to_owned),
            kafka_image: build.image().map(str::to_owned),
            program: build.program().map(Path::to_owned),
        }
    }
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
