//! A Compose file, as `docker compose config --format json` prints it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::{Map, Value};

use crate::backend::BackendError;

/// The ends of the variables that the published images read, and that only a node has.
const NODE_VARIABLES: [&str; 2] = ["_PROCESS_ROLES", "_ADVERTISED_LISTENERS"];

/// The reason why a Compose file cannot be copied.
#[derive(Debug, thiserror::Error)]
pub enum CopyError {
    #[error(transparent)]
    Engine(#[from] BackendError),
    /// Compose rejects the file.
    #[error("{0}")]
    Invalid(String),
    #[error("{0}")]
    Unsuitable(String),
    #[error("{0}")]
    NotStarted(String),
}

/// Returns true if `path` has the extension of a Compose file.
pub fn is_compose_file(path: &Path) -> bool {
    let extension = path.extension().unwrap_or_default();
    ["yml", "yaml"].iter().any(|it| extension.eq_ignore_ascii_case(it))
}

pub(super) fn fields(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flat_map(Map::iter)
}

pub(super) fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Returns true if `text` has `host` before a port.
fn names_host(text: &str, host: &str) -> bool {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"._-:".contains(c));
    words
        .filter_map(|word| word.rsplit_once(':'))
        .any(|(name, port)| name.eq_ignore_ascii_case(host) && port.parse::<u16>().is_ok())
}

/// A resolved project. It is not `Debug`, because it may hold credentials.
pub(super) struct ComposeFile(pub(super) Value);

impl ComposeFile {
    pub(super) fn service(&self, name: &str) -> &Value {
        &self.0["services"][name]
    }

    /// Returns the services that `docker compose up` starts.
    pub(super) fn services(&self) -> impl Iterator<Item = &String> {
        let is_on = |service: &Value| service["scale"] != 0 && service["deploy"]["replicas"] != 0;
        fields(&self.0["services"]).filter(move |(_, it)| is_on(it)).map(|(name, _)| name)
    }

    /// Returns the name that Compose gives the image of `service`.
    pub(super) fn image(&self, service: &str) -> String {
        let built = || format!("{}-{service}", self.0["name"].as_str().unwrap_or_default());
        self.service(service)["image"].as_str().map_or_else(built, str::to_owned)
    }

    /// Returns every name at which the original's containers reach `service`.
    pub(super) fn names(&self, name: &str) -> BTreeSet<String> {
        let service = self.service(name);
        let text = |key: &str| service[key].as_str().map(str::to_owned);
        let numbered = format!("{}-{name}-1", self.0["name"].as_str().unwrap_or_default());
        let full = text("hostname").zip(text("domainname")).map(|(a, b)| format!("{a}.{b}"));
        let aliases = fields(&service["networks"]).flat_map(|(_, it)| items(&it["aliases"]));
        let links = fields(&self.0["services"]).flat_map(|(_, other)| items(&other["links"]));
        let linked = links.filter_map(|it| it.as_str()?.strip_prefix(name)?.strip_prefix(':'));
        let own = [Some(name.to_owned()), text("container_name").or(Some(numbered))];
        let others = aliases.filter_map(Value::as_str).chain(linked).map(str::to_owned);
        let short: Vec<String> = own.into_iter().flatten().chain(others).collect();
        let networks =
            fields(&service["networks"]).map(|(key, _)| &self.0["networks"][key]["name"]);
        let qualified = networks
            .filter_map(Value::as_str)
            .flat_map(|network| short.iter().map(move |it| format!("{it}.{network}")));
        let names = qualified.chain(short.clone()).chain(text("hostname")).chain(full);
        names.filter(|it| !it.contains(char::is_whitespace) && it != "localhost").collect()
    }

    /// Returns the addresses that the file fixes for `service`.
    pub(super) fn fixed_addresses(&self, service: &str) -> impl Iterator<Item = &str> {
        let networks = fields(&self.service(service)["networks"]);
        networks.filter_map(|(_, it)| it["ipv4_address"].as_str())
    }

    /// Returns the variables and the command of `service`, by name.
    pub(super) fn texts(&self, service: &str) -> Vec<(String, String)> {
        let service = self.service(service);
        let words = items(&service["entrypoint"]).chain(items(&service["command"]));
        let command = words.filter_map(Value::as_str).collect::<Vec<_>>().join(" ");
        let variables = fields(&service["environment"])
            .filter_map(|(name, value)| Some((name.clone(), value.as_str()?.replace("$$", "$"))));
        variables.chain([("command".to_owned(), command)]).collect()
    }

