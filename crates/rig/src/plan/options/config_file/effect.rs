//! Compares a plan with its config files, which other options may have overridden.

use broker::topic_settings::find_by_broker_name;
use cluster::Role;

use super::durability::includes;
use super::record::{Applied, ConfigFile};
use crate::plan::Plan;
use crate::plan::syntax::scope::Scope;

const INTERNAL_FACTORS: [&str; 2] =
    ["offsets.topic.replication.factor", "transaction.state.log.replication.factor"];

impl Plan {
    /// Returns the configs from files that govern the test topics and their clients.
    pub fn effective_file_configs(&self) -> impl Iterator<Item = (&ConfigFile, &Applied)> {
        self.file_configs(ConfigFile::configs)
            .filter(|(file, config)| self.is_in_effect(file.scope, config))
    }

    /// Returns the configs that `select` takes from each file.
    fn file_configs<'a, Configs: IntoIterator<Item = &'a Applied>>(
        &'a self,
        select: impl Fn(&'a ConfigFile) -> Configs,
    ) -> impl Iterator<Item = (&'a ConfigFile, &'a Applied)> {
        let files = self.config_files.iter();
        files.flat_map(move |file| select(file).into_iter().map(move |it| (file, it)))
    }

    fn is_in_effect(&self, scope: Scope, Applied { name, value, .. }: &Applied) -> bool {
        let actual = match scope {
            Scope::System => find_by_broker_name(name)
                .and_then(|setting| self.topic_config.get(setting.name))
                .or(self.cluster.system_config.get(name)),
            Scope::Topic => self.topic_config.get(name),
            Scope::Consumer => self.queue.consumer.extra.get(name),
            Scope::Producer => {
                // The value may have moved to a typed field.
                let mut producer = self.queue.producer.clone();
                producer.extra.insert(name.clone(), value.clone());
                return producer.settled() == self.queue.producer.clone().settled();
            }
        };
        actual == Some(value)
    }

    /// Returns the configs of one role in which the other role decides otherwise.
    fn outranked_configs(&self) -> Vec<Applied> {
        let cluster = &self.cluster;
        let outranked = cluster.role_configs.iter().filter(|(_, name, value)| {
            let is_used = cluster.deciding_role(name) == Role::Combined && cluster.controllers > 0;
            !is_used && cluster.system_config.get(*name) != Some(*value)
        });
        outranked
            .map(|(role, name, value)| Applied::new(role, name.clone(), value.clone()))
            .collect()
    }

    /// Describes where the run differs from what its files suggest.
    pub fn config_file_caveats(&self) -> Vec<String> {
        let outranked = self.outranked_configs();
        let is_same = |a: &Applied, b: &Applied| a.key() == b.key() && a.value == b.value;
        let caveats = outranked.iter().filter_map(|config| {
            let line =
                self.file_configs(ConfigFile::configs).filter(|it| is_same(it.1, config)).last();
            let text = match line {
                Some((_, default)) if default.line == 0 => return None,
                Some((file, line)) => file.cite(line),
                None => config.assignment(),
            };
            let deciding = if config.role() == Role::Broker { "controllers" } else { "brokers" };
            Some(format!(
                "{text} has no effect on records, because the value of the {deciding} decides"
            ))
        });
        let mut caveats: Vec<String> = caveats.collect();
        let replicas = self.replication_factor;
        for (file, config) in self.file_configs(|file| &file.applied) {
            if outranked.iter().any(|it| is_same(it, config)) {
                continue;
            }
            if !self.is_in_effect(file.scope, config) {
                caveats.push(format!("{} is overridden by another option", file.cite(config)));
            } else if config.name == "default.replication.factor"
                && config.value.parse() != Ok(replicas)
            {
                caveats.push(format!(
                    "{} does not apply to the test topics, which have --replication-factor {replicas}",
                    file.cite(config)
                ));
            }
        }
        for file in &self.config_files {
            if let Some(own) = file.replicas.filter(|own| *own != replicas) {
                caveats.push(format!(
                    "the topic of {} has {own} replicas, but the test topics have \
                     --replication-factor {replicas}",
                    file.path
                ));
            }
            let defaults = file.kafka_defaults.iter().filter(|it| {
                self.is_in_effect(file.scope, it)
                    && includes(it.role(), self.cluster.deciding_role(&it.name))
            });
            let defaults: Vec<_> = defaults.map(Applied::assignment).collect();
            let owner = if file.scope == Scope::System { "brokers'" } else { "producer's" };
            if !defaults.is_empty() {
                let defaults = defaults.join(", ");
                caveats
                    .push(format!("Kafka's defaults for what the {owner} file omits: {defaults}"));
            }
        }
        caveats
    }

    /// Rejects the files of a larger cluster, with which this one could not create its internal topics.
    pub(crate) fn check_config_files(&self) -> Result<(), String> {
        for (file, config) in self.effective_file_configs() {
            if INTERNAL_FACTORS.contains(&config.name.as_str())
                && config.value.parse().is_ok_and(|factor: u32| factor > self.cluster.brokers)
            {
                return Err(format!("{} needs --brokers {}", file.cite(config), config.value));
            }
        }
        Ok(())
    }
}
