//! A team's Compose file as a system (`--system compose.yml`). Each run starts a copy of it.
//!
//! The file decides the nodes and their configs, so a plan can only read them. That takes a survey,
//! which starts containers. Only [`ComposeSystem::load`] makes one, for a path that the user has named
//! or a plan that is about to run. Everything else falls back to defaults, so that a stored run can be
//! displayed without starting anything.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cluster::compose::{CopyError, Original};
use cluster::docker::ImageChoice;
use cluster::{
    ClockSource, Launch, NodeName, NodeSpec, Ports, ReadyCheck, Role, System, SystemError,
};
use history::{Capability, Effect, LogPattern};
use nemesis::{FaultKind, Needs};

use super::definition::{Definition, Installation, Setup, Topology};
use super::kafka::report_progress;
use super::kafka_configs::ConfigError;
use super::software::{BackendKind, Software};
use crate::process::exit::Failure;
use crate::process::quoting::sanitized;

/// Every broker that reads Kafka's configs has these. The last needs the rig's own log directory.
const CAPABILITIES: [Capability; 4] = [
    Capability::ReplicaProbes,
    Capability::Transactions,
    Capability::DynamicBrokerConfigs,
    Capability::KafkaDiskFormat,
];
const OWN_DISKS: &str = "disks of the rig's own, which a copy of a Compose file lacks";
const PROXIES: &str = "the rig's proxies, which a copy of a Compose file lacks";

pub(super) struct ComposeSystem {
    path: PathBuf,
    name: &'static str,
    loaded: OnceLock<Result<&'static Loaded, Failure>>,
}

/// A file whose nodes are known.
#[derive(Debug)]
pub(super) struct Loaded {
    name: &'static str,
    original: Arc<Original>,
    /// The first broker's image, without its registry.
    version: String,
    roles: Vec<Role>,
    /// What the nodes lack to survive their exit.
    lacks_for_exits: Option<String>,
}

impl ComposeSystem {
    pub(super) fn new(path: &str, name: &'static str) -> Self {
        Self { path: path.into(), name, loaded: OnceLock::new() }
    }

    /// Reads the file, and surveys its nodes unless the cache has them. Blocks the thread.
    pub(super) fn load(&self) -> Result<&'static Loaded, Failure> {
        if !self.path.is_absolute() {
            let name = self.name;
            return Err(Failure::usage(format!(
                "the location of {name} is unknown; use --system FILE"
            )));
        }
        let read = || Ok(&*Box::leak(Box::new(Loaded::new(self.name, open(&self.path)?))));
        self.loaded.get_or_init(read).clone()
    }

    fn loaded(&self) -> Option<&'static Loaded> {
        self.loaded.get()?.as_ref().ok().copied()
    }
}

fn open(path: &Path) -> Result<Original, Failure> {
    let cache = cluster::kafka::cache_dir().map_err(Failure::unavailable)?.join("compose");
    let open = || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime
            .map_err(|error| Failure::internal(format!("cannot start a runtime: {error}")))?;
        let progress = |text: &str| report_progress(&sanitized(text));
        let opened = Original::open(path, &cache, broker::config::properties::parse, &progress);
        runtime.block_on(opened).map_err(|error| {
            let lines: Vec<_> = error.to_string().lines().map(sanitized).collect();
            let message = format!("{}: {}", path.display(), lines.join("\n"));
            match error {
                CopyError::Engine(error) => error.into(),
                CopyError::Invalid(_) => Failure::bad_data(message),
                CopyError::Unsuitable(_) => Failure::usage(message),
                CopyError::NotStarted(_) => Failure::unavailable(message),
            }
        })
    };
    // The caller may be inside a runtime, which cannot block on another.
    let result = std::thread::scope(|scope| scope.spawn(open).join());
    result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

impl Loaded {
    fn new(name: &'static str, original: Original) -> Self {
        let nodes = &original.layout.nodes;
        let image = nodes.first().map_or_default(|it| original.image(&it.service).0);
        let volatile = nodes.iter().find_map(|it| it.volatile_data.as_ref());
        Self {
            name,
            version: image
                .split('@')
                .next()
                .and_then(|it| it.rsplit('/').next())
                .unwrap_or_default()
                .to_owned(),
            roles: nodes.iter().map(|it| it.role).collect(),
            lacks_for_exits: volatile.map(|reason| format!("data that survives it, but {reason}")),
            original: Arc::new(original),
        }
    }

    fn capabilities(&self) -> &'static [Capability] {
        let mut brokers = self.original.layout.nodes.iter().filter(|it| it.role.is_broker());
        let has_disks = brokers.all(|it| it.log_dir.is_some());
        &CAPABILITIES[..CAPABILITIES.len() - usize::from(!has_disks)]
    }
}

