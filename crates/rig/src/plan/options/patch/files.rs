//! Replaces each `@FILE` among the configs of a patch with the configs of that file.

use std::collections::BTreeMap;

use broker::topic_settings::find_by_broker_name;
use cluster::security::hide_secret;

use super::PlanPatch;
use super::options::{ClusterOptions, Config};
use crate::plan::Plan;
use crate::plan::load::client::ClientChoice;
use crate::plan::nodes::system::parse_system;
use crate::plan::options::config_file::{ConfigFile, Recipient, expand};
use crate::plan::syntax::flag::GivenFlag;
use crate::plan::syntax::scope::Scope;
use crate::process::exit::Failure;

impl PlanPatch {
    /// Returns an equivalent patch for the default plan that does not depend on config files.
    pub fn with_files_read(&self) -> Result<Self, Failure> {
        self.with_files_read_for(&Plan::default())
    }

    /// Like [`Self::with_files_read`], for the system and client that the patch gives to `base`.
    pub fn with_files_read_for(&self, base: &Plan) -> Result<Self, Failure> {
        let mut patch = self.clone();
        let client = self.workload.client.as_ref().unwrap_or(&base.client);
        let has_java_client = matches!(client, ClientChoice::Java(_));
        for scope in Scope::ALL {
            if !self.configs(scope).iter().any(Config::is_file) {
                continue;
            }
            let mut cluster = base.cluster.clone();
            ClusterOptions { system_config: None, ..self.cluster.clone() }.apply(&mut cluster)?;
            let recipient = Recipient::new(scope, &cluster, has_java_client);
            let has_option =
                |name: &str| scope == Scope::Producer && self.has_producer_option(name);
            let files = &mut patch.config_files;
            let mut configs =
                expand(self.configs(scope), recipient, (&cluster, &has_option), files)?;
            if scope == Scope::Producer {
                configs.retain(|name, _| {
                    self.config(scope, name).is_some() || !self.has_producer_option(name)
                });
            }
            *patch.configs_mut(scope) = (!configs.is_empty()).then(|| Config::list(&configs));
        }
        if patch.run.swarm == Some(true) {
            patch.pin_topic_defaults(base)?;
        }
        Ok(patch)
    }

    /// Gives the test topics no more replicas than the user's have, because those would hide a loss.
    pub(crate) fn limit_replicas(&mut self) {
        const DEFAULT: &str = "default.replication.factor";
        let fixed = || {
            let (system, _) = parse_system(self.cluster.system.as_ref()?).ok()?;
            system.definition().fixed_configs().remove(DEFAULT)
        };
        let given = self.config(Scope::System, DEFAULT).map(str::to_owned);
        let of_brokers = || given.or_else(fixed)?.parse().ok();
        let stated = self.replicas_of_file().or_else(of_brokers);
        let fewer = stated.filter(|count| (1..Plan::default().replication_factor).contains(count));
        let possible = fewer.filter(|count| self.cluster.brokers.is_none_or(|it| it >= *count));
        self.workload.replication_factor = self.workload.replication_factor.or(possible);
    }

    fn replicas_of_file(&self) -> Option<u32> {
        self.config_files.iter().rev().find_map(|file| file.replicas)
    }

    /// Returns true if the option for this producer config is set. It takes precedence over a file.
    fn has_producer_option(&self, config: &str) -> bool {
        let options = &self.producer;
        match config {
            "acks" => options.acks.is_some(),
            "compression.type" => options.compression.is_some(),
            "delivery.timeout.ms" => options.delivery_timeout.is_some(),
            "enable.idempotence" => options.idempotence.is_some(),
            "linger.ms" => options.linger.is_some(),
            "max.in.flight.requests.per.connection" => options.max_in_flight.is_some(),
            "retries" => options.retries.is_some(),
            _ => false,
        }
    }

    /// Repeats the topic defaults of broker files as topic configs, so that no seed overrides them.
    fn pin_topic_defaults(&mut self, base: &Plan) -> Result<(), Failure> {
        if self.config_files.is_empty() {
            return Ok(());
        }
        let mut cluster = base.cluster.clone();
        self.cluster.apply(&mut cluster)?;
        let files = self.config_files.iter().filter(|file| file.scope == Scope::System);
        let defaults = files.flat_map(ConfigFile::configs).filter_map(|config| {
            let name = find_by_broker_name(&config.name)?.name;
            let value = cluster.system_config.get(&config.name)?;
            self.config(Scope::Topic, name).is_none().then(|| (name.to_owned(), value.clone()))
        });
        let defaults: BTreeMap<String, String> = defaults.collect();
        if !defaults.is_empty() {
            self.workload.topic_config.get_or_insert_default().extend(Config::list(&defaults));
        }
        Ok(())
    }

    /// Returns `flags` with their configs replaced by those of this patch, whose files have been
    /// read. The result repeats a run without those files.
    pub fn inline_configs(&self, mut flags: Vec<GivenFlag>) -> Vec<GivenFlag> {
        for scope in Scope::ALL {
            flags.retain(|flag| flag.name != scope.flag());
            flags.extend(self.configs(scope).iter().map(|Config(config)| match scope {
                // Credentials of brokers are references already.
                Scope::System => GivenFlag::new(scope.flag(), config),
                _ => GivenFlag::new(scope.flag(), &hide_secret(config)),
            }));
        }
        let mut limited = self.clone();
        limited.limit_replicas();
        if self.workload.replication_factor.is_none()
            && let Some(count) = self.replicas_of_file().and(limited.workload.replication_factor)
        {
            flags.push(GivenFlag::new("replication-factor", &count.to_string()));
        }
        flags
    }
}
