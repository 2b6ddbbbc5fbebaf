//! Filters a plan for embedding in a history.
//!
//! Users share histories, so an embedded plan must not reveal credentials. A plan read from a
//! history must not control which programs, files or hosts a replay uses. The same filter is
//! applied when writing and when reading.

use cluster::security::is_secret;

use super::app::AppPlan;
use super::load::client::ClientChoice;
use super::nodes::features::UpgradePlan;
use super::nodes::system::BackendKind;
use super::{ClusterPlan, Plan};

/// Parts of a config name that mark a credential, a local path, an address or code to load.
const LOCAL_WORDS: &str = "address class classes cmd credentials dir dirs file jaas listeners \
    location password path paths plugin providers reporters sasl secret security servers ssl token \
    url voters";

fn is_portable(config: &str) -> bool {
    let config = config.to_ascii_lowercase();
    let is_local = |part| LOCAL_WORDS.split(' ').any(|word| word == part);
    config.rsplit('.').next() == Some("ms")
        || !(config.ends_with("key") || config.split(['.', '_', '-']).any(is_local))
}

/// Returns false if the config may hold a credential or belongs to one host.
pub fn is_portable_config(name: &str, value: &str) -> bool {
    // A line break could inject another entry into a properties file.
    is_portable(name) && !is_secret(name) && !value.contains(['\n', '\r', '/'])
}

impl Plan {
    /// Returns the plan without credentials and host-specific settings.
    #[must_use]
    pub fn portable(mut self) -> Self {
        let original = self.cluster;
        self.cluster = ClusterPlan {
            system: original.system.portable(),
            version: original.version,
            brokers: original.brokers,
            controllers: original.controllers,
            system_config: original.system_config,
            role_configs: original.role_configs,
            stock_timeouts: original.stock_timeouts,
            stock_jvm: original.stock_jvm,
            fixed_placement: original.fixed_placement,
            varied_partitions: original.varied_partitions,
            node_needs: original.node_needs,
            client_proxies: original.client_proxies,
            failpoints: original.failpoints,
            features: original.features,
            upgrade: original.upgrade.map(|upgrade| UpgradePlan { path: None, ..upgrade }),
            app: original.app.map(AppPlan::portable),
            backend: BackendKind::default(),
            ..ClusterPlan::default()
        };
        self.config_files.clear();
        self.cluster.role_configs.retain(is_portable_config);
        if let ClientChoice::Exec(command) = &mut self.client {
            command.clear();
        }
        for configs in [
            &mut self.cluster.system_config,
            &mut self.topic_config,
            &mut self.queue.producer.extra,
            &mut self.queue.consumer.extra,
        ] {
            configs.retain(|name, value| is_portable_config(name, value));
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_and_local_paths_are_removed_and_tuning_is_kept() {
        let mut expected = Plan::default();
        expected.queue.producer.extra.insert("batch.size".into(), "9".into());
        expected.topic_config.insert("file.delete.delay.ms".into(), "9".into());
        let mut plan = expected.clone();
        expected.client = ClientChoice::Exec(Vec::new());
        plan.client = "exec:./driver".parse().unwrap();
        plan.cluster.build = crate::systems::BuildSource::Directory("/opt/kafka".into());
        for name in ["sasl.password", "ssl.key.pem", "plugin.library.paths", "log.dirs", "API_KEY"]
        {
            plan.queue.producer.extra.insert(name.into(), "x".into());
            plan.queue.consumer.extra.insert(name.into(), "x".into());
            plan.cluster.system_config.insert(name.into(), "x".into());
        }
        assert_eq!(plan.portable(), expected);
    }
}