impl Definition for ComposeSystem {
    fn default_version(&self) -> &'static str {
        self.loaded().map_or("", |it| &it.version)
    }

    fn capabilities(&self) -> &'static [Capability] {
        self.loaded().map_or(&CAPABILITIES, Loaded::capabilities)
    }

    fn install(&self, _: Software<'_>) -> Result<Arc<dyn Installation>, Failure> {
        Ok(Arc::new(Copied(self.load()?)))
    }

    fn needs_discovery(&self) -> bool {
        true
    }

    fn session_timeout(&self) -> Option<Duration> {
        self.loaded()?.original.layout.nodes.iter().map(|it| it.session_timeout).max()
    }

    fn required_backend(&self) -> Option<BackendKind> {
        Some(BackendKind::Docker)
    }

    fn topology(&self) -> Topology {
        let fixed_roles = self.loaded().map(|it| &it.roles[..]);
        let topology = Topology { has_controllers: false, fixed_roles, ..Topology::KRAFT };
        Topology { max_brokers: topology.fixed_size().map_or(u32::MAX, |it| it.0), ..topology }
    }

    fn receives_config(&self, _: &str) -> bool {
        false
    }

    fn fixed_configs(&self) -> BTreeMap<String, String> {
        let nodes = self.loaded().map_or(&[][..], |it| &it.original.layout.nodes);
        let is_agreed = |(name, value): &(&String, &String)| {
            nodes.iter().all(|node| node.configs.get(*name).is_none_or(|it| it == *value))
        };
        let agreed = nodes.iter().flat_map(|node| &node.configs).filter(is_agreed);
        agreed.map(|(name, value)| (name.clone(), value.clone())).collect()
    }

    fn lacks(&self, needs: Needs) -> Option<&'static str> {
        match needs {
            Needs::Nothing | Needs::Namespaces => None,
            Needs::Disks | Needs::SlowDisks => Some(OWN_DISKS),
            Needs::Relays => Some(PROXIES),
            Needs::FileCalls => Some("the rig's launcher, which a copy of a Compose file lacks"),
            Needs::Clocks => Some("a clock of its own, which a copy of a Compose file lacks"),
        }
    }

    fn lacks_for(&self, fault: FaultKind) -> Option<&'static str> {
        let of_effect = |effect: &Effect| match effect {
            Effect::InterceptedRequests => Some(PROXIES),
            Effect::DiskLoss | Effect::UnsyncedDataLoss | Effect::ReplicaCorruption => {
                Some(OWN_DISKS)
            }
            Effect::Crash | Effect::Shutdown | Effect::RollingRestart => {
                self.loaded()?.lacks_for_exits.as_deref()
            }
            _ => None,
        };
        self.lacks(fault.spec().needs).or_else(|| fault.spec().effects.iter().find_map(of_effect))
    }

    fn has_broker_listener(&self) -> bool {
        true
    }

    fn check_broker_config(&self, name: &str) -> Result<(), ConfigError> {
        Err(ConfigError::Rejected(format!(
            "a copy has the configs of its file; set {name} in {}",
            self.name
        )))
    }

    fn check_prerequisite(&self, needs: Needs, _: BackendKind) -> Result<(), Failure> {
        self.lacks(needs).map_or(Ok(()), |it| Err(Failure::unavailable(format!("it needs {it}"))))
    }
}

/// The software and the nodes of a copy. Compose configures and launches them.
#[derive(Clone, Copy, Debug)]
struct Copied(&'static Loaded);

impl Installation for Copied {
    fn configure(&self, _: Setup<'_>) -> Result<Box<dyn System>, Failure> {
        let layout = &self.0.original.layout;
        let nodes = layout.named_nodes().map(|(node, it)| format!("{node} is {}", it.service));
        report_progress(&nodes.collect::<Vec<_>>().join(", "));
        if !layout.other_nodes.is_empty() {
            let others = layout.other_nodes.join(", ");
            report_progress(&format!("not started, because they are of another cluster: {others}"));
        }
        Ok(Box::new(*self))
    }

    fn image(&self) -> Option<ImageChoice> {
        let original = &self.0.original;
        Some(ImageChoice::Named(
            original.image(&original.layout.nodes.first()?.service).1.to_owned(),
        ))
    }

    fn original(&self) -> Option<Arc<Original>> {
        Some(Arc::clone(&self.0.original))
    }

    fn files(&self) -> Vec<PathBuf> {
        self.0.original.files.clone()
    }

    fn versions(&self) -> BTreeMap<String, String> {
        let original = &self.0.original;
        let services = original.layout.nodes.iter().map(|it| &it.service);
        let images = services.chain(&original.layout.services).map(|service| {
            let (name, id) = original.image(service);
            (format!("service {service}"), format!("{name} ({id})"))
        });
        images
            .chain([("resolved file".to_owned(), format!("sha256:{}", original.digest))])
            .collect()
    }
}

impl System for Copied {
    fn name(&self) -> &'static str {
        self.0.name
    }

    fn version(&self) -> &str {
        &self.0.version
    }

    fn settings(&self, node: &NodeSpec, _: &[NodeSpec]) -> BTreeMap<String, String> {
        self.0.original.layout.node(node.name).map_or_default(|it| it.configs.clone())
    }

    fn other_configs(&self, _: &NodeSpec, _: &[NodeSpec]) -> Vec<(String, String)> {
        self.0.original.texts()
    }

    fn write_config(&self, _: &NodeSpec, _: &[NodeSpec]) -> Result<(), SystemError> {
        Ok(())
    }

    fn prepare(&self, _: &NodeSpec, _: &[NodeSpec]) -> Vec<Launch> {
        Vec::new()
    }

    /// Never used, because the system's definition rules out clock skew.
    fn clock(&self) -> ClockSource {
        ClockSource::ThreadDump
    }

    fn launch(&self, _: &NodeSpec, _: &[NodeSpec]) -> Launch {
        Launch::new(Vec::<String>::new())
    }

    fn capabilities(&self) -> &[Capability] {
        self.0.capabilities()
    }

    fn log_patterns(&self) -> Vec<LogPattern> {
        cluster::log_patterns::any_broker()
    }

    fn ports(&self, node: NodeName) -> Ports {
        self.0.original.layout.node(node).map_or(Ports::OWN, |it| it.ports)
    }

    fn ready_checks(&self, node: &NodeSpec, _: &[NodeSpec]) -> Vec<ReadyCheck> {
        node.role.is_broker().then_some(ReadyCheck::Advertised).into_iter().collect()
    }
}
