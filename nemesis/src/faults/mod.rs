//! The faults, one per file with its specification, and the catalog that lists them.
//!
//! A fault is reported as installed only after its effect is verified, for example that the process
//! exited, its threads are frozen or packets are dropped.

pub(crate) mod add_partitions;
pub(crate) mod at_call;
pub(crate) mod bad_disk;
pub(crate) mod clock;
pub(crate) mod controllers;
pub(crate) mod corrupt;
pub(crate) mod crash_at;
pub(crate) mod decommission;
pub(crate) mod disk_error;
pub(crate) mod disk_full;
pub(crate) mod failpoint;
pub(crate) mod impair;
pub(crate) mod intercept;
pub(crate) mod intercept_clients;
pub(crate) mod io_error_at;
pub(crate) mod kill;
pub(crate) mod log_dir_error;
pub(crate) mod lose_tail;
pub(crate) mod move_log_dir;
pub(crate) mod partition;
pub(crate) mod pause;
pub(crate) mod power_off;
mod procedure;
pub(crate) mod reassign;
pub(crate) mod reconfigure;
pub(crate) mod reformat_controller;
pub(crate) mod remote_store;
pub(crate) mod replace_disk;
pub(crate) mod restart;
mod restart_nodes;
pub(crate) mod slow;
pub(crate) mod slow_disk;
pub(crate) mod spoof;
pub(crate) mod stall_clients;
pub(crate) mod stop;
pub(crate) mod topics;
pub(crate) mod upgrade;

use std::fmt;
use std::str::FromStr;

use cluster::no_such;
use serde::{Deserialize, Serialize};

use crate::fault::spec::{FaultSpec, Victims};
use crate::nodes::partition::PartitionKind;

/// Defines `CATALOG`, and a constant of [`FaultKind`] for each entry.
macro_rules! catalog {
    ($($kind:ident = $spec:path,)*) => {
        /// All faults, in display order.
        pub(crate) static CATALOG: &[&FaultSpec] = &[$(&$spec),*];

        #[allow(non_camel_case_types, clippy::upper_case_acronyms, reason = "names of constants")]
        enum Position {
            $($kind),*
        }

        impl FaultKind {
            $(pub const $kind: Self = Self(Position::$kind as usize);)*
        }
    };
}

catalog! {
    KILL = kill::FAULT,
    STOP = stop::FAULT,
    PAUSE = pause::FAULT,
    PARTITION = partition::FAULT,
    SLOW = slow::FAULT,
    POWER_OFF = power_off::FAULT,
    DISK_FULL = disk_full::FAULT,
    DISK_ERROR = disk_error::FAULT,
    SLOW_DISK = slow_disk::FAULT,
    IMPAIR = impair::FAULT,
    INTERCEPT = intercept::FAULT,
    RESTART = restart::FAULT,
    REASSIGN = reassign::FAULT,
    TOPICS = topics::FAULT,
    CLOCK = clock::FAULT,
    CRASH_AT = crash_at::FAULT,
    IO_ERROR_AT = io_error_at::FAULT,
    REPLACE_DISK = replace_disk::FAULT,
    CORRUPT = corrupt::FAULT,
    SPOOF = spoof::FAULT,
    INTERCEPT_CLIENTS = intercept_clients::FAULT,
    RECONFIGURE = reconfigure::FAULT,
    LOG_DIR_ERROR = log_dir_error::FAULT,
    UPGRADE = upgrade::FAULT,
    FINALIZE_UPGRADE = upgrade::FINALIZE,
    ADD_PARTITIONS = add_partitions::FAULT,
    HOLD_THREAD = failpoint::HOLD,
    HALT = failpoint::HALT,
    THROW = failpoint::THROW,
    STALL_CLIENTS = stall_clients::FAULT,
    REMOVE_CONTROLLER = controllers::REMOVE,
    REPLACE_CONTROLLER = controllers::REPLACE,
    DECOMMISSION = decommission::FAULT,
    MOVE_LOG_DIR = move_log_dir::FAULT,
    REMOTE_STORE = remote_store::FAULT,
    REFORMAT_CONTROLLER = reformat_controller::FAULT,
    LOSE_TAIL = lose_tail::FAULT,
}

