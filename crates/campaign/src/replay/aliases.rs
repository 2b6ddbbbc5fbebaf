//! Names the replicas of one partition by role, because another cluster may give the roles to other
//! nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cluster::NodeName;
use history::Key;
use nemesis::Selector;
use nemesis::{Action, Program, Step};

/// The time for which the workload continues after the last step.
pub(super) const FINAL_WAIT: Duration = Duration::from_secs(2);

/// Replacements for the names of nodes and partitions.
pub(super) type Names = BTreeMap<String, String>;

/// Parses `step` with other `names`.
pub(super) fn renamed(step: &str, names: &Names) -> Option<Step> {
    let rename = |list: &str| {
        let items = list.split(',').map(|it| names.get(it).map_or(it, String::as_str));
        items.collect::<Vec<_>>().join(",")
    };
    step.split(' ').map(rename).collect::<Vec<_>>().join(" ").parse().ok()
}

/// Pairs of a replica and its alias. The initial leader is A, and its followers are B, C and so on.
#[derive(Default)]
pub(super) struct Aliases(Vec<(String, String)>);

impl Aliases {
    pub(super) fn new<'a>(leader: &'a str, replicas: impl IntoIterator<Item = &'a str>) -> Self {
        let followers: BTreeSet<_> = replicas.into_iter().filter(|node| *node != leader).collect();
        let replicas = [leader].into_iter().chain(followers).map(str::to_owned);
        Self(replicas.zip(('A'..='Z').map(String::from)).collect())
    }

    /// Selects a node or the clients by their name in a history. Returns `None` for a name that no
    /// cluster of the rig has.
    pub(super) fn of(&self, name: &str) -> Option<Selector> {
        match self.0.iter().find(|(replica, _)| replica == name) {
            Some((_, alias)) => Some(Selector::Named(alias.clone())),
            None if name == "clients" => Some(Selector::Clients),
            None => NodeName::try_from(name.to_owned()).ok().map(Selector::Node),
        }
    }

    pub(super) fn all(&self, names: impl IntoIterator<Item: AsRef<str>>) -> Option<Vec<Selector>> {
        names.into_iter().map(|name| self.of(name.as_ref())).collect()
    }

    pub(super) fn names(&self) -> Names {
        self.0.iter().cloned().collect()
    }

    /// Returns the program that starts the workload, binds the aliases and runs `steps`.
    pub(super) fn under_load(&self, partition: &Key, steps: Vec<Step>) -> Program {
        let mut program = self.prelude(partition);
        program.steps.extend(steps.into_iter().chain([Action::Wait(FINAL_WAIT).into()]));
        program
    }

    /// Returns the steps that start the workload and bind the aliases.
    pub(super) fn prelude(&self, partition: &Key) -> Program {
        let mut names: Vec<String> = self.0.iter().map(|(_, alias)| alias.clone()).collect();
        let followers = names.split_off(names.len().min(1));
        let roles = [(names, Selector::Leader as fn(_) -> _), (followers, Selector::Followers)];
        let roles = roles.into_iter().filter(|(names, _)| !names.is_empty());
        let bindings = roles.map(|(names, role)| Action::Let(names, vec![role(partition.clone())]));
        let start = [Action::Load(true)].into_iter().chain(bindings).map(Step::from);
        Program { steps: start.collect() }
    }
}
