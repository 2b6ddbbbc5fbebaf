//! Gives brokers and dedicated controllers their own configs.
//!
//! In flags and scenario files, `broker:NAME` and `controller:NAME` set a config for one role, and
//! `NAME` for both. A plan stores what the roles differ in as `role_configs`.
//!
//! Invariant: `system_config` has the value that decides in Kafka, whichever role has it. Planning
//! therefore reads only that, and a node with both roles gets it.

use std::collections::{BTreeMap, BTreeSet};

use cluster::{Role, RoleConfigs};
use history::decision::MIN_ISR;

use crate::plan::ClusterPlan;
use crate::systems::SystemKind;

type Configs = BTreeMap<String, String>;

const PREFIXES: [(Role, &str); 2] = [(Role::Broker, "broker:"), (Role::Controller, "controller:")];
/// The prefixes of the configs that only a KRaft controller acts on.
const OF_CONTROLLERS: &str =
    "unclean.leader. auto.leader.rebalance. leader.imbalance. broker.session. delete.topic.";
/// The prefixes of the configs that each role reads for itself, or that format the whole cluster.
const OF_BOTH: &str = "default.replication.factor num.partitions controller. metadata. eligible. \
    kraft. transaction.version";

/// Splits a key into the role that it is for, and the name of its config.
pub(crate) fn split_key(key: &str) -> (Role, &str) {
    let split = |(role, prefix): &(Role, &str)| Some((*role, key.strip_prefix(prefix)?));
    PREFIXES.iter().find_map(split).unwrap_or((Role::Combined, key))
}

/// Returns the key that sets a config for `role`.
pub(crate) fn key_of(role: Role, name: &str) -> String {
    let prefix = PREFIXES.iter().find(|it| it.0 == role).map_or("", |it| it.1);
    format!("{prefix}{name}")
}

pub(crate) fn value_for<'a>(configs: &'a Configs, role: Role, name: &str) -> Option<&'a String> {
    configs.get(&key_of(role, name)).or_else(|| configs.get(name))
}

/// Adds `later` to `configs`. A key without a role replaces the earlier values of both roles.
pub(crate) fn override_with(configs: &mut Configs, later: Configs) {
    configs.retain(|key, _| !later.contains_key(split_key(key).1));
    configs.extend(later);
}

impl ClusterPlan {
    /// Returns the role whose value of a config decides, or `Combined` if each uses its own.
    pub(crate) fn deciding_role(&self, name: &str) -> Role {
        let is_among = |prefixes: &str| prefixes.split(' ').any(|it| name.starts_with(it));
        // With the ELR, the first active controller writes its own value as a cluster-wide config,
        // which outranks the file of every broker.
        if is_among(OF_CONTROLLERS) || (name == MIN_ISR && self.has_elr()) {
            Role::Controller
        } else if is_among(OF_BOTH) {
            Role::Combined
        } else {
            Role::Broker
        }
    }

    /// Returns all configs by the keys that `--system-config` takes.
    pub fn configs(&self) -> Configs {
        let mut configs = self.system_config.clone();
        configs.retain(|name, _| !self.role_configs.has(name));
        let of_roles = self.role_configs.iter();
        configs.extend(of_roles.map(|(role, name, value)| (key_of(role, name), value.clone())));
        configs
    }

    /// Like [`Self::configs`], without those that the system has anyway.
    pub fn chosen_configs(&self) -> Configs {
        let (mut configs, fixed) = (self.configs(), self.system.definition().fixed_configs());
        configs.retain(|name, value| fixed.get(name) != Some(value));
        configs
    }

    /// Overrides configs by the keys that `--system-config` takes.
    pub(crate) fn add_configs(&mut self, later: Configs) {
        let mut all = self.configs();
        override_with(&mut all, later);
        let names: BTreeSet<&str> = all.keys().map(|key| split_key(key).1).collect();
        let mut names = Vec::from_iter(names);
        // Other configs decide whether there is an ELR.
        names.sort_by_key(|name| *name == MIN_ISR);
        (self.system_config, self.role_configs) = Default::default();
        for name in names {
            let [broker, controller] = PREFIXES.map(|(role, _)| value_for(&all, role, name));
            let entry = |value: Option<&String>| value.map(|it| (name.to_owned(), it.clone()));
            let deciding = match self.deciding_role(name) {
                Role::Broker => broker,
                Role::Controller => controller,
                Role::Combined => broker.or(controller),
            };
            self.system_config.extend(entry(deciding));
            if broker != controller {
                self.role_configs.brokers.extend(entry(broker));
                self.role_configs.controllers.extend(entry(controller));
            }
        }
    }

