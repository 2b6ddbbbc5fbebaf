//! The flags that select an existing cluster, and the safe defaults that they imply.

use std::net::Ipv6Addr;
use std::path::PathBuf;
use std::sync::Arc;

use clap::{ArgGroup, Args};
use cluster::security::{is_secret, is_security_property};
use history::Key;
use nemesis::{Action, NodeTarget};
use rig::plan::syntax::flag::GivenFlag;
use rig::plan::{Plan, fresh_seed};
use rig::process::exit::Failure;
use rig::run::{Attachment, TopicSource};

use super::credentials::Credentials;

const DEFAULT_RATE_PER_S: f64 = 100.0;
/// A producer is replaced when a send is overdue, so this must cover its TLS and SASL handshakes
/// and a failover with stock timeouts.
const DEFAULT_DELIVERY_TIMEOUT_MS: u32 = 30_000;
const DEFAULT_READY_TIMEOUT_MS: u64 = 30_000;

/// Flags that configure the rig's own nodes, or affect more than the run's topics and groups.
const OWN_CLUSTER_FLAGS: &str = "system backend brokers controllers system-config stock-timeouts \
    stock-jvm coverage kafka-home kafka-image node-log jvm-option build-label keep-data swarm plan final-election follower-reads \
    zones log-dirs tiered-storage upgrade-to program app rollback nemesis-trigger";
const FAULT_FLAGS: &str = "nemesis nemesis-script nemesis-interval nemesis-rhythm pause-writes \
                           target network-partition final-restart";
const INJECTOR_FLAGS: &str = "hooks selector compose";
const NEW_TOPIC_FLAGS: &str = "topics partitions replication-factor";

/// Options for testing a cluster that is already running.
#[derive(Debug, Args)]
#[command(next_help_heading = "Plan (existing cluster)")]
#[command(group(ArgGroup::new("existing").multiple(true)))]
pub(crate) struct AttachArgs {
    /// Test an existing cluster instead of starting one.
    ///
    /// Takes comma-separated brokers. The defaults change to no faults and 100 operations per
    /// second, on topics and groups that are deleted afterwards.
    #[arg(long, alias = "bootstrap-servers", value_name = "HOST:PORT", group = "existing")]
    pub(crate) bootstrap_server: Option<String>,
    /// Java or librdkafka properties file with the TLS and SASL settings.
    #[arg(long, value_name = "FILE", requires = "existing")]
    pub(crate) command_config: Option<PathBuf>,
    /// Start of the names of the run's topics and groups.
    ///
    /// A random run ID follows it.
    #[arg(long, default_value = "highwater-", value_name = "TEXT", requires = "existing")]
    pub(crate) prefix: String,
    /// Comma-separated empty topics to use instead of creating any.
    ///
    /// They are neither altered nor deleted, and keep the run's records.
    #[arg(long, value_delimiter = ',', value_name = "NAMES", requires = "existing")]
    pub(crate) existing_topics: Vec<String>,
    /// Do not delete the run's topics and groups.
    #[arg(long, requires = "existing")]
    pub(crate) keep_topics: bool,
}

impl AttachArgs {
    /// Connects to the cluster without changing it, and returns the resolved plan for it. Blocks
    /// the thread, so call it outside a runtime.
    pub(crate) fn connect(
        &self,
        plan: Plan,
        given: &[GivenFlag],
    ) -> Result<(Plan, Arc<Attachment>), Failure> {
        let bootstrap = parse_bootstrap(self.bootstrap_server.as_deref().unwrap_or_default())?;
        self.prepare(&plan, given)?;
        self.connect_to(&bootstrap, plan, given)
    }

    /// Checks the flags, and installs the credentials.
    pub(super) fn prepare(&self, plan: &Plan, given: &[GivenFlag]) -> Result<(), Failure> {
        self.check(plan, given)?;
        self.command_config.iter().try_for_each(|path| Credentials::read(path)?.install())
    }

    /// Like [`Self::connect`], after [`Self::prepare`].
    pub(super) fn connect_to(
        &self,
        bootstrap: &str,
        mut plan: Plan,
        given: &[GivenFlag],
    ) -> Result<(Plan, Arc<Attachment>), Failure> {
        // Not derived from the seed, so that runs with the same seed share no topics.
        let prefix = format!("{}{:08x}-", self.prefix, fresh_seed() & 0xffff_ffff);
        self.apply_defaults(&mut plan, given, &prefix);
        let source =
            if self.existing_topics.is_empty() { TopicSource::Created } else { TopicSource::Named };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(anyhow::Error::from)?;
        let attachment =
            runtime.block_on(Attachment::connect(bootstrap, prefix, source, &mut plan));
        // Do not wait for a DNS lookup that has timed out.
        runtime.shutdown_background();
        let attachment = attachment?.keeping_topics(self.keep_topics);
        if source == TopicSource::Created && find(given, "replication-factor").is_none() {
            plan.replication_factor = plan.cluster.brokers.min(3);
        }
        Ok((plan.resolve()?, Arc::new(attachment)))
    }

