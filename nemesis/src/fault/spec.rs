//! Fault specifications, used by listings, schedules and step parsing.

use std::collections::BTreeSet;

use cluster::NodeName;
use history::Effect;
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::args::{BuildResult, FaultArgs, Resolved, SharedArgs, Targets, shared};
use super::form::StepForm;
use crate::nodes::partition::PartitionKind;
use crate::nodes::situation::Situation;
use crate::nodes::target::{LocatedTarget, TargetError};

/// A capability that a fault requires the cluster to be created with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Needs {
    Nothing,
    /// Access to the nodes' network namespaces, which both backends provide.
    Namespaces,
    /// A dedicated disk per node (as root).
    Disks,
    /// Dedicated disks that support added latency (FUSE).
    SlowDisks,
    /// Proxies between the nodes.
    Relays,
    /// Interception of file system calls by the rig.
    FileCalls,
    /// A separate wall clock per node (Kafka nodes use `libfaketime`).
    Clocks,
}

/// The kind of target that a scheduled fault takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Victims {
    /// The nodes of a [`NodeTarget`](crate::NodeTarget).
    Target,
    /// The links of a [`PartitionKind`]; a target may name the nodes to isolate.
    Shape,
    /// The fault takes no target.
    Nobody,
}

/// The syntax of the step that heals a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HealedBy {
    /// This verb followed by `NODES`, which heals individual nodes.
    Nodes(&'static str),
    /// A step that starts with this verb. The verb alone heals all faults of the kind. Followed by
    /// a step label, it heals only that step's fault.
    Words(&'static str),
    /// There is no heal step. The fault is healed at the end of the run, if at all.
    NoStep,
}

/// The fallback for a failed heal, applied after all other faults are healed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HealFallback {
    /// Report the failure.
    Nothing,
    /// Consider the fault healed if every link works and every node is running.
    AcceptIfHealthy,
    /// Retry the heal, which is idempotent.
    Retry,
}

/// The static description of a fault kind.
#[derive(Debug)]
pub struct FaultSpec {
    /// The name in flags and histories.
    pub name: &'static str,
    /// The name of the heal event in histories.
    pub heal_name: &'static str,
    /// User-facing description of the fault, its heal and its prerequisites, for `highwater nemeses`
    /// and `docs/reference/faults.md`.
    pub sentence: &'static str,
    /// Everything that the fault may do. Recorded in its events, where the checkers read it.
    pub effects: &'static [Effect],
    pub needs: Needs,
    pub victims: Victims,
    pub healed_by: HealedBy,
    /// The steps that inject the fault.
    pub steps: &'static [StepForm],
    /// Sampler used by schedules. `None` if the fault needs an explicit step, because a random
    /// schedule cannot know which guarantees still apply after it.
    pub(crate) by_schedule: Option<BySchedule>,
    pub(crate) heal_fallback: HealFallback,
}

impl FaultSpec {
    /// Returns the verb of the step that heals the fault, if there is one.
    pub(crate) const fn heal_verb(&self) -> Option<&'static str> {
        match self.healed_by {
            HealedBy::Nodes(verb) | HealedBy::Words(verb) => Some(verb),
            HealedBy::NoStep => None,
        }
    }

    /// Returns true if a schedule may choose this fault.
    pub const fn is_scheduled(&self) -> bool {
        self.by_schedule.is_some()
    }
}

/// A function that chooses the targets and arguments of a scheduled fault when it is due.
pub(crate) type BySchedule = fn(&mut Sampler<'_>) -> SampleResult;

pub(crate) type SampleResult = Result<(Targets, SharedArgs), TargetError>;

/// Inputs for building a scheduled fault. The same `rng` state yields the same fault.
pub(crate) struct Sampler<'a> {
    pub(crate) target: LocatedTarget<'a>,
    /// The network partition shape.
    pub(crate) shape: Option<PartitionKind>,
    pub(crate) situation: &'a Situation,
    pub(crate) has_transactions: bool,
    pub(crate) rng: &'a mut ChaCha8Rng,
}

impl Sampler<'_> {
    /// Resolves the target, which defaults to one random broker.
    pub(crate) fn nodes(&mut self) -> Result<BTreeSet<NodeName>, TargetError> {
        self.target.resolve(self.situation, self.rng)
    }

    /// Applies arguments that involve no random choice to the target's nodes.
    pub(crate) fn on_nodes(&mut self, args: impl FaultArgs) -> SampleResult {
        Ok((Targets::nodes([self.nodes()?]), shared(args)))
    }

    /// Samples a fault of this kind, and builds it as fault `id`.
    pub(crate) fn build(mut self, spec: &FaultSpec, id: u64) -> BuildResult {
        let sample = spec.by_schedule.ok_or("this fault cannot be scheduled")?;
        let (targets, args) = sample(&mut self).map_err(|error| error.to_string())?;
        args.build(&Resolved { id, seed: self.rng.random(), targets, situation: self.situation })
    }
}