    /// Sets a broker config, unless the user has set it or the nodes would not receive it.
    pub fn add_default_config(&mut self, name: &str, value: &str) {
        if self.system.definition().receives_config(name) && !self.system_config.contains_key(name)
        {
            let role =
                if self.role_configs.has(name) { self.deciding_role(name) } else { Role::Combined };
            self.add_configs([(key_of(role, name), value.to_owned())].into());
        }
    }

    /// Returns the configs in which the dedicated nodes of the two roles differ.
    pub(crate) fn configs_of_roles(&self) -> RoleConfigs {
        let mut configs = self.role_configs.clone();
        // The in-repo broker has another precedence, so it gets the result of Kafka's.
        if self.system == SystemKind::Highwater {
            configs.retain(|name, _| self.deciding_role(name) == Role::Broker);
        }
        configs
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::options::patch::PlanPatch;
    use crate::plan::options::patch::tests::{patch, plan};
    use crate::plan::options::resolve::resolve;
    use crate::scenario::scenario_file;

    const SPLIT: &str = "--system-config broker:min.insync.replicas=2 \
        --system-config controller:min.insync.replicas=1";

    /// Returns a config of a broker, of a controller and of a node with both roles.
    fn of_nodes(cluster: &ClusterPlan, name: &str) -> String {
        let options = cluster.system_options();
        let value = |role| options.overrides_of(role).remove(name).unwrap_or("-".to_owned());
        [Role::Broker, Role::Controller, Role::Combined].map(value).concat()
    }

    #[test]
    fn minimum_isr_of_the_controllers_decides_only_with_the_elr() {
        for (flags, expected) in [
            ("--system kafka", "211"),
            ("--system kafka --system-config metadata.version=4.1-IV1", "211"),
            ("--system kafka:4.0.0 --system-config eligible.leader.replicas.enable=true", "211"),
            ("--system kafka:4.0.0", "212"),
            ("--system kafka --system-config metadata.version=3.9", "212"),
            ("--system kafka --system-config eligible.leader.replicas.enable=false", "212"),
            ("--system highwater", "111"),
        ] {
            let cluster = plan(&format!("{flags} {SPLIT} --nemesis none")).unwrap().cluster;
            assert_eq!(
                (&*of_nodes(&cluster, MIN_ISR), cluster.controllers),
                (expected, 1),
                "{flags}"
            );
        }
    }

    #[test]
    fn role_gets_no_config_of_the_other_but_gets_the_defaults_of_a_run() {
        let flags = "--system kafka --system-config broker:num.io.threads=3 \
            --system-config broker:broker.session.timeout.ms=9";
        let cluster = plan(flags).unwrap().cluster;
        assert_eq!(of_nodes(&cluster, "num.io.threads"), "3-3");
        assert_eq!(of_nodes(&cluster, "broker.session.timeout.ms"), "930003000");
    }

    #[test]
    fn later_config_for_all_nodes_replaces_those_of_both_roles() {
        let (split, all) = (patch(SPLIT), patch("--system-config min.insync.replicas=3"));
        let applied = all.apply(resolve(&[&split]).unwrap());
        for plan in [resolve(&[&split, &all]).unwrap(), applied.unwrap()] {
            assert_eq!(plan.cluster.system_config[MIN_ISR], "3");
            assert!(plan.cluster.role_configs.is_empty());
        }
    }

    #[test]
    fn roles_survive_a_patch_a_scenario_and_a_history_and_follow_another_release() {
        let plan = plan(&format!("--system kafka {SPLIT}")).unwrap();
        assert_eq!(resolve(&[&PlanPatch::of(&plan)]).unwrap().cluster, plan.cluster);
        assert!(scenario_file(&plan).unwrap().contains("controller:min.insync.replicas"));
        let stored: ClusterPlan =
            serde_json::from_value(serde_json::json!(plan.clone().portable().cluster)).unwrap();
        assert_eq!(of_nodes(&stored, MIN_ISR), "211");
        let older = patch("--system kafka:3.9.1").apply(plan).unwrap();
        assert_eq!(of_nodes(&older.cluster, MIN_ISR), "212");
    }

    #[test]
    fn misspelled_role_or_config_and_credential_of_one_role_are_rejected() {
        for (config, expected) in [
            ("controllers:min.insync.replicas=1", "expected `broker:` or `controller:`"),
            ("controller:min.insync.replica=1", "did you mean `min.insync.replicas`?"),
            ("broker:ssl.key.password=7391", "credential"),
        ] {
            let error = plan(&format!("--system kafka --system-config {config}")).unwrap_err();
            assert!(error.message.contains(expected) && !error.message.contains("7391"), "{error}");
        }
    }
}