    fn check(&self, plan: &Plan, given: &[GivenFlag]) -> Result<(), Failure> {
        let configs = || plan.queue.producer.extra.keys().chain(plan.queue.consumer.extra.keys());
        let is_legal = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
        Err(Failure::usage(if let Some(flag) = find(given, OWN_CLUSTER_FLAGS) {
            let existing = find(given, "compose").unwrap_or("bootstrap-server");
            format!("--{flag} cannot be combined with --{existing}")
        } else if let (Some(flag), None) = (find(given, FAULT_FLAGS), find(given, INJECTOR_FLAGS)) {
            format!(
                "--{flag}: faults on an existing cluster need --hooks FILE or --selector LABELS"
            )
        } else if let (Some(flag), [_, ..]) = (find(given, NEW_TOPIC_FLAGS), &*self.existing_topics)
        {
            format!("--{flag} cannot be combined with --existing-topics")
        } else if let Some(workload) = plan.workloads().first() {
            format!(
                "the {} workload cannot run on an existing cluster, because it is not confined to \
                 the run's prefix",
                workload.name()
            )
        } else if let Some(name) = configs().find(|it| is_secret(it) || is_security_property(it)) {
            format!(
                "set {name} in --command-config, which applies to all clients and is not stored"
            )
        } else if let Some(name) =
            configs().find(|it| *it == "group.id" || *it == "transactional.id")
        {
            format!("{name} could disturb an application on an existing cluster; use --prefix")
        } else if !self.prefix.chars().all(is_legal) {
            "--prefix: use only letters, digits, `.`, `_` and `-`".to_owned()
        } else {
            return Ok(());
        }))
    }

    fn apply_defaults(&self, plan: &mut Plan, given: &[GivenFlag], prefix: &str) {
        let is_default = |flag| find(given, flag).is_none();
        if is_default("rate") {
            plan.queue.rate_per_s = DEFAULT_RATE_PER_S;
        }
        if is_default("delivery-timeout") {
            plan.queue.producer.delivery_timeout_ms = DEFAULT_DELIVERY_TIMEOUT_MS;
        }
        if is_default("ready-limit") {
            plan.cluster.ready_limit_ms = DEFAULT_READY_TIMEOUT_MS;
        }
        if is_default(INJECTOR_FLAGS) {
            plan.nemesis.faults.clear();
        }
        if plan.name == Plan::default().name {
            plan.name = format!("existing-{}", plan.workload.names().collect::<Vec<_>>().join("-"));
        }
        plan.queue.consumer.group = format!("{prefix}group");
        if self.existing_topics.is_empty() {
            prefix_topics(plan, prefix);
        } else {
            plan.queue.topics.clone_from(&self.existing_topics);
        }
    }
}

/// Returns the first of the space-separated flags `names` that is set. `--nemesis none` is not.
fn find<'a>(given: &'a [GivenFlag], names: &str) -> Option<&'a str> {
    let set = given.iter().filter(|flag| flag.name != "nemesis" || flag.values != ["none"]);
    set.map(|flag| flag.name.as_str()).find(|flag| names.split(' ').any(|name| name == *flag))
}

/// Renames the topics, also in fault targets such as `leader:orders-0`.
fn prefix_topics(plan: &mut Plan, prefix: &str) {
    for topic in &mut plan.queue.topics {
        topic.insert_str(0, prefix);
    }
    let scripted = plan.nemesis.script.iter_mut().filter_map(|step| match &mut step.action {
        Action::Inject(injection) => injection.target.as_mut(),
        _ => None,
    });
    for target in scripted.chain(&mut plan.nemesis.targets) {
        if let NodeTarget::Leader(Some(key)) | NodeTarget::Followers(Some(key)) = target {
            *key = Key::from(format!("{prefix}{key}").as_str());
        }
    }
}

/// Normalizes a list of servers. As in Kafka, a listener name such as `SSL://` has no effect.
pub(super) fn parse_bootstrap(text: &str) -> Result<String, Failure> {
    if text.contains('@') {
        return Err(Failure::usage("--bootstrap-server: put credentials in --command-config"));
    }
    let servers = text.trim_end_matches(',').split(',').map(|server| {
        let server = server.split_once("://").map_or(server, |(_, address)| address).trim();
        match server.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok()) {
            // Without brackets, librdkafka would take the port for a part of the address.
            Some((host, port)) if host.parse::<Ipv6Addr>().is_ok() => {
                Ok(format!("[{host}]:{port}"))
            }
            Some((host, _)) if !host.is_empty() && host.contains(':') == host.ends_with(']') => {
                Ok(server.to_owned())
            }
            _ => Err(Failure::usage(format!(
                "--bootstrap-server `{server}`: expected HOST:PORT, such as localhost:9092 or \
                 [::1]:9092"
            ))),
        }
    });
    Ok(servers.collect::<Result<Vec<_>, _>>()?.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listed_flags_exist() {
        for list in [OWN_CLUSTER_FLAGS, FAULT_FLAGS, INJECTOR_FLAGS, NEW_TOPIC_FLAGS] {
            crate::cli::given::assert_has_flags("test", list.split(' '));
        }
    }

    #[test]
    fn bootstrap_servers_are_normalized_and_need_a_port() {
        assert_eq!(parse_bootstrap("SSL://a:1, [::1]:2,::1:3,").unwrap(), "a:1,[::1]:2,[::1]:3");
        for text in ["", "a", "::1", "[::1]", "a:65536", ":1", "user:hunter2@a:1"] {
            assert!(!parse_bootstrap(text).unwrap_err().message.contains("hunter2"));
        }
    }

    #[test]
    fn fault_targets_follow_the_renamed_topics() {
        let mut plan = Plan::default();
        plan.nemesis.targets = vec!["leader:orders-0".parse().unwrap()];
        plan.nemesis.script = nemesis::parse_script("1s kill followers:orders-1").unwrap();
        prefix_topics(&mut plan, "p-");
        assert_eq!(plan.resolve().unwrap().queue.topics[0], "p-orders");
    }
}
