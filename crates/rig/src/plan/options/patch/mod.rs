//! The one description of a run that flags, scenario files, suites, campaigns and `--swarm` share.
//!
//! ```text
//! Plan::default() <── patch of a campaign <── scenario <── flags ──> resolve ──> Plan
//! ```
//!
//! Each source produces a [`PlanPatch`], in which every option is optional. [`resolve`] merges
//! the patches in order, puts the options drawn from the seed beneath them, applies the result to
//! the default plan, and validates that plan.
//!
//! Invariants:
//!
//! - An option has one name, which is both its flag and its key in a scenario's `[options]`.
//! - Defaults are in `Plan::default`, and help texts read them from there. `default_run.rs` has
//!   those that differ for a run without fault options.
//! - Patches are merged before any is applied, so an option that depends on another, as
//!   `--nemesis all` does on the cluster, sees its final value whichever source set it.
//! - Resolving [`PlanPatch::of`] a plan gives that plan again.
//!
//! [`resolve`]: super::resolve::resolve

mod apply;
mod default_run;
mod describe;
mod files;
pub mod options;
mod software;
#[cfg(test)]
pub(crate) mod tests;
mod unused;
mod value;

use std::fmt;

use clap::Args;
use cluster::no_such;
use serde::de::{self, DeserializeSeed, MapAccess};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use toml::{Table, Value};

use self::options::{
    AllowOptions, ClusterOptions, Config, ConsumerOptions, NemesisOptions, ProducerOptions,
    RunOptions, WorkloadOptions,
};
pub use self::unused::LOAD_OPTIONS;
pub(crate) use self::unused::is_replaced_by_steps;
use self::value::Slot;
pub use self::value::texts;
use super::config_file::ConfigFile;
use crate::plan::syntax::flag::GivenFlag;
use crate::plan::syntax::scope::Scope;
use crate::process::exit::Failure;

/// Other spellings of flags that are also keys, each with the name of its option.
const OTHER_SPELLINGS: [(&str, &str); 2] =
    [("partition", "network-partition"), ("reassign-every", "resubscribe-every")];

/// The options that one source sets.
#[derive(Clone, Debug, Default, PartialEq, Args)]
pub struct PlanPatch {
    #[command(flatten)]
    pub cluster: ClusterOptions,
    #[command(flatten)]
    pub workload: WorkloadOptions,
    #[command(flatten)]
    pub producer: ProducerOptions,
    #[command(flatten)]
    pub consumer: ConsumerOptions,
    #[command(flatten)]
    pub nemesis: NemesisOptions,
    #[command(flatten)]
    pub verdict: AllowOptions,
    #[command(flatten)]
    pub run: RunOptions,
    #[command(flatten)]
    pub probing: options::ProbeOptions,
    /// The origins of the configs that were read from files.
    #[arg(skip)]
    pub config_files: Vec<ConfigFile>,
}

fn option_name(field: &str) -> String {
    field.replace('_', "-")
}

impl PlanPatch {
    /// Builds a patch from options in the syntax of their flags.
    pub fn from_flags(flags: &[GivenFlag]) -> Result<Self, Failure> {
        let mut patch = Self::default();
        for GivenFlag { name, values } in flags {
            for value in values {
                let (mut one, value) = (Self::default(), Value::from(value.as_str()));
                // Unlike other lists, a config is not split at its commas.
                let value = if name.ends_with("-config") { vec![value].into() } else { value };
                one.set(name, &value)
                    .map_err(|reason| Failure::internal(format!("--{name}: {reason}")))?;
                patch = patch.then(&one);
            }
        }
        Ok(patch)
    }

    /// Returns this patch overridden by `later`. Configs are overridden one by one.
    #[must_use]
    pub fn then(mut self, later: &Self) -> Self {
        if later.nemesis.nemesis.is_some() || later.nemesis.nemesis_script.is_some() {
            (self.nemesis.nemesis, self.nemesis.nemesis_script) = (None, None);
            self.nemesis.left_out = None;
        }
        if later.nemesis.chooses_faults() {
            self.nemesis.steered = None;
        }
        self.cluster.merge(&later.cluster);
        self.workload.merge(&later.workload);
        self.producer.merge(&later.producer);
        self.consumer.merge(&later.consumer);
        self.nemesis.merge(&later.nemesis);
        self.verdict.merge(&later.verdict);
        self.run.merge(&later.run);
        self.probing.merge(&later.probing);
        self.config_files.extend_from_slice(&later.config_files);
        self
    }