    /// Returns true if the variables of `service` configure a node.
    pub(super) fn declares_node(&self, service: &str) -> bool {
        let mut variables = fields(&self.service(service)["environment"]);
        variables.any(|(name, _)| NODE_VARIABLES.iter().any(|it| name.ends_with(it)))
    }

    /// Returns true if both run the same program of the same image.
    pub(super) fn run_alike(&self, one: &str, other: &str) -> bool {
        let is_same = |key: &&str| self.service(one)[*key] == self.service(other)[*key];
        self.image(one) == self.image(other) && ["entrypoint", "command"].iter().all(is_same)
    }

    /// Returns the services that may be nodes. Only their processes can tell.
    pub(super) fn candidates(&self) -> BTreeSet<String> {
        let declared: Vec<_> = self.services().filter(|it| self.declares_node(it)).collect();
        let may_be_node = |name: &&String| {
            declared.is_empty() || declared.iter().any(|it| self.image(it) == self.image(name))
        };
        self.services().filter(may_be_node).cloned().collect()
    }

    /// Returns the services to whose ports one of `texts` refers.
    pub(super) fn named_in(&self, texts: &[String]) -> BTreeSet<String> {
        let is_named = |service: &&String| {
            let fixed = self.fixed_addresses(service).map(str::to_owned);
            let mut hosts = self.names(service).into_iter().chain(fixed);
            hosts.any(|host| texts.iter().any(|text| names_host(text, &host)))
        };
        self.services().filter(is_named).cloned().collect()
    }

    /// Returns `services` and all on which they depend.
    pub(super) fn with_dependencies(&self, mut services: BTreeSet<String>) -> BTreeSet<String> {
        let mut pending = Vec::from_iter(services.clone());
        while let Some(name) = pending.pop() {
            for (needed, _) in fields(&self.service(&name)["depends_on"]) {
                if self.services().any(|it| it == needed) && services.insert(needed.clone()) {
                    pending.push(needed.clone());
                }
            }
        }
        services
    }

    /// Returns `nodes` and the services that they need: their dependencies, and those that their
    /// `configs` name, such as ZooKeeper. One that depends on a node is a client.
    pub(super) fn needed_by(
        &self,
        nodes: &BTreeSet<String>,
        configs: &[String],
    ) -> BTreeSet<String> {
        let is_client =
            |name: &String| !self.with_dependencies([name.clone()].into()).is_disjoint(nodes);
        let mut needed = nodes.clone();
        let mut texts = configs.to_vec();
        loop {
            needed = self.with_dependencies(needed);
            texts.extend(needed.iter().flat_map(|it| self.texts(it)).map(|(_, text)| text));
            let count = needed.len();
            needed.extend(self.named_in(&texts).into_iter().filter(|it| !is_client(it)));
            if needed.len() == count {
                return needed;
            }
        }
    }

    /// Returns the host's paths that `service` mounts, and whether each is read-only.
    pub(super) fn binds(&self, service: &str) -> impl Iterator<Item = (PathBuf, bool)> {
        let binds = items(&self.service(service)["volumes"]).filter(|it| it["type"] == "bind");
        binds.map(|it| (path_of(&it["source"]), it["read_only"] == true))
    }

    /// Returns the host's files that `service` gets as secrets and configs.
    pub(super) fn given_files(&self, service: &str) -> Vec<PathBuf> {
        let of_kind = |kind: &'static str| {
            let sources =
                items(&self.service(service)[kind]).filter_map(|it| it["source"].as_str());
            sources.map(move |name| &self.0[kind][name]["file"])
        };
        let files = of_kind("secrets").chain(of_kind("configs"));
        files.filter(|it| it.is_string()).map(path_of).collect()
    }

    /// Returns the paths that the copy must not mount as they are. The engine would create one that is
    /// missing.
    pub(super) fn writable_binds<'a>(
        &self,
        services: impl Iterator<Item = &'a String>,
    ) -> BTreeSet<PathBuf> {
        let binds = services.flat_map(|service| self.binds(service));
        binds
            .filter(|(path, is_read_only)| !is_read_only || !path.exists())
            .map(|it| it.0)
            .collect()
    }
}

/// Compose prints each `$` twice.
pub(super) fn path_of(value: &Value) -> PathBuf {
    value.as_str().unwrap_or_default().replace("$$", "$").into()
}
