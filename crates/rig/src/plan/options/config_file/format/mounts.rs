//! Finds the properties files among the mounts of a service.

use super::yaml::Node;
use crate::plan::options::config_file::source::{Location, Source};

const SERVER_FILE: &str = "server.properties";
/// The directories in which an image looks for the properties of its node.
const CONFIG_DIRS: &str = "/mnt/shared/config /opt/kafka/config /opt/kafka/config/kraft /etc/kafka \
    /etc/kafka/docker /etc/kafka/kraft /bitnami/kafka/config /opt/bitnami/kafka/config";
/// The parts of the names that such properties and their templates have.
const CONFIG_FILES: [&str; 4] =
    [SERVER_FILE, "kafka.properties", "broker.properties", "controller.properties"];

/// An entry of `volumes`, `configs` or `secrets`.
pub(super) struct Mount {
    pub(super) at: Location,
    /// The path on the host, if it is a bind mount.
    source: Option<String>,
    target: String,
}

/// A mount that has the properties of a node.
pub(super) struct MountedFile<'a> {
    pub(super) at: &'a Location,
    /// The file on the host, if that is known.
    pub(super) path: Option<String>,
    pub(super) is_in_command: bool,
}

impl Mount {
    pub(super) fn parse(
        file: Source<'_>,
        entry: &Node,
        interpolate: impl Fn(&str) -> String,
    ) -> Self {
        let field = |name| entry.text_at(name).map_or_default(&interpolate);
        let (source, target) = match entry.text().map(&interpolate) {
            Some(text) => {
                let mut parts = text.split(':').map(str::to_owned);
                (parts.next().unwrap_or_default(), parts.next().unwrap_or_default())
            }
            None => (field("source"), field("target")),
        };
        // A config or a secret is mounted under its name.
        let target = if target.is_empty() { &source } else { &target };
        Self {
            at: file.at(entry.line),
            source: source.starts_with(['.', '/', '~']).then(|| file.sibling(&source)),
            target: target.trim_end_matches('/').to_owned(),
        }
    }

    /// Returns the node's properties in this mount. `arguments` are the words of its command.
    pub(super) fn properties<'a>(
        &self,
        arguments: impl Iterator<Item = &'a str>,
    ) -> Option<MountedFile<'_>> {
        let named = arguments.filter(|it| it.ends_with(".properties")).find_map(|path| {
            path.strip_prefix(&self.target).filter(|rest| rest.is_empty() || rest.starts_with('/'))
        });
        let below = match named {
            Some(rest) => rest.to_owned(),
            None if CONFIG_FILES.iter().any(|it| self.target.contains(it)) => String::new(),
            None if CONFIG_DIRS.split(' ').any(|it| it == self.target) => format!("/{SERVER_FILE}"),
            None => return None,
        };
        let path = self.source.as_ref().map(|it| format!("{}{below}", it.trim_end_matches('/')));
        Some(MountedFile { at: &self.at, path, is_in_command: named.is_some() })
    }
}
