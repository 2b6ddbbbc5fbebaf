//! The typed arguments of faults.
//!
//! Each fault has a type that says what it does, such as the rate of a throttle. The fault's parser,
//! its sampler and the constructors in `program/constructors.rs` all produce that type, and only that type builds
//! the fault. Where the fault applies is kept apart, because a step's selectors are not resolved
//! until it starts.

use std::any::Any;
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::panic::RefUnwindSafe;
use std::sync::Arc;

use cluster::NodeName;
use cluster::network::{Cut, Endpoint};
use history::Key;

use crate::fault::Fault;
use crate::nodes::selector::Selector;
use crate::nodes::situation::Situation;

/// The arguments of one fault, except for its nodes or links.
pub(crate) trait FaultArgs: Any + Debug + Send + Sync + RefUnwindSafe {
    /// Builds the fault, without injecting it.
    fn build(&self, resolved: &Resolved<'_>) -> BuildResult;

    /// Checks that the arguments fit each other and the selectors of their step.
    fn check(&self, _who: &[Vec<Selector>]) -> Result<(), String> {
        Ok(())
    }

    /// Fails if the fault could make a correct cluster appear to violate its guarantees.
    fn check_for_verdict(&self) -> Result<(), String> {
        Ok(())
    }

    /// Returns true if the clients can be an end of the fault's links.
    fn accepts_clients(&self) -> bool {
        false
    }

    /// Returns true if these arguments need file system call interception, although others of the
    /// same fault do not.
    fn needs_file_calls(&self) -> bool {
        false
    }

    /// Returns the partition that the arguments name.
    fn key(&self) -> Option<&Key> {
        None
    }
}

pub(crate) type SharedArgs = Arc<dyn FaultArgs>;

/// A fault, or the reason why it does not apply to the cluster's current state.
pub(crate) type BuildResult = Result<Box<dyn Fault>, String>;

pub(crate) fn shared(args: impl FaultArgs) -> SharedArgs {
    Arc::new(args)
}

/// The part of the cluster that a fault applies to.
pub(crate) enum Targets {
    /// One set for a fault on nodes, two for a fault between them, and none for the whole cluster.
    Ends(Vec<BTreeSet<Endpoint>>),
    /// Links that need not connect two sets, such as those of a ring.
    Links(BTreeSet<Cut>),
}

impl Targets {
    pub(crate) const CLUSTER: Self = Self::Ends(Vec::new());

    pub(crate) fn nodes(sets: impl IntoIterator<Item = BTreeSet<NodeName>>) -> Self {
        let ends = sets.into_iter().map(|nodes| nodes.into_iter().map(Endpoint::Node).collect());
        Self::Ends(ends.collect())
    }
}

/// The inputs of a fault that are known only when it starts.
pub(crate) struct Resolved<'a> {
    /// The fault's ID.
    pub(crate) id: u64,
    /// Seed for the fault's random choices.
    pub(crate) seed: u64,
    pub(crate) targets: Targets,
    pub(crate) situation: &'a Situation,
}

impl Resolved<'_> {
    fn ends(&self) -> &[BTreeSet<Endpoint>] {
        match &self.targets {
            Targets::Ends(ends) => ends,
            Targets::Links(_) => &[],
        }
    }

    /// Returns the nodes of the first set.
    pub(crate) fn nodes(&self) -> BTreeSet<NodeName> {
        self.nodes_at(0)
    }

    /// Returns the nodes of the set at `index`.
    pub(crate) fn nodes_at(&self, index: usize) -> BTreeSet<NodeName> {
        let node = |end: &Endpoint| match end {
            Endpoint::Node(node) => Some(*node),
            Endpoint::Clients => None,
        };
        self.ends().get(index).into_iter().flatten().filter_map(node).collect()
    }

    /// Returns the given links, or those from the first set to the second and, unless `is_one_way`,
    /// back.
    pub(crate) fn links(&self, is_one_way: bool) -> Result<BTreeSet<Cut>, String> {
        if let Targets::Links(links) = &self.targets {
            return Ok(links.clone());
        }
        let mut links = BTreeSet::new();
        if let [from, to] = self.ends() {
            for a in from {
                for b in to.iter().filter(|b| *b != a) {
                    let [there, back] = Cut::both(*a, *b);
                    links.insert(there);
                    links.extend((!is_one_way).then_some(back));
                }
            }
        }
        if links.is_empty() { Err("the step selects no links".to_owned()) } else { Ok(links) }
    }
}
