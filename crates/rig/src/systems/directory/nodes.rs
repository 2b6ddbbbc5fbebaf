//! Renders a manifest into each node's files and commands.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use cluster::docker::ImageChoice;
use cluster::node::OBSERVER_PORT;
use cluster::{
    ClockSource, Launch, NodeSpec, ReadyCheck, System, SystemError, SystemOptions,
    server_properties,
};
use history::Capability;

use super::manifest::{FILE, Manifest};
use crate::process::exit::Failure;
use crate::systems::definition::{Installation, Setup};
use crate::systems::software::BackendKind;
use crate::systems::template::{CONFIG_PREFIX, Template};

/// Has its own name so that a template can be called `server.properties`.
const PROPERTIES_FILE: &str = "highwater.properties";

/// A system whose program has been located.
#[derive(Clone, Debug)]
pub(super) struct Located {
    pub(super) name: &'static str,
    pub(super) dir: PathBuf,
    pub(super) manifest: &'static Manifest,
    /// The program, as the nodes see it.
    pub(super) program: String,
    pub(super) backend: BackendKind,
}

impl Installation for Located {
    fn configure(&self, setup: Setup<'_>) -> Result<Box<dyn System>, Failure> {
        Ok(Box::new(Configured {
            system: self.clone(),
            options: setup.options,
            cluster_id: cluster::kafka::cluster_id(setup.seed),
            services: BTreeMap::new(),
        }))
    }

    fn files(&self) -> Vec<PathBuf> {
        let program =
            (self.backend == BackendKind::Namespaces).then(|| self.program.clone().into());
        program.into_iter().chain([self.dir.join(FILE)]).collect()
    }

    fn image(&self) -> Option<ImageChoice> {
        self.manifest.image.as_ref().map(|image| ImageChoice::Named(image.name.clone()))
    }
}

struct Configured {
    system: Located,
    options: SystemOptions,
    cluster_id: String,
    /// The placeholders for the addresses of services.
    services: BTreeMap<String, String>,
}

impl Configured {
    /// Returns the values of the placeholders, except those for single configs.
    fn node_values(&self, node: &NodeSpec, all: &[NodeSpec]) -> BTreeMap<String, String> {
        let mut kafka =
            server_properties::settings(node, all, std::iter::empty(), &SystemOptions::default());
        let mut as_in_kafka = |name: &str| kafka.remove(name).unwrap_or_default();
        let path = |path: &Path| path.display().to_string();
        let addresses: Vec<String> = all.iter().map(|node| node.address.to_string()).collect();
        let values = [
            ("id", node.name.id().to_string()),
            ("address", node.address.to_string()),
            ("addresses", addresses.join(",")),
            ("first-address", addresses.first().cloned().unwrap_or_default()),
            ("brokers", all.iter().filter(|node| node.role.is_broker()).count().to_string()),
            ("roles", as_in_kafka("process.roles")),
            ("listeners", as_in_kafka("listeners")),
            ("voters", as_in_kafka("controller.quorum.voters")),
            ("cluster-id", self.cluster_id.clone()),
            ("data-dir", path(&node.data_dir())),
            ("config-dir", path(&node.config_dir())),
            ("log-dir", path(&node.logs_dir())),
            ("system-dir", path(&self.system.dir)),
            ("program", self.system.program.clone()),
            ("properties", path(&node.config_dir().join(PROPERTIES_FILE))),
        ];
        let values = values.into_iter().map(|(name, value)| (name.to_owned(), value));
        values.chain(self.services.clone()).collect()
    }

    fn values(&self, node: &NodeSpec, all: &[NodeSpec]) -> BTreeMap<String, String> {
        let configs = self.settings(node, all).into_iter();
        let configs = configs.map(|(name, value)| ([CONFIG_PREFIX, &name].concat(), value));
        configs.chain(self.node_values(node, all)).collect()
    }

    fn command(&self, argv: &[Template], values: &BTreeMap<String, String>) -> Launch {
        let mut launch = Launch::new(argv.iter().map(|argument| argument.render(values)));
        let env = self.system.manifest.env.iter();
        launch.env.extend(env.map(|(name, value)| (name.clone(), value.render(values))));
        launch.reading(&self.system.dir)
    }
}

impl System for Configured {
    fn name(&self) -> &'static str {
        self.system.name
    }

    fn version(&self) -> &str {
        self.system.manifest.version()
    }

    fn settings(&self, node: &NodeSpec, all: &[NodeSpec]) -> BTreeMap<String, String> {
        let values = self.node_values(node, all);
        let defaults = self.system.manifest.config.iter();
        let mut settings: BTreeMap<_, _> =
            defaults.map(|(name, value)| (name.clone(), value.render(&values))).collect();
        settings.extend(self.options.overrides_of(node.role));
        settings
    }

    fn other_configs(&self, node: &NodeSpec, all: &[NodeSpec]) -> Vec<(String, String)> {
        let values = self.values(node, all);
        let files = self.system.manifest.files.iter();
        let files = files.map(|(name, text)| (name.display().to_string(), text.render(&values)));
        let launch = self.launch(node, all);
        let command = ("command".to_owned(), launch.argv.join(" "));
        files.chain(launch.env).chain([command]).collect()
    }

    fn write_config(&self, node: &NodeSpec, all: &[NodeSpec]) -> Result<(), SystemError> {
        let write = |name: &Path, text: String| {
            let path = node.config_dir().join(name);
            [path.with_file_name(""), node.data_dir(), node.logs_dir()]
                .iter()
                .try_for_each(fs::create_dir_all)
                .and_then(|()| fs::write(&path, text))
                .map_err(|reason| SystemError::Write { node: node.name, path, reason })
        };
        write(PROPERTIES_FILE.as_ref(), server_properties::properties(&self.settings(node, all)))?;
        let values = self.values(node, all);
        let mut files = self.system.manifest.files.iter();
        files.try_for_each(|(name, template)| write(name, template.render(&values)))
    }

    fn prepare(&self, node: &NodeSpec, all: &[NodeSpec]) -> Vec<Launch> {
        let values = self.values(node, all);
        self.system.manifest.prepare.iter().map(|argv| self.command(argv, &values)).collect()
    }

    /// Never used, because the system's definition rules out clock skew.
    fn clock(&self) -> ClockSource {
        ClockSource::Page
    }

    fn launch(&self, node: &NodeSpec, all: &[NodeSpec]) -> Launch {
        let mut launch = self.command(&self.system.manifest.args, &self.values(node, all));
        launch.argv.insert(0, self.system.program.clone());
        launch
    }

    fn capabilities(&self) -> &[Capability] {
        &self.system.manifest.capabilities
    }

    fn set_service_addresses(&mut self, placeholders: &BTreeMap<String, String>) {
        self.services.clone_from(placeholders);
    }

    fn has_observer_listener(&self) -> bool {
        self.system.manifest.listens_on(OBSERVER_PORT)
    }

    fn has_standbys(&self) -> bool {
        self.system.manifest.standby
    }

    fn ready_checks(&self, node: &NodeSpec, all: &[NodeSpec]) -> Vec<ReadyCheck> {
        let (ready, values) = (&self.system.manifest.ready, self.values(node, all));
        let checks = [
            ready.log.as_ref().map(|text| ReadyCheck::Log(text.render(&values))),
            ready.command.as_ref().map(|argv| ReadyCheck::Command(self.command(argv, &values))),
            (node.role.is_broker() && !self.has_standbys()).then_some(ReadyCheck::Advertised),
        ];
        checks.into_iter().flatten().collect()
    }
}