/// The faults that need only a node's process and network, and so can target an auxiliary node.
const FOR_AUXILIARY_NODES: [FaultKind; 6] = [
    FaultKind::KILL,
    FaultKind::STOP,
    FaultKind::PAUSE,
    FaultKind::PARTITION,
    FaultKind::SLOW,
    FaultKind::IMPAIR,
];

/// Returns the user-facing name of the fault that histories and plans call `name`.
pub fn display_name(name: &str) -> &str {
    if name == corrupt::FAULT.name { "corrupt" } else { name }
}

/// An entry in the fault catalog. Serialized by name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct FaultKind(usize);

impl FaultKind {
    pub fn all() -> impl Iterator<Item = Self> + Clone {
        (0..CATALOG.len()).map(Self)
    }

    /// Returns the faults that a schedule may choose.
    pub fn scheduled() -> impl Iterator<Item = Self> + Clone {
        Self::all().filter(|fault| fault.spec().is_scheduled())
    }

    pub fn spec(self) -> &'static FaultSpec {
        CATALOG[self.0]
    }

    /// Returns the scheduled fault whose only step has this verb, if its name is another word.
    pub(crate) fn by_verb(verb: &str) -> Option<Self> {
        Self::scheduled().find(|fault| {
            matches!(fault.spec().steps, [only] if only.verb() == verb) && !fault.is_named(verb)
        })
    }

    fn is_named(self, text: &str) -> bool {
        self.spec().name == text || display_name(self.spec().name) == text
    }

    /// Returns true if the fault changes the workload's topics for good, so `all` omits it.
    pub fn changes_topics(self) -> bool {
        self == Self::ADD_PARTITIONS
    }

    /// Returns true if the fault erases a broker's disk, and cannot do so to a combined node.
    pub fn needs_dedicated_controllers(self) -> bool {
        self.has_effect(history::Effect::DiskLoss)
            && !matches!(self, Self::REPLACE_CONTROLLER | Self::REFORMAT_CONTROLLER)
    }

    /// Returns true if the fault needs proxies between clients and brokers.
    pub fn intercepts_clients(self) -> bool {
        self == Self::INTERCEPT_CLIENTS
    }

    /// Returns true if the fault acts at a method, for which the nodes must load an agent.
    pub fn is_failpoint(self) -> bool {
        matches!(self, Self::HOLD_THREAD | Self::HALT | Self::THROW)
    }

    /// Checks that the fault, with this shape, can target an instance or a service.
    pub(crate) fn check_auxiliary(self, shape: Option<PartitionKind>) -> Result<(), String> {
        match shape {
            Some(shape) => check_among(&shape, &PartitionKind::FOR_AUXILIARY_NODES),
            None => check_among(&self, &FOR_AUXILIARY_NODES),
        }
    }

    pub fn has_effect(self, effect: history::Effect) -> bool {
        self.spec().effects.contains(&effect)
    }

    /// Returns true if the fault only delays nodes or messages, so that its heal cannot lose data.
    /// The heal of any other depends on what a node has stored and on how it is started. A cluster
    /// that the rig did not start gets such a fault only if the user names it.
    pub fn heals_without_loss(self) -> bool {
        use history::Effect::{DegradedNetwork, NetworkPartition, Pause, SlowDisk};
        let mut effects = self.spec().effects.iter();
        effects.all(|it| matches!(it, Pause | NetworkPartition | DegradedNetwork | SlowDisk))
    }

    /// Returns true if the fault takes a network partition shape.
    pub fn has_shape(self) -> bool {
        self.spec().victims == Victims::Shape
    }
}