    pub(crate) fn configs(&self, scope: Scope) -> &[Config] {
        let configs = match scope {
            Scope::System => &self.cluster.system_config,
            Scope::Topic => &self.workload.topic_config,
            Scope::Producer => &self.producer.producer_config,
            Scope::Consumer => &self.consumer.consumer_config,
        };
        configs.as_deref().unwrap_or_default()
    }

    pub(crate) const fn configs_mut(&mut self, scope: Scope) -> &mut Option<Vec<Config>> {
        match scope {
            Scope::System => &mut self.cluster.system_config,
            Scope::Topic => &mut self.workload.topic_config,
            Scope::Producer => &mut self.producer.producer_config,
            Scope::Consumer => &mut self.consumer.consumer_config,
        }
    }

    /// Returns the value that this patch gives to a config.
    pub fn config(&self, scope: Scope, name: &str) -> Option<&str> {
        self.configs(scope).iter().find(|config| config.sets(name)).map(Config::value)
    }

    /// Returns true if a config option names a file that has not been read.
    pub(crate) fn has_files(&self) -> bool {
        Scope::ALL.into_iter().flat_map(|scope| self.configs(scope)).any(Config::is_file)
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the options that are set, by name.
    pub fn entries(&self) -> Table {
        let mut copy = self.clone();
        let set = copy.fields().filter_map(|(field, slot)| Some((field, slot.get()?)));
        set.map(|(field, value)| (option_name(field), value)).collect()
    }

    /// Returns the patch with only the options that `keep` accepts.
    #[must_use]
    pub fn filtered(mut self, keep: impl Fn(&str, &Value) -> bool) -> Self {
        for (name, slot) in self.slots() {
            if slot.get().is_some_and(|value| !keep(&name, &value)) {
                slot.clear();
            }
        }
        self
    }

    fn slots(&mut self) -> impl Iterator<Item = (String, &mut dyn Slot)> {
        self.fields().map(|(field, slot)| (option_name(field), slot))
    }

    fn fields(&mut self) -> impl Iterator<Item = (&'static str, &mut dyn Slot)> {
        let groups = [
            self.cluster.slots(),
            self.workload.slots(),
            self.producer.slots(),
            self.consumer.slots(),
            self.nemesis.slots(),
            self.verdict.slots(),
            self.run.slots(),
            self.probing.slots(),
        ];
        groups.into_iter().flatten()
    }

    fn set(&mut self, name: &str, value: &Value) -> Result<(), String> {
        let meant = OTHER_SPELLINGS.iter().find(|(other, _)| *other == name).map(|it| it.1);
        let mut names = Vec::new();
        for (known, slot) in self.slots() {
            if known == meant.unwrap_or(name) {
                if slot.get().is_some() {
                    return Err(format!("`{known}` is set twice, once in another spelling"));
                }
                return slot.set(value).map_err(|reason| format!("`{name}`: {reason}"));
            }
            names.push(known);
        }
        Err(no_such("option", name, names.iter().map(String::as_str)))
    }
}

impl Serialize for PlanPatch {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.entries().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for PlanPatch {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self::default())
    }
}

impl<'de> de::Visitor<'de> for PlanPatch {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a table of options")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some(name) = map.next_key::<String>()? {
            map.next_value_seed(Entry { patch: &mut self, name })?;
        }
        Ok(self)
    }
}

/// Sets an option while its value is being read, so that an error gets the line of that value.
struct Entry<'a> {
    patch: &'a mut PlanPatch,
    name: String,
}

impl<'de> DeserializeSeed<'de> for Entry<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        self.patch.set(&self.name, &Value::deserialize(deserializer)?).map_err(de::Error::custom)
    }
}
