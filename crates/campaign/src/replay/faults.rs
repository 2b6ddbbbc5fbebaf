//! Converts the fault events of a history to timed steps.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cluster::network::Plane;
use history::History;
use history::fault::{Fault, FaultTargets, Link};
use nemesis::constructors::{self, ImpairArgs, InterceptClientsArgs, NodeFault, PartitionArgs};
use nemesis::{Action, Step, script_of};
use nemesis::{FaultKind, FaultStep, Selector};
use rig::migrate::upgrade_steps;

use super::aliases::Aliases;

/// The injections and heals of a history.
#[derive(Default)]
pub(super) struct Timeline {
    /// Each step with its time in the history.
    pub(super) steps: Vec<(u64, Action)>,
    /// The names of the faults that no step can repeat.
    pub(super) unsupported: BTreeSet<String>,
}

impl Timeline {
    /// Returns the steps as a nemesis script whose time starts at `start_ns`.
    pub(super) fn script(&self, start_ns: u64) -> Vec<Step> {
        script_of(self.steps.iter().map(|(time_ns, action)| {
            (Duration::from_nanos(time_ns.saturating_sub(start_ns)), action.clone())
        }))
    }
}

/// Returns the time of the first client operation. Before it, the cluster was starting.
pub(super) fn workload_start_ns(history: &History) -> u64 {
    history.operations.iter().map(|op| op.invoked_ns).min().unwrap_or(0)
}

/// Yields the numbers of the nodes that the history's faults refer to.
pub(super) fn fault_nodes(history: &History) -> impl Iterator<Item = u32> {
    let targets = history.faults().attempts.iter().map(|fault| &fault.targets);
    let names = targets.flat_map(|targets| {
        let ends = targets.links.iter().flatten().flat_map(Link::nodes);
        targets.nodes.iter().flatten().map(String::as_str).chain(ends)
    });
    names.filter_map(|name| name.strip_prefix('n')?.parse().ok())
}

/// Converts the faults of `history`, except those that were skipped.
pub(super) fn timeline(history: &History, aliases: &Aliases) -> Timeline {
    let mut timeline = Timeline::default();
    let mut all = Vec::new();
    for fault in history.all_faults().possible() {
        let steps = fault.id.and_then(|_| convert(fault, aliases)).unwrap_or_default();
        if steps.is_empty() {
            timeline.unsupported.insert(fault.name.clone());
        }
        for step in steps {
            // A fault that ends by itself, such as a rolling restart, has no heal step.
            let heal = fault.heal_requested.zip(step.heal().map(Action::HealStep));
            all.extend([(fault.requested, Action::FaultStep(step))].into_iter().chain(heal));
        }
    }
    all.sort_by_key(|(moment, _)| *moment);
    timeline.steps = all.into_iter().map(|(moment, step)| (moment.time_ns, step)).collect();
    timeline
}

/// Returns the steps that inject a recorded fault, or `None` if no step can repeat a part of it.
pub(super) fn convert(fault: &Fault, aliases: &Aliases) -> Option<Vec<FaultStep>> {
    let targets = &fault.targets;
    let nodes = || aliases.all(fault.nodes());
    let steps = match FaultKind::try_from(fault.name.clone()).ok()? {
        FaultKind::PARTITION => on_links(targets, aliases, constructors::partition)?,
        FaultKind::IMPAIR => {
            let impairment = targets.by.as_ref()?.parse().ok()?;
            on_links(targets, aliases, |from, to, PartitionArgs { is_one_way, .. }| {
                constructors::impair(from, to, ImpairArgs { is_one_way, impairment })
            })?
        }
        FaultKind::INTERCEPT_CLIENTS => {
            let rule = FaultStep::try_from(upgrade_steps(targets.messages.as_ref()?)).ok()?;
            let brokers = rule.who().flatten().filter(|it| **it != Selector::Clients);
            let brokers = aliases.all(brokers.map(Selector::to_string))?;
            vec![constructors::intercept_clients(brokers, *rule.args::<InterceptClientsArgs>()?)]
        }
        FaultKind::SLOW => {
            vec![constructors::throttle(nodes()?, targets.kbit_per_s?.try_into().ok()?)]
        }
        FaultKind::CLOCK => vec![constructors::set_clock(nodes()?, targets.offset_ms?)],
        kind => vec![node_fault(kind)?.on(nodes()?)],
    };
    steps.into_iter().map(|step| step.validated().ok()).collect()
}

const fn node_fault(kind: FaultKind) -> Option<NodeFault> {
    Some(match kind {
        FaultKind::KILL | FaultKind::CRASH_AT => NodeFault::Kill,
        FaultKind::STOP => NodeFault::Stop,
        FaultKind::PAUSE => NodeFault::Pause,
        FaultKind::POWER_OFF => NodeFault::PowerOff,
        FaultKind::LOSE_TAIL => NodeFault::LoseTail,
        FaultKind::RESTART => NodeFault::Restart,
        FaultKind::REPLACE_DISK => NodeFault::ReplaceDisk,
        FaultKind::DISK_FULL => NodeFault::FillDisk,
        FaultKind::DISK_ERROR => NodeFault::FailDisk,
        FaultKind::SLOW_DISK => NodeFault::SlowDisk,
        _ => return None,
    })
}

/// Covers a fault's links with steps, which `step` builds from their ends, direction and listener.
fn on_links(
    targets: &FaultTargets,
    aliases: &Aliases,
    step: impl Fn(Vec<Selector>, Vec<Selector>, PartitionArgs) -> FaultStep,
) -> Option<Vec<FaultStep>> {
    let mut by_listener: BTreeMap<Option<&str>, BTreeSet<(&str, &str)>> = BTreeMap::new();
    for Link { from, to, listener } in targets.links.iter().flatten() {
        by_listener.entry(listener.as_deref()).or_default().insert((from.as_str(), to.as_str()));
    }
    let mut steps = Vec::new();
    for (listener, mut links) in by_listener {
        let listener = match listener {
            Some(name) => Some(Plane::ALL.into_iter().find(|plane| plane.to_string() == name)?),
            None => None,
        };
        while let Some((is_two_way, from, others)) = take_widest(&mut links) {
            let args = PartitionArgs { is_one_way: !is_two_way, listener };
            steps.push(step(aliases.all([from])?, aliases.all(others)?, args));
        }
    }
    Some(steps)
}

/// Removes the most directed links that one step can cover, preferring those with a reverse link.
/// Returns whether they had one, their common source and their destinations.
fn take_widest<'a>(
    links: &mut BTreeSet<(&'a str, &'a str)>,
) -> Option<(bool, &'a str, Vec<&'a str>)> {
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for &(from, to) in &*links {
        groups.entry((links.contains(&(to, from)), from)).or_default().push(to);
    }
    let ((is_two_way, from), others) =
        groups.into_iter().max_by_key(|((is_two_way, _), others)| (*is_two_way, others.len()))?;
    for to in &others {
        links.remove(&(from, to));
        links.remove(&(to, from));
    }
    Some((is_two_way, from, others))
}