fn check_among<T: PartialEq + fmt::Display>(what: &T, fitting: &[T]) -> Result<(), String> {
    if fitting.contains(what) {
        return Ok(());
    }
    let fitting = fitting.iter().map(T::to_string).collect::<Vec<_>>().join(", ");
    Err(format!("`{what}` cannot target an instance or a service; use {fitting}"))
}

impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(display_name(self.spec().name))
    }
}

impl FromStr for FaultKind {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let by_name = Self::scheduled().find(|fault| fault.spec().name == text);
        by_name.or_else(|| Self::by_verb(text)).ok_or_else(|| {
            if let Some(fault) = Self::all().find(|fault| fault.is_named(text)) {
                let step = fault.spec().steps.first().map_or("", |form| form.pattern);
                return format!("`{text}` cannot be scheduled randomly; use the step `{step}`");
            }
            if ["steered", "default"].contains(&text) {
                return format!(
                    "`{text}` is not a fault; omit --nemesis for the default, steered run"
                );
            }
            let names = Self::scheduled().map(|fault| fault.spec().name);
            no_such("fault", text, names.chain(["all", "none"]))
        })
    }
}

impl From<FaultKind> for String {
    fn from(fault: FaultKind) -> Self {
        fault.spec().name.to_owned()
    }
}

/// Parses a fault name. Unlike `FromStr`, this also accepts faults that cannot be scheduled.
impl TryFrom<String> for FaultKind {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let found = Self::all().find(|fault| fault.is_named(&text));
        found.ok_or_else(|| format!("unknown fault `{text}`"))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn fault_names_and_step_verbs_are_unique() {
        let names: BTreeSet<&str> = FaultKind::all().map(|fault| fault.spec().name).collect();
        assert_eq!(names.len(), CATALOG.len());
        let mut verbs = BTreeSet::new();
        for fault in FaultKind::all() {
            for form in fault.spec().steps {
                let key =
                    (form.verb(), fault.intercepts_clients(), form.pattern.contains(" SIDE "));
                assert!(verbs.insert(key), "{form:?}");
            }
        }
    }

    #[test]
    fn declared_effects_match_those_assumed_for_old_histories() {
        for spec in CATALOG {
            assert!(!spec.effects.is_empty(), "{} declares no effects", spec.name);
            let implied = history::Effect::implied_by(spec.name);
            assert!(implied.is_none_or(|implied| implied == spec.effects), "{}", spec.name);
        }
    }

    #[test]
    fn only_faults_that_delay_heal_without_loss() {
        use FaultKind as F;
        let lossless: Vec<_> = F::all().filter(|fault| fault.heals_without_loss()).collect();
        assert_eq!(lossless, [F::PAUSE, F::PARTITION, F::SLOW, F::SLOW_DISK, F::IMPAIR]);
    }

    #[test]
    fn fault_with_one_step_is_also_named_by_its_verb() {
        assert_eq!("throttle".parse(), Ok(FaultKind::SLOW));
        assert_eq!("fill-disk".parse(), Ok(FaultKind::DISK_FULL));
        for verb in ["hold", "begin-stop", "partition-one-way"] {
            assert!(verb.parse::<FaultKind>().is_err(), "{verb}");
        }
    }

    #[test]
    fn from_str_accepts_only_schedulable_faults() {
        for fault in FaultKind::all() {
            let scheduled = fault.spec().is_scheduled();
            assert_eq!(fault.to_string().parse().ok(), scheduled.then_some(fault));
            assert_eq!(fault.to_string().try_into(), Ok(fault));
        }
        let near = "kil".parse::<FaultKind>().unwrap_err();
        assert!(near.contains("did you mean `kill`?"), "{near}");
        let refusal = "explode".parse::<FaultKind>().unwrap_err();
        assert!(refusal.contains("expected one of kill, stop, pause, "), "{refusal}");
        assert!(!refusal.contains("spoil"), "{refusal}");
    }
}
